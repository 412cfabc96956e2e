/* test_source_simulation.c: a cluster follows a model Redis and takes over from it, under faults.
 *
 * A seed chooses the cluster, the disks' speed, the way of the cut-over, and when nodes lose power,
 * are partitioned or write snapshots and when connections break. After every step:
 *
 *   - a node with a complete copy has the source's data at its offset, so each byte ran once;
 *   - no offset is acknowledged before a node has applied it;
 *   - the source and the cluster are never both writable.
 *
 * SOURCE_SEEDS sets the number of seeds, and SOURCE_FIRST_SEED the first one. */
#include <criterion/criterion.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/number.h"
#include "src/replica/source/source_link.h"
#include "src/replica/state/source_planted.h"
#include "storages/core/effects/effects.h"
#include "tests/simulator/source_model.h"
#include "tests/unit/fixtures/replica_box.h"
#include "tests/unit/fixtures/sized.h"

enum {
    STEP_US = 2000,
    FOLLOWING_STEPS = 2500,
    FAULTY_STEPS = 5000, /* the cut-over begins under faults too */
    STEPS_MAX = 60000,
    NODES_MAX = 5,
};

struct model_wire {
    uint64_t number;
    bool is_open;
    struct model_connection at_source;
};

struct node {
    struct source_link *link;
    struct model_wire wires[SOURCE_CHANNELS];
    uint64_t healed_step; /* it is down or partitioned until then */
    uint64_t checked_index;
};

struct world {
    struct random random;
    struct replica_box box;
    struct source_model model;
    struct node nodes[NODES_MAX + 1];
    uint64_t step;
    bool ends_by_failover;
    bool is_cutting_over, has_followed, has_ended;
    uint64_t applied_offset; /* the highest on any node */
    uint32_t failover_node;
    uint64_t failover_ticket, failover_step;
    struct box_client *admin;
    uint64_t admin_step;
    const char *failure;
};

/* How often each situation occurred in all runs. */
static struct {
    uint64_t full_syncs, partial_syncs, kills[SOURCE_PHASES], lost_replies, lost_acks, installs;
} seen;

static uint32_t planted;

static void configure(struct replica_config *config) {
    config->planted_source = planted;
    config->raft.heartbeat_us = 10 * 1000;
    config->raft.election_us = 100 * 1000;
    config->raft.lease_margin_us = 10 * 1000;
}

static bool one_in(struct world *world, uint64_t count) {
    return random_below(&world->random, count) == 0;
}

static bool has_faults(const struct world *world) {
    return world->step < FAULTY_STEPS;
}

static void fail(struct world *world, const char *text) {
    if (world->failure == NULL) world->failure = text;
}

static const struct source_state *state_of(const struct world *world, uint32_t id) {
    return storages_source(replica_storages(world->box.replicas[id]));
}

static bool runs(const struct world *world, uint32_t id) {
    return world->box.replicas[id] != NULL &&
           replica_state(world->box.replicas[id]) == REPLICA_RUNNING &&
           !replica_is_unloaded(world->box.replicas[id]);
}

/* --- connections ------------------------------------------------------------------------------ */

static void break_wire(struct node *node, enum source_channel channel) {
    struct model_wire *wire = &node->wires[channel];
    if (wire->is_open && wire->number == source_link_connection(node->link, channel)->number)
        source_link_failed(node->link, channel, "reset");
    wire->is_open = false;
    model_connection_clear(&wire->at_source);
}

static void drop_replicas(struct world *world) {
    for (uint32_t id = 1; id <= world->box.count; id++)
        if (world->nodes[id].link != NULL) break_wire(&world->nodes[id], SOURCE_REPLICATION);
}

static void exchange(struct world *world, struct node *node, enum source_channel channel) {
    struct source_connection *connection = source_link_connection(node->link, channel);
    struct model_wire *wire = &node->wires[channel];
    struct model_connection *at_source = &wire->at_source;
    if (wire->number != connection->number) {
        model_connection_clear(at_source);
        wire->number = connection->number;
        wire->is_open = wire->number != 0;
    }
    if (!wire->is_open || one_in(world, 4)) return;
    buffer_append_bytes(&at_source->input, buffer_bytes(&connection->output));
    connection->output.size = 0;
    source_model_serve(&world->model, at_source);
    if (at_source->acked_offset > world->applied_offset)
        fail(world, "an offset was acknowledged before it was applied");
    if (at_source->output.size == 0 || !source_link_may_read(node->link, channel)) return;
    size_t room, size = 1 + random_below(&world->random, one_in(world, 3) ? 20 : 400);
    char *at = source_link_input_room(node->link, channel, &room);
    if (size > at_source->output.size) size = at_source->output.size;
    memcpy(at, at_source->output.data, size);
    buffer_consume(&at_source->output, size);
    source_link_received(node->link, channel, size);
}

