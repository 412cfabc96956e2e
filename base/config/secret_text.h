/* secret_text.h: the one rule by which a file or standard input holds a secret. Scripts get it from
 * hamok-server --print-secret. Messages follow the name of the source, and never quote the secret.
 */
#pragma once

#include "base/bytes.h"
#include "base/check.h"

/* Drops a byte-order mark and the trailing line ends. Returns NULL, or why the text is refused. */
const char *secret_text_parse(struct bytes *text) MUST_USE;
/* For a parsed secret: NULL, or why it may not be what its author sees. */
const char *secret_text_warning(struct bytes secret);
