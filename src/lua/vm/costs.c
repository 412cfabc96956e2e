/* costs.c: the cost of making strings, of reading numbers from them, and of keys in tables.
 *
 * Lua keeps each string once, in lists by hash. Of a long text the hash takes every 32nd part only,
 * so texts that differ elsewhere share a list, which is searched for each new one: 60,000 such
 * strings of 1 KB take a minute, and hardly an instruction is counted. So the linker leads all
 * calls of Lua's function through this one (--wrap, meson.build), which looks how long the list is.
 *
 * Up to level 6, every instruction is then charged as if it searched the longest list. From
 * LEVEL_OF_LIMITS on (heap.counts_steps), only steps that are really taken are charged: see
 * interning.h and lookups.h. */
#include <string.h>

#include "src/lua/vm/engine_internal.h"
#include "src/lua/vm/interning.h"
#include "src/lua/vm/library.h"
#include "src/lua/vm/lookups.h"
#include "storages/core/keyspace/storages.h"

enum { SHORT_LIST = 8, BYTES_PER_UNIT = 64 };

void costs_begin(struct engine *engine) {
    engine->longest_list = 0;
}

/* Strings that share a list here do so in each table whose keys they are. */
uint64_t costs_instructions(const struct engine *engine, uint64_t count) {
    if (engine->heap->counts_steps) return count * 3 / 2;
    uint64_t longest = engine->longest_list;
    if (engine->config.level < LEVEL_OF_LISTS) return count * (1 + longest * longest / 4096);
    return count * (longest <= SHORT_LIST ? 1 : longest - SHORT_LIST);
}

// NOLINTBEGIN(bugprone-reserved-identifier): the linker's names
void *__real_luaS_newlstr(lua_State *lua, const char *text, size_t size);
void *__wrap_luaS_newlstr(lua_State *lua, const char *text, size_t size);

/* A string begins with the address of the next one of its list; a new one is the first. */
static __attribute__((noinline)) void *intern_by_longest_list(lua_State *lua, const char *text,
                                                              size_t size) {
    struct engine *engine = engine_of(lua);
    uint64_t held = engine->heap->held;
    void *string = __real_luaS_newlstr(lua, text, size);
    uint64_t length = engine->longest_list;
    if (engine->heap->held != held) {
        length = 0;
        for (void **next = *(void ***)string; next != NULL; next = *next)
            length++;
        if (length > engine->longest_list) engine->longest_list = length;
    }
    /* One that was there may have stood at the end of the longest. */
    if (UNLIKELY(length > SHORT_LIST)) library_charge(lua, length * (1 + size / BYTES_PER_UNIT));
    return string;
}

void *__wrap_luaS_newlstr(lua_State *lua, const char *text, size_t size) {
    return LIKELY(heap_of(lua)->counts_steps) ? interning_string(lua, text, size)
                                              : intern_by_longest_list(lua, text, size);
}

/* Most such texts are times and counts. A double holds 15 digits exactly, so strtod() gives the
 * same. */
static bool read_digits(const char *text, size_t size, lua_Number *number) {
    enum { EXACT_DIGITS = 15 };
    if (size == 0 || size > EXACT_DIGITS) return false;
    int64_t value = 0;
    for (size_t i = 0; i < size; i++) {
        if (text[i] < '0' || text[i] > '9') return false;
        value = value * 10 + (text[i] - '0');
    }
    *number = (lua_Number)value;
    return true;
}

/* Reads a number where a program has a string: one instruction, however long it is. It is told no
 * lua_State, but the text lies in the region, whose heap is found by that. */
int __real_luaO_str2d(const char *text, lua_Number *number);
int __wrap_luaO_str2d(const char *text, lua_Number *number);

int __wrap_luaO_str2d(const char *text, lua_Number *number) {
    enum { NUMBER_UNITS = 60, COUNTED_NUMBER_UNITS = 20 };
    struct heap *heap = heap_of(text);
    size_t size = strlen(text);
    heap->toll += heap->counts_steps ? COUNTED_NUMBER_UNITS + size / 2 : NUMBER_UNITS + size;
    return read_digits(text, size, number) ? 1 : __real_luaO_str2d(text, number);
}

