/* test_shard_overview.c: what a node says about another shard, and when it stops vouching for it.
 */
#include <criterion/criterion.h>

#include "src/server/shards/shard_overview.h"
#include "storages/core/command/levels.h"

#define REPORTS .is_known = true, .level = LEVEL_FLOOR
#define SHARES .catalog_content = {1, 5}
#define VOTERS(up) .figures.condition.voters = 3, .figures.condition.available_voters = (up)

/* This shard's catalog has the version {1, 5}, unless it is apart. */
static const struct {
    const char *name;
    struct shard_status status;
    bool is_unreachable, is_leaderless, is_forgotten, is_apart;
    const char *other, *own_catalog;
} cases[] = {
    {"healthy", {REPORTS, SHARES, VOTERS(3)}, .other = "up shared current"},
    {"a voter is down", {REPORTS, SHARES, VOTERS(2)}, .other = "degraded shared current"},
    {"no memory",
     {REPORTS, SHARES, VOTERS(2), .figures.condition.is_out_of_memory = true},
     .other = "full shared current"},
    {"no disk space",
     {REPORTS, SHARES, .figures.condition.is_disk_full = true},
     .other = "full shared current"},
    {"unreachable",
     {REPORTS, SHARES, VOTERS(3)},
     .is_unreachable = true,
     .other = "unreachable unknown stale"},
    {"this node has no leader",
     {REPORTS, SHARES},
     .is_leaderless = true,
     .other = "unknown unknown stale",
     .own_catalog = "unknown"},
    {"this shard is forgotten",
     {REPORTS, SHARES},
     .is_forgotten = true,
     .other = "unknown unknown stale"},
    {"no report yet", .other = "up unknown none"},
    {"an old log's report without figures", {.is_known = true}, .other = "up apart none"},
    {"it is behind", {REPORTS, .catalog_content = {1, 4}}, .other = "up behind current"},
    {"it is ahead",
     {REPORTS, .catalog_content = {2, 1}},
     .other = "up shared current",
     .own_catalog = "behind"},
    {"it has other users", {REPORTS, .catalog_hash = 7}, .other = "up apart current"},
    {"nothing is shared",
     {REPORTS},
     .is_apart = true,
     .other = "up apart current",
     .own_catalog = "apart"},
};

Test(shard_overview, marks_what_is_not_current) {
    const struct shard_id id = {{1}};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct shard_state *state = shard_state_create(&id, &id);
        state->record_count = 2;
        state->records[SHARD_SELF].standing = cases[i].is_forgotten;
        state->records[1].status = cases[i].status;
        state->records[1].is_unreachable = cases[i].is_unreachable;
        struct catalog_head *head = &state->catalog.head;
        if (!cases[i].is_apart) head->version = head->content = (struct catalog_version){1, 5};

        struct shard_overview other = shard_overview_read(state, 1, !cases[i].is_leaderless);
        struct buffer text = {0};
        buffer_append_format(&text, "%s %s %s", shard_verdict_name(other.verdict),
                             shard_sharing_name(other.sharing),
                             shard_freshness_name(other.freshness));
        cr_expect(bytes_equal(buffer_bytes(&text), bytes_of_text(cases[i].other)), "%s: %.*s",
                  cases[i].name, (int)text.size, text.data);
        cr_expect_eq(other.figures == NULL, other.freshness == FIGURES_NONE, "%s", cases[i].name);
        struct shard_overview own = shard_overview_read(state, SHARD_SELF, !cases[i].is_leaderless);
        cr_expect_str_eq(shard_sharing_name(own.sharing),
                         cases[i].own_catalog != NULL ? cases[i].own_catalog : "shared", "%s",
                         cases[i].name);
        buffer_clear(&text);
        shard_state_destroy(state);
    }
}
