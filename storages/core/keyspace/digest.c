/* digest.c: the rolling digest and the full state digest. See storages.h. */
#include "base/hash.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/waiters.h"
#include "storages/core/structures/state_part.h"
#include "storages/core/subscribers/emitter_internal.h"

uint64_t storages_rolling_digest(const struct storages *storages) {
    return storages->rolling_digest;
}

void storages_mix_digest(struct storages *storages, uint64_t value) {
    storages->rolling_digest = hash_chain(storages->rolling_digest, value);
}

uint64_t storages_digest_begin(const struct storages *storages) {
    const struct state_parts *parts = storages->catalog->digest_order;
    uint64_t digest = 1;
    for (size_t i = 0; i < parts->count; i++)
        digest = parts->rows[i]->digest(storages, digest);
    return digest;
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
