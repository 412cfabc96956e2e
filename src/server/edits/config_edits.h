/* config_edits.h: applies what has changed in a node's files since its previous start to the
 * cluster, and reports the differences that remain. See docs/internals/server.md.
 *
 * This module writes server->edit_status, by which other modules hold clients back meanwhile. */
#pragma once

#include "src/server/state/server_state.h"

struct command_call;

/* Call after initial_users_open(), while server->config still has the files' values. */
void config_edits_open(struct server *server);
/* Call on a data node after auth_cache_open(). False with one line in `error`. */
bool config_edits_begin(struct server *server, struct buffer *error) MUST_USE;
void config_edits_close(struct server *server); /* after disk_close() and submissions_close() */

/* Call after each event-loop iteration. False: an edit was refused, and the node has to exit. */
bool config_edits_tend(struct server *server) MUST_USE;
/* True if the completion was this module's. */
bool config_edits_completed(struct server *server, const struct disk_completion *completion);

/* A file that the server has written or loaded is no edit at the next start. */
void config_edits_note_rewrite(struct server *server, const struct config *reloaded);
void config_edits_note_acl_save(struct server *server, struct bytes text);
/* This one counts only once the cluster has these users. */
void config_edits_note_acl_load(struct server *server, struct bytes text);
/* Replies OK when such a note is durable. */
void config_edits_reply_ok(struct command_call *call);
