/* rdb_module.c: see rdb_module.h. */
#include "storages/core/rdb/rdb_module.h"

#include "storages/core/old_logs/first_levels.h"
#include "storages/core/rdb/rdb_output.h"

static const char is_corrupt[] = "the data of a module is corrupt";

/* --- the id ----------------------------------------------------------------------------------- */

/* An id is stored as one number: nine letters of six bits each, and then the encoding. */
enum { LETTERS = MODULE_NAME_SIZE - 1, LETTER_BITS = 6, ENCODING_BITS = 10 };
static const char letters[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

const char *rdb_module_missing_type(const struct rdb_module_id *id, uint32_t level) {
    if (strcmp(id->name, "bloomfltr") == 0) return "a Bloom filter in Valkey's format";
    const struct module_type_level *type = first_level_of_type(id->name);
    return type != NULL && level < type->level ? type->description : NULL;
}

bool rdb_module_id_equal(const struct rdb_module_id *a, const struct rdb_module_id *b) {
    return memcmp(a->name, b->name, LETTERS) == 0 && a->encoding == b->encoding;
}

enum rdb_progress rdb_module_read_id(struct rdb_input *input, struct rdb_module_id *id) {
    uint64_t number;
    enum rdb_progress progress = rdb_read_length(input, &number);
    if (progress != RDB_GO_ON) return progress;
    *id = (struct rdb_module_id){.encoding = number % (1 << ENCODING_BITS)};
    number >>= ENCODING_BITS;
    for (unsigned i = LETTERS; i-- > 0; number >>= LETTER_BITS)
        id->name[i] = letters[number % (1 << LETTER_BITS)];
    return RDB_GO_ON;
}

void rdb_module_put_id(struct rdb_output *output, const struct rdb_module_id *id) {
    CHECK(id->encoding < 1 << ENCODING_BITS);
    uint64_t number = 0;
    for (unsigned i = 0; i < LETTERS; i++) {
        const char *letter = memchr(letters, id->name[i], 1 << LETTER_BITS);
        CHECK(letter != NULL);
        number = number << LETTER_BITS | (uint64_t)(letter - letters);
    }
    rdb_put_length(output, number << ENCODING_BITS | id->encoding);
}

/* --- writing fields --------------------------------------------------------------------------- */

void rdb_module_put_integer(struct rdb_output *output, uint64_t value) {
    rdb_put_length(output, RDB_TAG_UNSIGNED);
    rdb_put_length(output, value);
    rdb_mix(output, value);
}

void rdb_module_put_double(struct rdb_output *output, double value) {
    rdb_put_length(output, RDB_TAG_DOUBLE);
    rdb_put_double(output, value);
}

void rdb_module_put_numbers(struct rdb_output *output, const char *kinds, const uint64_t *numbers) {
    for (size_t i = 0; kinds[i] != '\0'; i++) {
        double number;
        memcpy(&number, &numbers[i], sizeof(number));
        if (kinds[i] == 'd')
            rdb_module_put_double(output, number);
        else
            rdb_module_put_integer(output, numbers[i]);
    }
}

void rdb_module_put_string(struct rdb_output *output, struct bytes value) {
    rdb_put_length(output, RDB_TAG_STRING);
    rdb_put_element(output, value);
}

void rdb_module_begin_string(struct rdb_output *output, uint64_t size) {
    rdb_put_length(output, RDB_TAG_STRING);
    rdb_begin_element(output, size);
}

void rdb_module_put_end(struct rdb_output *output) {
    rdb_put_length(output, RDB_TAG_END);
}

/* --- reading fields --------------------------------------------------------------------------- */

static bool look_at_tag(struct rdb_look *look, enum rdb_module_tag expected) {
    uint64_t tag;
    return rdb_look_length(look, &tag) && tag == expected;
}

static enum rdb_progress take_field(struct rdb_input *input, const struct rdb_look *look,
                                    bool is_valid) {
    if (look->short_of) return RDB_NEED_MORE;
    if (!is_valid) return rdb_malformed(input, is_corrupt);
    rdb_take(input, look);
    return RDB_GO_ON;
}

enum rdb_progress rdb_module_read_integer(struct rdb_input *input, uint64_t *value) {
    struct rdb_look look = rdb_look_ahead(input);
    bool is_valid = look_at_tag(&look, RDB_TAG_UNSIGNED) && rdb_look_length(&look, value);
    return take_field(input, &look, is_valid);
}

enum rdb_progress rdb_module_read_double(struct rdb_input *input, double *value) {
    struct rdb_look look = rdb_look_ahead(input);
    bool is_valid = look_at_tag(&look, RDB_TAG_DOUBLE);
    uint64_t bits = is_valid ? rdb_look_fixed(&look, sizeof(*value)) : 0;
    memcpy(value, &bits, sizeof(*value));
    return take_field(input, &look, is_valid);
}

enum rdb_progress rdb_module_read_numbers(struct rdb_input *input, const char *kinds,
                                          uint64_t *numbers, uint32_t *next) {
    for (; kinds[*next] != '\0'; ++*next) {
        bool is_double = kinds[*next] == 'd';
        double number = 0;
        enum rdb_progress progress = is_double ? rdb_module_read_double(input, &number)
                                               : rdb_module_read_integer(input, &numbers[*next]);
        if (progress != RDB_GO_ON) return progress;
        if (is_double) numbers[*next] = load_u64(&number);
    }
    *next = 0;
    return RDB_GO_ON;
}

enum rdb_progress rdb_module_read_string(struct rdb_input *input, struct bytes *value) {
    return rdb_module_read_string_with(input, 0, value);
}

enum rdb_progress rdb_module_read_string_with(struct rdb_input *input, size_t spare,
                                              struct bytes *value) {
    enum rdb_progress progress;
    if (!input->has_string_tag) {
        struct rdb_look look = rdb_look_ahead(input);
        progress = take_field(input, &look, look_at_tag(&look, RDB_TAG_STRING));
        if (progress != RDB_GO_ON) return progress;
    }
    progress = rdb_read_string_with(input, spare, value);
    input->has_string_tag = progress == RDB_NEED_MORE;
    return progress;
}

bool rdb_module_look_string(struct rdb_look *look, struct rdb_string_head *head) {
    return look_at_tag(look, RDB_TAG_STRING) && rdb_look_string(look, head) && !head->is_integer;
}

enum rdb_progress rdb_module_read_end(struct rdb_input *input) {
    struct rdb_look look = rdb_look_ahead(input);
    enum rdb_progress progress = take_field(input, &look, look_at_tag(&look, RDB_TAG_END));
    return progress == RDB_GO_ON ? RDB_DONE : progress;
}

/* Of a string, only its tag. */
static bool look_at_field(struct rdb_look *look, struct rdb_module_field *field) {
    uint64_t tag = 0;
    *field = (struct rdb_module_field){0};
    if (!rdb_look_length(look, &tag) || tag > RDB_TAG_STRING) return false;
    field->tag = (enum rdb_module_tag)tag;
    if (tag == RDB_TAG_FLOAT) field->number = rdb_look_fixed(look, sizeof(float));
    if (tag == RDB_TAG_DOUBLE) field->number = rdb_look_fixed(look, sizeof(double));
    return !rdb_module_is_integer(field) || rdb_look_length(look, &field->number);
}

enum rdb_progress rdb_module_read_field(struct rdb_input *input, struct rdb_module_field *field) {
    if (!input->has_string_tag) {
        struct rdb_look look = rdb_look_ahead(input);
        enum rdb_progress progress = take_field(input, &look, look_at_field(&look, field));
        if (progress != RDB_GO_ON) return progress;
        if (field->tag != RDB_TAG_STRING) return field->tag == RDB_TAG_END ? RDB_DONE : RDB_GO_ON;
        input->has_string_tag = true;
    }
    *field = (struct rdb_module_field){.tag = RDB_TAG_STRING};
    return rdb_module_read_string(input, &field->string);
}

/* --- skipping --------------------------------------------------------------------------------- */

enum rdb_progress rdb_module_skip(struct rdb_input *input, struct rdb_module_record *record) {
    if (input->has_string_tag) return rdb_module_read_string(input, &(struct bytes){0});
    struct rdb_look look = rdb_look_ahead(input);
    struct rdb_module_field field;
    bool is_valid = look_at_field(&look, &field);
    if (record->awaits_position) is_valid = is_valid && field.tag == RDB_TAG_UNSIGNED;
    enum rdb_progress progress = take_field(input, &look, is_valid);
    if (progress != RDB_GO_ON) return progress;
    if (field.tag == RDB_TAG_END) return RDB_DONE;
    if (record->awaits_position) {
        record->awaits_position = false;
        return RDB_GO_ON;
    }
    record->has_data |= record->has_values || !rdb_module_is_integer(&field) || field.number != 0;
    record->has_values = true;
    input->has_string_tag = field.tag == RDB_TAG_STRING;
    return RDB_GO_ON;
}
