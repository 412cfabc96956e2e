/* programs.h: runs other programs. Pass secrets to them in the environment, never as arguments. */
#pragma once

#include "base/buffer.h"

/* The path of hamok-server or hamok-init from the same installation or build. */
const char *program_sibling(const char *name);

/* `words` ends with NULL. A first word without a slash is searched in PATH. */
_Noreturn void program_replace(const char *const *words);
/* Returns its exit status, or 128 plus the signal. Unless `output` is NULL, its standard output is
 * appended there. */
int program_run(const char *const *words, struct buffer *output) MUST_USE;
/* The same, but it calls `keep_alive` a few times a second while it waits for `output`. If that
 * returns false, the program is terminated. */
int program_run_while(const char *const *words, struct buffer *output,
                      bool (*keep_alive)(void)) MUST_USE;
