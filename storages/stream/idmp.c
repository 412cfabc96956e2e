/* idmp.c: see idmp.h. All producers of a stream share one table of records, so that a producer with
 * a single record stays small. */
#include "storages/stream/idmp.h"

#include "base/buffer.h"
#include "base/hash.h"
#include "base/memory.h"
#include "base/table.h"
#include "storages/core/structures/settings.h"
#include "storages/stream/stream_view.h"

/* Logical sizes in bytes (keyspace.h), without names. */
enum { IDMP_BYTES = 96, TABLES_BYTES = 512, PRODUCER_BYTES = 64, RECORD_BYTES = 72 };

/* Records of inactive producers that one write frees. A write adds at most one. */
enum { PURGED_PER_WRITE = 32 };

_Static_assert(offsetof(struct idmp_record, iid) ==
                   offsetof(struct idmp_record, producer) + sizeof(void *),
               "producer and iid are one key");

static struct bytes producer_key(const void *entry) {
    return idmp_producer_name(entry);
}

static struct bytes record_key(const void *entry) {
    const struct idmp_record *record = entry;
    const char *start = (const char *)record + offsetof(struct idmp_record, producer);
    return bytes_of(start, sizeof(void *) + record->iid_size);
}

/* --- configuration ---------------------------------------------------------------------------- */

struct idmp_config idmp_config_of(const struct idmp *idmp) {
    if (idmp != NULL) return idmp->config;
    return (struct idmp_config){STREAM_IDMP_DURATION, STREAM_IDMP_MAXSIZE};
}

bool idmp_config_equal(struct idmp_config a, struct idmp_config b) {
    return a.duration_s == b.duration_s && a.max_size == b.max_size;
}

bool idmp_config_is_valid(struct idmp_config config) {
    return config.duration_s >= 1 && config.duration_s <= STREAM_IDMP_DURATION_MAX &&
           config.max_size >= 1 && config.max_size <= STREAM_IDMP_MAXSIZE_MAX;
}

struct idmp *idmp_create(struct idmp_config config, uint64_t hash_seed) {
    struct idmp *idmp = memory_allocate(sizeof(*idmp));
    *idmp = (struct idmp){.config = config, .hash_seed = hash_seed};
    return idmp;
}

/* --- removing --------------------------------------------------------------------------------- */

static void unlink_producer(struct idmp *idmp, const struct idmp_producer *producer) {
    *(producer->previous == NULL ? &idmp->first : &producer->previous->next) = producer->next;
    *(producer->next == NULL ? &idmp->last : &producer->next->previous) = producer->previous;
}

/* The producer goes with its last record. Returns whether it still exists. */
static bool remove_oldest(struct idmp *idmp, struct idmp_producer *producer) {
    struct idmp_record *record = producer->oldest;
    idmp_touch(idmp, producer);
    (void)table_remove(idmp->records, table_find(idmp->records, record_key(record)));
    idmp->records_size -= RECORD_BYTES + record->iid_size;
    producer->oldest = record->next;
    producer->count -= 1;
    memory_release(record);
    if (producer->count > 0) return true;

    unlink_producer(idmp, producer);
    (void)table_remove(idmp->producers, table_find(idmp->producers, producer_key(producer)));
    idmp->records_size -= PRODUCER_BYTES + (uint64_t)producer->name_size;
    memory_release(producer);
    return false;
}

bool idmp_destroy_some(struct idmp **idmp, uint64_t *budget) {
    if (*idmp == NULL) return true;
    struct table *tables[] = {(*idmp)->records, (*idmp)->producers};
    for (size_t i = 0; i < COUNT_OF(tables); i++)
        if (tables[i] != NULL && !table_release_some(tables[i], budget)) return false;
    table_destroy((*idmp)->records);
    table_destroy((*idmp)->producers);
    memory_release(*idmp);
    *idmp = NULL;
    return true;
}

static bool has_expired(const struct idmp *idmp, const struct idmp_record *record, int64_t now_ms) {
    uint64_t age_ms = (uint64_t)now_ms - (uint64_t)record->recorded_ms;
    return record->recorded_ms <= now_ms && age_ms >= (uint64_t)idmp->config.duration_s * 1000;
}

