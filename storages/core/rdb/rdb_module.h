/* rdb_module.h: the data of Redis modules in RDB files.
 *
 * A module's value (RDB_MODULE_2) and its AUX record (RDB_MODULE_AUX) consist of the module's id, a
 * list of tagged fields, and an end mark. In an AUX record, the first field is Redis's own: it says
 * whether the record precedes or follows the keys. The older type RDB_MODULE has no tags and cannot
 * be skipped. */
#pragma once

#include "storages/core/rdb/rdb_input.h"
#include "storages/core/rdb/rdb_output.h"
#include "storages/core/structures/module_names.h"

enum rdb_module_tag {
    RDB_TAG_END,
    RDB_TAG_SIGNED,
    RDB_TAG_UNSIGNED,
    RDB_TAG_FLOAT,
    RDB_TAG_DOUBLE,
    RDB_TAG_STRING,
};

struct rdb_module_id {
    char name[MODULE_NAME_SIZE]; /* nine of the characters A-Z, a-z, 0-9, "-" and "_" */
    uint16_t encoding;           /* the version of the module's format, below 1024 */
};

/* What a well-known type that this feature level lacks is, such as "a time series"; or NULL. */
const char *rdb_module_missing_type(const struct rdb_module_id *id, uint32_t level);
bool rdb_module_id_equal(const struct rdb_module_id *a, const struct rdb_module_id *b);
enum rdb_progress rdb_module_read_id(struct rdb_input *input, struct rdb_module_id *id);

/* --- for a codec whose form names a module ---------------------------------------------------- */

/* A value starts with the id and ends with the end mark. Each field also enters the digest of the
 * value, as with rdb_mix(), rdb_put_double() and rdb_put_element(). */
void rdb_module_put_id(struct rdb_output *output, const struct rdb_module_id *id);
void rdb_module_put_integer(struct rdb_output *output, uint64_t value);
void rdb_module_put_double(struct rdb_output *output, double value);
/* A field for each letter: 'd' is the double with these bits, and any other an integer. */
void rdb_module_put_numbers(struct rdb_output *output, const char *kinds, const uint64_t *numbers);
void rdb_module_put_string(struct rdb_output *output, struct bytes value);
/* A string that is not empty and follows in pieces: see rdb_begin_element(). */
void rdb_module_begin_string(struct rdb_output *output, uint64_t size);
void rdb_module_put_end(struct rdb_output *output);

/* Each reads the next field, and fails if that has another tag. After RDB_NEED_MORE, call the same
 * function again. */
enum rdb_progress rdb_module_read_integer(struct rdb_input *input, uint64_t *value);
enum rdb_progress rdb_module_read_double(struct rdb_input *input, double *value);
/* As rdb_module_put_numbers(). *next counts the fields read, and is 0 before and after all. */
enum rdb_progress rdb_module_read_numbers(struct rdb_input *input, const char *kinds,
                                          uint64_t *numbers, uint32_t *next);
enum rdb_progress rdb_module_read_string(struct rdb_input *input, struct bytes *value);
/* As rdb_read_string_with(). */
enum rdb_progress rdb_module_read_string_with(struct rdb_input *input, size_t spare,
                                              struct bytes *value);
/* Whether the next field is a string that rdb_begin_pieces() can read. */
bool rdb_module_look_string(struct rdb_look *look, struct rdb_string_head *head);
/* Returns RDB_DONE after the end mark. */
enum rdb_progress rdb_module_read_end(struct rdb_input *input);

/* A field of any type. */
struct rdb_module_field {
    enum rdb_module_tag tag;
    uint64_t number;     /* an integer, or the bits of a float or double */
    struct bytes string; /* lent until the next one is read */
};
static inline bool rdb_module_is_integer(const struct rdb_module_field *field) {
    return field->tag == RDB_TAG_SIGNED || field->tag == RDB_TAG_UNSIGNED;
}
/* Returns RDB_DONE after the end mark. */
enum rdb_progress rdb_module_read_field(struct rdb_input *input, struct rdb_module_field *field);

/* --- skipping the data of other modules ------------------------------------------------------- */

struct rdb_module_record { /* zeroed, except for `awaits_position` */
    bool awaits_position;  /* true at the start of an AUX record */
    struct rdb_module_id id;
    bool has_values;
    /* It has more than one integer 0, which is how a module saves that it has no indexes, graphs or
     * the like. This is set before a string is read, so a refusal needs no memory for it. */
    bool has_data;
};

/* After the id. Returns RDB_GO_ON after each step, and RDB_DONE at the end of the record. */
enum rdb_progress rdb_module_skip(struct rdb_input *input, struct rdb_module_record *record);
