/* run.c: see run.h. A step sends a few units to one node, where they form one batch, and waits for
 * the replies. Snapshots, restarts and the passing of time come between steps. */
#include "tests/generator/run.h"

#include "base/memory.h"
#include "resp/parse_reply.h"
#include "src/server/commands/registry.h"
#include "storages/core/acl/users.h"
#include "storages/core/effects/effects.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/waiters.h"
#include "storages/core/keyspace/work.h"
#include "storages/generic/eviction.h"
#include "storages/search/schema/schema_set.h"
#include "tests/generator/coverage.h"
#include "tests/generator/index_checks.h"
#include "tests/generator/mirror.h"
#include "tests/generator/samples.h"
#include "tests/generator/searches.h"
#include "tests/generator/twins.h"
#include "tests/unit/fixtures/shadow.h"

enum {
    STEP_UNITS_MAX = 6,
    EPISODE_UNITS = 50,
    KEYS_MAX = 200,
    INTERVENTIONS_MAX = 1000,
    KEY_SIZE = 16
};

/* For all four replicas together. Strings are limited to 1.2 MB here. */
static const struct usage step_limits = {.bytes = 256 << 20, .cpu_us = 60 * 1000 * 1000};

/* Three of the budgets below: a script has two, and its last call may add work that is proportional
 * to the data. */
static const uint64_t command_work_max = 9000000;

/* Restores what generated commands may have changed. The budgets are just enough for PFSELFTEST.
 * The user u0 has rules that are checked but allow nearly everything. */
static const char setup_commands[] =
    "raft set lua-budget 3000000 lua-write-budget 3000000 command-budget 3000000 "
    "lua-memory 4000000 proto-max-bulk-len 1200000 hash-max-listpack-entries 512 "
    "hash-max-listpack-value 64 set-max-intset-entries 512 zset-max-listpack-entries 128 "
    "zset-max-listpack-value 64 hll-sparse-max-bytes 3000 maxmemory-policy {d} "
    "notify-keyspace-events {n}{d} enabled-modules 31 search-timeout 20 "
    "search-max-search-results 1000000 search-min-prefix 2 search-query-memory 8000000;"
    "raft user default allchannels reset on nopass ~* &* +@all;"
    "raft user u0 allchannels reset on nopass ~* &* +@all -shutdown;"
    "raft user u1 resetchannels reset on nopass ~k? %R~k1* &c0 +@all -@{category}";

/* Small blocks make even short lists and streams span many of them. */
static const char block_sizes[] =
    "raft set list-max-listpack-size -2 stream-node-max-entries 100|"
    "raft set list-max-listpack-size {d} stream-node-max-entries 1{d}|"
    "raft set list-max-listpack-size -1 stream-node-max-entries {d}";

static const char compatibilities[] = "raft set redis-compatibility 0|"
                                      "raft set redis-compatibility 1 set-max-listpack-entries 128|"
                                      "raft set redis-compatibility 1 set-max-listpack-entries {d}";

/* Mostly with effects, and often with a feed. Commands also hit the feed that is named k1. */
static const char trackings[] = "raft effects on 0 1000|raft effects on 600000 100|"
                                "raft effects on 0 5000;raft feed create feed match * maxlen 20|"
                                "raft feed create k1 match k? maxlen 1{d} novalues|"
                                "raft feed drop k1|raft feed drop k1;raft feed drop feed|"
                                "raft feed drop k1;raft feed drop feed;raft effects off";

/* Policy 4 is allkeys-lru. */
static const char cache_setup[] = "raft set maxmemory-policy 4;"
                                  "raft effects on 0 5000;raft feed create feed match * maxlen 20";

/* A unit that has been sent in this step, and whose call under test has not run yet. */
struct sent {
    struct unit_plan plan;
    struct unit unit;
    const struct session *session; /* in the first cluster; NULL once the call has run */
    uint8_t db;
    bool sample_is_intact; /* after the last command that ran */
};

