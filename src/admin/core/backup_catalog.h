/* backup_catalog.h: the names and descriptions of backups. */
#pragma once

#include "base/buffer.h"

/* A text that is unknown is empty, and a number -1. The texts may come from any file, so print them
 * only through base/printable.h. */
struct backup_description {
    struct bytes ids;       /* of the Raft groups, as in RAFT STATUS, separated by spaces */
    struct bytes addresses; /* of the members, separated by spaces */
    int64_t time_ms;        /* Unix time */
    int64_t keys;
};
