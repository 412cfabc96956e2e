/* rdb_module.c: see rdb_module.h. */
#include "storages/rdb/rdb_module.h"

enum tag { TAG_END, TAG_SIGNED, TAG_UNSIGNED, TAG_FLOAT, TAG_DOUBLE, TAG_STRING };

/* The id has nine letters of six bits each, and then the version of the module's format. */
enum rdb_progress rdb_module_read_name(struct rdb_input *input, struct rdb_module_record *record) {
    enum { LETTERS = MODULE_NAME_SIZE - 1, VERSION_BITS = 10 };
    static const char letters[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    uint64_t id;
    enum rdb_progress progress = rdb_read_length(input, &id);
    if (progress != RDB_GO_ON) return progress;
    for (unsigned i = 0; i < LETTERS; i++)
        record->name[i] = letters[id >> (VERSION_BITS + 6 * (LETTERS - 1 - i)) & 63];
    return RDB_GO_ON;
}

static enum rdb_progress skip_string(struct rdb_input *input, struct rdb_module_record *record) {
    struct bytes string;
    enum rdb_progress progress = rdb_read_string(input, &string);
    record->in_string = progress != RDB_GO_ON;
    return progress;
}

enum rdb_progress rdb_module_skip(struct rdb_input *input, struct rdb_module_record *record) {
    if (record->in_string) return skip_string(input, record);
    struct rdb_look look = rdb_look_ahead(input);
    uint64_t tag, integer = 0;
    bool is_valid = rdb_look_length(&look, &tag) && tag <= TAG_STRING;
    bool is_integer = is_valid && (tag == TAG_SIGNED || tag == TAG_UNSIGNED);
    if (is_integer) is_valid = rdb_look_length(&look, &integer);
    if (is_valid && tag == TAG_FLOAT) (void)rdb_look_fixed(&look, sizeof(float));
    if (is_valid && tag == TAG_DOUBLE) (void)rdb_look_fixed(&look, sizeof(double));
    if (look.short_of) return RDB_NEED_MORE;
    if (!is_valid || (record->awaits_position && tag != TAG_UNSIGNED))
        return rdb_malformed(input, "the data of a module is corrupt");
    rdb_take(input, &look);
    if (tag == TAG_END) return RDB_DONE;
    if (record->awaits_position) {
        record->awaits_position = false;
        return RDB_GO_ON;
    }
    record->has_data |= record->has_values || !is_integer || integer != 0;
    record->has_values = true;
    record->in_string = tag == TAG_STRING;
    return RDB_GO_ON;
}
