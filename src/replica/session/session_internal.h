/* session_internal.h: a client's command, from request to reply. */
#pragma once

#include "src/replica/consensus/consensus_internal.h"
#include "src/replica/state/request_record.h"

/* Whether the command touches only this node or its connection, and neither keys nor the log. */
static inline bool command_is_node_local(const struct command *command) {
    return command->place == COMMAND_SESSION || command->place == COMMAND_LOCAL;
}

/* Whether the command that has just run is a script that needs usage_polls_review_script(). */
static inline bool script_asked_for_usage(const struct replica *replica) {
    return UNLIKELY(replica->script_poll != NULL);
}

/* Calls into gateway/ and remote/. */
struct gateway_callbacks {
    /* For a standalone client, and for all once the node has a gateway: see check_slots(). */
    struct verdict (*admit)(struct replica *replica, struct session *session,
                            const struct request *request);
    /* Whether only other shards would run the command or, with `or_any_part`, may run a part. */
    bool (*is_foreign)(struct replica *replica, const struct session *session,
                       const struct request *request, bool or_any_part);
    /* Whether the gateway will take the command that it has just admitted. */
    bool (*takes)(const struct session *session);
    /* For a command that it has admitted. False if that takes the ordinary path. */
    bool (*take)(struct replica *replica, struct session *session, const struct request *request);
    /* For the command being admitted: whether a queued read may concern its keys. */
    bool (*may_follow_read)(const struct session *session);
    /* Whether a write that it had taken by this time is still on its way. */
    bool (*has_earlier_write)(const struct replica *replica, uint64_t since_us);
    /* After its input was parsed as far as possible, while it changes its subscriptions. */
    void (*end_parsing)(struct replica *replica, struct session *session);
    /* Writes the reply of the session's first PENDING_GATEWAY. False if it has none yet. */
    bool (*answer)(struct replica *replica, struct session *session, const struct pending *first);
    /* Ends its wait at its shard and, with `unsubscribes`, its sharded subscriptions. False if it
     * has neither. */
    bool (*depart)(struct replica *replica, struct session *session, bool unsubscribes);
    /* Frees session->gateway. */
    void (*drop)(struct replica *replica, struct session *session);
    /* CLIENT UNBLOCK. False if the client is not blocked in the gateway. */
    bool (*unblock)(struct replica *replica, struct session *session, enum command_unblocking how);
    /* LETTER_MOVED for a standalone client that is parked. */
    void (*take_over)(struct replica *replica, struct session *session, const struct letter *moved);
    /* Keeps a letter for the gateway of a remote origin. */
    void (*keep_letter)(struct replica *replica, uint64_t origin, const struct letter *letter);
    /* Keeps a change for the gateways that tap this shard. */
    void (*keep_change)(struct replica *replica, const struct letter *change);
    /* For the caches of this node's standalone clients. True if its gateway made the change. */
    bool (*note_change)(struct replica *replica, const struct letter *change);
    /* A sharded letter for a standalone client. False if it is delivered as usual. */
    bool (*intercept)(struct replica *replica, struct session *session,
                      const struct letter *letter);
    /* Standalone clients that subscribe or track have other shards from now on. */
    void (*adopt_listeners)(struct replica *replica);
    /* MESSAGE_REMOTE. False if it is malformed. */
    bool (*receive)(struct replica *replica, const struct shard_envelope *envelope);
    /* The replicated state was replaced. */
    void (*forget_results)(struct replica *replica);
};

/* The flags of the commands that are search queries or may call them. */
enum { COMMAND_MAY_QUERY = COMMAND_READS_INDEX | COMMAND_SCRIPTED };
#define COMMAND_MAY_BE_DEFERRED (COMMAND_MAY_QUERY | COMMAND_QUERIES_KEY)

/* Makes a command wait for a search index: search/query_admission.c. It must be the last check. */
static inline struct verdict check_queries(struct replica *replica, struct session *session,
                                           const struct request *request) {
    if (LIKELY((request->command->flags & COMMAND_MAY_BE_DEFERRED) == 0 &&
               !session->queries.has_sent))
        return verdict_run();
    return replica->callbacks->admit_query(replica, session, request);
}

/* Runs a command outside the log. Returns false if a search query in it is deferred. */
static inline bool run_unless_deferred(struct replica *replica, struct session *session,
                                       struct command_call *call) {
    if (UNLIKELY((call->command->flags & COMMAND_MAY_BE_DEFERRED) != 0))
        return replica->callbacks->run_query(replica, session, call);
    storages_run(call);
    return true;
}

