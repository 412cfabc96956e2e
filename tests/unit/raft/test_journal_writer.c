/* When the journal writes, syncs, marks and pads. There is no disk: each test takes the requests
 * and completes them in the order that its rule is about. */
#include <criterion/criterion.h>

#include "base/memory.h"
#include "raft/core/raft_internal.h"
#include "raft/journal/journal_parts.h"

enum {
    SLOW_US = 2000, /* a write that takes so long makes writes overlap */
    MARK_SIZE = RECORD_HEADER_SIZE + RECORD_MARK_SIZE,
    ENTRY_OVERHEAD = RECORD_HEADER_SIZE + ENTRY_HEADER_SIZE,
};

struct fixture {
    struct journal *journal;
    uint64_t now_us, persist_number;
    bool holds_files; /* requests for anything but the log's records never complete */
};

/* An APPEND. `number` is 0 if there was none. */
struct write {
    uint64_t number, end;
    bool sync, is_empty;
    struct record_mark mark;
};

static void complete_as(struct fixture *f, struct disk_completion completion) {
    journal_completed(f->journal, &completion);
    journal_check(f->journal);
}

static void complete(struct fixture *f, struct write write) {
    cr_assert_neq(write.number, 0);
    complete_as(f, (struct disk_completion){.number = write.number});
}

static struct write next_write(struct fixture *f) {
    const struct disk_request *request;
    while ((request = journal_next_request(f->journal)) != NULL && request->call != DISK_APPEND)
        if (!f->holds_files) complete_as(f, (struct disk_completion){.number = request->number});
    if (request == NULL) return (struct write){0};
    struct write write = {request->number, request->offset, request->sync,
                          request->span_count == 0};
    for (uint32_t i = 0; i < request->span_count; i++)
        write.end += request->spans[i].size;
    if (!write.is_empty) record_mark_read(request->spans[0].data + RECORD_HEADER_SIZE, &write.mark);
    return write;
}

static void complete_all(struct fixture *f, uint64_t sync_us) {
    for (struct write write; (write = next_write(f)).number != 0;)
        complete_as(f, (struct disk_completion){.number = write.number, .sync_us = sync_us});
}

static void tick(struct fixture *f, uint64_t time_us) {
    journal_tick(f->journal, f->now_us += time_us);
}

/* Returns the mark that the journal writes when it has had nothing to do for a while. */
static struct write rest(struct fixture *f) {
    tick(f, 0);
    tick(f, JOURNAL_MARK_US);
    return next_write(f);
}

static void persist(struct fixture *f, struct raft_persist request) {
    request.number = ++f->persist_number;
    request.cut_after = UINT64_MAX;
    journal_persist(f->journal, &request);
}

static void vote(struct fixture *f, uint64_t term) {
    persist(f, (struct raft_persist){.has_hard_state = true, .hard_state.term = term});
}

static void append(struct fixture *f, size_t body_size) {
    char *body = memset(memory_allocate(body_size), 'x', body_size);
    struct entry entry = raft_create_entry(ENTRY_DATA, bytes_of(body, body_size));
    memory_release(body);
    entry_seal(entry.image, 1, journal_last_index(f->journal) + 1, 0, f->journal->shape.last.hash);
    persist(f, (struct raft_persist){.entries = &entry, .entry_count = 1});
    chunk_release(entry.chunk);
}

static struct write write_entry(struct fixture *f, size_t body_size) {
    append(f, body_size);
    return next_write(f);
}

/* An empty log in term 1. Sizes that are 0 become large. */
static struct fixture start(struct journal_config config) {
    if (config.segment_size_min == 0) config.segment_size_min = 4 << 20;
    if (config.segment_size_max == 0) config.segment_size_max = config.segment_size_min;
    if (config.fragment_size == 0) config.fragment_size = 1 << 20;
    if (config.write_size == 0) config.write_size = 1 << 20;
    struct fixture f = {.journal = journal_create(&config)};
    complete_all(&f, 0);
    vote(&f, 1);
    complete_all(&f, 0);
    return f;
}

/* Entry 1 is synced and marked. */
static struct fixture start_at_rest(struct journal_config config) {
    struct fixture f = start(config);
    complete(&f, write_entry(&f, 10));
    complete(&f, rest(&f));
    cr_assert(writer_is_at_rest(f.journal));
    return f;
}

