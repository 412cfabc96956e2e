/* Connections without a password on a follower that has not yet applied a new password. */
#include <criterion/criterion.h>

#include "base/memory.h"
#include "src/replica/state/replica_internal.h"
#include "src/replica/state/task.h"
#include "storages/core/acl/users.h"
#include "tests/unit/fixtures/replica_box.h"

#define NOAUTH "NOAUTH Authentication required."
#define NO_LEADER "-CLUSTERDOWN no leader is known to this node: this attempt was not executed\r\n"

static struct replica_box box;
static struct box_client *admin, *guest;
static uint32_t follower;

static struct verdict admit(struct session *session, const struct command *command) {
    (void)command;
    return session->authenticated ? verdict_run() : verdict_refuse(REASON_NO_LOGIN, NOAUTH);
}

/* In these tests the only change of users closes the default user. */
static void review_login(struct session *session) {
    session->authenticated = false;
}

static void configure(struct replica_config *config) {
    config->admit = admit;
    config->review_login = review_login;
}

/* Like CLUSTER MEET, it waits for a while and then continues as a command of the log. */
static bool poll_late_write(struct task *task, struct command_call *call) {
    (void)task;
    static const struct bytes args[] = {BYTES("set"), BYTES("a"), BYTES("1")};
    if (call->waited_us < 10 * 1000) return false;
    call->instead = command_find(call->registry, args[0]);
    call->instead_args = args;
    call->instead_count = COUNT_OF(args);
    return true;
}

static void run_late_write(struct command_call *call) {
    struct task *task = memory_allocate(sizeof(*task));
    *task = (struct task){.poll = poll_late_write, .release = task_free};
    task_start(call, task);
}

/* Like CONFIG SET, it is allowed while the node loads, and continues as a command of the log. */
static void run_setting(struct command_call *call) {
    static const struct bytes args[] = {BYTES("set"), BYTES("a"), BYTES("1")};
    call->instead = command_find(call->registry, args[0]);
    call->instead_args = args;
    call->instead_count = COUNT_OF(args);
}

static const struct command rows[] = {{.id = 991,
                                       .name = "setting",
                                       .run = run_setting,
                                       .arity = 1,
                                       .place = COMMAND_SESSION,
                                       .flags = COMMAND_LOADING},
                                      {.id = 990,
                                       .name = "latewrite",
                                       .run = run_late_write,
                                       .arity = 1,
                                       .place = COMMAND_LOCAL,
                                       .waits = true}};
static const struct command_family family = {rows, COUNT_OF(rows)};

static void exchange(struct box_client *client, const char *request, const char *expected) {
    box_client_send(&box, client, request);
    cr_expect(box_client_expect(&box, client, expected), "%s", request);
}

static void begin(void) {
    replica_box_init(&box, 3);
    box.configure = configure;
    command_registry_add(box.registry, &family);
    uint32_t leader = replica_box_start(&box);
    follower = leader % 3 + 1;
    admin = replica_box_client(&box, leader);
    replica_box_run(&box, 1000 * 1000);
}

static void end(void) {
    box_client_close(&box, admin);
    box_client_close(&box, guest);
    replica_box_clear(&box);
}

static void connect_guest(uint32_t node) {
    guest = replica_box_client(&box, node);
    replica_session_confirm_login(box.replicas[node], guest->session);
}

static void close_default_user(void) {
    exchange(admin, "RAFT USER default allchannels resetpass\r\n", "+OK\r\n");
}

TestSuite(provisional_login, .init = begin, .fini = end);

Test(provisional_login, is_revoked_by_a_change_that_was_acknowledged_before) {
    box.starved[follower] = true;
    close_default_user();
    connect_guest(follower);
    box_client_send(&box, guest, "SET a 1\r\nDBSIZE\r\nMULTI\r\n");
    replica_box_run(&box, 100 * 1000);
    cr_expect_eq(guest->replies.size, 0);
    box.starved[follower] = false;
    cr_expect(box_client_expect(&box, guest, "-" NOAUTH "\r\n-" NOAUTH "\r\n-" NOAUTH "\r\n"));
    exchange(admin, "DBSIZE\r\n", ":0\r\n");
}

