/* restores.c: see restores.h. The operators, and the clients that count. */
#include "tests/simulator/shards/restores.h"

#include <stdio.h>

#include "base/memory.h"
#include "base/number.h"
#include "src/admin/core/restore_barrier.h"
#include "storages/core/structures/restore_state.h"
#include "tests/unit/fixtures/restore_box.h"

enum { RESTORERS = 2, COUNTERS = 3, ACT_US = 1500 };
enum { LOAD_FIRST = 100 }; /* All numbers have three digits. */

/* An operator's connection to one shard. */
struct target {
    struct pipe *pipe;
    int64_t id;
    bool was_asked;   /* in this step */
    uint32_t awaited; /* replies */
    struct buffer state;
};

struct restorer {
    struct barrier barrier; /* without a file, it is not running */
    int64_t last_file, load;
    uint64_t next_us, until_us; /* it stands still until the first, and gives up at the second */
    uint8_t count;              /* 0: it has no connections */
    struct target targets[GROUPS_MAX];
};

struct counter {
    struct pipe *pipe; /* NULL: it has no request */
    uint32_t key;
    bool writes;
    int64_t floor;
    uint64_t next_us; /* of the next request, or when it gives up this one */
};

struct restores {
    struct restorer restorers[RESTORERS];
    struct counter counters[COUNTERS];
    uint32_t restorer_count, death_per_mille;
    int64_t file_count, last_load;
    int64_t file_of_load[LOADS_MAX];
    bool is_finishing, is_done;
    struct restore_checks checks;
};

bool restores_are_wanted(const struct world_options *options) {
    if (options->has_restores) return !options->has_memory;
    return !options->has_memory && options->planted_shards == 0 && options->planted_gateway == 0 &&
           random_mix(options->seed ^ 0x436c61696d73) % 12 == 2; /* Claims have 1. */
}

struct restores *restores_create(struct world *first) {
    struct restores *restores = memory_allocate_zeroed(sizeof(*restores));
    restores->restorer_count = (uint32_t)world_between(first, 1, RESTORERS);
    restores->last_load = LOAD_FIRST;
    for (uint32_t i = 0; i < RESTORERS; i++)
        restores->restorers[i].load = LOAD_FIRST;
    restores->death_per_mille = 15u << world_below(first, 3);
    /* An attempt needs the leaders of all groups for its whole time. */
    for (uint32_t group = 0; group < first->coordinator->group_count; group++)
        first->coordinator->groups[group].fault_gap_us *= 2;
    return restores;
}

void restores_destroy(struct restores *restores) {
    for (uint32_t i = 0; restores != NULL && i < RESTORERS * GROUPS_MAX; i++)
        buffer_clear(&restores->restorers[i / GROUPS_MAX].targets[i % GROUPS_MAX].state);
    memory_release(restores);
}

static struct world *any_group(struct world *world) {
    return &world->coordinator->groups[world_below(world, world->coordinator->group_count)];
}

/* 0 for nil. */
static int64_t number_of(const struct reply_value *value) {
    int64_t number = value->integer;
    if (value->type == REPLY_BULK) CHECK(number_parse_i64(value->text, &number));
    return value->type == REPLY_NULL_BULK ? 0 : number;
}

/* --- the clients ------------------------------------------------------------------------------ */

static void ask_for_counter(struct world *world, struct counter *counter) {
    counter->key = (uint32_t)world_below(world, RESTORE_KEYS);
    struct bytes key = restore_key(counter->key);
    bool is_standalone = world->options->has_standalone && world_chance(world, 700);
    struct world *group = ownership_owner(world, key_slot(key));
    if (group == NULL || is_standalone) group = any_group(world);
    counter->pipe = pipe_open(&group->nodes[world_any_data_node(group)], is_standalone);
    if (counter->pipe == NULL) return;
    counter->floor = restore_checks_floor(&world->coordinator->restores->checks, counter->key);
    counter->next_us = world->now_us + world_paced_us(world, 300, 4);
    counter->writes = world_chance(world, 350);
    if (!counter->writes && world_chance(world, 250))
        pipe_send(counter->pipe, (struct bytes[]){BYTES("FCALL_RO"), BYTES("get"), BYTES("1"), key},
                  4);
    else
        pipe_send(counter->pipe,
                  (struct bytes[]){counter->writes ? BYTES("INCR") : BYTES("GET"), key}, 2);
}

