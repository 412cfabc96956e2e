/* test_restore_simulation.c: an operator restores one file after another, under faults.
 *
 * A seed chooses the cluster, its disks, which files are corrupt or too large, and when nodes lose
 * power, are partitioned or write snapshots, and when the operator dies, hangs or cancels. Each
 * file is a generation: with BASE + g keys, of which "first" and "last" have that many bytes. The
 * checks:
 *
 *   - a read on any node gets an error, or all of a good generation that is not outdated;
 *   - every acknowledged write stays until its data is replaced, and is then in the backup that was
 *     taken after BEGIN;
 *   - a node's restore_result agrees with its data;
 *   - after the faults, a restore completes, and the nodes are equal.
 *
 * RESTORE_SEEDS sets the number of seeds, and RESTORE_FIRST_SEED the first one. */
/* pytest marks of this file: heavy */
#include <criterion/criterion.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "src/replica/state/source_planted.h"
#include "storages/core/keyspace/storages.h"
#include "tests/unit/fixtures/restore_box.h"
#include "tests/unit/fixtures/sized.h"

enum {
    STEP_US = 5000,
    FAULTY_STEPS = 3000,
    STEPS_MAX = 15000,
    PATIENCE_STEPS = 2400, /* of a client, for a reply */
    NODES_MAX = 5,
    READERS = 3,
    BASE = 20,
    GENERATIONS_MAX = 400,
    COUNTER_STEP = 1000000, /* "n" begins at this multiple of its generation */
    VOLUME_BYTES = 4 << 20,
};

struct generation {
    bool is_good;
    uint64_t id;                     /* of its restore; 0: not known */
    int64_t acknowledged, in_backup; /* the highest values of "n" */
};

/* A client with one request at a time. */
struct asker {
    struct box_client *client;
    uint32_t lines;   /* that it still awaits at least; 0: it is idle */
    uint64_t step;    /* of the request */
    int64_t at_least; /* the newest generation that was visible then */
};

struct admin {
    struct asker asker;
    enum { OPERATOR_IDLE, OPERATOR_BEGINS, OPERATOR_BACKS_UP, OPERATOR_SENDS } task;
    struct buffer file;
    size_t sent;
    uint64_t resume_step;
};

struct world {
    struct random random;
    struct restore_box box;
    uint64_t step, healed_step[NODES_MAX + 1];
    uint32_t small_node; /* the one with a small disk, or 0 */
    struct generation generations[GENERATIONS_MAX];
    int64_t offered, visible; /* the newest generations */
    bool is_done;
    struct asker readers[READERS], writer;
    struct admin admin;
    const char *failure;
};

/* How often each situation occurred in all runs. */
static struct {
    uint64_t kills[RESTORE_PHASES], results[RESTORE_RESULTS], reads, refusals, installs, full_disks;
    uint64_t backups_of_writes, witness_leads, blackouts;
} seen;

static uint32_t planted, witness;
static bool backs_up_early; /* an injected bug of the operator: its backup precedes BEGIN */
static bool has_booted[NODES_MAX + 1];

static void configure(struct replica_config *config) {
    config->planted_source = planted;
    config->raft.heartbeat_us = 20 * 1000;
    config->raft.election_us = 200 * 1000;
    config->raft.lease_margin_us = 20 * 1000;
    config->snapshot.log_min = 64 << 10;
    config->is_witness = config->raft.id == witness;
    config->has_log = has_booted[config->raft.id];
    has_booted[config->raft.id] = true;
}

static uint64_t below(struct world *world, uint64_t count) {
    return random_below(&world->random, count);
}

static bool one_in(struct world *world, uint64_t count) {
    return below(world, count) == 0;
}

static bool has_faults(const struct world *world) {
    return world->step < FAULTY_STEPS;
}

static void fail(struct world *world, const char *text) {
    if (world->failure == NULL) world->failure = text;
}

static uint32_t any_node(struct world *world) {
    return 1 + (uint32_t)below(world, world->box.replicas.count);
}

