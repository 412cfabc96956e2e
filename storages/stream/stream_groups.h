/* stream_groups.h: groups of consumers: how far a group has read a stream, and which entries were
 * given to whom and not acknowledged yet.
 *
 * An entry that is pending stands in its group's tree, with the consumer's number, and in that
 * consumer's. Groups, and the consumers of a group, are sorted by name. Times are log time.
 *
 * Pure. Ownership: names are copied; pointers handed out are valid until a group or consumer comes
 * or goes. */
#pragma once

#include "base/bytes.h"
#include "storages/stream/id_tree.h"

struct stream_consumer {
    uint32_t number; /* in its group: group->numbered */
    int64_t seen_ms;
    struct id_tree pending; /* of struct stream_id */
    uint32_t name_size;
    char name[];
};

struct stream_pending {
    struct stream_id id;
    int64_t delivered_ms;
    uint32_t deliveries; /* UINT32_MAX: so many or more */
    uint32_t consumer;
};

enum { STREAM_READ_UNKNOWN = -1 };

/* Logical sizes in bytes (keyspace.h), without names. */
enum { STREAM_GROUP_BYTES = 256, STREAM_CONSUMER_BYTES = 192, STREAM_PENDING_BYTES = 56 };

struct stream_group {
    struct stream_groups *owner;
    struct stream_id last;  /* the last entry that was given to a consumer */
    int64_t entries_read;   /* since the stream's first one ever, or STREAM_READ_UNKNOWN */
    struct id_tree pending; /* of struct stream_pending */
    struct stream_consumer **consumers,
        **numbered; /* by name; by number, with NULL for a free one */
    uint32_t consumer_count, number_count;
    uint32_t name_size;
    char name[];
};

struct stream_groups {
    uint64_t logical_size;
    uint32_t count;
    struct stream_group *at[]; /* by name */
};

static inline uint32_t stream_groups_count(const struct stream_groups *groups) {
    return groups == NULL ? 0 : groups->count;
}
static inline uint64_t stream_groups_logical_size(const struct stream_groups *groups) {
    return groups == NULL ? 0 : groups->logical_size;
}
static inline struct bytes stream_group_name(const struct stream_group *group) {
    return bytes_of(group->name, group->name_size);
}
static inline struct bytes stream_consumer_name(const struct stream_consumer *consumer) {
    return bytes_of(consumer->name, consumer->name_size);
}

/* --- groups: `groups` is the owner's pointer, NULL while there are none --------------------------
 */

struct stream_group *stream_group_find(const struct stream_groups *groups, struct bytes name);
/* The name must be free. */
struct stream_group *stream_group_create(struct stream_groups **groups, struct bytes name,
                                         struct stream_id last, int64_t entries_read);
/* Takes the group out, as the only one of other groups, which the caller owns; NULL if there is no
 * such group. */
struct stream_groups *stream_group_take(struct stream_groups **groups, struct bytes name);
struct stream_groups *stream_groups_copy(const struct stream_groups *groups);
/* Releases about *budget entries that are pending; true when all groups are gone. */
bool stream_groups_destroy_some(struct stream_groups **groups, uint64_t *budget);

/* --- consumers ----------------------------------------------------------------------------------
 */

struct stream_consumer *stream_consumer_find(const struct stream_group *group, struct bytes name);
/* The name must be free. */
struct stream_consumer *stream_consumer_create(struct stream_group *group, struct bytes name,
                                               int64_t seen_ms);
/* With all that it has pending; returns how much that was. */
uint64_t stream_consumer_delete(struct stream_group *group, struct stream_consumer *consumer);

/* --- entries that are pending -------------------------------------------------------------------
 */

struct stream_pending *stream_pending_find(const struct stream_group *group, struct stream_id id);
/* Makes the entry the consumer's, whose ever it was; returns it, with the old time and count, or
 * with zeros. */
struct stream_pending *stream_pending_give(struct stream_group *group,
                                           struct stream_consumer *consumer, struct stream_id id);
/* False if it is not pending. */
bool stream_pending_remove(struct stream_group *group, struct stream_id id);

/* --- for files ----------------------------------------------------------------------------------
 */

/* Pending for nobody yet; NULL if it is pending already. */
struct stream_pending *stream_pending_load(struct stream_group *group, struct stream_id id);
/* False if it is not pending for nobody. */
bool stream_pending_assign(struct stream_group *group, struct stream_consumer *consumer,
                           struct stream_id id);
bool stream_group_is_assigned(const struct stream_group *group); /* all that is pending */

/* --- digests and the like -----------------------------------------------------------------------
 */

uint64_t stream_groups_effort(const struct stream_groups *groups); /* what destroying them costs */
/* Goes on with `digest`, in the order in which files have all that. */
uint64_t stream_groups_digest(const struct stream_groups *groups, uint64_t digest);
size_t stream_groups_memory(const struct stream_groups *groups);
void stream_groups_check(const struct stream_groups *groups);

/* Moves the times of all deliveries: a file may have had them in another time (rdb_read.c). */
void stream_groups_move_deliveries(struct stream_groups *groups, int64_t by_ms);
