/* extras.c: see extras.h. */
#include "storages/search/schema/extras.h"

#include "storages/core/cluster/wire.h"

static bool skips_keys(const struct index_extras *extras) {
    return skipped_count(&extras->skipped) > 0 || extras->skipped.has_all;
}

bool extras_follow_writes(const struct index_extras *extras, const struct schema *schema) {
    return schema->idle_seconds > 0 || skips_keys(extras);
}

bool extras_are_empty(const struct index_extras *extras) {
    return extras->used_ms == 0 && synonyms_count(&extras->synonyms) == 0 && !skips_keys(extras) &&
           !extras->knows_skipped;
}

void extras_clear(struct index_extras *extras) {
    synonyms_clear(&extras->synonyms);
    skipped_clear(&extras->skipped);
    *extras = (struct index_extras){0};
}

void extras_save(const struct index_extras *extras, struct buffer *out) {
    buffer_append_u64(out, (uint64_t)extras->used_ms);
    wire_put_u8(out, extras->knows_skipped);
    buffer_append_u32(out, synonyms_count(&extras->synonyms));
    for (uint32_t i = 0; i < synonyms_count(&extras->synonyms); i++) {
        wire_put_sized(out, synonyms_at(&extras->synonyms, i).term);
        wire_put_sized(out, synonyms_at(&extras->synonyms, i).group);
    }
    skipped_save(&extras->skipped, out);
}

bool extras_load(struct index_extras *extras, struct bytes text, uint64_t hash_seed) {
    struct wire wire = {.rest = text};
    extras->used_ms = (int64_t)wire_u64(&wire);
    extras->knows_skipped = wire_u8(&wire) != 0;
    uint32_t count = wire_u32(&wire);
    for (uint32_t i = 0; i < count && !wire.is_malformed; i++) {
        struct synonym pair = {.term = wire_sized(&wire)};
        pair.group = wire_sized(&wire);
        synonyms_add(&extras->synonyms, pair, hash_seed);
    }
    struct bytes rest = wire_take(&wire, wire.rest.size);
    return wire_is_complete(&wire) && extras->used_ms >= 0 &&
           synonyms_count(&extras->synonyms) == count &&
           skipped_load(&extras->skipped, rest, hash_seed);
}
