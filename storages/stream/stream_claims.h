/* stream_claims.h: finds the pending entries that XREADGROUP CLAIM takes over. */
#pragma once

#include "base/buffer.h"
#include "storages/stream/stream.h"
#include "storages/stream/stream_groups.h"

struct claim_search {
    int64_t min_idle_ms;
    uint64_t count_max;
    struct buffer found; /* out: struct stream_entry, in the order of delivery; the caller's */
    /* Lowered to the log time at which the next entry becomes idle enough, if the search met one.
     */
    int64_t next_ms;
    struct id_tree searched; /* the addresses of the groups so far; only membership matters */
};

static inline struct claim_search claim_search_begin(void) {
    return (struct claim_search){.next_ms = INT64_MAX,
                                 .searched = id_tree_of(sizeof(struct stream_id))};
}
void claim_search_clear(struct claim_search *search);

/* Call before a command changes anything. False after an -OOM reply. */
bool stream_admit_claims(struct command_call *call, const struct stream_group *group) MUST_USE;

/* Replaces the contents of search->found: first NACKed entries in the order of XNACK, then the
 * others by delivery time and ID. Entries that were deleted from the stream are skipped.
 * It finds fewer than count_max if there is little memory.
 * Finds nothing in a group that it has searched before: a blocked client cannot be refused, so
 * naming a stream many times must not multiply the work. */
void stream_find_claims(struct command_call *call, const struct stream *stream,
                        struct stream_group *group, struct claim_search *search);

/* The idle time that CLAIM goes by. As in Redis, a NACKed entry was delivered in 1970. */
int64_t stream_claim_idle_ms(const struct command_call *call, const struct stream_pending *pending);
