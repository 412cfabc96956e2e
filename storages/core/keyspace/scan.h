/* scan.h: what SCAN, HSCAN, SSCAN and ZSCAN share: cursor and options.
 *
 * A cursor is a position: the walk goes from the end of a dense table to its start, so the
 * positions below the cursor are still to come; 0 asks for the end and says "done" (SAFETY 25).
 * Packed values answer whole, with cursor 0, whatever cursor came in. A read outside the log may
 * add the number of a record that keeps it from repeating elements (scan_memory.h). The upper bits
 * have the table's stamp (stamps.h), and the scan begins again if that has changed. */
#pragma once

#include "storages/core/command/command.h"

struct scan_request {
    struct command_call *call;
    uint64_t cursor;
    int64_t count; /* at least 1 */
    bool has_pattern, has_type;
    struct bytes pattern, type; /* lent by the call's arguments */
    /* The option that omits the values from the reply, or NULL; the caller sets it before
     * scan_parse_options(). `names_only`: it was given. */
    const char *names_only_option;
    bool names_only;
    uint64_t upper_bits;        /* of the next cursor; scan_range() takes them out of `cursor` */
    struct scan_record *record; /* NULL: this node does not remember the scan */
    size_t mark;                /* of the reply's array of elements */
};

/* Reads argument `at` as the cursor and sets the other fields to their defaults; false after an
 * error reply. Redis looks the key up between this and the options. */
bool scan_parse_cursor(struct command_call *call, uint32_t at, struct scan_request *request);
/* The same without a reply. */
bool scan_read_cursor(const struct storages *storages, struct bytes text, uint64_t *cursor);
/* Reads MATCH, COUNT and (SCAN only) TYPE from argument `at` on; false after an error reply. */
bool scan_parse_options(struct command_call *call, uint32_t at, bool type_allowed,
                        struct scan_request *request);

/* Whether MATCH lets this text pass. */
/* False for everything once the command has exceeded its budget (work.h). */
bool scan_matches(const struct scan_request *request, struct bytes text);

/* The part of a table that one call visits: the positions below start, downward, that are not
 * below end. */
struct scan_range {
    uint32_t start, end;
};
/* `key` is NULL for SCAN. */
struct scan_range scan_range(struct scan_request *request, const struct bytes *key, uint32_t span);

/* The size of a page, for a table of `size` elements whose scan has begun again so many times. It
 * grows with each restart, and after SCAN_RESTARTS_MAX it is the whole table, so every scan ends.
 */
enum { SCAN_RESTARTS_MAX = 3 };
uint64_t scan_page_size(const struct scan_request *request, uint32_t restarts, uint32_t size);

/* The reply of a call that visits a table down to the position `end`. `key` is empty for SCAN. In
 * between, reply with each element for which scan_is_new() returns true. */
void scan_reply_open(struct scan_request *request, struct bytes key, uint32_t end);
bool scan_is_new(const struct scan_request *request, struct bytes name);
void scan_reply_close(const struct scan_request *request, uint64_t count);

/* "[cursor, []]": what a missing key answers. */
void scan_reply_empty(struct command_call *call);
