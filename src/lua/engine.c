/* engine.c: see engine.h.
 *
 * Two things keep addresses as they are when the libraries of a later version are larger: programs
 * begin at BASE_TOP, wherever the libraries end; and the collector sees BASE_HELD bytes in use,
 * whatever they hold. */
#include "src/lua/vm/engine_internal.h"

#include "base/allocation/region.h"
#include "base/memory.h"
#include "src/lua/vm/library.h"
#include "storages/core/keyspace/storages.h"

enum {
    BASE_TOP = 40 << 10,    /* offset */
    BASE_HELD = 96 << 10,   /* bytes */
    COLLECT_FROM = 2 << 20, /* bytes in use: below that the collector has nothing to do */
    COLLECT_PAUSE = 200,    /* percent, Lua's own */
    HOOK_EVERY = 1000,      /* instructions */
    BLOCK_UNITS = 8,
    BYTES_PER_UNIT = 16,     /* copied by the processor */
    REGION_KEPT = 4 << 20,   /* bytes of the region that stay in memory between runs */
    REGION_OPENED = 1 << 20, /* at first */
};

static void on_count(lua_State *lua, lua_Debug *activation) {
    (void)activation;
    struct engine *engine = engine_of(lua);
    uint64_t toll = engine->heap->toll;
    engine->heap->toll = 0;
    engine_charge(engine, toll + costs_instructions(engine, (uint64_t)lua_gethookcount(lua)));
    engine_allow_interrupt(engine);
}

/* In steps: some machines count what could be written as used. */
static void open_region(struct engine *engine, uint64_t wanted) {
    uint64_t size = engine_region_size(engine), opened = engine->opened;
    if (opened < wanted) opened = (wanted + REGION_OPENED - 1) / REGION_OPENED * REGION_OPENED;
    if (opened > size) opened = size;
    if (opened <= engine->opened) return;
    if (engine->room.watch != NULL)
        growth_watch_expect(engine->room.watch, opened - engine->opened);
    region_open(engine->heap, opened);
    engine->opened = opened;
}

static enum engine_outcome why_heap_is_full(const struct engine *engine, size_t more) {
    const struct heap *heap = engine->heap;
    bool exceeds_setting = heap->held + more > heap->most;
    return exceeds_setting || heap->reach == engine_region_size(engine) ? ENGINE_MEMORY
                                                                        : ENGINE_ROOM;
}

/* Lua never hears that there is no memory: the run ends instead. */
static __attribute__((noinline)) void *resize(struct engine *engine, void *block, size_t old_size,
                                              size_t size) {
    uint64_t reach = engine->heap->top + size + size / 4 + 64; /* rounded up */
    if (UNLIKELY(reach > engine->opened) && size <= engine->config.memory &&
        size <= engine->heap->reach - engine->heap->top)
        open_region(engine, reach < engine->heap->reach ? reach : engine->heap->reach);
    if (size > old_size) engine_charge(engine, BLOCK_UNITS + size / BYTES_PER_UNIT);
    void *moved = heap_resize(engine->heap, block, old_size, size);
    if (UNLIKELY(moved == NULL && size > 0))
        engine_stop(engine, why_heap_is_full(engine, size - old_size));
    return moved;
}

/* Nearly all calls ask for a new small block, far from the end of the opened region. */
static void *allocate(void *context, void *block, size_t old_size, size_t size) {
    struct engine *engine = context;
    uint64_t units = BLOCK_UNITS + size / BYTES_PER_UNIT;
    if (LIKELY(block == NULL && size - 1 < HEAP_FINE_SIZE && units <= engine->budget &&
               engine->heap->top + 2 * (uint64_t)HEAP_FINE_SIZE <= engine->opened)) {
        void *small = heap_allocate_small(engine->heap, size);
        if (LIKELY(small != NULL)) {
            engine->budget -= units;
            return small;
        }
    }
    return resize(engine, block, old_size, size);
}

static int on_panic(lua_State *lua) {
    CHECK(lua == NULL && "an error of Lua outside of a protected call");
    return 0;
}

/* --- the base image -----------------------------------------------------------------------------
 */

