/* slot_times.c: see slot_times.h. */
#include "storages/shards/slot_times.h"

#include "storages/keyspace/field_schedule.h"
#include "storages/map/map.h"
#include "storages/stream/idmp.h"
#include "storages/stream/stream.h"
#include "storages/stream/stream_groups.h"

/* A stream's times stay this close to 0, so that their distance from any real time fits 64 bits. */
static const int64_t STREAM_TIME_MAX_MS = (int64_t)1 << 62;

/* The log time here that is as far from now as `source_ms` is from the source's log time. */
static int64_t shift(const struct slot_clocks *clocks, int64_t source_ms, int64_t min_ms,
                     int64_t max_ms) {
    int64_t distance_ms, shifted_ms;
    if (__builtin_sub_overflow(source_ms, clocks->given_log_ms, &distance_ms) ||
        __builtin_add_overflow(clocks->now_ms, distance_ms, &shifted_ms))
        return source_ms > clocks->given_log_ms ? max_ms : min_ms;
    if (shifted_ms < min_ms) return min_ms;
    return shifted_ms > max_ms ? max_ms : shifted_ms;
}

/* False if it was due. */
static bool convert_deadline(const struct slot_clocks *clocks, struct deadline *deadline,
                             int64_t max_ms) {
    if (deadline->is_date) return deadline->at_ms > clocks->given_wall_ms;
    if (deadline->at_ms <= clocks->given_log_ms) return false;
    deadline->at_ms = shift(clocks, deadline->at_ms, 1, max_ms);
    return true;
}

/* From the end, because a deletion moves the fields behind it. */
static void convert_fields(const struct slot_clocks *clocks, struct map *map) {
    for (uint32_t position = map_size(map); position-- > 0;) {
        struct deadline deadline = map_deadline_at(map, position);
        struct map_pair pair;
        if (deadline.at_ms < 0) continue;
        if (convert_deadline(clocks, &deadline, FIELD_DEADLINE_MAX_MS))
            map_set_deadline_at(map, position, deadline);
        else if (map_at(map, position, &pair))
            (void)map_delete(map, pair.field, false);
    }
}

static void convert_stream_time(const struct slot_clocks *clocks, int64_t *time_ms) {
    *time_ms = shift(clocks, *time_ms, -STREAM_TIME_MAX_MS, STREAM_TIME_MAX_MS);
}

static void convert_group(const struct slot_clocks *clocks, struct stream_group *group) {
    CHECK(group->deliveries == NULL); /* It would be ordered by the old times. */
    for (struct id_cursor at = id_tree_first(&group->pending); id_cursor_record(at) != NULL;
         id_cursor_next(&at)) {
        struct stream_pending *pending = id_cursor_record(at);
        if (!stream_pending_is_nacked(pending)) convert_stream_time(clocks, &pending->delivered_ms);
    }
    for (uint32_t i = 0; i < group->consumer_count; i++) {
        struct stream_consumer *consumer = group->consumers[i];
        convert_stream_time(clocks, &consumer->seen_ms);
        if (consumer->active_ms != stream_never_active)
            convert_stream_time(clocks, &consumer->active_ms);
    }
}

/* The conversion keeps the order of the records, and an expired record stays expired. */
static void convert_idmp(const struct slot_clocks *clocks, struct idmp *idmp) {
    for (struct idmp_producer *at = idmp->first; at != NULL; at = at->next)
        for (struct idmp_record *record = at->oldest; record != NULL; record = record->next)
            convert_stream_time(clocks, &record->recorded_ms);
}

static void convert_stream(const struct slot_clocks *clocks, struct stream *stream) {
    for (uint32_t i = 0; i < stream_groups_count(stream->groups); i++)
        convert_group(clocks, stream->groups->at[i]);
    if (stream->idmp != NULL) convert_idmp(clocks, stream->idmp);
}

bool slot_times_convert(struct item *item, const struct slot_clocks *clocks) {
    struct deadline deadline = item_deadline(item);
    if (deadline.at_ms >= 0) {
        if (!convert_deadline(clocks, &deadline, INT64_MAX)) return false;
        item_set_deadline(item, deadline);
    }
    if (item_type_of(item) == ITEM_STREAM) convert_stream(clocks, item_value(item));
    if (item_type_of(item) != ITEM_MAP || !map_has_deadlines(item_value(item))) return true;
    convert_fields(clocks, item_value(item));
    return map_size(item_value(item)) > 0;
}
