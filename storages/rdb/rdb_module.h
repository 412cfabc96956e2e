/* rdb_module.h: reads past the data of a Redis module in an RDB file, without the module.
 *
 * A module's key (RDB_MODULE_2) and its AUX record (RDB_MODULE_AUX) consist of the module's id and
 * a list of tagged values. In an AUX record, the first value is Redis's own: it says whether the
 * record precedes or follows the keys. The older type RDB_MODULE has no tags and cannot be skipped.
 */
#pragma once

#include "storages/rdb/rdb_input.h"
#include "storages/structures/module_names.h"

struct rdb_module_record { /* zeroed, except for `awaits_position` */
    bool awaits_position;  /* true at the start of an AUX record */
    char name[MODULE_NAME_SIZE];
    bool has_values, in_string;
    /* It has more than one integer 0, which is how a module saves that it has no indexes, graphs or
     * the like. This is set before a string is read, so a refusal needs no memory for it. */
    bool has_data;
};

enum rdb_progress rdb_module_read_name(struct rdb_input *input, struct rdb_module_record *record);
/* After the name. Returns RDB_GO_ON after each step, and RDB_DONE at the end of the record. */
enum rdb_progress rdb_module_skip(struct rdb_input *input, struct rdb_module_record *record);