struct run {
    const struct run_options *options;
    struct run_report *report;
    struct command *rows; /* of the registry */
    struct command_family family;
    struct command_registry *registry;
    struct generator *generator;
    struct coverage *coverage;
    struct twins twins;
    struct shadow *shadow; /* of node 1; NULL while effects are off */
    struct mirror *mirror; /* of node 2 */
    uint64_t steps, followed_steps, cluster_steps;
    uint64_t evictions_awaited;  /* by writes to a cache with a feed and a shadow */
    uint64_t empty_bytes;        /* twins_data_bytes() at the start */
    uint64_t compared_documents; /* by index_checks_compare() */
    uint64_t random_units;
    uint32_t episode_sample;
    bool needs_setup;
    /* Of this step: */
    uint32_t node;
    struct sent sent[STEP_UNITS_MAX];
    uint32_t sent_count;
    uint64_t sent_bytes;
};

/* The observer and the row filter have no context. */
static struct run *current;

/* --- the rows --------------------------------------------------------------------------------- */

/* The server's rows. Those that a node writes on behalf of its clients (RAFT USER for ACL SETUSER)
 * are opened to clients, because the commands that produce them need a server. */
static void create_registry(struct run *run) {
    struct command_registry *original = command_registry_create();
    registry_fill(original);
    uint32_t count = command_registry_count(original);
    run->rows = memory_allocate(count * sizeof(struct command));
    for (uint32_t i = 0; i < count; i++) {
        run->rows[i] = *command_registry_at(original, i);
        run->rows[i].flags &= ~(uint64_t)COMMAND_SUBSTITUTE;
    }
    command_registry_destroy(original);
    run->family = (struct command_family){run->rows, count};
    run->registry = command_registry_create();
    command_registry_add(run->registry, &run->family);
}

/* All rows that use the replicated state, and the others as far as a replica has them. */
static bool runs_without_server(const struct command *command) {
    /* It succeeds only with the ID and offset of the replication stream. */
    if (strcmp(command->name, "raft|handover") == 0) return false;
    /* They change the protocol of their connection. The simulator and fuzz_rounds.c send them. */
    if (strncmp(command->name, "agent", 5) == 0) return false;
    return command->place == COMMAND_LOG || command->place == COMMAND_READ ||
           command_by_id(current->twins.boxes[0].registry, command->id) != NULL;
}

/* --- coverage --------------------------------------------------------------------------------- */

/* Whether the read-only command replies with this text; a null counts as the empty text. */
static bool replies_with(struct run *run, uint8_t db, const struct bytes *args, uint32_t count,
                         const char *text) {
    struct buffer out = {0};
    struct reply reply = {.out = &out, .protocol = 2};
    struct storages *storages = twins_storages(&run->twins, run->node);
    struct command_call call = {.command = command_lookup(run->registry, args, count),
                                .storages = storages,
                                .args = args,
                                .count = count,
                                .db = db,
                                .reply = &reply,
                                .now_ms = storages_now_ms(storages)};
    call.command->run(&call);
    outbox_take_back(storages_outbox(storages), call.letters);
    struct reply_value *value;
    size_t size;
    CHECK(parse_reply(buffer_bytes(&out), &value, &size) == REPLY_DONE);
    bool is_equal = bytes_equal(value->text, bytes_of_text(text));
    reply_value_destroy(value);
    buffer_clear(&out);
    return is_equal;
}

static bool is_intact(struct run *run, uint8_t db, uint32_t sample) {
    char name[KEY_SIZE];
    snprintf(name, sizeof(name), "k%u", sample);
    const struct bytes type[] = {BYTES("type"), bytes_of_text(name)};
    const struct bytes encoding[] = {BYTES("object"), BYTES("encoding"), bytes_of_text(name)};
    if (!replies_with(run, db, type, COUNT_OF(type), samples[sample].type)) return false;
    /* The samples' encodings have the names of Redis 7.0. */
    struct storages_settings *settings = storages_settings(twins_storages(&run->twins, run->node));
    int64_t compatibility = settings->redis_compatibility;
    settings->redis_compatibility = COMPATIBILITY_REDIS_7_0;
    bool is_same = replies_with(run, db, encoding, COUNT_OF(encoding), samples[sample].encoding);
    settings->redis_compatibility = compatibility;
    return is_same;
}

static uint32_t present_conditions(struct run *run, const struct session *session) {
    struct storages *storages = twins_storages(&run->twins, run->node);
    uint32_t conditions = 0;
    if (storages_has_view(storages)) conditions |= 1u << CONDITION_SNAPSHOT;
    if (waiters_count(storages_waiters(storages)) > 0) conditions |= 1u << CONDITION_BLOCKED;
    if (session->user != USER_DEFAULT) conditions |= 1u << CONDITION_USER;
    return conditions;
}

