/* handover.c: see handover.h. */
#include "src/server/psync/handover.h"

#include <stdio.h>

#include "base/memory.h"
#include "src/server/psync/link.h"
#include "storages/core/keyspace/loans.h"
#include "storages/core/structures/pause.h"
#include "storages/core/structures/source_state.h"

enum {
    TIMEOUT_DEFAULT_MS = 10 * 1000,
    PAUSE_MS = 5 * 1000,
    PAUSE_AGAIN_US = 1000 * 1000,
    GETACK_SIZE = sizeof("*3\r\n$8\r\nREPLCONF\r\n$6\r\nGETACK\r\n$1\r\n*\r\n") - 1,
};

enum step {
    STEP_IDLE,
    STEP_PAUSE,    /* pauses writes and waits for the replica's ACK */
    STEP_HANDOVER, /* RAFT HANDOVER was proposed; waits for the leader to promote the replica */
    STEP_UNPAUSE,
};

struct handover {
    struct server *server;
    enum step step;
    struct own_command command;

    bool has_target, force;
    char host[REPLCONF_HOST_SIZE];
    uint16_t port;
    bool is_redis_8; /* the target is Redis 8 or Valkey */
    bool is_valkey;
    uint64_t began_us, timeout_ms;

    bool must_unpause; /* the cluster was not paused before */
    bool is_aborted;
    uint64_t paused_us;
    bool has_sent_getack;
    uint64_t getack_offset; /* the end of the stream when GETACK was proposed */
};

struct handover *handover_create(struct server *server) {
    struct handover *handover = memory_allocate_zeroed(sizeof(*handover));
    handover->server = server;
    return handover;
}

void handover_destroy(struct handover *handover) {
    if (handover == NULL) return;
    own_command_cancel(&handover->command);
    memory_release(handover);
}

static const struct source_state *source_of(const struct handover *handover) {
    return storages_source(replica_storages(handover->server->replica));
}

static const struct effects_state *effects_of(const struct handover *handover) {
    return storages_effects_state(replica_storages(handover->server->replica));
}

const char *handover_state_name(const struct handover *handover) {
    if (source_of(handover)->phase == SOURCE_HANDING_OVER) return "failover-in-progress";
    if (handover->step == STEP_IDLE) return NULL;
    return handover->step < STEP_HANDOVER ? "waiting-for-sync" : "failover-in-progress";
}

/* --- FAILOVER --------------------------------------------------------------------------------- */

static bool names(const struct handover_request *request, const char *host, uint32_t port) {
    return request->has_target && request->port == port &&
           bytes_equal_ignoring_case(request->host, bytes_of_text(host));
}

static bool can_be_promoted(const struct psync_link *link) {
    return link_is_listed(link) && link->request.is_psync && replconf_is_server(&link->replconf) &&
           !link->replconf.is_rdb_only && link->replconf.filter == FILTER_NONE;
}

/* Without a target, any replica. The newest connection counts. */
static const struct psync_link *find_target(const struct handover *handover,
                                            const struct handover_request *request) {
    const struct psync_link *found = NULL;
    for (const struct psync_link *link = handover->server->psync_links->first; link != NULL;
         link = link->next)
        if (can_be_promoted(link) &&
            (!request->has_target || names(request, link->replconf.host, link->replconf.port)))
            found = link;
    return found;
}

static const char *reason_of_last_failure(const struct handover *handover,
                                          const struct handover_request *request) {
    const struct link_failure *last = &handover->server->psync_links->last_failure;
    return last->reason[0] != '\0' && names(request, last->host, last->port) ? last->reason : NULL;
}

static bool names_member(const struct members *members, const struct handover_request *request) {
    for (uint32_t i = 0; i < members->count; i++)
        if (names(request, members->at[i].host, members->at[i].port)) return true;
    return false;
}