/* The next collection begins at COLLECT_FROM, or later if much is held already. */
static int collector_pause(lua_State *lua) {
    uint64_t pause = COLLECT_FROM / (engine_of(lua)->heap->held / 100);
    return pause > COLLECT_PAUSE ? (int)pause : COLLECT_PAUSE;
}

void engine_settle(lua_State *lua) {
    lua_gc(lua, LUA_GCSETPAUSE, collector_pause(lua));
    /* Each collection changes a mark in all objects, and the next one changes it back: so most of
     * the base image stays as it is. */
    lua_gc(lua, LUA_GCCOLLECT, 0);
    lua_gc(lua, LUA_GCCOLLECT, 0);
    lua_gc(lua, LUA_GCSETPAUSE, COLLECT_PAUSE);
}

/* A block that nobody looks into: what is held comes to BASE_HELD. Only its head takes room.
 * Returns where that ends. */
static uint64_t add_ballast(lua_State *lua) {
    enum { HEAD = 40 }; /* of a block of this kind, Lua's own */
    struct heap *heap = engine_of(lua)->heap;
    lua_pushboolean(lua, 1);
    lua_rawseti(lua, LUA_REGISTRYINDEX, SLOT_BALLAST);
    for (uint64_t held = 0; held != heap->held;) {
        held = heap->held;
        lua_gc(lua, LUA_GCCOLLECT, 0);
    }
    CHECK(heap->held + HEAD < BASE_HELD && heap->top + HEAD < BASE_TOP);
    uint64_t top = heap->top;
    lua_newuserdata(lua, BASE_HELD - heap->held - HEAD);
    lua_rawseti(lua, LUA_REGISTRYINDEX, SLOT_BALLAST);
    engine_settle(lua);
    CHECK(heap->held == BASE_HELD && heap->top >= top + HEAD);
    return top + HEAD;
}

static void make_base(struct engine *engine) {
    jmp_buf exit;
    engine->exit = &exit;
    engine->budget = UINT64_MAX;
    if (setjmp(exit) != 0) CHECK(false && "there is no room for the libraries");
    lua_State *lua = engine->lua = lua_newstate(allocate, engine);
    CHECK(lua != NULL);
    lua_atpanic(lua, on_panic);
    lua_gc(lua, LUA_GCSTOP, 0);
    int failed = lua_cpcall(lua, sandbox_build, NULL);
    CHECK(failed == 0);
    lua_sethook(lua, on_count, LUA_MASKCOUNT, HOOK_EVERY);
    uint64_t used = (add_ballast(lua) + 63) & ~63ull;
    engine->heap->top = BASE_TOP;
    if (engine_has_limits(engine)) engine->heap->toll = 0;
    memset(engine->heap->free, 0, sizeof(engine->heap->free));
    engine->exit = NULL;
    engine->base = image_create(engine->heap, 0, used, NULL);
}

static bool grow_reply(struct reply *reply, size_t more) {
    const struct engine *engine = (const struct engine *)reply->guard;
    if (!reply_is_within_limit(reply, more)) return false;
    growth_watch_reserve(engine->room.watch, reply->out, more);
    return true;
}

struct engine *engine_create(const struct engine_config *config) {
    struct engine *engine = memory_allocate_zeroed(sizeof(*engine));
    engine->guard.grow = grow_reply;
    engine->config = *config;
    engine->sort = library_table_sort;
    engine->heap = config->region == NULL ? region_create(REGION_OPENED) : config->region;
    open_region(engine, REGION_OPENED);
    engine->heap = heap_begin(engine->heap, 0, config->memory, engine_region_size(engine));
    engine->heap->counts_steps = config->level >= LEVEL_OF_LIMITS;
    engine->images = images_create();
    make_base(engine);
    return engine;
}

void engine_destroy(struct engine *engine) {
    if (engine == NULL) return;
    if (engine->config.region == NULL)
        region_destroy(engine->heap);
    else
        region_close(engine->heap, 0, engine->opened);
    images_destroy(engine->images);
    memory_release(engine->base);
    buffer_clear(&engine->reply);
    buffer_clear(&engine->args);
    buffer_clear(&engine->numbers);
    buffer_clear(&engine->lengths);
    memory_release(engine);
}

const struct engine_config *engine_config(const struct engine *engine) {
    return &engine->config;
}