/* The leader's time, as far as a read has to respect it (SAFETY 3). */
static inline int64_t replica_read_present_ms(struct replica *replica) {
    return (int64_t)(replica->leading ? replica_present_ms(replica)
                                      : replica->reads.leader_stamp_ms);
}

/* --- observe.c -------------------------------------------------------------------------------- */

/* The observer's clock as a command begins; 0 if nobody looks on. */
static inline uint64_t observe_begin(const struct replica *replica) {
    const struct replica_observer *observer = replica->config.observer;
    return observer == NULL ? 0 : observer->clock_ns();
}

/* As it ends: took_ns is the time since `began_ns`, which becomes the present. */
void replica_observe(const struct replica *replica, struct session *session,
                     struct replica_observed *observed, uint64_t *began_ns);

/* For commands of COMMAND_SCRIPTED: tells the observer of those that they call. Lent to the call.
 */
struct script_observer {
    struct command_witness witness;
    const struct replica *replica;
    struct session *session;
    uint64_t began_ns;
    bool is_trial;
};

/* `began_ns`: as the program begins, by observe_begin(). */
void replica_observe_script(const struct replica *replica, struct session *session,
                            struct command_call *call, uint64_t name_case, uint64_t began_ns,
                            struct script_observer *observer);

/* The errors and bytes that a reply has so far, or that a command has added to it. */
struct reply_extent {
    uint32_t errors;
    size_t bytes;
};

static inline struct reply_extent reply_extent(const struct reply *reply) {
    return (struct reply_extent){reply->errors, reply->out == NULL ? 0 : reply->out->size};
}

/* A reply that has overflowed, or was switched off meanwhile, counts as empty. */
static inline struct reply_extent reply_since(const struct reply *reply,
                                              struct reply_extent before) {
    struct reply_extent now = reply_extent(reply);
    return (struct reply_extent){now.errors - before.errors,
                                 now.bytes > before.bytes ? now.bytes - before.bytes : 0};
}

static inline void replica_observe_request(const struct replica *replica, struct session *session,
                                           const struct request *request, struct reply_extent reply,
                                           uint64_t *began_ns) {
    if (replica->config.observer == NULL) return;
    struct replica_observed observed = {.command = request->command,
                                        .name_case = request->name_case,
                                        .args = request->args,
                                        .count = request->count,
                                        .db = request->db,
                                        .in_group = request->in_group,
                                        .errors = reply.errors,
                                        .reply_bytes = reply.bytes};
    replica_observe(replica, session, &observed, began_ns);
}

/* `session` is NULL if the command's client is on another node. */
static inline void replica_observe_refusal(const struct replica *replica, struct session *session,
                                           const struct command *command) {
    const struct replica_observer *observer = replica->config.observer;
    if (session != NULL && observer != NULL) observer->refused(session, command);
}

/* --- rights.c --------------------------------------------------------------------------------- */
/* A script's call was not carried out: for this reason, perhaps. */
void replica_note_refused_call(const struct replica *replica, struct session *session,
                               const struct command_call *call);

/* --- watching.c ------------------------------------------------------------------------------- */
void session_run_watch(struct command_call *call);
/* The WATCH with these arguments has been answered, at this moment of the state. */
void session_begin_watching(struct replica *replica, struct session *session,
                            const struct request *request);
void session_unwatch(struct replica *replica, struct session *session);
/* The next EXEC has to be guarded; and whether it fails for certain. */
bool session_watches(const struct session *session);
bool session_watch_is_lost(struct replica *replica, const struct session *session);
/* The EXEC that the client sent, rebuilt from its guard. Its arguments are in replica_args(). */
struct request exec_of_guard(struct replica *replica, const struct command_record *guard);
/* A guarded group's commands that are this node's affair: kept, run in their turn, dropped.
 * Each is checked against `user`, or with RECORD_OF_NOBODY against the session's user then.
 * `login` is what was decided for it (multi_logins.c). */
void session_keep_own(struct session *session, const struct request *request, uint32_t user,
                      struct login login);
/* They cannot change cluster settings. `reason` ends that error: "... in a transaction that". */
void session_run_own(struct replica *replica, struct session *session, const char *reason,
                     struct reply *reply);
void session_drop_own(struct session *session);

