/* reply_mode.h: which replies CLIENT REPLY OFF and CLIENT REPLY SKIP suppress. */
#pragma once

#include "src/replica/state/replica_internal.h"

/* Whether the reply to the next command is suppressed. Ends a SKIP. */
static inline bool reply_mode_take(struct session *session) {
    if (session->reply_mode == SESSION_REPLY_SKIP) {
        session->reply_mode = SESSION_REPLY_ON;
        return true;
    }
    return session->reply_mode == SESSION_REPLY_OFF;
}

/* An admitted command is answered in every mode if it turns replies on or changes subscriptions,
 * unless it is only queued in MULTI. */
static inline bool reply_mode_is_ignored(const struct session *session,
                                         const struct request *request) {
    bool is_queued = session->in_multi && (request->command->flags & COMMAND_NOT_QUEUED) == 0;
    if (is_queued) return false;
    if (request->command->flags & COMMAND_TURNS_REPLIES)
        return request->count < 3 ? session->reply_mode == SESSION_REPLY_OFF /* RESET */
                                  : bytes_equal_ignoring_case(request->args[2], BYTES("on"));
    return (request->command->flags & COMMAND_SUBSCRIBES) != 0;
}
