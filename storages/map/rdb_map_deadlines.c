/* rdb_map_deadlines.c: see rdb_map_deadlines.h. The conversion between log time and wall time is
 * modulo 2^64, as for keys, so that a snapshot restores each deadline exactly. */
#include "storages/map/rdb_map_deadlines.h"

#include "storages/core/keyspace/field_schedule.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/rdb/rdb_format.h"

enum { BOTH_KINDS = RDB_MAP_HAS_TTLS | RDB_MAP_HAS_DATES };

/* --- writing ---------------------------------------------------------------------------------- */

static uint8_t traits_of(const struct map *map) {
    unsigned traits = map_is_packed(map) ? RDB_MAP_PACKED : 0;
    if (map_earliest_ms(map, false) >= 0) traits |= RDB_MAP_HAS_TTLS;
    if (map_earliest_ms(map, true) >= 0) traits |= RDB_MAP_HAS_DATES;
    return (uint8_t)traits;
}

static int64_t wall_ms_of(const struct rdb_output *output, struct deadline deadline) {
    if (deadline.at_ms < 0) return INT64_MAX;
    return (int64_t)((uint64_t)deadline.at_ms +
                     (deadline.is_date ? 0 : (uint64_t)output->offset_ms));
}

/* A snapshot records fields out of order, so the extra field is assembled where the file is
 * written, by these three parts. */
static bool begin_extra_part(struct rdb_output *output, struct bytes traits, uint64_t *at) {
    (void)at;
    output->extra.size = 0;
    output->extra_bits = 0;
    buffer_append_bytes(&output->extra, traits);
    return true;
}

static bool kind_part(struct rdb_output *output, struct bytes is_date, uint64_t *at) {
    (void)at;
    unsigned bit = output->extra_bits++ % 8;
    if (bit == 0) buffer_append_byte(&output->extra, 0);
    char *last = &output->extra.data[output->extra.size - 1];
    *last = (char)(*last | is_date.data[0] << bit);
    return true;
}

static bool end_extra_part(struct rdb_output *output, struct bytes nothing, uint64_t *at) {
    (void)nothing;
    (void)at;
    rdb_put_extra(output, buffer_bytes(&output->extra));
    return true;
}

static void put_byte_part(struct rdb_output *output, rdb_part *part, uint8_t byte) {
    rdb_put_part(output, part, bytes_of(&byte, 1), &(uint64_t){0});
}

struct rdb_map_head rdb_put_map_head(struct rdb_output *output, const struct map *map) {
    int64_t ttl_ms = wall_ms_of(output, (struct deadline){map_earliest_ms(map, false), false});
    int64_t date_ms = wall_ms_of(output, (struct deadline){map_earliest_ms(map, true), true});
    struct rdb_map_head head = {ttl_ms < date_ms ? ttl_ms : date_ms, traits_of(map)};
    put_byte_part(output, begin_extra_part, head.traits);
    rdb_put_raw(output, &head.earliest_ms, sizeof(head.earliest_ms));
    rdb_put_length(output, map_size(map));
    rdb_mix(output, map_size(map));
    if (map_is_packed(map)) rdb_mix(output, MAP_DIGEST_PACKED);
    return head;
}

void rdb_put_field_deadline(struct rdb_output *output, struct rdb_map_head head,
                            struct deadline deadline) {
    if (deadline.at_ms < 0) {
        rdb_put_length(output, 0);
        return;
    }
    rdb_put_length(output, (uint64_t)wall_ms_of(output, deadline) - (uint64_t)head.earliest_ms + 1);
    rdb_mix(output, map_deadline_code(deadline));
    if ((head.traits & BOTH_KINDS) == BOTH_KINDS)
        put_byte_part(output, kind_part, deadline.is_date);
}

void rdb_put_map_extra(struct rdb_output *output, const struct map *map) {
    if (map_has_deadlines(map)) put_byte_part(output, end_extra_part, 0);
}

/* --- writing for Valkey or Redis 7.0 ---------------------------------------------------------- */

/* Skips expired fields: without their expiry they would come back to life. *deadline_ms is -1 for a
 * field that has none. */
static bool next_live_field(struct map_walk *walk, int64_t now_ms, struct map_pair *pair,
                            int64_t *deadline_ms) {
    while (map_walk_next(walk, pair)) {
        *deadline_ms = map_walk_deadline(walk).at_ms;
        if (*deadline_ms < 0 || *deadline_ms > now_ms) return true;
    }
    return false;
}

/* The output borrows a long string until it is drained. */
static void put_whole_string(struct rdb_output *output, struct bytes string) {
    rdb_put_string(output, string);
    rdb_output_drain(output);
}

