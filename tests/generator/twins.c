/* twins.c: see twins.h. */
#include "tests/generator/twins.h"

#include <stdio.h>

#include "raft/core/raft_log.h"
#include "resp/parse_reply.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/state.h"
#include "tests/generator/limits.h"

enum { SEGMENT_SIZE = 256 << 10, TAIL_SIZE = 1 << 20, ROUND_US = 1000, ROUNDS_MAX = 5000 };
enum { EXCHANGES_MAX = 50, OUTPUT_MAX = 8 << 20, PAUSED_ROUNDS = 5, PRINTED_REPLY_MAX = 600 };

/* replica_box's hook has no context. */
static struct {
    const struct command_registry *registry;
    const struct replica_observer *observer;
    uint64_t seed, boots;
} setup;

static void configure(struct replica_config *config) {
    config->registry = setup.registry;
    config->observer = setup.observer;
    config->seed ^= setup.seed;
    config->hash_seed = random_mix(setup.seed + ++setup.boots);
    config->output_limits = (struct replica_output_limits){OUTPUT_MAX, OUTPUT_MAX};
    config->raft.tail_bytes_max = TAIL_SIZE;
}

void twins_start(struct twins *twins, const struct command_registry *registry,
                 const struct replica_observer *observer, uint64_t seed) {
    setup.registry = registry;
    setup.observer = observer;
    setup.seed = random_mix(seed);
    for (int side = 0; side < TWINS; side++) {
        struct replica_box *box = &twins->boxes[side];
        replica_box_init(box, TWIN_NODES);
        box->segment_size = SEGMENT_SIZE;
        box->rounds_max = EXCHANGES_MAX;
        box->configure = configure;
        replica_box_start(box);
    }
    while (storages_level(twins_storages(twins, 1)) < LEVEL_NEWEST)
        twins_run(twins, 100 * ROUND_US);
}

void twins_stop(struct twins *twins) {
    CHECK(twins->snapshot.node == 0);
    for (int i = 0; i < TWIN_CLIENTS; i++)
        twins_close(twins, &twins->clients[i]);
    for (int side = 0; side < TWINS; side++)
        replica_box_clear(&twins->boxes[side]);
}

struct storages *twins_storages(struct twins *twins, uint32_t node) {
    return replica_storages(twins->boxes[0].replicas[node]);
}

/* --- clients ---------------------------------------------------------------------------------- */

void twins_open(struct twins *twins, struct twin_client *client, uint32_t node) {
    CHECK(client->sides[0] == NULL);
    for (int side = 0; side < TWINS; side++)
        client->sides[side] = replica_box_client(&twins->boxes[side], node);
}

void twins_close(struct twins *twins, struct twin_client *client) {
    for (int side = 0; side < TWINS && client->sides[side] != NULL; side++)
        box_client_close(&twins->boxes[side], client->sides[side]);
    *client = (struct twin_client){0};
}

static bool has_requests(const struct session *session) {
    return session->queue.count > 0 || session->input_consumed < session->input.size;
}

bool twins_is_idle(const struct twin_client *client) {
    const struct session *session = client->sides[0]->session;
    return !has_requests(session) && !session->in_multi && session->subscriptions == 0 &&
           session->ending == SESSION_STAYS;
}

bool twins_is_first(const struct twins *twins, const struct session *session) {
    for (int i = 0; i < TWIN_CLIENTS; i++)
        if (twins->clients[i].sides[0] == session->owner) return true;
    return false;
}

void twins_send(struct twins *twins, struct twin_client *client, struct twin_session selected,
                struct bytes requests) {
    CHECK(twins_is_idle(client));
    for (int side = 0; side < TWINS; side++) {
        struct replica_box *box = &twins->boxes[side];
        uint32_t node = client->sides[side]->node;
        struct session *session = client->sides[side]->session;
        session->protocol = selected.protocol;
        session->db = selected.db;
        session->is_standalone = selected.db != 0; /* Others may not use it in cluster mode. */
        replica_session_log_in(box->replicas[node], session, selected.user);
        size_t room = requests.size;
        memcpy(session_input_room(session, &room), requests.data, requests.size);
        replica_client_received(box->replicas[node], session, requests.size,
                                replica_box_moment(box, node));
    }
}

