/* run.h: checks a command where it runs, and prepares its call.
 *
 * Permissions, modules and slots are replicated state, and may have changed since the command was
 * admitted (admission.c). Every caller of a command names its context here, and `run_rules` says
 * which checks that context skips. A context without a row gets all checks, and sees only the log.
 * The commands that a script calls are checked in src/lua/caller.c. */
#pragma once

#include "src/replica/session/rights.h"
#include "src/replica/session/slot_checks.h"

enum run_context {
    RUN_APPLY,       /* a committed record */
    RUN_CONDITIONS,  /* those of an EXEC, in the apply */
    RUN_MEASURED,    /* only for the size of its keys, or of a read's reply in the apply */
    RUN_SOURCE,      /* a command of a followed Redis, in the apply */
    RUN_READ,        /* a read, or a trial (trials.c), outside the log */
    RUN_REMOTE_READ, /* the same for a gateway */
    RUN_FANOUT,      /* a command that the gateway replaces with other commands for the shards */
    RUN_LOCAL,       /* a node-local command or a task that is first in the reply queue */
    RUN_IN_EXEC,     /* a node-local command of a transaction */
    RUN_ADMITTED,    /* directly after the admission: a SESSION command, or any on a loading node */
    RUN_CONTEXTS,
};

/* In the order in which they are made. */
enum run_check {
    RUN_ALLOWED = 0,
    RUN_CHECK_LOADED = 1 << 0, /* the node has not freed its data to load a snapshot */
    RUN_CHECK_PERMISSIONS = 1 << 1,
    RUN_CHECK_MODULE = 1 << 2,
    RUN_CHECK_SLOTS = 1 << 3,
    RUN_CHECK_ALL = (1 << 4) - 1,
};

/* What a command may depend on. Each value includes those before it. */
enum run_view {
    VIEW_LOG,     /* the replicated state and log time. Its caller adds the entry's seed. */
    VIEW_SESSION, /* its client's session */
    VIEW_NODE,    /* this node's clock and random numbers */
};

static const struct run_rules {
    enum run_view view;
    unsigned skips;
} run_rules[RUN_CONTEXTS] = {
    /* Every node must decide alike, so the apply ignores the state of this one. */
    [RUN_APPLY] = {VIEW_LOG, RUN_CHECK_LOADED},
    /* The slots of the whole transaction have been checked. */
    [RUN_CONDITIONS] = {VIEW_LOG, RUN_CHECK_LOADED | RUN_CHECK_SLOTS},
    /* It has no effect and no reply. */
    [RUN_MEASURED] = {VIEW_LOG, RUN_CHECK_ALL},
    /* The source has executed it already. source_run() stops following if it cannot. */
    [RUN_SOURCE] = {VIEW_LOG, RUN_CHECK_ALL},
    [RUN_READ] = {VIEW_NODE},
    [RUN_REMOTE_READ] = {VIEW_NODE},
    /* The shards check the rest for each part. */
    [RUN_FANOUT] = {VIEW_LOG, RUN_CHECK_ALL & ~RUN_CHECK_PERMISSIONS},
    /* It uses no keys, and its admission or its apply was final. */
    [RUN_LOCAL] = {VIEW_NODE, RUN_CHECK_ALL & ~RUN_CHECK_LOADED},
    /* It uses no keys, but it may have been queued long before the EXEC. */
    [RUN_IN_EXEC] = {VIEW_SESSION, RUN_CHECK_ALL & ~RUN_CHECK_PERMISSIONS},
    /* Nothing has changed since the admission. */
    [RUN_ADMITTED] = {VIEW_SESSION, RUN_CHECK_ALL},
};

/* Which keys a command may have in cluster mode. */
enum run_slots {
    SLOTS_ONE,        /* those of one slot that this shard owns */
    SLOTS_SPANNING,   /* see replica_slots_refuse_spanning() */
    SLOTS_STANDALONE, /* one of these two, for a standalone client that has not taken the gateway */
    SLOTS_OWED,       /* see replica_slots_drop_owed() */
    SLOTS_CHECKED,    /* any: the unit that it belongs to has been checked */
};

struct run_caller {
    uint64_t client;
    uint32_t user;
    enum run_slots slots;
    struct session *session; /* NULL unless the client is on this node */
};

static inline struct run_caller run_caller_of(struct session *session) {
    return (struct run_caller){.client = session->id,
                               .user = session->user,
                               .slots = session->is_standalone ? SLOTS_STANDALONE : SLOTS_ONE,
                               .session = session};
}

