/* stream_effects.c: see stream_effects.h. */
#include "storages/stream/stream_effects.h"
#include "storages/core/keyspace/storages.h"

struct words {
    const struct bytes *at;
    size_t count;
};

static void emit_with_ids(struct command_call *call, struct words before, struct buffer *ids,
                          struct words after) {
    size_t count = ids->size / sizeof(struct stream_id);
    struct effects *effects = effect_open(call, before.count + count + after.count);
    effect_add_all(effects, before.at, before.count);
    for (size_t i = 0; i < count; i++) {
        struct stream_id id;
        memcpy(&id, ids->data + i * sizeof(id), sizeof(id));
        effect_add(effects, EFFECT_STREAM_ID(id));
    }
    effect_add_all(effects, after.at, after.count);
    buffer_clear(ids);
}

void stream_effect_claim(struct command_call *call, const struct claim_effect *claim,
                         struct buffer *ids) {
    if (LIKELY(ids->size == 0)) return;
    const struct bytes head[] = {BYTES("XCLAIM"), claim->key, stream_group_name(claim->group),
                                 stream_consumer_name(claim->consumer), BYTES("0")};
    char time[NUMBER_TEXT_MAX], deliveries[NUMBER_TEXT_MAX];
    int64_t wall_ms =
        storages_wall_ms(call->storages, (struct deadline){claim->delivered_ms, false});
    struct bytes options[6] = {BYTES("TIME"), effect_print_integer(time, wall_ms)};
    size_t count = 2;
    if (claim->deliveries >= 0) {
        options[count++] = BYTES("RETRYCOUNT");
        options[count++] = effect_print_integer(deliveries, claim->deliveries);
    }
    if (claim->forces) options[count++] = BYTES("FORCE");
    if (claim->only_ids) options[count++] = BYTES("JUSTID");
    emit_with_ids(call, (struct words){head, COUNT_OF(head)}, ids, (struct words){options, count});
}

void stream_effect_ack(struct command_call *call, const struct stream_group *group,
                       struct buffer *ids) {
    if (LIKELY(ids->size == 0)) return;
    const struct bytes head[] = {BYTES("XACK"), call->args[1], stream_group_name(group)};
    emit_with_ids(call, (struct words){head, COUNT_OF(head)}, ids, (struct words){0});
}

void stream_effect_delete(struct command_call *call, struct buffer *ids) {
    if (LIKELY(ids->size == 0)) return;
    const struct bytes head[] = {BYTES("XDEL"), call->args[1]};
    emit_with_ids(call, (struct words){head, COUNT_OF(head)}, ids, (struct words){0});
}

void stream_effect_position(struct command_call *call, struct bytes key,
                            const struct stream_group *group) {
    int64_t read = group->entries_read < 0 ? STREAM_READ_UNKNOWN : group->entries_read;
    EFFECT(call, BYTES("XGROUP"), BYTES("SETID"), key, stream_group_name(group),
           EFFECT_STREAM_ID(group->last), BYTES("ENTRIESREAD"), EFFECT_INTEGER(read));
}
