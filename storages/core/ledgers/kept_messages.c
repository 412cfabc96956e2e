/* kept_messages.c: see kept_messages.h.
 *
 * Each user's messages are appended to blocks. A block has the body of a message once, and a
 * delivery for each of its receivers. A ledger's deliveries form a chain from the newest to the
 * oldest, which ends at a dropped block. So dropping a block touches no ledger. */
#include "storages/core/ledgers/kept_messages.h"

#include "base/memory.h"
#include "storages/core/ledgers/kept_replies.h"

/* A place is a block's serial number and an offset. */
enum { OFFSET_BITS = 28, OFFSET_MAX = (1 << OFFSET_BITS) - 1 };
enum { BLOCK_BYTES = 64 * 1024, BLOCK_MS = 5 * 1000 };

/* It is followed by the pattern. A body has the sizes of channel and text (u32), and then both. */
struct delivery {
    uint64_t previous; /* a place; 0: none */
    uint32_t body, replies_size, pattern_size, kind;
};
enum { BODY_HEAD_SIZE = 8 };

static void recount(struct ledgers *ledgers, struct message_block *block, size_t bytes_before) {
    ledgers->kept_bytes += message_block_memory(block) - bytes_before;
    block->user->kept_bytes += message_block_memory(block) - bytes_before;
}

static void reserve(struct ledgers *ledgers, struct message_block *block, size_t more) {
    if (LIKELY(block->bytes.capacity - block->bytes.size >= more)) return;
    size_t before = message_block_memory(block);
    growth_watch_reserve(ledgers->watch, &block->bytes, more);
    recount(ledgers, block, before);
}

static struct message_block *open_block(struct ledgers *ledgers, struct ledger_user *user,
                                        size_t more, int64_t now_ms) {
    struct message_block *block = user->block;
    if (block != NULL) {
        if (block->bytes.size + more <= BLOCK_BYTES && now_ms - block->since_ms < BLOCK_MS)
            return block;
        size_t before = message_block_memory(block);
        buffer_resize(&block->bytes, block->bytes.size, false);
        recount(ledgers, block, before);
    }
    block = memory_allocate(sizeof(*block));
    *block =
        (struct message_block){.user = user, .serial = ++ledgers->last_block, .since_ms = now_ms};
    ring_append(&ledgers->blocks, &block->ring);
    recount(ledgers, block, 0);
    return user->block = block;
}

static bool has_body(const struct message_block *block, const struct letter *letter,
                     uint64_t unit) {
    return block != NULL && block->last.unit == unit && block->last.text == letter->text.data &&
           load_u32(block->bytes.data + block->last.offset) == letter->channel.size &&
           load_u32(block->bytes.data + block->last.offset + 4) == letter->text.size;
}

/* Room is made only here, so that no body is dropped and copied again for each receiver. */
static bool add_body(struct ledger *ledger, const struct letter *letter, uint64_t unit,
                     int64_t now_ms) {
    size_t size = BODY_HEAD_SIZE + letter->channel.size + letter->text.size;
    if (size > kept_replies_round_max(ledger) || !kept_replies_make_room(ledger, size))
        return false;
    size += sizeof(struct delivery) + letter->pattern.size;
    struct message_block *block = open_block(ledger->ledgers, ledger->user, size, now_ms);
    reserve(ledger->ledgers, block, size);
    block->last.unit = unit;
    block->last.text = letter->text.data;
    block->last.offset = (uint32_t)block->bytes.size;
    buffer_append_u32(&block->bytes, (uint32_t)letter->channel.size);
    buffer_append_u32(&block->bytes, (uint32_t)letter->text.size);
    buffer_append_bytes(&block->bytes, letter->channel);
    buffer_append_bytes(&block->bytes, letter->text);
    return true;
}

void kept_messages_add(struct ledger *ledger, const struct letter *letter, uint64_t unit,
                       int64_t now_ms) {
    struct delivery delivery = {.previous = ledger->kept.last_message,
                                .replies_size = (uint32_t)ledger->kept.replies.size,
                                .pattern_size = (uint32_t)letter->pattern.size,
                                .kind = letter->kind};
    ledger->kept.last_message = 0;
    if (!has_body(ledger->user->block, letter, unit) && !add_body(ledger, letter, unit, now_ms))
        return;
    struct message_block *block = ledger->user->block;
    if (block->bytes.size + letter->pattern.size > OFFSET_MAX) return;
    delivery.body = block->last.offset;
    ledger->kept.last_message = block->serial << OFFSET_BITS | block->bytes.size;
    reserve(ledger->ledgers, block, sizeof(delivery) + letter->pattern.size);
    buffer_append(&block->bytes, &delivery, sizeof(delivery));
    buffer_append_bytes(&block->bytes, letter->pattern);
}

bool kept_messages_find(const struct ledger *ledger, uint64_t count, struct buffer *found) {
    const struct ring *all = &ledger->ledgers->blocks;
    const struct message_block *block = (const struct message_block *)all->previous;
    for (uint64_t place = ledger->kept.last_message; count > 0; count--) {
        uint64_t serial = place >> OFFSET_BITS;
        if (block == NULL || serial == 0) return false;
        while (block->serial > serial && block->ring.previous != all)
            block = (const struct message_block *)block->ring.previous;
        if (block->serial != serial) return false;
        struct kept_message message = {block->bytes.data, (uint32_t)(place & OFFSET_MAX)};
        buffer_append(found, &message, sizeof(message));
        memcpy(&place, message.block + message.offset, sizeof(place));
    }
    return true;
}

uint32_t kept_message_read(struct kept_message message, struct letter *letter) {
    struct delivery delivery;
    memcpy(&delivery, message.block + message.offset, sizeof(delivery));
    const char *body = message.block + delivery.body;
    struct bytes channel = bytes_of(body + BODY_HEAD_SIZE, load_u32(body));
    *letter = (struct letter){.kind = (enum letter_kind)delivery.kind,
                              .pattern = bytes_of(message.block + message.offset + sizeof(delivery),
                                                  delivery.pattern_size),
                              .channel = channel,
                              .text = bytes_of(channel.data + channel.size, load_u32(body + 4))};
    return delivery.replies_size;
}
