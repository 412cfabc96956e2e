/* lookups.c: see lookups.h. The searches are those of Lua's ltable.c. */
#include "src/lua/vm/lookups.h"

#include <stdbool.h>
#include <string.h>

#include "base/check.h"

enum {
    SEARCH_UNITS = 2,
    STEP_UNITS = 1,
    NEXT_UNITS = 8,
    CACHED_LOGARITHM = 12, /* a table with more nodes does not stay in the CPU's nearest caches */
    UNCACHED_UNITS = 4,    /* for each further doubling */
    SLOTS_PER_UNIT = 4,    /* empty ones that next() passes */
};

// NOLINTBEGIN(bugprone-reserved-identifier): the names of Lua and of the linker
extern const struct value luaO_nilobject_;
const struct value *__real_luaH_get(const struct table_head *table, const struct value *key);
const struct value *__wrap_luaH_get(const struct table_head *table, const struct value *key);
const struct value *__real_luaH_getnum(const struct table_head *table, int key);
const struct value *__wrap_luaH_getnum(const struct table_head *table, int key);
const struct value *__real_luaH_getstr(const struct table_head *table, struct string_head *key);
const struct value *__wrap_luaH_getstr(const struct table_head *table, struct string_head *key);
int __real_luaH_getn(const struct table_head *table);
int __wrap_luaH_getn(const struct table_head *table);
int __real_luaH_next(lua_State *lua, const struct table_head *table, struct value *key);
int __wrap_luaH_next(lua_State *lua, const struct table_head *table, struct value *key);

static uint32_t node_count(const struct table_head *table) {
    return 1u << table->size_logarithm;
}

static const struct node *list_of(const struct table_head *table, const struct value *key) {
    uint32_t mask = node_count(table) - 1, halves[2];
    switch (key->type) {
    case LUA_TSTRING:
        return &table->nodes[key->as.string->hash & mask];
    case LUA_TBOOLEAN:
        return &table->nodes[(uint32_t)key->as.boolean & mask];
    case LUA_TNUMBER:
        if (key->as.number == 0) return table->nodes;
        memcpy(halves, &key->as.number, sizeof(halves));
        return &table->nodes[(halves[0] + halves[1]) % (mask | 1)];
    default:
        return &table->nodes[(uint32_t)(uintptr_t)key->as.pointer % (mask | 1)];
    }
}

static bool has_key(const struct node *node, const struct value *key) {
    if (node->key_type != key->type) return false;
    if (key->type == LUA_TNUMBER) return node->key.number == key->as.number;
    if (key->type == LUA_TBOOLEAN) return node->key.boolean == key->as.boolean;
    return node->key.pointer == key->as.pointer;
}

/* The key must not be nil. `finds_dead`: also a removed key that the collector has seen. */
static inline const struct node *find_node(const struct table_head *table, const struct value *key,
                                           bool finds_dead) {
    uint64_t units = SEARCH_UNITS;
    if (table->size_logarithm > CACHED_LOGARITHM)
        units += UNCACHED_UNITS * (uint64_t)(table->size_logarithm - CACHED_LOGARITHM);
    finds_dead = finds_dead && key->type >= LUA_TSTRING;
    const struct node *node = list_of(table, key);
    for (; node != NULL && !has_key(node, key); node = node->next) {
        if (finds_dead && node->key_type == TYPE_DEAD_KEY && node->key.pointer == key->as.pointer)
            break;
        units += STEP_UNITS;
    }
    heap_of(table)->toll += units;
    return node;
}

/* The key's position in the table's array, counted from 1; or 0. */
static inline uint32_t array_position(const struct table_head *table, const struct value *key) {
    if (key->type != LUA_TNUMBER) return 0;
    lua_Number number = key->as.number;
    if (!(number >= 1 && number <= table->array_size)) return 0;
    return (lua_Number)(int)number == number ? (uint32_t)number : 0;
}

