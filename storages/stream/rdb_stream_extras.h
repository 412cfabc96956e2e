/* rdb_stream_extras.h: the state of a stream that RDB_STREAM_2 cannot hold: consumers' active
 * times, NACKed entries and IDMP records.
 *
 * Our files keep it in AUX fields behind the key (rdb_put_extra()), so that they stay at RDB 10.
 * DUMP payloads have no AUX fields, so they use Redis's newer types, whose IDMP section is here
 * too.
 */
#pragma once

#include "storages/core/rdb/rdb_codec.h"
#include "storages/stream/stream.h"

struct idmp_producer;
struct stream_consumer;

/* The AUX fields of a stream that has such state, in this order. `group` is a group's position. */
void stream_begin_extras(struct rdb_output *output);
void stream_put_nacked(struct rdb_output *output, uint32_t group, struct id_cursor leaf);
void stream_put_active_time(struct rdb_output *output, uint32_t group,
                            const struct stream_consumer *consumer);
void stream_put_placeholder(struct rdb_output *output, uint32_t group);
void stream_put_idmp_config(struct rdb_output *output, const struct idmp *idmp);
void stream_put_producer(struct rdb_output *output, const struct idmp_producer *producer);
void stream_end_extras(struct rdb_output *output, const struct stream *stream);

/* The codec's read_extra(). */
bool stream_read_extra(struct rdb_loader *loader, struct bytes extra);

/* The end of RDB_STREAM_4 and RDB_STREAM_5. The step ends with RDB_DONE. */
void stream_put_idmp_section(struct rdb_output *output, const struct idmp *idmp);
rdb_step stream_read_idmp_section;

/* Files hold wall time. An active time of -1 means that the consumer never received an entry. */
static inline uint64_t stream_file_ms(const struct rdb_output *output, int64_t log_ms) {
    return (uint64_t)log_ms + (uint64_t)output->offset_ms;
}
int64_t stream_loaded_ms(const struct rdb_loader *loader, uint64_t wall_ms);
