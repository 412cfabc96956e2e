/* module_lines.h: `loadmodule` lines, and the directives of the modules of Redis Stack and Redis 8.
 *
 * An option is applied if Hamok has a setting for it. It is refused if it is unknown, or if
 * ignoring it would give wrong results without an error. Any other adds a line to
 * config.module_warnings.
 *
 * Pure; fuzzed by tests/fuzz. */
#pragma once

#include "base/config/config_text.h"
#include "src/server/config/config.h"

/* Whether a line that begins with this word is for module_lines_read(). */
bool module_lines_have(struct bytes name);
/* Returns false with the reason in `error`. */
bool module_lines_read(struct config *config, const struct config_words *words,
                       struct buffer *error) MUST_USE;
