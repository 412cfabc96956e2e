/* What users may do, where it changes on one node while they are at work on another. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "src/replica/session/session_internal.h"
#include "src/replica/shards/group_summary.h"
#include "storages/core/acl/users.h"
#include "storages/generic/user_commands.h"
#include "tests/unit/fixtures/replica_box.h"

static struct replica_box box;
static struct box_client *operating, *working; /* on the leader; on a follower, as "worker" */

/* ACL DELUSER, without the server. */
static const struct command commands[] = {{.id = 829,
                                           .name = "deluser",
                                           .run = users_run_delete,
                                           .arity = -3,
                                           .place = COMMAND_LOG,
                                           .effect = EFFECT_NONE}};
static const struct command_family family = {commands, COUNT_OF(commands)};

static void exchange(struct box_client *client, const char *request, const char *expected) {
    box_client_send(&box, client, request);
    cr_expect(box_client_expect(&box, client, expected), "%s", request);
}

static void begin(void) {
    replica_box_init(&box, 3);
    box.segment_size = 4096;
    command_registry_add(box.registry, &family);
    uint32_t leader = replica_box_start(&box);
    operating = replica_box_client(&box, leader);
    working = replica_box_client(&box, leader % 3 + 1);
    replica_box_run(&box, 1000 * 1000);
    exchange(operating, "RAFT USER worker resetchannels on ~a &news +@all -del\r\n", "+OK\r\n");
    replica_box_run(&box, 1000 * 1000);
    struct replica *replica = box.replicas[working->node];
    const struct account *account = storages_find_user(replica_storages(replica), BYTES("worker"));
    cr_assert_not_null(account);
    replica_session_log_in(replica, working->session, account->number);
    exchange(working, "SET a 1\r\n", "+OK\r\n");
}

static void end(void) {
    box_client_close(&box, operating);
    box_client_close(&box, working);
    replica_box_clear(&box);
}

TestSuite(rights, .init = begin, .fini = end);

#define NO_KEY                                                                                     \
    "-NOPERM this user has no permissions to access one of the keys used as arguments\r\n"
#define NO_COMMAND(name) "-NOPERM this user has no permissions to run the '" name "' command\r\n"
#define NO_MORE                                                                                    \
    "-NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC "  \
    "call. This command is no longer allowed for the following reason: "

Test(rights, bind_reads_and_writes) {
    exchange(working, "SET b 1\r\n", NO_KEY);
    exchange(working, "GET b\r\n", NO_KEY);
    exchange(working, "GET a\r\nDEL a\r\nGET a\r\n", "$1\r\n1\r\n" NO_COMMAND("del") "$1\r\n1\r\n");
    exchange(operating, "SET b 1\r\n", "+OK\r\n");
}

/* The client's node has not heard of it yet. */
Test(rights, are_there_at_once_when_they_are_given) {
    exchange(operating, "RAFT USER worker resetchannels +del\r\n", "+OK\r\n");
    exchange(working, "DEL a\r\n", ":1\r\n");
}

Test(rights, are_judged_where_a_write_is_applied) {
    box_client_send(&box, operating, "RAFT USER worker resetchannels -set\r\n");
    box_client_send(&box, working, "SET a 2\r\n");
    cr_expect(box_client_expect(&box, operating, "+OK\r\n"));
    cr_expect(box_client_expect(&box, working, NO_COMMAND("set")));
    exchange(operating, "GET a\r\n", "$1\r\n1\r\n");
}

#define DISCARDED_FOR_KEY                                                                          \
    "+OK\r\n-EXECABORT Transaction discarded because of: NOPERM this user has no permissions to "  \
    "access one of the keys used as arguments\r\n"

Test(rights, conditions_of_exec_need_read_permission) {
    exchange(operating, "RAFT USER worker resetchannels %R~r %W~w\r\n", "+OK\r\n");
    exchange(working, "MULTI\r\nEXEC IFEQ a 1 IFNE r b NX r\r\n", "+OK\r\n*0\r\n");
    exchange(working, "MULTI\r\nEXEC XX a IFNE w a\r\n", DISCARDED_FOR_KEY);
    exchange(working, "MULTI\r\nEXEC NX b\r\n", DISCARDED_FOR_KEY);
}