static bool is_call_under_test(const struct sent *sent, const struct replica_observed *observed) {
    return observed->command == sent->plan.command &&
           observed->in_script == (sent->plan.mode == UNIT_SCRIPT) &&
           words_hash_of(observed->args, observed->count) == sent->unit.call_hash;
}

/* The observer's clock counts work instead of time, so each command is reported with its work. */
static uint64_t work_clock(void) {
    struct run *run = current;
    return 1 + (run->sent_count == 0 ? 0 : work_done(twins_storages(&run->twins, run->node)));
}

static void check_work(const struct replica_observed *observed) {
    bool is_transaction = strcmp(observed->command->name, "exec") == 0;
    if (!is_transaction && observed->took_ns > command_work_max)
        fail("%s has done %llu units of work", observed->command->name,
             (unsigned long long)observed->took_ns);
}

/* A goal is met when the replica reports that the call ran, not when it is sent. The report comes
 * after the call, so the sample is inspected after each earlier command of the unit. */
static void on_ran(struct session *session, const struct replica_observed *observed) {
    struct run *run = current;
    if (!twins_is_first(&run->twins, session)) return;
    run->report->commands += !observed->in_script;
    run->report->script_calls += observed->in_script;
    check_work(observed);
    if (observed->in_script || observed->in_group) twins_defragment(&run->twins);
    for (uint32_t i = 0; i < run->sent_count; i++) {
        struct sent *sent = &run->sent[i];
        if (sent->session != session) continue;
        if (!is_call_under_test(sent, observed)) {
            sent->sample_is_intact = is_intact(run, sent->db, sent->plan.sample);
            return;
        }
        struct occasion occasion = {.plan = &sent->plan,
                                    .conditions = present_conditions(run, session),
                                    .on_sample = sent->unit.names_sample && sent->sample_is_intact,
                                    .succeeded = observed->errors == 0};
        coverage_note(run->coverage, &occasion);
        sent->session = NULL;
    }
}

static void on_error(struct session *session, const struct command *command) {
    (void)session;
    (void)command;
}

static const struct replica_observer observer = {work_clock, on_ran, on_error, on_error, NULL};

/* --- sending ---------------------------------------------------------------------------------- */

static void record(struct run *run, const char *label, struct bytes requests) {
    history_add(&run->report->history, label, requests);
    if (run->options->traces) history_print(&run->report->history, 1, stdout);
}

static bool is_in_step(const struct run *run, const struct twin_client *client) {
    for (uint32_t i = 0; i < run->sent_count; i++)
        if (client->sides[0] != NULL && run->sent[i].session == client->sides[0]->session)
            return true;
    return false;
}

/* An idle client of this node. Blocked and subscribed clients stay until their slot is drawn and
 * closed, which also tests disconnects in those states. */
static struct twin_client *find_client(struct run *run, uint32_t node) {
    for (;;) {
        struct twin_client *client =
            &run->twins.clients[generator_below(run->generator, TWIN_CLIENTS)];
        if (is_in_step(run, client)) continue;
        bool is_open = client->sides[0] != NULL, is_idle = is_open && twins_is_idle(client);
        if (is_idle && client->sides[0]->node == node) return client;
        if (is_open && !is_idle && !generator_one_in(run->generator, 12)) continue;
        twins_close(&run->twins, client);
        twins_open(&run->twins, client, node);
        return client;
    }
}

/* Releases the unit's requests. */
static void send_unit(struct run *run, struct twin_client *client, struct twin_session session,
                      struct unit *unit) {
    char label[HISTORY_LABEL_SIZE];
    snprintf(label, sizeof(label), "client %d on node %u, RESP%u, database %u, user %d:",
             (int)(client - run->twins.clients), client->sides[0]->node, session.protocol,
             session.db, (int)session.user);
    record(run, label, buffer_bytes(&unit->requests));
    client->is_of_node |= unit->is_of_node;
    twins_send(&run->twins, client, session, buffer_bytes(&unit->requests));
    buffer_clear(&unit->requests);
}

static uint32_t any_node(struct run *run) {
    return 1 + generator_below(run->generator, TWIN_NODES);
}

