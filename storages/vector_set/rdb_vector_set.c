/* rdb_vector_set.c: vector sets in RDB files, as the values of two modules.
 *
 * Both begin with the dimension, the number of elements, and the quantization plus 256 times M.
 *
 * Ours is "hamokvset", which has no links, so Redis must not load it. The input dimension follows.
 * Each element has its name, its attributes, its vector, and an integer with the bits of its range
 * in the high half and of its norm in the low half.
 *
 * Redis's is "vectorset". Flags follow, and with REDUCE the input dimension and the matrix. An
 * element has attributes only if they are flagged, and a counted list of integers with its links,
 * which are ignored here. The last integer is the same as ours. vector_export.c writes it. */
#include <math.h>

#include "base/memory.h"
#include "base/table.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/rdb/rdb_codec.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/vector_set/vector_export.h"

enum { FLAG_REDUCE = VECTOR_SET_FLAG_REDUCE, FLAG_ATTRIBUTES = VECTOR_SET_FLAG_ATTRIBUTES };
enum { HEAD_DIMENSION, HEAD_COUNT, HEAD_KIND, HEAD_FLAGS, HEAD_INPUT_DIMENSION, HEAD_NUMBERS };

/* --- reading ---------------------------------------------------------------------------------- */

enum { UNPACKED_BYTES_PER_UNIT = 2 };

static const char is_corrupt[] = "a vector set is corrupt";

/* The name of the current element is in loader->name. */
struct reading {
    uint64_t head[HEAD_NUMBERS];
    uint32_t next;          /* in `head` */
    uint64_t matrix_offset; /* bytes */
    char matrix_element[sizeof(float)];
    uint64_t integers_left;
    struct buffer attributes, vector;
};

static void destroy_reading(void *state) {
    struct reading *reading = state;
    buffer_clear(&reading->attributes);
    buffer_clear(&reading->vector);
    memory_release(reading);
}

static enum rdb_progress go_to(struct rdb_loader *loader, rdb_step *step) {
    loader->step = step;
    return RDB_GO_ON;
}

static enum rdb_progress keep_string(struct rdb_loader *loader, struct buffer *buffer,
                                     rdb_step *next) {
    struct bytes string;
    size_t spare = VECTOR_ELEMENT_OVERHEAD + (buffer == &loader->name ? 0 : loader->name.size);
    enum rdb_progress progress = rdb_module_read_string_with(loader->input, spare, &string);
    if (progress != RDB_GO_ON) return progress;
    if (string.size > RDB_ELEMENT_MAX) return rdb_malformed(loader->input, is_corrupt);
    rdb_keep_string(loader->input, string, buffer);
    return go_to(loader, next);
}

static rdb_step read_name;

static enum rdb_progress read_integer(struct rdb_loader *loader) {
    struct reading *reading = loader->state;
    const struct vector_set *set = loader->value;
    uint64_t bits;
    enum rdb_progress progress = rdb_module_read_integer(loader->input, &bits);
    if (progress != RDB_GO_ON || --reading->integers_left > 0) return progress;
    struct stored_vector vector = {.bytes = buffer_bytes(&reading->vector)};
    memcpy(&vector.scales, &bits, sizeof(bits));
    struct bytes name = buffer_bytes(&loader->name);
    struct bytes attributes = buffer_bytes(&reading->attributes);
    uint64_t units = cost_of_vector_set_change(set, name.size) +
                     (name.size + attributes.size + vector.bytes.size) / UNPACKED_BYTES_PER_UNIT;
    if (vector.bytes.size != vector_size(format_shape(set->format)) ||
        table_find(set->table, name) != TABLE_NONE || !rdb_loader_try_work(loader, units))
        return rdb_malformed(loader->input, is_corrupt);
    struct buffer *longer = name.size > attributes.size ? &loader->name : &reading->attributes;
    vector_set_add(loader->value, name, vector, attributes, rdb_take_long(longer));
    rdb_trim(&loader->name);
    rdb_trim(&reading->attributes);
    return go_to(loader, read_name);
}