/* --- tracking.c ------------------------------------------------------------------------------- */
/* Whether what the client reads now is noted. */
bool session_tracks(const struct session *session);
/* The same of this command, with which CLIENT CACHING may have had its effect. */
bool session_choose_tracking(struct session *session, const struct command *command);
/* CHANGED, FLUSHED or READ. */
void replica_take_news(struct replica *replica, const struct letter *letter);
/* For the gateway. A key of another shard was changed, by this client of this node unless 0. */
void replica_take_foreign_change(struct replica *replica, const struct letter *change,
                                 uint64_t client);
void replica_invalidate_slots(struct replica *replica, struct slot_range range);
void replica_invalidate_standalone(struct replica *replica, bool only_broadcasts);
/* The reply that shows the key has been written. */
void session_note_shown(struct replica *replica, struct session *session, struct bytes key,
                        bool may_be_stale);
/* The client has logged in, or users have changed. */
void session_review_tracking(struct replica *replica, struct session *session);
/* The state is another one: nobody can tell what has changed. */
void replica_lose_tracked(struct replica *replica);
/* Before reads are asked for. */
void replica_ask_if_current(struct replica *replica);
/* At a turn's end; true if there is more to do at once. */
bool replica_tend_tracking(struct replica *replica);
uint64_t replica_tracking_deadline_us(const struct replica *replica);
void session_untrack(struct replica *replica, struct session *session);
void replica_clear_tracking(struct replica *replica);

/* --- lifetime.c ------------------------------------------------------------------------------- */

static inline void session_hold(struct session *session) {
    session->references++;
}

/* NULL if its client has left. */
struct session *replica_find_session(const struct replica *replica, uint64_t id);
void session_let_go(struct session *session);
void session_list_add(struct session_list *list, struct session *session);
void session_list_clear(struct session_list *list);
/* After a disconnection: cancels the writes that are not sealed, and tells the cluster. */
void session_cancel_unsealed(struct replica *replica, struct session *session);
void session_note_gone(struct replica *replica, struct session *session);
/* Carry out replica_client_departs(), for one session or for all that are listed. Only between
 * commands. */
void session_order_departure(struct replica *replica, struct session *session);
void replica_order_departures(struct replica *replica);
/* Closes a subscriber whose subscriptions differ from those planned when its commands were parsed.
 * Its client subscribes again on a new connection. */
void session_end_subscriber(struct replica *replica, struct session *session);

/* Asks the driver to look at the session: it has new output, or may be read from again. */
static inline void session_mark_dirty(struct replica *replica, struct session *session) {
    if (session->dirty || session->closed) return;
    session->dirty = true;
    session_hold(session);
    session->dirty_next = NULL;
    if (replica->dirty_last == NULL) {
        replica->dirty_first = session;
    } else {
        replica->dirty_last->dirty_next = session;
    }
    replica->dirty_last = session;
}

/* --- pending.c -------------------------------------------------------------------------------- */
/* For a write that goes into the open batch. */
void session_push_write(struct replica *replica, struct session *session,
                        const struct request *request);
/* These two store a copy of the command. A read requests its read index, if it needs one. */
void session_push_read(struct replica *replica, struct session *session,
                       const struct request *request);
void session_push_local(struct replica *replica, struct session *session,
                        const struct request *request);
void session_push_gateway(struct replica *replica, struct session *session,
                          const struct request *request, bool is_read);

/* A reply that is known now. It goes to the output, or to the end of the queue. */
struct immediate {
    struct reply reply;
    struct buffer *out;
    size_t before;
};

struct immediate immediate_begin(struct replica *replica, struct session *session, bool silent);
void immediate_end(struct replica *replica, struct session *session, struct immediate *immediate);

/* Parsing stops until the last entry is answered. */
void session_wait_for_last(struct session *session);
/* The last entry is an EXEC. Attaches the name cases of its commands. */
void session_keep_group_cases(struct replica *replica, struct session *session);

/* Answers entries from the front of the queue until one has to wait. */
void session_pump(struct replica *replica, struct session *session);
/* Before the client's next write is applied: the reads before it run now, whatever their index. */
void session_pump_to_write(struct replica *replica, struct session *session);
/* The client's next write was certainly not executed. `kind` selects its error. */
void session_refuse_write(struct replica *replica, struct session *session, enum pending_kind kind);
/* Returns the write's name case. Those of a transaction's commands move to `group_cases`. */
uint64_t session_pop_write(struct replica *replica, struct session *session);
void session_pop_parked(struct replica *replica, struct session *session);
/* Drops all entries without a reply. */
void session_clear_pending(struct replica *replica, struct session *session);