/* In a cluster, FAILOVER without a target always means a member. */
bool handover_is_meant(const struct handover *handover, const struct handover_request *request) {
    const struct members *members = replica_members(handover->server->replica);
    if (handover_state_name(handover) != NULL) return true;
    if (members == NULL || (members->count > 1 && names_member(members, request))) return false;
    if (reason_of_last_failure(handover, request) != NULL) return true;
    if (members->count > 1) return request->has_target && find_target(handover, request) != NULL;
    return source_is_followed(source_of(handover)) ||
           find_target(handover, &(struct handover_request){0}) != NULL;
}

static bool refuse(const struct handover *handover, const struct handover_request *request,
                   struct reply *reply) {
    const struct psync_link *target = find_target(handover, request);
    bool is_online = target != NULL && (!request->has_target || target->state == LINK_ONLINE);
    const char *failure = reason_of_last_failure(handover, request);
    if (handover_state_name(handover) != NULL)
        reply_error(reply, "ERR FAILOVER already in progress.");
    else if (source_is_followed(source_of(handover)))
        reply_error(reply, "ERR FAILOVER is not valid when server is a replica.");
    else if (request->force && !(request->timeout_ms > 0 && request->has_target))
        reply_error(reply, "ERR FAILOVER with force option requires both a timeout and target HOST "
                           "and IP.");
    else if (!is_online && failure != NULL)
        reply_error_format(reply, "ERR FAILOVER target replica is not online: %s", failure);
    else if (target == NULL)
        reply_error(reply, "ERR FAILOVER target HOST and PORT is not a replica.");
    else if (!is_online)
        reply_error(reply, "ERR FAILOVER target replica is not online.");
    else
        return false;
    return true;
}

static void set_target(struct handover *handover, const struct psync_link *link) {
    handover->has_target = true;
    memcpy(handover->host, link->replconf.host, sizeof(handover->host));
    handover->port = link->replconf.port;
    handover->is_valkey = link->replconf.valkey_major != 0;
    handover->is_redis_8 = link->replconf.is_redis_8 || handover->is_valkey;
}

/* This runs inside a command, so handover_tend() sends the first proposal. */
void handover_begin(struct handover *handover, const struct handover_request *request,
                    struct reply *reply) {
    if (refuse(handover, request, reply)) return;
    struct server *server = handover->server;
    *handover = (struct handover){
        .server = server,
        .step = STEP_PAUSE,
        .force = request->force,
        .began_us = clock_us(),
        .timeout_ms = request->timeout_ms > 0 ? (uint64_t)request->timeout_ms : TIMEOUT_DEFAULT_MS,
        .must_unpause = storages_pause(replica_storages(server->replica))->mode == PAUSE_NONE,
    };
    if (request->has_target) set_target(handover, find_target(handover, request));
    log_line(&server->log, LOG_LEVEL_NOTICE,
             "FAILOVER to a Redis replica: pausing writes until it has caught up");
    reply_ok(reply);
}

bool handover_abort(struct handover *handover) {
    if (handover_state_name(handover) == NULL) return false;
    if (handover->step == STEP_IDLE) /* Another node began it. */
        *handover = (struct handover){.server = handover->server, .step = STEP_HANDOVER};
    handover->is_aborted = true;
    return true;
}

/* --- the steps -------------------------------------------------------------------------------- */

static void finish(struct handover *handover) {
    handover->step = handover->must_unpause ? STEP_UNPAUSE : STEP_IDLE;
    if (handover->must_unpause)
        own_command_send(handover->server, &handover->command, "CLIENT UNPAUSE");
}

static void fail(struct handover *handover, const char *reason) {
    log_line(&handover->server->log, LOG_LEVEL_WARNING, "FAILOVER to a Redis replica aborted: %s",
             reason);
    finish(handover);
}

/* The ACK that answers a GETACK does not count the GETACK itself. */
static bool has_caught_up(const struct handover *handover, const struct psync_link *link) {
    uint64_t end = effects_of(handover)->offset;
    if (link->state != LINK_ONLINE || backlog_cursor_lag(link->cursor) > 0) return false;
    bool ends_with_getack =
        handover->has_sent_getack && end == handover->getack_offset + GETACK_SIZE;
    return link->acknowledged_offset == end ||
           (ends_with_getack && link->acknowledged_offset == handover->getack_offset);
}