static void tend_counter(struct world *world, struct counter *counter) {
    struct restores *restores = world->coordinator->restores;
    if (counter->pipe == NULL) {
        if (world->now_us >= counter->next_us && !restores->is_done)
            ask_for_counter(world, counter);
        return;
    }
    struct reply_value *value = pipe_receive(counter->pipe);
    if (value == NULL && !pipe_is_broken(counter->pipe) && world->now_us < counter->next_us) return;
    if (value != NULL && value->type != REPLY_ERROR) {
        world_trace(world, counter->key, "a client gets %s = %lld", restore_key(counter->key).data,
                    (long long)number_of(value));
        restore_checks_reply(world, &restores->checks, counter->key, counter->floor,
                             number_of(value));
        world->result->figures.acknowledged++;
        world->result->figures.acknowledged_writes += counter->writes;
    }
    reply_value_destroy(value);
    pipe_close(counter->pipe);
    *counter = (struct counter){.next_us = world->now_us + world_paced_us(world, 30, 3)};
}

/* --- an operator's requests ------------------------------------------------------------------- */

static bool owns(const struct restorer *restorer, uint8_t shard, uint32_t key) {
    return restorer->barrier.owners[key_slot(restore_key(key))] == shard;
}

/* Its size does not depend on the load's number, which is not known at DELETE. */
static void write_part(const struct restorer *restorer, uint8_t shard, struct buffer *part) {
    char text[300];
    restore_file_begin(part);
    (void)snprintf(text, sizeof(text),
                   "#!lua name=restored\nredis.register_function{function_name='get', "
                   "flags={'no-writes'}, callback=function(keys) local value = "
                   "tonumber(redis.call('GET', keys[1]) or 0) "
                   "return math.floor(value / %d) == %lld and value or -1 end}",
                   LOAD_STEP, (long long)restorer->load);
    restore_file_add_library(part, text);
    for (uint32_t key = 0; key < RESTORE_KEYS; key++) {
        (void)snprintf(text, sizeof(text), "%lld", (long long)restorer->load * LOAD_STEP);
        if (owns(restorer, shard, key))
            restore_file_add(part, restore_key(key).data, bytes_of_text(text));
    }
    restore_file_end(part);
}

/* The numbers that are not negative follow the ID, and then the piece, if it is not empty. */
static void send_step(struct target *target, const char *step, int64_t first, int64_t second,
                      struct bytes piece) {
    const int64_t numbers[] = {target->id, first, second};
    char texts[COUNT_OF(numbers)][24];
    struct bytes words[8] = {BYTES("RAFT"), BYTES("RESTORE"), bytes_of_text(step)};
    uint32_t count = 3;
    for (size_t i = 0; i < COUNT_OF(numbers) && numbers[i] >= 0; i++) {
        (void)snprintf(texts[i], sizeof(texts[i]), "%lld", (long long)numbers[i]);
        words[count++] = bytes_of_text(texts[i]);
    }
    if (piece.size > 0) words[count++] = piece;
    pipe_send(target->pipe, words, count);
    target->awaited++;
}

static void send_part(struct world *world, struct restorer *restorer, uint8_t shard) {
    struct target *target = &restorer->targets[shard];
    struct buffer part = {0};
    write_part(restorer, shard, &part);
    if (restorer->barrier.step == BARRIER_DELETE)
        send_step(target, "DELETE", (int64_t)part.size, restorer->barrier.file, BYTES(""));
    size_t size = world_between(world, part.size / 4, part.size);
    for (size_t at = 0; restorer->barrier.step == BARRIER_LOAD && at < part.size; at += size)
        send_step(target, "DATA", (int64_t)at, -1, bytes_slice(buffer_bytes(&part), at, size));
    buffer_clear(&part);
}

static void ask_shard(struct world *world, struct restorer *restorer, uint8_t shard) {
    static const char *const names[BARRIER_DONE] = {[BARRIER_PAUSE] = "PAUSE",
                                                    [BARRIER_STATE] = "STATE",
                                                    [BARRIER_HOLD] = "HOLD",
                                                    [BARRIER_RESUME] = "RESUME"};
    struct target *target = &restorer->targets[shard];
    enum barrier_step step = restorer->barrier.step;
    target->was_asked = true;
    if (names[step] != NULL) send_step(target, names[step], -1, -1, BYTES(""));
    if (step == BARRIER_DELETE || step == BARRIER_LOAD) send_part(world, restorer, shard);
    for (uint32_t key = 0; step == BARRIER_BACK_UP && key < RESTORE_KEYS; key++) {
        if (!owns(restorer, shard, key)) continue;
        pipe_send(target->pipe, (struct bytes[]){BYTES("GET"), restore_key(key)}, 2);
        target->awaited++;
    }
}

/* The replies of a safety backup come in the order of the keys. */
static uint32_t key_of_reply(const struct restorer *restorer, uint8_t shard) {
    uint32_t key = RESTORE_KEYS;
    for (uint32_t left = restorer->targets[shard].awaited; left > 0;)
        left -= owns(restorer, shard, --key);
    return key;
}

