/* current_run.c: access to the run in progress: its budget, feature level and random numbers.
 *
 * Tests of the libraries link their own versions of the library_* functions instead of this file
 * (tests/unit/lua_libraries/lua_box.c). */
#include "base/allocation/region.h"
#include "src/lua/vm/engine_internal.h"
#include "src/lua/vm/library.h"

void engine_stop(struct engine *engine, enum engine_outcome outcome) {
    CHECK(engine->exit != NULL);
    longjmp(*engine->exit, outcome);
}

uint64_t engine_region_size(const struct engine *engine) {
    enum { REACH_PER_MEMORY = 4 }; /* free blocks are not joined */
    uint64_t size = engine->config.memory * REACH_PER_MEMORY;
    return (size < REGION_ALIGNMENT ? size : REGION_ALIGNMENT) & ~(uint64_t)0xffff;
}

static uint64_t free_room(const struct engine *engine) {
    uint64_t used = engine->heap->top + engine->buffer_bytes;
    return engine->room.bytes > used ? engine->room.bytes - used : 0;
}

void engine_set_room(struct engine *engine, struct engine_room room) {
    engine->room = room;
    uint64_t reach = engine->heap->top + free_room(engine), size = engine_region_size(engine);
    engine->heap->reach = room.limit == NULL || reach > size ? size : reach;
}

/* A reply also becomes Lua values, whose sizes are rounded up by as much as a quarter. Older
 * entries count a buffer that doubles. */
uint64_t engine_buffer_limit(const struct engine *engine) {
    if (engine->room.limit == NULL) return engine->config.memory;
    uint64_t room = free_room(engine) + engine->buffer_bytes;
    uint64_t max = engine->run == NULL ? 0 : engine->run->host->reply_bytes_max;
    uint64_t limit = (max == 0 ? room / 3 : room / 9 * 4) + 1;
    if (max != 0 && limit > max) limit = max;
    return limit < engine->config.memory ? limit : engine->config.memory;
}

void engine_stop_at_buffer_limit(struct engine *engine) {
    engine_stop(engine,
                engine_buffer_limit(engine) < engine->config.memory ? ENGINE_ROOM : ENGINE_MEMORY);
}

void engine_plan_interrupt(struct engine *engine) {
    enum { INTERVAL_UNITS = 1 << 20 };
    bool is_wanted = engine->run->host->interrupt != NULL && engine->budget > INTERVAL_UNITS;
    engine->interrupt_below = is_wanted ? engine->budget - INTERVAL_UNITS : 0;
}

void engine_interrupt(struct engine *engine) {
    engine_plan_interrupt(engine);
    if (engine->run->host->interrupt(engine->run->host)) engine_stop(engine, ENGINE_KILLED);
}

void engine_note_write(struct engine *engine) {
    if (engine->has_written) return;
    engine->has_written = true;
    engine->spent_reading = engine->run->budget - engine->budget;
    engine->budget = engine->run->write_budget;
    engine_plan_interrupt(engine);
}

void library_charge(lua_State *lua, uint64_t units) {
    engine_charge_with_toll(engine_of(lua), units);
}

uint32_t library_level(lua_State *lua) {
    uint32_t level = engine_of(lua)->config.level;
    return level < ENGINE_LEVEL_NEWEST ? level : ENGINE_LEVEL_NEWEST;
}

bool library_is_as_redis_8(lua_State *lua) {
    return engine_of(lua)->config.as_redis_8;
}

uint64_t library_random(lua_State *lua) {
    return random_next(&engine_of(lua)->random);
}
