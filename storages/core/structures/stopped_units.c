/* stopped_units.c: see stopped_units.h. */
#include "storages/core/structures/stopped_units.h"

#include "base/hash.h"

enum { SAVED_SIZE = 40, OUTAGE_FACTOR = 10, REFUSAL_MS_MAX = 3600 * 1000 };

static void remove_at(struct stopped_units *units, uint32_t at) {
    units->count--;
    memmove(&units->at[at], &units->at[at + 1], (units->count - at) * sizeof(units->at[0]));
}

void stopped_units_add(struct stopped_units *units, struct stopped_unit unit) {
    if (units->count == STOPPED_UNITS_MAX) remove_at(units, 0);
    units->at[units->count++] = unit;
}

enum unit_stop stopped_units_refusal(struct stopped_units *units, uint64_t fingerprint,
                                     int64_t now_ms) {
    for (uint32_t i = units->count; i-- > 0;) {
        if (units->at[i].until_ms <= now_ms)
            remove_at(units, i);
        else if (units->at[i].fingerprint == fingerprint)
            return units->at[i].stop;
    }
    return UNIT_NOT_STOPPED;
}

const struct stopped_unit *stopped_units_find_open(const struct stopped_units *units) {
    for (uint32_t i = 0; i < units->count; i++)
        if (units->at[i].until_ms == INT64_MAX) return &units->at[i];
    return NULL;
}

void stopped_units_note_outage(struct stopped_units *units, uint64_t index, uint64_t outage_ms,
                               int64_t now_ms) {
    int64_t span_ms = outage_ms < REFUSAL_MS_MAX / OUTAGE_FACTOR
                          ? (int64_t)outage_ms * OUTAGE_FACTOR
                          : REFUSAL_MS_MAX;
    for (struct stopped_unit *unit = units->at; unit < units->at + units->count; unit++)
        if (unit->index == index && unit->until_ms == INT64_MAX)
            unit->until_ms = now_ms < INT64_MAX - span_ms ? now_ms + span_ms : now_ms - 1;
}

void stopped_units_save(const struct stopped_units *units, struct buffer *out) {
    for (const struct stopped_unit *unit = units->at; unit < units->at + units->count; unit++) {
        buffer_append_u64(out, unit->fingerprint);
        buffer_append_u64(out, unit->index);
        buffer_append_u64(out, unit->hash);
        buffer_append_u32(out, unit->record);
        buffer_append_u32(out, unit->stop);
        buffer_append_u64(out, (uint64_t)unit->until_ms);
    }
}

bool stopped_units_load(struct stopped_units *units, struct bytes saved) {
    if (units->count > 0 || saved.size % SAVED_SIZE != 0 ||
        saved.size / SAVED_SIZE > STOPPED_UNITS_MAX)
        return false;
    for (size_t at = 0; at < saved.size; at += SAVED_SIZE) {
        const char *row = saved.data + at;
        uint32_t stop = load_u32(row + 28);
        if (stop == UNIT_NOT_STOPPED || stop >= UNIT_STOPS || load_u64(row + 8) == 0) return false;
        stopped_units_add(units, (struct stopped_unit){.fingerprint = load_u64(row),
                                                       .index = load_u64(row + 8),
                                                       .hash = load_u64(row + 16),
                                                       .record = load_u32(row + 24),
                                                       .stop = (enum unit_stop)stop,
                                                       .until_ms = (int64_t)load_u64(row + 32)});
    }
    return true;
}

uint64_t stopped_units_digest(const struct stopped_units *units, uint64_t digest) {
    for (const struct stopped_unit *unit = units->at; unit < units->at + units->count; unit++) {
        digest = hash_chain(hash_chain(digest, unit->fingerprint), unit->index);
        digest = hash_chain(hash_chain(digest, unit->stop), (uint64_t)unit->until_ms);
    }
    return digest;
}