/* False after an error. */
static bool take_replies(struct world *world, struct restorer *restorer, uint8_t shard) {
    struct target *target = &restorer->targets[shard];
    enum barrier_step step = restorer->barrier.step;
    for (struct reply_value *value; (value = pipe_receive(target->pipe)) != NULL;) {
        bool is_error = value->type == REPLY_ERROR;
        if (is_error) {
            world_trace(world, shard, "a restorer gets %.*s", (int)value->text.size,
                        value->text.data);
        } else if (step == BARRIER_PAUSE) {
            target->id = value->integer;
        } else if (step == BARRIER_STATE) {
            target->state.size = 0;
            buffer_append_bytes(&target->state, value->text);
        } else if (step == BARRIER_BACK_UP) {
            restore_checks_backup(&world->coordinator->restores->checks,
                                  key_of_reply(restorer, shard), number_of(value));
        }
        reply_value_destroy(value);
        if (is_error) return false;
        target->awaited--;
    }
    return target->awaited == 0 || !pipe_is_broken(target->pipe);
}

/* --- an operator's life ----------------------------------------------------------------------- */

static void start_again(struct world *world, struct restorer *restorer) {
    for (uint8_t shard = 0; shard < restorer->count; shard++)
        pipe_close(restorer->targets[shard].pipe);
    restorer->count = 0;
    restorer->next_us = world->now_us + world_paced_us(world, 100, 3);
    barrier_restart(&restorer->barrier);
}

static void end_command(struct world *world, struct restorer *restorer) {
    start_again(world, restorer);
    restorer->barrier = (struct barrier){0};
    restorer->next_us = world->now_us + world_paced_us(world, 300, 3);
}

static void allow_time(struct world *world, struct restorer *restorer) {
    restorer->until_us = world->now_us + (world->healed ? 40 : 8) * world->coordinator->election_us;
}

static bool connect_to_leaders(struct world *world, struct restorer *restorer) {
    struct coordinator *coordinator = world->coordinator;
    for (uint32_t i = 0; i < coordinator->group_count; i++) {
        struct world *group = &coordinator->groups[i];
        if (!ownership_is_listed(group)) continue;
        uint32_t leader = world_leader(group);
        struct target *target = &restorer->targets[restorer->count];
        *target = (struct target){.id = -1, .state = target->state};
        target->pipe = leader == 0 ? NULL : pipe_open(&group->nodes[leader], false);
        if (target->pipe == NULL) return false;
        restorer->count++;
    }
    allow_time(world, restorer);
    return true;
}

/* From now on, clients get a load of this file, or a later one. */
static void note_success(struct world *world, struct restorer *restorer) {
    struct restores *restores = world->coordinator->restores;
    int64_t load = 1;
    while (load <= restores->last_load && restores->file_of_load[load] != restorer->barrier.file)
        load++;
    if (load > restores->last_load) world_violation(world, "a restore succeeds without a load");
    if (load > restores->checks.load) restores->checks.load = load;
    world->result->figures.restores_completed++;
    restores->is_done = restores->is_finishing;
    restorer->last_file = 0;
    end_command(world, restorer);
}

static void advance(struct world *world, struct restorer *restorer) {
    struct restores *restores = world->coordinator->restores;
    struct barrier *barrier = &restorer->barrier;
    struct bytes states[GROUPS_MAX];
    for (uint8_t shard = 0; shard < restorer->count; shard++) {
        states[shard] = buffer_bytes(&restorer->targets[shard].state);
        restorer->targets[shard].was_asked = false;
    }
    bool decides = barrier->step == BARRIER_STATE && !barrier->has_loaded;
    barrier_advance(barrier, states, restorer->count);
    world_trace(world, barrier->step, "restorer %td with file %lld comes to step %d %s",
                restorer - restores->restorers, (long long)barrier->file, barrier->step,
                barrier->obstacle == NULL ? "" : barrier->obstacle);
    world->result->figures.restores_reloaded += decides && barrier->step == BARRIER_HOLD;
    world->result->figures.restores_only_resumed += decides && barrier->step == BARRIER_RESUME;
    if (barrier->step == BARRIER_LOAD) {
        restorer->load = ++restores->last_load;
        CHECK(restorer->load < LOADS_MAX);
        restores->file_of_load[restorer->load] = barrier->file;
    }
    if (barrier->step == BARRIER_DONE) {
        note_success(world, restorer);
    } else if (barrier->step == BARRIER_AGAIN) {
        start_again(world, restorer);
    } else if (barrier->obstacle != NULL) {
        restorer->next_us = world->now_us + world_paced_us(world, 200, 1);
    } else {
        allow_time(world, restorer);
        if (world_chance(world, 150)) coordinator_disturb(any_group(world), any_group(world));
    }
}