/* Entry 2 is written without a sync, and the periodic sync is far away. */
static struct fixture start_unsynced(struct journal_config config) {
    struct fixture f = start_at_rest(config);
    f.journal->config.sync = JOURNAL_SYNC_EVERYSEC;
    complete(&f, write_entry(&f, 10));
    return f;
}

static struct write begin_background_sync(struct fixture *f) {
    journal_request_sync(f->journal, journal_last_index(f->journal));
    tick(f, 0);
    struct write sync = next_write(f);
    cr_assert(sync.is_empty && sync.sync);
    return sync;
}

/* --- syncing -------------------------------------------------------------------------------- */

Test(journal_writer, persists_and_closes_at_once_if_it_stores_nothing) {
    struct fixture f = start((struct journal_config){.stores_nothing = true});
    append(&f, 10);
    journal_commit(f.journal, 1);
    cr_expect_eq(journal_persisted(f.journal), f.persist_number);
    journal_close(f.journal);
    cr_expect_eq(journal_state(f.journal), JOURNAL_CLOSED);
    cr_expect_null(journal_next_request(f.journal));
    journal_destroy(f.journal);
}

/* SAFETY 14. */
Test(journal_writer, syncs_in_any_mode_up_to_the_requested_entry_and_no_further) {
    struct fixture f = start((struct journal_config){.sync = JOURNAL_SYNC_EVERYSEC});
    static const bool syncs[] = {false, true, true, false};
    for (size_t i = 0; i < COUNT_OF(syncs); i++) {
        struct write write = write_entry(&f, 10);
        cr_expect_eq(write.sync, syncs[i], "entry %zu", i + 1);
        complete(&f, write);
        journal_write_synced(f.journal, 2);
    }
    journal_destroy(f.journal);
}

/* SAFETY 11: a segment in use proves that those before it are durable. If the sync failed later,
 * the recovery would find corruption where it should find a torn write. */
Test(journal_writer, begins_a_segment_only_after_the_background_sync) {
    struct fixture f = start_unsynced((struct journal_config){.segment_size_min = 2048});
    struct write background = begin_background_sync(&f);
    uint64_t marks = journal_figures(f.journal).marks;
    struct write sync = write_entry(&f, 1300);
    cr_expect(sync.is_empty && sync.sync);
    complete_as(&f, (struct disk_completion){.number = sync.number, .sync_us = SLOW_US});
    cr_expect_eq(journal_figures(f.journal).marks, marks, "a sync is no mark");
    cr_expect_eq(f.journal->writer.overlap.alone_count, 0, "nor is its time that of a write");
    cr_expect_eq(next_write(&f).number, 0);
    complete(&f, background);
    cr_expect_neq(next_write(&f).number, 0);
    journal_destroy(f.journal);
}

/* SAFETY 8: a snapshot would otherwise be written ahead of the log. */
Test(journal_writer, a_truncation_does_not_raise_the_synced_index) {
    struct fixture f = start_unsynced((struct journal_config){0});
    complete(&f, write_entry(&f, 10));
    journal_persist(f.journal,
                    &(struct raft_persist){.number = ++f.persist_number, .cut_after = 2});
    cr_expect_eq(journal_synced_index(f.journal), 1);
    journal_destroy(f.journal);
}

Test(journal_writer, a_slow_background_sync_does_not_lower_the_synced_index) {
    struct fixture f = start_unsynced((struct journal_config){0});
    struct write background = begin_background_sync(&f);
    journal_write_synced(f.journal, 3);
    complete(&f, write_entry(&f, 10));
    uint64_t number = journal_synced_number(f.journal);
    complete(&f, background);
    cr_expect_eq(journal_synced_index(f.journal), 3);
    cr_expect_eq(journal_synced_number(f.journal), number);
    journal_destroy(f.journal);
}

/* Only the records of the vote's own request, and later ones, depend on it. */
Test(journal_writer, earlier_writes_do_not_wait_for_a_vote) {
    struct fixture f = start((struct journal_config){.write_size = 1000});
    f.holds_files = true;
    append(&f, 1000);
    append(&f, 1000);
    vote(&f, 2);
    complete(&f, next_write(&f));
    complete(&f, next_write(&f));
    append(&f, 1000);
    cr_expect_eq(next_write(&f).number, 0);
    journal_destroy(f.journal);

    f = start((struct journal_config){.write_size = 1000});
    f.holds_files = true;
    append(&f, 1000);
    append(&f, 1000);
    vote(&f, 2);
    append(&f, 1000);
    complete(&f, next_write(&f));
    journal_destroy(f.journal);
}

