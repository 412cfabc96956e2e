/* migration_replies.c: see migration_replies.h. */
#include "src/server/shards/migration_replies.h"

#include "src/server/shards/reply_fields.h"

void migration_format_name(const struct shard_state *state, const struct shard_job *job,
                           char name[static SHARD_ID_SIZE]) {
    char seed[SHARD_UUID_SIZE + sizeof(job->number)];
    memcpy(seed, state->records[SHARD_SELF].id.bytes, SHARD_UUID_SIZE);
    memcpy(seed + SHARD_UUID_SIZE, &job->number, sizeof(job->number));
    sha1_text(bytes_of(seed, sizeof(seed)), name);
    name[SHA1_TEXT_SIZE] = '\0';
}

void migration_append_ranges(const struct shard_job *job, struct buffer *out) {
    for (uint32_t i = 0; i < shard_job_range_count(job); i++) {
        struct slot_range range = shard_job_range(job, i);
        buffer_append_format(out, "%s%u-%u", i == 0 ? "" : " ", range.first, range.last);
    }
}

static const char *message_of(const struct migration_listing *listing,
                              const struct shard_job *job) {
    const struct shard_step *step = &listing->state->step;
    if (job == shard_state_open_job(listing->state) && listing->obstacle[0] != '\0')
        return step->phase == STEP_GIVEN && step->job != job->number
                   ? "the target of an earlier migration has not confirmed its last slots"
                   : listing->obstacle;
    return job->state == JOB_SUCCEEDED ? "" : job->reason;
}

static void reply_job(const struct migration_listing *listing, const struct shard_job *job,
                      struct reply *reply) {
    /* Valkey's names. Its other states have no counterpart. */
    static const char *const states[] = {
        [JOB_WAITING] = "waiting-to-snapshot", [JOB_RUNNING] = "snapshotting",
        [JOB_SUCCEEDED] = "success",           [JOB_FAILED] = "failed",
        [JOB_CANCELLED] = "cancelled",
    };
    char name[SHARD_ID_SIZE], target[SHARD_ID_SIZE];
    struct buffer ranges = {0};
    migration_format_name(listing->state, job, name);
    shard_format_id(job->target_node, target);
    migration_append_ranges(job, &ranges);
    reply_map(reply, 16);
    reply_text_field(reply, "name", name);
    reply_text_field(reply, "operation", "EXPORT");
    reply_bulk_text(reply, "slot_ranges");
    reply_bulk(reply, buffer_bytes(&ranges));
    reply_text_field(reply, "target_node", target);
    reply_text_field(reply, "source_node", listing->source_node);
    reply_number_field(reply, "create_time", (uint64_t)job->created_ms / 1000);
    reply_number_field(reply, "last_update_time", (uint64_t)job->updated_ms / 1000);
    reply_number_field(reply, "last_ack_time", (uint64_t)job->updated_ms / 1000);
    reply_text_field(reply, "state", states[job->state]);
    reply_text_field(reply, "message", message_of(listing, job));
    /* There is no fork, and no stream of changes. */
    reply_number_field(reply, "cow_size", 0);
    reply_number_field(reply, "remaining_repl_size", 0);
    reply_number_field(reply, "moved_slots", shard_job_progress(job).moved_slots);
    reply_number_field(reply, "moved_keys", job->moved_keys);
    reply_number_field(reply, "moved_bytes", job->moved_bytes);
    reply_number_field(reply, "evicted_keys", job->evicted_keys);
    buffer_clear(&ranges);
}

void migration_reply_jobs(const struct migration_listing *listing, struct reply *reply) {
    uint32_t count = listing->state == NULL ? 0 : listing->state->job_count;
    reply_array(reply, count);
    for (uint32_t i = count; i > 0; i--)
        reply_job(listing, &listing->state->jobs[i - 1], reply);
}
