/* history.h: the most recent requests, kept to be printed after a failure.
 *
 * The struct holds no pointers, so it can lie in memory that is shared with a parent process and be
 * printed however the child has died. A zeroed struct is empty. */
#pragma once

#include <stdio.h>

#include "base/bytes.h"

enum { HISTORY_ENTRIES = 12, HISTORY_LABEL_SIZE = 96, HISTORY_REQUESTS_SIZE = 256 << 10 };

struct history {
    uint64_t count; /* ever added */
    struct history_entry {
        char label[HISTORY_LABEL_SIZE];
        size_t size;
        char requests[HISTORY_REQUESTS_SIZE]; /* RESP, truncated */
    } entries[HISTORY_ENTRIES];
};

void history_add(struct history *history, const char *label, struct bytes requests);
/* Prints the last `count` entries, one command a line, with long arguments abbreviated. */
void history_print(const struct history *history, uint32_t count, FILE *out);