bool rdb_downgrade_map(struct rdb_downgrade *downgrade, const void *map) {
    if (!map_has_deadlines(map) || downgrade->is_for_redis_8) return false;
    struct rdb_output *output = downgrade->output;
    struct map_pair pair;
    int64_t deadline_ms;
    uint64_t count = 0;
    struct map_walk walk = map_walk(map);
    while (next_live_field(&walk, downgrade->now_ms, &pair, &deadline_ms))
        count++;
    if (count == 0) return true;

    downgrade->put_key(downgrade, downgrade->is_for_valkey ? RDB_VALKEY_HASH_DEADLINES : RDB_HASH);
    rdb_put_length(output, count);
    walk = map_walk(map);
    while (next_live_field(&walk, downgrade->now_ms, &pair, &deadline_ms)) {
        put_whole_string(output, pair.field);
        put_whole_string(output, pair.value);
        if (downgrade->is_for_valkey)
            rdb_put_raw(output, &deadline_ms, sizeof(deadline_ms));
        else if (deadline_ms >= 0)
            downgrade->lost_expiries++;
    }
    return true;
}

/* --- reading ---------------------------------------------------------------------------------- */

/* False if a deadline of this kind cannot have this wall time. */
static bool set_deadline(struct rdb_loader *loader, uint32_t position, uint64_t wall_ms,
                         bool is_date) {
    uint64_t offset_ms = is_date ? 0 : (uint64_t)rdb_loader_offset_ms(loader);
    struct deadline deadline = {(int64_t)(wall_ms - offset_ms), is_date};
    if (deadline.at_ms < 1 || deadline.at_ms > FIELD_DEADLINE_MAX_MS) return false;
    map_set_deadline_at(loader->value, position, deadline);
    return true;
}

void rdb_load_field_deadline(struct rdb_loader *loader, uint32_t position, int64_t wall_ms) {
    struct map *map = loader->value;
    struct map_pair pair;
    if (loader->literal) {
        if (!set_deadline(loader, position, (uint64_t)wall_ms, false))
            (void)set_deadline(loader, position, (uint64_t)wall_ms, true);
        loader->guessed_deadlines++;
        return;
    }
    if (wall_ms < 1) wall_ms = 1;
    if (wall_ms > FIELD_DEADLINE_MAX_MS) wall_ms = FIELD_DEADLINE_MAX_MS;
    if (wall_ms <= loader->now_ms) {
        if (map_at(map, position, &pair)) (void)map_delete(map, pair.field, false);
    } else {
        map_set_deadline_at(map, position, (struct deadline){wall_ms, true});
    }
}

void rdb_set_map_encoding(struct rdb_loader *loader, bool is_packed) {
    static const struct map_limits unlimited = {INT64_MAX, INT64_MAX};
    struct map *map = loader->value;
    if (map_is_packed(map) == is_packed) return;
    loader->value = is_packed ? map_create(storages_names(loader->storages))
                              : map_create_table(storages_hash_seed(loader->storages));
    struct map_walk walk = map_walk(map);
    for (struct map_pair pair; map_walk_next(&walk, &pair);) {
        struct deadline deadline = map_walk_deadline(&walk);
        (void)map_set_with_deadline(loader->value, pair.field, pair.value, &unlimited, &deadline);
    }
    map_destroy(map);
}

/* The pairs were loaded in the encoding that the settings suggest, which is usually right. */
bool rdb_read_map_extra(struct rdb_loader *loader, struct bytes extra) {
    if (!loader->literal) return true; /* An import chooses the encoding, and has only dates. */
    size_t count = loader->guessed_deadlines, index = 0;
    if (count == 0 || extra.size == 0) return false;
    unsigned traits = (uint8_t)extra.data[0];
    bool is_mixed = (traits & BOTH_KINDS) == BOTH_KINDS;
    if (extra.size != 1 + (is_mixed ? (count + 7) / 8 : 0)) return false;
    rdb_set_map_encoding(loader, (traits & RDB_MAP_PACKED) != 0);
    for (uint32_t position = 0, size = map_size(loader->value); position < size; position++) {
        struct deadline guess = map_deadline_at(loader->value, position);
        if (guess.at_ms < 0) continue;
        bool is_date = is_mixed ? (uint8_t)extra.data[1 + index / 8] >> index % 8 & 1
                                : (traits & RDB_MAP_HAS_DATES) != 0;
        uint64_t wall_ms = (uint64_t)guess.at_ms + (uint64_t)rdb_loader_offset_ms(loader);
        if (is_date != guess.is_date &&
            (!is_date || !set_deadline(loader, position, wall_ms, true)))
            return false;
        index++;
    }
    loader->guessed_deadlines = 0;
    return index == count;
}