Test(rights, conditions_of_exec_are_checked_again_in_the_apply) {
    exchange(operating, "RAFT USER worker resetchannels ~b\r\n", "+OK\r\n");
    exchange(working, "MULTI\r\nSET a 2\r\n", "+OK\r\n+QUEUED\r\n");
    replica_box_run(&box, 1000 * 1000);
    box_client_send(&box, operating, "RAFT USER worker resetchannels resetkeys ~a\r\n");
    box_client_send(&box, working, "EXEC NX b\r\n");
    cr_expect(box_client_expect(&box, operating, "+OK\r\n"));
    cr_expect(
        box_client_expect(&box, working, NO_MORE "no permission to touch the specified keys\r\n"));
    exchange(operating, "GET a\r\n", "$1\r\n1\r\n");
}

#define NO_DATABASE "-NOPERM No permissions to access database\r\n"

Test(rights, on_databases_are_checked_where_a_write_is_applied) {
    box_client_send(&box, operating, "RAFT USER worker resetchannels db=1\r\n");
    box_client_send(&box, working, "SET a 2\r\n");
    cr_expect(box_client_expect(&box, operating, "+OK\r\n"));
    cr_expect(box_client_expect(&box, working, NO_DATABASE));
    exchange(operating, "GET a\r\n", "$1\r\n1\r\n");
}

Test(rights, on_databases_cover_the_source_and_every_target) {
    exchange(operating, "RAFT USER worker resetchannels db=1\r\n", "+OK\r\n");
    exchange(working, "MOVE a 1\r\nCOPY a a DB 1\r\n", NO_DATABASE NO_DATABASE);
    exchange(operating, "RAFT USER worker resetchannels db=0,1\r\n", "+OK\r\n");
    exchange(working, "COPY a a REPLACE DB 2\r\nCOPY a a DB 1 DB 2\r\nCOPY a a REPLACE DB 1\r\n",
             NO_DATABASE NO_DATABASE ":1\r\n");
}

Test(rights, on_databases_cover_the_conditions_of_exec) {
    exchange(operating, "RAFT USER worker resetchannels db=1\r\n", "+OK\r\n");
    exchange(working, "MULTI\r\nEXEC\r\n", "+OK\r\n*0\r\n");
    exchange(working, "MULTI\r\nEXEC IFEQ a 1\r\n",
             "+OK\r\n-EXECABORT Transaction discarded because of: NOPERM No permissions to access "
             "database\r\n");
}

Test(rights, on_databases_unblock_a_client_that_loses_them) {
    working->session->db = 1;
    box_client_send(&box, working, "BLPOP a 0\r\n");
    replica_box_run(&box, 100 * 1000);
    exchange(operating, "RAFT USER worker resetchannels db=1\r\n", "+OK\r\n");
    replica_box_run(&box, 100 * 1000);
    cr_expect(working->session->is_parked);
    exchange(operating, "RAFT USER worker resetchannels db=0\r\n", "+OK\r\n");
    cr_expect(box_client_expect(&box, working, NO_DATABASE));
}

Test(rights, are_judged_when_queued_and_in_exec) {
    exchange(working, "MULTI\r\nSET b 1\r\nEXEC\r\n",
             "+OK\r\n" NO_KEY "-EXECABORT Transaction discarded because of previous errors.\r\n");
    exchange(working, "MULTI\r\nSET a 2\r\nGET a\r\n", "+OK\r\n+QUEUED\r\n+QUEUED\r\n");
    exchange(operating, "RAFT USER worker resetchannels -set\r\n", "+OK\r\n");
    exchange(working, "EXEC\r\n",
             "*2\r\n" NO_MORE "no permission to execute the command or subcommand\r\n$1\r\n1\r\n");
}

Test(rights, of_an_exec_change_within_it) {
    exchange(working,
             "MULTI\r\nSET a 2\r\nRAFT USER worker resetchannels -set\r\nSET a 3\r\nEXEC\r\n",
             "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n+OK\r\n+OK\r\n" NO_MORE
             "no permission to execute the command or subcommand\r\n");
    exchange(operating, "GET a\r\n", "$1\r\n2\r\n");
}

/* EXEC is on its way when they go. */
Test(rights, are_judged_where_an_exec_is_applied) {
    exchange(working, "MULTI\r\nSET a 2\r\n", "+OK\r\n+QUEUED\r\n");
    box_client_send(&box, operating, "RAFT USER worker resetchannels resetkeys\r\n");
    box_client_send(&box, working, "EXEC\r\n");
    cr_expect(box_client_expect(&box, operating, "+OK\r\n"));
    cr_expect(box_client_expect(&box, working,
                                "*1\r\n" NO_MORE "no permission to touch the specified keys\r\n"));
    exchange(operating, "GET a\r\n", "$1\r\n1\r\n");
}

