/* task.h: the state of a command that has to wait for its reply.
 *
 * The command's row has `waits`. Its function runs once: it parses the arguments, begins the work
 * and calls task_start(). The session then polls the task whenever the command is first in line,
 * and releases it when the reply is written or the client leaves. A session has at most one task,
 * because nothing behind such a command is parsed.
 *
 * A read that waits is not a task: reads are pipelined, and have no effect. It stays in the reply
 * queue and later runs from the beginning (session/pending.c, search/queries.c). */
#pragma once

#include "storages/core/command/command.h"

struct session;

/* The first member of the command's own state. */
struct task {
    /* True: it has replied, has set call->instead, or has started a task that takes its place.
     * It must not close its own session, which would release the task while it runs. */
    bool (*poll)(struct task *task, struct command_call *call);
    /* Called exactly once, whether or not the task has finished. Frees the task. */
    void (*release)(struct task *task);
    bool may_never_end;                /* if so, it is dropped after its client's end of input */
    bool stops_reading;                /* if so, its client's next commands stay in the socket */
    bool is_unblockable;               /* CLIENT UNBLOCK applies to it */
    enum command_unblocking unblocked; /* if so, the next poll has to reply */
};

/* Takes over the task and polls it once. A transaction or script cannot be suspended, so there an
 * unfinished task is released and the command fails. */
void task_start(struct command_call *call, struct task *task);

/* The `release` of a task that owns nothing but its allocation. */
void task_free(struct task *task);

/* Polls the task of the call's session, and releases it if it has finished. */
void session_poll_task(struct command_call *call);
/* Does nothing if the session has no task. */
void session_release_task(struct session *session);
