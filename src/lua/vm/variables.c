/* variables.c: stops a function that changes a number which its library has set at load.
 *
 * Every run starts from the library's image, so a counter there would silently start again. Other
 * changes are lost too, but a cache or a lazy initialization gives the same results without them.
 *
 * A table that has numbers after the load gets MARK_OF_LOAD, which every assignment to a table
 * tests (costs.c). The interpreter calls nothing when it assigns to an upvalue, so those that a
 * function may assign to are compared before each command and at the end of the run. */
#include "src/lua/vm/engine_internal.h"
#include "src/lua/vm/lookups.h"

/* What SLOT_NUMBERS has for each upvalue, in its array. The function keeps the upvalue alive. */
enum { WATCHED_FUNCTION, WATCHED_POSITION, WATCHED_NUMBER, WATCHED_SIZE };
enum { BLOCK_ALIGNMENT = 16 };

static size_t node_count(const struct table_head *table) {
    return (size_t)1 << table->size_logarithm;
}

/* --- after the load --------------------------------------------------------------------------- */

/* Marks the prototypes that assign to an upvalue, or make functions that do. The compiler limits
 * the depth. */
static bool mark_assigning(struct prototype_head *prototype) {
    bool assigns = false;
    for (int i = 0; i < prototype->nested_count; i++)
        assigns |= mark_assigning(prototype->nested[i]);
    for (int i = 0; i < prototype->code_size && !assigns; i++)
        assigns = (prototype->code[i] & OPCODE_MASK) == OPCODE_SET_UPVALUE;
    if (assigns) prototype->marked |= MARK_OF_LOAD;
    return assigns;
}

static void mark_table(struct table_head *table) {
    bool has_number = false;
    for (int i = 0; i < table->array_size && !has_number; i++)
        has_number = table->array[i].type == LUA_TNUMBER;
    for (size_t i = 0; i < node_count(table) && !has_number; i++)
        has_number = table->nodes[i].value.type == LUA_TNUMBER;
    if (!has_number) return;
    table->marked |= MARK_OF_LOAD;
    table->original = 0;
}

/* Marks its numeric upvalues, and appends the new ones to the list on top of the stack. */
static void watch_upvalues(lua_State *lua, struct closure_head *function, int *list_size) {
    const struct prototype_head *prototype = function->prototype;
    if (function->is_c || (prototype->marked & MARK_OF_LOAD) == 0) return;
    for (int i = 0; i < function->upvalue_count; i++) {
        struct upvalue_head *upvalue = function->upvalues[i];
        if (upvalue->value->type != LUA_TNUMBER || upvalue->marked & MARK_OF_LOAD) continue;
        upvalue->marked |= MARK_OF_LOAD;
        *thread_of(lua)->top++ = (struct value){.as.pointer = function, .type = LUA_TFUNCTION};
        lua_rawseti(lua, -2, ++*list_size);
        lua_pushinteger(lua, i);
        lua_rawseti(lua, -2, ++*list_size);
        lua_pushnumber(lua, upvalue->value->as.number);
        lua_rawseti(lua, -2, ++*list_size);
    }
}

/* The objects that the load has created are those that are newer than the compiled text. */
void variables_fix_numbers(lua_State *lua) {
    lua_rawgeti(lua, LUA_REGISTRYINDEX, SLOT_PROGRAM);
    const struct closure_head *program = lua_topointer(lua, -1);
    (void)mark_assigning(program->prototype);
    lua_newtable(lua);
    int list_size = 0;
    for (struct object_head *object = thread_of(lua)->global->objects->next;
         object != (const void *)program; object = object->next) {
        if (object->type == LUA_TTABLE) mark_table((struct table_head *)object);
        if (object->type == LUA_TFUNCTION)
            watch_upvalues(lua, (struct closure_head *)object, &list_size);
    }
    if (list_size > 0) lua_rawseti(lua, LUA_REGISTRYINDEX, SLOT_NUMBERS);
    lua_settop(lua, 0);
}

/* --- in a run --------------------------------------------------------------------------------- */

void variables_begin(struct engine *engine) {
    engine->watched = engine->assigned_table = NULL;
    if (!engine->run->program.is_library || engine->config.level < LEVEL_OF_FIXED_NUMBERS) return;
    lua_rawgeti(engine->lua, LUA_REGISTRYINDEX, SLOT_NUMBERS);
    engine->watched = lua_topointer(engine->lua, -1);
    lua_pop(engine->lua, 1);
}

__attribute__((noreturn)) static void fail(struct engine *engine, const char *name) {
    engine->changed_name = name;
    engine_stop(engine, ENGINE_FAILED);
}

/* The table as the load left it, for lookups only. It is copied before its first change, and the
 * copy lasts until the run ends. */