/* It is another one, though it has the name. */
Test(rights, of_a_user_made_anew_are_not_the_former_ones) {
    box_client_send(&box, operating,
                    "DELUSER x worker\r\nRAFT USER worker allchannels on ~* +@all\r\n");
    box_client_send(&box, working, "SET a 2\r\n");
    cr_expect(box_client_expect(&box, operating, ":1\r\n+OK\r\n"));
    cr_expect(box_client_expect(&box, working, NO_COMMAND("set")));
    exchange(operating, "GET a\r\n", "$1\r\n1\r\n");
}

Test(rights, of_a_script_are_its_callers) {
    exchange(working, "EVAL \"return redis.call('get', 'a')\" 0\r\n", "$1\r\n1\r\n");
    exchange(working, "EVAL \"return redis.pcall('get', 'b').err\" 0\r\n",
             "$106\r\nERR The user executing the script can't access at least one of the keys "
             "mentioned in the command arguments\r\n");
}

Test(rights, end_with_their_user) {
    exchange(operating, "DELUSER x worker\r\n", ":1\r\n");
    replica_box_run(&box, 1000 * 1000);
    cr_expect_eq(working->session->ending, SESSION_ENDS_AFTER_OUTPUT);
    exchange(operating, "RAFT USER worker allchannels on ~* +@all\r\n", "+OK\r\n");
    cr_expect_eq(operating->session->ending, SESSION_STAYS);
}

Test(rights, may_be_given_up_by_their_user) {
    exchange(working, "DELUSER x worker\r\n", ":1\r\n");
    replica_box_run(&box, 1000 * 1000);
    cr_expect_eq(working->session->ending, SESSION_ENDS_AFTER_OUTPUT);
    cr_expect_eq(operating->session->ending, SESSION_STAYS);
}

Test(rights, end_a_wait_when_they_go) {
    exchange(operating, "RAFT USER worker resetchannels ~list\r\n", "+OK\r\n");
    box_client_send(&box, working, "BLPOP list 0\r\n");
    replica_box_run(&box, 1000 * 1000);
    exchange(operating, "RAFT USER worker resetchannels -set\r\n", "+OK\r\n");
    replica_box_run(&box, 1000 * 1000);
    cr_expect_eq(working->replies.size, 0, "it may still wait");
    exchange(operating, "RAFT USER worker resetchannels resetkeys\r\n", "+OK\r\n");
    exchange(operating, "RPUSH list x\r\nLLEN list\r\n", ":1\r\n:1\r\n");
    cr_expect(box_client_expect(&box, working, NO_KEY));
}

Test(rights, end_a_wait_with_their_user) {
    box_client_send(&box, working, "BLPOP a2 0\r\n");
    cr_expect(box_client_expect(&box, working, NO_KEY));
    exchange(operating, "RAFT USER worker resetchannels ~a2\r\n", "+OK\r\n");
    box_client_send(&box, working, "BLPOP a2 0\r\n");
    replica_box_run(&box, 1000 * 1000);
    exchange(operating, "MULTI\r\nDELUSER x worker\r\nRPUSH a2 x\r\nEXEC\r\nLLEN a2\r\n",
             "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:1\r\n:1\r\n:1\r\n");
    cr_expect(box_client_expect(&box, working, NO_COMMAND("blpop")));
    cr_expect_eq(working->session->ending, SESSION_ENDS_AFTER_OUTPUT);
}

/* It was counted as a subscriber when the command was parsed. */
Test(rights, refuse_a_subscription_where_it_is_applied) {
    box_client_send(&box, operating, "RAFT USER worker resetchannels resetchannels\r\n");
    box_client_send(&box, working, "SUBSCRIBE news\r\n");
    cr_expect(box_client_expect(&box, operating, "+OK\r\n"));
    cr_expect(box_client_expect(&box, working,
                                "-NOPERM this user has no permissions to access one of the "
                                "channels used as arguments\r\n"));
    cr_expect_eq(working->session->ending, SESSION_ENDS_AFTER_OUTPUT);
    exchange(operating, "PUBLISH news x\r\n", ":0\r\n");
}

