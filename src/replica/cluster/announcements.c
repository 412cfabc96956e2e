/* announcements.c: publishes leader and membership changes to subscribers.
 *
 * Both are published when their entry is applied, and use only that entry. So subscribers on all
 * nodes receive the same messages, once each and in log order, and never learn of a leader or a
 * configuration that was not committed. */
#include <inttypes.h>

#include "src/replica/cluster/cluster_internal.h"
#include "storages/core/keyspace/publish.h"

void replica_announce_leader(struct replica *replica, const struct entry_header *first_entry) {
    struct buffer text = {0};
    buffer_append_format(&text, "%" PRIu64 " %" PRIu64, first_entry->origin, first_entry->term);
    event_channel_publish(replica->storages, BYTES("__raft__:leader"), buffer_bytes(&text));
    buffer_clear(&text);
}

void replica_announce_members(struct replica *replica, const struct members *members) {
    if (members->joint) return;
    struct buffer text = {0};
    for (uint32_t i = 0; i < members->count; i++) {
        const struct member *member = &members->at[i];
        buffer_append_format(&text, "%s%u,%s:%u,%s", i == 0 ? "" : " ", member->id, member->host,
                             member->port, (member->flags & MEMBER_VOTER) ? "voter" : "learner");
    }
    event_channel_publish(replica->storages, BYTES("__raft__:members"), buffer_bytes(&text));
    buffer_clear(&text);
}