/* --- execute.c -------------------------------------------------------------------------------- */
/* Runs a read or a LOCAL command, and writes its reply to the output. Returns false, without a
 * reply, if the command has to run again: it waits for its task or its login, it is a failed trial
 * or a deferred query, or `may_need_tick` is set and it saw a key that is due (SAFETY 3). */
bool session_run(struct replica *replica, struct session *session, const struct request *request,
                 bool may_need_tick, uint64_t waited_us);
/* Runs a SESSION command, which may leave a task. Returns false if it has done nothing, because it
 * needs the log and its client's login is not final. */
bool session_run_at_once(struct replica *replica, struct session *session,
                         const struct request *request);
/* Runs a prepared call and reports it to the observer. If `own` is not NULL, the command publishes
 * or subscribes during the replay of the log, and its client's own messages go there. */
void session_run_call(struct replica *replica, struct command_call *call, uint64_t name_case,
                      struct buffer *own);
/* Runs such a command outside of a transaction: see subscriptions_are_early(). */
void session_run_early(struct replica *replica, struct session *session,
                       const struct request *request);

/* --- wakeups.c -------------------------------------------------------------------------------- */
void replica_add_reader(struct replica *replica, struct session *session);
/* Pumps all sessions with waiting reads, after a read index has been applied. */
void replica_pump_readers(struct replica *replica);
/* Schedules the next poll of the session's task, which has waited since `since_us`. */
void replica_poll_later(struct replica *replica, struct session *session, uint64_t since_us);
/* Polls the tasks that are due, or with `at_once` all of them. */
void replica_pump_asking(struct replica *replica, bool at_once);

/* --- client_pause.c --------------------------------------------------------------------------- */
/* For a command that is parsed during a pause. */
struct verdict check_paused_request(struct replica *replica, const struct session *session,
                                    const struct request *request);

static inline struct verdict check_client_pause(struct replica *replica,
                                                const struct session *session,
                                                const struct request *request) {
    if (LIKELY(storages_pause(replica->storages)->mode == PAUSE_NONE)) return verdict_run();
    return check_paused_request(replica, session, request);
}

/* A batch with these flags was sealed before its node knew of the pause that is on: it is skipped.
 */
bool replica_postpones(const struct replica *replica, uint32_t flags);
/* One of this node's own was: nobody hears of that. */
void replica_postpone_batch(struct replica *replica, struct batch *batch);
/* After each entry: a pause may have begun or ended. */
void replica_tend_pause(struct replica *replica);
/* What was kept goes into the open batch. */
void replica_release_postponed(struct replica *replica);

static inline bool replica_pause_is_open(const struct replica *replica) {
    return UNLIKELY(replica->proposer.postponed != NULL) ||
           UNLIKELY(storages_pause(replica->storages)->count != replica->pause_seen);
}

#define REPLICA_GIVEN_UP                                                                           \
    "UNBLOCKED the cluster has not heard of this node for too long: nothing was taken"

#define UNKNOWN_IN_TIME                                                                            \
    "UNKNOWN the cluster did not answer in time: this write may or may not have been executed"

/* --- blocked.c -------------------------------------------------------------------------------- */
/* What was just taken off the FIFO has no answer yet. */
void session_park(struct replica *replica, struct session *session, bool silent);
/* Forgets that it was about to wait, or waits, for something to read. */
void session_stop_following(struct replica *replica, struct session *session);
/* The session has resumed a ledger whose command is blocked. */
void session_resume_parked(struct replica *replica, struct session *session,
                           const struct command *command, bool silent);
/* The client's reply stays unsent, so that a ledger's pop can be put back. It may have no session.
 */
void replica_withhold_reply(struct replica *replica, uint64_t client);
/* Closes an agent's connection without another reply. The agent then resumes its ledger. */
void session_leave_node(struct replica *replica, struct session *session);
/* Pushes the write for a record of ledger/proposals.h. Nothing is parsed until it is applied. */
void session_await_record(struct replica *replica, struct session *session);
/* Ends what has lasted long enough; when that is due next, by this node's clock. */
void replica_tend_followers(struct replica *replica);
void replica_release_followers(struct replica *replica); /* This node learns nothing any more. */
/* For those that a stopped transaction has unblocked. No rollback restores their node-local wait,
 * and their answers were dropped with its other letters. */
