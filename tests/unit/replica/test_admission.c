/* test_admission.c: which reply a command gets when two reasons stand against it. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "src/replica/session/driver_checks.h"
#include "src/replica/state/replica_internal.h"
#include "storages/core/command/restrictions.h"
#include "storages/core/keyspace/storages.h"
#include "tests/unit/fixtures/replica_box.h"

static struct replica_box box;
static struct replica *replica;
static struct box_client *admin, *client;
static bool is_out_of_memory;
static const char *probe_name, *probe_keys;

static struct verdict admit(struct session *session, const struct command *command) {
    if (!session->authenticated) return verdict_refuse(REASON_NO_LOGIN, "NOAUTH log in");
    if (is_out_of_memory && (command->flags & COMMAND_DENYOOM) != 0)
        return verdict_refuse(REASON_OUT_OF_MEMORY, "OOM no room");
    return verdict_run();
}

static void configure(struct replica_config *config) {
    config->admit = admit;
}

static void run_probe(struct command_call *call) {
    reply_simple(call->reply, "RAN");
}

#define PROBE                                                                                      \
    .run = run_probe, .arity = 3, .place = COMMAND_LOG, .effect = EFFECT_NONE,                     \
    .flags = COMMAND_WRITE | COMMAND_DENYOOM, .keys = {.first = 1, .last = 2, .step = 1},          \
    .key_flags = "RW update", .categories = "write"

static const struct command rows[] = {
    {.id = 990, .name = "probe", PROBE},
    {.id = 991, .name = "newer", PROBE, .level = LEVEL_NEWEST + 1},
    {.id = 992, .name = "client", .arity = -2, .place = COMMAND_SESSION},
    {.id = 993,
     .name = "client|pause",
     .run = pause_run,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE},
};
static const struct command_family family = {rows, COUNT_OF(rows)};

static void exchange(struct box_client *sender, const char *request, const char *expected) {
    box_client_send(&box, sender, request);
    cr_assert(box_client_expect(&box, sender, expected), "%s", request);
}

static void begin(void) {
    is_out_of_memory = false;
    probe_name = "PROBE";
    probe_keys = "a b";
    replica_box_init(&box, 1);
    box.configure = configure;
    command_registry_add(box.registry, &family);
    replica = box.replicas[replica_box_start(&box)];
    admin = replica_box_client(&box, 1);
    client = replica_box_client(&box, 1);
}

static void set_source_phase(enum source_phase phase) {
    struct source_state *source = (void *)(uintptr_t)storages_source(replica->storages);
    source->phase = phase;
}

static void end(void) {
    replica->is_unloaded = replica->config.is_witness = false;
    set_source_phase(SOURCE_NONE);
    box_client_close(&box, admin);
    box_client_close(&box, client);
    replica_box_clear(&box);
}

/* --- reasons ---------------------------------------------------------------------------------- */

static void omit_argument(void) {
    probe_keys = "a";
}

static void deny_keys(void) {
    exchange(admin, "RAFT USER default allchannels resetkeys\r\n", "+OK\r\n");
}

static void log_out(void) {
    client->session->authenticated = false;
}

static void exhaust_memory(void) {
    is_out_of_memory = true;
}

static void subscribe(void) {
    exchange(client, "SUBSCRIBE c\r\n", "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n");
}

static void become_witness(void) {
    replica->config.is_witness = true;
}

static void unload(void) {
    replica->is_unloaded = true;
}

static void make_login_provisional(void) {
    client->session->login_barrier = UINT64_MAX;
}

static void time_out_login(void) {
    make_login_provisional();
    replica->config.unsealed_wait_us = 0;
}

static void follow_source(void) {
    set_source_phase(SOURCE_STREAMING);
}

static void fence(void) {
    storages_settings(replica->storages)->min_replicas_to_write = 99;
}

static void use_newer_command(void) {
    probe_name = "NEWER";
}

static void enable_cluster_mode(void) {
    exchange(admin, "RAFT SET cluster-enabled 1\r\n", "+OK\r\n");
}

static void pause_writes(void) {
    exchange(admin, "CLIENT PAUSE 100000 WRITE\r\n", "+OK\r\n");
}

static void measure_small_process(void *driver, struct replica_process *process) {
    (void)driver;
    *process = (struct replica_process){.process_bytes = 16 << 20, .capacity = 8 << 20};
}

