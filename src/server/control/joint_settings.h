/* joint_settings.h: CONFIG SET of this node's own settings and of the cluster's in one command: all
 * change, or none.
 *
 * The node's own change first, since they may fail. Then a session of the server's own asks the log
 * for the others, and the client waits. What the log refuses undoes the node's part, also when the
 * client has gone. */
#pragma once

#include "src/server/state/server_state.h"

struct joint_settings; /* Opaque. */

/* Sets back what differs between the two configs. */
typedef void joint_settings_undo(struct server *server, const struct config *before,
                                 const struct config *after);
/* This client, who waits for nothing else, has changed this node's config; `before`: as it was.
 * `args`: the log's part. */
void joint_settings_begin(struct server *server, const struct session *client,
                          const struct config *before, joint_settings_undo *undo,
                          const struct bytes *args, uint32_t count);
/* What this client has begun; NULL: nothing. */
struct joint_settings *joint_settings_of(struct server *server, const struct session *client);
/* Answers its client, or asks to be called again. */
void joint_settings_reply(struct joint_settings *joint, struct command_call *call);

/* The log has answered to this session of the server's own; false if it is none of these. */
bool joint_settings_take_reply(struct server *server, struct session *session);
/* The client does not wait any more. */
void joint_settings_forget(struct server *server, const struct session *client);
/* The server ends. */
void joint_settings_clear(struct server *server);