void replica_release_dismissed_followers(struct replica *replica);
uint64_t replica_followers_deadline_us(const struct replica *replica);
/* waiters_answers.begin: the answer is written to session->answer. */
struct waiter_answer replica_begin_answer(void *replica, const struct waiter_client *client);
void replica_answer_parked(struct replica *replica, const struct letter *letter);
/* LETTER_LOAN: proposes to take or decline it. */
void replica_note_loan(struct replica *replica, const struct letter *letter);
/* Its RECORD_TAKE is applied. Returns false if the client cannot get the answer any more. */
bool replica_answer_lent(struct replica *replica, uint64_t client, uint64_t loan);
/* The client is gone: cancels its RECORD_TAKE, unless that is sealed. */
void session_cancel_take(struct replica *replica, struct session *session);
/* Nobody hears of what was taken: `undo` (waiters.h) goes into the next batch. */
void replica_give_back(struct replica *replica, uint8_t db, struct bytes undo);
/* The client of this node that waits for other nodes (WAIT), or for something to read, does so no
 * more; false: it does not. */
bool replica_unblock(struct replica *replica, uint64_t client, enum command_unblocking how);
/* Ends the wait of a blocked client with MOVED to replica->successor, unless it is served first. */
void session_redirect_parked(struct replica *replica, struct session *session);
/* This node's clients wait no more, and hear why: the state knows nothing of them any more. Those
 * who only follow go on. */
void replica_release_parked(struct replica *replica, const char *error, bool ends);
/* The same where the state still has them: the log is told as soon as there is one, and what they
 * are served until then is given back. Their connections end. A client whose command may have had a
 * lasting effect gets -UNKNOWN in place of `error`. */
void replica_abandon_parked(struct replica *replica, const char *error);

/* --- intake.c --------------------------------------------------------------------------------- */
/* Whether the command must not overlap with other commands of its client. A node-local command
 * waits for the earlier ones, and a logged command makes the later ones wait. */
static inline bool command_runs_alone(const struct command *command) {
    return command_is_node_local(command) ? !command->pipelines : command->waits;
}

/* Parses and routes the commands in the session's query buffer. */
void session_take_in(struct replica *replica, struct session *session);
/* The command in `parser`. Its row is NULL if its name or its number of arguments is wrong. */
struct request session_parsed_request(const struct session *session,
                                      const struct request_parser *parser);
/* The steps of session_take_in(), for an agent's link. The first parses at most `size_max` bytes.
 * After REQUEST_DONE, session->parser holds a command, which counts as consumed. It also returns
 * REQUEST_NEED_MORE if the session has to wait, and arranges for parsing to resume. */
enum request_status session_parse(struct replica *replica, struct session *session,
                                  size_t size_max);
struct verdict session_admit_parsed(struct replica *replica, struct session *session,
                                    struct request *request);
/* For any verdict but VERDICT_WAIT. False if the command has had no effect, and has to wait. */
bool session_take_admitted(struct replica *replica, struct session *session,
                           struct request *request, struct verdict verdict);
/* The same for a command that runs in the log, although it may only read. */
void session_log_admitted(struct replica *replica, struct session *session,
                          struct request *request);
/* Where a command outside of a transaction would run now. */
enum command_place session_place_of(const struct replica *replica, const struct session *session,
                                    const struct request *request);
/* Puts a command into the open batch. */
void session_write(struct replica *replica, struct session *session, const struct request *request);
/* Runs a read now, or queues it. */
void session_read(struct replica *replica, struct session *session, const struct request *request);

/* --- multi.c ---------------------------------------------------------------------------------- */

/* UNWATCH is queued like others. */
static inline bool is_multi_command(const struct session *session, uint16_t id) {
    return id >= ID_MULTI && id <= (session->in_multi ? ID_WATCH : ID_UNWATCH);
}

void multi_take(struct replica *replica, struct session *session, const struct request *request);
void multi_queue(struct replica *replica, struct session *session, const struct request *request);
/* True if the request selects a database for the later commands of its transaction. */
bool multi_plan_database(const struct replica *replica, const struct session *session,
                         const struct request *request, uint8_t *selected);
/* The session is in no MULTI any more. */
void multi_forget(struct session *session);
/* Appends a command to the transaction that EXEC is writing into the open batch. */
void multi_append_record(struct replica *replica, struct session *session,
                         const struct request *request, uint32_t user);