static void queue_large_command(void) {
    enum { KEY_BYTES = 5 << 20 };
    struct buffer request = {0};
    buffer_append_format(&request, "*3\r\n$5\r\nPROBE\r\n$1\r\na\r\n$%d\r\n{a}%*s\r\n", KEY_BYTES,
                         KEY_BYTES - 3, "");
    buffer_append_byte(&request, '\0');
    exchange(client, request.data, "+QUEUED\r\n");
    buffer_clear(&request);
    replica->config.measure_process = measure_small_process;
}

static void fill_pipeline(void) {
    replica->config.inflight_bytes_max = 0;
}

/* Reasons are set up in this order, so that none prevents another. */
enum stage { THROUGH_LOG, LAST_THROUGH_LOG, DIRECTLY, STAGES };

struct reason {
    const char *name;
    void (*set_up)(void);
    enum stage stage;
    const char *reply; /* its beginning, or WAITS */
};

#define WAITS ""
#define ABORTED "-EXECABORT Transaction discarded because of: "

/* In each table, a reason wins over all those below it. */
static const struct reason command_reasons[] = {
    {"arity", omit_argument, DIRECTLY, "-ERR wrong number of arguments"},
    {"no login", log_out, DIRECTLY, "-NOAUTH "},
    {"ACL", deny_keys, THROUGH_LOG, "-NOPERM "},
    {"maxmemory", exhaust_memory, DIRECTLY, "-OOM "},
    {"subscribed", subscribe, THROUGH_LOG, "-ERR Can't execute '"},
    {"witness", become_witness, DIRECTLY, "-CLUSTERDOWN this node is a witness"},
    {"loading", unload, DIRECTLY, "-LOADING "},
    {"login timed out", time_out_login, DIRECTLY, "-CLUSTERDOWN no leader"},
    {"provisional login", make_login_provisional, DIRECTLY, WAITS},
    {"source", follow_source, DIRECTLY, "-READONLY "},
    {"restriction", fence, DIRECTLY, "-NOREPLICAS "},
    {"feature level", use_newer_command, DIRECTLY, "-ERR 'newer' is not known to all nodes"},
    {"slots", enable_cluster_mode, THROUGH_LOG, "-CROSSSLOT "},
    {"pause", pause_writes, LAST_THROUGH_LOG, WAITS},
};

/* These arise after the command was queued. Cluster clients must see CROSSSLOT as it is. */
static const struct reason exec_reasons[] = {
    {"no login", log_out, DIRECTLY, ABORTED "NOAUTH "},
    {"login timed out", time_out_login, DIRECTLY, ABORTED "CLUSTERDOWN no leader"},
    {"provisional login", make_login_provisional, DIRECTLY, WAITS},
    {"slots", enable_cluster_mode, THROUGH_LOG, "-CROSSSLOT "},
    {"maxmemory", exhaust_memory, DIRECTLY, ABORTED "OOM "},
    {"loading", unload, DIRECTLY, ABORTED "LOADING "},
    {"restriction", fence, DIRECTLY, ABORTED "NOREPLICAS "},
    {"pause", pause_writes, LAST_THROUGH_LOG, WAITS},
    {"size", queue_large_command, THROUGH_LOG,
     ABORTED "OOM command not allowed when its arguments"},
};

/* A full node answers only those refusals that it can decide without the command's arguments. */
static const struct reason full_node = {"full node", fill_pipeline, DIRECTLY, WAITS};
static const char *const answered_when_full[] = {"arity", "no login", "maxmemory", "witness",
                                                 "loading"};

/* --- pairs ------------------------------------------------------------------------------------ */

/* No time passes, because a node does not survive in some of these states. */
static struct bytes immediate_reply(const char *request) {
    size_t size = strlen(request), room = size;
    memcpy(session_input_room(client->session, &room), request, size);
    replica_client_received(replica, client->session, size, replica_box_moment(&box, 1));
    cr_expect_eq(client->session->queue.count, 0, "%s was accepted", request);
    return buffer_bytes(&client->session->output);
}

