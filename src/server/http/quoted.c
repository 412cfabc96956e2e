/* quoted.c: see quoted.h. */
#include "src/server/http/quoted.h"

#include "base/printable.h"

void quoted_append(struct buffer *out, struct bytes text) {
    struct buffer printable = {0};
    printable_append(&printable, text);
    buffer_append_byte(out, '"');
    for (size_t i = 0; i < printable.size; i++) {
        char byte = printable.data[i];
        if (byte == '"' || byte == '\\') buffer_append_byte(out, '\\');
        buffer_append_byte(out, byte);
    }
    buffer_append_byte(out, '"');
    buffer_clear(&printable);
}
