/* catch_up.c: see catch_up.h. */
#include "src/server/shards/catch_up.h"

#include "src/server/client/client.h"
#include "src/server/cluster/status.h"

enum catch_up catch_up(struct command_call *call, bool is_needed) {
    const struct server *server = call_server(call);
    struct session *session = call->session;
    bool is_current = call->in_group || !is_needed;
    if (!is_current) {
        if (session->wait_number == 0)
            session->wait_number = replica_barrier_begin(server->replica);
        is_current = replica_barrier_is_passed(server->replica, session->wait_number);
    }
    uint64_t limit_us = (uint64_t)CONFIG_NUMBER(&server->config, RAFT_UNSEALED_TIMEOUT) * 1000;
    call->later = !is_current && call->waited_us < limit_us;
    if (call->later) return CATCH_UP_WAITING;
    session->wait_number = 0;
    return is_current ? CATCH_UP_DONE : CATCH_UP_TIMED_OUT;
}

bool catch_up_may_lag(const struct command_call *call) {
    const struct server *server = call_server(call);
    return !status_is_leader(server) || !replica_may_read_at_once(server->replica);
}

bool catch_up_or_refuse(struct command_call *call, bool is_needed) {
    enum catch_up result = catch_up(call, is_needed);
    if (result == CATCH_UP_TIMED_OUT)
        reply_error(call->reply, replica_unavailable_error(call_server(call)->replica));
    return result == CATCH_UP_DONE;
}
