/* startup_driver.h: the I/O of the start-up state machine (startup/startup.h). It gathers the
 * facts, and carries out the actions: proposals, files, log lines and the report of readiness. */
#pragma once

#include "src/server/state/server_state.h"

struct client;
struct command_call;

/* Reads the users of the files, and sets server->startup. Call it while server->config still has
 * the files' values. These three return false with one line in `error`. */
bool startup_driver_open(struct server *server, struct buffer *error) MUST_USE;
/* Puts a stored bootstrap plan into effect, once the node belongs to a cluster. */
bool startup_driver_resume_plan(struct server *server, struct buffer *error) MUST_USE;
/* When the node has its cluster and its initial data. */
bool startup_driver_begin(struct server *server, struct buffer *error) MUST_USE;
void startup_driver_close(struct server *server); /* after disk_close() and submissions_close() */

/* For replica_config.witness_users. Lent until startup_driver_close(). */
struct bytes startup_driver_witness_users(const struct server *server);

struct startup_outcome {
    bool has_opened; /* commands that have waited may run */
    bool must_exit;  /* an edit was refused */
};
/* Call after each event-loop iteration. */
struct startup_outcome startup_driver_tend(struct server *server);
/* True if the completion was this module's. */
bool startup_driver_completed(struct server *server, const struct disk_completion *completion);

/* For a client's command, while server->startup->may_hold. */
enum startup_verdict startup_driver_admit(const struct server *server,
                                          const struct command *command, bool is_logged_in);

/* See startup_defer_maxmemory(). */
void startup_driver_defer_maxmemory(struct server *server, int64_t value, bool is_authorized);
/* Holds the client's replies until the deferred value is committed, or for a few seconds. */
void startup_driver_hold_for_maxmemory(struct client *client);

/* Once the directive replicaof has been dealt with, sets it to the source that the cluster has. */
void startup_driver_refresh_source(struct server *server);
/* See startup_has_password_of_line(). */
bool startup_driver_has_password_of_line(const struct server *server);
const struct log_arguments *startup_driver_stored_users(const struct server *server);
/* After CONFIG REWRITE, with what the next start would read; and with the text of the ACL file. */
void startup_driver_note_rewrite(struct server *server, const struct config *reloaded);
void startup_driver_note_items(struct server *server, const struct config_items *items,
                               const struct config *reloaded, const struct log_arguments *users);
void startup_driver_note_acl_save(struct server *server, struct bytes text);
void startup_driver_note_acl_load(struct server *server, struct bytes text);
/* Replies OK when such a note is durable. */
void startup_driver_reply_ok(struct command_call *call);