/* --- memory ----------------------------------------------------------------------------------- */

/* A server measures its heap. Here the replicated estimate stands in for that, because both
 * clusters have to decide alike. */
static void report_free_memory(const struct twins *twins, struct replica *replica,
                               struct replica_moment moment) {
    const int64_t process_bytes = 256 << 20, ample_bytes = 1ll << 36;
    int64_t free_bytes = ample_bytes;
    if (twins->has_full_member)
        free_bytes = memory_threshold((uint64_t)process_bytes, twins->threshold) +
                     twins->growth_max - storages_meter(replica_storages(replica))->growth;
    replica_report_free_memory(
        replica, &(struct free_memory_measurement){(uint64_t)process_bytes, free_bytes}, moment);
    replica_report_process(
        replica, &(struct replica_process){(uint64_t)process_bytes, (uint64_t)ample_bytes}, moment);
}

static void report_memory(struct twins *twins) {
    for (int i = 0; i < TWINS * TWIN_NODES; i++) {
        struct replica *replica = twins->boxes[i / TWIN_NODES].replicas[1 + i % TWIN_NODES];
        struct replica_memory memory = {
            .room_bytes = twins->growth_max - storages_meter(replica_storages(replica))->growth,
            .overshoot_bytes = twins->overshoot_bytes,
            .evicts = twins->is_cache,
            .has_eviction = twins->is_cache};
        replica_report_memory(replica, twins->has_memory_limit ? &memory : NULL);
        report_free_memory(twins, replica,
                           replica_box_moment(&twins->boxes[i / TWIN_NODES], 1 + i % TWIN_NODES));
    }
}

void twins_limit_memory(struct twins *twins, int64_t room_bytes, int64_t overshoot_bytes) {
    twins->has_memory_limit = true;
    twins->growth_max = storages_meter(twins_storages(twins, 1))->growth + room_bytes;
    twins->overshoot_bytes = overshoot_bytes;
    report_memory(twins);
}

void twins_fill_members(struct twins *twins, enum memory_state threshold, int64_t room_bytes) {
    twins->has_full_member = true;
    twins->threshold = threshold;
    twins->growth_max = storages_meter(twins_storages(twins, 1))->growth + room_bytes;
    report_memory(twins);
}

void twins_unlimit_memory(struct twins *twins) {
    twins->has_memory_limit = twins->has_full_member = false;
    report_memory(twins);
}

uint64_t twins_surplus_bytes(struct twins *twins) {
    int64_t surplus = storages_meter(twins_storages(twins, 1))->growth - twins->growth_max;
    return twins->is_cache && surplus > 0 ? (uint64_t)surplus : 0;
}

uint64_t twins_data_bytes(struct twins *twins, uint32_t node) {
    const struct storages *storages = twins_storages(twins, node);
    uint64_t bytes = storages_memory(storages);
    for (unsigned db = 0; db < storages_database_count(storages); db++) {
        const struct table *table = storages->databases[db].table;
        for (uint32_t i = 0; i < table_size(table); i++) {
            const struct item *item = table_at(table, i);
            bytes += item_memory(item);
            if (item_type(item) != ITEM_RECORD)
                bytes += storages_class(storages, item_type(item))->memory(item_value(item));
        }
    }
    return bytes;
}

/* --- comparing -------------------------------------------------------------------------------- */

static void print_bytes(const char *label, struct bytes bytes, FILE *out) {
    struct buffer text = {0};
    reply_dump_text(bytes_slice(bytes, 0, PRINTED_REPLY_MAX), &text);
    fprintf(out, "  %s %.*s\n", label, (int)text.size, text.data);
    buffer_clear(&text);
}

