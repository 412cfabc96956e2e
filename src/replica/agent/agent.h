/* agent.h: a node's side of the connections of `hamok agent` (docs/internals/agent.md).
 *
 * After AGENT RESUME a session is a *link*. Its commands arrive in rounds, and its output leaves in
 * frames (resp/agent_frame.h). The agent moves to another node if a link ends without AGENT_CLOSE,
 * so session_leave_node() takes the place of every error that concerns only this node. */
#pragma once

#include "src/replica/state/session.h"

struct command_call;
struct command_family;

const struct command_family *agent_family(void);

/* What session_take_in() does for a link. */
void agent_take_in(struct replica *replica, struct session *session);
/* Before the driver sends a link's output. Ends its round if that is complete. */
void agent_tend(struct replica *replica, struct session *session);
void agent_destroy_link(struct session *session);

/* The error if no client may send this command through an agent, or NULL. */
const char *agent_command_refusal(struct replica *replica, const struct command *command);

/* While a script runs (src/server/busy.h): answers AGENT PING, and the RESUME of a new client.
 * Returns false if the command has to wait. */
bool agent_greet_while_busy(struct command_call *call);
/* Likewise for the round that `input` begins with. It ends after its first command, for which
 * `answer` appends a reply to `out`. Both return the size of what they have answered, or 0. */
size_t agent_answer_while_busy(struct session *session, struct bytes input, struct buffer *out,
                               size_t answer(void *, struct session *, struct bytes,
                                             struct buffer *),
                               void *context);

/* The link's client has logged in with AUTH or HELLO, and that has to be repeated after a move.
 * `command` is NULL if it has returned to the login of a new connection. */
void agent_note_login(struct session *session, const struct command *command, struct bytes user,
                      struct bytes password);
/* Whether the last command of an ordinary connection was AGENT PING. */
bool agent_is_probe(const struct session *session);
/* How often the agent had moved when it opened this link. */
uint64_t agent_moves(const struct session *session);

/* The unsent output that does not count toward the client's limits, because it is no reply. */
size_t agent_unsent_overhead(const struct session *session);
/* For a driver that ends a link on purpose, and drops its output: the last bytes to send. Empty if
 * the driver has sent only a part of a frame, so a subscriber also cannot be resumed. */
struct bytes agent_dismiss(struct session *session);
/* Whether SESSION_ENDS_NOW is such an ending. */
bool agent_is_dismissed(const struct replica *replica, const struct session *session);
