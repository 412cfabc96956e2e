/* test_level.c: a command that came with a level, on nodes of which some do not know it yet. */
#include <criterion/criterion.h>

#include "src/replica/state/replica_internal.h"
#include "storages/core/acl/users.h"
#include "storages/core/keyspace/storages.h"
#include "tests/unit/fixtures/replica_box.h"

enum { SECOND = 1000 * 1000 };

static void run_newer(struct command_call *call) {
    reply_bulk(call->reply, call->args[1]);
}

static void run_telling(struct command_call *call);

/* As rows of some later version have it; no id of a real one is near. */
static const struct command newer_commands[] = {
    {.id = 998,
     .name = "telling",
     .run = run_telling,
     .arity = 2,
     .place = COMMAND_SESSION,
     .flags = COMMAND_LOADING,
     .level = LEVEL_NEWEST},
    {.id = 999,
     .name = "newer",
     .run = run_newer,
     .arity = 2,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE,
     .level = LEVEL_NEWEST},
};
static const struct command_family newer_family = {newer_commands, COUNT_OF(newer_commands)};

static void run_telling(struct command_call *call) {
    call->instead = &newer_commands[1];
    call->instead_args = call->args;
    call->instead_count = call->count;
}

static struct replica_box box;

static void end(void) {
    replica_box_clear(&box);
}

/* Nodes 1 and 2 are new, 3 is old. */
static void begin(void) {
    replica_box_init(&box, 3);
    command_registry_add(box.registry, &newer_family);
    box.protocol = LEVEL_RELEASED;
    replica_box_start(&box);
    box.protocol = LEVEL_NEWEST;
    for (uint32_t node = 1; node <= 2; node++) {
        replica_box_kill(&box, node);
        replica_box_boot(&box, node);
        replica_peer_speaks(box.replicas[node], 3, LEVEL_RELEASED);
        cr_assert(replica_box_settle(&box));
    }
    replica_peer_speaks(box.replicas[1], 2, LEVEL_NEWEST);
}

static void upgrade_last(void) {
    replica_box_kill(&box, 3);
    cr_assert(replica_box_settle(&box));
    replica_box_boot(&box, 3);
}

static void expect(uint32_t node, const char *request, const char *reply) {
    struct box_client *client = replica_box_client(&box, node);
    box_client_send(&box, client, request);
    cr_expect(box_client_expect(&box, client, reply), "node %u: %s", node, request);
    box_client_close(&box, client);
}

/* The old one would stop at that entry; two of them would stop the cluster. */
Test(level, a_newer_command_is_refused_until_all_nodes_know_it, .init = begin, .fini = end) {
    for (uint32_t node = 1; node <= 2; node++) {
        expect(node, "NEWER x\r\nSET key value\r\n",
               "-ERR 'newer' is not known to all nodes: node 3 (box:7003) runs an older version; "
               "upgrade it first\r\n+OK\r\n");
        expect(node, "MULTI\r\nNEWER x\r\nEXEC\r\n",
               "+OK\r\n-ERR 'newer' is not known to all nodes: node 3 (box:7003) runs an older "
               "version; upgrade it first\r\n-EXECABORT Transaction discarded because of previous "
               "errors.\r\n");
    }
    upgrade_last();
    cr_assert(replica_box_settle(&box));
    for (uint32_t node = 1; node <= 3; node++)
        expect(node, "NEWER x\r\nMULTI\r\nNEWER y\r\nEXEC\r\n",
               "$1\r\nx\r\n+OK\r\n+QUEUED\r\n*1\r\n$1\r\ny\r\n");
}

/* An older node would take a transaction with this command for a corrupt entry. */
Test(level, a_newer_argument_is_refused_until_all_nodes_know_it, .init = begin, .fini = end) {
    const char *request = "MULTI\r\nZRANK z a WITHSCORE\r\nEXEC\r\n";
    expect(1, request,
           "+OK\r\n-ERR wrong number of arguments for 'zrank' command\r\n"
           "-EXECABORT Transaction discarded because of previous errors.\r\n");
    upgrade_last();
    cr_assert(replica_box_settle(&box));
    expect(1, request, "+OK\r\n+QUEUED\r\n*1\r\n*-1\r\n");
}