static void check_syntax(struct bytes rest, int client) {
    while (rest.size > 0) {
        struct reply_value *value;
        size_t size;
        if (parse_reply(rest, &value, &size) != REPLY_DONE) {
            print_bytes("reply:", rest, stderr);
            fail("client %d has received a malformed reply", client);
        }
        reply_value_destroy(value);
        rest = bytes_slice(rest, size, SIZE_MAX);
    }
}

/* A DUMP of a vector set in Redis's form, which has the node's own links. */
static bool has_links(struct bytes replies) {
    static const char module[] = "\r\n\x07\x81\xbd\xe7\x2d\xa2\xbb\x1e\xb4";
    return replies.size > 0 && memmem(replies.data, replies.size, module, strlen(module)) != NULL;
}

static void compare_replies(struct twins *twins, int index) {
    struct twin_client *client = &twins->clients[index];
    if (client->sides[0] == NULL) return;
    struct bytes first = buffer_bytes(&client->sides[0]->replies);
    struct bytes second = buffer_bytes(&client->sides[1]->replies);
    if (twins->prints_replies && first.size > 0) {
        printf("  client %d", index);
        print_bytes("receives", first, stdout);
    }
    if (!client->is_of_node && !bytes_equal(first, second) &&
        !(has_links(first) && has_links(second))) {
        size_t at = 0;
        while (at < first.size && at < second.size && first.data[at] == second.data[at])
            at++;
        at = at < 100 ? 0 : at - 100;
        print_bytes("first: ", bytes_slice(first, at, SIZE_MAX), stderr);
        print_bytes("second:", bytes_slice(second, at, SIZE_MAX), stderr);
        fail("client %d has received different replies from the two clusters", index);
    }
    if (twins->is_cache && first.size > 0 &&
        memmem(first.data, first.size, REPLY_NO_MEMORY, strlen(REPLY_NO_MEMORY)) != NULL)
        fail("a cache has refused a write of client %d", index);
    /* The server sends nothing of an output that has exceeded its limit. */
    if (!client->sides[0]->session->has_overflowed) check_syntax(first, index);
    client->is_of_node &= has_requests(client->sides[0]->session);
    for (int side = 0; side < TWINS; side++)
        buffer_clear(&client->sides[side]->replies);
}

/* Among all replicas that have applied the same entries. */
static void compare_digests(struct twins *twins, uint64_t (*digest_of)(const struct replica *),
                            const char *name) {
    uint64_t indexes[TWINS * TWIN_NODES], digests[TWINS * TWIN_NODES];
    for (int i = 0; i < TWINS * TWIN_NODES; i++) {
        const struct replica *replica = twins->boxes[i / TWIN_NODES].replicas[1 + i % TWIN_NODES];
        if (replica_trouble(replica) != NULL)
            fail("node %d has stopped: %s", 1 + i % TWIN_NODES, replica_trouble(replica));
        indexes[i] = replica_applied_index(replica);
        digests[i] = digest_of(replica);
        if (i >= TWIN_NODES && indexes[i] != indexes[i - TWIN_NODES])
            fail("the two clusters have applied different numbers of entries");
        for (int k = 0; k < i; k++)
            if (indexes[k] == indexes[i] && digests[k] != digests[i])
                fail("the %s digests of replicas %d and %d differ at index %llu", name, k, i,
                     (unsigned long long)indexes[i]);
    }
}

/* growth_watch.make_room of a node that is always short of memory. */
static void free_deleted_values(void *storages, uint64_t bytes) {
    (void)bytes;
    (void)storages_free_some(storages, UINT64_MAX);
    storages_meter(storages)->watch.unreported_bytes = GROWTH_WATCH_STEP_BYTES;
}