static void expect_winner(const struct reason *winner, const struct reason *loser, bool is_exec) {
    begin();
    if (is_exec) exchange(client, "MULTI\r\nPROBE a b\r\n", "+OK\r\n+QUEUED\r\n");
    for (enum stage stage = 0; stage < STAGES; stage++) {
        if (winner->stage == stage) winner->set_up();
        if (loser->stage == stage && loser != winner) loser->set_up();
    }
    char request[32];
    (void)snprintf(request, sizeof(request), "%s %s\r\n", probe_name, probe_keys);
    struct bytes reply = immediate_reply(is_exec ? "EXEC\r\n" : request);
    struct bytes expected = bytes_of_text(winner->reply);
    bool matches = expected.size == 0 ? reply.size == 0
                                      : bytes_equal(bytes_slice(reply, 0, expected.size), expected);
    cr_expect(matches, "%s against %s: %.*s", winner->name, loser->name, (int)reply.size,
              reply.size == 0 ? "" : reply.data);
    end();
}

static void expect_order(const struct reason *reasons, size_t count, bool is_exec) {
    for (size_t winner = 0; winner < count; winner++)
        for (size_t loser = winner; loser < count; loser++)
            expect_winner(&reasons[winner], &reasons[loser], is_exec);
}

Test(admission, a_command_runs_if_nothing_stands_against_it, .init = begin, .fini = end) {
    exchange(client, "PROBE a b\r\n", "+RAN\r\n");
    exchange(client, "MULTI\r\nPROBE a b\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n+RAN\r\n");
}

Test(admission, restricted_writes_are_refused_in_scripts_too, .init = begin, .fini = end) {
    static const char *const catches =
        "EVAL \"return redis.pcall('SET', 'k', 1).err and 1 or 0\" 0\r\n";
    fence();
    exchange(client, "SET k 1\r\n", "-" REPLY_NO_REPLICAS "\r\n");
    exchange(client, "EVAL \"#!lua\\nreturn 1\" 0\r\n", "-" REPLY_NO_REPLICAS "\r\n");
    exchange(client, "PUBLISH c 1\r\nSET k 1\r\n", ":0\r\n-" REPLY_NO_REPLICAS "\r\n");
    exchange(client, catches, ":1\r\n");
    exchange(client, "EXISTS k\r\n", ":0\r\n");
    replica_set_redis_replicas(replica, 99);
    exchange(client, catches, ":0\r\n");
    exchange(client, "EXISTS k\r\n", ":1\r\n");
}

Test(admission, a_promoted_node_refuses_writes_in_scripts_too, .init = begin, .fini = end) {
    static const char *const catches = "EVAL \"return redis.pcall('SET', 'k', 1)\" 0\r\n";
    replica_restrict(replica, RESTRICT_FLUSHES | RESTRICT_PROMOTED, true);
    exchange(client, catches, "-" REPLY_PROMOTED REPLY_ANY_MEMBER "\r\n");
    fence();
    exchange(client, catches, "-" REPLY_NO_REPLICAS "\r\n");
    replica_set_redis_replicas(replica, REPLICAS_NOT_COUNTED);
    replica_restrict(replica, RESTRICT_PROMOTED, false);
    exchange(client, catches, "+OK\r\n");
}

Test(admission, a_refused_flush_names_the_remedy, .init = begin, .fini = end) {
    const struct member *self = &replica_members(replica)->at[0];
    char expected[600];
    snprintf(expected, sizeof(expected), "-" REPLY_NOT_DETACHED " %s %u\r\n", self->host,
             self->port);
    replica_restrict(replica, RESTRICT_FLUSHES, true);
    exchange(client, "FLUSHDB\r\n", expected);
    exchange(client, "SET k 1\r\n", "+OK\r\n");
    struct raft *raft = replica->raft;
    replica->raft = NULL; /* as while it reads its log again */
    struct verdict verdict = check_restricted_command(
        replica, client->session, &(struct command){.name = "flushall"}, (struct bytes){0});
    replica->raft = raft;
    cr_expect_str_eq(verdict.text, REPLY_NOT_DETACHED " with the address of any member");
}

Test(admission, the_earlier_of_two_reasons_decides_a_command) {
    expect_order(command_reasons, COUNT_OF(command_reasons), false);
}

Test(admission, the_earlier_of_two_reasons_decides_a_transaction) {
    expect_order(exec_reasons, COUNT_OF(exec_reasons), true);
}

Test(admission, a_full_node_delays_some_refusals) {
    for (size_t i = 0; i < COUNT_OF(command_reasons); i++) {
        const struct reason *reason = &command_reasons[i];
        bool is_answered = false;
        for (size_t k = 0; k < COUNT_OF(answered_when_full); k++)
            is_answered |= strcmp(reason->name, answered_when_full[k]) == 0;
        expect_winner(is_answered ? reason : &full_node, is_answered ? &full_node : reason, false);
    }
}