/* Whether the transaction runs only if the guard of this EXEC holds. */
bool multi_is_guarded(const struct session *session, const struct request *exec);
/* Whether transactions run without the log: while the node loads, or on a witness. */
bool multi_runs_early(const struct replica *replica);
/* Replies to a refused command, and makes its transaction fail. */
void multi_refuse(struct replica *replica, struct session *session, const struct command *command,
                  struct verdict refusal, struct reply *reply);

/* EXEC IFEQ and the like. */
static inline bool request_has_conditions(const struct request *request) {
    return UNLIKELY(request->command->takes_conditions) && request->count > 1;
}

/* A queued command. The caller clears `args`. */
struct queued {
    struct request request;
    struct request_args args;
    bool is_local; /* touches only this node */
};
/* Takes the next command from `rest`, a part of session->multi. */
bool multi_next(const struct replica *replica, const struct session *session, struct bytes *rest,
                struct queued *queued);

/* Whether the command is an EXEC that will try to run the queued commands. */
static inline bool session_executes_transaction(const struct session *session,
                                                const struct command *command) {
    return command->id == ID_EXEC && session->in_multi && !session->multi_failed;
}

/* --- multi_logins.c --------------------------------------------------------------------------- */
struct verdict multi_logins_admit(struct replica *replica, struct session *session,
                                  const struct request *exec);

/* The admission check. It has to follow check_slots(), which decides about forwarding. */
static inline struct verdict check_multi_logins(struct replica *replica, struct session *session,
                                                const struct request *request) {
    if (LIKELY(!session->multi_logins.is_queued) ||
        !session_executes_transaction(session, request->command))
        return verdict_run();
    return multi_logins_admit(replica, session, request);
}

/* Follows the logins through the queued commands of an admitted EXEC. */
struct login_walk {
    struct bytes rest;
    uint32_t user; /* of the next command */
};

static inline struct login_walk login_walk_begin(const struct session *session) {
    return (struct login_walk){buffer_bytes(&session->multi_logins.decisions), session->user};
}

/* Returns what was decided for the next command. */
struct login login_walk_step(struct login_walk *walk, const struct command *command);

/* --- rejections.c ----------------------------------------------------------------------------- */
/* For the error in session->parser. The connection ends after its earlier replies. */
void reject_protocol_error(struct replica *replica, struct session *session);

/* For an unknown command, or a wrong number of arguments. */
void reject_unresolved(struct replica *replica, struct session *session,
                       const struct request *request);

/* For a command that the admission has refused. */
void reject_refused(struct replica *replica, struct session *session, const struct request *request,
                    struct verdict refusal);

/* --- substitute.c ----------------------------------------------------------------------------- */
/* Logs call->instead in place of `request`, if the client's login allows it. A refusal is written
 * to call->reply. After VERDICT_WAIT, nothing was done and the command has to run again. */
struct verdict session_log_substitute(struct replica *replica, struct session *session,
                                      const struct request *request,
                                      const struct command_call *call);

/* --- query_buffer.c --------------------------------------------------------------------------- */

/* After parsing. Resets a buffer that is fully consumed, and frees a large one. */
void session_trim_input(struct session *session);

/* --- trials.c --------------------------------------------------------------------------------- */

/* The reply queue must be empty, because the command may have to be logged after all. */
static inline bool may_be_tried(const struct replica *replica, const struct session *session,
                                const struct command *command) {
    return (session->queue.count == 0 ||
            INJECTED(replica->config.planted, REPLICA_PLANTED_NO_OP_OVERTAKES)) &&
           (command->likely_reads != NULL || command->id == ID_EXEC);
}

/* Whether this is a PUBLISH that will probably need no log entry, once the node is current. */
bool session_may_publish_directly(struct replica *replica, const struct session *session,
                                  const struct request *request);
/* The last admission check: whether the command is worth a wait for a read index. */
bool session_trial_waits(struct replica *replica, struct session *session,
                         const struct request *request);
/* These return true if the command, or the transaction of this EXEC, was answered. */
bool session_try_as_read(struct replica *replica, struct session *session,
                         const struct request *request);
bool session_try_transaction(struct replica *replica, struct session *session,
                             const struct request *exec);

/* A script's record says whether its node was above maxmemory: check_script_memory(). */
static inline uint8_t session_memory_flag(const struct session *session,
                                          const struct command *command) {
    bool matters = UNLIKELY(session->is_out_of_memory) && (command->flags & COMMAND_SCRIPTED) != 0;
    return matters ? RECORD_OUT_OF_MEMORY : 0;
}

