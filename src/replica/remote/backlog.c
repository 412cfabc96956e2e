/* backlog.c: keeps messages for subscribers that cannot be here yet.
 *
 * A gateway learns only after the fact that a slot has arrived here, and perhaps that this shard
 * exists. So for some seconds every node keeps the sharded messages of each new slot, and the
 * keyspace events since the shard's first slot. The backlog is node-local, and expires by log time.
 */
#include "base/memory.h"
#include "src/replica/remote/listening.h"
#include "storages/shards/shard_entries.h"

enum { LIST_BYTES_MAX = 2 << 20, BACKLOG_BYTES_MAX = 8 << 20 };

struct backlog_list {
    int64_t until_ms; /* 0: it is not kept, or is incomplete */
    uint32_t epoch;
    struct buffer messages;
};

struct backlog {
    struct backlog_list events;
    struct backlog_list *slots; /* NULL until a slot arrives */
    size_t slot_bytes;
    uint64_t expires_us; /* by this node's clock, because log time stands still while it is idle */
};

static bool is_kept(const struct replica *replica, const struct backlog_list *list) {
    return list->until_ms != 0 && storages_now_ms(replica->storages) < list->until_ms;
}

static void drop(struct backlog_list *list) {
    list->until_ms = 0;
    buffer_clear(&list->messages);
}

static void drop_slot(struct backlog *backlog, uint32_t slot) {
    backlog->slot_bytes -= backlog->slots[slot].messages.size;
    drop(&backlog->slots[slot]);
}

/* --- beginning and ending --------------------------------------------------------------------- */

static struct backlog *renew(struct replica *replica) {
    if (replica->taps.backlog == NULL)
        replica->taps.backlog = memory_allocate_zeroed(sizeof(struct backlog));
    replica->taps.backlog->expires_us = replica->now.now_us + replica->config.silence_us;
    return replica->taps.backlog;
}

static int64_t expiry_ms(const struct replica *replica) {
    return storages_now_ms(replica->storages) + (int64_t)(replica->config.silence_us / 1000);
}

static void begin_slots(struct replica *replica, const uint8_t *former_statuses) {
    const struct shard_state *shards = storages_shards(replica->storages);
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++) {
        if (former_statuses[slot] <= SLOT_FROZEN || !shard_state_owns(shards, (uint16_t)slot))
            continue;
        struct backlog *backlog = renew(replica);
        if (backlog->slots == NULL)
            backlog->slots = memory_allocate_zeroed(SLOT_COUNT * sizeof(*backlog->slots));
        drop_slot(backlog, slot);
        backlog->slots[slot].until_ms = expiry_ms(replica);
        backlog->slots[slot].epoch = shards->epochs[slot];
    }
}

void backlog_apply_shard_entry(struct replica *replica, const struct entry_header *header,
                               struct bytes body) {
    const struct shard_state *shards = storages_shards(replica->storages);
    if (shards == NULL || body.size == 0 || body.data[0] != SHARD_ENTRY_TAKE) {
        shards_apply_entry(replica, header, body);
        return;
    }
    uint8_t statuses[SLOT_COUNT];
    memcpy(statuses, shards->statuses, sizeof(statuses));
    uint64_t imported = shards->counters.slots_imported;
    shards_apply_entry(replica, header, body);
    if (shards->counters.slots_imported == imported) return;
    begin_slots(replica, statuses);
    if (imported == 0) renew(replica)->events.until_ms = expiry_ms(replica);
    listening_update_taps(replica);
}

void backlog_destroy(struct replica *replica) {
    struct backlog *backlog = replica->taps.backlog;
    if (backlog == NULL) return;
    drop(&backlog->events);
    for (uint32_t slot = 0; backlog->slots != NULL && slot < SLOT_COUNT; slot++)
        drop(&backlog->slots[slot]);
    memory_release(backlog->slots);
    memory_release(backlog);
    replica->taps.backlog = NULL;
}

void backlog_tend(struct replica *replica) {
    if (replica->now.now_us < replica->taps.backlog->expires_us) return;
    backlog_destroy(replica);
    listening_update_taps(replica);
}

bool backlog_keeps_events(const struct backlog *backlog) {
    return backlog != NULL && backlog->events.until_ms != 0;
}

bool backlog_keeps_messages(const struct backlog *backlog) {
    return backlog != NULL && backlog->slots != NULL;
}

/* --- adding ----------------------------------------------------------------------------------- */

/* Returns false if the list has to be dropped. */
static bool add(const struct replica *replica, struct backlog_list *list, struct bytes channel,
                struct bytes text) {
    if (!is_kept(replica, list) || list->messages.size + channel.size + text.size > LIST_BYTES_MAX)
        return false;
    wire_put_sized(&list->messages, channel);
    wire_put_sized(&list->messages, text);
    return true;
}

void backlog_add_event(struct replica *replica, struct bytes channel, struct bytes text) {
    struct backlog *backlog = replica->taps.backlog;
    if (backlog != NULL && !add(replica, &backlog->events, channel, text)) drop(&backlog->events);
}

void backlog_truncate_events(struct replica *replica, size_t size) {
    if (size < backlog_events(replica).size) replica->taps.backlog->events.messages.size = size;
}

/* The subscribers of the slots that arrived first are the most likely to be here already. Each pass
 * halves the age that is kept. */
static void make_room(const struct replica *replica, struct backlog *backlog) {
    int64_t age_ms = (int64_t)(replica->config.silence_us / 1000);
    for (bool is_last = false; !is_last && backlog->slot_bytes > BACKLOG_BYTES_MAX / 2;) {
        age_ms /= 2;
        is_last = age_ms == 0;
        int64_t limit_ms = is_last ? INT64_MAX : expiry_ms(replica) - age_ms;
        for (uint32_t slot = 0; slot < SLOT_COUNT; slot++)
            if (backlog->slots[slot].messages.size > 0 && backlog->slots[slot].until_ms <= limit_ms)
                drop_slot(backlog, slot);
    }
}

void backlog_add_message(struct replica *replica, struct bytes channel, struct bytes text) {
    struct backlog *backlog = replica->taps.backlog;
    if (!backlog_keeps_messages(backlog)) return;
    uint16_t slot = key_slot(channel);
    struct backlog_list *list = &backlog->slots[slot];
    size_t before = list->messages.size;
    if (add(replica, list, channel, text))
        backlog->slot_bytes += list->messages.size - before;
    else
        drop_slot(backlog, slot);
    if (backlog->slot_bytes > BACKLOG_BYTES_MAX) make_room(replica, backlog);
}

/* --- reading ---------------------------------------------------------------------------------- */

struct bytes backlog_events(const struct replica *replica) {
    const struct backlog *backlog = replica->taps.backlog;
    bool has_events = backlog != NULL && is_kept(replica, &backlog->events);
    return has_events ? buffer_bytes(&backlog->events.messages) : (struct bytes){0};
}

bool backlog_messages(const struct replica *replica, uint16_t slot, uint32_t epoch,
                      struct bytes *messages) {
    const struct backlog *backlog = replica->taps.backlog;
    if (!backlog_keeps_messages(backlog)) return false;
    const struct backlog_list *list = &backlog->slots[slot];
    *messages = buffer_bytes(&list->messages);
    return is_kept(replica, list) && list->epoch == epoch;
}