Test(rights, a_subscriber_gets_no_message_after_it_has_lost_the_channel) {
    exchange(working, "SUBSCRIBE news\r\n", "*3\r\n$9\r\nsubscribe\r\n$4\r\nnews\r\n:1\r\n");
    exchange(operating,
             "MULTI\r\nPUBLISH news a\r\nRAFT USER worker resetchannels resetchannels\r\n"
             "PUBLISH news b\r\nEXEC\r\n",
             "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n:1\r\n+OK\r\n:1\r\n");
    replica_box_run(&box, 1000 * 1000);
    cr_expect(bytes_equal(buffer_bytes(&working->replies),
                          BYTES("*3\r\n$7\r\nmessage\r\n$4\r\nnews\r\n$1\r\na\r\n")));
}

Test(rights, a_blocked_subscriber_ends_at_once_when_it_loses_the_channel) {
    working->session->protocol = 3;
    exchange(operating, "RAFT USER worker resetchannels ~a2\r\n", "+OK\r\n");
    replica_box_run(&box, 1000 * 1000);
    exchange(working, "SUBSCRIBE news\r\nBLPOP a2 0\r\n",
             ">3\r\n$9\r\nsubscribe\r\n$4\r\nnews\r\n:1\r\n");
    exchange(operating, "RAFT USER worker resetchannels resetchannels\r\n", "+OK\r\n");
    replica_box_run(&box, 1000 * 1000);
    cr_expect_eq(working->session->ending, SESSION_ENDS_NOW);
}

static void log_in_as(struct box_client *client, const char *name) {
    struct replica *replica = box.replicas[client->node];
    const struct account *account =
        storages_find_user(replica_storages(replica), bytes_of_text(name));
    replica_session_log_in(replica, client->session, account->number);
}

static void change_user(const char *request) {
    exchange(operating, request, "+OK\r\n");
    replica_box_run(&box, 1000 * 1000);
}

Test(rights, keep_a_subscription_from_before_a_login_until_the_users_channels_change) {
    change_user("RAFT USER guest resetchannels on &room +@all\r\n");
    exchange(working, "SUBSCRIBE news\r\n", "*3\r\n$9\r\nsubscribe\r\n$4\r\nnews\r\n:1\r\n");
    log_in_as(working, "guest");
    change_user("RAFT USER worker resetchannels resetchannels\r\n");
    log_in_as(working, "guest");
    change_user("RAFT USER guest resetchannels -get\r\n");
    cr_expect_eq(working->session->ending, SESSION_STAYS);
    change_user("RAFT USER guest resetchannels resetchannels\r\n");
    cr_expect_eq(working->session->ending, SESSION_ENDS_AFTER_OUTPUT);
}

Test(rights, keep_a_subscription_that_the_new_user_may_have_when_it_gets_more_channels) {
    change_user("RAFT USER guest resetchannels on &news +@all\r\n");
    exchange(working, "SUBSCRIBE news\r\n", "*3\r\n$9\r\nsubscribe\r\n$4\r\nnews\r\n:1\r\n");
    log_in_as(working, "guest");
    change_user("RAFT USER guest resetchannels &room\r\n");
    cr_expect_eq(working->session->ending, SESSION_STAYS);
}

Test(rights, end_a_subscriber_who_may_no_longer_listen) {
    exchange(working, "SUBSCRIBE weather\r\n",
             "-NOPERM this user has no permissions to access one of the channels used as "
             "arguments\r\n");
    exchange(working, "SUBSCRIBE news\r\n", "*3\r\n$9\r\nsubscribe\r\n$4\r\nnews\r\n:1\r\n");
    exchange(operating, "RAFT USER worker resetchannels &weather\r\n", "+OK\r\n");
    replica_box_run(&box, 1000 * 1000);
    cr_expect_eq(working->session->ending, SESSION_STAYS);
    exchange(operating, "RAFT USER worker resetchannels resetchannels\r\n", "+OK\r\n");
    replica_box_run(&box, 1000 * 1000);
    cr_expect_eq(working->session->ending, SESSION_ENDS_AFTER_OUTPUT);
}

/* --- when nodes do not hear each other ----------------------------------------------------------
 */

/* What it has applied is out of date, and there is nobody to ask. */
Test(rights, are_not_denied_without_a_leader) {
    box.cut[working->node] = true;
    replica_box_run(&box, 1000 * 1000);
    exchange(operating, "RAFT USER worker resetchannels +del\r\n", "+OK\r\n");
    box_client_send(&box, working, "DEL a\r\n");
    replica_box_run(&box, 100 * 1000);
    cr_expect_eq(working->replies.size, 0);
    box.cut[working->node] = false;
    cr_expect(box_client_expect(&box, working, ":1\r\n"));
}

