/* programs.h: runs other programs. Pass secrets to them in the environment, never as arguments. */
#pragma once

#include "base/buffer.h"

/* This program's own path. */
const char *program_self(void);
/* The path of hamok-server, hamok-backup or hamok-init from the same installation or build. */
const char *program_sibling(const char *name);

/* `words` ends with NULL. A first word without a slash is searched in PATH. */
_Noreturn void program_replace(const char *const *words);
/* Returns its exit status, or 128 plus the signal. Unless `output` is NULL, its standard output is
 * appended there. */
int program_run(const char *const *words, struct buffer *output) MUST_USE;
