/* statuses.c: the leader describes its shard (storages/cluster/shard_status.h), and logs what the
 * other leaders say about theirs. */
#include "src/replica/shards/shards_internal.h"

struct shard_status statuses_own(struct replica *replica) {
    const struct shard_state *state = storages_shards(replica->storages);
    return (struct shard_status){.is_known = true,
                                 .level = storages_level(replica->storages),
                                 .catalog = state->catalog.head.version};
}

static void propose_status(struct replica *replica, struct shard_link *link) {
    struct buffer entry = {0}, status = {0};
    shard_status_write(&link->status, &status);
    wire_put_u8(&entry, SHARD_ENTRY_STATUS);
    buffer_append(&entry, &link->id, sizeof(link->id));
    wire_put_sized(&entry, buffer_bytes(&status));
    buffer_clear(&status);
    link->status_index = shards_propose_buffer(replica, &entry);
}

void statuses_tend(struct replica *replica) {
    const struct shard_state *state = storages_shards(replica->storages);
    if (storages_level(replica->storages) < LEVEL_OF_SHARD_STATUS) return;
    for (uint32_t i = 1; i < state->record_count; i++) {
        struct shard_link *link = shards_link(replica, (uint8_t)i);
        if (link->status.is_known && link->status_index <= replica->applied_index &&
            shard_status_is_news(&state->records[i].status, &link->status))
            propose_status(replica, link);
    }
}