uint64_t engine_size(const struct engine *engine) {
    return engine->heap->top < REGION_KEPT ? engine->heap->top : REGION_KEPT;
}

uint64_t engine_heap_excess(const struct engine *engine) {
    return engine->opened > REGION_KEPT ? engine->opened - REGION_KEPT : 0;
}

uint64_t engine_images_size(const struct engine *engine) {
    return images_size(engine->images);
}

void engine_drop_images(struct engine *engine) {
    images_clear(engine->images);
    engine->has_compiled = false;
}

void engine_drop_image(struct engine *engine, struct bytes name) {
    images_remove(engine->images, name);
}

void engine_shrink_images(struct engine *engine, uint64_t size) {
    images_shrink(engine->images, size);
}

/* --- images of programs -------------------------------------------------------------------------
 */

void engine_plant_leftover(struct engine *engine) {
    engine->keeps_leftover = true;
}

static void restore(struct engine *engine, const struct image *image) {
    engine->has_compiled = false;
    if (INJECTED(engine->keeps_leftover, true)) {
        engine->keeps_leftover = false;
        return;
    }
    if (UNLIKELY(image->size > engine->opened)) open_region(engine, image->size);
    image_restore(image, engine->base, engine->heap);
}

static void release_if_large(struct buffer *scratch) {
    if (UNLIKELY(scratch->capacity > REGION_KEPT)) buffer_clear(scratch);
}

/* After a run or a compilation. The next one may be hours away, and begins with an image. */
static void release_memory(struct engine *engine) {
    if (UNLIKELY(engine->opened > REGION_KEPT)) {
        region_close(engine->heap, REGION_KEPT, engine->opened);
        engine->opened = REGION_KEPT;
    }
    release_if_large(&engine->reply);
    release_if_large(&engine->args);
    release_if_large(&engine->numbers);
    release_if_large(&engine->lengths);
}

// NOLINTNEXTLINE(bugprone-reserved-identifier): Lua's name
void luaH_free(lua_State *lua, struct object_head *table);

/* Has exactly the effect of engine_settle(), whose visits of the libraries take longer than
 * compiling a short text. The compiler's only garbage is the table in which each function has
 * collected its constants. All its strings are constants or names of variables. */
static void settle_compiled(lua_State *lua, const struct object_head *newest_before) {
    struct global_head *global = thread_of(lua)->global;
    size_t pause = (size_t)collector_pause(lua);
    for (struct object_head **link = &global->objects, *object;
         (object = *link) != newest_before;) {
        if (object->type == LUA_TTABLE) {
            *link = object->next;
            luaH_free(lua, object);
        } else {
            link = &object->next;
        }
    }
    global->estimate = global->total;
    global->threshold = global->total / 100 * pause;
}

/* Debian's compiler lacks later corrections: nothing is collected while it works, and the chunk's
 * name is a constant. */
static int compile(lua_State *lua) {
    const struct engine_program *program = lua_touserdata(lua, 1);
    lua_gc(lua, LUA_GCSTOP, 0);
    const char *name = program->is_library ? "@user_function" : "@user_script";
    const struct value *stack = thread_of(lua)->base;
    const struct object_head *newest = thread_of(lua)->global->objects;
    if (luaL_loadbuffer(lua, program->text.data, program->text.size, name) != 0)
        return lua_error(lua);
    lua_rawseti(lua, LUA_REGISTRYINDEX, SLOT_PROGRAM);
    if (thread_of(lua)->base == stack)
        settle_compiled(lua, newest);
    else
        engine_settle(lua); /* It may shrink the stack, which deep nesting has grown. */
    return 0;
}

static void refuse_program(const struct engine_program *program, const char *why,
                           struct reply *reply) {
    reply_error_format(reply, "ERR Error compiling %s: %s",
                       program->is_library ? "function" : "script (new function)",
                       why == NULL ? "" : why);
}

static void refuse_stopped(const struct engine *engine, const struct engine_program *program,
                           enum engine_outcome outcome, struct reply *reply) {
    if (outcome == ENGINE_ROOM)
        reply_error_format(reply, "OOM loading the %s would exceed %s",
                           program->is_library ? "library" : "script",
                           memory_limit_name(engine->room.limit).text);
    else if (outcome == ENGINE_BUDGET && program->is_library)
        reply_error(reply, "ERR Error registering functions: ERR FUNCTION LOAD timeout");
    else
        refuse_program(program,
                       outcome == ENGINE_BUDGET ? "it takes too long" : "not enough memory", reply);
}

