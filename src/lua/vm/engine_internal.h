/* engine_internal.h: the fields of struct engine, and the functions that the files of src/lua share
 * to execute a run. */
#pragma once

#include <lauxlib.h>
#include <lua.h>
#include <setjmp.h>

#include "base/random.h"
#include "src/lua/vm/engine.h"
#include "src/lua/vm/heap.h"
#include "src/lua/vm/images.h"
#include "src/lua/vm/layout.h"

/* What the C code finds again in an image: numbers in Lua's registry. */
enum engine_slot {
    SLOT_GLOBALS = 1,    /* the table behind what programs see as _G */
    SLOT_PROGRAM,        /* the compiled text, a function */
    SLOT_ON_ERROR,       /* adds to an error where it came from */
    SLOT_BALLAST,        /* engine.c */
    SLOT_FUNCTIONS,      /* of a library: by name */
    SLOT_NUMBERS,        /* of a library, or nil: variables.c */
    SLOT_ASSIGNED_TABLE, /* variables.c */
    SLOT_ASSIGNED_KEY,
};

struct engine {
    struct reply_guard guard; /* of `reply`. First: the guard is cast to this struct */
    struct engine_config config;
    struct heap *heap; /* at the begin of its region */
    uint64_t opened;   /* bytes of the region that can be used */
    lua_State *lua;    /* at the same place in every image */
    struct image *base;
    bool keeps_leftover; /* once: engine_plant_leftover() */
    struct images *images;
    bool has_compiled; /* the heap holds the program `compiled`, which has not run yet */
    char compiled[SHA1_TEXT_SIZE];
    lua_CFunction sort; /* table.sort, for variables.c */

    struct engine_listener *listener; /* while a library is loaded; or NULL */

    /* Of the present run. */
    struct engine_run *run; /* NULL: a library is loaded */
    jmp_buf *exit;          /* where a stopped run goes; NULL: there is none */
    uint64_t budget;
    uint64_t interrupt_below; /* the budget at which the host is called next; 0: never */
    struct engine_room room;
    uint64_t buffer_bytes;  /* of the room: what the largest reply of a call has taken */
    uint64_t spent_reading; /* of run->budget, at the first write */
    bool has_written;       /* `budget` is what is left of run->write_budget */
    bool pushes_bytes;      /* interning.c: new strings are data, not converted numbers */
    uint64_t longest_list;  /* costs.c: of strings or keys */
    struct buffer lengths;  /* costs.c: uint32_t for each key of a table */
    struct random random;
    uint8_t protocol;                 /* of replies to redis.call: redis.setresp */
    struct buffer reply, args;        /* of redis.call; args: struct bytes */
    struct buffer numbers;            /* texts of arguments that were numbers */
    const struct table_head *watched; /* variables.c: SLOT_NUMBERS; or NULL */
    /* variables.c: the number in a table that was last assigned to, until it has been compared */
    const struct table_head *assigned_table;
    struct value assigned_key, assigned_number;
    const char *changed_name; /* variables.c: of the number that has ended the run; or NULL */
};

static inline struct engine *engine_of(lua_State *lua) {
    return thread_of(lua)->global->allocate_context;
}

/* --- current_run.c --- */
/* Ends the run there and then. */
__attribute__((noreturn)) void engine_stop(struct engine *engine, enum engine_outcome outcome);

/* Takes units from the budget. Does not return if the budget is exhausted. */
static inline void engine_charge(struct engine *engine, uint64_t units) {
    if (UNLIKELY(units > engine->budget)) {
        engine->budget = 0;
        engine_stop(engine, ENGINE_BUDGET);
    }
    engine->budget -= units;
}

/* Call when a run has got a new budget. */
void engine_plan_interrupt(struct engine *engine);
void engine_interrupt(struct engine *engine);
/* Lets the host look at a run that takes long. Does not return if the host ends it. */
static inline void engine_allow_interrupt(struct engine *engine) {
    if (UNLIKELY(engine->budget < engine->interrupt_below)) engine_interrupt(engine);
}