uint64_t idmp_purge(struct idmp *idmp, struct bytes producer, int64_t now_ms) {
    uint64_t freed = 0;
    if (idmp->first == NULL) return 0;
    for (; freed < PURGED_PER_WRITE && idmp->first != NULL; freed++) {
        if (!has_expired(idmp, idmp->first->oldest, now_ms)) break;
        (void)remove_oldest(idmp, idmp->first);
    }
    struct idmp_producer *own = table_get(idmp->producers, producer);
    for (bool exists = own != NULL; exists && has_expired(idmp, own->oldest, now_ms); freed++)
        exists = remove_oldest(idmp, own);
    return freed;
}

/* --- finding and adding ----------------------------------------------------------------------- */

static struct idmp_record *create_record(struct idmp_producer *producer, struct bytes iid) {
    struct idmp_record *record = memory_allocate(sizeof(*record) + iid.size);
    *record = (struct idmp_record){.producer = producer, .iid_size = iid.size};
    if (iid.size > 0) memcpy(record->iid, iid.data, iid.size);
    return record;
}

const struct idmp_record *idmp_find(const struct idmp *idmp, struct idmp_key key, int64_t now_ms) {
    if (idmp->first == NULL) return NULL;
    struct idmp_producer *producer = table_get(idmp->producers, key.producer);
    if (producer == NULL) return NULL;
    struct idmp_record *wanted = create_record(producer, key.iid);
    const struct idmp_record *found = table_get(idmp->records, record_key(wanted));
    memory_release(wanted);
    return found == NULL || has_expired(idmp, found, now_ms) ? NULL : found;
}

struct idmp_producer *idmp_open_producer(struct idmp *idmp, struct bytes name) {
    if (idmp->producers == NULL) {
        idmp->producers = table_create(producer_key, idmp->hash_seed);
        idmp->records = table_create(record_key, idmp->hash_seed);
    }
    struct idmp_producer *producer = table_get(idmp->producers, name);
    if (producer != NULL) {
        idmp_touch(idmp, producer);
        unlink_producer(idmp, producer);
    } else {
        producer = memory_allocate(sizeof(*producer) + name.size);
        *producer = (struct idmp_producer){.name_size = (uint32_t)name.size};
        if (name.size > 0) memcpy(producer->name, name.data, name.size);
        (void)table_add(idmp->producers, producer);
        idmp->records_size += PRODUCER_BYTES + name.size;
    }
    producer->previous = idmp->last;
    producer->next = NULL;
    *(idmp->last == NULL ? &idmp->first : &idmp->last->next) = producer;
    idmp->last = producer;
    return producer;
}

/* Takes the record out of its producer's list. Linear, but only files repeat an iid. */
static void unlink_record(struct idmp_record *record) {
    struct idmp_producer *producer = record->producer;
    struct idmp_record *previous = NULL;
    for (struct idmp_record *at = producer->oldest; at != record; at = at->next)
        previous = at;
    *(previous == NULL ? &producer->oldest : &previous->next) = record->next;
    if (producer->newest == record) producer->newest = previous;
    record->next = NULL;
    producer->count -= 1;
}

void idmp_add(struct idmp *idmp, struct idmp_producer *producer, struct bytes iid,
              struct stream_id id, int64_t recorded_ms) {
    struct idmp_record *record = create_record(producer, iid);
    uint64_t hash = table_hash(idmp->records, record_key(record));
    uint32_t position = table_find_hashed(idmp->records, record_key(record), hash);
    if (position == TABLE_NONE) {
        (void)table_add_hashed(idmp->records, record, hash);
        idmp->records_size += RECORD_BYTES + iid.size;
    } else {
        memory_release(record);
        record = table_at(idmp->records, position);
        unlink_record(record);
    }
    struct idmp_record *newest = producer->newest;
    record->id = id;
    record->recorded_ms =
        newest != NULL && newest->recorded_ms > recorded_ms ? newest->recorded_ms : recorded_ms;
    *(newest == NULL ? &producer->oldest : &newest->next) = record;
    producer->newest = record;
    producer->count += 1;
    if (producer->count > idmp->config.max_size) (void)remove_oldest(idmp, producer);
}

/* --- the whole -------------------------------------------------------------------------------- */

static const struct idmp_producer *first_producer(const struct idmp *idmp) {
    return idmp == NULL ? NULL : idmp->first;
}

