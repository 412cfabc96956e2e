/* ledgers.c: see ledgers.h. */
#include "storages/core/ledgers/ledgers.h"

#include "base/allocation/mapping.h"
#include "base/hash.h"
#include "base/memory.h"
#include "base/table.h"
#include "storages/core/cluster/wire.h"

static struct bytes id_of(const void *entry) {
    const struct ledger *ledger = entry;
    return bytes_of(&ledger->id, sizeof(ledger->id));
}

static struct bytes holder_of(const void *entry) {
    const struct ledger *ledger = entry;
    return bytes_of(&ledger->holder, sizeof(ledger->holder));
}

static struct bytes number_of(const void *entry) {
    const struct ledger_user *user = entry;
    return bytes_of(&user->number, sizeof(user->number));
}

/* The held ledgers, and then the detached ones. `at` is NULL at the beginning and at the end. */
static const struct ring *next_of(const struct ledgers *ledgers, const struct ring *at) {
    const struct ring *next = at == NULL ? ledgers->held.next : at->next;
    if (next == NULL || next == &ledgers->held) return ledgers->detached.next;
    return next == &ledgers->detached ? NULL : next;
}

void ledgers_clear(struct ledgers *ledgers) {
    while (ledgers->count > 0)
        ledger_remove(table_at(ledgers->by_id, ledgers->count - 1));
    table_destroy(ledgers->by_id);
    table_destroy(ledgers->by_holder);
    table_destroy(ledgers->users);
}

void ledgers_check(const struct ledgers *ledgers) {
    uint32_t count = 0, detached = 0;
    size_t kept_bytes = 0;
    for (const struct ring *at = NULL; (at = next_of(ledgers, at)) != NULL; count++) {
        const struct ledger *ledger = (const struct ledger *)at;
        CHECK(!ledger_is_held(ledger) || ledgers_find_holder(ledgers, ledger->holder) == ledger);
        CHECK((ledger->kept.counted_bytes > 0) == (ledger->kept.ring.next != NULL));
        detached += !ledger_is_held(ledger);
        kept_bytes +=
            kept_buffer_memory(&ledger->kept.replies) + kept_buffer_memory(&ledger->kept.undo);
    }
    for (const struct ring *at = ledgers->blocks.next; at != NULL && at != &ledgers->blocks;
         at = at->next)
        kept_bytes += message_block_memory((const struct message_block *)at);
    CHECK(count == ledgers->count && detached == ledgers->detached_count);
    CHECK(kept_bytes == ledgers->kept_bytes);
}

struct ledger *ledgers_find(const struct ledgers *ledgers, uint64_t id) {
    return ledgers->count == 0 ? NULL : table_get(ledgers->by_id, bytes_of(&id, sizeof(id)));
}

struct ledger *ledgers_find_holder(const struct ledgers *ledgers, struct ledger_holder holder) {
    if (LIKELY(ledgers->count == 0)) return NULL;
    return table_get(ledgers->by_holder, bytes_of(&holder, sizeof(holder)));
}

/* Clients see the second number. It hides the id, and fits a double. */
struct ledger_holder ledger_subscriber(const struct ledger *ledger) {
    return (struct ledger_holder){ORIGIN_LEDGER | ledger->id, hash_bytes(id_of(ledger), 0) >> 11};
}

struct ledger_holder ledgers_subscriber_of(const struct ledgers *ledgers,
                                           struct ledger_holder client) {
    const struct ledger *ledger = ledgers_find_holder(ledgers, client);
    return ledger == NULL ? client : ledger_subscriber(ledger);
}

bool ledger_has_subscriptions(const struct ledger *ledger) {
    struct ledger_holder id = ledger_subscriber(ledger);
    return emitter_has_subscriber(ledger->ledgers->emitter, id.origin, id.client);
}

void ledger_end_subscriptions(struct ledger *ledger) {
    struct ledger_holder id = ledger_subscriber(ledger);
    emitter_remove_client(ledger->ledgers->emitter, id.origin, id.client);
}

size_t kept_buffer_memory(const struct buffer *buffer) {
    return mapping_owns(buffer->data, buffer->capacity) ? buffer->capacity
                                                        : memory_round_up(buffer->capacity);
}

size_t message_block_memory(const struct message_block *block) {
    return memory_round_up(sizeof(*block)) + kept_buffer_memory(&block->bytes);
}

void ledgers_drop_block(struct ledgers *ledgers, struct message_block *block) {
    ledgers->kept_bytes -= message_block_memory(block);
    block->user->kept_bytes -= message_block_memory(block);
    if (block->user->block == block) block->user->block = NULL;
    ring_leave(&block->ring);
    buffer_clear(&block->bytes);
    memory_release(block);
}