/* Before each request, so that a step may reach only some shards. False if it does not go on. */
static bool survives(struct world *world, struct restorer *restorer) {
    const struct restores *restores = world->coordinator->restores;
    if (restores->is_finishing) return true;
    uint32_t weight = restorer->barrier.step >= BARRIER_HOLD ? 2 : 0;
    if (world_chance(world, restores->death_per_mille * (1 + weight) / 2)) {
        world_trace(world, 0, "restorer %td dies", restorer - restores->restorers);
        world->result->figures.restorers_killed++;
        end_command(world, restorer);
        return false;
    }
    if (!world_chance(world, 60)) return true;
    restorer->next_us = world->now_us + world_paced_us(world, 100, 5);
    return false;
}

static void tend_restorer(struct world *world, struct restorer *restorer) {
    struct restores *restores = world->coordinator->restores;
    if (world->now_us < restorer->next_us || restores->is_done) return;
    if (restorer->barrier.file == 0) {
        if (restorer->last_file == 0 || (!restores->is_finishing && world_chance(world, 250)))
            restorer->last_file = ++restores->file_count;
        restorer->barrier.file = restorer->last_file;
    }
    bool is_well = (restorer->count > 0 || connect_to_leaders(world, restorer)) &&
                   world->now_us < restorer->until_us;
    bool is_complete = true;
    for (uint8_t shard = 0; shard < restorer->count && is_well; shard++) {
        const struct target *target = &restorer->targets[shard];
        if (!target->was_asked && (is_complete || restorer->barrier.step != BARRIER_PAUSE)) {
            if (!survives(world, restorer)) return;
            ask_shard(world, restorer, shard);
        }
        is_well = take_replies(world, restorer, shard);
        is_complete &= target->was_asked && target->awaited == 0;
    }
    if (!is_well)
        start_again(world, restorer);
    else if (is_complete)
        advance(world, restorer);
}

/* --- the stages ------------------------------------------------------------------------------- */

/* Each group has these events, so that it notices what the others have sent to its nodes. */
void restores_act(struct world *world) {
    struct restores *restores = world->coordinator->restores;
    for (uint32_t key = 0; key < RESTORE_KEYS && world->coordinator->lost != NO_GROUP; key++)
        restores->checks.is_lost[key] |= ownership_owner(world, key_slot(restore_key(key))) == NULL;
    for (uint32_t i = 0; i < COUNTERS; i++)
        tend_counter(world, &restores->counters[i]);
    for (uint32_t i = 0; i < restores->restorer_count; i++)
        tend_restorer(world, &restores->restorers[i]);
    world_at(world, world->now_us + ACT_US, (struct event){.kind = EVENT_RESTORE});
}

void restores_begin(struct coordinator *coordinator) {
    for (uint32_t group = 0; group < coordinator->group_count; group++) {
        struct world *world = &coordinator->groups[group];
        world_at(world, world->now_us + world_below(world, ACT_US),
                 (struct event){.kind = EVENT_RESTORE});
    }
}

bool restores_have_loaded(struct coordinator *coordinator) {
    const struct world *first = &coordinator->groups[0];
    uint32_t leader = world_leader(first);
    return leader != 0 &&
           storages_restore_state(replica_storages(first->nodes[leader].replica))->phase ==
               RESTORE_LOADED;
}

void restores_finish(struct coordinator *coordinator) {
    struct restores *restores = coordinator->restores;
    for (uint32_t i = 0; i < RESTORERS; i++)
        end_command(&coordinator->groups[0], &restores->restorers[i]);
    restores->restorer_count = 1;
    restores->is_finishing = true;
}

bool restores_are_done(struct coordinator *coordinator) {
    return coordinator->restores->is_done;
}

void restores_judge(struct coordinator *coordinator) {
    restore_checks_judge(coordinator, &coordinator->restores->checks);
}

void restores_check_mark(struct world *world, const struct storages *storages, int64_t *load) {
    const struct restores *restores = world->coordinator->restores;
    if (restores == NULL) return;
    if (storages_incomplete_error(storages) != NULL)
        world_violation(world, "it marks a cut while its data is incomplete");
    for (uint32_t key = 0; key < RESTORE_KEYS; key++) {
        int64_t value = restore_checks_stored(storages, key);
        if (value < 0 || restores->checks.is_lost[key]) continue;
        if (*load >= 0 && value / LOAD_STEP != *load)
            world_violation(world, "a cut has the data of two loads");
        *load = value / LOAD_STEP;
    }
}