/* --- driver_checks.c -------------------------------------------------------------------------- */
/* Those that this command will impose when its transaction runs. They apply to all of it. */
uint8_t request_restrictions(const struct replica *replica, const struct request *request);
uint8_t script_restrictions(const struct replica *replica, const struct session *session);

/* For command_record.restrictions. */
static inline uint8_t record_restrictions(const struct replica *replica,
                                          const struct session *session,
                                          const struct command *command) {
    if (LIKELY((command->flags & COMMAND_SCRIPTED) == 0)) return 0;
    return script_restrictions(replica, session);
}

static inline uint8_t request_touch_flag(const struct request *request) {
    return UNLIKELY(request->no_touch) ? RECORD_NO_TOUCH : 0;
}

/* --- subscriptions.c -------------------------------------------------------------------------- */
/* SUBSCRIBE, PSUBSCRIBE or SSUBSCRIBE. */
bool command_begins_subscription(const struct command *command);
/* SSUBSCRIBE or SUNSUBSCRIBE. */
static inline bool command_is_sharded_subscription(const struct command *command) {
    return UNLIKELY((command->flags & COMMAND_SUBSCRIBES) != 0) &&
           emitter_subscribing(command).kind == TOPIC_SHARDED;
}

/* Whether it has subscriptions in the applied state. */
bool session_is_subscriber(struct replica *replica, const struct session *session);
/* Plans the subscriptions of the ledger that it has resumed. False if its user may not have all. */
bool session_adopt_topics(struct replica *replica, struct session *session);
/* `index` is below session_subscriptions(). The name is lent until the plans change. */
struct bytes session_planned_topic(const struct session *session, enum topic_kind kind,
                                   uint32_t index);
bool session_has_planned(const struct session *session, enum topic_kind kind, struct bytes name);
/* Notes what the client will be subscribed to when this command is done. */
void session_plan_topics(struct replica *replica, struct session *session,
                         const struct request *request);

static inline void session_plan(struct replica *replica, struct session *session,
                                const struct request *request) {
    if (UNLIKELY((request->command->flags & COMMAND_SUBSCRIBES) != 0))
        session_plan_topics(replica, session, request);
}

/* The apply has found or left the client without a subscription to this sharded channel. */
void session_unplan_sharded(struct session *session, struct bytes channel);
/* The apply has refused this command because of its slot. False if the client's planned
 * subscriptions cannot be corrected, so that its connection has to end. */
bool session_unplan_refused(struct replica *replica, struct session *session,
                            const struct request *request);
void session_forget_plans(struct session *session);
/* All that the client listens to, or will soon. */
struct user;
bool session_may_hear_all(const struct session *session, const struct user *user);

/* A subscriber that speaks RESP2 may send few commands. */
static inline bool session_is_out_of_context(const struct session *session,
                                             const struct command *command) {
    return UNLIKELY(session->subscriptions > 0) && session->protocol == 2 &&
           !(command->flags & (COMMAND_SUBSCRIBES | COMMAND_FOR_SUBSCRIBERS));
}

struct verdict refuse_subscriber(struct replica *replica, const struct command *command);

static inline struct verdict check_subscriber(struct replica *replica,
                                              const struct session *session,
                                              const struct command *command) {
    return session_is_out_of_context(session, command) ? refuse_subscriber(replica, command)
                                                       : verdict_run();
}

/* Publishing and subscribing go on among this node's own clients: it is alone, and reads its log.
 */
bool subscriptions_are_early(const struct replica *replica);
/* Runs such a command. What the caller hears by it is put into `own`. */
void subscriptions_run_early(struct replica *replica, struct command_call *call,
                             struct buffer *own);
void subscriptions_forget_early(struct replica *replica, const struct session *session);
/* The log can be had: it learns who has subscribed. Or it never will. */
void subscriptions_end_early(struct replica *replica);

/* --- backpressure.c --------------------------------------------------------------------------- */
/* Whatever the directives say: one entry has to hold what a client sends as one. */
enum { QUERY_BYTES_MAX = 1 << 30 };
/* Whether the client's next command has to wait. `full`: replica_is_full(). */
bool session_is_held(struct replica *replica, const struct session *session, bool full);
/* On a full node: whether the input that was just parsed with this result has to wait. */
bool session_needs_room(struct replica *replica, struct session *session,
                        enum request_status status);
