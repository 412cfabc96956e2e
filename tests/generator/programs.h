/* programs.h: the Lua scripts and the function library that generated commands use. */
#pragma once

#include <stdint.h>

/* Arguments for EVAL, EVALSHA and SCRIPT LOAD. */
extern const char *const program_scripts[];
extern const uint32_t program_script_count;

/* Runners call the commands in ARGV, each given as its argument count and its arguments. */
extern const char *const program_runners[];
extern const uint32_t program_runner_count;
/* A runner with the flag no-writes. */
extern const char program_reading_runner[];

/* A runner that then repeats the last command without end. KEYS[1] is the position of an argument
 * that gets another suffix each time, or 0. */
extern const char program_endless_runner[];

/* The library "lib". Its function "run" is a runner; "read" and "write" take a key. */
extern const char program_library[];
