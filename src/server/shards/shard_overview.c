/* shard_overview.c: see shard_overview.h. */
#include "src/server/shards/shard_overview.h"

static enum shard_verdict verdict_of(const struct shard_record *record, bool gets_news,
                                     const struct shard_figures *figures) {
    if (shard_is_forgotten(record)) return SHARD_FORGOTTEN;
    if (!gets_news) return SHARD_UNKNOWN;
    if (record->is_unreachable) return SHARD_UNREACHABLE;
    if (figures == NULL) return SHARD_UP;
    const struct shard_condition *condition = &figures->condition;
    if (condition->is_disk_full || condition->is_out_of_memory) return SHARD_FULL;
    return condition->available_voters < condition->voters ? SHARD_DEGRADED : SHARD_UP;
}

static struct catalog_version newest_content(const struct shard_state *state) {
    struct catalog_version newest = state->catalog.head.content;
    for (uint32_t i = SHARD_SELF + 1; i < state->record_count; i++) {
        const struct shard_record *record = &state->records[i];
        if (!shard_is_forgotten(record) &&
            catalog_version_compare(record->status.catalog_content, newest) > 0)
            newest = record->status.catalog_content;
    }
    return newest;
}

static enum shard_sharing sharing_of(const struct shard_state *state, uint8_t index) {
    const struct catalog_head *head = &state->catalog.head;
    const struct shard_status *status = &state->records[index].status;
    struct catalog_version content = index == SHARD_SELF ? head->content : status->catalog_content;
    if (catalog_version_is_set(content))
        return catalog_version_compare(content, newest_content(state)) < 0 ? SHARING_BEHIND
                                                                           : SHARING_CURRENT;
    if (index == SHARD_SELF) return SHARING_APART;
    if (!status->is_known) return SHARING_UNKNOWN;
    bool will_adopt = shard_state_shares_catalog(state) && !catalog_is_apart(head, status);
    return will_adopt ? SHARING_BEHIND : SHARING_APART;
}

struct shard_overview shard_overview_read(const struct shard_state *state, uint8_t index,
                                          bool is_serving) {
    const struct shard_record *record = &state->records[index];
    /* The other shards send no reports to one that they have forgotten. */
    bool gets_news =
        is_serving && (index == SHARD_SELF || !shard_is_forgotten(&state->records[SHARD_SELF]));
    struct shard_overview overview = {.freshness = FIGURES_NONE, .sharing = SHARING_UNKNOWN};
    if (record->status.level != 0) {
        overview.figures = &record->status.figures;
        overview.freshness = gets_news && !record->is_unreachable ? FIGURES_CURRENT : FIGURES_STALE;
    }
    overview.verdict = verdict_of(record, gets_news, overview.figures);
    if (gets_news && !record->is_unreachable) overview.sharing = sharing_of(state, index);
    return overview;
}

const char *shard_verdict_name(enum shard_verdict verdict) {
    static const char *const names[] = {[SHARD_UP] = "up",
                                        [SHARD_DEGRADED] = "degraded",
                                        [SHARD_FULL] = "full",
                                        [SHARD_UNREACHABLE] = "unreachable",
                                        [SHARD_FORGOTTEN] = "forgotten",
                                        [SHARD_UNKNOWN] = "unknown"};
    return names[verdict];
}

const char *shard_freshness_name(enum shard_freshness freshness) {
    static const char *const names[] = {
        [FIGURES_CURRENT] = "current", [FIGURES_STALE] = "stale", [FIGURES_NONE] = "none"};
    return names[freshness];
}

const char *shard_sharing_name(enum shard_sharing sharing) {
    static const char *const names[] = {[SHARING_CURRENT] = "shared",
                                        [SHARING_BEHIND] = "behind",
                                        [SHARING_APART] = "apart",
                                        [SHARING_UNKNOWN] = "unknown"};
    return names[sharing];
}

void shard_overview_print(const struct shard_overview *overview, struct buffer *out) {
    buffer_append_format(
        out, ",condition=%s,catalog=%s,figures=%s", shard_verdict_name(overview->verdict),
        shard_sharing_name(overview->sharing), shard_freshness_name(overview->freshness));
    const struct shard_figures *figures = overview->figures;
    if (figures == NULL) return;
    const struct {
        const char *name;
        uint64_t value;
    } parts[] = {
        {"keys", figures->data.keys},
        {"data_bytes", figures->data.bytes},
        {"used_memory", figures->condition.used_memory},
        {"memory_limit", figures->condition.memory_limit},
        {"voters", figures->condition.voters},
        {"voters_up", figures->condition.available_voters},
        {"tolerated_failures", figures->condition.tolerated_failures},
        {"migrations_open", figures->migrations.open_count},
        {"migration_pending_slots",
         (uint64_t)(figures->migrations.slots - figures->migrations.moved_slots)},
    };
    for (size_t i = 0; i < COUNT_OF(parts); i++)
        buffer_append_format(out, ",%s=%llu", parts[i].name, (unsigned long long)parts[i].value);
}