/* SAFETY 8: after a failed write, the log has a hole. */
Test(journal_writer, reports_the_first_failed_write) {
    struct fixture f = start_at_rest((struct journal_config){0});
    struct write first = write_entry(&f, 10), second = write_entry(&f, 10);
    complete_as(&f, (struct disk_completion){second.number, ERROR_IO});
    complete_as(&f, (struct disk_completion){first.number, ERROR_DISK_FULL});
    cr_expect_eq(journal_error(f.journal), ERROR_IO);
    journal_destroy(f.journal);
}

/* The node measures a stalled disk by this. */
Test(journal_writer, is_writing_while_a_record_a_vote_or_a_sync_is_open) {
    struct fixture f = start_unsynced((struct journal_config){0});
    cr_expect_not(journal_is_writing(f.journal));
    struct write write = write_entry(&f, 10);
    cr_expect(journal_is_writing(f.journal));
    complete(&f, write);
    write = begin_background_sync(&f);
    cr_expect(journal_is_writing(f.journal));
    complete(&f, write);
    vote(&f, 2);
    cr_expect(journal_is_writing(f.journal));
    journal_destroy(f.journal);
}

Test(journal_writer, keeps_the_pause_after_a_full_disk_has_refused_the_vote) {
    struct fixture f = start((struct journal_config){0});
    vote(&f, 2);
    complete_as(&f,
                (struct disk_completion){journal_next_request(f.journal)->number, ERROR_DISK_FULL});
    vote(&f, 3);
    cr_expect_null(journal_next_request(f.journal));
    tick(&f, 1);
    tick(&f, JOURNAL_RETRY_US);
    complete_all(&f, 0);
    cr_expect_eq(journal_persisted(f.journal), f.persist_number);
    journal_destroy(f.journal);
}

/* --- marks ---------------------------------------------------------------------------------- */

/* A mark can declare only synced records durable, so an earlier one would be wasted. */
Test(journal_writer, writes_a_mark_only_when_everything_is_synced) {
    struct fixture f = start_unsynced((struct journal_config){0});
    cr_expect_eq(rest(&f).number, 0);
    complete(&f, begin_background_sync(&f));
    struct write mark = rest(&f);
    cr_expect_eq(mark.mark.durable_number, journal_synced_number(f.journal));
    cr_expect_eq(rest(&f).number, 0, "that mark is still in flight");
    complete(&f, mark);
    cr_expect_not(writer_is_at_rest(f.journal), "the mark itself is not synced");
    journal_destroy(f.journal);
}

Test(journal_writer, marks_a_new_commit_index_after_a_pause_and_never_a_lower_one) {
    struct fixture f = start_at_rest((struct journal_config){0});
    cr_expect_eq(rest(&f).number, 0);
    journal_commit(f.journal, 1);
    journal_commit(f.journal, 0);
    cr_expect_eq(journal_deadline_us(f.journal), f.now_us, "the pause begins at the next tick");
    tick(&f, JOURNAL_MARK_US);
    cr_expect_eq(next_write(&f).number, 0, "a write may follow, which has a mark anyway");
    cr_expect_eq(rest(&f).mark.commit_index, 1);
    journal_destroy(f.journal);
}

/* SAFETY 11: after a restart, the node must still know that it may not vote. */
Test(journal_writer, marks_corruption_without_another_write) {
    struct fixture f = start_at_rest((struct journal_config){0});
    journal_damaged(f.journal);
    struct write write = rest(&f);
    cr_expect(write.sync && (write.mark.flags & RECORD_MARK_DAMAGED) != 0);
    journal_destroy(f.journal);
}

/* SAFETY 10: the old commit index would declare entries committed that the new log has yet to get.
 */
Test(journal_writer, lowers_the_commit_index_when_the_log_restarts_below_it) {
    struct fixture f = start_at_rest((struct journal_config){0});
    journal_commit(f.journal, 1);
    complete(&f, rest(&f));
    journal_restart(f.journal, &(struct raft_position){0});
    struct write write = next_write(&f);
    cr_expect((write.mark.flags & RECORD_MARK_RESTART) != 0 && write.mark.commit_index == 0);
    journal_destroy(f.journal);
}

/* --- closing -------------------------------------------------------------------------------- */

