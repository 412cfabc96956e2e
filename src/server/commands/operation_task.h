/* operation_task.h: the base of a task that sends a request to the leader (replica_operate()).
 * Releasing the task withdraws the request, so that it is not sent to a later leader. */
#pragma once

#include "src/replica/state/replica.h"
#include "src/replica/state/task.h"

struct operation_task { /* the first member of an allocation that owns nothing else */
    struct task task;
    struct replica *replica;
    uint64_t number;
};

/* Fills in `base`, opens the operation and starts the task. */
void operation_task_start(struct command_call *call, struct operation_task *base,
                          struct replica_operation operation,
                          bool (*poll)(struct task *task, struct command_call *call));
/* False until a leader has answered. */
bool operation_task_answered(const struct operation_task *base, struct replica_answer *answer);