static struct twin_session choose_session(struct run *run, bool needs_user) {
    struct generator *generator = run->generator;
    struct twin_session session = {.protocol = (uint8_t)(2 + generator_below(generator, 2))};
    session.db = generator_one_in(generator, 12);
    if (!needs_user && !generator_one_in(generator, 3)) return session;
    const struct account *account =
        users_find(storages_users(twins_storages(&run->twins, run->node)),
                   bytes_of_text(generator_one_in(generator, 5) ? "u1" : "u0"));
    if (account != NULL) session.user = account->number;
    return session;
}

static struct twin_client *send_as_operator(struct run *run, struct unit *unit) {
    struct twin_client *client = find_client(run, any_node(run));
    send_unit(run, client, (struct twin_session){2, 0, USER_OPERATOR}, unit);
    return client;
}

/* Victims are named by position, so only the real chooser produces names that hit. */
static struct twin_client *send_eviction(struct run *run, uint64_t bytes) {
    struct eviction eviction = {0};
    struct buffer names = {0};
    eviction_choose(&eviction, twins_storages(&run->twins, any_node(run)), bytes, &names);
    struct words words = {0};
    template_words(run->generator, "raft evict", &words);
    words_add(&words, buffer_bytes(&names));
    struct unit unit = {0};
    words_write(&words, &unit.requests);
    words_clear(&words);
    buffer_clear(&names);
    eviction_clear(&eviction);
    return send_as_operator(run, &unit);
}

/* Does the work of a server's evictor. The eviction must overtake the writes that wait for it. */
static void make_room(struct run *run) {
    enum { ROUNDS_MAX = 1000, ROUND_US = 1000 };
    struct twins *twins = &run->twins;
    const struct twin_client *evictor = send_eviction(run, twins_surplus_bytes(twins));
    for (int round = 0; !twins_is_idle(evictor); round++) {
        if (storages_pause(twins_storages(twins, 1))->mode != PAUSE_NONE) break;
        if (round == ROUNDS_MAX) fail("an eviction waits behind deferred writes");
        twins_run(twins, ROUND_US);
    }
    twins_limit_memory(twins, 0, twins->overshoot_bytes);
    run->evictions_awaited += run->shadow != NULL && twins_storages(twins, 1)->feeds.count > 0;
}

static void finish_requests(struct run *run) {
    for (int attempts = 0; !twins_finish_requests(&run->twins); attempts++) {
        if (attempts == INTERVENTIONS_MAX) fail("neither CLIENT UNPAUSE nor eviction ends a wait");
        if (twins_surplus_bytes(&run->twins) > 0) make_room(run);
        if (storages_pause(twins_storages(&run->twins, 1))->mode == PAUSE_NONE) continue;
        struct unit unit = unit_of_template(run->generator, "client unpause");
        send_as_operator(run, &unit);
    }
}

static void set_up(struct run *run) {
    struct unit unit = unit_setup(run->generator, setup_commands);
    send_as_operator(run, &unit);
    unit = unit_of_template(run->generator, block_sizes);
    send_as_operator(run, &unit);
    finish_requests(run);
    run->needs_setup = false;
}

static void evict(struct run *run) {
    send_eviction(run, generator_below(run->generator, 2000));
    finish_requests(run);
}

static void block_client(struct run *run, uint32_t sample) {
    struct unit unit = unit_blocking(run->generator, sample);
    struct twin_session session = choose_session(run, false);
    struct twin_client *client = find_client(run, any_node(run));
    run->generator->client_id = client->sides[0]->session->id;
    send_unit(run, client, session, &unit);
    finish_requests(run);
}

/* --- steps ------------------------------------------------------------------------------------ */

/* An episode stays with one sample, so that changes to it accumulate. Many begin with a large
 * sample and a snapshot. */
static struct unit_plan next_random_plan(struct run *run, uint32_t *conditions) {
    struct generator *generator = run->generator;
    uint64_t position = run->random_units++ % EPISODE_UNITS;
    if (position == 0) run->episode_sample = generator_below(generator, sample_count);
    if (position == STEP_UNITS_MAX) *conditions |= 1u << CONDITION_SNAPSHOT;
    struct unit_plan plan = position > 0 && generator_one_in(generator, 4)
                                ? unit_plan_random(generator, NULL)
                                : unit_plan_for_sample(generator, run->episode_sample);
    plan.rebuilds = position == 0 || (!is_intact(run, 0, plan.sample) && plan.rebuilds);
    plan.is_large = generator_one_in(generator, position == 0 ? 2 : 10);
    if (plan.prelude == PRELUDE_OVERWRITE && generator_one_in(generator, 2))
        plan.prelude = PRELUDE_NONE;
    plan.is_greedy = generator_one_in(generator, 40);
    return plan;
}

