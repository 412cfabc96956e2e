/* statuses.c: the leader describes its shard (storages/core/cluster/shard_status.h), and logs what
 * the other leaders say about theirs. */
#include "src/replica/shards/shards_internal.h"

enum { REPORTS_PER_DRIFT = 2 }; /* between two entries for a shard whose figures keep changing */

static struct shard_migrations migrations_of(const struct shard_state *state) {
    struct shard_migrations migrations = {0};
    for (const struct shard_job *job = state->jobs; job < state->jobs + state->job_count; job++) {
        migrations.open_count += shard_job_is_open(job);
        migrations.last_number = job->number;
        migrations.last_state = job->state;
        if (job->state == JOB_FAILED)
            memcpy(migrations.failure, job->reason, sizeof(migrations.failure) - 1);
    }
    const struct shard_job *job = shard_state_open_job(state);
    if (job == NULL) return migrations;
    struct shard_job_progress progress = shard_job_progress(job);
    memcpy(migrations.target, &job->target, sizeof(migrations.target));
    migrations.slots = (uint16_t)progress.slots;
    migrations.moved_slots = (uint16_t)progress.moved_slots;
    migrations.moved_bytes = job->moved_bytes;
    return migrations;
}

static struct shard_figures figures_of(struct replica *replica) {
    const struct shard_config *config = &replica->config.shards;
    struct shard_figures figures = {.round = balancing_round(replica),
                                    .migrations =
                                        migrations_of(storages_shards(replica->storages))};
    if (config->describe != NULL) config->describe(config->context, &figures.condition);
    figures.data = measuring_data(replica, &figures.condition);
    return figures;
}

struct shard_status statuses_own(struct replica *replica) {
    const struct shard_state *state = storages_shards(replica->storages);
    return (struct shard_status){
        .is_known = true,
        .figures = figures_of(replica),
        .evicted_keys = state->evicted_keys,
        .level = storages_level(replica->storages),
        .catalog = state->catalog.head.version,
        .catalog_content = state->catalog.head.content,
        .catalog_hash = shard_state_shares_catalog(state) ? 0 : catalog_own_hash(replica)};
}

static void propose_status(struct replica *replica, struct shard_link *link) {
    struct buffer entry = {0}, status = {0};
    shard_status_write(&link->status, &status);
    wire_put_u8(&entry, SHARD_ENTRY_STATUS);
    buffer_append(&entry, &link->id, sizeof(link->id));
    wire_put_sized(&entry, buffer_bytes(&status));
    buffer_clear(&status);
    link->status_us = replica->now.now_us;
    link->status_index = shards_propose_buffer(replica, &entry);
}

static bool is_worth_logging(const struct replica *replica, const struct shard_link *link,
                             const struct shard_status *logged) {
    if (shard_status_is_news(logged, &link->status)) return true;
    uint64_t pause_us = REPORTS_PER_DRIFT * replica->config.shards.report_us;
    return replica->now.now_us - link->status_us >= pause_us &&
           (logged->evicted_keys != link->status.evicted_keys ||
            shard_figures_have_drifted(&logged->figures, &link->status.figures));
}

/* The shard's own status is logged too, because only its leader can measure it. */
void statuses_tend(struct replica *replica) {
    const struct shard_state *state = storages_shards(replica->storages);
    shards_link(replica, SHARD_SELF)->status = statuses_own(replica);
    for (uint32_t i = 0; i < state->record_count; i++) {
        struct shard_link *link = shards_link(replica, (uint8_t)i);
        if (link->status.is_known && link->status_index <= replica->applied_index &&
            is_worth_logging(replica, link, &state->records[i].status))
            propose_status(replica, link);
    }
}
