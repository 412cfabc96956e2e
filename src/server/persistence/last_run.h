/* last_run.h: the file `last-run`, which records the inputs from which a Redis takes its data at
 * start-up: the dump, the AOF and the directive `replicaof`.
 *
 * A node with data of its own uses none of them, and they may stay in place for years. The record
 * shows which of them an operator has changed since the last run. A new directory, or one below
 * LEVEL_OF_CONFIG_EDITS, has no changes.
 *
 * It also records the names of the dump and the AOF, and the address. Redis instances with
 * different files can share a directory, but here the second would serve the first one's data. */
#pragma once

#include "src/server/state/server_state.h"

/* LEVEL_NEWEST of the release that last ran in the data directory; 0: unknown, or before 0.25. */
uint64_t last_run_release(void);
/* Sets server->last_run. Call it when the identity has been loaded or found missing. */
void last_run_open(struct server *server);
/* False, with the remedy, if both a file name and the address differ from the last run's. */
bool last_run_check_instance(const struct server *server, struct buffer *error) MUST_USE;
/* When start-up has succeeded. */
void last_run_begin(struct server *server);

struct last_run_end {
    bool is_clean;
    bool renames_dump;      /* if the node has written it, and it is outdated */
    uint64_t written_index; /* no later entry has changed data */
};
/* After the last write to the data directory. */
void last_run_close(struct server *server, struct last_run_end end);

/* Whether an operator has copied a backup in: while the node was stopped or, on a single node, at
 * any time since the last start or save. */
bool last_run_has_new_dump(const struct server *server);
/* Whether the AOF was put there while the node was stopped. */
bool last_run_has_new_aof(const struct server *server);
/* Retires the AOF (aof_import.h) if it is exactly the one that this node has imported. Call it when
 * the first snapshot is stored. Each later start and clean shutdown does it again. */
void last_run_retire_aof(const struct server *server);
/* Logs it if the directory has had an AOF of Redis since the start. No file is accessed. */
void last_run_warn_of_aof(const struct server *server);

/* The value of `replicaof` that was last acted on; empty if there was none. */
const char *last_run_source(const struct server *server);
void last_run_note_source(struct server *server, struct bytes source);
/* The generation of the cluster's source, plus 1, when that value was last noted or renewed; 0:
 * unknown. */
uint64_t last_run_source_epoch(const struct server *server);
void last_run_renew_source(struct server *server);

/* Sets the restrictions of REPLICAOF NO ONE. They outlast a restart, because an operator who takes
 * the node for detached may restart it before the cleanup. */
void last_run_restrict(struct server *server, uint8_t restrictions);

/* The node is importing the files of a Redis. */
void last_run_note_import(struct server *server);
/* Whether the node has taken over a directory in which a Redis kept a dump. */
bool last_run_inherits_dump(const struct server *server);
