/* stream_effects.h: effects that name many entries of a stream.
 *
 * Redis replicates each delivered entry as one XCLAIM. Here a command collects its IDs and emits
 * them together, so that long names are not repeated for each entry. */
#pragma once

#include "storages/core/keyspace/changes.h"
#include "storages/stream/stream.h"
#include "storages/stream/stream_groups.h"

/* `ids` is a buffer of struct stream_id. It stays empty while effects are off. */
static inline void stream_collect_id(const struct command_call *call, struct buffer *ids,
                                     struct stream_id id) {
    if (effects_are_on(call->storages)) buffer_append(ids, &id, sizeof(id));
}

/* An argument for EFFECT(). */
#define EFFECT_STREAM_ID(id) stream_print_id((char[STREAM_ID_TEXT_MAX]){0}, (id))

/* Those of the following that take `ids` emit nothing if there are none, and release them. */

struct claim_effect {
    struct bytes key;
    const struct stream_group *group;
    const struct stream_consumer *consumer;
    int64_t delivered_ms; /* log time */
    int64_t deliveries;   /* -1: one more than before, unless `only_ids` */
    bool forces, only_ids;
};
void stream_effect_claim(struct command_call *call, const struct claim_effect *claim,
                         struct buffer *ids);
void stream_effect_ack(struct command_call *call, const struct stream_group *group,
                       struct buffer *ids);
void stream_effect_delete(struct command_call *call, struct buffer *ids);
/* XGROUP SETID with the group's last ID and its count of entries read. */
void stream_effect_position(struct command_call *call, struct bytes key,
                            const struct stream_group *group);
