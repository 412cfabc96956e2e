/* crashing.c: transactions that kill the process that applies them, and the operator who looks
 * after halted nodes (src/replica/state/halt_status.h).
 *
 * A transaction is MULTI, SET crash:N 1, CRASH N, EXEC. The simulator cannot leave a replica in the
 * middle of a call. So CRASH saves the apply marker as the process would leave it, the call runs to
 * its end, and the node is killed before any of its effects leave.
 *
 * The key of an acknowledged transaction must exist in the end, unless the operator forced a skip.
 * A node that has applied a command that was skipped without FORCE fails the digest check.
 *
 * Random faults seldom hide the only node that has applied a command until its skip is forced. With
 * --forced-skips, the first transaction spares the node that gets it, and a partition follows. */
#include <stdio.h>

#include "base/memory.h"
#include "base/number.h"
#include "src/replica/halt/halt_internal.h"
#include "tests/simulator/shards/standalone.h"
#include "tests/simulator/witnesses.h"
#include "tests/simulator/world.h"

enum { POISONS_MAX = 5, SHARD_POISONS_MAX = 2, COMMAND_ID_CRASH = 699, ANSWER_US = 300 * 1000 };
enum { ISOLATION_US = 15 * 1000 * 1000 };

struct poison {
    uint32_t victims;    /* the nodes that it kills, as bits 1 << id */
    bool only_in_replay; /* a node survives its first time */
    uint32_t applied_by; /* the nodes that have survived it */
    uint64_t index;      /* of its entry; 0: no node has got to it */
    uint32_t node;       /* that it was sent to */
    uint64_t session;    /* the id of the session that sent it */
    char key[24];
    bool is_acknowledged, is_refused, is_forced;
};

struct crashing {
    struct random random;                   /* its own: the other seeds keep their traces */
    struct poison poisons[POISONS_MAX + 1]; /* the last one for crashing_send() */
    uint32_t count;
    uint64_t next_poison_us, next_look_us;
    bool is_impatient;          /* the operator forces skips while faults go on */
    uint64_t isolated_until_us; /* of the first poison's survivor; 0: not isolated yet */
};

/* A command's function has no context of its own. Of several shards, only one has crashes. */
static struct world *current_world;

static bool by_chance(struct crashing *crashing, uint32_t per_mille) {
    return random_next(&crashing->random) % 1000 < per_mille;
}

/* --- the command ----------------------------------------------------------------------------- */

static struct node *node_of(struct world *world, const struct storages *storages) {
    for (uint32_t id = 1; id <= world->node_count; id++) {
        struct node *node = &world->nodes[id];
        if (node->replica != NULL && replica_storages(node->replica) == storages) return node;
    }
    return NULL;
}

static void run_crash(struct command_call *call) {
    struct world *world = current_world;
    struct node *node = node_of(world, call->storages);
    reply_ok(call->reply);
    if (node == NULL || node->has_crashed) return; /* NULL: a reload (src/replica/reload.c) */
    int64_t number;
    CHECK(number_parse_i64(call->args[1], &number));
    struct poison *poison = &world->crashing->poisons[number];
    uint32_t bit = 1u << node->id;
    poison->index = node->marker.index;
    bool is_promised = node->promise.position.index == poison->index &&
                       node->promise.decided_index ==
                           skips_last_decision(replica_skips(node->replica), poison->index);
    if (is_promised)
        world_violation(world, "n%u runs entry %llu against the promise that it gave as a witness",
                        node->id, (unsigned long long)poison->index);
    bool is_spared = poison->only_in_replay && (poison->applied_by & bit) == 0;
    if ((poison->victims & bit) == 0 || is_spared) {
        poison->applied_by |= bit;
        return;
    }
    node->has_crashed = true;
    node->marker_at_crash = node->marker;
}

static const struct command crash_row = {.id = COMMAND_ID_CRASH,
                                         .name = "crash",
                                         .run = run_crash,
                                         .arity = 2,
                                         .place = COMMAND_LOG,
                                         .effect = EFFECT_NONE};
static const struct command_family crash_family = {&crash_row, 1};