/* --- faults ----------------------------------------------------------------------------------- */

static void close_admin(struct world *world) {
    if (world->admin != NULL) box_client_close(&world->box, world->admin);
    world->admin = NULL;
}

static void destroy_link(struct node *node) {
    for (enum source_channel channel = 0; channel < SOURCE_CHANNELS && node->link; channel++)
        break_wire(node, channel);
    source_link_destroy(node->link);
    *node = (struct node){0};
}

static void strike(struct world *world, uint32_t id) {
    if (world->nodes[id].healed_step != 0) return;
    if (world->box.count > 1 && one_in(world, 3)) {
        world->box.cut[id] = true;
    } else {
        seen.kills[state_of(world, id)->phase]++;
        seen.installs += replica_statistics(world->box.replicas[id])->snapshots_installed;
        if (world->admin != NULL && world->admin->node == id) close_admin(world);
        destroy_link(&world->nodes[id]);
        replica_box_kill(&world->box, id);
    }
    world->nodes[id].healed_step = world->step + 1 + random_below(&world->random, 300);
}

static void heal(struct world *world, uint32_t id) {
    world->nodes[id].healed_step = 0;
    world->box.cut[id] = false;
    if (world->box.replicas[id] != NULL) return;
    replica_box_boot(&world->box, id);
    world->nodes[id].link = source_link_create(world->box.replicas[id]);
}

/* The short phases are hit much more often than the long ones. */
static void inject_faults(struct world *world) {
    uint32_t leader = replica_box_leader(&world->box);
    uint32_t any = 1 + (uint32_t)random_below(&world->random, world->box.count);
    if (leader != 0) {
        const struct source_state *source = state_of(world, leader);
        bool is_short = source->phase == SOURCE_LOADING || source_is_changing_roles(source);
        if (one_in(world, source_is_changing_roles(source) ? 12 : is_short ? 60 : 400))
            strike(world, leader);
    }
    if (one_in(world, 800)) strike(world, any);
    /* REPLICAOF NO ONE gives up on a source that it cannot reach. */
    bool may_break = world->ends_by_failover || world->step < FOLLOWING_STEPS - 100;
    if (may_break && world->nodes[any].link != NULL && one_in(world, 150))
        break_wire(&world->nodes[any], (enum source_channel)random_below(&world->random, 2));
    if (world->box.replicas[any] != NULL && one_in(world, 60) &&
        replica_snapshot_may_begin(world->box.replicas[any])) {
        char name[DISK_NAME_SIZE];
        replica_box_write_snapshot(&world->box, any, name, ERROR_NONE);
    }
}

/* --- the operator and the source -------------------------------------------------------------- */

/* Repeats the command on some node every 200 ms. */
static void insist(struct world *world, const char *command) {
    uint32_t id = 1 + (uint32_t)random_below(&world->random, world->box.count);
    if (world->step < world->admin_step || !runs(world, id)) return;
    close_admin(world);
    world->admin = replica_box_client(&world->box, id);
    world->admin_step = world->step + 100;
    box_client_send(&world->box, world->admin, command);
}

/* As in Redis, the source is a master again, with a new ID. */
static void abort_failover(struct world *world) {
    world->model.role = MODEL_MASTER;
    source_model_change_id(&world->model, NULL);
    drop_replicas(world);
}

static void await_ack(struct world *world) {
    for (uint32_t id = 1; id <= world->box.count; id++) {
        const struct model_connection *replica =
            &world->nodes[id].wires[SOURCE_REPLICATION].at_source;
        if (!replica->is_replica || replica->acked_offset != world->model.stream.size) continue;
        world->model.role = MODEL_FAILING_OVER;
        world->failover_node = id;
        world->failover_ticket = 0;
        world->failover_step = world->step;
    }
}

static void await_takeover(struct world *world) {
    struct source_model *model = &world->model;
    struct source_link *link = world->nodes[world->failover_node].link;
    struct source_failover failover = {bytes_of_text(model->id), model->stream.size + 1};
    const char *error;
    enum source_takeover outcome =
        link == NULL || world->step > world->failover_step + 500
            ? SOURCE_TAKEOVER_REFUSED
            : source_link_take_over(link, &failover, &world->failover_ticket, &error);
    if (outcome == SOURCE_TAKEOVER_WAIT) return;
    bool is_lost = outcome == SOURCE_TAKEOVER_ACCEPTED && has_faults(world) && !one_in(world, 3);
    seen.lost_replies += is_lost;
    if (outcome == SOURCE_TAKEOVER_REFUSED || is_lost) {
        abort_failover(world);
        return;
    }
    const struct effects_state *effects =
        storages_effects_state(replica_storages(world->box.replicas[world->failover_node]));
    if (!effects_continue_from(effects, failover.id, model->stream.size))
        fail(world, "the source cannot follow the cluster");
    model->role = MODEL_REPLICA;
    source_model_change_id(model, effects->id);
    drop_replicas(world);
    if (one_in(world, 2))
        source_link_confirm_takeover(link);
    else
        seen.lost_acks++;
}