static bool next_plan(struct run *run, struct unit_plan *plan, uint32_t *conditions) {
    if (coverage_next(run->coverage, plan, conditions)) return true;
    if (run->random_units == run->options->random_units) return false;
    *conditions = 0;
    *plan = next_random_plan(run, conditions);
    return true;
}

static void prepare(struct run *run, const struct unit_plan *plan, uint32_t conditions) {
    struct storages *storages = twins_storages(&run->twins, run->node);
    bool lacks_blocked =
        (conditions & 1u << CONDITION_BLOCKED) && waiters_count(storages_waiters(storages)) == 0;
    if (lacks_blocked || generator_one_in(run->generator, 12)) block_client(run, plan->sample);
    if ((conditions & 1u << CONDITION_SNAPSHOT) || generator_one_in(run->generator, 40))
        twins_begin_snapshot(&run->twins, run->node);
}

static void send_plan(struct run *run, const struct unit_plan *plan, uint32_t conditions) {
    struct twin_client *client = find_client(run, run->node);
    const struct session *session = client->sides[0]->session;
    struct twin_session selected = choose_session(run, conditions & 1u << CONDITION_USER);
    struct sent *sent = &run->sent[run->sent_count++];
    *sent = (struct sent){*plan, unit_generate(run->generator, plan), session, selected.db};
    run->needs_setup |= sent->unit.changes_setup;
    run->report->units++;
    run->sent_bytes += sent->unit.requests.size;
    send_unit(run, client, selected, &sent->unit);
    if (coverage_can_run(plan->command, plan->mode)) return;
    struct occasion refusal = {.plan = plan, .conditions = present_conditions(run, session)};
    coverage_note(run->coverage, &refusal);
}

static void send_plans(struct run *run, const struct unit_plan *plans, const uint32_t *conditions,
                       uint32_t count) {
    run->sent_bytes = 0;
    for (uint32_t i = 0; i < count; i++)
        send_plan(run, &plans[i], conditions[i]);
    finish_requests(run);
    run->sent_count = 0;
}

static int64_t estimated_growth(struct run *run) {
    return storages_meter(twins_storages(&run->twins, 1))->growth;
}

/* The limit rests on estimates; this checks it against the bytes that are really allocated. Data
 * that arrives in the requests is allowed on top, with the overhead of small elements. A script
 * that has written may exceed the overshoot, so its batch is compared with the estimate alone. */
static void send_under_maxmemory(struct run *run, const struct unit_plan *plans,
                                 const uint32_t *conditions, uint32_t count) {
    enum { OVERSHOOT = 128 << 10, GRACE = 512 << 10, ESTIMATE_FACTOR = 2, REQUEST_FACTOR = 16 };
    int64_t room = ((int64_t)1 << generator_below(run->generator, 17)) - 100;
    char label[HISTORY_LABEL_SIZE];
    snprintf(label, sizeof(label), "this batch has %lld bytes left below maxmemory",
             (long long)room);
    record(run, label, (struct bytes){0});
    twins_synchronize(&run->twins);
    int64_t before = (int64_t)twins_data_bytes(&run->twins, run->node);
    int64_t estimate_before = estimated_growth(run);
    twins_limit_memory(&run->twins, room, OVERSHOOT);
    send_plans(run, plans, conditions, count);
    int64_t limit = room + OVERSHOOT, estimate = estimated_growth(run) - estimate_before;
    for (uint32_t i = 0; i < count; i++)
        if (plans[i].mode == UNIT_SCRIPT && estimate > limit) limit = estimate;
    twins_unlimit_memory(&run->twins);
    int64_t grown = (int64_t)twins_data_bytes(&run->twins, run->node) - before;
    int64_t allowed = ESTIMATE_FACTOR * (limit + GRACE) + REQUEST_FACTOR * (int64_t)run->sent_bytes;
    if (grown > allowed)
        fail("the data has grown by %lld bytes under maxmemory; the limit is %lld",
             (long long)grown, (long long)allowed);
}

/* Likewise without maxmemory, on nodes that are about to be exhausted. A unit that has started may
 * add 1 MB. */
