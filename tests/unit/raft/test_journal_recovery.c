/* The journal's recovery on directories that are written record by record. Each test states a rule
 * for a directory that the writer produces only in a rare crash, or that only corruption does. */
#include <criterion/criterion.h>

#include "base/memory.h"
#include "raft/core/raft_internal.h"
#include "raft/journal/journal_parts.h"
#include "tests/simulator/disk.h"

enum { SEGMENT_SIZE = 4096, FRAGMENT_SIZE = 200, BASE_HASH = 77 };

#define LOG_1 "log-0000000001"
#define LOG_2 "log-0000000002"

static const struct segment_owner owner = {.cluster = "cluster", .node = "node"};
static const struct segment_owner stranger = {.cluster = "cluster", .node = "other"};

/* --- writing a directory -------------------------------------------------------------------- */

/* Where the next record goes, and the log before it. */
struct cursor {
    char name[DISK_NAME_SIZE];
    struct record_place place;
    uint64_t number;
    struct raft_position last;
};

struct fixture {
    struct simulated_disk *disk;
    struct cursor at;
    struct journal_config config;
    struct journal *journal;
    uint64_t entries, syncs; /* that the recovery has returned, and has requested */
    size_t window_max;       /* of the reader, including the READ that is open */
    /* Requests of this kind for this file fail with ERROR_IO. */
    enum disk_call failing_call;
    const char *failing_name;
};

static void put_vote(struct fixture *f, const char *name, const struct segment_owner *whose,
                     struct vote vote) {
    char file[VOTE_SIZE];
    vote_write(file, whose, vote);
    simulated_disk_put(f->disk, name, 0, bytes_of(file, sizeof(file)));
}

/* A directory with a vote in term 1, and no segment. */
static struct fixture *create(void) {
    struct fixture *f = memory_allocate_zeroed(sizeof(*f));
    f->disk = simulated_disk_create(&(struct simulated_disk_config){.seed = 1});
    f->at = (struct cursor){.number = 1, .last.hash = BASE_HASH};
    f->config = (struct journal_config){.cluster = "cluster",
                                        .node = "node",
                                        .seed = 1,
                                        .base_hash = BASE_HASH,
                                        .segment_size_min = SEGMENT_SIZE,
                                        .segment_size_max = SEGMENT_SIZE,
                                        .fragment_size = FRAGMENT_SIZE};
    put_vote(f, VOTE_NAME, &owner, (struct vote){.term = 1});
    put_vote(f, VOTE_COPY_NAME, &owner, (struct vote){.term = 1});
    return f;
}

static void destroy(struct fixture *f) {
    journal_destroy(f->journal);
    simulated_disk_destroy(f->disk);
    memory_release(f);
}

static void put_header(struct fixture *f, const struct segment_owner *whose,
                       struct segment_header header) {
    char bytes[SEGMENT_HEADER_SIZE];
    header.salt = f->at.place.salt;
    segment_header_write(bytes, whose, &header);
    simulated_disk_put(f->disk, f->at.name, 0, bytes_of(bytes, sizeof(bytes)));
}

static void put_sized_segment(struct fixture *f, struct segment_header header) {
    segment_name(f->at.name, header.sequence);
    f->at.place = (struct record_place){header.sequence + 100, SEGMENT_HEADER_SIZE};
    char *zeros = memory_allocate_zeroed(header.size);
    simulated_disk_put(f->disk, f->at.name, 0, bytes_of(zeros, header.size));
    memory_release(zeros);
    put_header(f, &owner, header);
}

static void put_segment(struct fixture *f, uint64_t sequence) {
    put_sized_segment(f, (struct segment_header){.sequence = sequence, .size = SEGMENT_SIZE});
}

static void put_record(struct fixture *f, enum record_type type, struct bytes payload) {
    char header[RECORD_HEADER_SIZE];
    record_header_write(header, f->at.place, type, f->at.number++, payload);
    simulated_disk_put(f->disk, f->at.name, f->at.place.offset, bytes_of(header, sizeof(header)));
    simulated_disk_put(f->disk, f->at.name, f->at.place.offset + sizeof(header), payload);
    f->at.place.offset += sizeof(header) + payload.size;
}

static void put_full_mark(struct fixture *f, struct record_mark mark) {
    char payload[RECORD_MARK_SIZE];
    mark.last_index = f->at.last.index;
    mark.last_term = f->at.last.term;
    mark.last_hash = f->at.last.hash;
    record_mark_write(payload, &mark);
    put_record(f, RECORD_MARK, bytes_of(payload, sizeof(payload)));
}

