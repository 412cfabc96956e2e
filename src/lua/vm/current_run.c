/* current_run.c: access to the run in progress: its budget, feature level and random numbers.
 *
 * Tests of the libraries link their own versions of the library_* functions instead of this file
 * (tests/unit/lua_box.c). */
#include "src/lua/vm/engine_internal.h"
#include "src/lua/vm/library.h"

struct engine *engine_of(lua_State *lua) {
    void *engine;
    lua_getallocf(lua, &engine);
    return engine;
}

void engine_stop(struct engine *engine, enum engine_outcome outcome) {
    CHECK(engine->exit != NULL);
    longjmp(*engine->exit, outcome);
}

void engine_note_write(struct engine *engine) {
    if (engine->has_written) return;
    engine->has_written = true;
    engine->spent_reading = engine->run->budget - engine->budget;
    engine->budget = engine->run->write_budget;
}

/* A library function may run long without an instruction, so the toll is collected here too. */
void library_charge(lua_State *lua, uint64_t units) {
    struct engine *engine = engine_of(lua);
    if (engine_has_limits(engine)) {
        units += engine->heap->toll;
        engine->heap->toll = 0;
    }
    engine_charge(engine, units);
}

uint32_t library_level(lua_State *lua) {
    return engine_of(lua)->config.level;
}

bool library_is_as_redis_8(lua_State *lua) {
    return engine_of(lua)->config.as_redis_8;
}

uint64_t library_random(lua_State *lua) {
    return random_next(&engine_of(lua)->random);
}