static void send_to_full_members(struct run *run, const struct unit_plan *plans,
                                 const uint32_t *conditions, uint32_t count) {
    enum { GRACE = 3 << 19, ESTIMATE_FACTOR = 2, REQUEST_FACTOR = 16 };
    int64_t room = ((int64_t)1 << generator_below(run->generator, 17)) - 100;
    bool is_full = generator_one_in(run->generator, 2);
    char label[HISTORY_LABEL_SIZE];
    snprintf(label, sizeof(label), "this batch has %lld bytes left until %s", (long long)room,
             is_full ? "exhausted" : "full");
    record(run, label, (struct bytes){0});
    twins_synchronize(&run->twins);
    int64_t before = (int64_t)twins_data_bytes(&run->twins, run->node);
    twins_fill_members(&run->twins, is_full ? MEMORY_EXHAUSTED : MEMORY_FULL, room);
    send_plans(run, plans, conditions, count);
    twins_unlimit_memory(&run->twins);
    twins_run(&run->twins, 1000);
    twins_synchronize(&run->twins);
    int64_t grown = (int64_t)twins_data_bytes(&run->twins, run->node) - before;
    if (is_full &&
        grown > ESTIMATE_FACTOR * (room + GRACE) + REQUEST_FACTOR * (int64_t)run->sent_bytes)
        fail("the data has grown by %lld bytes on a full node", (long long)grown);
}

/* Generated commands also turn effects off, and restarts end a node's backlog. */
static void follow_effects(struct run *run) {
    struct storages *leader = twins_storages(&run->twins, 1);
    if (run->shadow != NULL && shadow_can_follow(run->shadow, leader)) {
        const char *failure = shadow_follow(run->shadow, leader);
        if (failure != NULL) fail("%s", failure);
        return;
    }
    shadow_destroy(run->shadow);
    run->shadow =
        storages_effects_state(leader)->is_on ? shadow_create(run->registry, leader) : NULL;
}

static void compare_mirror(struct run *run) {
    const char *failure = mirror_compare(run->mirror, twins_storages(&run->twins, 2));
    if (failure != NULL) fail("%s", failure);
}

/* A full cache with a feed and a replica. Whatever the units add has to be evicted. */
static void send_to_cache(struct run *run, const struct unit_plan *plans,
                          const uint32_t *conditions, uint32_t count) {
    enum { OVERSHOOT = 128 << 10 };
    struct unit unit = unit_of_template(run->generator, cache_setup);
    send_as_operator(run, &unit);
    finish_requests(run);
    twins_synchronize(&run->twins);
    follow_effects(run);
    record(run, "this batch goes to a full cache", (struct bytes){0});
    run->twins.is_cache = true;
    twins_limit_memory(&run->twins, generator_below(run->generator, 100), OVERSHOOT);
    send_plans(run, plans, conditions, count);
    unit = unit_of_template(run->generator, "set cached 1;set cached 22;del cached");
    send_unit(run, find_client(run, any_node(run)), (struct twin_session){2, 0, USER_DEFAULT},
              &unit);
    finish_requests(run);
    run->twins.is_cache = false;
    twins_unlimit_memory(&run->twins);
}

/* False if there was nothing left to send. */
static bool step(struct run *run) {
    struct unit_plan plans[STEP_UNITS_MAX];
    uint32_t conditions[STEP_UNITS_MAX], count = 0;
    uint32_t wanted = 1 + generator_below(run->generator, STEP_UNITS_MAX);
    run->node = run->twins.snapshot.node != 0 && !generator_one_in(run->generator, 4)
                    ? run->twins.snapshot.node
                    : any_node(run);
    run->generator->wall_ms = (int64_t)replica_box_moment(&run->twins.boxes[0], run->node).wall_ms;
    for (; count < wanted && next_plan(run, &plans[count], &conditions[count]); count++)
        prepare(run, &plans[count], conditions[count]);
    if (count > 0 && count < STEP_UNITS_MAX && generator_one_in(run->generator, 4)) {
        /* Queries have far more cases than their share of the rows covers. */
        const struct bytes name =
            generator_one_in(run->generator, 3) ? BYTES("ft.aggregate") : BYTES("ft.search");
        plans[count] = unit_plan_random(run->generator, command_lookup(run->registry, &name, 1));
        conditions[count++] = 0;
    }
    bool is_greedy = false;
    for (uint32_t i = 0; i < count; i++)
        is_greedy |= plans[i].is_greedy;
    if (run->random_units > 0 && generator_one_in(run->generator, 6))
        send_to_cache(run, plans, conditions, count);
    else if (run->random_units > 0 && generator_one_in(run->generator, is_greedy ? 3 : 8))
        send_to_full_members(run, plans, conditions, count);
    else if (generator_one_in(run->generator, is_greedy ? 2 : 8))
        send_under_maxmemory(run, plans, conditions, count);
    else
        send_plans(run, plans, conditions, count);
    return count > 0;
}