/* Constants that share a list take as long as keys of a table: texts made for it end here, all
 * others take a tenth of it. */
static uint64_t compile_budget(const struct engine *engine, const struct engine_program *program) {
    enum { AT_LEAST = 1000 * 1000, FOR_EACH_BYTE = 100 };
    if (engine->config.level < LEVEL_OF_LISTS) return UINT64_MAX;
    return AT_LEAST + FOR_EACH_BYTE * (uint64_t)program->text.size;
}

static void set_loading_room(struct engine *engine, const struct engine_program *program,
                             struct engine_room room) {
    struct engine_room most = engine->config.library_room;
    if (program->is_library && most.limit != NULL &&
        (room.limit == NULL || room.bytes > most.bytes))
        room = (struct engine_room){most.bytes, most.limit, room.watch};
    room.bytes /= 2; /* The image is a copy of the heap. */
    engine_set_room(engine, room);
}

/* Leaves the program in the heap. False after an error reply. */
static bool fill_heap(struct engine *engine, const struct engine_program *program,
                      struct engine_room room, struct reply *reply) {
    restore(engine, engine->base);
    engine->buffer_bytes = 0;
    set_loading_room(engine, program, room);
    jmp_buf exit;
    engine->exit = &exit;
    engine->budget = compile_budget(engine, program);
    engine->pushes_bytes = false;
    costs_begin(engine);
    volatile bool is_loaded = false;
    enum engine_outcome stopped = (enum engine_outcome)setjmp(exit);
    if (stopped != 0) {
        refuse_stopped(engine, program, stopped, reply);
    } else if (program->text.size > 0 && program->text.data[0] == LUA_SIGNATURE[0]) {
        refuse_program(program, "it is no text", reply);
    } else if (lua_cpcall(engine->lua, compile, (void *)program) != 0) {
        refuse_program(program, lua_tostring(engine->lua, -1), reply);
    } else {
        is_loaded = !program->is_library || loading_run(engine, reply);
    }
    engine->exit = NULL;
    engine->heap->toll = 0;
    engine_set_room(engine, (struct engine_room){0});
    return is_loaded;
}

/* It stays until the next one, however large it is. */
static const struct image *keep_image(struct engine *engine, struct bytes name,
                                      struct growth_watch *watch) {
    if (watch != NULL) growth_watch_expect(watch, engine->heap->top - BASE_TOP);
    struct image *image =
        image_create(engine->heap, BASE_TOP, (engine->heap->top + 63) & ~63ull, engine->base);
    const struct engine_config *config = &engine->config;
    uint64_t max =
        config->images_max == NULL ? ENGINE_IMAGES_BYTES : config->images_max(config->owner);
    images_shrink(engine->images, max > image->held ? max - image->held : 0);
    images_add(engine->images, name, image);
    return image;
}

static const struct image *image_of(struct engine *engine, const struct engine_program *program,
                                    struct growth_watch *watch, struct reply *reply) {
    const struct image *image = images_find(engine->images, program->name);
    if (LIKELY(image != NULL)) return image;
    if (fill_heap(engine, program, (struct engine_room){.watch = watch}, reply))
        image = keep_image(engine, program->name, watch);
    release_memory(engine);
    return image;
}

bool engine_compile(struct engine *engine, const struct engine_program *program,
                    struct reply *reply) {
    return image_of(engine, program, NULL, reply) != NULL;
}

bool engine_compile_for_run(struct engine *engine, const struct engine_program *program,
                            struct reply *reply) {
    if (images_find(engine->images, program->name) != NULL) return true;
    bool is_compiled = fill_heap(engine, program, (struct engine_room){0}, reply);
    memcpy(engine->compiled, program->name.data, sizeof(engine->compiled));
    engine->has_compiled = is_compiled && engine->heap->top <= REGION_KEPT;
    release_memory(engine);
    return is_compiled;
}