static const struct table_head *original_of(lua_State *lua, struct table_head *table) {
    char *region = (char *)heap_of(table);
    if (table->original != 0) return (void *)(region + (size_t)table->original * BLOCK_ALIGNMENT);
    size_t array_bytes = (size_t)table->array_size * sizeof(struct value);
    const struct global_head *global = thread_of(lua)->global;
    struct table_head *copy =
        global->allocate(global->allocate_context, NULL, 0,
                         sizeof(*copy) + array_bytes + node_count(table) * sizeof(struct node));
    *copy = *table;
    copy->array = (void *)(copy + 1);
    copy->nodes = (void *)(copy->array + table->array_size);
    if (array_bytes > 0) memcpy(copy->array, table->array, array_bytes);
    for (size_t i = 0; i < node_count(table); i++) {
        const struct node *next = table->nodes[i].next;
        copy->nodes[i] = table->nodes[i];
        if (next != NULL) copy->nodes[i].next = copy->nodes + (next - table->nodes);
    }
    table->original = (uint32_t)(((char *)copy - region) / BLOCK_ALIGNMENT);
    return copy;
}

/* A library cannot sort while it is loaded, so it may do that lazily, with the same result. */
static bool is_sorting(lua_State *lua) {
    const struct value *running = thread_of(lua)->base - 1;
    const struct closure_head *function = running->as.pointer;
    return running->type == LUA_TFUNCTION && function->is_c &&
           (uintptr_t)function->prototype == (uintptr_t)engine_of(lua)->sort;
}

/* It compares bits, so that a NaN equals itself. */
static bool is_same_number(const struct value *now, const struct value *before) {
    return now != NULL && now->type == LUA_TNUMBER && load_u64(&now->as) == load_u64(&before->as);
}

static void check_assigned_field(struct engine *engine) {
    const struct table_head *table = engine->assigned_table;
    const struct value *key = &engine->assigned_key;
    engine->assigned_table = NULL;
    if (table != NULL && !is_same_number(lookups_find(table, key), &engine->assigned_number))
        fail(engine, key->type == LUA_TSTRING ? (const char *)(key->as.string + 1) : NULL);
}

static void keep_alive(lua_State *lua, enum engine_slot slot, struct value value) {
    *thread_of(lua)->top++ = value;
    lua_rawseti(lua, LUA_REGISTRYINDEX, (int)slot);
}

/* The new value is not known yet, and `t.n = t.n or 1` changes nothing. So it is compared later. */
void variables_check_field(lua_State *lua, struct table_head *table, const struct value *key) {
    struct engine *engine = engine_of(lua);
    check_assigned_field(engine);
    if (is_sorting(lua)) return;
    const struct value *value = lookups_find(original_of(lua, table), key);
    if (value == NULL || value->type != LUA_TNUMBER) return;
    const struct value *present = lookups_find(table, key); /* A sort may have moved it. */
    engine->assigned_table = table;
    engine->assigned_key = *key;
    engine->assigned_number = present != NULL && present->type == LUA_TNUMBER ? *present : *value;
    keep_alive(lua, SLOT_ASSIGNED_TABLE, (struct value){.as.pointer = table, .type = LUA_TTABLE});
    keep_alive(lua, SLOT_ASSIGNED_KEY, *key);
}

static const struct value *watched_at(const struct engine *engine, uint32_t index) {
    return lookups_find(engine->watched,
                        &(struct value){.as.number = index + 1, .type = LUA_TNUMBER});
}

void variables_check(struct engine *engine) {
    check_assigned_field(engine);
    for (uint32_t i = 0; engine->watched != NULL; i += WATCHED_SIZE) {
        const struct value *entry = watched_at(engine, i + WATCHED_FUNCTION);
        if (entry == NULL || entry->type == LUA_TNIL) return;
        const struct closure_head *function = entry->as.pointer;
        int position = (int)watched_at(engine, i + WATCHED_POSITION)->as.number;
        const struct value *now = function->upvalues[position]->value;
        const struct prototype_head *prototype = function->prototype;
        if (!is_same_number(now, watched_at(engine, i + WATCHED_NUMBER)))
            fail(engine, (const char *)(prototype->upvalue_names[position] + 1));
        engine_charge(engine, WATCHED_SIZE);
    }
}

void variables_reply_error(const struct engine *engine) {
    const struct engine_run *run = engine->run;
    reply_error_format(run->reply,
                       "ERR Attempt to modify '%.100s', a number that the library set at load: the "
                       "next call would not see the change, so keep it in a key. script: %.*s",
                       engine->changed_name != NULL ? engine->changed_name : "?",
                       (int)run->function.size, run->function.data);
}
