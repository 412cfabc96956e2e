/* driver_checks.h: the admission checks that ask the driver (replica_config.admit), which knows
 * about logins, memory and start-up, and the restrictions that it has imposed. */
#pragma once

#include "src/replica/session/session_internal.h"
#include "storages/core/keyspace/allowance.h"

/* Holds back a refusal for lack of a login or of memory while its cause may be gone already. */
struct verdict confirm_driver_verdict(struct replica *replica, struct session *session,
                                      const struct command *command, struct verdict verdict);

static inline struct verdict check_driver(struct replica *replica, struct session *session,
                                          const struct command *command) {
    if (replica->config.admit == NULL) return verdict_run();
    struct verdict verdict = replica->config.admit(session, command);
    if (LIKELY(verdict.kind == VERDICT_RUN)) return verdict;
    return confirm_driver_verdict(replica, session, command, verdict);
}

/* Sets session->is_out_of_memory. Never refuses, but waits until the answer is known. */
struct verdict session_note_memory(struct replica *replica, struct session *session);

/* Above maxmemory a script may start, but may not call commands that need memory. */
static inline struct verdict check_script_memory(struct replica *replica, struct session *session,
                                                 const struct command *command) {
    if (LIKELY((command->flags & COMMAND_SCRIPTED) == 0)) return verdict_run();
    return session_note_memory(replica, session);
}

/* `first` is the command's first argument, or empty. */
struct verdict check_restricted_command(struct replica *replica, struct session *session,
                                        const struct command *command, struct bytes first);

static inline bool session_may_be_restricted(const struct replica *replica,
                                             const struct session *session) {
    return UNLIKELY((replica->restrictions | session->multi_restrictions) != 0 ||
                    storages_settings(replica->storages)->min_replicas_to_write != 0);
}

static inline struct verdict check_restrictions(struct replica *replica, struct session *session,
                                                const struct request *request) {
    if (!session_may_be_restricted(replica, session)) return verdict_run();
    struct bytes first = request->count > 1 ? request->args[1] : (struct bytes){0};
    return check_restricted_command(replica, session, request->command, first);
}

struct verdict check_full_member(struct replica *replica, struct session *session,
                                 const struct request *request);

/* Refuses a write that the fullest member is known to have no memory for. */
static inline struct verdict check_free_memory(struct replica *replica, struct session *session,
                                               const struct request *request) {
    if (LIKELY(replica->free_memory.fullest.state == MEMORY_OPEN)) return verdict_run();
    return check_full_member(replica, session, request);
}

/* Every member's reserve has room for a smaller request. */
enum { LARGE_REQUEST_BYTES = 1 << 20 };

struct verdict check_large_request(struct replica *replica, struct session *session,
                                   const struct request *request);

/* On the leader: whether every member has room for these commands of a gateway. */
bool forwarded_records_fit(struct replica *replica, struct bytes records);

/* Refuses a request that is too large for the memory of some member. That cannot be left to the
 * apply: every member has to hold the entry first. */
static inline struct verdict check_request_size(struct replica *replica, struct session *session,
                                                const struct request *request) {
    if (LIKELY(session->parser.consumed + session->multi.size <= LARGE_REQUEST_BYTES))
        return verdict_run();
    return check_large_request(replica, session, request);
}

static inline struct verdict check_driver_login(const struct replica *replica,
                                                struct session *session,
                                                const struct request *request) {
    if (LIKELY((request->command->flags & COMMAND_LOGS_IN) == 0) ||
        replica->config.admit_login == NULL)
        return verdict_run();
    return replica->config.admit_login(session, request->command, request->args, request->count);
}