/* Compares two strings, as far as their first zeros: one instruction, too. Only the interpreter
 * calls it, with texts in the region; there is no locale. */
int __wrap_strcoll(const char *one, const char *other);

int __wrap_strcoll(const char *one, const char *other) {
    struct heap *heap = heap_of(one);
    size_t at = 0;
    while (one[at] == other[at] && one[at] != '\0')
        at++;
    heap->toll += heap->counts_steps ? 10 + at / 4 : at / 2;
    return (int)(unsigned char)one[at] - (int)(unsigned char)other[at];
}

/* Keys that were chosen for it share a list in a table, too, which is walked for each of them. What
 * was set has its place in a node; a new one is the second of its list. */
static uint32_t position_of(const struct table_head *table, const struct node *node) {
    return (uint32_t)(node - table->nodes);
}

/* Keys may share no list until the table grows, and one list from then on. So all lists are walked
 * after that, each node once. */
static void charge_growth(lua_State *lua, const struct table_head *table) {
    struct engine *engine = engine_of(lua);
    uint32_t count = 1u << table->size_logarithm;
    if (engine->config.level < LEVEL_OF_LISTS || count <= SHORT_LIST) return;
    library_charge(lua, count);
    engine->lengths.size = 0;
    uint32_t *lengths =
        (uint32_t *)(void *)buffer_reserve(&engine->lengths, count * sizeof(*lengths));
    memset(lengths, 0, count * sizeof(*lengths)); /* 0: not known yet */
    for (uint32_t i = 0; i < count; i++) {
        const struct node *node = &table->nodes[i];
        uint32_t length = 0;
        for (; node != NULL && lengths[position_of(table, node)] == 0; node = node->next)
            length++;
        if (node != NULL) length += lengths[position_of(table, node)];
        if (length > engine->longest_list) engine->longest_list = length;
        for (node = &table->nodes[i]; node != NULL && lengths[position_of(table, node)] == 0;
             node = node->next)
            lengths[position_of(table, node)] = length--;
    }
}

static void *charge_walk(lua_State *lua, const struct table_head *table, void *value) {
    struct engine *engine = engine_of(lua);
    const struct node *node = value, *end = table->nodes + (1ull << table->size_logarithm);
    if (node < table->nodes || node >= end) return value; /* It is in the array. */
    uint64_t length = 0;
    for (node = node->next; node != NULL; node = node->next)
        length++;
    if (length > engine->longest_list) engine->longest_list = length;
    if (UNLIKELY(length > SHORT_LIST)) library_charge(lua, length);
    return value;
}

/* From LEVEL_OF_LIMITS on. A table that has run out of nodes is rebuilt: its array is counted, and
 * each key is inserted again, after a search of its list. */
static void count_rebuild(const struct table_head *table) {
    enum { NODE_UNITS = 2, ARRAY_SLOTS_PER_UNIT = 4 };
    uint32_t count = 1u << table->size_logarithm;
    heap_of(table)->toll +=
        NODE_UNITS * (uint64_t)count + (uint64_t)table->array_size / ARRAY_SLOTS_PER_UNIT;
    for (uint32_t i = 0; i < count; i++) {
        const struct node *node = &table->nodes[i];
        if (node->value.type != LUA_TNIL)
            (void)lookups_find(table, &(struct value){node->key, node->key_type});
    }
}

void *__real_luaH_set(lua_State *lua, struct table_head *table, const struct value *key);

static void *set_counting(lua_State *lua, struct table_head *table, const struct value *key) {
    enum { SET_UNITS = 3, NEW_KEY_UNITS = 4 };
    const struct value *found = lookups_find(table, key);
    heap_of(table)->toll += SET_UNITS;
    table->flags = 0; /* which metamethods it is known to lack */
    if (found != NULL) return (void *)(uintptr_t)found;

    const struct node *before = table->nodes;
    void *value = __real_luaH_set(lua, table, key);
    if (UNLIKELY(table->nodes != before)) count_rebuild(table);
    library_charge(lua, NEW_KEY_UNITS);
    return value;
}