static void put_mark(struct fixture *f, uint8_t flags) {
    put_full_mark(f, (struct record_mark){.flags = flags});
}

static void put_commit(struct fixture *f) {
    put_full_mark(f, (struct record_mark){.commit_index = f->at.last.index});
}

/* The caller releases its chunk. */
static struct entry next_entry(struct fixture *f, size_t body_size) {
    char *body = memset(memory_allocate(body_size), 'x', body_size);
    struct entry entry = raft_create_entry(ENTRY_DATA, bytes_of(body, body_size));
    memory_release(body);
    entry_seal(entry.image, 1, f->at.last.index + 1, 0, f->at.last.hash);
    f->at.last = (struct raft_position){f->at.last.index + 1, 1, entry_hash(entry.image)};
    return entry;
}

static void put_entry(struct fixture *f, size_t body_size) {
    struct entry entry = next_entry(f, body_size);
    put_record(f, RECORD_ENTRY, bytes_of(entry.image, entry_size(entry.image)));
    chunk_release(entry.chunk);
}

/* A segment with a mark and one entry. */
static void put_used_segment(struct fixture *f, uint64_t sequence) {
    put_segment(f, sequence);
    put_mark(f, 0);
    put_entry(f, 10);
}

static void put_cut(struct fixture *f, uint64_t after) {
    char payload[RECORD_CUT_SIZE];
    record_cut_write(payload, &(struct record_cut){.after = after, .term = 1});
    put_record(f, RECORD_CUT, bytes_of(payload, sizeof(payload)));
}

static void flip_last_record(struct fixture *f) {
    simulated_disk_flip(f->disk, f->at.name, f->at.place.offset - 10, 1);
}

/* The earlier segments were compacted, or replaced by a snapshot that ends at index 5. */
static void begin_after_snapshot(struct fixture *f) {
    f->config.snapshot_index = 5;
    f->at.last = (struct raft_position){5, 1, 555};
    f->at.number += 20;
}

/* --- recovering it -------------------------------------------------------------------------- */

static bool is_failing(const struct fixture *f, const struct disk_request *request) {
    return f->failing_name != NULL && request->call == f->failing_call &&
           strcmp(request->name, f->failing_name) == 0;
}

/* Carries out one disk request. False: there is none. */
static bool step(struct fixture *f) {
    const struct disk_request *request = journal_next_request(f->journal);
    if (request == NULL) return false;
    struct disk_completion completion = {.number = request->number, .error = ERROR_IO};
    f->syncs += request->call == DISK_APPEND && request->sync;
    size_t window = f->journal->recovery.reader.window.size + request->size;
    if (request->call == DISK_READ && window > f->window_max) f->window_max = window;
    if (!is_failing(f, request)) {
        simulated_disk_submit(f->disk, request, 0);
        CHECK(simulated_disk_poll(f->disk, simulated_disk_deadline_us(f->disk), &completion));
    }
    journal_completed(f->journal, &completion);
    return true;
}

static bool pull(struct fixture *f) {
    struct entry entry;
    bool committed;
    bool has_entry = journal_recovered(f->journal, &entry, &committed);
    f->entries += has_entry;
    return has_entry;
}

/* Until the recovery ends, or waits for an answer to its demand for memory. */
static enum journal_state recover(struct fixture *f) {
    if (f->journal == NULL) f->journal = journal_create(&f->config);
    while (journal_state(f->journal) == JOURNAL_RECOVERING && (pull(f) || step(f))) {
    }
    return journal_state(f->journal);
}

static void expect_problem(struct fixture *f, enum journal_state state, const char *text) {
    cr_expect_eq(recover(f), state, "%s: %s", text, journal_problem(f->journal));
    cr_expect_neq(strstr(journal_problem(f->journal), text), NULL, "%s: %s", text,
                  journal_problem(f->journal));
}

static void expect_ready(struct fixture *f, uint64_t entries) {
    cr_expect_eq(recover(f), JOURNAL_READY, "%s", journal_problem(f->journal));
    cr_expect_eq(f->entries, entries);
}

/* --- the directory and the vote ------------------------------------------------------------- */

Test(journal_recovery, ignores_a_file_with_sequence_0) {
    struct fixture *f = create();
    put_used_segment(f, 1);
    simulated_disk_put(f->disk, "log-0000000000", 0, BYTES("no segment"));
    expect_ready(f, 1);
    destroy(f);
}

