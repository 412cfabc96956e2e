/* shard_report.c: see shard_report.h. */
#include "storages/shards/shard_report.h"

/* --- the format ------------------------------------------------------------------------------- */

static void put_record(const struct shard_record *record, const struct shard_self *version,
                       struct buffer *out) {
    buffer_append(out, &record->id, sizeof(record->id));
    buffer_append_u32(out, record->standing);
    buffer_append(out, &record->heir, sizeof(record->heir));
    buffer_append_u64(out, version->term);
    buffer_append_u64(out, version->serial);
    wire_put_sized(out, version->members);
}

struct reported_record shard_report_take_record(struct wire *wire) {
    struct reported_record record;
    wire_copy(wire, &record.id, sizeof(record.id));
    record.standing = wire_u32(wire);
    wire_copy(wire, &record.heir, sizeof(record.heir));
    record.term = wire_u64(wire);
    record.serial = wire_u64(wire);
    record.members = wire_sized(wire);
    return record;
}

/* Slots that are given but not confirmed are reported as unknown. If this shard were lost, others
 * would otherwise keep an owner that never took them. */
void shard_report_write(const struct shard_state *state, const struct shard_self *self,
                        struct buffer *out) {
    const struct shard_step *step = &state->step;
    buffer_append(out, &state->cluster, sizeof(state->cluster));
    buffer_append_u64(out, step->phase == STEP_NONE ? step->number : step->number - 1);
    wire_put_u8(out, step->phase == STEP_GIVEN);
    wire_put_u8(out, (uint8_t)state->record_count);
    put_record(&state->records[SHARD_SELF], self, out);
    for (uint32_t i = 1; i < state->record_count; i++) {
        const struct shard_record *record = &state->records[i];
        struct shard_self version = {record->term, record->serial, buffer_bytes(&record->members)};
        put_record(record, &version, out);
    }
    slot_runs_put(state, step->phase == STEP_GIVEN ? &step->range : NULL, out);
}

bool shard_report_read(struct bytes bytes, struct shard_report *report) {
    struct wire wire = {.rest = bytes};
    wire_copy(&wire, &report->cluster, sizeof(report->cluster));
    report->finished_step = wire_u64(&wire);
    report->is_giving = wire_u8(&wire) != 0;
    report->record_count = wire_u8(&wire);
    wire_require(&wire, report->record_count > 0);
    report->records = wire.rest;
    for (uint32_t i = 0; i < report->record_count; i++) {
        struct reported_record record = shard_report_take_record(&wire);
        struct shard_members members;
        wire_require(&wire, shard_members_decode(record.members, &members));
        if (i > 0) continue;
        report->sender = record.id;
        report->term = record.term;
        report->serial = record.serial;
    }
    report->runs = wire.rest;
    struct slot_run run;
    for (uint32_t from = 0; slot_run_take(&wire, report->record_count, &from, &run);)
        continue;
    report->rest = wire.rest;
    return !wire.is_malformed;
}

static bool find_record(const struct shard_report *report, const struct shard_id *id,
                        struct reported_record *record) {
    struct wire wire = {.rest = report->records};
    for (uint32_t i = 0; i < report->record_count; i++) {
        *record = shard_report_take_record(&wire);
        if (shard_id_equal(&record->id, id)) return true;
    }
    return false;
}

uint32_t shard_report_standing(const struct shard_report *report, const struct shard_id *id) {
    struct reported_record record;
    return find_record(report, id, &record) ? record.standing : 0;
}

bool shard_report_confirms_losses(const struct shard_state *state,
                                  const struct shard_report *report) {
    for (uint32_t i = 0; i < state->record_count; i++) {
        const struct shard_record *own = &state->records[i];
        struct reported_record record;
        if (own->standing != STANDING_LOST) continue;
        if (!find_record(report, &own->id, &record) || record.standing != STANDING_LOST ||
            !shard_id_equal(&record.heir, &own->heir))
            return false;
    }
    return !report->is_giving;
}

/* --- merging ---------------------------------------------------------------------------------- */

/* The same code finds out whether there is news, and applies it. */
struct merge {
    struct shard_state *state;
    const struct shard_apply *apply; /* NULL: nothing is changed */
    bool has_news;
    uint8_t indexes[SHARD_RECORDS_MAX]; /* by position in the report: the own record's index */
};

/* Notes that there is a change, and returns whether to make it. */
static bool may_change(struct merge *merge) {
    merge->has_news = true;
    return merge->apply != NULL;
}

/* A full table gives the place of a forgotten shard to a live one. */
static uint8_t find_room(const struct shard_state *state, const struct reported_record *reported) {
    if (state->record_count < SHARD_RECORDS_MAX) return (uint8_t)state->record_count;
    if (reported->standing % 2 != 0) return SHARD_NOBODY;
    for (uint32_t i = 1; i < SHARD_RECORDS_MAX; i++) {
        const struct shard_record *record = &state->records[i];
        if (!shard_is_forgotten(record) || record->standing == STANDING_LOST) continue;
        if (!shard_is_in_use(state, (uint8_t)i)) return (uint8_t)i;
    }
    return SHARD_NOBODY;
}