/* SAFETY 14: the next start takes the closing mark as proof that no write was lost. */
Test(journal_writer, closes_with_a_sync_and_then_one_synced_mark) {
    struct fixture f = start_unsynced((struct journal_config){0});
    journal_close(f.journal);
    journal_close(f.journal);
    struct write sync = next_write(&f);
    cr_expect(sync.is_empty && sync.sync);
    cr_expect_eq(next_write(&f).number, 0);
    complete(&f, sync);
    struct write mark = next_write(&f);
    cr_expect(mark.sync && (mark.mark.flags & RECORD_MARK_CLOSED) != 0);
    complete(&f, mark);
    cr_expect_eq(journal_state(f.journal), JOURNAL_CLOSED);
    cr_expect_not(journal_is_writing(f.journal));
    journal_destroy(f.journal);
}

Test(journal_writer, closes_a_log_that_is_at_rest_with_one_write) {
    struct fixture f = start_at_rest((struct journal_config){0});
    journal_close(f.journal);
    complete(&f, next_write(&f));
    cr_expect_eq(journal_state(f.journal), JOURNAL_CLOSED);
    journal_destroy(f.journal);
}

Test(journal_writer, ignores_a_close_during_the_recovery) {
    struct fixture f = {.journal = journal_create(&(struct journal_config){.seed = 1})};
    journal_close(f.journal);
    complete_all(&f, 0);
    cr_expect_eq(rest(&f).number, 0);
    cr_expect_eq(journal_state(f.journal), JOURNAL_READY);
    journal_destroy(f.journal);
}

/* --- sizes ---------------------------------------------------------------------------------- */

/* Otherwise the first entry of a burst would wait for the last. */
Test(journal_writer, limits_the_size_of_a_write) {
    struct fixture f = start((struct journal_config){.write_size = 1000});
    append(&f, 1000);
    append(&f, 1000);
    cr_expect_eq(next_write(&f).end, SEGMENT_HEADER_SIZE + MARK_SIZE + ENTRY_OVERHEAD + 1000);
    journal_destroy(f.journal);
}

Test(journal_writer, keeps_an_entry_whole_that_fits_this_segment_or_the_next) {
    struct fixture f =
        start((struct journal_config){.segment_size_min = 2048, .segment_size_max = 1 << 20});
    while (f.journal->writer.segment + 1 < f.journal->segment_count)
        append(&f, 1000);
    append(&f, 3000); /* The next segment is not planned yet, and may be the smallest. */
    cr_expect_eq(journal_figures(f.journal).fragments, 0);
    journal_destroy(f.journal);
}

/* Only a segment that begins inside an entry is left early, and only for an entry that it cannot
 * hold. Then compaction finds a place to end, and little space is wasted. */
Test(journal_writer, leaves_a_segment_early_only_to_begin_one_at_an_entry) {
    static const struct {
        size_t body_size;
        uint32_t segment; /* in which it ends */
        bool can_start;
    } entries[] = {{10, 0, true}, {4000, 1, false}, {1000, 1, false}, {3000, 2, true}};
    struct fixture f =
        start((struct journal_config){.segment_size_min = 4096, .fragment_size = 500});
    for (size_t i = 0; i < COUNT_OF(entries); i++) {
        append(&f, entries[i].body_size);
        cr_assert_eq(f.journal->writer.segment, entries[i].segment, "row %zu", i);
        cr_expect_eq(f.journal->segments[entries[i].segment].can_start, entries[i].can_start);
    }
    journal_destroy(f.journal);
}

/* Without syncs, a write that only syncs ends the segment that is left. It takes no records. */
Test(journal_writer, syncs_the_segment_that_it_leaves_early) {
    struct fixture f = start((struct journal_config){
        .segment_size_min = 4096, .fragment_size = 500, .sync = JOURNAL_SYNC_EVERYSEC});
    append(&f, 4000);
    complete_all(&f, 0);
    struct write sync = write_entry(&f, 3000);
    cr_expect(sync.is_empty && sync.sync);
    journal_destroy(f.journal);
}

Test(journal_writer, writes_while_a_spare_is_being_shrunk) {
    struct fixture f = start_at_rest(
        (struct journal_config){.segment_size_min = 4096, .segment_size_max = 1 << 20});
    f.holds_files = true;
    journal_set_limits(f.journal, &(struct journal_limits){.segment_size = 4096, .files_max = 1});
    complete_all(&f, 0);
    cr_assert(f.journal->shrinking.request.is_open);
    cr_expect_neq(write_entry(&f, 10).number, 0);
    journal_destroy(f.journal);
}

