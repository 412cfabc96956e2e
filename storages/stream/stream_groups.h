/* stream_groups.h: groups of consumers: how far a group has read a stream, and which entries were
 * given to whom and not acknowledged yet.
 *
 * An entry that is pending stands in its group's tree, with the consumer's number, and in that
 * consumer's. Groups, and the consumers of a group, are sorted by name. Times are log time.
 *
 * A NACKed entry is pending without a consumer. It is in its group's `nacked` tree instead.
 *
 * Before a command changes a field of a group or a consumer itself, it tells an open snapshot with
 * stream_group_touch() or stream_consumer_touch() (stream_view.h).
 *
 * Pure. Ownership: names are copied; pointers handed out are valid until a group or consumer comes
 * or goes. */
#pragma once

#include "base/bytes.h"
#include "storages/stream/id_tree.h"

struct delivery_index;
struct stream_view;

static const int64_t stream_never_active = INT64_MIN;

struct stream_consumer {
    uint32_t number; /* in its group: group->numbered */
    uint32_t place;  /* stream_view.h */
    int64_t seen_ms;
    int64_t active_ms;      /* its last delivery; equals seen_ms under redis-compatibility 7.0 */
    struct id_tree pending; /* of struct stream_id */
    uint32_t name_size;
    char name[];
};

struct stream_pending {
    struct stream_id id;
    union {
        int64_t delivered_ms; /* Change it only through stream_pending_give(). */
        uint64_t nack_number; /* if it is NACKed */
    };
    int64_t deliveries;
    uint32_t consumer; /* its number, or STREAM_NACKED */
};

enum { STREAM_NACKED = UINT32_MAX - 1 };

static inline bool stream_pending_is_nacked(const struct stream_pending *pending) {
    return pending->consumer == STREAM_NACKED;
}

struct stream_nacked {
    struct stream_id key; /* its nack_number. Only the order is state: loading renumbers them. */
    struct stream_id id;
};

enum { STREAM_READ_UNKNOWN = -1 };

/* Logical sizes in bytes (keyspace.h), without names. */
enum { STREAM_GROUP_BYTES = 256, STREAM_CONSUMER_BYTES = 192, STREAM_PENDING_BYTES = 56 };

/* How far the pending entries, in the order in which CLAIM takes them, are known to be deleted from
 * the stream. A node-local cache (stream_claims.c); zeros claim nothing. */
struct deleted_prefix {
    uint64_t nack_number; /* the NACKed entries before this number */
    bool has_deliveries;  /* the others, up to this delivery time and ID */
    int64_t delivered_ms;
    struct stream_id id;
};

struct stream_group {
    struct stream_groups *owner;
    struct stream_id last;  /* the last entry that was given to a consumer */
    int64_t entries_read;   /* since the stream's first one ever, or STREAM_READ_UNKNOWN */
    struct id_tree pending; /* of struct stream_pending */
    struct id_tree nacked;  /* of struct stream_nacked, in the order of XNACK */
    struct delivery_index *deliveries; /* NULL until stream_group_deliveries() builds it */
    struct deleted_prefix deleted;
    struct stream_consumer **consumers,
        **numbered; /* by name; by number, with NULL for a free one */
    uint32_t consumer_count, number_count;
    uint32_t places[3], viewed_index; /* stream_view.h */
    uint32_t name_size;
    char name[];
};

struct stream_groups {
    uint64_t logical_size;
    struct stream_view *view; /* NULL: no snapshot is reading them */
    uint32_t count;
    struct stream_group *at[]; /* by name */
};

/* Call it when the ID of a deleted entry may be used again. */
void stream_groups_forget_deleted(struct stream_groups *groups);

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

/* For a loader: room for so many in all, because an array that grows is copied. Call them after the
 * first group, and before a group's first consumer. */
void stream_groups_reserve(struct stream_groups **groups, size_t count);
void stream_consumers_reserve(struct stream_group *group, size_t count);

/* --- groups: `groups` is the owner's pointer, NULL while there are none --------------------------
 */

struct stream_group *stream_group_find(const struct stream_groups *groups, struct bytes name);
/* The next one by name, or NULL. */
struct stream_group *stream_group_after(const struct stream_group *group);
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
struct stream_consumer *stream_consumer_after(const struct stream_group *group,
                                              const struct stream_consumer *consumer);
/* The name must be free. */
struct stream_consumer *stream_consumer_create(struct stream_group *group, struct bytes name,
                                               int64_t seen_ms);
/* With all that it has pending; returns how much that was. */
uint64_t stream_consumer_delete(struct stream_group *group, struct stream_consumer *consumer);

/* --- entries that are pending -------------------------------------------------------------------
 */

struct stream_pending *stream_pending_find(const struct stream_group *group, struct stream_id id);
/* Makes the entry the consumer's, whose ever it was, delivered at this time; returns it, with the
 * old count, or with zero. */
struct stream_pending *stream_pending_give(struct stream_group *group,
                                           struct stream_consumer *consumer, struct stream_id id,
                                           int64_t delivered_ms);
/* Makes the entry the group's last NACKed one; returns it, with the old count, or with zero. */
struct stream_pending *stream_pending_nack(struct stream_group *group, struct stream_id id);
/* False if it is not pending. */
bool stream_pending_remove(struct stream_group *group, struct stream_id id);
/* The name of the entry's consumer; empty if it is NACKed. */
struct bytes stream_pending_owner(const struct stream_group *group,
                                  const struct stream_pending *pending);

/* The entries that have a consumer, by delivery time. The index is a cache and not part of the
 * state: the first call builds it, so only groups that are read with CLAIM pay for it. */
const struct delivery_index *stream_group_deliveries(struct stream_group *group);

/* --- for files ----------------------------------------------------------------------------------
 */

/* Pending for nobody yet; NULL if it is pending already. */
struct stream_pending *stream_pending_load(struct stream_group *group, struct stream_id id);
/* False if it is not pending for nobody. */
bool stream_pending_assign(struct stream_group *group, struct stream_consumer *consumer,
                           struct stream_id id);
bool stream_group_is_assigned(const struct stream_group *group); /* all that is pending */
/* Like stream_pending_assign(), for a NACKed entry. */
bool stream_pending_assign_nacked(struct stream_group *group, struct stream_id id);
/* RDB 10 has NACKed entries under the consumer with the empty name. Whether a file needs one that
 * the group does not have. */
bool stream_group_needs_placeholder(const struct stream_group *group);

/* --- digests and the like -----------------------------------------------------------------------
 */

uint64_t stream_groups_effort(const struct stream_groups *groups); /* what destroying them costs */
/* Goes on with `digest`, in the order in which files have all that. */
uint64_t stream_groups_digest(const struct stream_groups *groups, uint64_t digest);
/* What RDB 10 has no place for. The digest above leaves it out. */
bool stream_groups_have_nacked(const struct stream_groups *groups);
bool stream_groups_have_active_times(const struct stream_groups *groups);
uint64_t stream_groups_extras_digest(const struct stream_groups *groups, uint64_t digest);
size_t stream_groups_memory(const struct stream_groups *groups);
void stream_groups_check(const struct stream_groups *groups);

/* Moves the times of all deliveries: a file may have had them in another time (rdb_read.c). */
void stream_groups_move_deliveries(struct stream_groups *groups, int64_t by_ms);