static bool has_data(const struct world *world, uint32_t id) {
    struct replica *replica = world->box.replicas.replicas[id];
    return replica != NULL && id != witness && replica_state(replica) == REPLICA_RUNNING &&
           !replica_is_unloaded(replica);
}

/* --- clients ---------------------------------------------------------------------------------- */

static void hang_up(struct world *world, struct asker *asker) {
    if (asker->client != NULL) box_client_close(&world->box.replicas, asker->client);
    *asker = (struct asker){0};
}

static bool connect_to(struct world *world, struct asker *asker, uint32_t id) {
    hang_up(world, asker);
    if (has_data(world, id)) asker->client = replica_box_client(&world->box.replicas, id);
    return asker->client != NULL;
}

static void ask(struct world *world, struct asker *asker, const char *request, uint32_t lines) {
    asker->client->replies.size = 0;
    *asker = (struct asker){asker->client, lines, world->step, world->visible};
    box_client_send(&world->box.replicas, asker->client, request);
}

/* The last line of the replies, once they are all there. Hangs up if that takes too long. */
static const char *take_answer(struct world *world, struct asker *asker) {
    if (asker->lines == 0) return NULL;
    struct buffer *replies = &asker->client->replies;
    size_t lines = 0, last = 0;
    for (size_t at = 0; at < replies->size; at++) {
        lines += replies->data[at] == '\n';
        if (at > 0 && replies->data[at - 1] == '\n') last = at;
    }
    if (lines < asker->lines) {
        if (world->step > asker->step + PATIENCE_STEPS) hang_up(world, asker);
        return NULL;
    }
    asker->lines = 0;
    *buffer_reserve(replies, 1) = '\0';
    return replies->data + last;
}

static bool is_ready(struct world *world, struct asker *asker) {
    if (asker->lines > 0 || !one_in(world, 4)) return false;
    if (asker->client != NULL && !one_in(world, 20)) return true;
    return connect_to(world, asker, any_node(world));
}

static void check_read(struct world *world, const struct asker *reader, const char *answer) {
    int64_t generation = strtoll(answer + 1, NULL, 10) - BASE;
    if (answer[0] == '-')
        seen.refusals += strncmp(answer, "-LOADING", 8) == 0;
    else if (generation < 0 || generation > world->offered ||
             !world->generations[generation].is_good)
        fail(world, "a read saw an empty or partial database");
    else if (generation < reader->at_least)
        fail(world, "a read saw data that had been replaced");
    else if (generation > world->visible)
        world->visible = generation;
    seen.reads += answer[0] != '-';
}

static void run_reader(struct world *world, struct asker *reader) {
    static const struct {
        const char *request;
        uint32_t lines;
    } reads[] = {
        {"DBSIZE\r\n", 1},
        {"STRLEN first\r\n", 1},
        {"STRLEN last\r\n", 1},
        {"MULTI\r\nDBSIZE\r\nEXEC\r\n", 3},
        {"EVAL \"return redis.call('dbsize')\" 0\r\n", 1},
    };
    const char *answer = take_answer(world, reader);
    if (answer != NULL) check_read(world, reader, answer);
    size_t i = below(world, COUNT_OF(reads));
    if (is_ready(world, reader)) ask(world, reader, reads[i].request, reads[i].lines);
}

static void raise_to(int64_t *highest, int64_t value) {
    if (value > *highest) *highest = value;
}

static void run_writer(struct world *world) {
    const char *answer = take_answer(world, &world->writer);
    if (answer != NULL && answer[0] == ':') {
        int64_t value = strtoll(answer + 1, NULL, 10);
        struct generation *generation = &world->generations[value / COUNTER_STEP];
        if (value <= generation->acknowledged) fail(world, "an acknowledged write was undone");
        if (value / COUNTER_STEP < world->writer.at_least)
            fail(world, "a write went into data that had been replaced");
        raise_to(&generation->acknowledged, value);
    }
    if (!world->is_done && is_ready(world, &world->writer))
        ask(world, &world->writer, "INCR n\r\n", 1);
}

