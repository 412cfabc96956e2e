/* cut_state.c: see cut_state.h. */
#include "storages/core/cluster/cut_state.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/hash.h"
#include "base/memory.h"
#include "base/number.h"
#include "storages/core/cluster/shard_state.h"

enum { TOKEN_DIGITS = 8 };

/* --- ids -------------------------------------------------------------------------------------- */

void cut_id_format(struct cut_id id, char text[static CUT_ID_SIZE]) {
    text[0] = '\0';
    if (id.number != 0)
        (void)snprintf(text, CUT_ID_SIZE, "%" PRIu64 "-%08" PRIx32, id.number, id.token);
}

bool cut_id_parse(struct bytes text, struct cut_id *id) {
    if (text.size < TOKEN_DIGITS + 2) return false;
    size_t dash = text.size - TOKEN_DIGITS - 1;
    *id = (struct cut_id){0};
    if (!number_parse_u64(bytes_slice(text, 0, dash), &id->number)) return false;
    for (size_t at = dash + 1; at < text.size; at++) {
        char digit = text.data[at];
        id->token = id->token << 4 | ((uint32_t)(digit <= '9' ? digit : digit - 'a' + 10) & 0xf);
    }
    char again[CUT_ID_SIZE];
    cut_id_format(*id, again);
    return bytes_equal(text, bytes_of_text(again));
}

void cut_id_put(struct cut_id id, struct buffer *out) {
    buffer_append_u64(out, id.number);
    buffer_append_u32(out, id.token);
}

struct cut_id cut_id_take(struct wire *wire) {
    struct cut_id id;
    id.number = wire_u64(wire);
    id.token = wire_u32(wire);
    return id;
}

/* --- the hold --------------------------------------------------------------------------------- */

struct pause cut_client_pause(const struct cut_state *cuts, const struct pause *pause) {
    if (!cut_is_holding(cuts)) return *pause;
    return (struct pause){.until_ms = cuts->hold.client_until_ms,
                          .count = pause->count,
                          .mode = cuts->hold.client_mode};
}

/* The combined pause has the stronger mode, and the earlier end: then it is combined anew. */
void cut_set_client_pause(struct cut_state *cuts, struct pause *pause, struct pause client) {
    *pause = client;
    if (!cut_is_holding(cuts)) return;
    struct cut_hold *hold = &cuts->hold;
    hold->client_mode = client.mode;
    hold->client_until_ms = client.until_ms;
    if (client.mode == PAUSE_NONE || hold->until_ms < client.until_ms)
        pause->until_ms = hold->until_ms;
    if (client.mode == PAUSE_NONE) pause->mode = PAUSE_WRITE;
}

void cut_hold_begin(struct cut_state *cuts, struct pause *pause, const struct cut_hold *hold) {
    struct pause client = *pause;
    client.count++;
    cuts->hold = *hold;
    cut_set_client_pause(cuts, pause, client);
}

void cut_hold_end(struct cut_state *cuts, struct pause *pause, int64_t now_ms) {
    const struct cut_hold *hold = &cuts->hold;
    *pause = cut_client_pause(cuts, pause);
    pause_tend(pause, now_ms);
    /* A new count makes the nodes release the commands that only the hold has stopped. */
    if (pause->mode != PAUSE_NONE) pause->count++;
    cuts->held_ms =
        (uint64_t)(now_ms < hold->until_ms ? now_ms : hold->until_ms) - (uint64_t)hold->began_ms;
    cuts->aborted += !cut_id_equal(cuts->mark.id, hold->id);
    cuts->hold = (struct cut_hold){0};
}

void cut_tend_pause(struct cut_state *cuts, struct pause *pause, int64_t now_ms) {
    if (cut_is_holding(cuts) && cuts->hold.until_ms <= now_ms) cut_hold_end(cuts, pause, now_ms);
    struct pause client = cut_client_pause(cuts, pause);
    pause_tend(&client, now_ms);
    cut_set_client_pause(cuts, pause, client);
}

/* --- the stored form: the fields in the order of their structs -------------------------------- */

