/* test_run.c: which checks each context makes where a command runs, and what its call sees. */
#include <criterion/criterion.h>

#include "src/replica/session/run.h"
#include "storages/core/command/modules.h"
#include "tests/unit/fixtures/replica_box.h"

static struct replica_box box;
static struct replica *replica;
static struct box_client *client;

static const struct command probe = {.id = 990,
                                     .name = "probe",
                                     .arity = 3,
                                     .place = COMMAND_READ,
                                     .flags = COMMAND_READONLY,
                                     .keys = {.first = 1, .last = 2, .step = 1},
                                     .key_flags = "RO access",
                                     .categories = "read"};

static void begin(void) {
    replica = box.replicas[replica_box_begin(&box, 1)];
    client = replica_box_client(&box, 1);
}

static void end(void) {
    replica->is_unloaded = false;
    box_client_close(&box, client);
    replica_box_clear(&box);
}

TestSuite(run, .init = begin, .fini = end);

/* The rules are repeated here, so that a skipped check has to be written twice. */
enum {
    LOADED = RUN_CHECK_LOADED,
    PERMISSIONS = RUN_CHECK_PERMISSIONS,
    MODULE = RUN_CHECK_MODULE,
    SLOTS = RUN_CHECK_SLOTS,
};
static const struct {
    enum run_context context;
    unsigned checks;
    bool sees_session, sees_node;
} contexts[] = {
    {RUN_APPLY, PERMISSIONS | MODULE | SLOTS},
    {RUN_CONDITIONS, PERMISSIONS | MODULE},
    {RUN_MEASURED, 0},
    {RUN_SOURCE, 0},
    {RUN_READ, LOADED | PERMISSIONS | MODULE | SLOTS, true, true},
    {RUN_REMOTE_READ, LOADED | PERMISSIONS | MODULE | SLOTS, true, true},
    {RUN_FANOUT, PERMISSIONS},
    {RUN_LOCAL, LOADED, true, true},
    {RUN_IN_EXEC, PERMISSIONS, true},
    {RUN_ADMITTED, 0, true},
};
_Static_assert(COUNT_OF(contexts) == RUN_CONTEXTS, "each context has a row");

static void configure(const char *request) {
    box_client_send(&box, client, request);
    cr_assert(box_client_expect(&box, client, "+OK\r\n"), "%s", request);
}

static enum run_check try_context(enum run_context context, const struct command *command,
                                  struct buffer *out, struct command_call *call) {
    static const struct bytes args[] = {BYTES("probe"), BYTES("a"), BYTES("b")};
    struct request request = {.command = command, .args = args, .count = 3, .protocol = 2};
    struct reply reply = {.out = out, .protocol = 2};
    return run_begin(replica, context, run_caller_of(client->session), &request, &reply, call);
}

static void expect_refusals(const struct command *command, enum run_check check,
                            const char *error) {
    for (size_t i = 0; i < COUNT_OF(contexts); i++) {
        struct buffer out = {0};
        struct command_call call = {0};
        unsigned expected = contexts[i].checks & check;
        cr_expect_eq(try_context(contexts[i].context, command, &out, &call), expected, "row %zu",
                     i);
        cr_expect_eq(call.command == NULL, expected != 0, "row %zu: a refusal gives no call", i);
        struct bytes text = bytes_slice(buffer_bytes(&out), 0, strlen(error));
        cr_expect(bytes_equal(text, bytes_of_text(expected != 0 ? error : "")), "row %zu: %.*s", i,
                  (int)out.size, out.data);
        buffer_clear(&out);
    }
}

Test(run, on_an_unloaded_node) {
    replica->is_unloaded = true;
    expect_refusals(&probe, RUN_CHECK_LOADED, "-LOADING");
}

Test(run, an_unloaded_node_runs_local_commands_that_wait_or_need_no_data) {
    static const struct command rows[] = {
        {.name = "waits", .place = COMMAND_LOCAL, .waits = true},
        {.name = "loading", .place = COMMAND_LOCAL, .flags = COMMAND_LOADING},
    };
    replica->is_unloaded = true;
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        struct command_call call;
        cr_expect_eq(try_context(RUN_LOCAL, &rows[i], NULL, &call), RUN_ALLOWED, "%s",
                     rows[i].name);
    }
}

Test(run, without_permission) {
    configure("RAFT USER default allchannels resetkeys\r\n");
    expect_refusals(&probe, RUN_CHECK_PERMISSIONS, "-NOPERM");
}

Test(run, with_a_module_that_is_off) {
    configure("RAFT SET enabled-modules 0\r\n");
    struct command of_module = probe;
    of_module.module = MODULE_JSON;
    expect_refusals(&of_module, RUN_CHECK_MODULE, "-ERR unknown command");
}

Test(run, with_keys_of_two_slots) {
    configure("RAFT SET cluster-enabled 1\r\n");
    expect_refusals(&probe, RUN_CHECK_SLOTS, "-CROSSSLOT");
}

Test(run, a_call_has_its_user_and_sees_only_what_its_context_may) {
    client->session->user = USER_OPERATOR;
    for (size_t i = 0; i < COUNT_OF(contexts); i++) {
        struct command_call call = {0};
        cr_assert_eq(try_context(contexts[i].context, &probe, NULL, &call), RUN_ALLOWED);
        cr_expect_eq(call.user, USER_OPERATOR, "row %zu", i);
        cr_expect_eq(call.session != NULL, contexts[i].sees_session, "row %zu", i);
        cr_expect_eq(call.seed != 0, contexts[i].sees_node, "row %zu", i);
        cr_expect_eq(call.own_ms != 0, contexts[i].sees_node, "row %zu", i);
    }
}