static void finish_snapshot(struct run *run) {
    if (run->twins.snapshot.node == 0) return;
    while (!twins_continue_snapshot(&run->twins, 1 << 20))
        continue;
    run->report->snapshots++;
}

static uint64_t key_count(struct run *run) {
    uint64_t count = 0;
    for (unsigned db = 0; db < STORAGES_DATABASES_DEFAULT; db++)
        count += storages_db_size(twins_storages(&run->twins, run->node), (uint8_t)db);
    return count;
}

/* After FLUSHALL only the feeds are left, each with an entry for every database. Cluster mode also
 * keeps a count for each slot. */
static void expect_baseline(struct run *run) {
    enum { ROUNDS_MAX = 1000, ROUND_US = 1000, REST_BYTES = 64 << 10 };
    twins_synchronize(&run->twins);
    for (uint32_t node = 1; node <= TWIN_NODES; node++) {
        for (int round = 0; storages_garbage(twins_storages(&run->twins, node)) > 0; round++) {
            if (round == ROUNDS_MAX) fail("node %u does not free the flushed keys", node);
            twins_run(&run->twins, ROUND_US);
        }
        index_checks_await_release(&run->twins, node);
        uint64_t bytes = twins_data_bytes(&run->twins, node);
        bool counts_slots = twins_storages(&run->twins, node)->slot_index != NULL;
        if (counts_slots) bytes -= SLOT_COUNT * sizeof(uint32_t);
        if (bytes > run->empty_bytes + REST_BYTES)
            fail("node %u has %llu bytes of data after FLUSHALL", node, (unsigned long long)bytes);
    }
}

/* Greedy units leave many keys behind, which would slow down every comparison. */
static void flush_keys(struct run *run) {
    twins_compare_states(&run->twins);
    struct unit unit = unit_of_template(run->generator, "flushall");
    send_as_operator(run, &unit);
    finish_requests(run);
    expect_baseline(run);
}

static void switch_compatibility(struct run *run) {
    struct unit unit = unit_of_template(run->generator, compatibilities);
    send_as_operator(run, &unit);
    finish_requests(run);
}

static void switch_tracking(struct run *run) {
    struct unit unit = unit_of_template(run->generator, trackings);
    send_as_operator(run, &unit);
    finish_requests(run);
}

/* Flushes and generated commands drop them. Most steps should have them, but not all. */
static void restore_indexes(struct run *run) {
    const struct storages *storages = twins_storages(&run->twins, 1);
    if (schemas_find(storages, BYTES("h")) != NULL && schemas_find(storages, BYTES("j")) != NULL)
        return;
    struct unit unit = unit_of_template(run->generator, search_indexes);
    send_as_operator(run, &unit);
    finish_requests(run);
}

static void compare_nodes(struct run *run) {
    twins_compare_states(&run->twins);
    run->compared_documents += index_checks_compare(&run->twins, run->registry);
}

static bool is_in_cluster_mode(struct run *run) {
    return storages_settings(twins_storages(&run->twins, 1))->cluster_enabled != 0;
}

/* The mode refuses most calls with several keys, so it is on only after the coverage goals have
 * been met, in every third episode. Feeds of the other databases would keep it off. */
static void switch_cluster_mode(struct run *run) {
    struct storages *storages = twins_storages(&run->twins, 1);
    bool is_on = is_in_cluster_mode(run), is_wanted = run->random_units / EPISODE_UNITS % 3 == 1;
    for (uint32_t i = 0; is_on && i < storages->feeds.count; i++)
        if (storages->feeds.at[i].db != 0) fail("cluster mode has a feed in another database");
    run->cluster_steps += is_on;
    if (is_on == is_wanted) return;
    for (uint32_t i = storages->feeds.count; is_wanted && i-- > 0;) {
        const struct feed *feed = &storages->feeds.at[i];
        if (feed->db == 0) continue;
        struct words words = {0};
        struct unit drop = {0};
        template_words(run->generator, "raft feed drop", &words);
        words_add(&words, buffer_bytes(&feed->key));
        words_write(&words, &drop.requests);
        words_clear(&words);
        send_unit(run, find_client(run, 1), (struct twin_session){2, feed->db, USER_OPERATOR},
                  &drop);
        finish_requests(run);
    }
    struct unit unit = unit_of_template(run->generator, is_wanted ? "raft set cluster-enabled 2"
                                                                  : "raft set cluster-enabled 0");
    send_as_operator(run, &unit);
    finish_requests(run);
}

