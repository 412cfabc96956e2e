/* json_model.h: JSON documents as plain trees, with random values and paths, for test_json_model.c.
 *
 * It shares no code with storages/json. The model owns all values until model_clear(). */
#pragma once

#include "base/buffer.h"
#include "base/random.h"

enum model_kind {
    MODEL_NULL,
    MODEL_BOOLEAN,
    MODEL_NUMBER,
    MODEL_STRING,
    MODEL_ARRAY,
    MODEL_OBJECT
};

struct model_item {
    struct bytes name; /* escaped, without quotes; empty in an array */
    struct model_value *value;
};

struct model_value {
    enum model_kind kind;
    double number; /* a multiple of 0.25; 0 or 1 for a boolean */
    bool is_real;
    struct bytes text; /* of a string: escaped, without quotes */
    uint32_t length;   /* its items, or the bytes of a string without escapes */
    uint32_t capacity;
    struct model_item *items;
    uint64_t mark; /* for the caller */
};

struct model {
    struct random random;
    size_t page_size; /* the product's, from which the sizes of names and values are derived */
    uint32_t names;   /* how many unique ones were made */
    struct buffer blocks;
};

void model_clear(struct model *model);
uint32_t model_below(struct model *model, uint64_t bound);
bool model_one_in(struct model *model, uint32_t count);

/* --- values ----------------------------------------------------------------------------------- */

struct model_value *model_create(struct model *model, enum model_kind kind);
struct model_value *model_copy(struct model *model, const struct model_value *value);
/* `size` is the approximate size of the text. */
struct model_value *model_random_value(struct model *model, size_t size);
struct model_value *model_random_string(struct model *model, size_t size);
struct model_value *model_random_number(struct model *model);
struct bytes model_random_name(struct model *model);

void model_print(const struct model_value *value, struct buffer *out);
bool model_is_container(const struct model_value *value);
/* The member's index, or the object's length. */
uint32_t model_find(const struct model_value *object, struct bytes name);

void model_insert(struct model *model, struct model_value *container, uint32_t index,
                  struct model_item item);
/* The last member of an object moves into the gap. */
void model_remove(struct model_value *container, uint32_t index);
void model_append_string(struct model *model, struct model_value *string,
                         const struct model_value *suffix);
/* RFC 7396. */
void model_merge(struct model *model, struct model_value *target, const struct model_value *patch);

/* --- paths ------------------------------------------------------------------------------------ */

struct model_match {
    struct model_value *value, *parent;
    uint32_t depth;
};

struct model_path { /* zeroed at first */
    struct buffer text;
    struct buffer matches; /* of struct model_match */
    bool is_singular;
};

/* Replaces *path with a random one, which often leads to a value of this kind. */
void model_random_path(struct model *model, struct model_value *root, enum model_kind kind,
                       struct model_path *path);
void model_path_clear(struct model_path *path);

static inline uint32_t model_match_count(const struct model_path *path) {
    return (uint32_t)(path->matches.size / sizeof(struct model_match));
}

static inline struct model_match model_match_at(const struct model_path *path, uint32_t index) {
    return ((const struct model_match *)(const void *)path->matches.data)[index];
}
