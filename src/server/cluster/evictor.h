/* evictor.h: keeps the leader's memory below maxmemory, and every member's free memory above its
 * reserve, by what storages/generic/eviction.h chooses.
 *
 * One RAFT EVICT is under way at a time. Writes go on meanwhile, up to a margin above maxmemory;
 * then they wait. Each node refuses those of its clients only if no key may be evicted. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct server;

struct evictor; /* Opaque. */

struct evictor *evictor_create(struct server *server);
void evictor_destroy(struct evictor *evictor); /* NULL is allowed. */

/* The allocator was asked. Evicts if that is needed and possible (server->room_is_made). To be
 * called outside of the replica's work. */
void evictor_look(struct evictor *evictor);
/* The allocator was asked: tells the replica how much room its next batches have. Part of
 * evictor_look(), and may also be called during the replica's work. */
void evictor_report(struct evictor *evictor);
/* For how long memory has been above maxmemory: in all, and this time (0: it is not). */
struct evictor_excess {
    uint64_t total_us, present_us;
};
struct evictor_excess evictor_excess(const struct evictor *evictor, uint64_t now_us);
