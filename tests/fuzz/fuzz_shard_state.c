/* fuzz_shard_state.c: the stored form of the shard state. What loads must save and load again to
 * the same bytes, and be good for a report. The input is also read as the state of the cuts, and as
 * the id of one. */
#include "storages/core/cluster/cut_state.h"
#include "storages/shards/shard_report.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_queries(const struct shard_state *state) {
    CHECK(shard_state_count_listed(state) <= state->record_count);
    for (uint32_t i = 0; i < state->job_count; i++) {
        struct shard_job_progress progress = shard_job_progress(&state->jobs[i]);
        struct slot_range range;
        CHECK(progress.slots <= SLOT_COUNT);
        CHECK(shard_job_next_range(&state->jobs[i], &range) ==
              (progress.moved_slots < progress.slots));
    }
    for (uint32_t i = 0; i < state->record_count; i++) {
        struct shard_members members;
        struct shard_member first;
        struct buffer encoded = {0};
        CHECK(shard_members_decode(buffer_bytes(&state->records[i].members), &members));
        shard_members_encode(&members, &encoded);
        CHECK(shard_members_first(buffer_bytes(&encoded), &first) == (members.count > 0));
        buffer_clear(&encoded);
    }
}

static void check_cuts(struct bytes input) {
    struct cut_id id;
    CHECK(!cut_id_parse(input, &id) || id.number != 0);
    struct cut_state *cuts = cut_state_load(input);
    if (cuts == NULL) return;
    struct buffer saved = {0};
    cut_state_save(cuts, &saved);
    CHECK(bytes_equal(buffer_bytes(&saved), input));
    struct pause pause = {0};
    cut_tend_pause(cuts, &pause, INT64_MAX);
    CHECK(!cut_is_holding(cuts) && pause.mode == PAUSE_NONE);
    buffer_clear(&saved);
    cut_state_destroy(cuts);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    check_cuts(bytes_of(data, size));
    struct shard_state *state = shard_state_load(bytes_of(data, size));
    if (state == NULL) return 0;
    check_queries(state);
    struct buffer saved = {0}, sent = {0};
    shard_state_save(state, &saved);
    struct shard_state *again = shard_state_load(buffer_bytes(&saved));
    CHECK(again != NULL && shard_state_digest(again, 1) == shard_state_digest(state, 1));
    CHECK(memcmp(again->statuses, state->statuses, SLOT_COUNT) == 0);
    struct shard_report report;
    shard_report_write(state, &(struct shard_self){.members = BYTES("")}, &sent);
    CHECK(shard_report_read(buffer_bytes(&sent), &report));
    buffer_clear(&saved);
    buffer_clear(&sent);
    shard_state_destroy(again);
    shard_state_destroy(state);
    return 0;
}