/* It would otherwise allocate a row for each missing segment. */
Test(journal_recovery, refuses_a_huge_gap_between_segments) {
    struct fixture *f = create();
    put_used_segment(f, 1);
    put_segment(f, 2000000);
    simulated_disk_remove(f->disk, VOTE_NAME);
    simulated_disk_remove(f->disk, VOTE_COPY_NAME);
    f->config.has_log = true;
    expect_problem(f, JOURNAL_REFUSED, "too many earlier segments are missing");
    destroy(f);
}

/* SAFETY 11: the node has had a vote, so it must not start as a new one with an empty log. */
Test(journal_recovery, takes_corrupt_votes_without_a_log_for_a_lost_log) {
    struct fixture *f = create();
    simulated_disk_flip(f->disk, VOTE_NAME, 50, 1);
    simulated_disk_flip(f->disk, VOTE_COPY_NAME, 50, 1);
    expect_problem(f, JOURNAL_DAMAGED, LOG_1 " is missing");
    destroy(f);
}

/* The first copy is written first, so it is the newer one unless term or vote say otherwise. */
Test(journal_recovery, prefers_the_first_copy_of_the_vote) {
    static const struct vote cases[][2] = {
        {{.term = 1, .is_lost = true}, {.term = 1}},
        {{.term = 1, .voted_for = 1}, {.term = 1, .voted_for = 2, .is_lost = true}},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct fixture *f = create();
        put_used_segment(f, 1);
        put_vote(f, VOTE_NAME, &owner, cases[i][0]);
        put_vote(f, VOTE_COPY_NAME, &owner, cases[i][1]);
        expect_ready(f, 1);
        cr_expect_eq(journal_vote_is_lost(f->journal), cases[i][0].is_lost);
        cr_expect_eq(journal_hard_state(f->journal).voted_for, cases[i][0].voted_for);
        cr_expect_str_eq(journal_notice(f->journal),
                         cases[i][0].is_lost ? "the vote was lost before an earlier start" : "");
        destroy(f);
    }
}

/* SAFETY 12: as corruption, another node's file would be repaired, which destroys it. */
Test(journal_recovery, refuses_a_single_file_of_another_node) {
    for (int is_vote = 0; is_vote <= 1; is_vote++) {
        struct fixture *f = create();
        put_used_segment(f, 1);
        if (is_vote)
            put_vote(f, VOTE_COPY_NAME, &stranger, (struct vote){.term = 1});
        else
            put_header(f, &stranger, (struct segment_header){.sequence = 1, .size = SEGMENT_SIZE});
        expect_problem(f, JOURNAL_REFUSED, "belongs to another cluster or node");
        destroy(f);
    }
}

/* An I/O error may be temporary, so it does not prove that the vote is lost. */
Test(journal_recovery, needs_one_readable_copy_of_the_vote) {
    for (int has_copy = 0; has_copy <= 1; has_copy++) {
        struct fixture *f = create();
        put_used_segment(f, 1);
        if (!has_copy) simulated_disk_remove(f->disk, VOTE_COPY_NAME);
        f->failing_call = DISK_READ;
        f->failing_name = VOTE_NAME;
        if (has_copy)
            expect_ready(f, 1);
        else
            expect_problem(f, JOURNAL_REFUSED, "vote can't be read");
        destroy(f);
    }
}

/* SAFETY 8, 11: after a failed call, the log may be incomplete or not durable. */
Test(journal_recovery, stops_at_every_failed_disk_call) {
    static const struct {
        enum disk_call call;
        const char *name;
    } cases[] = {{DISK_LIST, ""}, {DISK_READ, LOG_1}, {DISK_APPEND, LOG_1}, {DISK_CREATE, LOG_2}};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct fixture *f = create();
        put_used_segment(f, 1);
        put_segment(f, 2);
        simulated_disk_put(f->disk, LOG_2, 2000, BYTES("a torn write"));
        f->failing_call = cases[i].call;
        f->failing_name = cases[i].name;
        cr_expect_eq(recover(f), JOURNAL_REFUSED, "row %zu", i);
        cr_expect_eq(journal_error(f->journal), ERROR_IO, "row %zu", i);
        destroy(f);
    }
}

/* --- the heads of segments ------------------------------------------------------------------ */