/* --- the operator ----------------------------------------------------------------------------- */

static void write_file(struct world *world, struct buffer *file, int64_t generation) {
    bool is_large = world->small_node != 0 && has_faults(world) && one_in(world, 12);
    char text[24];
    file->size = 0;
    restore_file_begin(file);
    restore_file_add_zeros(file, "first", (size_t)(BASE + generation));
    (void)snprintf(text, sizeof(text), "%" PRId64, generation * COUNTER_STEP);
    restore_file_add(file, "n", bytes_of_text(text));
    for (int64_t i = 3; i < BASE + generation; i++) {
        (void)snprintf(text, sizeof(text), "key%" PRId64, i);
        restore_file_add_zeros(file, text, is_large && i == 5 ? 2 * VOLUME_BYTES : 200);
    }
    restore_file_add_zeros(file, "last", (size_t)(BASE + generation));
    restore_file_end(file);
    bool is_corrupt = has_faults(world) && one_in(world, 5);
    if (is_corrupt && one_in(world, 2))
        file->size -= 1 + below(world, file->size / 2);
    else if (is_corrupt)
        file->data[below(world, file->size)] ^= 0x10;
    world->generations[generation] = (struct generation){.is_good = !is_corrupt};
}

static void stop_operator(struct world *world) {
    struct admin *admin = &world->admin;
    hang_up(world, &admin->asker);
    admin->task = OPERATOR_IDLE;
    admin->resume_step = world->step + 1 + below(world, 80);
}

static void begin_restore(struct world *world) {
    struct admin *admin = &world->admin;
    uint32_t leader = replica_box_leader(&world->box.replicas);
    uint32_t id = leader == 0 || one_in(world, 5) ? any_node(world) : leader;
    if (world->is_done || !connect_to(world, &admin->asker, id)) return;
    cr_assert_lt(++world->offered, GENERATIONS_MAX);
    write_file(world, &admin->file, world->offered);
    char request[64];
    (void)snprintf(request, sizeof(request), "RAFT RESTORE BEGIN %zu\r\n", admin->file.size);
    ask(world, &admin->asker, request, 1);
    struct generation *present = &world->generations[world->visible];
    if (backs_up_early) present->in_backup = present->acknowledged;
    admin->task = OPERATOR_BEGINS;
    admin->sent = 0;
}

/* Pipelined. The asker then awaits one line for each piece. */
static void send_pieces(struct world *world) {
    struct admin *admin = &world->admin;
    struct asker *asker = &admin->asker;
    size_t size_max = admin->file.size > VOLUME_BYTES ? 256 << 10 : 1500;
    asker->client->replies.size = 0;
    asker->step = world->step;
    for (; asker->lines < 3 && admin->sent < admin->file.size; asker->lines++) {
        struct bytes bytes =
            bytes_slice(buffer_bytes(&admin->file), admin->sent, 1 + below(world, size_max));
        restore_box_send_data(
            &world->box, asker->client,
            (struct restore_piece){world->generations[world->offered].id, admin->sent, bytes});
        admin->sent += bytes.size;
    }
}

static void take_operator_answer(struct world *world, const char *answer) {
    struct admin *admin = &world->admin;
    if (admin->task == OPERATOR_BACKS_UP) {
        int64_t value = strtoll(answer + 1, NULL, 10);
        if (answer[0] == ':' && !backs_up_early)
            raise_to(&world->generations[value / COUNTER_STEP].in_backup, value);
        if (answer[0] == ':' || strncmp(answer, "-LOADING", 8) == 0)
            admin->task = OPERATOR_SENDS;
        else
            stop_operator(world);
    } else if (answer[0] == '-') {
        seen.full_disks += strstr(answer, "no space") != NULL;
        stop_operator(world);
    } else if (admin->task == OPERATOR_BEGINS) {
        world->generations[world->offered].id = strtoull(answer + 1, NULL, 10);
        ask(world, &admin->asker, "EVAL_RO \"return tonumber(redis.call('get', 'n'))\" 0\r\n", 1);
        admin->task = OPERATOR_BACKS_UP;
    } else if (admin->sent == admin->file.size) {
        world->visible = world->offered;
        world->is_done = !has_faults(world);
        stop_operator(world);
    }
}

