/* source.h: this node's part in following a Redis: it drives the link and its sockets, and writes
 * the changes of the source state and of restores to the server log. See docs/internals/psync.md.
 */
#pragma once

#include "src/replica/source/source_link.h"
#include "src/server/state/server_state.h"

/* Requires the server's replica and loop, which must outlive it. */
struct source_driver *source_driver_create(struct server *server);
void source_driver_destroy(struct source_driver *driver); /* NULL is allowed. */

/* In each event-loop iteration, before disk requests and packets are handed out. */
void source_tend(struct server *server);
/* When source_tend() is due at the latest. */
uint64_t source_deadline_us(const struct server *server);

static inline const struct source_state *server_source(const struct server *server) {
    return storages_source(replica_storages(server->replica));
}

/* INFO's source_error: the replicated error, or a fault that only the leader sees. */
const char *source_error(const struct server *server);
/* The latest source that this process has seen, if any. With it, a repeated `hamok cut-over` finds
 * Redis after the promotion. */
void source_print_last_address(const struct server *server, struct buffer *out);

/* RAFT RESTORE */
void source_run_restore(struct server *server, struct command_call *call);

/* source_link_take_over() and source_link_confirm_takeover(), for PSYNC and REPLCONF. */
enum source_takeover source_take_over(struct server *server, struct bytes id, uint64_t next_offset,
                                      uint64_t *ticket, const char **error);
void source_confirm_takeover(struct server *server);