void crashing_create(struct world *world) {
    bool is_wanted = random_mix(world->options->seed ^ 0xc4a5) % 4 == 0;
    is_wanted |= world->options->forces_skips;
    if (world->coordinator != NULL)
        is_wanted = current_world == NULL && random_mix(world->options->seed ^ 0xc4a5) % 24 == 0;
    is_wanted &=
        !standalone_choices(world)->is_gentle && !standalone_choices(world)->has_one_workload;
    if (!is_wanted || world->is_calm || world->has_single_faults) return;
    struct crashing *crashing = world->crashing = memory_allocate_zeroed(sizeof(*crashing));
    random_init(&crashing->random, world->options->seed);
    if (world->coordinator == NULL)
        crashing->next_poison_us = random_next(&crashing->random) % 2000000;
    crashing->is_impatient = by_chance(crashing, 400) || world->options->forces_skips;
    command_registry_add(world->registry, &crash_family);
    current_world = world;
}

void crashing_destroy(struct world *world) {
    memory_release(world->crashing);
    current_world = NULL;
}

void crashing_kill(struct world *world, struct node *node) {
    world_trace(world, node->marker_at_crash.index, "n%u crashes in entry %llu", node->id,
                (unsigned long long)node->marker_at_crash.index);
    world->result->figures.apply_crashes++;
    node->crashed_us = world->now_us;
    node_kill(world, node, false);
}

/* --- its client ------------------------------------------------------------------------------ */

/* With several shards, the key is in a slot that this one owns and that often moves. */
static void choose_key(struct world *world, uint32_t number) {
    struct poison *poison = &world->crashing->poisons[number];
    snprintf(poison->key, sizeof(poison->key), "crash:%u", number);
    for (uint32_t i = 0; world->coordinator != NULL && i < 16; i++) {
        if (i == 0)
            snprintf(poison->key, sizeof(poison->key), "crash:%u" JOBS_HASH_TAG, number);
        else
            snprintf(poison->key, sizeof(poison->key), "crash:%u{%u}", number, i - 1);
        if (ownership_owner(world, key_slot(bytes_of_text(poison->key))) == world) return;
    }
}

static void send_poison(struct world *world, struct node *node) {
    struct crashing *crashing = world->crashing;
    uint32_t number = crashing->count++, one = 1u << world_any_node(world);
    const uint32_t victims[] = {UINT32_MAX, UINT32_MAX, one, ~one};
    crashing->poisons[number] =
        (struct poison){.victims = victims[random_next(&crashing->random) % COUNT_OF(victims)],
                        .only_in_replay = by_chance(crashing, 250)};
    if (world->options->forces_skips && number == 0)
        crashing->poisons[0] = (struct poison){.victims = ~(1u << node->id)};
    crashing->next_poison_us = world->now_us + (by_chance(crashing, 400) ? 0 : 1500 * 1000);
    world_trace(world, number, "n%u gets poison %u for the nodes of mask %x%s", node->id, number,
                crashing->poisons[number].victims,
                crashing->poisons[number].only_in_replay ? ", in replay" : "");
    choose_key(world, number);
    char text[80];
    int size = snprintf(text, sizeof(text), "MULTI\r\nSET %s 1\r\nCRASH %u\r\nEXEC\r\n",
                        crashing->poisons[number].key, number);
    struct replica_moment moment = node_moment(world, node);
    struct session *session = replica_client_open(node->replica, NULL, moment);
    size_t room = (size_t)size;
    crashing->poisons[number].node = node->id;
    crashing->poisons[number].session = session->id;
    memcpy(session_input_room(session, &room), text, (size_t)size);
    replica_client_received(node->replica, session, (size_t)size, moment);
}

void crashing_send(struct world *world, struct node *node) {
    if (replica_serves(node->replica)) send_poison(world, node);
}

static bool has_text(const struct session *session, const char *text) {
    return session->output.size > 0 &&
           memmem(session->output.data, session->output.size, text, strlen(text)) != NULL;
}

/* The newest match is the right one, because a restarted node may use a session id again. */
static struct poison *poison_of(struct crashing *crashing, const struct node *node,
                                const struct session *session) {
    struct poison *found = NULL;
    for (uint32_t i = 0; i < crashing->count; i++)
        if (crashing->poisons[i].node == node->id && crashing->poisons[i].session == session->id)
            found = &crashing->poisons[i];
    CHECK(found != NULL);
    return found;
}