bool engine_load(struct engine *engine, const struct engine_program *program,
                 struct engine_room room, struct engine_listener *listener, struct reply *reply) {
    engine->listener = listener;
    bool is_loaded = fill_heap(engine, program, room, reply);
    engine->listener = NULL;
    if (listener != NULL)
        listener->heap_bytes = engine->heap->top;
    else if (is_loaded && images_find(engine->images, program->name) == NULL)
        (void)keep_image(engine, program->name, room.watch);
    release_memory(engine);
    return is_loaded;
}

/* --- a run --------------------------------------------------------------------------------------
 */

static void push_texts(lua_State *lua, const struct bytes *texts, uint32_t count) {
    lua_createtable(lua, (int)count, 0);
    engine_of(lua)->pushes_bytes = true;
    for (uint32_t i = 0; i < count; i++) {
        lua_pushlstring(lua, texts[i].data, texts[i].size);
        lua_rawseti(lua, -2, (int)i + 1);
    }
    engine_of(lua)->pushes_bytes = false;
}

/* A text of an error's table; its size 0: it has none. */
static struct bytes error_field(lua_State *lua, const char *name) {
    lua_pushstring(lua, name);
    lua_rawget(lua, -2);
    size_t size = 0;
    const char *text = lua_type(lua, -1) == LUA_TSTRING ? lua_tolstring(lua, -1, &size) : NULL;
    lua_pop(lua, 1); /* The table still holds it. */
    return bytes_of(text, size);
}

/* What nothing caught is on top of the stack: usually the table that SLOT_ON_ERROR has made. */
static void reply_uncaught(struct engine *engine, const struct engine_run *run) {
    lua_State *lua = engine->lua;
    if (!lua_istable(lua, -1)) {
        const char *text = lua_tostring(lua, -1);
        reply_error_format(run->reply, "ERR Error running script %.*s, %.100s",
                           (int)run->program.name.size, run->program.name.data,
                           text == NULL ? "execution failure" : text);
        return;
    }
    struct bytes text = error_field(lua, "err"), source = error_field(lua, "source");
    if (text.data == NULL) text = BYTES("ERR unknown error");
    lua_pushliteral(lua, "line");
    lua_rawget(lua, -2);
    struct buffer *whole = &engine->reply;
    whole->size = 0;
    buffer_append_bytes(whole, text);
    struct bytes name = run->program.is_library ? run->function : run->program.name;
    buffer_append_format(whole, " script: %.*s", (int)name.size, name.data);
    if (source.data != NULL)
        buffer_append_format(whole, ", on %.*s:%d.", (int)source.size, source.data,
                             (int)lua_tointeger(lua, -1));
    buffer_append_byte(whole, '\0');
    lua_pop(lua, 1);
    values_reply_error(lua, -1, run->reply, whole->data);
}

static void note_end(struct engine *engine, enum engine_outcome outcome) {
    struct engine_run *run = engine->run;
    run->outcome = outcome;
    run->budget_left = engine->budget;
    run->spent = engine->has_written ? engine->spent_reading + run->write_budget - engine->budget
                                     : run->budget - engine->budget;
    run->memory_reached = engine->heap->top;
}

/* A script finds its keys and arguments among the globals, a function is given them. Returns how
 * many values it is called with, which are on top of it. */
static int push_program(lua_State *lua, const struct engine_run *run) {
    if (run->program.is_library) {
        lua_rawgeti(lua, LUA_REGISTRYINDEX, SLOT_FUNCTIONS);
        lua_pushlstring(lua, run->function.data, run->function.size);
        lua_rawget(lua, -2);
        lua_remove(lua, -2);
        push_texts(lua, run->keys, run->key_count);
        push_texts(lua, run->args, run->arg_count);
        return 2;
    }
    lua_rawgeti(lua, LUA_REGISTRYINDEX, SLOT_GLOBALS);
    lua_pushliteral(lua, "KEYS");
    push_texts(lua, run->keys, run->key_count);
    lua_rawset(lua, -3);
    lua_pushliteral(lua, "ARGV");
    push_texts(lua, run->args, run->arg_count);
    lua_rawset(lua, -3);
    lua_pop(lua, 1);
    lua_rawgeti(lua, LUA_REGISTRYINDEX, SLOT_PROGRAM);
    return 0;
}