static void between_steps(struct run *run) {
    struct generator *generator = run->generator;
    follow_effects(run);
    if (generator_one_in(generator, run->shadow == NULL ? 4 : 30)) switch_tracking(run);
    if (run->needs_setup && generator_one_in(generator, 6)) set_up(run);
    if (generator_one_in(generator, 40)) twins_run(&run->twins, generator_below(generator, 500000));
    if (key_count(run) > KEYS_MAX) flush_keys(run);
    if (generator_one_in(generator, 40)) evict(run);
    if (generator_one_in(generator, 60)) switch_compatibility(run);
    switch_cluster_mode(run);
    if (generator_one_in(generator, 4)) restore_indexes(run);
    if (generator_one_in(generator, 16)) compare_nodes(run);
    size_t bytes = (size_t)1 << generator_below(generator, 12);
    run->report->snapshots += twins_continue_snapshot(&run->twins, bytes);
    if (generator_one_in(generator, 30)) finish_snapshot(run);
    if (run->twins.snapshot.node == 0 && generator_one_in(generator, 50)) {
        uint32_t node = any_node(run);
        record(run, node == 1 ? "node 1 restarts" : "node 2 restarts", (struct bytes){0});
        twins_restart(&run->twins, node);
        if (node == 2) mirror_attach(run->mirror, twins_storages(&run->twins, 2));
        run->report->restarts++;
    }
}

static bool limited_step(struct run *run) {
    limits_begin(step_limits);
    follow_effects(run);
    bool has_sent = step(run);
    compare_mirror(run);
    run->steps++;
    run->followed_steps +=
        run->shadow != NULL && shadow_can_follow(run->shadow, twins_storages(&run->twins, 1));
    between_steps(run);
    struct usage used = limits_end(), *largest = &run->report->largest;
    if (used.bytes > largest->bytes) largest->bytes = used.bytes;
    if (used.cpu_us > largest->cpu_us) largest->cpu_us = used.cpu_us;
    if (run->options->traces)
        printf("step: %llu bytes, %llu us\n", (unsigned long long)used.bytes,
               (unsigned long long)used.cpu_us);
    return has_sent;
}

void run_seed(const struct run_options *options, struct run_report *report) {
    struct run *run = current = memory_allocate_zeroed(sizeof(*run));
    run->options = options;
    run->report = report;
    create_registry(run);
    run->twins.prints_replies = options->traces;
    twins_start(&run->twins, run->registry, &observer, options->seed);
    run->mirror = mirror_create();
    mirror_attach(run->mirror, twins_storages(&run->twins, 2));
    run->generator = generator_create(run->registry, options->seed, runs_without_server);
    run->coverage = coverage_create(run->generator);
    report->goals = coverage_goal_count(run->coverage);
    set_up(run);
    run->empty_bytes = twins_data_bytes(&run->twins, 1);
    while (limited_step(run))
        continue;
    finish_snapshot(run);
    flush_keys(run);
    uint32_t missing = coverage_print_missing(run->coverage, stderr);
    if (missing > 0) fail("%u coverage goals were not met", missing);

    if (run->followed_steps < run->steps / 2) fail("the shadow has checked too few steps");
    if (run->random_units >= 5 * EPISODE_UNITS && run->cluster_steps == 0)
        fail("no step has run in cluster mode");
    if (run->random_units >= 5 * EPISODE_UNITS && run->evictions_awaited == 0)
        fail("no write has waited for eviction");
    if (run->compared_documents == 0) fail("no compared search index has had a document");
    shadow_destroy(run->shadow);
    twins_stop(&run->twins);
    mirror_destroy(run->mirror);
    coverage_destroy(run->coverage);
    generator_destroy(run->generator);
    command_registry_destroy(run->registry);
    memory_release(run->rows);
    memory_release(run);
}