void crashing_hear(struct world *world, struct node *node, struct session *session) {
    struct poison *poison = poison_of(world->crashing, node, session);
    poison->is_acknowledged = has_text(session, "*2\r\n+OK\r\n+OK\r\n");
    poison->is_refused = has_text(session, "not executed") || has_text(session, "-MOVED ") ||
                         has_text(session, "-TRYAGAIN ");
    if (poison->is_acknowledged || poison->is_refused || session_may_end(session))
        replica_client_close(node->replica, session);
}

/* --- the operator ---------------------------------------------------------------------------- */

/* As by more memory, or by a version without the bug. */
static void remove_cause(struct crashing *crashing, uint64_t index) {
    for (uint32_t i = 0; i < crashing->count; i++)
        if (crashing->poisons[i].index == index) crashing->poisons[i].victims = 0;
}

static bool may_be_applied(const struct crashing *crashing, uint64_t index) {
    for (uint32_t i = 0; i < crashing->count; i++) {
        const struct poison *poison = &crashing->poisons[i];
        if (poison->index == index && (poison->victims != UINT32_MAX || poison->only_in_replay))
            return true;
    }
    return false;
}

static void ask(struct world *world, struct node *node, enum replica_operation_kind kind,
                uint64_t index) {
    /* Without the command, a later batch may be deferred at another record than its node saw, and
     * then loses or repeats writes. A shard may decide a GIVE otherwise than it has told its
     * target. FORCE admits that, but the judges would not. */
    if (kind == REPLICA_SKIP_FORCE && (world_defers(world) || world->coordinator != NULL) &&
        may_be_applied(world->crashing, index)) {
        remove_cause(world->crashing, index);
        kind = REPLICA_RETRY;
    }
    world_trace(world, index, "n%u is asked for operation %d on entry %llu", node->id, kind,
                (unsigned long long)index);
    (void)replica_operate(node->replica, &(struct replica_operation){.kind = kind, .index = index});
}

/* A node that is well has to come to its promise without anybody's help. */
static bool is_lost(const struct world *world, const struct node *asked, uint32_t id) {
    return id == world->ailing || world->nodes[id].is_dead || !world->nodes[id].exists ||
           members_may_leave(world, id) ||
           members_find(replica_members(asked->replica), id) == NULL;
}

static bool has_correct_member(const struct world *world, const struct node *asked) {
    for (uint32_t id = 1; id <= world->node_count; id++) {
        const struct replica *replica = world->nodes[id].replica;
        if (is_lost(world, asked, id) || world->nodes[id].is_witness) continue;
        if (replica == NULL || replica_halt_status(replica).kind != HALT_DIVERGED) return true;
    }
    return false;
}

static void restart(struct node *node) {
    node->doom = DOOM_KILL;
    node->doom_place = DOOM_ANYWHERE;
    node->doom_in = 0;
}

/* Does what the node's log line says. */
static void follow_advice(struct world *world, struct node *node, const struct halt_status *halt) {
    uint64_t index = halt->position.index;
    switch (halt->wait) {
    case HALT_WAITS_FOR_PROMISE:
    case HALT_WAITS_FOR_MEMBER:
        /* Once ids are reused, it may wait for a removed node that had this id. */
        if (is_lost(world, node, halt->node) || world->member_plan.next_uuid > NODES_MAX)
            ask(world, node, REPLICA_SKIP_FORCE, index);
        break;
    case HALT_MEMBER_IS_UNSURE:
        ask(world, node, REPLICA_SKIP_FORCE, index);
        break;
    case HALT_MEMBER_COMPLETED:
        remove_cause(world->crashing, index);
        ask(world, node, REPLICA_RETRY, index);
        break;
    case HALT_WAITS_FOR_SNAPSHOT:
        roles_restore_priority(world); /* A leader must transfer before it can install one. */
        break;
    case HALT_TOO_MANY_SKIPS:
        ask(world, node, REPLICA_SKIP, index);
        break;
    case HALT_NO_SOURCE:
        /* Where the only correct state is on a lost node, a replay helps if it starts in time. */
        if (has_correct_member(world, node)) break;
        if (replica_snapshot_status(node->replica).position.index < index)
            restart(node);
        else
            world->is_hopeless = true;
        break;
    default:
        break;
    }
}