static void misbehave(struct world *world) {
    struct admin *admin = &world->admin;
    uint32_t leader = admin->asker.client->node;
    if (one_in(world, 3)) {
        stop_operator(world);
    } else if (one_in(world, 2)) {
        admin->resume_step = world->step + below(world, 300); /* perhaps beyond the timeout */
    } else {
        struct box_client *other = replica_box_client(&world->box.replicas, leader);
        box_client_send(&world->box.replicas, other, "RAFT RESTORE CANCEL\r\n");
        box_client_close(&world->box.replicas, other);
    }
}

static void run_operator(struct world *world) {
    struct admin *admin = &world->admin;
    const char *answer = take_answer(world, &admin->asker);
    if (answer != NULL) take_operator_answer(world, answer);
    if (admin->task != OPERATOR_IDLE && admin->asker.client == NULL) stop_operator(world);
    bool is_large = admin->file.size > VOLUME_BYTES;
    if (admin->task != OPERATOR_IDLE && has_faults(world) && !is_large && one_in(world, 60))
        misbehave(world);
    if (world->step < admin->resume_step || admin->asker.lines > 0) return;
    if (admin->task == OPERATOR_IDLE)
        begin_restore(world);
    else if (admin->task == OPERATOR_SENDS)
        send_pieces(world);
}

/* --- faults ----------------------------------------------------------------------------------- */

static void drop_client_of(struct world *world, struct asker *asker, uint32_t id) {
    if (asker->client != NULL && asker->client->node == id) hang_up(world, asker);
}

static void cut_power(struct world *world, uint32_t id) {
    if (world->box.replicas.replicas[id] == NULL) return;
    world->healed_step[id] = world->step + 1 + below(world, 150);
    seen.kills[restore_box_state(&world->box, id)->phase]++;
    seen.installs += replica_statistics(world->box.replicas.replicas[id])->snapshots_installed;
    for (size_t i = 0; i < READERS; i++)
        drop_client_of(world, &world->readers[i], id);
    drop_client_of(world, &world->writer, id);
    drop_client_of(world, &world->admin.asker, id);
    restore_box_kill(&world->box, id);
}

/* A partition or a power loss of this node, or sometimes a power loss of all nodes. */
static void strike(struct world *world, uint32_t id) {
    uint32_t count = world->box.replicas.count;
    if (world->healed_step[id] != 0) return;
    if (count > 1 && one_in(world, 3)) {
        world->healed_step[id] = world->step + 1 + below(world, 150);
        world->box.replicas.cut[id] = true;
    } else if (count > 1 && one_in(world, 6)) {
        seen.blackouts += restore_box_state(&world->box, id)->phase == RESTORE_LOADING;
        for (uint32_t node = 1; node <= count; node++)
            cut_power(world, node);
    } else {
        cut_power(world, id);
    }
}

static void heal(struct world *world, uint32_t id) {
    world->healed_step[id] = 0;
    world->box.replicas.cut[id] = false;
    if (world->box.replicas.replicas[id] == NULL) restore_box_boot(&world->box, id);
}

/* The short phases are hit more often than the long ones. A large file needs time to fail. */
static void inject_faults(struct world *world) {
    uint32_t leader = replica_box_leader(&world->box.replicas), any = any_node(world);
    uint64_t rarity = world->admin.file.size > VOLUME_BYTES ? 100 : 1;
    if (leader != 0) {
        enum restore_phase phase = restore_box_state(&world->box, leader)->phase;
        bool is_short = phase == RESTORE_PAUSED || phase == RESTORE_LOADING;
        if (one_in(world, rarity * (is_short ? 50 : 800))) strike(world, leader);
    }
    if (one_in(world, rarity * 400)) strike(world, any);
    struct replica *replica = world->box.replicas.replicas[any];
    char name[DISK_NAME_SIZE];
    if (replica != NULL && one_in(world, 40) && replica_snapshot_may_begin(replica))
        replica_box_write_snapshot(&world->box.replicas, any, name, ERROR_NONE);
}