/* Puts it on the list of those that replica_resume_paused() looks at. */
void session_pause(struct replica *replica, struct session *session);
void replica_resume_paused(struct replica *replica);
/* The same before an iteration's input is read: see replica_go_on(). */
void replica_resume_interrupted(struct replica *replica);
/* Whether the first queued read has to wait for the next iteration, because this one is long. */
bool session_yields(struct replica *replica, struct session *session);
bool session_may_read(const struct replica *replica, const struct session *session);
/* It has sent more than client-query-buffer-limit lets a client have waiting: it has to go. */
bool session_is_over_limit(const struct replica *replica, const struct session *session);

/* --- outcome.c -------------------------------------------------------------------------------- */
#define UNKNOWN_RESENT                                                                             \
    "UNKNOWN this attempt was not executed, but the same write of a closed connection may still "  \
    "be"
/* Certainly not executed: the open batch was never sent. */
void replica_fail_unsealed(struct replica *replica);
/* From now on an empty batch is sent in place of each that was sealed `wait_us` ago, and of those
 * behind it (SAFETY 18). */
void replica_give_up_sealed(struct replica *replica, uint64_t wait_us);
/* The empty batch was applied: the commands of this one are certainly not executed. */
void replica_revoked(struct replica *replica, struct batch *batch);
/* The origin is closed: what it had sealed behind `last` is certainly not executed. */
void replica_origin_closed(struct replica *replica, uint64_t last);
/* "Unknown" for what was sealed at least `wait_us` ago. */
void replica_fail_sealed(struct replica *replica, uint64_t wait_us);
/* What became of the window's batches can't be learnt any more: "unknown" for all of it, and
 * another origin is opened (SAFETY 19). */
void replica_renew_origin(struct replica *replica);

/* --- deliveries.c ----------------------------------------------------------------------------- */
/* An atomic unit has ended: its letters go to this node's clients. */
void replica_deliver(struct replica *replica);
/* Writes a message for a subscriber. */
void session_deliver(struct replica *replica, struct session *session, const struct letter *letter);
/* LETTER_LINE */
void replica_write_line(struct replica *replica, const struct letter *letter);

/* --- reads.c ---------------------------------------------------------------------------------- */
enum { READ_RETRY_US = 100 * 1000 };
/* Runs the reads whose index is applied. Returns true if there were any. */
bool replica_drain_reads(struct replica *replica);
/* The oldest read in line waits since: UINT64_MAX if none does. */
uint64_t replica_oldest_read_us(const struct replica *replica);
/* Whether a queued read has its read index, or needs none. */
bool replica_has_read_index(const struct replica *replica, const struct pending *read);
/* Those that have waited for so long; 0: all. */
void replica_fail_old_reads(struct replica *replica, uint64_t bound);
/* The same for one session. The errors are written when it is pumped. */
void session_fail_old_reads(const struct replica *replica, struct session *session, uint64_t bound);
/* Requests a read index for waiting reads, again if the last request seems lost. */
void replica_tend_reads(struct replica *replica);
/* True while the client has pending commands, or this node may lack a write that was acknowledged
 * before the client's command arrived. Starts to catch up. False too if the node cannot. */
bool session_is_outdated(struct replica *replica, struct session *session);
/* Tells these two cases apart: true if the node has caught up. */
bool session_is_current(struct replica *replica, const struct session *session);

/* --- write_order.c ---------------------------------------------------------------------------- */

struct verdict write_order_verdict(struct replica *replica, struct session *session,
                                   const struct request *request);

static inline struct verdict check_write_order(struct replica *replica, struct session *session,
                                               const struct request *request) {
    const struct command *command = request->command;
    if (LIKELY((command->flags & (COMMAND_PUBSUB | COMMAND_SCRIPTED)) == 0) &&
        command->id != ID_EXEC)
        return verdict_run();
    return write_order_verdict(replica, session, request);
}

/* For REASON_EARLIER_WRITES: whether the command is worth another check. */
bool write_order_wait_is_over(const struct replica *replica, const struct session *session);
/* Whether the batches that precede the session's admitted PUBLISH are applied. */
bool write_order_is_applied(const struct replica *replica, const struct session *session);

/* The session's next command has to wait, for the reason in session->wait. */
void write_order_note_wait(struct replica *replica, const struct session *session,
                           const struct request *request);
/* All paused sessions were resumed with this read index applied. Returns true if a publisher may
 * have been looked at before a write that it waits for. */
bool write_order_note_resumed(struct replica *replica, uint64_t ready_context);
