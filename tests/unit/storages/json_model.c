/* json_model.c: the values of json_model.h. */
#include "tests/unit/storages/json_model.h"

#include "base/memory.h"

enum { DEPTH_MAX = 6, COMMON_NAMES = 6 };

static void *allocate(struct model *model, size_t size) {
    void *block = memory_allocate_zeroed(size + 1);
    buffer_append(&model->blocks, (const void *)&block, sizeof(block));
    return block;
}

void model_clear(struct model *model) {
    void **blocks = (void **)(void *)model->blocks.data;
    for (size_t i = 0; i < model->blocks.size / sizeof(*blocks); i++)
        memory_release(blocks[i]);
    buffer_clear(&model->blocks);
}

uint32_t model_below(struct model *model, uint64_t bound) {
    return (uint32_t)random_below(&model->random, bound);
}

bool model_one_in(struct model *model, uint32_t count) {
    return model_below(model, count) == 0;
}

struct model_value *model_create(struct model *model, enum model_kind kind) {
    struct model_value *value = allocate(model, sizeof(*value));
    value->kind = kind;
    return value;
}

struct model_value *model_copy(struct model *model, const struct model_value *value) {
    struct model_value *copy = model_create(model, value->kind);
    if (!model_is_container(value)) *copy = *value;
    for (uint32_t i = 0; model_is_container(value) && i < value->length; i++)
        model_insert(
            model, copy, i,
            (struct model_item){value->items[i].name, model_copy(model, value->items[i].value)});
    return copy;
}

/* --- random values ---------------------------------------------------------------------------- */

/* Takes over the buffer. */
static struct bytes keep_text(struct model *model, struct buffer *text) {
    struct bytes kept = bytes_of(allocate(model, text->size), text->size);
    if (kept.size > 0) memcpy((void *)(uintptr_t)kept.data, text->data, kept.size);
    buffer_clear(text);
    return kept;
}

struct model_value *model_random_string(struct model *model, size_t size) {
    static const char *const characters[] = {"\\\\", "\\\"", "\\n", "\\u0001", "é", "😀", ",",
                                             ":",    "[",    "]",   "{",       "}", " "};
    struct model_value *string = model_create(model, MODEL_STRING);
    struct buffer text = {0};
    uint32_t rarity = 1u << model_below(model, 8);
    while (text.size < size) {
        const char *character = model_one_in(model, rarity)
                                    ? characters[model_below(model, COUNT_OF(characters))]
                                    : "x";
        buffer_append_bytes(&text, bytes_of_text(character));
        string->length += character[0] == '\\' ? 1 : (uint32_t)strlen(character);
    }
    string->text = keep_text(model, &text);
    return string;
}

struct model_value *model_random_number(struct model *model) {
    struct model_value *number = model_create(model, MODEL_NUMBER);
    number->is_real = model_one_in(model, 4);
    number->number = ((double)model_below(model, 20) - 4) / (number->is_real ? 4 : 1);
    return number;
}

static struct bytes unique_name(struct model *model, size_t padding) {
    struct buffer text = {0};
    if (padding > 0) buffer_append_bytes(&text, model_random_string(model, padding)->text);
    buffer_append_format(&text, "k%u", model->names++);
    return keep_text(model, &text);
}

struct bytes model_random_name(struct model *model) {
    static const char *const names[COMMON_NAMES] = {"a", "b", "c", "", " a", "\\\"\\n"};
    if (!model_one_in(model, 3)) return bytes_of_text(names[model_below(model, COMMON_NAMES)]);
    return unique_name(model,
                       model_one_in(model, 8) ? model_below(model, 2 * model->page_size) : 0);
}

static struct model_value *random_scalar(struct model *model) {
    uint32_t choice = model_below(model, 8);
    if (choice < 3) return model_random_number(model);
    if (choice < 5) return model_random_string(model, model_below(model, 4));
    struct model_value *value = model_create(model, choice == 5 ? MODEL_NULL : MODEL_BOOLEAN);
    value->number = choice == 6;
    return value;
}