/* A node that the majority has left behind in a large file can fill its disk before the end of that
 * restore. It then needs more space. */
static void enlarge_small_disk(struct world *world) {
    if (world->small_node == 0) return;
    simulated_disk_configure(world->box.replicas.disks[world->small_node],
                             &(struct simulated_disk_config){.delay_max_us = 1000});
    world->small_node = 0;
}

/* --- invariants ------------------------------------------------------------------------------- */

static void check_node(struct world *world, uint32_t id) {
    struct replica *replica = world->box.replicas.replicas[id];
    if (replica != NULL && replica_trouble(replica) != NULL) fail(world, "a node has failed");
    if (!has_data(world, id)) return;
    const struct restore_state *state = restore_box_state(&world->box, id);
    seen.results[state->result]++;
    seen.witness_leads += witness != 0 && state->phase != RESTORE_NONE &&
                          replica_box_leader(&world->box.replicas) == witness;
    if (state->id != world->generations[world->offered].id || state->id == 0) return;
    int64_t keys = (int64_t)storages_db_size(replica_storages(replica), 0);
    bool has_file = state->phase == RESTORE_NONE && keys == BASE + world->offered;
    if (has_file != (state->result == RESTORE_COMPLETED))
        fail(world, "restore_result does not agree with the data");
}

static bool has_converged(struct world *world) {
    struct replica **replicas = world->box.replicas.replicas;
    for (uint32_t id = 1; id <= world->box.replicas.count; id++)
        if (id != witness && (!has_data(world, id) || replica_applied_index(replicas[id]) !=
                                                          replica_applied_index(replicas[1])))
            return false;
    for (uint32_t id = 1; id <= world->box.replicas.count; id++)
        if (id != witness && replica_full_digest(replicas[id]) != replica_full_digest(replicas[1]))
            fail(world, "the nodes' states differ");
    for (int64_t i = 0; i < world->offered; i++) {
        seen.backups_of_writes += world->generations[i].acknowledged > 0;
        if (world->generations[i].acknowledged > world->generations[i].in_backup)
            fail(world, "an acknowledged write is missing from the backup");
    }
    return true;
}

/* --- runs ------------------------------------------------------------------------------------- */

static void take_step(struct world *world) {
    world->step++;
    if (has_faults(world)) inject_faults(world);
    if (world->is_done || world->step == 2 * FAULTY_STEPS) enlarge_small_disk(world);
    for (uint32_t id = 1; id <= world->box.replicas.count; id++) {
        if (world->healed_step[id] == world->step) heal(world, id);
        check_node(world, id);
    }
    run_operator(world);
    run_writer(world);
    for (size_t i = 0; i < READERS; i++)
        run_reader(world, &world->readers[i]);
    restore_box_step(&world->box, STEP_US);
}

static void write_first_generation(struct world *world) {
    struct buffer request = {0};
    buffer_append_format(&request, "MSET n 0 first %0*d last %0*d", BASE, 0, BASE, 0);
    for (int i = 3; i < BASE; i++)
        buffer_append_format(&request, " key%d x", i);
    buffer_append(&request, "\r\n", sizeof("\r\n"));
    struct box_client *client = replica_box_client(&world->box.replicas, 1);
    box_client_send(&world->box.replicas, client, request.data);
    cr_assert(box_client_expect(&world->box.replicas, client, "+OK\r\n"));
    box_client_close(&world->box.replicas, client);
    buffer_clear(&request);
    world->generations[0].is_good = true;
}

