/* test_task.c: a waiting command's task is released exactly once, however the command ends. */
#include <criterion/criterion.h>

#include "base/memory.h"
#include "src/replica/state/task.h"
#include "tests/unit/fixtures/replica_box.h"

enum { WAIT_US = 20 * 1000 };

static struct replica_box box;
static struct box_client *client;
static int started, released;

static void release(struct task *task) {
    released++;
    memory_release(task);
}

static void start(struct command_call *call, bool (*poll)(struct task *, struct command_call *)) {
    struct task *task = memory_allocate(sizeof(*task));
    *task = (struct task){.poll = poll, .release = release};
    started++;
    task_start(call, task);
}

static bool poll_second(struct task *task, struct command_call *call) {
    (void)task;
    if (call->waited_us < (uint64_t)4 * WAIT_US) return false;
    reply_integer(call->reply, 1);
    return true;
}

static bool poll_first(struct task *task, struct command_call *call) {
    (void)task;
    if (call->waited_us < WAIT_US) return false;
    start(call, poll_second);
    return true;
}

/* Waits in two phases, each with its own task. */
static void run_phases(struct command_call *call) {
    start(call, poll_first);
}

static const struct command rows[] = {{.id = 990,
                                       .name = "phases",
                                       .run = run_phases,
                                       .arity = 1,
                                       .place = COMMAND_LOCAL,
                                       .waits = true}};
static const struct command_family family = {rows, COUNT_OF(rows)};

static void begin(void) {
    replica_box_init(&box, 1);
    command_registry_add(box.registry, &family);
    client = replica_box_client(&box, replica_box_start(&box));
}

static void end(int tasks) {
    box_client_close(&box, client);
    cr_expect_eq(started, tasks);
    cr_expect_eq(released, tasks);
    replica_box_clear(&box);
}

TestSuite(task, .init = begin);

Test(task, is_replaced_by_its_successor) {
    box_client_send(&box, client, "PHASES\r\nEXISTS a\r\n");
    cr_expect(box_client_expect(&box, client, ":1\r\n:0\r\n"));
    cr_expect_eq(released, 2);
    end(2);
}

Test(task, ends_with_its_connection) {
    box_client_send(&box, client, "PHASES\r\n");
    replica_box_run(&box, WAIT_US / 2);
    cr_expect_eq(released, 0);
    end(1);
}

Test(task, cannot_wait_in_a_transaction) {
    box_client_send(&box, client, "MULTI\r\nPHASES\r\nEXEC\r\n");
    cr_expect(box_client_expect(
        &box, client,
        "+OK\r\n+QUEUED\r\n*1\r\n-ERR this command cannot wait inside a transaction\r\n"));
    cr_expect_eq(released, 1);
    end(1);
}
