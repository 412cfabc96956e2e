/* stream_view.h: copy-on-write for what follows the blocks of a stream in an open snapshot: its
 * groups, consumers, pending entries and IDMP records. The code is in rdb_stream_groups.c.
 *
 * Each of these, or each leaf of them, has a *place*: its number in the order of the file, or 0 if
 * the snapshot does not need it. Call the functions here before a change. They put out what is
 * affected and clear its place. Nothing that has a place may move in memory. */
#pragma once

#include "storages/stream/id_tree.h"

struct idmp;
struct idmp_producer;
struct stream_consumer;
struct stream_group;

/* Its own fields, and the number of its consumers and pending entries. */
void stream_group_touch(struct stream_group *group);
void stream_consumer_touch(struct stream_group *group, struct stream_consumer *consumer);

/* A record of the group's pending entries, of its NACKed ones, or of those of a consumer. */
void stream_pending_touch(struct stream_group *group, struct stream_id id);
void stream_nacked_touch(struct stream_group *group, uint64_t nack_number);
void stream_assignment_touch(struct stream_group *group, struct stream_consumer *consumer,
                             struct stream_id id);

/* The producer, its records, or its position in the list. */
void idmp_touch(const struct idmp *idmp, struct idmp_producer *producer);

/* Before they are deleted or leave their stream. */
void stream_group_touch_all(struct stream_group *group);
void stream_consumer_touch_all(struct stream_group *group, struct stream_consumer *consumer);
void idmp_touch_all(struct idmp *idmp);
