/* shard_claims.c: see shard_claims.h. */
#include "storages/core/cluster/shard_claims.h"

bool slot_mask_next(const bool set[static SLOT_COUNT], uint32_t *from, struct slot_range *range) {
    const bool *first = *from >= SLOT_COUNT ? NULL : memchr(set + *from, true, SLOT_COUNT - *from);
    if (first == NULL) return false;
    const bool *end = memchr(first, false, (size_t)(set + SLOT_COUNT - first));
    *from = end == NULL ? SLOT_COUNT : (uint32_t)(end - set);
    *range = (struct slot_range){(uint16_t)(first - set), (uint16_t)(*from - 1)};
    return true;
}

void slot_mask_put(const bool set[static SLOT_COUNT], struct buffer *out) {
    struct slot_range range;
    for (uint32_t from = 0; slot_mask_next(set, &from, &range);) {
        wire_put_u16(out, range.first);
        wire_put_u16(out, range.last);
    }
}

void slot_mask_take(struct wire *wire, bool set[static SLOT_COUNT]) {
    for (uint32_t from = 0; wire->rest.size > 0;) {
        struct slot_range range;
        range.first = wire_u16(wire);
        range.last = wire_u16(wire);
        wire_require(wire,
                     from <= range.first && range.first <= range.last && range.last < SLOT_COUNT);
        if (wire->is_malformed) return;
        memset(&set[range.first], true, range.last + 1u - range.first);
        from = range.last + 1u;
    }
}

void shard_claims_update(struct shard_claims *claims) {
    struct slot_range range;
    claims->vacant_count = claims->claimed_count = 0;
    for (uint32_t from = 0; slot_mask_next(claims->vacant, &from, &range);)
        claims->vacant_count += from - range.first;
    for (uint32_t from = 0; slot_mask_next(claims->claimed, &from, &range);)
        claims->claimed_count += from - range.first;
    if (!claims->is_joining && claims->claimed_count == 0) claims->problem[0] = '\0';
}

/* --- the stored form -------------------------------------------------------------------------- */

bool shard_claims_are_used(const struct shard_claims *claims, uint32_t record_count) {
    const struct slot_range all = {0, SLOT_COUNT - 1};
    return claims->is_joining || claims->is_discarding || claims->backup != 0 ||
           slot_mask_has_any(claims->vacant, all) || slot_mask_has_any(claims->claimed, all) ||
           memchr(claims->leaves_vacant, true, record_count) != NULL;
}

static void put_sized_set(const bool set[static SLOT_COUNT], struct buffer *out) {
    struct buffer ranges = {0};
    slot_mask_put(set, &ranges);
    wire_put_sized(out, buffer_bytes(&ranges));
    buffer_clear(&ranges);
}

static void take_sized_set(struct wire *wire, bool set[static SLOT_COUNT]) {
    struct wire ranges = {.rest = wire_sized(wire)};
    slot_mask_take(&ranges, set);
    wire_require(wire, wire_is_complete(&ranges));
}

void shard_claims_put(const struct shard_claims *claims, uint32_t record_count,
                      struct buffer *out) {
    put_sized_set(claims->vacant, out);
    put_sized_set(claims->claimed, out);
    wire_put_u8(out, claims->is_joining);
    wire_put_u8(out, claims->accepts_any_backup);
    wire_put_u8(out, claims->is_discarding);
    buffer_append_u64(out, claims->backup);
    for (uint32_t i = 0; i < record_count; i++)
        wire_put_u8(out, claims->leaves_vacant[i]);
    wire_put_sized(out, bytes_of_text(claims->problem));
}

void shard_claims_take(struct wire *wire, uint32_t record_count, struct shard_claims *claims) {
    take_sized_set(wire, claims->vacant);
    take_sized_set(wire, claims->claimed);
    claims->is_joining = wire_u8(wire) != 0;
    claims->accepts_any_backup = wire_u8(wire) != 0;
    claims->is_discarding = wire_u8(wire) != 0;
    claims->backup = wire_u64(wire);
    for (uint32_t i = 0; i < record_count; i++)
        claims->leaves_vacant[i] = wire_u8(wire) != 0;
    wire_take_printable(wire, claims->problem, sizeof(claims->problem));
}
