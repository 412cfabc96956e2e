/* split.h: divides the keys of a backup by slot. hamok-server --split-dumps does the work. */
#pragma once

#include "base/bytes.h"

struct split_part {
    struct bytes slots; /* as slot_ranges of INFO */
    int fd;             /* an empty file, without close-on-exec */
};

/* Writes each part as a plain RDB file. The databases above 0 go with slot 0, and
 * slots of no part are left out. `backup` is a result of dump_find(), and `version_check` a value
 * of rdb-version-check. False if hamok-server has printed an error. */
bool split_backup(const char *backup, const struct split_part *parts, size_t count,
                  const char *version_check) MUST_USE;
