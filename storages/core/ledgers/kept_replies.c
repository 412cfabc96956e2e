/* kept_replies.c: see kept_replies.h. */
#include "storages/core/ledgers/kept_replies.h"

#include "base/table.h"

/* A buffer of this size stays allocated for the next round. */
enum { REUSED_BYTES = 256 };
/* No round acknowledges a message, so its age alone limits the memory of a busy channel. */
enum { MESSAGE_EXPIRY_MS = 30 * 1000 };

static struct ledger *ledger_at(struct ring *ring) {
    return (struct ledger *)(void *)((char *)ring - offsetof(struct ledger, kept.ring));
}

static void recount(struct ledger *ledger) {
    struct kept_replies *kept = &ledger->kept;
    size_t bytes = kept_buffer_memory(&kept->replies) + kept_buffer_memory(&kept->undo);
    ledger->ledgers->kept_bytes += bytes - kept->counted_bytes;
    ledger->user->kept_bytes += bytes - kept->counted_bytes;
    kept->counted_bytes = bytes;
    if (bytes == 0) ring_leave(&kept->ring);
}

static void make_newest(struct ledger *ledger) {
    ring_leave(&ledger->kept.ring);
    recount(ledger);
    if (ledger->kept.counted_bytes > 0) ring_append(&ledger->ledgers->kept, &ledger->kept.ring);
}

void kept_replies_reset(struct ledger *ledger) {
    struct kept_replies *kept = &ledger->kept;
    ledger->changes++;
    ledger->has_popped = kept->is_lost = false;
    kept->earlier_messages = ledger->messages;
    kept->replies.size = 0;
    if (LIKELY(kept->counted_bytes <= REUSED_BYTES && kept->undo.capacity == 0)) return;
    buffer_clear(&kept->replies);
    buffer_clear(&kept->undo);
    recount(ledger);
}

void kept_replies_lose(struct ledger *ledger) {
    ledger->kept.is_lost = true;
    buffer_clear(&ledger->kept.replies);
    recount(ledger);
}

void kept_replies_drop(struct ledger *ledger) {
    buffer_clear(&ledger->kept.undo);
    kept_replies_lose(ledger);
}

/* --- the limit -------------------------------------------------------------------------------- */

static const struct ledger_user *largest_user(const struct ledgers *ledgers) {
    const struct ledger_user *largest = table_at(ledgers->users, 0);
    for (uint32_t i = 1; i < table_size(ledgers->users); i++) {
        const struct ledger_user *user = table_at(ledgers->users, i);
        if (user->kept_bytes > largest->kept_bytes) largest = user;
    }
    return largest;
}

/* Drops the oldest messages and then replies of the largest user, enough to pay for the search.
 * False if it has none but those that are being written. */
static bool drop_some(struct ledgers *ledgers) {
    const struct ledger_user *user = largest_user(ledgers);
    size_t before = user->kept_bytes, wanted = ledgers->kept_bytes_max / 32;
    for (struct ring *at = ledgers->blocks.next, *next;
         user->block != NULL && before - user->kept_bytes <= wanted; at = next) {
        struct message_block *block = (struct message_block *)at;
        next = at->next;
        if (block->user == user) ledgers_drop_block(ledgers, block);
    }
    for (struct ring *at = ledgers->kept.next, *next;
         at != NULL && at != &ledgers->kept && before - user->kept_bytes <= wanted; at = next) {
        next = at->next;
        if (ledger_at(at)->user == user) kept_replies_drop(ledger_at(at));
    }
    return user->kept_bytes < before;
}

/* The new bytes count already, so that a user cannot displace the replies of a smaller one. */
bool kept_replies_make_room(struct ledger *ledger, size_t more) {
    struct ledgers *ledgers = ledger->ledgers;
    bool fits = true;
    ledger->user->kept_bytes += more;
    while (fits && ledgers->kept_bytes + more > ledgers->kept_bytes_max)
        fits = drop_some(ledgers);
    ledger->user->kept_bytes -= more;
    return fits;
}

/* The ledger must be in no ring. */
static bool reserve(struct ledger *ledger, size_t more) {
    struct ledgers *ledgers = ledger->ledgers;
    struct buffer *replies = &ledger->kept.replies;
    if (LIKELY(replies->capacity - replies->size >= more)) return true;
    bool fits = replies->size + more <= kept_replies_round_max(ledger) &&
                kept_replies_make_room(ledger, more);
    if (fits)
        growth_watch_reserve(ledgers->watch, replies, more);
    else
        kept_replies_lose(ledger);
    recount(ledger);
    return fits;
}

/* Rounded up, so that an idle cluster needs few ticks. */
static int64_t deadline_after(int64_t since_ms, int64_t age_ms) {
    enum { STEP_MS = 10 * 1000 };
    int64_t deadline_ms;
    bool overflows =
        __builtin_add_overflow(since_ms - since_ms % STEP_MS, age_ms + STEP_MS, &deadline_ms);
    return overflows ? INT64_MAX : deadline_ms;
}

static int64_t replies_deadline_ms(const struct ledgers *ledgers) {
    if (ledgers->kept.next == NULL) return INT64_MAX;
    return deadline_after(ledger_at(ledgers->kept.next)->kept.since_ms, LEDGER_EXPIRY_MS);
}

static int64_t messages_deadline_ms(const struct ledgers *ledgers) {
    const struct message_block *oldest = (const struct message_block *)ledgers->blocks.next;
    return oldest == NULL ? INT64_MAX : deadline_after(oldest->since_ms, MESSAGE_EXPIRY_MS);
}

int64_t kept_replies_deadline_ms(const struct ledgers *ledgers) {
    int64_t replies_ms = replies_deadline_ms(ledgers), messages_ms = messages_deadline_ms(ledgers);
    return replies_ms < messages_ms ? replies_ms : messages_ms;
}

