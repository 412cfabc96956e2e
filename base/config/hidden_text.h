/* hidden_text.h: refuses a line of a configuration or ACL file that does not mean what it shows,
 * such as "user default off" with a no-break space. Pure. */
#pragma once

#include "base/buffer.h"

struct hidden_text_file {
    bool has_quotes;   /* a quoted part may contain any character */
    bool may_be_saved; /* it defines the default user, as all files with saved users do */
};

struct hidden_text_file hidden_text_begin(struct bytes text, bool has_quotes);
/* For a trimmed line. Returns the offset of the first such character, and appends an error that
 * does not quote the line. Returns line.size if there is none. */
size_t hidden_text_find(struct hidden_text_file file, struct bytes line, struct buffer *error);