static struct ledger_user *open_user(struct ledgers *ledgers, uint32_t number) {
    struct ledger_user *user = table_get(ledgers->users, bytes_of(&number, sizeof(number)));
    if (user != NULL) return user;
    user = memory_allocate_zeroed(sizeof(*user));
    user->number = number;
    (void)table_add(ledgers->users, user);
    return user;
}

static void leave_user(struct ledgers *ledgers, struct ledger_user *user) {
    if (--user->count > 0) return;
    for (struct ring *at = ledgers->blocks.next, *next; user->kept_bytes > 0; at = next) {
        struct message_block *block = (struct message_block *)at;
        next = at->next;
        if (block->user == user) ledgers_drop_block(ledgers, block);
    }
    memory_release(table_remove(ledgers->users, table_find(ledgers->users, number_of(user))));
}

void ledger_change_user(struct ledger *ledger, uint32_t user) {
    struct ledger_user *former = ledger->user;
    ledger->user = open_user(ledger->ledgers, user);
    ledger->user->count++;
    ledger->kept.last_message = 0;
    leave_user(ledger->ledgers, former);
}

struct ledger *ledgers_add(struct ledgers *ledgers, uint64_t id, uint32_t user) {
    if (ledgers->by_id == NULL) {
        ledgers->by_id = table_create(id_of, ledgers->hash_seed);
        ledgers->by_holder = table_create(holder_of, ledgers->hash_seed);
        ledgers->users = table_create(number_of, ledgers->hash_seed);
    }
    struct ledger *ledger = memory_allocate(sizeof(*ledger));
    *ledger = (struct ledger){.ledgers = ledgers, .id = id, .user = open_user(ledgers, user)};
    (void)table_add(ledgers->by_id, ledger);
    ledger->user->count++;
    ledgers->count++;
    return ledger;
}

static void set_expiry(struct ledger *ledger, int64_t expires_ms) {
    struct ledgers *ledgers = ledger->ledgers;
    uint64_t step = (uint64_t)((expires_ms != 0) - !ledger_is_held(ledger));
    ledger->user->detached_bytes += step * ledger_bytes(ledger);
    ledgers->detached_bytes += step * ledger_bytes(ledger);
    ledgers->detached_count += (uint32_t)step;
    ledger->expires_ms = expires_ms;
    ring_leave(&ledger->ring);
    ring_append(ledger_is_held(ledger) ? &ledgers->held : &ledgers->detached, &ledger->ring);
}

static void set_holder(struct ledger *ledger, struct ledger_holder holder) {
    struct table *table = ledger->ledgers->by_holder;
    if (ledger->holder.origin != 0) (void)table_remove(table, table_find(table, holder_of(ledger)));
    ledger->holder = holder;
    if (holder.origin != 0) (void)table_add(table, ledger);
}

void ledger_remove(struct ledger *ledger) {
    struct ledgers *ledgers = ledger->ledgers;
    struct ledger_user *user = ledger->user;
    set_expiry(ledger, 0);
    set_holder(ledger, (struct ledger_holder){0});
    ring_leave(&ledger->ring);
    ring_leave(&ledger->kept.ring);
    ledgers->kept_bytes -= ledger->kept.counted_bytes;
    user->kept_bytes -= ledger->kept.counted_bytes;
    buffer_clear(&ledger->kept.replies);
    buffer_clear(&ledger->kept.undo);
    leave_user(ledgers, user);
    memory_release(table_remove(ledgers->by_id, table_find(ledgers->by_id, id_of(ledger))));
    ledgers->count--;
}

void ledger_hold(struct ledger *ledger, struct ledger_holder holder, int64_t now_ms) {
    struct ledger *previous = ledgers_find_holder(ledger->ledgers, holder);
    if (previous != NULL) {
        ledger_detach(previous, now_ms);
        set_holder(previous, (struct ledger_holder){0});
    }
    set_holder(ledger, holder);
    set_expiry(ledger, 0);
}

void ledger_detach(struct ledger *ledger, int64_t now_ms) {
    if (!ledger_is_held(ledger)) return;
    struct ledger_holder id = ledger_subscriber(ledger);
    ledger->topic_bytes = emitter_logical_size(ledger->ledgers->emitter, id.origin, id.client);
    bool fits = now_ms <= INT64_MAX - LEDGER_EXPIRY_MS;
    set_expiry(ledger, fits ? now_ms + LEDGER_EXPIRY_MS : INT64_MAX);
}