static struct model_value *random_value(struct model *model, size_t size, uint32_t depth) {
    if (size < 6 && !model_one_in(model, 6)) return random_scalar(model);
    if (depth == DEPTH_MAX || model_one_in(model, 7)) return model_random_string(model, size);
    bool is_object = model_one_in(model, 2);
    struct model_value *container = model_create(model, is_object ? MODEL_OBJECT : MODEL_ARRAY);
    const size_t usual_sizes[] = {6, 60, model->page_size, size};
    size_t usual = usual_sizes[model_below(model, COUNT_OF(usual_sizes))];
    for (size_t used = 4; used < size;) {
        size_t left = size - used;
        bool is_large = usual > left || model_one_in(model, 2 + (uint32_t)(size / usual));
        size_t share = model_below(model, is_large ? left : usual);
        struct bytes name = {0};
        if (is_object && container->length < COMMON_NAMES) name = model_random_name(model);
        if (is_object && (name.data == NULL || model_find(container, name) < container->length))
            name = unique_name(model, 0);
        model_insert(model, container, container->length,
                     (struct model_item){name, random_value(model, share, depth + 1)});
        used += share + name.size + 3;
    }
    return container;
}

struct model_value *model_random_value(struct model *model, size_t size) {
    return random_value(model, size, 0);
}

/* --- reading ---------------------------------------------------------------------------------- */

static void print_string(struct bytes text, struct buffer *out) {
    buffer_append_byte(out, '"');
    buffer_append_bytes(out, text);
    buffer_append_byte(out, '"');
}

void model_print(const struct model_value *value, struct buffer *out) {
    bool is_object = value->kind == MODEL_OBJECT;
    if (value->kind == MODEL_NULL) buffer_append_bytes(out, BYTES("null"));
    if (value->kind == MODEL_BOOLEAN)
        buffer_append_bytes(out, value->number != 0 ? BYTES("true") : BYTES("false"));
    if (value->kind == MODEL_STRING) print_string(value->text, out);
    if (value->kind == MODEL_NUMBER && !value->is_real)
        buffer_append_format(out, "%lld", (long long)value->number);
    if (value->kind == MODEL_NUMBER && value->is_real) {
        buffer_append_format(out, "%.2f", value->number);
        out->size -= out->data[out->size - 1] == '0';
    }
    if (!model_is_container(value)) return;
    buffer_append_byte(out, is_object ? '{' : '[');
    for (uint32_t i = 0; i < value->length; i++) {
        if (i > 0) buffer_append_byte(out, ',');
        if (is_object) print_string(value->items[i].name, out);
        if (is_object) buffer_append_byte(out, ':');
        model_print(value->items[i].value, out);
    }
    buffer_append_byte(out, is_object ? '}' : ']');
}

bool model_is_container(const struct model_value *value) {
    return value->kind == MODEL_ARRAY || value->kind == MODEL_OBJECT;
}

uint32_t model_find(const struct model_value *object, struct bytes name) {
    uint32_t index = 0;
    while (index < object->length && !bytes_equal(object->items[index].name, name))
        index++;
    return index;
}

/* --- changing --------------------------------------------------------------------------------- */

void model_insert(struct model *model, struct model_value *container, uint32_t index,
                  struct model_item item) {
    if (container->length == container->capacity) {
        container->capacity = 2 * container->capacity + 2;
        struct model_item *items = allocate(model, container->capacity * sizeof(item));
        if (container->length > 0)
            memcpy(items, container->items, container->length * sizeof(item));
        container->items = items;
    }
    memmove(container->items + index + 1, container->items + index,
            (container->length++ - index) * sizeof(item));
    container->items[index] = item;
}

void model_remove(struct model_value *container, uint32_t index) {
    struct model_item *items = container->items;
    if (container->kind == MODEL_OBJECT)
        items[index] = items[--container->length];
    else
        memmove(items + index, items + index + 1, (--container->length - index) * sizeof(*items));
}

void model_append_string(struct model *model, struct model_value *string,
                         const struct model_value *suffix) {
    struct buffer text = {0};
    buffer_append_bytes(&text, string->text);
    buffer_append_bytes(&text, suffix->text);
    string->text = keep_text(model, &text);
    string->length += suffix->length;
}

void model_merge(struct model *model, struct model_value *target, const struct model_value *patch) {
    if (patch->kind != MODEL_OBJECT) {
        *target = *model_copy(model, patch);
        return;
    }
    if (target->kind != MODEL_OBJECT) *target = (struct model_value){MODEL_OBJECT};
    for (uint32_t i = 0; i < patch->length; i++) {
        struct model_item change = patch->items[i];
        uint32_t index = model_find(target, change.name);
        if (change.value->kind == MODEL_NULL) {
            if (index < target->length) model_remove(target, index);
            continue;
        }
        if (index == target->length)
            model_insert(model, target, index,
                         (struct model_item){change.name, model_create(model, MODEL_NULL)});
        CHECK(target->items != NULL);
        model_merge(model, target->items[index].value, change.value);
    }
}