void twins_defragment(struct twins *twins) {
    enum { ELEMENTS = 40 };
    for (uint32_t node = 1; node <= TWIN_NODES; node++)
        (void)defragment_keys(twins_storages(twins, node), &twins->passes[node - 1], ELEMENTS);
}

static void run_both(struct twins *twins, uint64_t us) {
    report_memory(twins);
    twins_defragment(twins);
    for (int side = 0; side < TWINS; side++) {
        struct replica_box *box = &twins->boxes[side];
        struct storages *last = replica_storages(box->replicas[TWIN_NODES]);
        storages_meter(last)->watch =
            (struct growth_watch){free_deleted_values, last, GROWTH_WATCH_STEP_BYTES};
        for (int i = 0; i < TWIN_CLIENTS; i++) {
            const struct box_client *client = twins->clients[i].sides[side];
            if (client == NULL) continue;
            replica_client_sent(box->replicas[client->node], client->session,
                                replica_box_moment(box, client->node));
        }
        for (uint32_t node = 1; node <= TWIN_NODES; node++)
            replica_turn_end(box->replicas[node], replica_box_moment(box, node));
        replica_box_run(box, us);
    }
}

static bool is_unloaded(const struct twins *twins) {
    bool is_any = false;
    for (int i = 0; i < TWINS * TWIN_NODES; i++)
        is_any |= replica_is_unloaded(twins->boxes[i / TWIN_NODES].replicas[1 + i % TWIN_NODES]);
    return is_any;
}

/* A rollback waits for the open snapshot, which must not contain the stopped unit. */
void twins_run(struct twins *twins, uint64_t us) {
    run_both(twins, us);
    for (int round = 0; is_unloaded(twins); round++) {
        if (round == ROUNDS_MAX) fail("a rollback does not end");
        (void)twins_continue_snapshot(twins, 1 << 20);
        run_both(twins, ROUND_US);
    }
    for (int i = 0; i < TWIN_CLIENTS; i++)
        compare_replies(twins, i);
    compare_digests(twins, replica_digest, "rolling");
}

static bool is_waiting(const struct twin_client *client) {
    if (client->sides[0] == NULL) return false;
    const struct session *session = client->sides[0]->session;
    return has_requests(session) && !session->is_parked && session->ending == SESSION_STAYS;
}

bool twins_finish_requests(struct twins *twins) {
    for (int round = 0; round < ROUNDS_MAX; round++) {
        twins_run(twins, ROUND_US);
        bool waits = false;
        for (int i = 0; i < TWIN_CLIENTS; i++)
            waits |= is_waiting(&twins->clients[i]);
        if (!waits) return true;
        bool is_paused = storages_pause(twins_storages(twins, 1))->mode != PAUSE_NONE;
        if ((is_paused || twins_surplus_bytes(twins) > 0) && round >= PAUSED_ROUNDS) return false;
    }
    fail("a client that is not blocked gets no reply");
}

void twins_synchronize(struct twins *twins) {
    struct replica **replicas = twins->boxes[0].replicas;
    for (int round = 0; replica_applied_index(replicas[1]) != replica_applied_index(replicas[2]);
         round++) {
        if (round == ROUNDS_MAX) fail("a node does not catch up");
        twins_run(twins, ROUND_US);
    }
}

void twins_compare_states(struct twins *twins) {
    twins_synchronize(twins);
    compare_digests(twins, replica_full_digest, "full");
    for (uint32_t node = 1; node <= TWIN_NODES; node++) {
        storages_check(twins_storages(twins, node));
        struct replica *replica = twins->boxes[0].replicas[node];
        const struct raft *raft = replica_raft(replica);
        /* The log drops old entries when a new one is stored or applied, not when it arrives. */
        if (raft_tail_first_index(raft) < replica_applied_index(replica) &&
            raft_last_index(raft) == replica_applied_index(replica) &&
            raft_tail_memory(raft) > TAIL_SIZE + RAFT_LOG_SLACK_BYTES)
            fail("the log of node %u holds %zu bytes", node, raft_tail_memory(raft));
    }
}

