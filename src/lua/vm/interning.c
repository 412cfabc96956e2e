/* interning.c: see interning.h. */
#include "src/lua/vm/interning.h"

#include "base/hash.h"
#include "src/lua/vm/engine_internal.h"

enum {
    FULLY_HASHED_MAX = 31, /* bytes: Lua's hash reads all of such a string */
    WHITE_BITS = 3,
    STRING_UNITS = 3,
    SHORT_BYTES_PER_UNIT = 3,
    LONG_BYTES_PER_UNIT = 20, /* the caller copies them, and they are hashed and compared here */
    LIST_STEP_UNITS = 2,
    CACHED_LISTS = 4096, /* a larger string table does not stay in the CPU's nearest caches */
    UNCACHED_UNITS = 4,  /* for each doubling beyond that */
    PRINT_UNITS = 120,
};

// NOLINTBEGIN(bugprone-reserved-identifier): Lua's names
void *luaM_realloc_(lua_State *lua, void *block, size_t old_size, size_t size);
void luaS_resize(lua_State *lua, int list_count);
// NOLINTEND(bugprone-reserved-identifier)

/* Short strings keep Lua's hash, and with it the order of pairs() that they have in Redis. */
static uint32_t hash_of(const char *text, size_t size) {
    if (size > FULLY_HASHED_MAX) return (uint32_t)hash_bytes(bytes_of(text, size), 0);
    uint32_t hash = (uint32_t)size;
    for (size_t i = size; i > 0; i--)
        hash ^= (hash << 5) + (hash >> 2) + (unsigned char)text[i - 1];
    return hash;
}

/* The interpreter turns a number into a string by sprintf() to its stack, in a function that the
 * linker cannot replace. So the conversion is recognized here, by its result. */
static bool is_printed_number(const struct engine *engine, const char *text, size_t size) {
    if (engine->pushes_bytes || size == 0 || heap_of(text) == engine->heap) return false;
    return text[size - 1] >= '0' && text[size - 1] <= '9' &&
           (text[0] == '-' || (text[0] >= '0' && text[0] <= '9'));
}

static uint64_t cost_of_text(const struct engine *engine, const char *text, size_t size) {
    if (size > FULLY_HASHED_MAX) return 2 * STRING_UNITS + size / LONG_BYTES_PER_UNIT;
    uint64_t units = STRING_UNITS + size / SHORT_BYTES_PER_UNIT;
    return is_printed_number(engine, text, size) ? units + PRINT_UNITS : units;
}

static struct string_head *create(lua_State *lua, const char *text, size_t size, uint32_t hash) {
    struct global_head *global = thread_of(lua)->global;
    struct string_head *string = luaM_realloc_(lua, NULL, 0, sizeof(*string) + size + 1);
    struct string_head **list = &global->strings[hash & (uint32_t)(global->list_count - 1)];
    *string = (struct string_head){.next = *list,
                                   .type = LUA_TSTRING,
                                   .marked = global->current_white & WHITE_BITS,
                                   .hash = hash,
                                   .size = size};
    char *bytes = (char *)(string + 1);
    if (size > 0) memcpy(bytes, text, size);
    bytes[size] = '\0';
    *list = string;
    if (++global->string_count > (uint32_t)global->list_count)
        luaS_resize(lua, 2 * global->list_count);
    return string;
}

struct string_head *interning_string(lua_State *lua, const char *text, size_t size) {
    struct global_head *global = thread_of(lua)->global;
    struct engine *engine = global->allocate_context;
    uint32_t hash = hash_of(text, size);
    uint64_t units = cost_of_text(engine, text, size);
    if (global->list_count > CACHED_LISTS)
        units +=
            UNCACHED_UNITS * (uint64_t)__builtin_ctz((uint32_t)global->list_count / CACHED_LISTS);
    struct string_head *string = global->strings[hash & (uint32_t)(global->list_count - 1)];
    for (; string != NULL; string = string->next) {
        units += LIST_STEP_UNITS;
        if (string->hash != hash || string->size != size) continue;
        if (size == 0 || memcmp(string + 1, text, size) == 0) break;
        units += size / LONG_BYTES_PER_UNIT;
    }
    engine_charge_with_toll(engine, units);
    if (string == NULL) return create(lua, text, size, hash);
    bool is_dead = (string->marked & (global->current_white ^ WHITE_BITS) & WHITE_BITS) != 0;
    if (is_dead) string->marked ^= WHITE_BITS; /* The collector has not freed it yet. */
    return string;
}
