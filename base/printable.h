/* printable.h: arbitrary bytes as text that stays on one line, for the server log and INFO. */
#pragma once

#include "base/buffer.h"

/* Appends `text`. Printable ASCII and valid UTF-8 are kept. Control characters, Unicode line
 * separators and invalid UTF-8 become \n, \r, \t or \xHH. A backslash is kept, so text that is
 * already escaped does not change. */
void printable_append(struct buffer *out, struct bytes text);

/* If text.data[at] begins a character that looks like a space or like nothing, but is not ASCII
 * white space, returns its size. Otherwise returns 0. */
size_t printable_invisible_size(struct bytes text, size_t at);