void ledgers_detach_origin(struct ledgers *ledgers, uint64_t origin, int64_t now_ms) {
    struct ring *next = ledgers->held.next;
    for (uint32_t left = ledgers->count - ledgers->detached_count; left > 0; left--) {
        struct ledger *ledger = (struct ledger *)next;
        next = next->next;
        if (ledger->holder.origin == origin) ledger_detach(ledger, now_ms);
    }
}

/* The order of the table differs after a snapshot is loaded, so the number breaks a tie. */
const struct ledger_user *ledgers_most_detached(const struct ledgers *ledgers) {
    const struct ledger_user *most = table_at(ledgers->users, 0);
    for (uint32_t i = 1; i < table_size(ledgers->users); i++) {
        const struct ledger_user *user = table_at(ledgers->users, i);
        if (user->detached_bytes != most->detached_bytes
                ? user->detached_bytes > most->detached_bytes
                : user->number > most->number)
            most = user;
    }
    return most;
}

/* --- files and digests ------------------------------------------------------------------------ */

enum { SAVED_SINGLE = 1, SAVED_SILENT = 2, SAVED_POPPED = 4, SAVED_FLAGS = 7 };

static void save_ledger(const struct ledger *ledger, struct buffer *out) {
    buffer_append_u64(out, ledger->id);
    buffer_append_u32(out, ledger->user->number);
    buffer_append_u64(out, ledger->holder.origin);
    buffer_append_u64(out, ledger->holder.client);
    buffer_append_u64(out, (uint64_t)ledger->expires_ms);
    buffer_append_u64(out, ledger->epoch);
    buffer_append_u64(out, ledger->round);
    buffer_append_u64(out, ledger->changes);
    buffer_append_u64(out, ledger->messages);
    buffer_append_u64(out, ledger->topic_bytes);
    buffer_append_u32(out, ledger->offset);
    buffer_append_u32(out, ledger->blocking_bytes);
    wire_put_u8(out, (ledger->is_single ? SAVED_SINGLE : 0) |
                         (ledger->is_silent ? SAVED_SILENT : 0) |
                         (ledger->has_popped ? SAVED_POPPED : 0));
}

uint64_t ledgers_digest(const struct ledgers *ledgers, uint64_t digest) {
    struct buffer fields = {0};
    for (const struct ring *at = NULL; (at = next_of(ledgers, at)) != NULL; fields.size = 0) {
        save_ledger((const struct ledger *)at, &fields);
        digest = hash_chain(digest, hash_bytes(buffer_bytes(&fields), 0));
    }
    buffer_clear(&fields);
    return digest;
}

bool ledgers_save(const struct ledgers *ledgers, struct ledgers_walk *walk, struct buffer *out,
                  size_t bytes_max) {
    size_t before = out->size;
    for (const struct ring *next;
         out->size - before < bytes_max && (next = next_of(ledgers, walk->last)) != NULL;
         walk->last = next)
        save_ledger((const struct ledger *)next, out);
    return out->size > before;
}

static bool load_ledger(struct ledgers *ledgers, struct wire *wire) {
    uint64_t id = wire_u64(wire);
    uint32_t user = wire_u32(wire);
    struct ledger_holder holder = {.origin = wire_u64(wire)};
    holder.client = wire_u64(wire);
    int64_t expires_ms = (int64_t)wire_u64(wire);
    if (ledgers->count == LEDGERS_MAX || ledgers_find(ledgers, id) != NULL ||
        ledgers_find_holder(ledgers, holder) != NULL || (holder.origin == 0 && expires_ms == 0))
        return false;
    struct ledger *ledger = ledgers_add(ledgers, id, user);
    ledger->epoch = wire_u64(wire);
    ledger->round = wire_u64(wire);
    ledger->changes = wire_u64(wire);
    ledger->messages = wire_u64(wire);
    ledger->topic_bytes = wire_u64(wire);
    ledger->offset = wire_u32(wire);
    ledger->blocking_bytes = wire_u32(wire);
    set_holder(ledger, holder);
    set_expiry(ledger, expires_ms);
    uint8_t flags = wire_u8(wire);
    ledger->is_single = (flags & SAVED_SINGLE) != 0;
    ledger->is_silent = (flags & SAVED_SILENT) != 0;
    ledger->has_popped = (flags & SAVED_POPPED) != 0;
    ledger->kept.is_lost = ledger->offset > 0;
    return !wire->is_malformed && flags <= SAVED_FLAGS && expires_ms >= 0;
}

bool ledgers_load(struct ledgers *ledgers, struct bytes piece) {
    for (struct wire wire = {.rest = piece}; wire.rest.size > 0;)
        if (!load_ledger(ledgers, &wire)) return false;
    return true;
}