static void run_source(struct world *world) {
    struct source_model *model = &world->model;
    if (world->step == FOLLOWING_STEPS) {
        world->is_cutting_over = true;
        model->backlog_size = UINT64_MAX;
    }
    bool clients_have_moved = world->is_cutting_over && !world->ends_by_failover;
    if (model->role == MODEL_MASTER && !clients_have_moved && one_in(world, 2))
        source_model_write(model);
    if (!world->has_followed)
        insist(world, "RAFT REPLICAOF source 6379 INITIAL\r\n");
    else if (clients_have_moved && !world->has_ended)
        insist(world, "RAFT REPLICAOF NO ONE\r\n");
    if (!world->is_cutting_over || !world->ends_by_failover) return;
    if (model->role == MODEL_MASTER && one_in(world, 50))
        model->role = MODEL_PAUSED;
    else if (model->role == MODEL_PAUSED)
        await_ack(world);
    else if (model->role == MODEL_FAILING_OVER)
        await_takeover(world);
}

/* --- invariants ------------------------------------------------------------------------------- */

/* As the source sees it, so regardless of its expiry; -1 if the key is missing. */
static int64_t counter_of(struct world *world, uint32_t id, uint8_t db) {
    const struct bytes args[] = {BYTES("get"), BYTES("n")};
    struct buffer text = {0};
    struct reply reply = {.out = &text, .protocol = 2};
    storages_run_from_source(&(struct command_call){
        .command = command_find(world->box.registry, args[0]),
        .storages = replica_storages(world->box.replicas[id]),
        .args = args,
        .count = COUNT_OF(args),
        .db = db,
        .reply = &reply,
        .in_group = true,
    });
    buffer_append_byte(&text, '\0');
    int64_t counter = text.data[1] == '-' ? -1 : strtoll(strchr(text.data, '\n'), NULL, 10);
    buffer_clear(&text);
    return counter;
}

static void check_data(struct world *world, uint32_t id, uint64_t offset, uint8_t databases) {
    const struct model_checkpoint *expected = source_model_at(&world->model, offset);
    if (expected == NULL) fail(world, "a node's offset is inside a command or transaction");
    for (uint8_t db = 0; db < databases && expected != NULL; db++)
        if (counter_of(world, id, db) != expected->counters[db])
            fail(world, "a node's data is not the source's at its offset");
}

static void check_node(struct world *world, uint32_t id) {
    struct replica *replica = world->box.replicas[id];
    if (replica == NULL) return;
    struct replica_repair repair;
    replica_get_repair(replica, &repair);
    if (replica_trouble(replica) != NULL || repair.damage[0] != '\0' ||
        replica_snapshot_status(replica).failed > 0)
        fail(world, "a node has failed, or cannot use its snapshot");
    if (!runs(world, id) || world->nodes[id].checked_index == replica_applied_index(replica))
        return;
    world->nodes[id].checked_index = replica_applied_index(replica);
    const struct source_state *source = state_of(world, id);
    world->has_followed |= source->generation > 0;
    if (source->offset > world->applied_offset) world->applied_offset = source->offset;
    if (source->phase == SOURCE_STOPPED) fail(world, "the following has stopped");
    if (source->phase == SOURCE_STREAMING || source_is_changing_roles(source))
        check_data(world, id, source->offset, MODEL_DATABASES);
    if (source->phase != SOURCE_NONE || source->generation == 0) return;
    world->has_ended = true;
    /* The last database's key expires now. */
    check_data(world, id, world->model.stream.size, MODEL_DATABASES - 1);
}

static bool has_converged(struct world *world) {
    for (uint32_t id = 1; id <= world->box.count; id++)
        if (!runs(world, id) || state_of(world, id)->phase != SOURCE_NONE ||
            replica_applied_index(world->box.replicas[id]) !=
                replica_applied_index(world->box.replicas[1]))
            return false;
    for (uint32_t id = 1; id <= world->box.count; id++)
        if (replica_full_digest(world->box.replicas[id]) !=
            replica_full_digest(world->box.replicas[1]))
            fail(world, "the nodes' states differ");
    return true;
}

/* --- runs ------------------------------------------------------------------------------------- */

