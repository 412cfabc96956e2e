/* memory_release.h: takes memory back from everything but the data, in one order, and decides when
 * the node looks at its memory (docs/internals/memory.md). Sizes are in bytes. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct client_memory_limit;
struct server;

/* However little memory is free, each of the buffers may hold BUFFER_MINIMUM_BYTES. */
enum { BUFFER_MINIMUM_BYTES = 1 << 20 };
/* The sum of those minimums, for the test that the reserve covers them. */
uint64_t memory_release_minimums(void);

/* Measures, releases what is due, and decides whether maxmemory is reached and whether eviction can
 * make room. Not inside a command that changes the data. */
void server_look_at_memory(struct server *server);
/* The same between two event-loop iterations, where values may also move. */
void server_tend_memory(struct server *server);
/* At the start of an iteration, for a node with maxmemory: whether memory_looked_us is too long
 * ago. */
bool maxmemory_look_is_due(const struct server *server, uint64_t now_us);
/* At the end of an iteration: whether the free memory may have changed much. */
bool free_memory_look_is_due(struct server *server, uint64_t now_us);

/* Part of a look. Call it also when a snapshot or a digest has begun to read the state. */
void server_limit_snapshot(const struct server *server);
/* Whether the apply has to wait for a snapshot or a digest, because of the memory that it holds. */
bool server_snapshot_lacks_memory(const struct server *server);

/* replica_config.clients_grew */
void server_note_client_growth(void *driver, uint64_t claimed_bytes,
                               struct client_memory_limit *limit);
/* replica_config.make_room */
void server_make_room(void *driver, uint64_t bytes);
/* replica_config.expect_room */
void server_expect_room(void *driver, int64_t bytes);