/* Limits the heap to what the buffers leave of this room. */
void engine_set_room(struct engine *engine, struct engine_room room);
/* The largest text that the run may have built outside its heap. */
uint64_t engine_buffer_limit(const struct engine *engine);
/* Ends the run because a text has exceeded that. */
__attribute__((noreturn)) void engine_stop_at_buffer_limit(struct engine *engine);

/* The run has changed the data: from now on it has its write budget. */
void engine_note_write(struct engine *engine);
/* Whether the run is subject to the costs and limits of LEVEL_OF_LIMITS. */
static inline bool engine_has_limits(const struct engine *engine) {
    return engine->heap->counts_steps != 0;
}

/* As library_charge(). A library function may run long without an instruction, so the toll is
 * collected here too. */
static inline void engine_charge_with_toll(struct engine *engine, uint64_t units) {
    if (LIKELY(engine_has_limits(engine))) {
        units += engine->heap->toll;
        engine->heap->toll = 0;
    }
    engine_charge(engine, units);
    engine_allow_interrupt(engine);
}

/* The address space of the heap, in bytes. */
uint64_t engine_region_size(const struct engine *engine);

/* --- engine.c --- */
/* Collects, and says when the next collection is due. */
void engine_settle(lua_State *lua);

/* --- loading.c --- */
/* Runs the compiled text of a library. False after an error reply. */
bool loading_run(struct engine *engine, struct reply *reply);

/* --- read_only.c --- */
/* Puts a table that can only be read in the place of the one on top of the stack. */
void read_only_protect(lua_State *lua);

/* --- sandbox.c --- */
/* Like read_only_protect(), and reading a missing key raises an error. */
void sandbox_protect_names(lua_State *lua);
/* Fills a new state with all that programs find, in a protected call. */
int sandbox_build(lua_State *lua);

/* --- costs.c --- */
void costs_begin(struct engine *engine); /* a run */
/* Units for so many instructions. */
uint64_t costs_instructions(const struct engine *engine, uint64_t count);
/* How many keys the table at this index has room for, beside its array. */
uint64_t costs_table_room(lua_State *lua, int at);

/* --- variables.c --- */
/* Notes the numbers of the library that has just been loaded. Its garbage has been collected. */
void variables_fix_numbers(lua_State *lua);
void variables_begin(struct engine *engine); /* a run */
/* These end the run with ENGINE_FAILED if it changes such a number. The first precedes every
 * assignment to a table with MARK_OF_LOAD. The second precedes a command and the reply. */
void variables_check_field(lua_State *lua, struct table_head *table, const struct value *key);
void variables_check(struct engine *engine);
void variables_reply_error(const struct engine *engine);

/* --- values.c --- */
/* Pushes the reply in these bytes, which our own reply.h has written. */
void values_push_reply(lua_State *lua, struct bytes reply);
/* {err = text}, as redis.call gives it. */
void values_push_error(lua_State *lua, const char *text, size_t size);
/* Replies with the text of an error whose table is at this index. What a command has answered was
 * counted then. */
void values_reply_error(lua_State *lua, int at, struct reply *reply, const char *text);
/* Raises it. */
int values_raise(lua_State *lua, const char *text);
/* Writes the value on top of the stack as a reply, and pops it. Runs no Lua code. */
void values_write(lua_State *lua, struct reply *reply, struct buffer *scratch, uint8_t protocol);

/* --- libraries that need the engine; see library.h --- */
void library_open_base(lua_State *lua); /* base and coroutine */
void library_open_redis(lua_State *lua);
/* Sets REDIS_VERSION and REDIS_VERSION_NUM in the table on top of the stack. */
void library_set_version(lua_State *lua, bool reports_redis_8);
/* Pushes what tostring() makes of the value at this index. */
void library_push_text(lua_State *lua, int at);
