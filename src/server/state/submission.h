/* submission.h: commands that the server sends to its own node, as a client without a socket.
 *
 * Callbacks run at the end of an event-loop iteration, never during the call that submits.
 * Ownership: the server owns each submission. The caller's pointer is valid until `done` returns or
 * the submission is cancelled. When the server closes, no `done` is called any more. */
#pragma once

#include "src/server/state/server_state.h"

struct submission; /* Opaque. */

/* `reply` is RESP without the final CRLF. It is never empty, and is lent for the call. */
typedef void submission_done(void *context, struct bytes reply);

struct submission *server_submit(struct server *server, const struct bytes *args, uint32_t count,
                                 submission_done *done, void *context);
/* The same for one command that is already encoded, inline or as RESP. */
struct submission *server_submit_request(struct server *server, struct bytes request,
                                         submission_done *done, void *context);

/* For several requests that share a connection's state, such as WATCH. `receive` gets the replies
 * unchanged, in pieces of any size, until the submission is cancelled. */
struct submission *server_open_dialog(struct server *server, uint8_t db,
                                      void (*receive)(void *context, struct bytes replies),
                                      void *context);
/* Before its first request: the dialog reaches the keys of all shards. */
void submission_make_standalone(struct submission *dialog);
void submission_send(struct submission *dialog, struct bytes requests);

/* Whether this reply is an error, except -INCOMPLETE, whose command has been executed. */
bool submission_has_failed(struct bytes reply);
/* Whether the node would close a client's connection now, as it does after -UNKNOWN. */
enum session_ending submission_ending(const struct submission *submission);
/* `release` is called with the context, instead of `done`, if the server closes first. */
void submission_on_abandon(struct submission *submission, void (*release)(void *context));
/* No callback follows, but the command may still take effect. NULL is allowed. Must not be called
 * from the submission's own callback. */
void submission_cancel(struct submission *submission);

/* Passes the output of a session without an owner to its submission. */
void submissions_deliver(struct server *server, struct session *session);
/* Call before the replica is destroyed. */
void submissions_close(struct server *server);
