/* shard_summary.c: see shard_summary.h. */
#include "src/server/shards/shard_summary.h"

static void add_slots(const struct shard_state *state, struct shard_summary *summary) {
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++) {
        summary->slots[state->claims.vacant[slot] ? SHARD_NOBODY : state->owners[slot]]++;
        summary->frozen_slots += state->statuses[slot] == SLOT_FROZEN;
        summary->arriving_slots += state->statuses[slot] == SLOT_ARRIVING;
    }
    summary->unavailable_slots = summary->slots[SHARD_NOBODY];
}

static void add_other_shards(const struct shard_state *state, struct shard_summary *summary) {
    for (uint32_t index = SHARD_SELF + 1; index < state->record_count; index++) {
        const struct shard_record *record = &state->records[index];
        summary->staged_bytes += record->import.keys.size;
        if (!shard_state_is_listed(state, (uint8_t)index)) continue;
        summary->shards++;
        if (!record->is_unreachable) continue;
        summary->unreachable_shards++;
        summary->unavailable_slots += summary->slots[index];
    }
}

static void add_jobs(const struct shard_state *state, struct shard_summary *summary) {
    for (const struct shard_job *job = state->jobs; job < state->jobs + state->job_count; job++) {
        summary->has_last_job_failed = job->state == JOB_FAILED;
        if (job->state == JOB_FAILED && (uint64_t)job->updated_ms > summary->last_failure_ms)
            summary->last_failure_ms = (uint64_t)job->updated_ms;
        if (!shard_job_is_open(job)) continue;
        struct shard_job_progress progress = shard_job_progress(job);
        summary->open_jobs++;
        summary->pending_slots += progress.slots - progress.moved_slots;
    }
}

void shard_summary_read(const struct shard_state *state, uint64_t wall_ms,
                        struct shard_summary *summary) {
    const struct shard_record *own = &state->records[SHARD_SELF];
    const struct shard_step *step = &state->step;
    *summary = (struct shard_summary){
        .is_forgotten = shard_is_forgotten(own), .shards = 1, .counters = state->counters};
    shard_format_id(own->id.bytes, summary->id);
    add_slots(state, summary);
    add_other_shards(state, summary);
    add_jobs(state, summary);
    if (step->phase != STEP_GIVEN) return;
    summary->unconfirmed_slots = step->range.last - step->range.first + 1u;
    if (wall_ms > (uint64_t)step->given_wall_ms)
        summary->unconfirmed_ms = wall_ms - (uint64_t)step->given_wall_ms;
}

void shard_outline_read(const struct shard_record *record, struct shard_outline *outline) {
    struct shard_members members;
    *outline = (struct shard_outline){0};
    shard_format_id(record->id.bytes, outline->id);
    if (!shard_members_decode(buffer_bytes(&record->members), &members) || members.count == 0)
        return;
    const struct shard_member *first = &members.at[0];
    outline->nodes = members.count;
    memcpy(outline->host, first->host, sizeof(outline->host));
    outline->port = first->port != 0 ? first->port : first->tls_port;
}