/* --- snapshots and restarts ------------------------------------------------------------------- */

void twins_begin_snapshot(struct twins *twins, uint32_t node) {
    struct twin_snapshot *snapshot = &twins->snapshot;
    if (snapshot->node != 0 || !replica_snapshot_may_begin(twins->boxes[0].replicas[node])) return;
    snapshot->node = node;
    snapshot->digest = storages_digest(twins_storages(twins, node));
    struct snapshot_options options = {.redis_version = BYTES("7.0.15"),
                                       .compress = snapshot->digest % 2 == 0};
    for (int side = 0; side < TWINS; side++)
        snapshot->writers[side] = replica_snapshot_begin(twins->boxes[side].replicas[node],
                                                         &options, snapshot->names[side]);
}

static void check_file(struct bytes file, uint64_t digest) {
    struct storages *loaded = storages_create(digest);
    struct rdb_reader *reader = rdb_reader_create(&(struct rdb_read_options){
        .storages = loaded, .mode = RDB_LITERAL, .bytes_total = file.size});
    if (rdb_reader_feed(reader, file) != ERROR_NONE || rdb_reader_end(reader) != ERROR_NONE)
        fail("a snapshot does not load: %s", rdb_reader_error(reader));
    rdb_reader_destroy(reader);
    if (storages_digest(loaded) != digest) fail("a snapshot loads to another digest");
    storages_check(loaded);
    storages_destroy(loaded);
}

bool twins_continue_snapshot(struct twins *twins, size_t bytes) {
    struct twin_snapshot *snapshot = &twins->snapshot;
    if (snapshot->node == 0) return false;
    /* Both go at the same pace. A snapshot delays the freeing of the values that it still needs,
     * and freeing takes event-loop iterations, so the clusters' timing would differ otherwise. */
    bool is_complete = snapshot_writer_next(snapshot->writers[0], &snapshot->files[0], bytes);
    if (snapshot_writer_next(snapshot->writers[1], &snapshot->files[1], bytes) != is_complete)
        fail("the snapshots of the two clusters end at different times");
    if (!is_complete) return false;
    struct bytes file = buffer_bytes(&snapshot->files[0]);
    if (!bytes_equal(file, buffer_bytes(&snapshot->files[1])))
        fail("the snapshots of the two clusters differ");
    check_file(file, snapshot->digest);
    for (int side = 0; side < TWINS; side++) {
        struct replica_box *box = &twins->boxes[side];
        snapshot_writer_destroy(snapshot->writers[side]);
        simulated_disk_put(box->disks[snapshot->node], snapshot->names[side], 0, file);
        replica_snapshot_written(box->replicas[snapshot->node], ERROR_NONE, file.size,
                                 replica_box_moment(box, snapshot->node));
    }
    for (int side = 0; side < TWINS; side++)
        buffer_clear(&snapshot->files[side]);
    snapshot->node = 0;
    return true;
}

void twins_restart(struct twins *twins, uint32_t node) {
    CHECK(twins->snapshot.node == 0);
    for (int side = 0; side < TWINS; side++)
        replica_box_kill(&twins->boxes[side], node);
    for (int i = 0; i < TWIN_CLIENTS; i++) {
        struct twin_client *client = &twins->clients[i];
        if (client->sides[0] != NULL && client->sides[0]->node == node) twins_close(twins, client);
    }
    for (int side = 0; side < TWINS; side++) {
        struct replica_box *box = &twins->boxes[side];
        replica_box_boot(box, node);
        if (replica_box_settle(box)) continue;
        const char *trouble = replica_trouble(box->replicas[node]);
        fail("node %u does not serve after its restart: %s", node, trouble == NULL ? "" : trouble);
    }
    twins_compare_states(twins);
}