static void flip_mark(struct fixture *f) {
    put_mark(f, RECORD_MARK_RESTART);
    flip_last_record(f);
}
static void put_mark_as_padding(struct fixture *f) {
    char payload[RECORD_MARK_SIZE];
    record_mark_write(payload, &(struct record_mark){.flags = RECORD_MARK_RESTART});
    put_record(f, RECORD_PAD, bytes_of(payload, sizeof(payload)));
}
static void put_mark_0(struct fixture *f) {
    f->at.number = 0;
    put_mark(f, RECORD_MARK_RESTART);
}
static void misname_segment(struct fixture *f) {
    put_mark(f, RECORD_MARK_RESTART);
    put_header(f, &owner, (struct segment_header){.sequence = 7, .size = SEGMENT_SIZE});
}
static void truncate_segment(struct fixture *f) {
    put_mark(f, RECORD_MARK_RESTART);
    simulated_disk_truncate(f->disk, LOG_2, 2048);
}
static void truncate_head(struct fixture *f) {
    simulated_disk_truncate(f->disk, LOG_2, 600);
}
static void put_tiny_segment(struct fixture *f) {
    truncate_head(f);
    put_header(f, &owner, (struct segment_header){.sequence = 2, .size = 600});
}
static void skip_segment(struct fixture *f) {
    put_used_segment(f, 3);
}
static void remove_segment(struct fixture *f) {
    put_segment(f, 3);
    simulated_disk_remove(f->disk, LOG_2);
}
static void skip_records(struct fixture *f) {
    f->at.number++;
    put_mark(f, 0);
}

/* SAFETY 11: a first mark can void all earlier segments, so only a valid one in a valid segment
 * counts. Any other head is corruption, and the entries before it remain. */