struct idmp_counts idmp_count(const struct idmp *idmp, int64_t now_ms) {
    struct idmp_counts counts = {0};
    for (const struct idmp_producer *at = first_producer(idmp); at != NULL; at = at->next) {
        counts.steps += 1;
        if (has_expired(idmp, at->newest, now_ms)) continue;
        uint32_t expired = 0;
        for (const struct idmp_record *record = at->oldest; has_expired(idmp, record, now_ms);
             record = record->next)
            expired += 1;
        counts.producers += 1;
        counts.records += at->count - expired;
        counts.steps += expired;
    }
    return counts;
}

uint64_t idmp_stored_records(const struct idmp *idmp) {
    return first_producer(idmp) == NULL ? 0 : table_size(idmp->records);
}

struct idmp *idmp_copy(const struct idmp *idmp) {
    if (idmp == NULL) return NULL;
    struct idmp *copy = idmp_create(idmp->config, idmp->hash_seed);
    copy->added = idmp->added;
    copy->duplicates = idmp->duplicates;
    for (const struct idmp_producer *at = idmp->first; at != NULL; at = at->next) {
        struct idmp_producer *producer = idmp_open_producer(copy, idmp_producer_name(at));
        for (const struct idmp_record *record = at->oldest; record != NULL; record = record->next)
            idmp_add(copy, producer, idmp_record_iid(record), record->id, record->recorded_ms);
    }
    return copy;
}

uint64_t idmp_logical_size(const struct idmp *idmp) {
    if (idmp == NULL) return 0;
    return IDMP_BYTES + (idmp->first == NULL ? 0 : TABLES_BYTES + idmp->records_size);
}

uint64_t idmp_digest(const struct idmp *idmp, uint64_t digest) {
    if (idmp == NULL) return digest;
    digest = hash_chain(digest, (uint64_t)idmp->config.duration_s);
    digest = hash_chain(digest, (uint64_t)idmp->config.max_size);
    digest = hash_chain(hash_chain(digest, idmp->added), idmp->duplicates);
    for (const struct idmp_producer *at = idmp->first; at != NULL; at = at->next) {
        digest = hash_chain(digest, hash_bytes(idmp_producer_name(at), at->count));
        for (const struct idmp_record *record = at->oldest; record != NULL; record = record->next) {
            digest = hash_chain(digest, hash_bytes(idmp_record_iid(record), 0));
            digest = hash_chain(hash_chain(digest, record->id.ms), record->id.sequence);
            digest = hash_chain(digest, (uint64_t)record->recorded_ms);
        }
    }
    return digest;
}

size_t idmp_memory(const struct idmp *idmp) {
    if (idmp == NULL) return 0;
    if (idmp->producers == NULL) return memory_usable_size(idmp);
    return memory_usable_size(idmp) + table_memory(idmp->producers) +
           table_entries_memory(idmp->producers) + table_memory(idmp->records) +
           table_entries_memory(idmp->records);
}

/* Returns the logical size of the producer and its records. */
static uint64_t check_producer(const struct idmp *idmp, const struct idmp_producer *producer) {
    uint64_t size = PRODUCER_BYTES + (uint64_t)producer->name_size;
    uint32_t count = 0;
    CHECK(table_get(idmp->producers, producer_key(producer)) == producer);
    for (const struct idmp_record *at = producer->oldest; at != NULL; at = at->next) {
        CHECK(table_get(idmp->records, record_key(at)) == at);
        CHECK(at->next == NULL ? at == producer->newest : at->recorded_ms <= at->next->recorded_ms);
        size += RECORD_BYTES + at->iid_size;
        count += 1;
    }
    CHECK(count == producer->count);
    CHECK(count >= 1 && count <= idmp->config.max_size);
    return size;
}

void idmp_check(const struct idmp *idmp) {
    if (idmp == NULL) return;
    uint64_t size = 0, records = 0;
    CHECK(idmp_config_is_valid(idmp->config));
    for (const struct idmp_producer *at = idmp->first; at != NULL; at = at->next) {
        CHECK(at == (at->next == NULL ? idmp->last : at->next->previous));
        size += check_producer(idmp, at);
        records += at->count;
    }
    CHECK(size == idmp->records_size);
    CHECK(records == idmp_stored_records(idmp));
}
