/* task.c: see task.h. */
#include "src/replica/state/task.h"

#include "base/memory.h"
#include "src/replica/state/session.h"

void task_start(struct command_call *call, struct task *task) {
    CHECK(call->command->waits);
    if (task->poll(task, call)) {
        task->release(task);
    } else if (call->in_group || call->in_script) {
        reply_error(call->reply, "ERR this command cannot wait inside a transaction");
        task->release(task);
    } else {
        struct session *session = call->session;
        session->task = task;
    }
}

void task_free(struct task *task) {
    memory_release(task);
}

void session_poll_task(struct command_call *call) {
    struct session *session = call->session;
    struct task *task = session->task;
    if (!task->poll(task, call)) return;
    session->has_left_wait |= task->is_unblockable && session->departure != DEPARTURE_NONE;
    if (session->task == task) session->task = NULL; /* Otherwise it has started a successor. */
    task->release(task);
}

void session_release_task(struct session *session) {
    struct task *task = session->task;
    session->task = NULL;
    if (task != NULL) task->release(task);
}
