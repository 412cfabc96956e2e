/* stream_times.c: converts the log times in a stream that arrives from another shard. */
#include "storages/core/cluster/slot_clocks.h"
#include "storages/stream/idmp.h"
#include "storages/stream/stream.h"
#include "storages/stream/stream_groups.h"

/* A stream's times stay this close to 0, so that their distance from any real time fits 64 bits. */
static const int64_t STREAM_TIME_MAX_MS = (int64_t)1 << 62;

static void convert_time(const struct slot_clocks *clocks, int64_t *time_ms) {
    *time_ms = slot_clocks_shift(clocks, *time_ms, -STREAM_TIME_MAX_MS, STREAM_TIME_MAX_MS);
}

static void convert_group(const struct slot_clocks *clocks, struct stream_group *group) {
    CHECK(group->deliveries == NULL); /* It would be ordered by the old times. */
    for (struct id_cursor at = id_tree_first(&group->pending); id_cursor_record(at) != NULL;
         id_cursor_next(&at)) {
        struct stream_pending *pending = id_cursor_record(at);
        if (!stream_pending_is_nacked(pending)) convert_time(clocks, &pending->delivered_ms);
    }
    for (uint32_t i = 0; i < group->consumer_count; i++) {
        struct stream_consumer *consumer = group->consumers[i];
        convert_time(clocks, &consumer->seen_ms);
        if (consumer->active_ms != stream_never_active) convert_time(clocks, &consumer->active_ms);
    }
}

/* The conversion keeps the order of the records, and an expired record stays expired. */
static void convert_idmp(const struct slot_clocks *clocks, struct idmp *idmp) {
    for (struct idmp_producer *at = idmp->first; at != NULL; at = at->next)
        for (struct idmp_record *record = at->oldest; record != NULL; record = record->next)
            convert_time(clocks, &record->recorded_ms);
}

bool stream_convert_times(void *value, const struct slot_clocks *clocks) {
    struct stream *stream = value;
    for (uint32_t i = 0; i < stream_groups_count(stream->groups); i++)
        convert_group(clocks, stream->groups->at[i]);
    if (stream->idmp != NULL) convert_idmp(clocks, stream->idmp);
    return true;
}