/* --- overlapping writes --------------------------------------------------------------------- */

static void write_series(struct fixture *f, size_t body_size, uint64_t sync_us) {
    for (int i = 0; i < OVERLAP_SAMPLES; i++) {
        append(f, body_size);
        complete_all(f, sync_us);
    }
}

static struct fixture start_slow(struct journal_config config) {
    struct fixture f = start(config);
    journal_allow_padding(f.journal, true);
    write_series(&f, 10, SLOW_US);
    cr_assert_eq(journal_overlap_write_us(f.journal), SLOW_US);
    return f;
}

/* Two writes have contended, so the next ones are padded. The log ends at a block boundary. */
static struct fixture start_padding(struct journal_config config) {
    struct fixture f = start_slow(config);
    struct write first = write_entry(&f, 10), second = write_entry(&f, 10);
    cr_assert_eq(second.end % DISK_APPEND_BLOCK, 0);
    complete(&f, first);
    complete(&f, second);
    cr_assert_gt(journal_take_padding(f.journal), 0);
    return f;
}

Test(journal_writer, measures_the_disk_only_by_small_synced_writes) {
    struct fixture f = start_slow((struct journal_config){0});
    write_series(&f, 10, 0);
    write_series(&f, OVERLAP_WRITE_BYTES, 10 * (uint64_t)SLOW_US);
    cr_expect_eq(journal_overlap_write_us(f.journal), SLOW_US);
    journal_destroy(f.journal);
}

/* SAFETY 8: a synced write does not cover an unsynced one in another queue. */
Test(journal_writer, overlaps_only_while_every_write_is_synced) {
    struct fixture f = start_slow((struct journal_config){0});
    f.journal->config.sync = JOURNAL_SYNC_EVERYSEC;
    cr_expect_eq(journal_overlap_write_us(f.journal), 0);
    journal_destroy(f.journal);
}

/* Padding after any other write would overwrite the records that follow it. */
Test(journal_writer, pads_only_the_last_write) {
    struct fixture f = start_padding((struct journal_config){.write_size = 1000});
    append(&f, 1000);
    append(&f, 1000);
    cr_expect_neq(next_write(&f).number, 0);
    cr_expect_eq(journal_take_padding(f.journal), 0);
    cr_expect_eq(next_write(&f).end % DISK_APPEND_BLOCK, 0);
    journal_destroy(f.journal);
}

Test(journal_writer, pads_no_write_that_gains_nothing_or_has_no_room) {
    static const struct {
        const char *name;
        uint32_t segment_size;
        size_t body_size; /* 0: the closing mark */
    } cases[] = {
        {"large", 0, OVERLAP_WRITE_BYTES},
        {"ends at a block boundary", 0, DISK_APPEND_BLOCK - MARK_SIZE - ENTRY_OVERHEAD},
        {"in the segment's last partial block", 2 * DISK_APPEND_BLOCK + 1024, 10},
        {"the closing mark", 0, 0},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct fixture f =
            start_padding((struct journal_config){.segment_size_min = cases[i].segment_size});
        if (cases[i].body_size == 0)
            journal_close(f.journal);
        else
            append(&f, cases[i].body_size);
        complete(&f, next_write(&f));
        cr_expect_eq(journal_take_padding(f.journal), 0, "%s", cases[i].name);
        journal_destroy(f.journal);
    }
}

/* It has no mark, so a record in it would not be found. */
Test(journal_writer, pads_no_write_that_only_syncs) {
    struct fixture f = start_padding((struct journal_config){0});
    f.journal->config.sync = JOURNAL_SYNC_EVERYSEC;
    complete(&f, write_entry(&f, 10));
    struct write background = begin_background_sync(&f);
    journal_close(f.journal);
    complete(&f, background);
    cr_expect(next_write(&f).is_empty);
    journal_destroy(f.journal);
}

Test(journal_writer, takes_no_mark_in_flight_for_contention) {
    struct fixture f = start_slow((struct journal_config){0});
    cr_assert_neq(rest(&f).number, 0);
    cr_assert_neq(write_entry(&f, 10).number, 0);
    cr_expect_eq(journal_take_padding(f.journal), 0);
    journal_destroy(f.journal);
}
