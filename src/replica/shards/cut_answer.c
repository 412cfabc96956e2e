/* cut_answer.c: the format of MESSAGE_CUT_ANSWER: the fields of struct cut_answer in their order.
 */
#include "src/replica/shards/cuts_internal.h"

void cut_answer_write(const struct cut_answer *answer, struct buffer *out) {
    cut_id_put(answer->id, out);
    buffer_append(out, answer->node, sizeof(answer->node));
    wire_put_u8(out, answer->leads);
    wire_put_u8(out, answer->is_full);
    buffer_append_u32(out, answer->level);
    buffer_append_u64(out, answer->number);
    buffer_append_u64(out, answer->shards_hash);
    wire_put_u8(out, answer->phase);
    wire_put_u8(out, answer->copy);
    buffer_append_u64(out, answer->progress);
    buffer_append_u64(out, answer->index);
    buffer_append_u64(out, answer->held_ms);
    buffer_append_u64(out, (uint64_t)answer->wall_ms);
    wire_put_sized(out, answer->slots);
    wire_put_sized(out, answer->problem);
}

bool cut_answer_read(struct bytes bytes, struct cut_answer *answer) {
    struct wire wire = {.rest = bytes};
    answer->id = cut_id_take(&wire);
    wire_copy(&wire, answer->node, sizeof(answer->node));
    answer->leads = wire_u8(&wire) != 0;
    answer->is_full = wire_u8(&wire) != 0;
    answer->level = wire_u32(&wire);
    answer->number = wire_u64(&wire);
    answer->shards_hash = wire_u64(&wire);
    answer->phase = wire_u8(&wire);
    answer->copy = wire_u8(&wire);
    answer->progress = wire_u64(&wire);
    answer->index = wire_u64(&wire);
    answer->held_ms = wire_u64(&wire);
    answer->wall_ms = (int64_t)wire_u64(&wire);
    answer->slots = wire_sized(&wire);
    answer->problem = wire_sized(&wire);
    return !wire.is_malformed && answer->phase <= CUT_OVER && answer->copy <= COPY_READY &&
           answer->number < UINT64_MAX && cut_slots_are_valid(answer->slots);
}