static void put_complete(const struct complete_cut *cut, struct buffer *out) {
    cut_id_put(cut->id, out);
    buffer_append_u64(out, (uint64_t)cut->wall_ms);
}

static void take_complete(struct wire *wire, struct complete_cut *cut) {
    cut->id = cut_id_take(wire);
    cut->wall_ms = (int64_t)wire_u64(wire);
}

static bool take_flag(struct wire *wire) {
    uint8_t flag = wire_u8(wire);
    wire_require(wire, flag <= 1);
    return flag != 0;
}

void cut_state_save(const struct cut_state *cuts, struct buffer *out) {
    buffer_append_u64(out, cuts->number);
    cut_id_put(cuts->hold.id, out);
    wire_put_u8(out, cuts->hold.has_files);
    wire_put_u8(out, cuts->hold.is_spoiled);
    buffer_append_u64(out, (uint64_t)cuts->hold.began_ms);
    buffer_append_u64(out, (uint64_t)cuts->hold.until_ms);
    wire_put_u8(out, cuts->hold.client_mode);
    buffer_append_u64(out, (uint64_t)cuts->hold.client_until_ms);
    cut_id_put(cuts->mark.id, out);
    wire_put_u8(out, cuts->mark.has_files);
    buffer_append_u64(out, cuts->mark.index);
    buffer_append_u64(out, (uint64_t)cuts->mark.wall_ms);
    wire_put_sized(out, buffer_bytes(&cuts->mark.slots));
    put_complete(&cuts->backup, out);
    put_complete(&cuts->restore_point, out);
    buffer_append_u64(out, cuts->held_ms);
    buffer_append_u64(out, cuts->aborted);
}

struct cut_state *cut_state_load(struct bytes bytes) {
    struct wire wire = {.rest = bytes};
    struct cut_state *cuts = memory_allocate_zeroed(sizeof(*cuts));
    cuts->number = wire_u64(&wire);
    cuts->hold.id = cut_id_take(&wire);
    cuts->hold.has_files = take_flag(&wire);
    cuts->hold.is_spoiled = take_flag(&wire);
    cuts->hold.began_ms = (int64_t)wire_u64(&wire);
    cuts->hold.until_ms = (int64_t)wire_u64(&wire);
    cuts->hold.client_mode = wire_u8(&wire);
    cuts->hold.client_until_ms = (int64_t)wire_u64(&wire);
    cuts->mark.id = cut_id_take(&wire);
    cuts->mark.has_files = take_flag(&wire);
    cuts->mark.index = wire_u64(&wire);
    cuts->mark.wall_ms = (int64_t)wire_u64(&wire);
    buffer_append_bytes(&cuts->mark.slots, wire_sized(&wire));
    take_complete(&wire, &cuts->backup);
    take_complete(&wire, &cuts->restore_point);
    cuts->held_ms = wire_u64(&wire);
    cuts->aborted = wire_u64(&wire);
    if (wire_is_complete(&wire) && cuts->hold.client_mode <= PAUSE_ALL &&
        cut_slots_are_valid(buffer_bytes(&cuts->mark.slots)))
        return cuts;
    cut_state_destroy(cuts);
    return NULL;
}

uint64_t cut_state_digest(const struct cut_state *cuts, uint64_t digest) {
    if (cuts == NULL) return digest;
    struct buffer saved = {0};
    cut_state_save(cuts, &saved);
    digest = hash_chain(digest, hash_bytes(buffer_bytes(&saved), 0));
    buffer_clear(&saved);
    return digest;
}

void cut_state_destroy(struct cut_state *cuts) {
    if (cuts == NULL) return;
    buffer_clear(&cuts->mark.slots);
    memory_release(cuts);
}

bool cut_slots_are_valid(struct bytes slots) {
    struct wire wire = {.rest = slots};
    for (uint32_t from = 0; wire.rest.size > 0 && !wire.is_malformed;) {
        struct slot_range range = slot_range_take(&wire);
        wire_require(&wire, range.first >= from);
        from = range.last + 1u;
    }
    return !wire.is_malformed;
}
