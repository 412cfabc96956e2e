/* listening.c: see listening.h. Taps and subscriptions are replicated state. The letters and the
 * backlog are not, so nothing that the apply decides may depend on them. */
#include "src/replica/remote/listening.h"

#include "storages/core/subscribers/forwarding.h"

/* --- notices ---------------------------------------------------------------------------------- */

void notice_put(const struct notice *notice, struct buffer *out) {
    wire_put_u8(out, notice->kind);
    wire_put_u8(out, notice->taps);
    buffer_append_u64(out, notice->client);
    buffer_append_u32(out, notice->epoch);
    buffer_append(out, &notice->owner, sizeof(notice->owner));
    wire_put_sized(out, notice->channel);
}

bool notice_take(struct wire *wire, struct notice *notice) {
    if (wire->rest.size == 0) return false;
    notice->kind = wire_u8(wire);
    notice->taps = wire_u8(wire) & TAPS_ALL;
    notice->client = wire_u64(wire);
    notice->epoch = wire_u32(wire);
    wire_copy(wire, &notice->owner, sizeof(notice->owner));
    notice->channel = wire_sized(wire);
    return !wire->is_malformed;
}

static struct shard_id owner_of(const struct shard_state *shards, uint16_t slot) {
    uint8_t owner = shards == NULL ? SHARD_NOBODY : shards->owners[slot];
    return owner == SHARD_NOBODY ? (struct shard_id){0} : shards->records[owner].id;
}

struct notice notice_of_move(const struct replica *replica, const struct letter *end) {
    const struct shard_state *shards = storages_shards(replica->storages);
    uint16_t slot = key_slot(end->channel);
    bool is_handed_over = shards != NULL && shards->step.phase == STEP_GIVEN &&
                          slot_range_has(shards->step.range, slot);
    return (struct notice){.kind = NOTICE_MOVED,
                           .client = end->client,
                           .epoch = is_handed_over ? shards->step.epoch : 0,
                           .owner = owner_of(shards, slot),
                           .channel = end->channel};
}

static void add_notice(struct replica *replica, struct remote_origin *origin,
                       const struct notice *notice) {
    struct buffer body = {0};
    notice_put(notice, &body);
    results_add(replica, origin, RESULT_NOTICE, buffer_bytes(&body), false);
    buffer_clear(&body);
}

/* --- taps ------------------------------------------------------------------------------------- */

static void keep_for_taps(struct replica *replica, enum tap_kind tap, const struct letter *letter) {
    for (uint32_t i = 0; i < replica->origins.count; i++)
        if ((replica->origins.at[i].taps & tap) != 0)
            results_add_letter(replica, replica->origins.at[i].id, letter);
}

static void tap_event(void *replica, struct bytes channel, struct bytes text) {
    backlog_add_event(replica, channel, text);
    keep_for_taps(replica, TAP_EVENTS,
                  &(struct letter){.kind = LETTER_MESSAGE, .channel = channel, .text = text});
}

static void tap_sharded(void *replica, struct bytes channel, struct bytes text) {
    backlog_add_message(replica, channel, text);
}

void listening_keep_change(struct replica *replica, const struct letter *letter) {
    keep_for_taps(replica, TAP_CHANGES, letter);
}

void listening_update_taps(struct replica *replica) {
    struct taps *taps = &replica->taps;
    uint8_t kinds = 0;
    for (uint32_t i = 0; i < replica->origins.count; i++)
        kinds |= replica->origins.at[i].taps;
    taps->has_changes = (kinds & TAP_CHANGES) != 0;
    storages_tell_changes(replica->storages, taps->has_changes || replica->tracking.clients > 0);
    bool has_events = (kinds & TAP_EVENTS) != 0 || backlog_keeps_events(taps->backlog);
    struct emitter_tap tap = {.event = has_events ? tap_event : NULL,
                              .sharded = backlog_keeps_messages(taps->backlog) ? tap_sharded : NULL,
                              .context = replica};
    emitter_lend_tap(storages_emitter(replica->storages), tap);
}

void listening_begin_state(struct replica *replica) {
    replica->taps.is_state_new = false;
    backlog_destroy(replica);
    listening_update_taps(replica);
}

void listening_continue_state(struct replica *replica) {
    replica->taps.is_state_new = false;
    listening_update_taps(replica);
}

/* --- requests --------------------------------------------------------------------------------- */

/* Of sharded messages, only those of the channel in `letter` are added. */
static void replay(struct replica *replica, uint64_t origin, struct bytes backlog,
                   struct letter letter) {
    bool is_filtered = letter.kind == LETTER_SHARDED_MESSAGE;
    struct bytes wanted = letter.channel;
    for (struct wire wire = {.rest = backlog}; wire.rest.size > 0;) {
        letter.channel = wire_sized(&wire);
        letter.text = wire_sized(&wire);
        if (!is_filtered || bytes_equal(letter.channel, wanted))
            results_add_letter(replica, origin, &letter);
    }
}

static void set_taps(struct replica *replica, struct remote_origin *origin,
                     const struct notice *request) {
    struct origin *open = origins_find(&replica->origins, origin->id);
    if ((request->taps & ~open->taps & TAP_EVENTS) != 0)
        replay(replica, origin->id, backlog_events(replica),
               (struct letter){.kind = LETTER_MESSAGE});
    open->taps = request->taps;
    listening_update_taps(replica);
    add_notice(replica, origin, request);
}

static void subscribe(struct replica *replica, struct remote_origin *origin, struct notice notice) {
    const struct shard_state *shards = storages_shards(replica->storages);
    uint16_t slot = key_slot(notice.channel);
    struct bytes missed = {0};
    if (shards != NULL && !shard_state_owns(shards, slot)) {
        bool has_left = notice.epoch != 0 && shards->epochs[slot] > notice.epoch;
        notice.kind = has_left ? NOTICE_MISSED : NOTICE_ELSEWHERE;
        notice.owner = owner_of(shards, slot);
        add_notice(replica, origin, &notice);
        return;
    }
    emitter_add_sharded(storages_emitter(replica->storages), origin->id, notice.client,
                        notice.channel);
    add_notice(replica, origin, &notice);
    if (notice.epoch == 0) return;
    if (backlog_messages(replica, slot, notice.epoch, &missed)) {
        struct letter letter = {
            .kind = LETTER_SHARDED_MESSAGE, .client = notice.client, .channel = notice.channel};
        replay(replica, origin->id, missed, letter);
    } else {
        notice.kind = NOTICE_MISSED;
        add_notice(replica, origin, &notice);
    }
}

void listening_apply(struct replica *replica, struct remote_origin *origin, struct bytes notices) {
    struct wire wire = {.rest = notices};
    for (struct notice notice; notice_take(&wire, &notice);) {
        if (notice.kind == NOTICE_TAPS) {
            set_taps(replica, origin, &notice);
        } else if (notice.kind == NOTICE_SUBSCRIBE) {
            subscribe(replica, origin, notice);
        } else if (notice.kind == NOTICE_UNSUBSCRIBE) {
            emitter_remove_sharded(storages_emitter(replica->storages), origin->id, notice.client,
                                   notice.channel);
            add_notice(replica, origin, &notice);
        }
    }
}

void listening_keep_letter(struct replica *replica, uint64_t origin, const struct letter *letter) {
    if (LIKELY(letter->kind != LETTER_SHARDED_END)) {
        results_add_letter(replica, origin, letter);
        return;
    }
    const struct origin *open = origins_find(&replica->origins, origin);
    struct notice moved = notice_of_move(replica, letter);
    if (open != NULL) add_notice(replica, results_origin(replica, open), &moved);
}
