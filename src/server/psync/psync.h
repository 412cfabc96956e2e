/* psync.h: this node as the primary of Redis replicas: the work that is not tied to one link, and
 * the figures for INFO and ROLE (docs/internals/psync.md). */
#pragma once

#include "src/server/state/server_state.h"

/* Sets server->psync, psync_links and handover. Requires server->replica. */
void psync_open(struct server *server);
/* After all clients are closed. `is_clean`: the whole log is durable. */
void psync_close(struct server *server, bool is_clean);

/* At the end of an event-loop iteration. True if another one should follow without waiting. */
bool psync_tend(struct server *server);
void psync_cron(struct server *server);

/* --- WAIT ------------------------------------------------------------------------------------- */

/* 0 while there is no stream. */
uint64_t psync_stream_offset(const struct server *server);
/* Puts a GETACK into the stream, unless no replica of this node would answer it. */
void psync_request_acknowledgements(struct server *server);
/* The replicas of this node that have acknowledged the stream up to `offset`. */
uint32_t psync_count_acknowledged(const struct server *server, uint64_t offset);

/* The replicas of this node that are online, and lag by at most so many seconds. */
uint32_t psync_count_current(const struct server *server, uint64_t lag_s);

/* --- INFO and ROLE ---------------------------------------------------------------------------- */

/* The replication offset of a node that has applied the log up to `index`: the index itself while
 * there is no stream, and otherwise the stream's offset, rounded down to a recent sample. */
uint64_t psync_offset_at(const struct server *server, uint64_t index);

uint32_t psync_replica_count(const struct server *server);
/* INFO's slaveN lines, numbered from `first`. */
void psync_print_replicas(const struct server *server, uint32_t first, struct buffer *out);
/* ROLE's entries of the replicas that are online. Returns their number. */
uint32_t psync_reply_replicas(const struct server *server, struct reply *reply);
/* "host:port reason" of the last replica that was refused or disconnected, if any. */
void psync_print_last_failure(const struct server *server, struct buffer *out);
