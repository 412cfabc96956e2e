/* value_digest.c: see value_digest.h. What has an order is chained; elements in any order are
 * combined by exclusive or, each by a digest of its own. */
#include "storages/generic/value_digest.h"

#include <stdio.h>

#include "storages/map/map.h"
#include "storages/queue/queue.h"
#include "storages/rdb/rdb_codec.h"
#include "storages/record/record.h"
#include "storages/set/set.h"
#include "storages/sorted_set/sorted_set.h"
#include "storages/stream/stream.h"

static void combine(char digest[static SHA1_SIZE], struct bytes bytes) {
    char other[SHA1_SIZE];
    sha1(bytes, other);
    for (unsigned i = 0; i < SHA1_SIZE; i++)
        digest[i] ^= other[i];
}

static void chain(char digest[static SHA1_SIZE], struct bytes bytes) {
    combine(digest, bytes);
    char next[SHA1_SIZE];
    sha1(bytes_of(digest, SHA1_SIZE), next);
    memcpy(digest, next, SHA1_SIZE);
}

static void combine_pair(char digest[static SHA1_SIZE], struct bytes name, struct bytes value,
                         bool expires) {
    char pair[SHA1_SIZE] = {0};
    chain(pair, name);
    chain(pair, value);
    if (expires) combine(pair, BYTES("!!hexpire!!"));
    combine(digest, bytes_of(pair, SHA1_SIZE));
}

static void add_record(char *digest, const void *item) {
    char scratch[RECORD_SCRATCH_SIZE];
    chain(digest, record_bytes(item, scratch));
}

static void add_queue(char *digest, const void *queue) {
    const struct queue_block *block = NULL;
    while ((block = queue_next_block(queue, block)) != NULL)
        for (struct bytes items = queue_block_items(block); items.size > 0;)
            chain(digest, queue_take_item(&items));
}

static void add_set(char *digest, const void *set) {
    char scratch[NUMBER_TEXT_MAX];
    struct bytes member;
    for (uint32_t at = 0; at < set_span(set); at++)
        if (set_at(set, at, &member, scratch)) combine(digest, member);
}

static void add_sorted_set(char *digest, const void *set) {
    struct sorted_set_walk walk = sorted_set_walk(set, 0, false);
    for (struct sorted_set_entry entry; sorted_set_walk_next(&walk, &entry);) {
        char score[NUMBER_TEXT_MAX + 1];
        int size = snprintf(score, sizeof(score), "%.17g", entry.score);
        combine_pair(digest, entry.member, bytes_of(score, (size_t)size), false);
    }
}

static void add_map(char *digest, const void *map) {
    struct map_walk walk = map_walk(map);
    for (struct map_pair pair; map_walk_next(&walk, &pair);)
        combine_pair(digest, pair.field, pair.value, map_walk_deadline(&walk).at_ms >= 0);
}

static void add_stream(char *digest, const void *stream) {
    struct stream_walk walk = stream_walk(stream, (struct stream_id){0}, stream_id_max, false);
    while (stream_walk_next(&walk)) {
        char scratch[2 * NUMBER_TEXT_MAX];
        int size =
            snprintf(scratch, sizeof(scratch), "%llu.%llu", (unsigned long long)walk.entry.id.ms,
                     (unsigned long long)walk.entry.id.sequence);
        chain(digest, bytes_of(scratch, (size_t)size));
        struct stream_values values = stream_entry_values(&walk.entry);
        for (struct packed_value value; stream_values_next(&values, &value);)
            chain(digest, packed_value_bytes(&value, scratch));
    }
    stream_walk_end(&walk);
}

/* By enum item_type; `number`: Redis's. */
static const struct {
    char number;
    void (*add)(char *digest, const void *value);
} types[] = {
    [ITEM_RECORD] = {0, add_record}, [ITEM_QUEUE] = {1, add_queue},
    [ITEM_SET] = {2, add_set},       [ITEM_SORTED_SET] = {3, add_sorted_set},
    [ITEM_MAP] = {4, add_map},       [ITEM_STREAM] = {6, add_stream},
};

void value_digest(const struct item *item, char digest[static SHA1_SIZE]) {
    enum item_type type = item_type_of(item);
    CHECK(type < COUNT_OF(types) && types[type].add != NULL);
    const char number[] = {0, 0, 0, types[type].number};
    memset(digest, 0, SHA1_SIZE);
    chain(digest, bytes_of(number, sizeof(number)));
    types[type].add(digest, rdb_value_of(item));
    if (item->flags & ITEM_DEADLINE) combine(digest, BYTES("!!expire!!"));
}