static enum rdb_progress read_integer_count(struct rdb_loader *loader) {
    uint64_t *count = &((struct reading *)loader->state)->integers_left;
    *count = 1;
    enum rdb_progress progress =
        loader->form->is_ours ? RDB_GO_ON : rdb_module_read_integer(loader->input, count);
    if (progress != RDB_GO_ON) return progress;
    return *count == 0 ? rdb_malformed(loader->input, is_corrupt) : go_to(loader, read_integer);
}

static enum rdb_progress read_vector(struct rdb_loader *loader) {
    return keep_string(loader, &((struct reading *)loader->state)->vector, read_integer_count);
}

static enum rdb_progress read_attributes(struct rdb_loader *loader) {
    return keep_string(loader, &((struct reading *)loader->state)->attributes, read_vector);
}

static enum rdb_progress read_end(struct rdb_loader *loader) {
    enum rdb_progress progress = rdb_module_read_end(loader->input);
    if (progress != RDB_DONE) return progress;
    destroy_reading(loader->state);
    loader->state = NULL;
    return RDB_DONE;
}

static enum rdb_progress read_name(struct rdb_loader *loader) {
    const uint64_t *head = ((struct reading *)loader->state)->head;
    const struct vector_set *set = loader->value;
    if (table_size(set->table) == head[HEAD_COUNT]) return read_end(loader);
    return keep_string(loader, &loader->name,
                       head[HEAD_FLAGS] & FLAG_ATTRIBUTES ? read_attributes : read_vector);
}

/* A set does not store the matrix, so it has to be the one that format_project() applies. */
static enum rdb_progress compare_matrix(struct rdb_loader *loader) {
    struct reading *reading = loader->state;
    struct vector_format format = ((const struct vector_set *)loader->value)->format;
    struct bytes piece;
    enum rdb_progress progress = rdb_read_piece(loader->input, &piece);
    if (progress == RDB_DONE) return go_to(loader, read_name);
    if (progress != RDB_GO_ON) return progress;
    if (!rdb_loader_try_work(loader, piece.size)) return rdb_malformed(loader->input, is_corrupt);
    for (size_t i = 0; i < piece.size; i++) {
        uint32_t at = (uint32_t)(reading->matrix_offset / sizeof(float));
        reading->matrix_element[reading->matrix_offset++ % sizeof(float)] = piece.data[i];
        if (reading->matrix_offset % sizeof(float) != 0) continue;
        float found, expected = format_projection_at(format, at / format.input_dimension,
                                                     at % format.input_dimension);
        memcpy(&found, reading->matrix_element, sizeof(found));
        if (!(fabsf(found / expected - 1) < 1e-6F))
            return rdb_not_supported(loader->input, "a vector set with another matrix for REDUCE");
    }
    return RDB_GO_ON;
}

static enum rdb_progress begin_matrix(struct rdb_loader *loader) {
    const uint64_t *head = ((struct reading *)loader->state)->head;
    struct rdb_look look = rdb_look_ahead(loader->input);
    struct rdb_string_head string;
    bool is_string = rdb_module_look_string(&look, &string);
    if (look.short_of) return RDB_NEED_MORE;
    uint64_t size = head[HEAD_DIMENSION] * head[HEAD_INPUT_DIMENSION] * sizeof(float);
    if (!is_string || rdb_string_size(&string) != size)
        return rdb_malformed(loader->input, is_corrupt);
    rdb_take(loader->input, &look);
    rdb_begin_pieces(loader->input, &string);
    return go_to(loader, compare_matrix);
}

static bool head_is_valid(const uint64_t *head) {
    uint64_t dimension = head[HEAD_DIMENSION], input = head[HEAD_INPUT_DIMENSION];
    uint64_t links = head[HEAD_KIND] >> 8;
    return dimension > 0 && dimension <= VECTOR_SET_DIMENSION_MAX &&
           input <= VECTOR_SET_DIMENSION_MAX &&
           (input >= dimension || (head[HEAD_FLAGS] & FLAG_REDUCE) == 0) &&
           head[HEAD_FLAGS] <= (FLAG_REDUCE | FLAG_ATTRIBUTES) &&
           head[HEAD_COUNT] < UINT32_MAX - 1 && (uint8_t)head[HEAD_KIND] < QUANTIZATIONS &&
           links >= VECTOR_SET_LINKS_MIN && links <= VECTOR_SET_LINKS_MAX;
}