Test(journal_recovery, names_a_corrupt_head_and_keeps_the_log_before_it) {
    static const struct {
        void (*corrupt)(struct fixture *f);
        const char *problem;
    } cases[] = {
        {flip_mark, "the first mark is invalid"},
        {put_mark_as_padding, "the first mark is invalid"},
        {put_mark_0, "the first mark is invalid"},
        {misname_segment, LOG_2 " is corrupt: "},
        {truncate_segment, "it has 2048 bytes instead of 4096"},
        {truncate_head, "it has 600 bytes instead of 4096"},
        {put_tiny_segment, LOG_2 " is corrupt: the data is truncated"},
        {skip_segment, "the segment is empty, but a later segment is in use"},
        {remove_segment, LOG_2 " is missing, but later segments exist"},
        {skip_records, "the log continues in a later segment"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct fixture *f = create();
        put_used_segment(f, 1);
        put_segment(f, 2);
        cases[i].corrupt(f);
        expect_problem(f, JOURNAL_DAMAGED, cases[i].problem);
        cr_expect_eq(f->entries, 1, "row %zu", i);
        destroy(f);
    }
}

/* Gives the sector with the first mark the stamp of segment 1. */
static void stamp_as_old(struct fixture *f) {
    struct bytes file;
    cr_assert(simulated_disk_file(f->disk, f->at.name, &file));
    char cell[CELL_SIZE];
    memcpy(cell, file.data + CELL_SIZE, CELL_SIZE);
    sector_stamps_seal(cell, CELL_SIZE, 1);
    simulated_disk_put(f->disk, f->at.name, CELL_SIZE, bytes_of(cell, CELL_SIZE));
}

/* A client's value may have any bytes at that place. */
Test(journal_recovery, sees_no_stamp_in_a_segment_without_cells) {
    struct fixture *f = create();
    put_used_segment(f, 1);
    put_used_segment(f, 2);
    stamp_as_old(f);
    expect_ready(f, 2);
    destroy(f);
}

/* SAFETY 10: a sector that an earlier use of the file has stamped is blank, whatever it holds. */
Test(journal_recovery, ignores_a_first_mark_from_an_earlier_use_of_the_file) {
    struct fixture *f = create();
    put_used_segment(f, 1);
    put_sized_segment(
        f, (struct segment_header){.sequence = 2, .size = SEGMENT_SIZE, .has_cells = true});
    put_mark(f, RECORD_MARK_RESTART);
    stamp_as_old(f);
    expect_ready(f, 1);
    destroy(f);
}

/* SAFETY 11: the first segment may be empty only if it is number 1, is valid, and the second one
 * begins with record 1. Then the very first write was torn. In every other case entries are lost.
 */
Test(journal_recovery, accepts_an_empty_first_segment_only_after_a_torn_first_write) {
    static const struct {
        uint64_t sequence, first_number, second_number;
        bool is_corrupt;
        const char *problem;
    } cases[] = {
        {1, 0, 1, false, ""},
        {2, 0, 1, false, "the segment is empty"},
        {1, 0, 3, false, "the segment is empty"},
        {1, 5, 1, false, "the log continues in a later segment"},
        {1, 0, 1, true, LOG_1 " is corrupt: the checksum"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct fixture *f = create();
        put_segment(f, cases[i].sequence);
        f->at.number = cases[i].first_number;
        if (f->at.number != 0) put_mark(f, 0);
        if (cases[i].is_corrupt) simulated_disk_flip(f->disk, LOG_1, 300, 1);
        f->at.number = cases[i].second_number;
        put_used_segment(f, cases[i].sequence + 1);
        expect_problem(f, cases[i].problem[0] == '\0' ? JOURNAL_READY : JOURNAL_DAMAGED,
                       cases[i].problem);
        destroy(f);
    }
}

/* Lists a directory with one segment, and makes the unused rows after it look like used ones.
 * Otherwise the effect of reading them would depend on what the heap happens to contain. */
static void start_with_stale_row(struct fixture *f) {
    f->journal = journal_create(&f->config);
    cr_assert(step(f) && f->journal->segment_count == 1 && f->journal->segment_capacity > 2);
    f->journal->segments[1] =
        (struct journal_segment){.sequence = 2, .size = SEGMENT_SIZE, .first_number = 1};
    f->journal->segments[2] = (struct journal_segment){.exists = true};
}

Test(journal_recovery, reads_no_row_after_its_last_segment) {
    struct fixture *f = create();
    put_segment(f, 1);
    start_with_stale_row(f);
    expect_ready(f, 0);
    cr_expect_eq(f->journal->segments[0].first_number, 0);
    destroy(f);
}

Test(journal_recovery, looks_for_no_head_after_its_last_segment) {
    struct fixture *f = create();
    put_used_segment(f, 1);
    start_with_stale_row(f);
    while (f->journal->recovery.phase != JOURNAL_PHASE_REPLAY)
        cr_assert(step(f));
    cr_expect_eq(f->journal->recovery.segment, 1);
    expect_ready(f, 1);
    destroy(f);
}

Test(journal_recovery, adds_a_row_for_the_writer_if_the_last_segment_is_torn) {
    struct fixture *f = create();
    put_used_segment(f, 1);
    simulated_disk_put(f->disk, LOG_1, SEGMENT_SIZE - 100, BYTES("torn"));
    expect_ready(f, 1);
    cr_expect_eq(f->journal->writer.segment, 1);
    cr_expect_eq(f->journal->segment_count, 2);
    destroy(f);
}

/* --- where the log begins ------------------------------------------------------------------- */

/* The first segment of all, and one that restarts the log, have nothing before them. */
static void begin_log(struct fixture *f, bool restarts, uint8_t flags) {
    if (restarts) begin_after_snapshot(f);
    put_segment(f, restarts ? 2 : 1);
    put_mark(f, (uint8_t)(flags | (restarts ? RECORD_MARK_RESTART : 0)));
    put_entry(f, 10);
}

Test(journal_recovery, never_drops_the_segment_that_begins_a_log) {
    for (int restarts = 0; restarts <= 1; restarts++) {
        struct fixture *f = create();
        begin_log(f, restarts, RECORD_MARK_WITHIN);
        put_used_segment(f, restarts ? 3 : 2);
        expect_ready(f, 2);
        destroy(f);
    }
}

/* SAFETY 10: either truncation would remove entries that the snapshot has committed. */
Test(journal_recovery, refuses_a_truncation_into_the_snapshot) {
    struct fixture *f = create();
    begin_log(f, true, 0);
    put_cut(f, 3);
    expect_problem(f, JOURNAL_DAMAGED, "a truncation refers to an entry that is not in the log");
    destroy(f);

    f = create();
    begin_after_snapshot(f);
    put_segment(f, 2);
    put_commit(f);
    put_cut(f, 3);
    expect_problem(f, JOURNAL_DAMAGED, "a truncation removes committed entries");
    destroy(f);
}

/* An interrupted compaction leaves such a segment only before one that is in use. */
Test(journal_recovery, keeps_a_last_segment_that_begins_inside_an_entry_as_evidence) {
    for (int has_spare = 0; has_spare <= 1; has_spare++) {
        struct fixture *f = create();
        begin_after_snapshot(f);
        put_segment(f, 2);
        put_mark(f, RECORD_MARK_WITHIN);
        if (has_spare)
            put_segment(f, 3);
        else
            start_with_stale_row(f);
        expect_problem(f, JOURNAL_DAMAGED, LOG_1 " is missing, but later segments exist");
        journal_restart(f->journal, &f->at.last);
        while (step(f)) {
        }
        cr_expect_neq(simulated_disk_file_id(f->disk, "damaged-" LOG_2), 0);
        destroy(f);
    }
}

/* Some millions of segments later, 0 would look like a number that has wrapped around. */
Test(journal_recovery, misses_no_segment_if_the_mark_does_not_count_them) {
    struct fixture *f = create();
    begin_after_snapshot(f);
    put_used_segment(f, 9000000);
    expect_ready(f, 1);
    destroy(f);
}

Test(journal_recovery, finds_the_segments_at_which_a_compaction_can_end) {
    struct fixture *f = create();
    put_used_segment(f, 1);
    put_used_segment(f, 2);
    put_commit(f);
    expect_ready(f, 2);
    cr_expect(journal_can_compact(f->journal, 1));
    destroy(f);
}

/* --- salvage -------------------------------------------------------------------------------- */

/* SAFETY 11: a prefix that does not continue the snapshot would leave a gap in the log. */
Test(journal_recovery, salvages_no_log_that_lacks_its_beginning) {
    static const struct {
        uint64_t sequence, snapshot_index;
        bool has_corrupt_header;
    } cases[] = {{2, 0, true}, {1, 5, true}, {2, 0, false}};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct fixture *f = create();
        begin_after_snapshot(f);
        f->config.snapshot_index = cases[i].snapshot_index;
        put_used_segment(f, cases[i].sequence);
        if (cases[i].has_corrupt_header)
            simulated_disk_flip(f->disk, f->at.name, 300, 1);
        else
            flip_last_record(f);
        expect_problem(f, JOURNAL_DAMAGED, "is corrupt");
        cr_expect_not(journal_salvage(f->journal), "row %zu", i);
        destroy(f);
    }
}

/* SAFETY 8: the prefix may be only in the page cache. The new segment's mark declares it durable.
 */
Test(journal_recovery, syncs_a_prefix_only_if_it_salvages_one) {
    static const struct {
        bool has_prefix, salvages;
        uint64_t syncs;
    } cases[] = {{true, true, 1}, {false, true, 0}, {true, false, 0}};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct fixture *f = create();
        if (cases[i].has_prefix)
            put_used_segment(f, 1);
        else
            put_segment(f, 1);
        put_entry(f, 10);
        flip_last_record(f);
        expect_problem(f, JOURNAL_DAMAGED, "none of its sectors is blank");
        if (cases[i].salvages)
            cr_expect(journal_salvage(f->journal));
        else
            journal_restart(f->journal, &(struct raft_position){.hash = BASE_HASH});
        cr_expect_eq(recover(f), JOURNAL_READY);
        cr_expect_eq(f->syncs, cases[i].syncs, "row %zu", i);
        destroy(f);
    }
}

