/* test_level.c: a command that came with a level, on nodes of which some do not know it yet,
 * and nodes below the floor. */
#include <criterion/criterion.h>
#include <stdlib.h>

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
    {.id = 997, .name = "local", .run = run_newer, .arity = 2, .place = COMMAND_LOCAL},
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
    call->instead = &newer_commands[2];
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
    box.protocol = LEVEL_FLOOR;
    replica_box_start(&box);
    box.protocol = LEVEL_NEWEST;
    for (uint32_t node = 1; node <= 2; node++) {
        replica_box_kill(&box, node);
        replica_box_boot(&box, node);
        replica_peer_speaks(box.replicas[node], 3, LEVEL_FLOOR);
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
    cr_expect_not(replica_level_may_rise(box.replicas[1]));
    upgrade_last();
    cr_assert(replica_box_settle(&box));
    for (uint32_t node = 1; node <= 3; node++)
        expect(node, "NEWER x\r\nMULTI\r\nNEWER y\r\nEXEC\r\n",
               "$1\r\nx\r\n+OK\r\n+QUEUED\r\n*1\r\n$1\r\ny\r\n");
}

/* What may run while the log is read may bring an entry as well: the level decides about that. */
Test(level, a_newer_command_waits_while_the_log_is_read, .init = begin, .fini = end) {
    replica_box_kill(&box, 1);
    replica_box_boot(&box, 1);
    replica_peer_speaks(box.replicas[1], 3, LEVEL_FLOOR);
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
        cr_expect_eq(storages_level(replica_storages(box.replicas[node])), LEVEL_FLOOR);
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
    box.segment_size = 64 << 10;
    replica_box_start(&box);
    replica_box_lower_level(&box, LEVEL_OF_SEARCH_RIGHTS - 1);
    expect(1, "RAFT SET enabled-modules 7\r\nFT.CREATE i SCHEMA t TAG\r\n", "+OK\r\n+OK\r\n");
    expect(1, "RAFT USER old resetchannels on allkeys +@fast\r\n", "+OK\r\n");
    expect_as("old", "FT.AGGREGATE i *\r\n", refusal);
    cr_assert(replica_box_snapshot(&box, 1));
    replica_box_kill(&box, 1);
    replica_box_start(&box);
    expect(1, "RAFT USER new resetchannels on allkeys +@fast\r\n", "+OK\r\n");
    expect_as("new", "FT.AGGREGATE i *\r\n", "*1\r\n:0\r\n");
    expect_as("old", "FT.AGGREGATE i *\r\n", refusal);
}

/* --- the floor -------------------------------------------------------------------------------- */

enum { OLD_LEVEL = LEVEL_OF_PARITY };

static uint32_t level_of(uint32_t node) {
    return storages_level(replica_storages(box.replicas[node]));
}

/* Leaves three stopped nodes whose snapshots have an old level, a key and a user. */
static void make_old_directories(void) {
    replica_box_init(&box, 3);
    command_registry_add(box.registry, &newer_family);
    box.segment_size = 64 << 10;
    replica_box_start(&box);
    replica_box_lower_level(&box, OLD_LEVEL);
    expect(1, "SET key old EX 100\r\nRAFT USER limited resetchannels on\r\n", "+OK\r\n+OK\r\n");
    replica_box_run(&box, SECOND);
    for (uint32_t node = 1; node <= 3; node++)
        cr_assert(replica_box_snapshot(&box, node));
    for (uint32_t node = 1; node <= 3; node++)
        replica_box_kill(&box, node);
}

Test(floor, is_reached_with_a_member_down_but_the_next_level_waits_for_it, .fini = end) {
    make_old_directories();
    replica_box_boot(&box, 1);
    replica_box_boot(&box, 2);
    for (uint32_t node = 1; node <= 2; node++)
        box.replicas[node]->speaks[3] = 0;
    cr_assert(replica_box_settle(&box));
    replica_box_run(&box, 5 * SECOND);
    cr_expect(level_of(1) == LEVEL_FLOOR && level_of(2) == LEVEL_FLOOR);
    cr_expect(replica_level_may_rise(box.replicas[1]));
    expect(1, "SET key new IFEQ old KEEPTTL GET\r\n", "$3\r\nold\r\n");
    replica_box_boot(&box, 3);
    replica_box_run(&box, SECOND);
    for (uint32_t node = 1; node <= 3; node++)
        cr_expect_eq(level_of(node), LEVEL_NEWEST);
    cr_expect_not(replica_level_may_rise(box.replicas[1]));
    expect(3, "GET key\r\n", "$3\r\nnew\r\n");
}

