/* digest.c: the rolling digest and the full state digest. See storages.h. */
#include "base/hash.h"
#include "storages/cluster/shard_state.h"
#include "storages/emitter/emitter_internal.h"
#include "storages/keyspace/allowance.h"
#include "storages/keyspace/settings_table.h"
#include "storages/keyspace/state.h"
#include "storages/keyspace/storages.h"
#include "storages/keyspace/waiters.h"

uint64_t storages_rolling_digest(const struct storages *storages) {
    return storages->rolling_digest;
}

void storages_mix_digest(struct storages *storages, uint64_t value) {
    storages->rolling_digest = hash_chain(storages->rolling_digest, value);
}

uint64_t storages_digest_begin(const struct storages *storages) {
    uint64_t digest = settings_digest(&storages->settings, 1);
    if (storages->level > LEVEL_RELEASED) {
        digest = hash_chain(digest, storages->level);
        digest = hash_chain(digest, (uint64_t)storages->offset_ms);
        digest = watch_ring_digest(&storages->touches, digest);
        digest = pause_digest(&storages->pause, digest);
        digest = users_digest(&storages->users, digest);
        digest = meter_digest(&storages->meter, digest);
    }
    digest = source_state_digest(&storages->source, digest);
    digest = shard_state_digest(storages->shards, digest);
    if (storages->script_time_us != 0)
        digest = hash_chain(digest, (uint64_t)storages->script_time_us);
    digest = effects_state_digest(&storages->effects.state, digest);
    digest = feeds_digest(&storages->feeds, digest);
    digest = scripts_digest(&storages->scripts, digest);
    digest = libraries_digest(&storages->libraries, digest);
    return hash_chain(digest, (uint64_t)storages->now_ms);
}

uint64_t storages_digest_tail(uint64_t digest, uint64_t waiters, uint64_t emitter) {
    return hash_chain(waiters == 0 ? digest : hash_chain(digest, waiters), emitter);
}

uint64_t storages_digest_end(const struct storages *storages, uint64_t digest) {
    return storages_digest_tail(digest, waiters_digest(storages->waiters),
                                emitter_digest(storages->emitter));
}

uint64_t storages_digest(const struct storages *storages) {
    uint64_t digest = storages_digest_begin(storages);
    for (unsigned db = 0; db < storages_database_count(storages); db++) {
        const struct table *table = storages->databases[db].table;
        digest = hash_chain(digest, table_size(table));
        for (uint32_t i = 0; i < table_span(table); i++) {
            const struct item *item = table_at(table, i); /* DEBUG DIGEST in MULTI meets holes */
            if (item != NULL) digest = hash_chain(digest, keyspace_item_digest(storages, item));
        }
    }
    return storages_digest_end(storages, digest);
}
