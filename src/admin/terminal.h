/* terminal.h: messages and questions for the user. Control characters in them are escaped, so they
 * may quote servers and files. */
#pragma once

#include <stdbool.h>

#include "base/bytes.h"
#include "base/check.h"
#include "src/admin/core/text.h"

/* Formatted text that stays valid until the program ends. */
PRINTF_LIKE(1, 2) const char *formatted(const char *format, ...);

/* The text as one word of a printed command, in quotes if a shell needs them. */
const char *shell_word(const char *value);

/* A command that a shell can run, and that reaches the same cluster: HAMOK("restore", path). The
 * words end at the first NULL. */
const char *hamok_command(const char *const *words);
#define HAMOK(...) hamok_command(WORDS(__VA_ARGS__))
/* The target's options in those commands, for text_append_command() in pure code. */
const char *terminal_options(void);
void terminal_set_options(const char *options);

/* One line on standard output, at once. */
PRINTF_LIKE(1, 2) void progress(const char *format, ...);

/* These print the cause and the next step, and exit: with status 1 if a command has failed, and 2
 * if the command line or the connection settings are wrong. */
PRINTF_LIKE(2, 3) _Noreturn void fail(const char *next, const char *format, ...);
PRINTF_LIKE(2, 3) _Noreturn void misuse(const char *next, const char *format, ...);

/* From now on, they print one line that begins with this name, as the older programs did. */
void terminal_use_old_name(const char *name);

/* Returns if `has_yes`, or if the user agrees to the question. Otherwise it fails. The reply comes
 * from the terminal, so standard input may be a pipe. */
void confirm(bool has_yes, const char *question);
/* Whether the user agrees to the question. False without a terminal. */
bool offer(const char *question);