static const struct psync_link *find_caught_up(const struct handover *handover) {
    for (const struct psync_link *link = handover->server->psync_links->first; link != NULL;
         link = link->next) {
        bool is_target =
            !handover->has_target || (link->replconf.port == handover->port &&
                                      strcmp(link->replconf.host, handover->host) == 0);
        if (is_target && can_be_promoted(link) && has_caught_up(handover, link)) return link;
    }
    return NULL;
}

static void propose_handover(struct handover *handover, bool is_forced) {
    const struct effects_state *effects = effects_of(handover);
    handover->step = STEP_HANDOVER;
    own_command_send(handover->server, &handover->command, "RAFT HANDOVER %s %u %s %llu%s%s%s",
                     handover->host, handover->port, effects->id,
                     (unsigned long long)effects->offset, is_forced ? " FORCE" : "",
                     handover->is_redis_8 ? " REDIS8" : "", handover->is_valkey ? " VALKEY" : "");
}

static void time_out(struct handover *handover) {
    if (!handover->force) {
        fail(handover, "the replica did not catch up before the timeout");
        return;
    }
    log_line(&handover->server->log, LOG_LEVEL_WARNING,
             "FAILOVER FORCE: promoting %s:%u although it has not caught up. Writes that it lacks "
             "will be lost",
             handover->host, handover->port);
    propose_handover(handover, true);
}

static bool await_replica(struct handover *handover, uint64_t now_us) {
    /* An element that is lent may still return, and the replica needs that write. */
    bool has_loans = loans_count(storages_loans(replica_storages(handover->server->replica))) > 0;
    const struct psync_link *link = has_loans ? NULL : find_caught_up(handover);
    if (handover->is_aborted) {
        fail(handover, "FAILOVER ABORT was sent");
    } else if (!effects_of(handover)->is_on) {
        fail(handover, "the replication stream has ended");
    } else if (handover->paused_us == 0 || now_us - handover->paused_us >= PAUSE_AGAIN_US) {
        handover->paused_us = now_us;
        own_command_send(handover->server, &handover->command, "CLIENT PAUSE %d WRITE", PAUSE_MS);
    } else if (link != NULL) {
        set_target(handover, link);
        propose_handover(handover, false);
    } else if ((now_us - handover->began_us) / 1000 >= handover->timeout_ms) {
        time_out(handover);
    } else if (!handover->has_sent_getack) {
        handover->has_sent_getack = true;
        handover->getack_offset = effects_of(handover)->offset;
        own_command_send(handover->server, &handover->command, "RAFT EFFECTS GETACK");
    } else {
        return false;
    }
    return true;
}

static bool await_promotion(struct handover *handover) {
    const struct source_state *source = source_of(handover);
    if (source->phase == SOURCE_HANDING_OVER) {
        if (!handover->is_aborted) return false;
        handover->is_aborted = false;
        own_command_send(handover->server, &handover->command, "RAFT HANDOVER ABORT");
    } else if (source->phase == SOURCE_NONE) {
        fail(handover, source->error);
    } else {
        log_line(&handover->server->log, LOG_LEVEL_NOTICE,
                 "FAILOVER to a Redis replica succeeded: the cluster now follows %s:%u",
                 source->host, source->port);
        finish(handover);
    }
    return true;
}

bool handover_tend(struct handover *handover) {
    if (handover->step == STEP_IDLE) return false;
    if (handover->command.is_open) {
        enum own_command_status status = own_command_poll(&handover->command);
        if (status == OWN_COMMAND_RUNNING) return false;
        /* An abort that fails has come too late, and the state shows the outcome. */
        bool is_decided = handover->step == STEP_UNPAUSE || source_is_followed(source_of(handover));
        if (status == OWN_COMMAND_FAILED && !is_decided) {
            fail(handover, handover->command.error);
            return true;
        }
    }
    if (handover->step == STEP_PAUSE) return await_replica(handover, clock_us());
    if (handover->step == STEP_HANDOVER) return await_promotion(handover);
    handover->step = STEP_IDLE;
    return false;
}
