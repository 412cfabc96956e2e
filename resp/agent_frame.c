/* agent_frame.c: see agent_frame.h. */
#include "resp/agent_frame.h"

enum { PART_SIZES_AT = 32, MESSAGES_AT = 48 };

void agent_frame_write_header(const struct agent_frame *frame, char at[static AGENT_HEADER_SIZE]) {
    at[0] = AGENT_FRAME_MARK;
    at[1] = (char)frame->replaced;
    store_u16(at + 2, frame->flags);
    store_u32(at + 4, frame->consumed);
    store_u64(at + 8, frame->ledger);
    store_u64(at + 16, frame->replies.size);
    store_u32(at + 24, frame->bulk_max);
    store_u32(at + 28, frame->command_max);
    store_u64(at + MESSAGES_AT, frame->messages);
    for (size_t i = 0; i < AGENT_PARTS; i++)
        store_u32(at + PART_SIZES_AT + 4 * i, (uint32_t)frame->parts[i].size);
}

size_t agent_frame_read(struct bytes input, struct agent_frame *frame) {
    const char *at = input.data;
    if (input.size > 0 && at[0] != AGENT_FRAME_MARK) return 0;
    if (input.size < AGENT_HEADER_SIZE) return AGENT_HEADER_SIZE;
    uint64_t replies_size = load_u64(at + 16), size = AGENT_HEADER_SIZE + replies_size;
    if (replies_size > SIZE_MAX / 2) return 0;
    for (size_t i = 0; i < AGENT_PARTS; i++)
        size += load_u32(at + PART_SIZES_AT + 4 * i);
    if (input.size < size) return size;

    *frame = (struct agent_frame){.replaced = (uint8_t)at[1],
                                  .flags = load_u16(at + 2),
                                  .consumed = load_u32(at + 4),
                                  .ledger = load_u64(at + 8),
                                  .messages = load_u64(at + MESSAGES_AT),
                                  .bulk_max = load_u32(at + 24),
                                  .command_max = load_u32(at + 28),
                                  .replies = bytes_of(at + AGENT_HEADER_SIZE, replies_size)};
    const char *part = frame->replies.data + replies_size;
    for (size_t i = 0; i < AGENT_PARTS; i++) {
        frame->parts[i] = bytes_of(part, load_u32(at + PART_SIZES_AT + 4 * i));
        part += frame->parts[i].size;
    }
    return size;
}
