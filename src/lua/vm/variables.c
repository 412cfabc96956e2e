/* variables.c: a hash of the variables that a function of a library can reach.
 *
 * Every run starts from the library's image, so a change of them is lost. Comparing the hashes
 * before and after a run finds that. This only reads the heap, and so cannot affect the run. */
#include "base/hash.h"
#include "src/lua/vm/engine_internal.h"

/* Changes beyond these limits are not found. */
enum { OBJECTS_MAX = 128, VALUES_MAX = 2048 };

struct walk {
    struct value objects[OBJECTS_MAX]; /* the tables and functions that were found */
    uint32_t object_count, value_count;
    uint64_t hash;
};

static void add_object(struct walk *walk, struct value object) {
    for (uint32_t i = 0; i < walk->object_count; i++)
        if (walk->objects[i].as.pointer == object.as.pointer) return;
    if (walk->object_count < OBJECTS_MAX) walk->objects[walk->object_count++] = object;
}

/* Objects never move, and equal strings are one object, so addresses identify them. */
static void add_value(struct walk *walk, struct value value) {
    uint64_t bits = value.type == LUA_TNIL       ? 0
                    : value.type == LUA_TBOOLEAN ? (uint64_t)value.as.boolean
                                                 : (uintptr_t)value.as.pointer;
    walk->hash = hash_chain(hash_chain(walk->hash, (uint64_t)value.type), bits);
    walk->value_count++;
    if (value.type == LUA_TTABLE || value.type == LUA_TFUNCTION) add_object(walk, value);
}

static void add_table(struct walk *walk, const struct table_head *table) {
    for (int i = 0; i < table->array_size && walk->value_count < VALUES_MAX; i++)
        add_value(walk, table->array[i]);
    for (int i = 0; i < 1 << table->size_logarithm && walk->value_count < VALUES_MAX; i++) {
        const struct node *node = &table->nodes[i];
        add_value(walk, node->value);
        /* The collector changes the key of an empty node. */
        if (node->value.type != LUA_TNIL)
            add_value(walk, (struct value){node->key, node->key_type});
    }
}

static void add_function(struct walk *walk, const struct closure_head *closure) {
    for (unsigned i = 0; !closure->is_c && i < closure->upvalue_count; i++)
        add_value(walk, *closure->upvalues[i]->value);
}

uint64_t variables_hash(struct value function) {
    struct walk walk = {.objects = {function}, .object_count = 1};
    for (uint32_t i = 0; i < walk.object_count && walk.value_count < VALUES_MAX; i++) {
        struct value object = walk.objects[i];
        if (object.type == LUA_TTABLE)
            add_table(&walk, object.as.pointer);
        else if (object.type == LUA_TFUNCTION)
            add_function(&walk, object.as.pointer);
    }
    return walk.hash;
}