/* SAFETY 10: a crash may leave the segments that a salvage has given up. Their entries were
 * replaced, so they must not return. Here a second salvage has also given up the first. */
Test(journal_recovery, skips_the_segments_that_a_salvage_has_given_up) {
    struct fixture *f = create();
    put_used_segment(f, 1);
    struct cursor prefix = f->at;
    put_entry(f, 10);
    put_used_segment(f, 2);
    for (uint64_t sequence = 3; sequence <= 4; sequence++) {
        f->at = prefix;
        put_segment(f, sequence);
        put_mark(f, RECORD_MARK_SALVAGE);
        put_entry(f, sequence);
    }
    expect_ready(f, 2);
    cr_expect_eq(f->journal->shape.last.hash, f->at.last.hash);
    destroy(f);
}

Test(journal_recovery, restarts_a_log_that_still_has_the_segments_of_a_salvage) {
    for (int is_corrupt = 0; is_corrupt <= 1; is_corrupt++) {
        struct fixture *f = create();
        put_used_segment(f, 1);
        put_segment(f, 2);
        put_segment(f, 3);
        put_mark(f, RECORD_MARK_SALVAGE);
        put_entry(f, 10);
        if (is_corrupt) flip_last_record(f);
        cr_assert_eq(recover(f), is_corrupt ? JOURNAL_DAMAGED : JOURNAL_READY);
        journal_restart(f->journal, &(struct raft_position){5, 1, 555});
        while (step(f)) {
        }
        cr_expect_eq(journal_start(f->journal).index, 5);
        cr_expect_eq(simulated_disk_file_id(f->disk, LOG_1), 0);
        destroy(f);
    }
}

