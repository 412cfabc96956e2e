/* idmp.h: what a stream remembers to recognize a repeated XADD IDMP.
 *
 * A record maps a producer and an idempotent ID (iid) to the ID of the entry that was added. Each
 * producer keeps its newest `max_size` records, each for `duration_s` seconds of log time.
 *
 * An expired record is invisible at once, but only a later write to the stream frees it. So streams
 * need no expiry index. A producer's records are ordered by time, and producers by their last
 * record, so that expired ones are always at the front.
 *
 * Pure: no result depends on the hash seed. Ownership: names are copied. */
#pragma once

#include "base/bytes.h"
#include "storages/stream/id_tree.h"

struct stream_view;
struct table;

struct idmp_config {
    int64_t duration_s, max_size;
};

struct idmp_record {
    struct idmp_record *next; /* the producer's next newer one */
    struct stream_id id;
    int64_t recorded_ms; /* log time */
    size_t iid_size;
    struct idmp_producer *producer; /* this pointer and the iid form the key in the table */
    char iid[];
};

struct idmp_producer {
    struct idmp_producer *previous, *next;
    struct idmp_record *oldest, *newest;
    uint32_t count; /* of its records; at least 1 */
    uint32_t place; /* stream_view.h */
    uint32_t name_size;
    char name[];
};

struct idmp {
    struct idmp_config config;
    uint64_t added, duplicates; /* over the stream's lifetime */
    struct idmp_producer *first, *last;
    struct table *producers, *records; /* NULL until the first record */
    uint64_t hash_seed;
    uint64_t records_size;    /* logical size of producers and records, bytes */
    struct stream_view *view; /* NULL: no snapshot is reading the producers */
};

struct idmp_key {
    struct bytes producer, iid;
};

static inline struct bytes idmp_producer_name(const struct idmp_producer *producer) {
    return bytes_of(producer->name, producer->name_size);
}
static inline struct bytes idmp_record_iid(const struct idmp_record *record) {
    return bytes_of(record->iid, record->iid_size);
}

/* The configuration of a stream that has no struct idmp. `idmp` may be NULL. */
struct idmp_config idmp_config_of(const struct idmp *idmp);
bool idmp_config_equal(struct idmp_config a, struct idmp_config b);
bool idmp_config_is_valid(struct idmp_config config);

struct idmp *idmp_create(struct idmp_config config, uint64_t hash_seed);
/* Releases about *budget records. True, and *idmp is NULL, when none is left. */
bool idmp_destroy_some(struct idmp **idmp, uint64_t *budget);

/* The record if it has not expired, or NULL. */
const struct idmp_record *idmp_find(const struct idmp *idmp, struct idmp_key key, int64_t now_ms);

/* Creates the producer if necessary, and moves it to the end. A record must be added next. */
struct idmp_producer *idmp_open_producer(struct idmp *idmp, struct bytes name);
/* Adds a record, or updates the one with this iid. Evicts the producer's oldest record beyond
 * max_size. A time before that of the producer's newest record is raised to it. */
void idmp_add(struct idmp *idmp, struct idmp_producer *producer, struct bytes iid,
              struct stream_id id, int64_t recorded_ms);

/* Frees the expired records of this producer, and a limited number of those of inactive producers.
 * Returns how many were freed. */
uint64_t idmp_purge(struct idmp *idmp, struct bytes producer, int64_t now_ms);

struct idmp_counts {
    uint64_t producers, records; /* that have not expired */
    uint64_t steps;              /* the work of counting them */
};

/* All of these accept NULL. */
struct idmp_counts idmp_count(const struct idmp *idmp, int64_t now_ms);
uint64_t idmp_stored_records(const struct idmp *idmp); /* expired ones included */
struct idmp *idmp_copy(const struct idmp *idmp);
uint64_t idmp_logical_size(const struct idmp *idmp);
uint64_t idmp_digest(const struct idmp *idmp, uint64_t digest);
size_t idmp_memory(const struct idmp *idmp);
void idmp_check(const struct idmp *idmp);