static void act_blindly(struct world *world, struct node *node, uint64_t index) {
    struct crashing *crashing = world->crashing;
    if (crashing->is_impatient && by_chance(crashing, 500))
        ask(world, node, REPLICA_SKIP_FORCE, index);
    else if (by_chance(crashing, 200))
        ask(world, node, by_chance(crashing, 500) ? REPLICA_SKIP : REPLICA_RETRY, index);
}

static void count_skips(struct world *world, struct node *node) {
    struct skip skip;
    while (replica_next_skip(node->replica, &skip)) {
        world_trace(world, skip.decided_index, "n%u has skipped record %u of entry %llu (kind %d)",
                    node->id, skip.position.record, (unsigned long long)skip.position.index,
                    skip.kind);
        world->result->figures.skips_automatic += skip.kind == SKIP_AUTOMATIC;
        world->result->figures.skips_forced += skip.kind == SKIP_FORCED;
    }
}

static void trace_halt(struct world *world, struct node *node, const struct halt_status *halt) {
    uint64_t state = halt->position.index << 16 | halt->kind << 12 | halt->wait << 8 | halt->node;
    if (state == node->halt_traced) return;
    node->halt_traced = state;
    world_trace(world, state, "n%u: halt %d at entry %llu, waits for %d of n%u", node->id,
                halt->kind, (unsigned long long)halt->position.index, halt->wait, halt->node);
    if (halt->kind != HALT_NONE) world->witnesses.halted |= 1u << node->id;
    world->result->figures.halts_behind_a_peer += halt->wait == HALT_WAITS_FOR_SNAPSHOT;
}

/* A witness cannot rewrite its file, and no data node has a state to replace it with. */
static bool is_only_copy_corrupt(const struct world *world, const struct node *source) {
    if (!source->is_witness || !witness_checks_has_bad_snapshot(source)) return false;
    for (uint32_t id = 1; id <= world->node_count; id++) {
        const struct node *node = &world->nodes[id];
        if (!node->exists || node->is_witness || node->is_dead) continue;
        if (node->replica == NULL || replica_halt_status(node->replica).kind == HALT_NONE)
            return false;
    }
    return true;
}

/* A shard gets its few poisons during handovers. */
static bool may_poison(const struct world *world) {
    if (world->options->forces_skips) return world->crashing->count == 0;
    if (world->coordinator == NULL) return world->crashing->count < POISONS_MAX;
    return world->crashing->count < SHARD_POISONS_MAX && ownership_has_open_step(world) &&
           !world->coordinator->split.has_begun;
}

static void isolate_survivor(struct world *world, const struct node *node) {
    struct crashing *crashing = world->crashing;
    bool has_survived = (crashing->poisons[0].applied_by & 1u << node->id) != 0;
    if (!has_survived || world->healed || crashing->isolated_until_us != 0) return;
    crashing->isolated_until_us = world->now_us + ISOLATION_US;
    faults_isolate(world, node->id, ISOLATION_US);
}

static bool is_forced(struct world *world) {
    return world->crashing->poisons[0].is_forced;
}

void crashing_await_force(struct world *world) {
    if (world->crashing != NULL && world->node_count > 1)
        world_run_until(world, world->crashing->isolated_until_us, is_forced);
}

void crashing_tend(struct world *world, struct node *node) {
    struct crashing *crashing = world->crashing;
    if (replica_state(node->replica) != REPLICA_RUNNING) return;
    count_skips(world, node);
    if (world->options->forces_skips) isolate_survivor(world, node);
    struct halt_status halt = replica_halt_status(node->replica);
    trace_halt(world, node, &halt);
    if (!world->healed && may_poison(world) && replica_serves(node->replica) &&
        world->now_us >= crashing->next_poison_us && by_chance(crashing, 20))
        send_poison(world, node);
    if (halt.kind == HALT_NONE || world->now_us < crashing->next_look_us) return;
    /* The only state with the command may be on a node that cannot save or send it. */
    bool awaits_snapshot = halt.wait == HALT_WAITS_FOR_SNAPSHOT || halt.wait == HALT_SOURCE_FAILS;
    if (awaits_snapshot &&
        (halt.node == world->ailing || is_only_copy_corrupt(world, &world->nodes[halt.node])))
        world->is_hopeless = true;
    /* A witness that leads is not halted, so the advice is in the data nodes' logs. */
    bool has_advice = node->id == world_leader(world) ||
                      (halt.wait == HALT_NO_SOURCE && world->nodes[world_leader(world)].is_witness);
    if (world->healed && !has_advice) return;
    crashing->next_look_us = world->now_us + ANSWER_US;
    if (world->healed)
        follow_advice(world, node, &halt);
    else
        act_blindly(world, node, halt.position.index);
}