/* --- large entries -------------------------------------------------------------------------- */

enum { PIECE_SIZE = 300, LARGE_BODY_SIZE = 2 * PIECE_SIZE - ENTRY_HEADER_SIZE };

static void put_piece(struct fixture *f, enum record_type type, struct entry entry) {
    put_record(f, type,
               bytes_of(entry.image + (type == RECORD_FIRST ? 0 : PIECE_SIZE), PIECE_SIZE));
}

Test(journal_recovery, joins_no_pieces_across_a_salvage) {
    struct fixture *f = create();
    put_used_segment(f, 1);
    struct raft_position last = f->at.last;
    struct entry entry = next_entry(f, LARGE_BODY_SIZE);
    f->at.last = last;
    put_piece(f, RECORD_FIRST, entry);
    put_segment(f, 2);
    put_mark(f, RECORD_MARK_SALVAGE);
    put_piece(f, RECORD_LAST, entry);
    expect_problem(f, JOURNAL_DAMAGED, "the first fragment of an entry is missing");
    chunk_release(entry.chunk);
    destroy(f);
}

/* SAFETY 29: valid records do not prove that the body is the one that the leader wrote. */
Test(journal_recovery, verifies_the_body_of_an_entry_in_pieces) {
    struct fixture *f = create();
    put_used_segment(f, 1);
    struct entry entry = next_entry(f, LARGE_BODY_SIZE);
    entry.image[PIECE_SIZE] ^= 1;
    put_piece(f, RECORD_FIRST, entry);
    put_piece(f, RECORD_LAST, entry);
    expect_problem(f, JOURNAL_DAMAGED, "checksum");
    cr_expect_eq(f->entries, 1);
    chunk_release(entry.chunk);
    destroy(f);
}

/* SAFETY 20: as corruption, the entries of a newer version would be cut off. */
Test(journal_recovery, refuses_an_entry_of_a_newer_format) {
    struct fixture *f = create();
    put_used_segment(f, 1);
    struct entry entry = next_entry(f, 10);
    entry.image[0] = ENTRY_FORMAT + 1;
    put_record(f, RECORD_ENTRY, bytes_of(entry.image, entry_size(entry.image)));
    expect_problem(f, JOURNAL_REFUSED, "was written by a newer version");
    chunk_release(entry.chunk);
    destroy(f);
}

enum second_read { UNCHANGED, CORRUPT_PADDING, EXTRA_PIECE, NO_LAST_PIECE, OTHER_BODY };

/* What follows the first piece. */
static void put_rest(struct fixture *f, struct entry entry, enum second_read change) {
    char padding[PIECE_SIZE + 1];
    memset(padding, 'p', sizeof(padding));
    put_record(f, change == EXTRA_PIECE ? RECORD_MIDDLE : RECORD_PAD,
               bytes_of(padding, sizeof(padding)));
    if (change == CORRUPT_PADDING) flip_last_record(f);
    if (change == OTHER_BODY) entry.image[PIECE_SIZE] ^= 1;
    put_piece(f, change == NO_LAST_PIECE ? RECORD_MIDDLE : RECORD_LAST, entry);
}

/* A large entry is read twice: to verify it, and to return it. The disk may change in between. */
static void read_large_entry_twice(enum second_read change) {
    struct fixture *f = create();
    f->config.asks_for_memory = true;
    put_used_segment(f, 1);
    struct entry entry = next_entry(f, LARGE_BODY_SIZE);
    put_piece(f, RECORD_FIRST, entry);
    struct cursor rest = f->at;
    put_rest(f, entry, UNCHANGED);
    cr_assert_eq(recover(f), JOURNAL_RECOVERING);
    f->at = rest;
    put_rest(f, entry, change);
    journal_answer_demand(f->journal, true);
    if (change == UNCHANGED)
        expect_ready(f, 2);
    else
        expect_problem(f, JOURNAL_REFUSED, LOG_1 " is corrupt");
    chunk_release(entry.chunk);
    destroy(f);
}

Test(journal_recovery, verifies_the_records_of_a_large_entry_again) {
    for (enum second_read change = UNCHANGED; change <= NO_LAST_PIECE; change++)
        read_large_entry_twice(change);
}

Test(journal_recovery, verifies_the_body_of_a_large_entry_again) {
    read_large_entry_twice(OTHER_BODY);
}