/* The write was allowed when it was parsed. Whichever comes first in the next leader's log, what
 * its client is told is what was done. */
Test(rights, are_judged_in_the_next_leaders_log) {
    uint32_t leader = operating->node, third = 6 - leader - working->node;
    struct box_client *operating_there = replica_box_client(&box, third);
    box_client_close(&box, operating);
    replica_box_kill(&box, leader);
    box_client_send(&box, operating_there, "RAFT USER worker resetchannels -set\r\n");
    box_client_send(&box, working, "SET a 2\r\n");
    cr_assert(replica_box_settle(&box));
    replica_box_run(&box, 1000 * 1000);
    bool is_done = bytes_equal(buffer_bytes(&working->replies), BYTES("+OK\r\n"));
    cr_expect(is_done || bytes_equal(buffer_bytes(&working->replies), BYTES(NO_COMMAND("set"))));
    cr_expect(box_client_expect(&box, operating_there, "+OK\r\n"));
    exchange(operating_there, "GET a\r\n", is_done ? "$1\r\n2\r\n" : "$1\r\n1\r\n");
    operating = operating_there;
}

/* Its client stays meanwhile. */
Test(rights, come_with_a_received_snapshot) {
    struct replica *replica = box.replicas[working->node];
    box.cut[working->node] = true;
    exchange(operating, "RAFT USER worker resetchannels resetkeys ~b\r\n", "+OK\r\n");
    for (int i = 0; i < 100; i++) {
        char text[200];
        snprintf(text, sizeof(text), "SET c %0150d\r\n", i);
        exchange(operating, text, "+OK\r\n");
    }
    cr_assert(replica_box_snapshot(&box, operating->node));
    replica_box_run(&box, 100 * 1000);
    box.cut[working->node] = false;
    replica_box_run(&box, 1000 * 1000);
    exchange(working, "SET a 2\r\n", NO_KEY);
    exchange(working, "SET b 2\r\n", "+OK\r\n");
    cr_expect_eq(replica_statistics(replica)->snapshots_installed, 1);
}

/* Users came by the snapshot, not by entries. */
Test(rights, are_in_snapshots) {
    uint32_t node = working->node;
    cr_assert(replica_box_snapshot(&box, node));
    box_client_close(&box, working);
    replica_box_kill(&box, node);
    replica_box_boot(&box, node);
    cr_assert(replica_box_settle(&box));
    working = replica_box_client(&box, node);
    replica_box_run(&box, 1000 * 1000);
    struct replica *replica = box.replicas[node];
    replica_session_log_in(replica, working->session,
                           storages_find_user(replica_storages(replica), BYTES("worker"))->number);
    exchange(working, "SET b 1\r\n", NO_KEY);
    exchange(working, "SET a 1\r\n", "+OK\r\n");
}

Test(rights, decide_what_a_client_without_a_password_can_reach) {
    static const struct {
        const char *change;
        enum anonymous_access access, if_default_is_closed;
    } steps[] = {
        {"RAFT USER worker resetchannels off\r\n", ANONYMOUS_AS_DEFAULT, ANONYMOUS_NONE},
        {"RAFT USER guest resetchannels on nopass -@all +@connection -@admin\r\n",
         ANONYMOUS_AS_DEFAULT, ANONYMOUS_NONE},
        {"RAFT USER guest resetchannels +get\r\n", ANONYMOUS_AS_DEFAULT, ANONYMOUS_BY_NAME},
        {"RAFT USER default resetchannels on nopass ~* +@all\r\n", ANONYMOUS_AS_DEFAULT,
         ANONYMOUS_BY_NAME},
        {"RAFT USER default resetchannels off\r\n", ANONYMOUS_BY_NAME, ANONYMOUS_BY_NAME},
    };
    struct replica *replica = box.replicas[operating->node];
    for (size_t i = 0; i < COUNT_OF(steps); i++) {
        exchange(operating, steps[i].change, "+OK\r\n");
        cr_expect_eq(group_anonymous_access(replica, false), steps[i].access, "step %zu", i);
        cr_expect_eq(group_anonymous_access(replica, true), steps[i].if_default_is_closed,
                     "step %zu", i);
    }
}

/* --- CLIENT KILL USER ------------------------------------------------------------------------- */

enum { CALLER = 7 };

static void kill_worker(uint64_t age_ms) {
    char request[64];
    snprintf(request, sizeof(request), "RAFT KILL worker %llu %d\r\n",
             (unsigned long long)(replica_box_moment(&box, operating->node).wall_ms - age_ms),
             CALLER);
    exchange(operating, request, "+OK\r\n");
}