/* The rare parts of run_refusal(). Each returns true after an error reply. */
bool run_refuses_unloaded(struct replica *replica, const struct command *command,
                          struct reply *reply);
bool run_refuses_module(const struct replica *replica, const struct command *command,
                        struct reply *reply);
bool run_refuses_slots(struct replica *replica, enum run_slots slots, struct session *session,
                       const struct request *request, struct reply *reply);

/* With a constant context, only that context's checks are compiled. */
#define RUN_INLINE static inline __attribute__((always_inline))

/* Returns the check that has refused the command and written the error, or RUN_ALLOWED. */
RUN_INLINE MUST_USE enum run_check run_refusal(struct replica *replica, enum run_context context,
                                               struct run_caller caller,
                                               const struct request *request, struct reply *reply) {
    unsigned checks = ~run_rules[context].skips;
    if (context == RUN_APPLY && INJECTED(replica->config.planted, REPLICA_PLANTED_JUDGE_ONCE))
        checks &= ~(unsigned)RUN_CHECK_PERMISSIONS;
    if ((checks & RUN_CHECK_LOADED) != 0 && UNLIKELY(replica->is_unloaded) &&
        run_refuses_unloaded(replica, request->command, reply))
        return RUN_CHECK_LOADED;
    if ((checks & RUN_CHECK_PERMISSIONS) != 0 &&
        UNLIKELY(users_may_bind(storages_users(replica->storages), caller.user)) &&
        replica_refuses(replica, caller.user, caller.session, request, reply))
        return RUN_CHECK_PERMISSIONS;
    if ((checks & RUN_CHECK_MODULE) != 0 && UNLIKELY(request->command->module != 0) &&
        run_refuses_module(replica, request->command, reply))
        return RUN_CHECK_MODULE;
    if ((checks & RUN_CHECK_SLOTS) != 0 && UNLIKELY(replica_is_in_cluster_mode(replica)) &&
        run_refuses_slots(replica, caller.slots, caller.session, request, reply))
        return RUN_CHECK_SLOTS;
    return RUN_ALLOWED;
}

/* The same, and if the command is allowed, fills `call`. This is the only source of calls. */
RUN_INLINE MUST_USE enum run_check run_begin(struct replica *replica, enum run_context context,
                                             struct run_caller caller,
                                             const struct request *request, struct reply *reply,
                                             struct command_call *call) {
    enum run_check refusal = run_refusal(replica, context, caller, request, reply);
    if (UNLIKELY(refusal != RUN_ALLOWED)) return refusal;
    enum run_view view = run_rules[context].view;
    int64_t now_ms = storages_now_ms(replica->storages);
    *call = (struct command_call){
        .command = request->command,
        .storages = replica->storages,
        .args = request->args,
        .count = request->count,
        .db = request->db,
        .no_touch = request->no_touch,
        .in_group = request->in_group,
        .reply = reply,
        .now_ms = now_ms,
        .present_ms = now_ms,
        .client = caller.client,
        .user = caller.user,
        .session = view >= VIEW_SESSION ? caller.session : NULL,
        .registry = replica->config.registry,
    };
    if (view == VIEW_NODE) {
        call->present_ms = replica_log_ms(replica);
        call->own_ms = (int64_t)(replica->now.now_us / 1000);
        call->seed = random_next(&replica->random);
        call->origin = replica->proposer.origin;
        call->only_reads = request->command->place == COMMAND_LOG;
        call->scans = replica->scans;
        call->is_node_local = true;
        if (context == RUN_READ && call->only_reads)
            call->restrictions = replica_restrictions(replica);
    }
    return RUN_ALLOWED;
}

/* Whether a read has seen a key that has expired by the leader's clock, but not yet by log time.
 * Its reply then does not count (SAFETY 3). */
static inline bool run_met_due_key(struct replica *replica, const struct command_call *call) {
    return UNLIKELY(call->deadline_met_ms != 0) &&
           call->deadline_met_ms <= replica_read_present_ms(replica);
}

/* The same, and requests a tick if so. */
static inline bool run_needs_tick(struct replica *replica, const struct command_call *call) {
    if (!run_met_due_key(replica, call)) return false;
    replica->tick_wanted = true;
    return true;
}

/* A trial needs no tick, because it goes to the log instead. */
static inline bool trial_met_due_key(struct replica *replica, const struct command_call *call) {
    if (replica->config.read_mode == REPLICA_READ_LOCAL) return call->deadline_met_ms != 0;
    return run_met_due_key(replica, call) &&
           !INJECTED(replica->config.planted, REPLICA_PLANTED_TRIAL_IGNORES_DUE_KEY);
}