Test(level, over_a_million_arguments_wait_for_all_nodes, .init = begin, .fini = end) {
    enum { KEYS = 1024 * 1024 };
    struct buffer request = {0};
    buffer_append_format(&request, "*%d\r\n$3\r\nDEL\r\n", KEYS + 1);
    for (int i = 0; i < KEYS; i++)
        buffer_append_bytes(&request, BYTES("$0\r\n\r\n"));
    buffer_append_byte(&request, 0);
    expect(1, request.data,
           "-ERR 'del' with so many arguments is not known to all nodes: node 3 (box:7003) runs an "
           "older version; upgrade it first\r\n");
    upgrade_last();
    cr_assert(replica_box_settle(&box));
    expect(1, request.data, ":0\r\n");
    buffer_clear(&request);
}

/* What may run while the log is read may bring an entry as well: the level decides about that. */
Test(level, a_newer_command_waits_while_the_log_is_read, .init = begin, .fini = end) {
    replica_box_kill(&box, 1);
    replica_box_boot(&box, 1);
    replica_peer_speaks(box.replicas[1], 3, LEVEL_RELEASED);
    replica_peer_speaks(box.replicas[1], 2, LEVEL_NEWEST);
    expect(1, "TELLING x\r\n",
           "-ERR 'telling' is not known to all nodes: node 3 (box:7003) runs an older version; "
           "upgrade it first\r\n");
}

/* Nobody is in the way, but the leader has not said so yet: no error for a moment's sake. */
Test(level, a_newer_command_waits_for_the_leaders_word, .init = begin, .fini = end) {
    upgrade_last();
    struct box_client *clients[3];
    for (uint32_t node = 1; node <= 2; node++) {
        cr_expect_eq(storages_level(replica_storages(box.replicas[node])), LEVEL_RELEASED);
        clients[node] = replica_box_client(&box, node);
        box_client_send(&box, clients[node], "NEWER x\r\nSET key value\r\nGET key\r\n");
    }
    for (uint32_t node = 1; node <= 2; node++) {
        cr_expect(box_client_expect(&box, clients[node], "$1\r\nx\r\n+OK\r\n$5\r\nvalue\r\n"));
        box_client_close(&box, clients[node]);
    }
}

static void expect_as(const char *user, const char *request, const char *reply) {
    struct box_client *client = replica_box_client(&box, 1);
    const struct account *account =
        storages_find_user(replica_storages(box.replicas[1]), bytes_of_text(user));
    cr_assert_not_null(account);
    replica_session_log_in(box.replicas[1], client->session, account->number);
    box_client_send(&box, client, request);
    cr_expect(box_client_expect(&box, client, reply), "%s: %s", user, request);
    box_client_close(&box, client);
}

/* FT.AGGREGATE is in the category @fast only from LEVEL_OF_SEARCH_RIGHTS on. */
Test(level, an_upgrade_gives_no_user_a_search_command, .fini = end) {
    const char *refusal =
        "-NOPERM this user has no permissions to run the 'ft.aggregate' command\r\n";
    replica_box_init(&box, 1);
    box.protocol = LEVEL_OF_SEARCH_RIGHTS - 1;
    replica_box_start(&box);
    expect(1, "RAFT SET enabled-modules 7\r\nFT.CREATE i SCHEMA t TAG\r\n", "+OK\r\n+OK\r\n");
    expect(1, "RAFT USER old resetchannels on allkeys +@fast\r\n", "+OK\r\n");
    expect_as("old", "FT.AGGREGATE i *\r\n", refusal);
    replica_box_kill(&box, 1);
    box.protocol = LEVEL_NEWEST;
    replica_box_start(&box);
    expect(1, "RAFT USER new resetchannels on allkeys +@fast\r\n", "+OK\r\n");
    expect_as("new", "FT.AGGREGATE i *\r\n", "*1\r\n:0\r\n");
    expect_as("old", "FT.AGGREGATE i *\r\n", refusal);
}

static uint8_t forwarded_flags;

static bool note_forwarded_flags(uint32_t from, struct replica_packet *packet) {
    (void)from;
    if (packet->head.data[0] == PACKET_FORWARD)
        forwarded_flags = (uint8_t)packet->spans[0].data[RECORD_FLAGS_OFFSET];
    return false;
}

/* An older node would take RECORD_MAY_SPAN_SLOTS for RECORD_OUT_OF_MEMORY. */
Test(level, a_standalone_client_sends_no_newer_flag, .init = begin, .fini = end) {
    box.delays = note_forwarded_flags;
    struct box_client *client = replica_box_client(&box, replica_box_leader(&box) == 1 ? 2 : 1);
    client->session->is_standalone = true;
    box_client_send(&box, client, "MSET a 1 b 2\r\n");
    cr_expect(box_client_expect(&box, client, "+OK\r\n"));
    cr_expect_eq(forwarded_flags, 2, "only the protocol");
    box_client_close(&box, client);
}