static void run_program(struct engine *engine) {
    struct engine_run *run = engine->run;
    lua_State *lua = engine->lua;
    lua_settop(lua, 0);
    lua_rawgeti(lua, LUA_REGISTRYINDEX, SLOT_ON_ERROR);
    variables_begin(engine);
    int count = push_program(lua, run);
    int failed = lua_pcall(lua, count, 1, 1);
    if (!failed) variables_check(engine);
    note_end(engine, failed ? ENGINE_FAILED : ENGINE_DONE);
    if (failed)
        reply_uncaught(engine, run);
    else
        values_write(lua, run->reply, &engine->reply, engine->protocol);
}

void engine_reply_out_of_room(const struct engine_host *host, struct reply *reply) {
    reply_error_format(reply,
                       "OOM the script was stopped: it would exceed %s; what it wrote stays%s",
                       memory_limit_name(host->room.limit).text,
                       host->can_undo ? ", but its last pops were undone" : "");
}

static void reply_stopped(const struct engine *engine, enum engine_outcome outcome) {
    const struct engine_run *run = engine->run;
    if (outcome == ENGINE_KILLED) {
        struct bytes name = run->program.is_library ? run->function : run->program.name;
        reply_error_format(run->reply, "ERR Script killed by user with SCRIPT KILL... script: %.*s",
                           (int)name.size, name.data);
        return;
    }
    if (outcome == ENGINE_ROOM) {
        engine_reply_out_of_room(run->host, run->reply);
        return;
    }
    if (outcome == ENGINE_BUDGET && engine_has_limits(engine)) {
        reply_error(run->reply,
                    engine->has_written
                        ? "ERR the script was stopped: it has used up lua-write-budget (lua-budget "
                          "applies until the first write); what it wrote stays"
                        : "ERR the script was stopped: it has used up lua-budget (lua-write-budget "
                          "applies from the first write on); it wrote nothing");
        return;
    }
    reply_error(run->reply,
                outcome == ENGINE_BUDGET
                    ? "ERR the script was stopped: it has used up lua-budget; what it wrote stays"
                    : "ERR the script was stopped: it wants more than lua-memory; what it wrote "
                      "stays");
}

/* False after an error reply. */
static bool prepare_heap(struct engine *engine, const struct engine_run *run) {
    if (UNLIKELY(engine->has_compiled) &&
        bytes_equal(run->program.name, bytes_of(engine->compiled, sizeof(engine->compiled)))) {
        engine->has_compiled = false;
        return true;
    }
    const struct image *image = image_of(engine, &run->program, run->host->room.watch, run->reply);
    if (image != NULL) restore(engine, image);
    return image != NULL;
}

void engine_run(struct engine *engine, struct engine_run *run) {
    if (!prepare_heap(engine, run)) {
        run->outcome = ENGINE_FAILED;
        run->budget_left = run->budget;
        run->memory_reached = run->spent = 0;
        return;
    }
    engine->run = run;
    engine->budget = run->budget;
    engine_plan_interrupt(engine);
    engine->buffer_bytes = 0;
    engine_set_room(engine, run->host->room);
    engine->protocol = 2;
    engine->has_written = engine->pushes_bytes = false;
    costs_begin(engine);
    random_init(&engine->random, run->seed);
    size_t before = run->reply->out == NULL ? 0 : run->reply->out->size;
    run->outcome = 0;
    jmp_buf exit;
    engine->exit = &exit;
    enum engine_outcome stopped = (enum engine_outcome)setjmp(exit);
    if (stopped == 0) {
        run_program(engine);
    } else {
        /* Perhaps only while its reply was written: then the run has come to its end before. */
        if (run->outcome == 0) note_end(engine, stopped);
        run->stop = stopped;
        reply_rewind(run->reply, before);
        if (stopped == ENGINE_FAILED)
            variables_reply_error(engine);
        else if (stopped != ENGINE_GIVEN_UP && !run->host->answers_stop)
            reply_stopped(engine, stopped);
    }
    engine->exit = NULL;
    engine->run = NULL;
    engine->interrupt_below = 0;
    release_memory(engine);
    buffer_trim(&engine->reply);
    buffer_trim(&engine->lengths);
}