Test(provisional_login, becomes_final_without_a_command) {
    connect_guest(follower);
    replica_box_run(&box, 10 * 1000);
    close_default_user();
    exchange(guest, "SET a 1\r\nDBSIZE\r\n", "+OK\r\n:1\r\n");
}

Test(provisional_login, is_final_at_once_on_a_leader_with_a_lease) {
    box.replicas[admin->node]->config.read_mode = REPLICA_READ_LEASE;
    connect_guest(admin->node);
    cr_expect_eq(guest->session->login_barrier, 0);
}

Test(provisional_login, allows_only_local_commands_on_a_partitioned_node) {
    box.cut[follower] = true;
    close_default_user();
    replica_box_run(&box, 2 * 1000 * 1000);
    connect_guest(follower);
    exchange(guest, "UNWATCH\r\n", "+OK\r\n");
    box_client_send(&box, guest, "SET a 1\r\n");
    replica_box_run(&box, 6 * 1000 * 1000);
    cr_expect(box_client_expect(&box, guest, NO_LEADER));
    box.cut[follower] = false;
    replica_box_run(&box, 2 * 1000 * 1000);
    exchange(guest, "UNWATCH\r\n", "-" NOAUTH "\r\n");
}

/* The follower lags for so long that it lets local commands begin. */
static void begin_late_write(void) {
    connect_guest(follower);
    box_client_send(&box, guest, "LATEWRITE\r\n");
    replica_box_run(&box, 700 * 1000);
    cr_expect_eq(guest->replies.size, 0);
}

Test(provisional_login, delays_the_write_of_a_waiting_command) {
    box.starved[follower] = true;
    exchange(admin, "SET b 1\r\n", "+OK\r\n");
    begin_late_write();
    exchange(admin, "GET a\r\n", "$-1\r\n");
    box.starved[follower] = false;
    cr_expect(box_client_expect(&box, guest, "+OK\r\n"));
    exchange(admin, "GET a\r\n", "$1\r\n1\r\n");
}

Test(provisional_login, refuses_the_write_of_a_waiting_command_when_revoked) {
    box.starved[follower] = true;
    close_default_user();
    begin_late_write();
    box.starved[follower] = false;
    cr_expect(box_client_expect(&box, guest, "-" NOAUTH "\r\n"));
    exchange(admin, "GET a\r\n", "$-1\r\n");
}

Test(provisional_login, refuses_the_write_of_a_waiting_command_on_a_partitioned_node) {
    box.cut[follower] = true;
    begin_late_write();
    replica_box_run(&box, 6 * 1000 * 1000);
    cr_expect(box_client_expect(&box, guest, NO_LEADER));
}

/* The follower restarts, and the guest connects while it loads its log. */
static void send_transaction_while_loading(void) {
    replica_box_boot(&box, follower);
    cr_assert_eq(replica_state(box.replicas[follower]), REPLICA_RECOVERING);
    connect_guest(follower);
    box_client_send(&box, guest, "MULTI\r\nSETTING\r\nEXEC\r\n");
}

Test(provisional_login, delays_a_transaction_on_a_loading_node) {
    replica_box_kill(&box, follower);
    send_transaction_while_loading();
    cr_expect(box_client_expect(&box, guest, "+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n"));
}

Test(provisional_login, refuses_a_transaction_on_a_loading_node_when_revoked) {
    replica_box_kill(&box, follower);
    close_default_user();
    send_transaction_while_loading();
    cr_expect(box_client_expect(
        &box, guest,
        "+OK\r\n+QUEUED\r\n-EXECABORT Transaction discarded because of: " NOAUTH "\r\n"));
    exchange(admin, "GET a\r\n", "$-1\r\n");
}
