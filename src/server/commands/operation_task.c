/* operation_task.c: see operation_task.h. */
#include "src/server/commands/operation_task.h"

#include "src/server/client/client.h"

static void release(struct task *task) {
    struct operation_task *base = (struct operation_task *)task;
    replica_operation_forget(base->replica, base->number);
    task_free(task);
}

void operation_task_start(struct command_call *call, struct operation_task *base,
                          struct replica_operation operation,
                          bool (*poll)(struct task *task, struct command_call *call)) {
    struct replica *replica = call_server(call)->replica;
    *base = (struct operation_task){.task = {.poll = poll, .release = release},
                                    .replica = replica,
                                    .number = replica_operate(replica, &operation)};
    task_start(call, &base->task);
}

bool operation_task_answered(const struct operation_task *base, struct replica_answer *answer) {
    return replica_operation_answered(base->replica, base->number, answer);
}
