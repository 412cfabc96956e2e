/* test_session_calls.c: the calls and flags through which the server drives a session. */
#include <criterion/criterion.h>

#include "src/replica/session/session_internal.h"
#include "storages/core/acl/users.h"
#include "tests/unit/fixtures/replica_box.h"

enum { MS = 1000 };

#define OK "+OK\r\n"

static struct replica_box box;
static struct replica *replica;
static struct box_client *client;

static void configure(struct replica_config *config) {
    config->polls_clients = true;
}

static void begin(void) {
    replica_box_init(&box, 1);
    box.configure = configure;
    replica = box.replicas[replica_box_start(&box)];
    client = replica_box_client(&box, 1);
    replica_box_run(&box, 100 * MS);
}

static void end(void) {
    box_client_close(&box, client);
    replica_box_clear(&box);
}

TestSuite(session_calls, .init = begin, .fini = end);

static void exchange(const char *requests, const char *replies) {
    box_client_send(&box, client, requests);
    cr_expect(box_client_expect(&box, client, replies), "%s", requests);
}

#define STALE                                                                                      \
    "CLUSTERDOWN this node stood still, and the connection was closed meanwhile: this attempt "    \
    "was not executed\r\n"

Test(session_calls, stale_input_reads_but_writes_only_if_it_wants_no_reply) {
    exchange("MULTI\r\nSET k 1\r\n", OK "+QUEUED\r\n");
    client->session->is_stale = true;
    exchange("EXEC\r\n", "-EXECABORT Transaction discarded because of: " STALE);
    exchange("SET k 2\r\nGET k\r\n", "-" STALE "$-1\r\n");
    client->session->reply_mode = SESSION_REPLY_OFF;
    box_client_send(&box, client, "SET k 3\r\n");
    client->session->reply_mode = SESSION_REPLY_ON;
    exchange("GET k\r\n", "$1\r\n3\r\n");
}

Test(session_calls, a_message_waits_until_the_driver_has_polled_its_clients) {
    cr_expect_eq(replica_wanted_poll(replica), 0);
    box_client_send(&box, client, "PUBLISH c m\r\n");
    uint64_t poll = replica_wanted_poll(replica);
    cr_assert_neq(poll, 0);
    replica_note_poll(replica, 0);
    replica_box_run(&box, 100 * MS);
    cr_expect_eq(client->replies.size, 0);
    replica_note_poll(replica, poll);
    replica_turn_end(replica, replica_box_moment(&box, 1));
    cr_expect(box_client_expect(&box, client, ":0\r\n"));
    cr_expect_eq(replica_wanted_poll(replica), 0);
}

Test(session_calls, spare_memory_can_be_freed_between_any_two_bytes) {
    static const char requests[] = "*2\r\n$4\r\nINCR\r\n$1\r\nn\r\nGET n\r\nBLPOP k 0.001\r\n";
    for (const char *at = requests; *at != '\0'; at++) {
        box_client_send(&box, client, (char[]){*at, '\0'});
        session_free_input(client->session);
        session_free_spare(client->session);
    }
    cr_expect(box_client_expect(&box, client, ":1\r\n$1\r\n1\r\n*-1\r\n"));
    session_free_spare(client->session);
    cr_expect_eq(client->session->input.capacity + client->session->output.capacity, 0);
    exchange("INCR n\r\n", ":2\r\n");
}

#define KEPT "1111111111111111111111111111111111111111111111111111111111111111"
#define REMOVED "2222222222222222222222222222222222222222222222222222222222222222"

Test(session_calls, a_kill_by_password_closes_only_the_logins_with_a_removed_one) {
    enum { CALLER = 7 };
    static const struct {
        const char *digest;
        uint64_t caller, changes_ahead;
        enum session_ending ending;
    } cases[] = {
        {KEPT, 0, 0, SESSION_STAYS},         {REMOVED, 0, 0, SESSION_ENDS_NOW},
        {REMOVED, CALLER, 0, SESSION_STAYS}, {REMOVED, CALLER + 1, 0, SESSION_ENDS_NOW},
        {REMOVED, 0, 100, SESSION_STAYS}, /* It was accepted by users that this node lacks yet. */
    };
    uint64_t epoch = replica_users_epoch(replica);
    exchange("RAFT USER u resetchannels on #" KEPT " #" REMOVED "\r\n", OK);
    struct box_client *logins[COUNT_OF(cases)];
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        logins[i] = replica_box_client(&box, 1);
        struct used_password used = {.changes = storages_users(replica->storages)->changes +
                                                cases[i].changes_ahead};
        memcpy(used.digest, cases[i].digest, PASSWORD_SIZE);
        replica_session_log_in(replica, logins[i]->session,
                               storages_find_user(replica->storages, BYTES("u"))->number);
        replica_session_note_password(logins[i]->session, used);
        logins[i]->session->kill_caller = cases[i].caller;
    }
    exchange("RAFT USER u resetchannels !" REMOVED "\r\n", OK);
    exchange("RAFT KILL \"u passwords\" 1 7\r\n", OK);
    cr_expect_gt(replica_users_epoch(replica), epoch);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        cr_expect_eq(logins[i]->session->ending, cases[i].ending, "case %zu", i);
        box_client_close(&box, logins[i]);
    }
}