void *__wrap_luaH_set(lua_State *lua, struct table_head *table, const struct value *key);
void *__wrap_luaH_set(lua_State *lua, struct table_head *table, const struct value *key) {
    if (UNLIKELY(table->marked & MARK_OF_LOAD)) variables_check_field(lua, table, key);
    if (heap_of(table)->counts_steps) return set_counting(lua, table, key);
    const struct node *before = table->nodes;
    void *value = __real_luaH_set(lua, table, key);
    if (UNLIKELY(table->nodes != before)) charge_growth(lua, table);
    return charge_walk(lua, table, value);
}

void *__real_luaH_setnum(lua_State *lua, struct table_head *table, int key);
void *__wrap_luaH_setnum(lua_State *lua, struct table_head *table, int key);
void *__wrap_luaH_setnum(lua_State *lua, struct table_head *table, int key) {
    if (UNLIKELY(table->marked & MARK_OF_LOAD))
        variables_check_field(lua, table, &(struct value){.as.number = key, .type = LUA_TNUMBER});
    if (heap_of(table)->counts_steps) {
        if (key >= 1 && key <= table->array_size) return &table->array[key - 1];
        return set_counting(lua, table, &(struct value){.as.number = key, .type = LUA_TNUMBER});
    }
    const struct node *before = table->nodes;
    void *value = __real_luaH_setnum(lua, table, key);
    if (UNLIKELY(table->nodes != before)) charge_growth(lua, table);
    return charge_walk(lua, table, value);
}

/* A call takes as long as several other instructions, and longer with many arguments. This is the
 * base cost of every library function. */
static void count_call(lua_State *lua, const struct value *function) {
    enum { CALL_UNITS = 7, ARGUMENTS_PER_UNIT = 2 };
    struct heap *heap = heap_of(lua);
    if (heap->counts_steps)
        heap->toll += CALL_UNITS + (uint64_t)(thread_of(lua)->top - function) / ARGUMENTS_PER_UNIT;
}

int __real_luaD_precall(lua_State *lua, struct value *function, int results);
int __wrap_luaD_precall(lua_State *lua, struct value *function, int results);
int __wrap_luaD_precall(lua_State *lua, struct value *function, int results) {
    count_call(lua, function);
    return __real_luaD_precall(lua, function, results);
}

/* Of iterators, metamethods, and functions that a library calls back. */
void __real_luaD_call(lua_State *lua, struct value *function, int results);
void __wrap_luaD_call(lua_State *lua, struct value *function, int results);
void __wrap_luaD_call(lua_State *lua, struct value *function, int results) {
    count_call(lua, function);
    __real_luaD_call(lua, function, results);
}

/* The operator ^ takes as long as 25 instructions, in pow(), which cannot find the run to charge
 * it. So the compiler follows each one with jumps to the next instruction, which are counted. */
int luaK_codeABx(struct compiler_head *compiler, int opcode, int a, unsigned bx);
void __real_luaK_posfix(struct compiler_head *compiler, int operation, int *result, void *right);
void __wrap_luaK_posfix(struct compiler_head *compiler, int operation, int *result, void *right);
void __wrap_luaK_posfix(struct compiler_head *compiler, int operation, int *result, void *right) {
    enum { POWER_JUMPS = 12 };
    __real_luaK_posfix(compiler, operation, result, right);
    if (operation != OPERATION_POWER || *result == EXPRESSION_CONSTANT) return;
    for (int i = 0; i < POWER_JUMPS && heap_of(compiler->constants)->counts_steps; i++)
        (void)luaK_codeABx(compiler, OPCODE_JUMP, 0, JUMP_TO_NEXT);
}
// NOLINTEND(bugprone-reserved-identifier)

uint64_t costs_table_room(lua_State *lua, int at) {
    return 1ull << ((const struct table_head *)lua_topointer(lua, at))->size_logarithm;
}
