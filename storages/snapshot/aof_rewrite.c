/* aof_rewrite.c: see aof_rewrite.h. It follows the commands' grammar, because a key, a field or a
 * value may be spelled like an option. */
#include "storages/snapshot/aof_rewrite.h"

static bool is(struct bytes arg, const char *word) {
    return bytes_equal_ignoring_case(arg, bytes_of_text(word));
}

/* Removes `removed` arguments from position `at` on, and returns the new count. */
static uint32_t drop(struct bytes *args, uint32_t count, uint32_t at, uint32_t removed) {
    memmove(args + at, args + at + removed, (count - at - removed) * sizeof(*args));
    return count - removed;
}

/* XADD and XTRIM. Redis turns `MAXLEN ~ n LIMIT m` into `MAXLEN = k LIMIT m`, where k is the length
 * that it reached, and ignores the limit when it loads the file. */
static uint32_t rewrite_trim(struct bytes *args, uint32_t count) {
    for (uint32_t at = 2; at < count;) {
        bool has_value = at + 1 < count;
        if (has_value && is(args[at], "limit"))
            count = drop(args, count, at, 2);
        else if (is(args[at], "idmp"))
            at += 3;
        else if (is(args[at], "idmpauto"))
            at += 2;
        else if (has_value && (is(args[at], "maxlen") || is(args[at], "minid")))
            at += is(args[at + 1], "=") || is(args[at + 1], "~") ? 3 : 2;
        else if (is(args[at], "nomkstream") || is(args[at], "keepref") || is(args[at], "delref") ||
                 is(args[at], "acked"))
            at += 1;
        else
            break; /* XADD's ID */
    }
    return count;
}

uint32_t aof_rewrite(struct bytes *args, uint32_t count) {
    return is(args[0], "xadd") || is(args[0], "xtrim") ? rewrite_trim(args, count) : count;
}
