/* export_options.h: the command line of hamok-server --export, --list and --recover. */
#pragma once

#include "storages/core/cluster/cut_state.h"

enum { EXPORT_SKIPS_MAX = 16 };
static const uint32_t EXPORT_ANY_RECORD = UINT32_MAX;

struct export_skip {
    uint64_t index;
    uint32_t record; /* EXPORT_ANY_RECORD: not given */
};

struct export_options {
    const char *directory, *file; /* lent from the arguments */
    bool lists;                   /* --list: there is no file */
    bool recovers;                /* --recover: likewise */
    bool lists_fields;            /* --fields: the list is for a program */
    uint64_t confirmed_index;     /* of --confirm; UINT64_MAX: not given */
    const char *superseded;       /* of --supersede, lent; NULL: not given */
    uint64_t until_index;         /* the last entry to apply; UINT64_MAX: no limit */
    uint32_t before_record;       /* also apply the records before this one of the next entry */
    struct export_skip skips[EXPORT_SKIPS_MAX];
    uint32_t skip_count;
    int64_t until_ms;            /* the latest wall time to apply; INT64_MAX: no limit */
    struct cut_id restore_point; /* its mark is the limit; number 0: not given */
};

/* Whether the arguments, without the program's name, contain --export, --list or --recover. */
bool export_is_requested(int count, char **arguments);
/* False, with the reason in `error`, if the arguments are invalid. */
bool export_options_parse(int count, char **arguments, struct export_options *options,
                          struct buffer *error) MUST_USE;
