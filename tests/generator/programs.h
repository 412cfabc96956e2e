/* programs.h: the Lua scripts and the function library that generated commands use. */
#pragma once

#include <stdint.h>

/* Arguments for EVAL, EVALSHA and SCRIPT LOAD. */
extern const char *const program_scripts[];
extern const uint32_t program_script_count;

/* Runners call the commands in ARGV, each given as its argument count and its arguments. */
extern const char *const program_runners[];
extern const uint32_t program_runner_count;

/* The library "lib". Its function "run" is a runner; "read" and "write" take a key. */
extern const char program_library[];