/* A small entry, then a large one, both committed. The log continues in a second segment. Returns
 * when the small entry is lent to the caller, and the second segment is about to be read. */
static struct fixture *recover_up_to_a_large_entry(void) {
    struct fixture *f = create();
    f->config.asks_for_memory = true;
    put_used_segment(f, 1);
    struct entry entry = next_entry(f, LARGE_BODY_SIZE);
    put_piece(f, RECORD_FIRST, entry);
    put_piece(f, RECORD_LAST, entry);
    chunk_release(entry.chunk);
    put_commit(f);
    put_segment(f, 2);
    put_commit(f);
    f->journal = journal_create(&f->config);
    while (!pull(f))
        cr_assert(step(f));
    return f;
}

/* The caller may still hold the previous entry, whose memory it would count as used. */
Test(journal_recovery, demands_memory_only_after_the_previous_entry_is_returned) {
    struct fixture *f = recover_up_to_a_large_entry();
    cr_expect_eq(journal_demand(f->journal).bytes, 0);
    cr_expect_not(pull(f));
    cr_expect_eq(journal_demand(f->journal).bytes, 2 * PIECE_SIZE);
    destroy(f);
}

/* SAFETY 11: an I/O error is no corruption, and the log that follows it is unknown. */
Test(journal_recovery, reports_the_first_failed_read_and_returns_nothing_after_it) {
    for (int is_granted = 0; is_granted <= 1; is_granted++) {
        struct fixture *f = recover_up_to_a_large_entry();
        cr_assert_not(pull(f));
        uint64_t ahead = journal_next_request(f->journal)->number;
        journal_answer_demand(f->journal, is_granted);
        const struct disk_request *body = journal_next_request(f->journal);
        cr_assert_eq(body != NULL, is_granted);
        journal_completed(f->journal, &(struct disk_completion){ahead, ERROR_IO});
        if (body != NULL)
            journal_completed(f->journal, &(struct disk_completion){body->number, ERROR_NOT_FOUND});
        cr_expect_not(pull(f));
        expect_problem(f, JOURNAL_REFUSED, LOG_2 " can't be read");
        destroy(f);
    }
}

/* --- long logs and their tails -------------------------------------------------------------- */

/* The replay pauses while too many entries wait for the caller. */
Test(journal_recovery, resumes_after_a_large_commit) {
    struct fixture *f = create();
    put_sized_segment(f, (struct segment_header){.sequence = 1, .size = 6 * (uint64_t)CHUNK_SIZE});
    put_mark(f, 0);
    for (int i = 0; i < 5; i++)
        put_entry(f, CHUNK_SIZE);
    put_commit(f);
    put_entry(f, 10);
    expect_ready(f, 6);
    destroy(f);
}

/* The last record ends where a READ ends, and less than a mark's size is left of the segment. */
Test(journal_recovery, scans_a_tail_that_is_shorter_than_a_mark) {
    const uint64_t end = SEGMENT_HEADER_SIZE + JOURNAL_READ_SIZE;
    struct fixture *f = create();
    put_sized_segment(f, (struct segment_header){.sequence = 1, .size = end + 40});
    put_mark(f, 0);
    put_entry(f, end - f->at.place.offset - RECORD_HEADER_SIZE - ENTRY_HEADER_SIZE);
    expect_ready(f, 1);
    cr_expect_eq(journal_torn_bytes(f->journal), 0);
    destroy(f);
}

/* A torn write can have reached any part of the first spare, and no later one. Memory and the time
 * of a start must not grow with the spares. */
Test(journal_recovery, scans_only_the_first_spare_and_one_window_at_a_time) {
    enum {
        SPARE_SIZE = 3 * JOURNAL_READ_SIZE,
        SECOND_WINDOW = SEGMENT_HEADER_SIZE + JOURNAL_READ_SIZE
    };
    struct fixture *f = create();
    put_used_segment(f, 1);
    put_sized_segment(f, (struct segment_header){.sequence = 2, .size = SPARE_SIZE});
    simulated_disk_put(f->disk, LOG_2, SECOND_WINDOW - 5, BYTES("a torn write"));
    put_segment(f, 3);
    expect_ready(f, 1);
    cr_expect_lt(f->window_max, 2 * (size_t)JOURNAL_READ_SIZE);
    cr_expect_eq(journal_progress(f->journal).done_bytes,
                 SEGMENT_SIZE + SPARE_SIZE - 2 * SEGMENT_HEADER_SIZE);
    destroy(f);
}