static uint8_t add_record(struct merge *merge, const struct reported_record *reported,
                          uint32_t position) {
    struct shard_state *state = merge->state;
    uint8_t index = find_room(state, reported);
    if (index == SHARD_NOBODY || !may_change(merge)) return SHARD_NOBODY;
    if (index == state->record_count) state->record_count++;
    buffer_clear(&state->records[index].members);
    state->records[index] = (struct shard_record){.id = reported->id};
    for (uint32_t i = 0; i < position; i++)
        if (merge->indexes[i] == index) merge->indexes[i] = SHARD_NOBODY;
    return index;
}

/* Of two heirs that were named at the same time, the one with the lower id wins. */
static void merge_standing(struct merge *merge, uint8_t index,
                           const struct reported_record *reported) {
    struct shard_record *record = &merge->state->records[index];
    if (reported->standing == STANDING_LOST) {
        bool is_known = record->standing == STANDING_LOST &&
                        memcmp(&record->heir, &reported->heir, sizeof(record->heir)) <= 0;
        if (!is_known && may_change(merge))
            shards_declare_lost(merge->apply, index, &reported->heir);
    } else if (reported->standing > record->standing && may_change(merge)) {
        record->standing = reported->standing;
        if (index == SHARD_SELF && shard_is_forgotten(record) &&
            shard_is_in_use(merge->state, index))
            record->standing++;
    }
}

static void merge_members(struct merge *merge, struct shard_record *record,
                          const struct reported_record *reported) {
    bool is_newer = reported->term > record->term ||
                    (reported->term == record->term && reported->serial > record->serial &&
                     !bytes_equal(reported->members, buffer_bytes(&record->members)));
    if (!is_newer || !may_change(merge)) return;
    record->term = reported->term;
    record->serial = reported->serial;
    record->members.size = 0;
    buffer_append_bytes(&record->members, reported->members);
}

static void merge_records(struct merge *merge, const struct shard_report *report) {
    struct wire wire = {.rest = report->records};
    for (uint32_t i = 0; i < report->record_count; i++) {
        struct reported_record reported = shard_report_take_record(&wire);
        uint8_t index = shard_state_find(merge->state, &reported.id);
        if (index == SHARD_NOBODY) index = add_record(merge, &reported, i);
        merge->indexes[i] = index;
        if (index == SHARD_NOBODY) continue;
        merge_standing(merge, index, &reported);
        if (index != SHARD_SELF) merge_members(merge, &merge->state->records[index], &reported);
    }
}

/* This shard's state is older than what it once committed: it was recovered without its newest
 * entries. The keys stay, but are not served. */
static void yield_slots(const struct shard_apply *apply) {
    struct shard_state *state = storages_shards(apply->storages);
    for (uint32_t i = 0; i < state->job_count; i++)
        if (shard_job_is_open(&state->jobs[i]))
            shards_end_job(apply->storages, &state->jobs[i], JOB_FAILED,
                           BYTES("another shard owns slots that this one thought it had"));
    release_any_slots(apply);
}

/* A report never gives this shard a slot: only TAKE does. */
static void merge_slots(struct merge *merge, const struct shard_report *report) {
    struct shard_state *state = merge->state;
    struct wire wire = {.rest = report->runs};
    struct slot_run run;
    bool yields = false;
    for (uint32_t from = 0; slot_run_take(&wire, report->record_count, &from, &run);) {
        uint8_t owner = run.owner == SHARD_NOBODY ? SHARD_NOBODY : merge->indexes[run.owner];
        if (owner == SHARD_NOBODY || owner == SHARD_SELF) continue;
        for (uint32_t slot = run.range.first; slot <= run.range.last; slot++) {
            if (run.epoch <= state->epochs[slot]) continue;
            if (!may_change(merge)) return;
            yields |= state->owners[slot] == SHARD_SELF;
            state->owners[slot] = owner;
            state->epochs[slot] = run.epoch;
        }
    }
    if (yields) yield_slots(merge->apply);
}

static void merge_report(struct merge *merge, const struct shard_report *report) {
    struct shard_state *state = merge->state;
    uint8_t sender = shard_state_find(state, &report->sender);
    if (!shard_id_equal(&report->cluster, &state->cluster) || sender == SHARD_SELF) return;
    if (sender != SHARD_NOBODY) {
        struct shard_record *record = &state->records[sender];
        if (record->standing == STANDING_LOST) return;
        /* A step that was given is not finished before it is taken, so this one was aborted. */
        if (record->import.step != 0 && record->import.step <= report->finished_step &&
            may_change(merge))
            shards_drop_import(merge->apply->storages, record);
    }
    merge_records(merge, report);
    /* A sender that knows that it is lost has abandoned its step, which its map may still show. */
    if (shard_report_standing(report, &report->sender) != STANDING_LOST) merge_slots(merge, report);
}

bool shard_report_is_news(struct storages *storages, const struct shard_report *report) {
    struct merge merge = {.state = storages_shards(storages)};
    merge_report(&merge, report);
    return merge.has_news;
}

void shard_report_merge(const struct shard_apply *apply, const struct shard_report *report) {
    struct merge merge = {.state = storages_shards(apply->storages), .apply = apply};
    merge_report(&merge, report);
}
