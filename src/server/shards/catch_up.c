/* catch_up.c: see catch_up.h. */
#include "src/server/shards/catch_up.h"

#include "base/memory.h"
#include "src/replica/state/task.h"
#include "src/server/client/client.h"
#include "src/server/cluster/status.h"

enum catch_up catch_up_poll(const struct command_call *call, uint64_t *barrier, bool is_needed) {
    const struct server *server = call_server(call);
    if (call->in_group || !is_needed) return CATCH_UP_DONE;
    if (*barrier == 0) *barrier = replica_barrier_begin(server->replica);
    if (replica_barrier_is_passed(server->replica, *barrier)) return CATCH_UP_DONE;
    uint64_t limit_us = (uint64_t)CONFIG_NUMBER(&server->config, RAFT_UNSEALED_TIMEOUT) * 1000;
    return call->waited_us < limit_us ? CATCH_UP_WAITING : CATCH_UP_TIMED_OUT;
}

bool catch_up_may_lag(const struct command_call *call) {
    const struct server *server = call_server(call);
    return !status_is_leader(server) || !replica_may_read_at_once(server->replica);
}

void catch_up_refuse(struct command_call *call) {
    reply_error(call->reply, replica_unavailable_error(call_server(call)->replica));
}

struct catch_up_task {
    struct task task;
    uint64_t barrier;
    command_function *proceed;
};

static bool poll_catch_up(struct task *task, struct command_call *call) {
    struct catch_up_task *wait = (struct catch_up_task *)task;
    enum catch_up result = catch_up_poll(call, &wait->barrier, catch_up_may_lag(call));
    if (result == CATCH_UP_DONE) wait->proceed(call);
    if (result == CATCH_UP_TIMED_OUT) catch_up_refuse(call);
    return result != CATCH_UP_WAITING;
}

void catch_up_then(struct command_call *call, command_function *proceed) {
    struct catch_up_task *wait = memory_allocate(sizeof(*wait));
    *wait = (struct catch_up_task){.task = {.poll = poll_catch_up, .release = task_free},
                                   .proceed = proceed};
    task_start(call, &wait->task);
}