static void take_step(struct world *world) {
    static const struct source_settings settings = {.timeout_us = 60 * 1000 * 1000};
    world->step++;
    run_source(world);
    if (has_faults(world)) inject_faults(world);
    for (uint32_t id = 1; id <= world->box.count; id++) {
        struct node *node = &world->nodes[id];
        if (node->healed_step == world->step) heal(world, id);
        if (node->link == NULL) continue;
        check_node(world, id);
        source_link_tend(node->link, &settings, replica_box_moment(&world->box, id));
        for (enum source_channel channel = 0; channel < SOURCE_CHANNELS; channel++)
            exchange(world, node, channel);
    }
    if (world->ends_by_failover && world->has_ended && world->model.role <= MODEL_PAUSED)
        fail(world, "both sides are writable");
    replica_box_run(&world->box, STEP_US);
}

static void begin(struct world *world, uint64_t seed) {
    static const uint32_t sizes[] = {1, 3, 3, 3, 5};
    random_init(&world->random, seed);
    source_model_init(&world->model, &world->random);
    if (one_in(world, 2)) world->model.backlog_size = 2000;
    world->ends_by_failover = !one_in(world, 3);
    replica_box_init(&world->box, sizes[random_below(&world->random, COUNT_OF(sizes))]);
    world->box.configure = configure;
    world->box.segment_size = 16 << 10;
    world->box.rounds_max = 100;
    for (uint32_t id = 1; id <= world->box.count; id++) {
        struct simulated_disk_config disk = {.delay_min_us = 100,
                                             .delay_max_us = one_in(world, 2) ? 1000 : 25000};
        simulated_disk_configure(world->box.disks[id], &disk);
        heal(world, id);
    }
}

/* Returns the violated invariant, or NULL. */
static const char *simulate(uint64_t seed) {
    struct world world = {0};
    begin(&world, seed);
    while (world.failure == NULL && !(world.has_ended && has_converged(&world))) {
        take_step(&world);
        if (world.step == STEPS_MAX) fail(&world, "the cut-over does not finish");
    }
    seen.full_syncs += world.model.full_syncs;
    seen.partial_syncs += world.model.partial_syncs;
    close_admin(&world);
    for (uint32_t id = 1; id <= world.box.count; id++)
        destroy_link(&world.nodes[id]);
    replica_box_clear(&world.box);
    source_model_clear(&world.model);
    return world.failure;
}

static uint64_t number_from_environment(const char *name, uint64_t otherwise) {
    const char *text = getenv(name);
    return text == NULL ? otherwise : strtoull(text, NULL, 10);
}

Test(source_simulation, follows_and_takes_over_under_faults) {
    uint64_t first = number_from_environment("SOURCE_FIRST_SEED", 1);
    uint64_t count = number_from_environment("SOURCE_SEEDS", sized(8, 40));
    for (uint64_t seed = first; seed < first + count; seed++) {
        const char *failure = simulate(seed);
        cr_assert_null(failure, "seed %" PRIu64 ": %s", seed, failure);
    }
    if (count < 40) return;
    cr_expect(seen.full_syncs > count && seen.partial_syncs > count && seen.installs > 0);
    cr_expect(seen.lost_replies > 0 && seen.lost_acks > 0);
    const enum source_phase phases[] = {SOURCE_CONNECTING, SOURCE_LOADING, SOURCE_STREAMING,
                                        SOURCE_ENDING, SOURCE_TAKING_OVER};
    for (size_t i = 0; i < COUNT_OF(phases); i++)
        cr_expect(seen.kills[phases[i]] > 0, "no crash while %s", source_phase_name(phases[i]));
}

/* pytest marks: heavy, full */
Test(source_simulation, finds_the_injected_bugs) {
    enum { SEEDS_MAX = 200 };
    static const struct {
        enum source_planted bug;
        const char *symptom;
    } cases[] = {
        {SOURCE_PLANTED_RUN_TWICE, "a node's data is not the source's at its offset"},
        {SOURCE_PLANTED_ACK_EARLY, "an offset was acknowledged before it was applied"},
        {SOURCE_PLANTED_FORGET_DB, "a node's data is not the source's at its offset"},
        {SOURCE_PLANTED_OWN_EXPIRY, "a node's data is not the source's at its offset"},
        {SOURCE_PLANTED_SNAPSHOT, "a node has failed, or cannot use its snapshot"},
        {SOURCE_PLANTED_END_EARLY, "both sides are writable"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        uint64_t seed = 0;
        const char *failure = NULL;
        planted = cases[i].bug;
        while ((failure == NULL || strcmp(failure, cases[i].symptom) != 0) && seed < SEEDS_MAX)
            failure = simulate(++seed);
        cr_expect_str_eq(failure == NULL ? "nothing" : failure, cases[i].symptom,
                         "bug %d, seed %" PRIu64 ": %s", cases[i].bug, seed, failure);
        planted = 0;
        cr_expect_null(simulate(seed), "seed %" PRIu64 " fails without the bug", seed);
    }
}