Test(floor, without_a_leader_a_node_checks_logins_against_its_old_users, .fini = end) {
    make_old_directories();
    replica_box_boot(&box, 1);
    replica_box_run(&box, 2 * SECOND);
    cr_expect_eq(level_of(1), OLD_LEVEL);
    expect(1, "LOCAL x\r\n", "$1\r\nx\r\n");
    expect_as("limited", "LOCAL x\r\n",
              "-NOPERM this user has no permissions to run the 'local' command\r\n");
}

static bool is_level_entry(struct replica *replica, uint64_t index) {
    struct entry entry;
    cr_assert(raft_entry_at(replica->raft, index, &entry));
    return entry_is_of_kind(entry.image, REPLICA_ENTRY_LEVEL);
}

/* HEARD and MEMORY could otherwise come first. */
Test(floor, is_the_first_entry_of_a_leader, .fini = end) {
    make_old_directories();
    replica_box_boot_all(&box);
    struct replica *leader = NULL;
    uint64_t last[4] = {0};
    while (leader == NULL) {
        for (uint32_t node = 1; node <= 3; node++)
            if (box.replicas[node]->leading)
                leader = box.replicas[node];
            else if (box.replicas[node]->state == REPLICA_RUNNING)
                last[node] = raft_last_index(box.replicas[node]->raft);
        replica_box_run(&box, 20);
    }
    cr_expect(is_level_entry(leader, last[leader->config.raft.id] + 2), "after the no-op");
}

/* A leader of the last release keeps an old level until it has heard of every member. */
static void expect_no_service_below_the_floor(enum replica_read_mode mode) {
    replica_box_init(&box, 3);
    box.segment_size = 64 << 10;
    uint32_t leader = replica_box_start(&box), node = leader % 3 + 1;
    replica_box_lower_level(&box, OLD_LEVEL);
    cr_assert(replica_box_snapshot(&box, node));
    replica_box_kill(&box, node);
    replica_box_boot(&box, node);
    box.replicas[node]->config.read_mode = mode;
    replica_box_run(&box, SECOND);
    struct box_client *reader = replica_box_client(&box, node);
    struct box_client *writer = replica_box_client(&box, node);
    box_client_send(&box, reader, "ZRANK z a WITHSCORE\r\n");
    box_client_send(&box, writer, "SET key value IFNE other\r\n");
    replica_box_run(&box, SECOND);
    cr_expect_eq(box.replicas[node]->known_leader, leader);
    cr_expect_eq(box.replicas[node]->proposer.origin, 0);
    cr_expect(reader->replies.size == 0 && writer->replies.size == 0);
    cr_expect_null(strstr(replica_unavailable_error(box.replicas[node]), BELOW_FLOOR_REASON));
    replica_peer_speaks(box.replicas[node], leader, LEVEL_FLOOR);
    cr_expect_not_null(strstr(replica_unavailable_error(box.replicas[node]), BELOW_FLOOR_REASON));

    box.replicas[leader]->level_index = 0;
    cr_expect(box_client_expect(&box, reader, "*-1\r\n"));
    cr_expect(box_client_expect(&box, writer, "+OK\r\n"));
    box_client_close(&box, reader);
    box_client_close(&box, writer);
    end();
}

Test(floor, a_node_below_it_has_no_origin_and_runs_no_command) {
    expect_no_service_below_the_floor(REPLICA_READ_INDEX);
    expect_no_service_below_the_floor(REPLICA_READ_LOCAL);
}

Test(floor, log_time_of_a_new_cluster_begins_at_the_wall_clock, .fini = end) {
    struct replica *leader = box.replicas[replica_box_begin(&box, 3)];
    struct entry first;
    cr_assert(raft_entry_at(leader->raft, 1, &first));
    struct entry_header header;
    entry_header_read(first.image, &header);
    uint64_t wall_ms = leader->now.wall_ms;
    cr_expect_lt(wall_ms - header.stamp_ms, 1000);
    cr_expect_leq(llabs(replica_log_ms(leader) - (int64_t)wall_ms), 1);
    cr_expect_eq(storages_offset_ms(leader->storages), 0);
}