/* Each node crashes twice at each poison, and each crash may cost an election. */
uint64_t crashing_patience_us(const struct world *world) {
    if (world->crashing == NULL) return 0;
    uint64_t crashes = (uint64_t)world->crashing->count * HALT_AFTER_CRASHES * world->node_count;
    return crashes * (3 * world->replica_config.raft.election_us + ANSWER_US);
}

/* --- checks ---------------------------------------------------------------------------------- */

bool crashing_excuses_digest(const struct node *node) {
    uint64_t applied = replica_applied_index(node->replica);
    /* A removed node may lead and apply for a moment longer, but it answers no client, and no
     * decision about a later entry waits for it. */
    for (uint32_t i = 0; node->world->crashing != NULL && i <= POISONS_MAX; i++) {
        const struct poison *poison = &node->world->crashing->poisons[i];
        if ((poison->applied_by & 1u << node->id) != 0 && replica_is_removed(node->replica))
            return true;
    }
    const struct skips *skips = replica_skips(node->replica);
    for (uint32_t i = 0; i < skips->count; i++) {
        const struct skip *skip = &skips->at[i];
        if (skip->kind == SKIP_FORCED && skip->position.index <= applied &&
            applied < skip->decided_index)
            return true;
    }
    return false;
}

/* A witness's promise binds the node in either role, until its snapshot is past the entry. A
 * restart as a data node is most likely to break it before the decision has arrived. */
static void note_promise(struct world *world, struct node *node) {
    if (replica_state(node->replica) != REPLICA_RUNNING) return;
    if (replica_snapshot_status(node->replica).position.index >= node->promise.position.index)
        node->promise = (struct skip){0};
    if (!node->is_witness) return;
    struct skip promise = replica_last_promise(node->replica);
    if (promise.position.index <= node->promise.position.index) return;
    node->promise = promise;
    world_trace(world, promise.position.index, "the witness n%u promises entry %llu", node->id,
                (unsigned long long)promise.position.index);
    world->result->figures.witness_promises++;
    if (!world->healed && world->fault_on[FAULT_role_changes] && world_chance(world, 500))
        roles_strike(world, node);
}

void crashing_note_decisions(struct world *world, struct node *node) {
    if (world->witnesses.is_used) note_promise(world, node);
    const struct skips *skips = replica_skips(node->replica);
    for (uint32_t i = 0; i < skips->count; i++) {
        for (uint32_t k = 0; k < world->crashing->count; k++) {
            bool is_its = skips->at[i].position.index == world->crashing->poisons[k].index;
            if (is_its && skips->at[i].kind == SKIP_FORCED)
                world->crashing->poisons[k].is_forced = true;
        }
    }
}

bool crashing_has_rewritten(const struct world *world) {
    for (uint32_t i = 0; world->crashing != NULL && i < world->crashing->count; i++)
        if (world->crashing->poisons[i].is_forced && world->crashing->poisons[i].applied_by != 0)
            return true;
    return false;
}

void crashing_judge(struct world *world) {
    for (uint32_t i = 0; world->crashing != NULL && i < world->crashing->count; i++) {
        const struct poison *poison = &world->crashing->poisons[i];
        struct buffer text = {0};
        char words[40];
        snprintf(words, sizeof(words), "EXISTS %s", poison->key);
        reply_value_destroy(world_look(world, words, &text));
        bool exists = bytes_equal(buffer_bytes(&text), BYTES(":1\r\n"));
        buffer_clear(&text);
        if (poison->is_acknowledged && !exists && !poison->is_forced)
            world_violation(world, "poison %u was acknowledged, and is lost without FORCE", i);
        if (poison->is_refused && exists)
            world_violation(world, "poison %u was refused as not executed, but has run", i);
    }
}