static void begin(struct world *world, uint64_t seed) {
    static const uint32_t sizes[] = {1, 3, 3, 3, 5};
    random_init(&world->random, seed);
    uint32_t count = sizes[below(world, COUNT_OF(sizes))];
    witness = count > 1 && one_in(world, 2) ? count : 0;
    memset(has_booted, 0, sizeof(has_booted));
    restore_box_init(&world->box, count);
    world->box.settings.timeout_us = 1000 * 1000;
    world->box.replicas.configure = configure;
    world->box.replicas.rounds_max = 100;
    world->small_node = one_in(world, 3) ? any_node(world) : 0;
    for (uint32_t id = 1; id <= count; id++) {
        struct simulated_disk_config disk = {.delay_min_us = 100,
                                             .delay_max_us = one_in(world, 2) ? 1000 : 25000,
                                             .volume_bytes =
                                                 id == world->small_node ? VOLUME_BYTES : 0};
        simulated_disk_configure(world->box.replicas.disks[id], &disk);
        heal(world, id);
    }
    cr_assert(replica_box_settle(&world->box.replicas));
    write_first_generation(world);
}

/* Returns the violated invariant, or NULL. */
static const char *simulate(uint64_t seed) {
    static struct world world;
    world = (struct world){0};
    begin(&world, seed);
    while (world.failure == NULL && !(world.is_done && has_converged(&world))) {
        take_step(&world);
        if (world.step == STEPS_MAX) fail(&world, "no restore completes");
    }
    for (size_t i = 0; i < READERS; i++)
        hang_up(&world, &world.readers[i]);
    hang_up(&world, &world.writer);
    hang_up(&world, &world.admin.asker);
    buffer_clear(&world.admin.file);
    restore_box_clear(&world.box);
    return world.failure;
}

static uint64_t number_from_environment(const char *name, uint64_t otherwise) {
    const char *text = getenv(name);
    return text == NULL ? otherwise : strtoull(text, NULL, 10);
}

Test(restore_simulation, shows_old_data_new_data_or_an_error) {
    uint64_t first = number_from_environment("RESTORE_FIRST_SEED", 1);
    uint64_t count = number_from_environment("RESTORE_SEEDS", sized(6, 40));
    for (uint64_t seed = first; seed < first + count; seed++) {
        const char *failure = simulate(seed);
        cr_assert_null(failure, "seed %" PRIu64 ": %s", seed, failure);
    }
    if (count < 6) return;
    cr_expect(seen.reads > 0 && seen.refusals > 0 && seen.backups_of_writes > 0);
    if (count < 40) return;
    cr_expect(seen.installs > 0 && seen.full_disks > 0);
    cr_expect(seen.witness_leads > 0, "no witness led during a restore");
    cr_expect(seen.blackouts > 0, "no power loss of all nodes during a load");
    /* The later phases exist only in a restore of several shards. */
    for (enum restore_phase phase = 0; phase <= RESTORE_LOADING; phase++)
        cr_expect(seen.kills[phase] > 0, "no crash in the state %s", restore_phase_name(phase));
    for (enum restore_result result = 0; result < RESTORE_DISCARDED; result++)
        cr_expect(seen.results[result] > 0, "no result %s", restore_result_name(result));
}

/* pytest marks: full */
Test(restore_simulation, finds_the_injected_bugs) {
    enum { SEEDS_MAX = 50 };
    static const struct {
        enum source_planted bug; /* 0: backs_up_early */
        const char *symptom;
    } cases[] = {
        {SOURCE_PLANTED_RESUME_EMPTY, "a read saw an empty or partial database"},
        {SOURCE_PLANTED_REPLY_EARLY, "a read saw data that had been replaced"},
        {0, "an acknowledged write is missing from the backup"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        uint64_t seed = 0;
        const char *failure = NULL;
        planted = cases[i].bug;
        backs_up_early = planted == 0;
        while ((failure == NULL || strcmp(failure, cases[i].symptom) != 0) && seed < SEEDS_MAX)
            failure = simulate(++seed);
        cr_expect_str_eq(failure == NULL ? "nothing" : failure, cases[i].symptom,
                         "bug %d, seed %" PRIu64 ": %s", cases[i].bug, seed, failure);
        planted = 0;
        backs_up_early = false;
        cr_expect_null(simulate(seed), "seed %" PRIu64 " fails without the bug", seed);
    }
}
