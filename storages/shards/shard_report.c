/* shard_report.c: see shard_report.h. */
#include "storages/shards/shard_report.h"

#include "storages/core/command/levels.h"
#include "storages/core/keyspace/storages.h"

/* The first half of an alias's heir. The second is shard_claims.backup. */
static const char alias_tag[8] = "vacant";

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

/* Gives each holder of vacant slots a further position, if there is room, and returns the number of
 * all positions. Any other shard is its own alias. */
static uint32_t choose_aliases(const struct shard_state *state,
                               uint8_t aliases[static SHARD_RECORDS_MAX]) {
    uint32_t count = state->record_count;
    for (uint32_t i = 0; i < SHARD_RECORDS_MAX; i++)
        aliases[i] = (uint8_t)i;
    for (uint32_t slot = 0; state->claims.vacant_count > 0 && slot < SLOT_COUNT; slot++) {
        uint8_t owner = state->owners[slot];
        if (state->claims.vacant[slot] && owner != SHARD_NOBODY && aliases[owner] == owner &&
            count < SHARD_RECORDS_MAX)
            aliases[owner] = (uint8_t)count++;
    }
    return count;
}

static void put_alias(const struct shard_state *state, const struct shard_id *id,
                      struct buffer *out) {
    struct shard_record alias = {.id = *id};
    memcpy(alias.heir.bytes, alias_tag, sizeof(alias_tag));
    memcpy(alias.heir.bytes + sizeof(alias_tag), &state->claims.backup, sizeof(uint64_t));
    put_record(&alias, &(struct shard_self){.members = BYTES("")}, out);
}

static void note_alias(struct shard_report *report, uint32_t position,
                       const struct reported_record *record) {
    if (record->standing != 0 || memcmp(record->heir.bytes, alias_tag, sizeof(alias_tag)) != 0)
        return;
    if (position < report->first_alias) report->first_alias = position;
    memcpy(&report->backup, record->heir.bytes + sizeof(alias_tag), sizeof(uint64_t));
}

/* Slots that are given but not confirmed are reported as unknown. If this shard were lost, others
 * would otherwise keep an owner that never took them. */
void shard_report_write(const struct shard_state *state, const struct shard_self *self,
                        struct buffer *out) {
    const struct shard_step *step = &state->step;
    buffer_append(out, &state->cluster, sizeof(state->cluster));
    buffer_append_u64(out, step->phase == STEP_NONE ? step->number : step->number - 1);
    wire_put_u8(out, step->phase == STEP_GIVEN);
    uint8_t aliases[SHARD_RECORDS_MAX];
    uint32_t count = choose_aliases(state, aliases);
    wire_put_u8(out, (uint8_t)count);
    put_record(&state->records[SHARD_SELF], self, out);
    for (uint32_t i = 1; i < state->record_count; i++) {
        const struct shard_record *record = &state->records[i];
        struct shard_self version = {record->term, record->serial, buffer_bytes(&record->members)};
        put_record(record, &version, out);
    }
    for (uint32_t position = state->record_count; position < count; position++) {
        const uint8_t *holder = memchr(aliases, (int)position, state->record_count);
        put_alias(state, &state->records[holder - aliases].id, out);
    }
    slot_runs_put_aliased(state, step->phase == STEP_GIVEN ? &step->range : NULL, aliases, out);
}

bool shard_report_read(struct bytes bytes, struct shard_report *report) {
    struct wire wire = {.rest = bytes};
    wire_copy(&wire, &report->cluster, sizeof(report->cluster));
    report->finished_step = wire_u64(&wire);
    report->is_giving = wire_u8(&wire) != 0;
    report->record_count = wire_u8(&wire);
    wire_require(&wire, report->record_count > 0);
    report->records = wire.rest;
    report->first_alias = report->record_count;
    report->backup = 0;
    for (uint32_t i = 0; i < report->record_count; i++) {
        struct reported_record record = shard_report_take_record(&wire);
        struct shard_members members;
        wire_require(&wire, shard_members_decode(record.members, &members));
        note_alias(report, i, &record);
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

bool shard_report_is_from_home(const struct shard_report *report) {
    struct wire wire = {.rest = report->runs};
    struct slot_run run;
    uint32_t from = 0;
    if (!slot_run_take(&wire, report->record_count, &from, &run) || run.owner == SHARD_NOBODY)
        return false;
    wire.rest = report->records;
    for (uint32_t i = 0; i < run.owner; i++)
        (void)shard_report_take_record(&wire);
    struct reported_record owner = shard_report_take_record(&wire);
    return shard_id_equal(&owner.id, &report->sender);
}

bool shard_report_has_address(const struct shard_report *report,
                              const struct shard_address *address) {
    bool has_slots[SHARD_NOBODY + 1] = {false};
    struct wire wire = {.rest = report->runs};
    struct slot_run run;
    for (uint32_t from = 0; slot_run_take(&wire, report->record_count, &from, &run);)
        has_slots[run.owner] = true;
    wire.rest = report->records;
    for (uint32_t i = 0; i < report->record_count; i++) {
        struct reported_record record = shard_report_take_record(&wire);
        struct shard_members members;
        if (!has_slots[i] || !shard_members_decode(record.members, &members)) continue;
        for (uint32_t k = 0; k < members.count; k++)
            if (shard_address_equal(&members.at[k].address, address)) return true;
    }
    return false;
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
    bool knows_vacancy;                 /* by its feature level */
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
        bool is_vacant = merge->knows_vacancy && shard_report_is_vacant(report, &run);
        for (uint32_t slot = run.range.first; slot <= run.range.last; slot++) {
            /* The epoch may have come through a shard that does not know vacant slots. */
            bool adds_vacancy = is_vacant && run.epoch == state->epochs[slot] &&
                                owner == state->owners[slot] && !state->claims.vacant[slot];
            if (run.epoch <= state->epochs[slot] && !adds_vacancy) continue;
            if (!may_change(merge)) return;
            yields |= state->owners[slot] == SHARD_SELF;
            state->owners[slot] = owner;
            state->epochs[slot] = run.epoch;
            state->claims.vacant[slot] = is_vacant;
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
    struct merge merge = {.state = storages_shards(storages),
                          .knows_vacancy = storages_level(storages) >= LEVEL_OF_CLAIMS};
    merge_report(&merge, report);
    return merge.has_news;
}

void shard_report_merge(const struct shard_apply *apply, const struct shard_report *report) {
    struct merge merge = {.state = storages_shards(apply->storages), .apply = apply};
    merge.knows_vacancy = storages_level(apply->storages) >= LEVEL_OF_CLAIMS;
    merge_report(&merge, report);
}