static enum rdb_progress read_head(struct rdb_loader *loader) {
    struct reading *reading = loader->state;
    uint64_t *head = reading->head;
    bool is_ours = loader->form->is_ours;
    if (is_ours && reading->next == HEAD_FLAGS) reading->next++;
    bool has_input_dimension = is_ours || (head[HEAD_FLAGS] & FLAG_REDUCE) != 0;
    if (reading->next < (has_input_dimension ? HEAD_NUMBERS : HEAD_INPUT_DIMENSION)) {
        enum rdb_progress progress = rdb_module_read_integer(loader->input, &head[reading->next]);
        reading->next += progress == RDB_GO_ON;
        return progress;
    }
    if (is_ours)
        head[HEAD_FLAGS] = FLAG_ATTRIBUTES | (head[HEAD_INPUT_DIMENSION] > 0 ? FLAG_REDUCE : 0);
    if (!head_is_valid(head)) return rdb_malformed(loader->input, is_corrupt);
    struct vector_format format = {(uint8_t)head[HEAD_KIND], (uint32_t)head[HEAD_DIMENSION],
                                   (uint32_t)head[HEAD_INPUT_DIMENSION]};
    loader->value = vector_set_create(format, (uint32_t)(head[HEAD_KIND] >> 8),
                                      storages_hash_seed(loader->storages));
    return go_to(loader, !is_ours && has_input_dimension ? begin_matrix : read_name);
}

static enum rdb_progress begin(struct rdb_loader *loader) {
    loader->state = memory_allocate_zeroed(sizeof(struct reading));
    loader->destroy_state = destroy_reading;
    return go_to(loader, read_head);
}

static bool is_empty(const void *value) {
    return table_size(((const struct vector_set *)value)->table) == 0;
}

static const struct rdb_form forms[] = {
    {RDB_MODULE_2, .module = {"hamokvset", 0}, .is_ours = true, .begin = begin},
    [VECTOR_SET_FORM_OF_REDIS] = {RDB_MODULE_2, .module = {"vectorset", 0}, .begin = begin},
};

/* --- writing ---------------------------------------------------------------------------------- */

#define AFTER_ELEMENTS UINT64_MAX

static enum rdb_type form_of(const void *value) {
    (void)value;
    return RDB_MODULE_2;
}

/* A vector may move while a snapshot is open, so it must not be lent. */
_Static_assert(VECTOR_SET_DIMENSION_MAX * sizeof(float) <= RDB_LONG, "a vector is copied at once");

static bool write(struct rdb_output *output, const void *value, struct rdb_walk *walk) {
    const struct vector_set *set = value;
    if (walk->at > table_size(set->table)) {
        rdb_module_put_end(output);
        return true;
    }
    if (walk->at == 0) {
        rdb_module_put_id(output, &forms[0].module);
        rdb_module_put_numbers(output, "iiii",
                               (uint64_t[]){set->format.dimension, table_size(set->table),
                                            set->format.quantization | set->links << 8,
                                            set->format.input_dimension});
    } else {
        const struct vector_element *element = table_at(set->table, (uint32_t)walk->at - 1);
        rdb_module_put_string(output, element_name(element));
        rdb_module_put_string(output, element_attributes(element));
        rdb_module_put_string(output, element_vector(set, element).bytes);
        rdb_module_put_integer(output, load_u64(&element->scales));
    }
    walk->at++;
    return false;
}

const struct rdb_codec vector_set_codec = {
    .type = ITEM_VECTOR_SET,
    .form_of = form_of,
    .write = write,
    .reply_local_dump = vector_export_reply_dump,
    .behind_blocks = AFTER_ELEMENTS,
    .forms = forms,
    .form_count = COUNT_OF(forms),
    .is_empty = is_empty,
};
