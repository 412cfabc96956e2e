/* The in-memory log of the Raft core, at the edges that a cluster rarely reaches. */
#include <criterion/criterion.h>

#include "raft/core/raft_internal.h"

static void append(struct raft_log *log, uint64_t term, enum entry_type type, const char *body) {
    struct entry entry = raft_create_entry(type, bytes_of_text(body));
    entry_seal(entry.image, term, raft_log_last_index(log) + 1, 0, raft_log_last_hash(log));
    raft_log_append(log, entry);
}

Test(raft_log_edges, keeps_one_row_per_term) {
    struct raft_log log;
    raft_log_init(&log, &(struct raft_log_base){0});
    append(&log, 1, ENTRY_DATA, "a");
    append(&log, 1, ENTRY_DATA, "b");
    append(&log, 2, ENTRY_DATA, "c");
    cr_expect_eq(log.term_count, 2);
    raft_log_compact(&log, 2);
    cr_expect_eq(log.term_count, 1);
    cr_expect_eq(raft_log_term(&log, 3), 2);
    raft_log_clear(&log);
}

/* The truncation leaves a stale row, which begins right after the compacted entry. */
Test(raft_log_edges, reads_no_row_after_its_last_term) {
    struct raft_log log;
    raft_log_init(&log, &(struct raft_log_base){0});
    append(&log, 1, ENTRY_DATA, "a");
    append(&log, 2, ENTRY_DATA, "b");
    raft_log_cut_after(&log, 1);
    append(&log, 1, ENTRY_DATA, "c");
    raft_log_compact(&log, 1);
    cr_assert_eq(log.term_count, 1);
    cr_expect_eq(raft_log_term(&log, 2), 1);
    raft_log_clear(&log);
}

Test(raft_log_edges, can_be_compacted_to_its_end) {
    struct raft_log log;
    raft_log_init(&log, &(struct raft_log_base){0});
    append(&log, 1, ENTRY_DATA, "a");
    raft_log_compact(&log, 1);
    cr_expect_eq(log.first_index, 2);
    cr_expect_eq(raft_log_last_index(&log), 1);
    raft_log_clear(&log);
}

Test(raft_log_edges, never_goes_below_its_base) {
    struct raft_log log;
    raft_log_init(&log, &(struct raft_log_base){.index = 5, .term = 2});
    raft_log_cut_after(&log, 5);
    cr_expect_eq(raft_log_last_index(&log), 5);
    cr_expect_eq(raft_log_agreement(&log, 3, 1), 5);
    raft_log_clear(&log);
}

Test(raft_log_edges, replaces_only_large_data_entries_with_stubs) {
    struct raft_log log;
    raft_log_init(&log, &(struct raft_log_base){0});
    append(&log, 1, ENTRY_DATA, "a");
    append(&log, 1, ENTRY_CONFIG, "large");
    append(&log, 1, ENTRY_DATA, "large");
    raft_log_drop_bodies(&log, 3, ENTRY_HEADER_SIZE + 1);
    cr_expect_not(entry_is_stub(*raft_log_at(&log, 1)));
    cr_expect_not(entry_is_stub(*raft_log_at(&log, 2)));
    cr_expect(entry_is_stub(*raft_log_at(&log, 3)));
    const char *stub = raft_log_at(&log, 3)->image;
    raft_log_drop_bodies(&log, 3, ENTRY_HEADER_SIZE + 1);
    cr_expect_eq(raft_log_at(&log, 3)->image, stub, "a stub is not copied again");
    raft_log_clear(&log);
}