void kept_replies_expire(struct ledgers *ledgers, int64_t now_ms) {
    while (ledgers->kept.next != NULL && replies_deadline_ms(ledgers) <= now_ms)
        kept_replies_drop(ledger_at(ledgers->kept.next));
    while (ledgers->blocks.next != NULL && messages_deadline_ms(ledgers) <= now_ms)
        ledgers_drop_block(ledgers, (struct message_block *)ledgers->blocks.next);
}

void kept_replies_limit(struct ledgers *ledgers, size_t bytes_max) {
    ledgers->kept_bytes_max = bytes_max;
    while (ledgers->kept_bytes > bytes_max && drop_some(ledgers)) {
    }
}

/* --- a reply ---------------------------------------------------------------------------------- */

void kept_replies_append(struct ledger *ledger, struct bytes text) {
    ring_leave(&ledger->kept.ring);
    if (!ledger->kept.is_lost && reserve(ledger, text.size))
        buffer_append_bytes(&ledger->kept.replies, text);
}

static bool grow_reply(struct reply *reply, size_t more) {
    struct kept_replies *kept = (struct kept_replies *)reply->guard;
    return !kept->is_lost && reserve(ledger_at(&kept->ring), more);
}

void kept_replies_begin(struct ledger *ledger, struct reply *reply) {
    struct kept_replies *kept = &ledger->kept;
    ledger->changes++;
    ring_leave(&kept->ring);
    if (reply->out == NULL && !ledger->is_silent && !kept->is_lost) {
        kept->guard.grow = grow_reply;
        *reply = (struct reply){
            .out = &kept->replies, .protocol = reply->protocol, .guard = &kept->guard};
    }
    kept->mark = reply->out == NULL ? 0 : reply->out->size;
}

/* A client's buffer is emptied when that client is evicted, which making room may cause. */
static bool copy_reply(struct ledger *ledger, const struct buffer *out) {
    struct kept_replies *kept = &ledger->kept;
    size_t size = out->size;
    if (size <= kept->mark || !reserve(ledger, size - kept->mark) || out->size != size)
        return false;
    buffer_append(&kept->replies, out->data + kept->mark, size - kept->mark);
    return true;
}

void kept_replies_end(struct ledger *ledger, const struct reply *reply, int64_t now_ms) {
    struct kept_replies *kept = &ledger->kept;
    if (!ledger->is_silent && !kept->is_lost && reply->out != &kept->replies &&
        (reply->out == NULL || !copy_reply(ledger, reply->out)))
        kept_replies_lose(ledger);
    kept->since_ms = now_ms;
    make_newest(ledger);
}

void kept_replies_note_pop(struct ledger *ledger, struct buffer *undo) {
    ledger->changes++;
    ledger->has_popped = true;
    buffer_clear(&ledger->kept.undo);
    ledger->kept.undo = *undo;
    *undo = (struct buffer){0};
    make_newest(ledger);
    if (ledger->kept.undo.size <= kept_replies_round_max(ledger)) return;
    struct ring *all = &ledger->ledgers->kept;
    ledger->kept.since_ms = 0; /* It becomes the oldest. */
    ring_leave(&ledger->kept.ring);
    ring_append(all->next == NULL ? all : all->next, &ledger->kept.ring);
}

static void take_over_block(struct ledgers *ledgers, struct ledgers *old,
                            struct message_block *block) {
    uint32_t number = block->user->number;
    struct ledger_user *user =
        ledgers->count == 0 ? NULL : table_get(ledgers->users, bytes_of(&number, sizeof(number)));
    if (user == NULL) {
        ledgers_drop_block(old, block);
        return;
    }
    size_t bytes = message_block_memory(block);
    old->kept_bytes -= bytes;
    block->user->kept_bytes -= bytes;
    ledgers->kept_bytes += bytes;
    user->kept_bytes += bytes;
    block->user = user;
    block->last.unit = UINT64_MAX; /* The new state numbers its units anew. */
    user->block = block;
    ring_leave(&block->ring);
    ring_append(&ledgers->blocks, &block->ring);
}

static void take_over_messages(struct ledgers *ledgers, struct ledgers *old) {
    CHECK(ledgers->blocks.next == NULL);
    ledgers->last_block = old->last_block;
    while (old->blocks.next != NULL)
        take_over_block(ledgers, old, (struct message_block *)old->blocks.next);
    for (uint32_t i = 0; i < ledgers->count; i++) {
        struct ledger *to = table_at(ledgers->by_id, i), *from = ledgers_find(old, to->id);
        /* Messages have no place among replies that only the new state has. */
        bool fits = from != NULL && from->messages == to->messages &&
                    from->user->number == to->user->number &&
                    (!from->kept.is_lost || to->kept.replies.size == 0);
        to->kept.last_message = fits ? from->kept.last_message : 0;
    }
}

void kept_replies_take_over(struct ledgers *ledgers, struct ledgers *old) {
    ledgers->kept_bytes_max = old->kept_bytes_max;
    take_over_messages(ledgers, old);
    while (old->kept.next != NULL) {
        struct ledger *from = ledger_at(old->kept.next), *to = ledgers_find(ledgers, from->id);
        if (to != NULL && to->changes == from->changes && !from->kept.is_lost) {
            kept_replies_drop(to);
            to->kept = (struct kept_replies){.replies = from->kept.replies,
                                             .earlier_messages = from->kept.earlier_messages,
                                             .last_message = to->kept.last_message,
                                             .undo = from->kept.undo,
                                             .since_ms = from->kept.since_ms};
            from->kept.replies = from->kept.undo = (struct buffer){0};
            make_newest(to);
        }
        kept_replies_drop(from);
    }
}