static inline const struct value *find(const struct table_head *table, const struct value *key) {
    uint32_t position = array_position(table, key);
    if (position > 0) return &table->array[position - 1];
    const struct node *node = key->type == LUA_TNIL ? NULL : find_node(table, key, false);
    return node == NULL ? &luaO_nilobject_ : &node->value;
}

const struct value *lookups_find(const struct table_head *table, const struct value *key) {
    const struct value *value = find(table, key);
    return value == &luaO_nilobject_ ? NULL : value;
}

/* Most keys are strings, so they get a copy of the search that is compiled for them. */
static inline const struct value *find_string(const struct table_head *table,
                                              struct string_head *key) {
    return find(table, &(struct value){.as.string = key, .type = LUA_TSTRING});
}

const struct value *__wrap_luaH_get(const struct table_head *table, const struct value *key) {
    if (!heap_of(table)->counts_steps) return __real_luaH_get(table, key);
    return LIKELY(key->type == LUA_TSTRING) ? find_string(table, key->as.string) : find(table, key);
}

const struct value *__wrap_luaH_getnum(const struct table_head *table, int key) {
    if (!heap_of(table)->counts_steps) return __real_luaH_getnum(table, key);
    if (key >= 1 && key <= table->array_size) return &table->array[key - 1];
    return find(table, &(struct value){.as.number = key, .type = LUA_TNUMBER});
}

const struct value *__wrap_luaH_getstr(const struct table_head *table, struct string_head *key) {
    if (!heap_of(table)->counts_steps) return __real_luaH_getstr(table, key);
    return find_string(table, key);
}

/* The length is found by bisection: in the array, or by searches among the nodes. */
int __wrap_luaH_getn(const struct table_head *table) {
    int length = __real_luaH_getn(table);
    struct heap *heap = heap_of(table);
    if (!heap->counts_steps) return length;
    uint64_t bits = 32 - (uint64_t)__builtin_clz((uint32_t)(length | table->array_size | 1));
    if (length < table->array_size) {
        heap->toll += bits / 2;
    } else if (table->size_logarithm > 0) {
        uint64_t before = heap->toll;
        (void)find(table, &(struct value){.as.number = length + 1.0, .type = LUA_TNUMBER});
        if (length > table->array_size) heap->toll += 2 * bits * (heap->toll - before);
    }
    return length;
}

/* Slots are numbered through the array, then through the nodes. Returns the first one from `slot`
 * on that has a value, or the number of slots. */
static uint64_t first_used(const struct table_head *table, uint64_t slot) {
    uint64_t array_size = (uint64_t)table->array_size;
    for (; slot < array_size; slot++)
        if (table->array[slot].type != LUA_TNIL) return slot;
    while (slot < array_size + node_count(table) &&
           table->nodes[slot - array_size].value.type == LUA_TNIL)
        slot++;
    return slot;
}

/* Replaces key[0] by the next key, and puts its value into key[1]. */
int __wrap_luaH_next(lua_State *lua, const struct table_head *table, struct value *key) {
    struct heap *heap = heap_of(table);
    if (!heap->counts_steps) return __real_luaH_next(lua, table, key);
    uint64_t array_size = (uint64_t)table->array_size, from = array_position(table, key);
    if (from == 0 && key->type != LUA_TNIL) {

        const struct node *node = find_node(table, key, true);
        if (node == NULL) return __real_luaH_next(lua, table, key); /* raises the error */

        from = array_size + (uint64_t)(node - table->nodes) + 1;
    }
    uint64_t slot = first_used(table, from);
    heap->toll += NEXT_UNITS + (slot - from) / SLOTS_PER_UNIT;
    if (slot == array_size + node_count(table)) return 0;
    if (slot < array_size) {
        key[0] = (struct value){.as.number = (lua_Number)(slot + 1), .type = LUA_TNUMBER};
        key[1] = table->array[slot];
    } else {
        const struct node *node = &table->nodes[slot - array_size];
        key[0] = (struct value){.as = node->key, .type = node->key_type};
        key[1] = node->value;
    }
    return 1;
}
// NOLINTEND(bugprone-reserved-identifier)