static struct box_client *log_in(uint32_t node, uint32_t user) {
    struct box_client *client = replica_box_client(&box, node);
    replica_session_log_in(box.replicas[node], client->session, user);
    return client;
}

Test(rights, a_kill_reaches_a_follower_whose_clock_is_ahead) {
    box.ahead_ms[working->node] = 60 * 1000;
    struct box_client *worker = log_in(working->node, working->session->user);
    struct box_client *other = log_in(working->node, USER_DEFAULT);
    struct box_client *caller = log_in(working->node, working->session->user);
    caller->session->kill_caller = CALLER;
    exchange(worker, "GET a\r\n", "$1\r\n1\r\n");
    kill_worker(0);
    replica_box_run(&box, 1000);
    cr_expect_eq(worker->session->ending, SESSION_ENDS_NOW);
    cr_expect_eq(other->session->ending, SESSION_STAYS);
    cr_expect_eq(caller->session->ending, SESSION_STAYS);
    box_client_close(&box, worker);
    box_client_close(&box, other);
    box_client_close(&box, caller);
}

static void kill_during_partition(bool is_compacted) {
    box.cut[working->node] = true;
    replica_box_run(&box, 1000 * 1000);
    struct box_client *earlier = log_in(working->node, working->session->user);
    replica_box_run(&box, 10 * 1000);
    kill_worker(0);
    for (int i = 0; is_compacted && i < 200; i++)
        exchange(operating, "SET padding 0123456789012345678901234567890123456789\r\n", "+OK\r\n");
    if (is_compacted) cr_assert(replica_box_snapshot(&box, operating->node));
    replica_box_run(&box, 10 * 1000);
    struct box_client *later = log_in(working->node, working->session->user);
    box.cut[working->node] = false;
    replica_box_run(&box, 5 * 1000 * 1000);
    cr_expect_eq(box.replicas[working->node]->statistics.snapshots_installed, is_compacted);
    cr_expect_eq(working->session->ending, SESSION_ENDS_NOW);
    cr_expect_eq(earlier->session->ending, SESSION_ENDS_NOW);
    exchange(later, "SET a 2\r\n", "+OK\r\n");
    box_client_close(&box, earlier);
    box_client_close(&box, later);
}

Test(rights, a_late_kill_closes_only_earlier_logins) {
    kill_during_partition(false);
}

Test(rights, a_kill_in_a_snapshot_closes_only_earlier_logins) {
    kill_during_partition(true);
}

Test(rights, a_kill_that_is_committed_late_closes_only_earlier_logins) {
    replica_box_run(&box, 5 * 1000 * 1000);
    struct box_client *later = log_in(working->node, working->session->user);
    exchange(later, "GET a\r\n", "$1\r\n1\r\n");
    kill_worker(2000);
    exchange(later, "SET a 2\r\n", "+OK\r\n");
    cr_expect_eq(working->session->ending, SESSION_ENDS_NOW);
    box_client_close(&box, later);
}

Test(rights, a_restart_does_not_replay_a_kill) {
    uint32_t node = working->node, user = working->session->user;
    kill_worker(0);
    replica_box_run(&box, 100 * 1000);
    box_client_close(&box, working);
    replica_box_kill(&box, node);
    replica_box_boot(&box, node);
    working = log_in(node, user);
    cr_assert(replica_box_settle(&box));
    exchange(working, "SET a 2\r\n", "+OK\r\n");
}

Test(rights, bind_a_session_that_loses_full_permissions) {
    change_user("RAFT USER worker resetchannels allkeys allchannels +@all\r\n");
    cr_expect_not(working->session->is_bound);
    change_user("RAFT USER worker resetchannels -del\r\n");
    cr_expect(working->session->is_bound);
}

/* The file `access` has admitted it, and the log then gives that number to a restricted user. */
Test(rights, bind_a_session_that_has_logged_in_before_its_user_exists) {
    struct replica *replica = box.replicas[working->node];
    uint32_t number = storages_users(replica_storages(replica))->last_number + 2;
    replica_session_log_in(replica, working->session, number);
    change_user("RAFT USER first resetchannels on +get\r\n");
    cr_expect_not(working->session->is_bound);
    change_user("RAFT USER second resetchannels on +get\r\n");
    cr_expect(working->session->is_bound);
    cr_expect_not(replica->has_early_login, "later changes need not visit the sessions");
}
