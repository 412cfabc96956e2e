/* The history of configuration edits, and RAFT EDIT. */
#include <criterion/criterion.h>

#include "storages/core/structures/edit_history.h"
#include "tests/unit/fixtures/storages_fixture.h"

/* Node 1 has an edit of item 'x' to value 'B'. A history has "item value author" triples. */
static const struct {
    const char *name, *history;
    struct edit_position position;
    enum edit_verdict verdict;
} verdict_cases[] = {
    {"the first edit", "", {0, 0}, EDIT_NEW},
    {"another item", "yB2", {0, 0}, EDIT_NEW},
    {"a rolling restart", "xB2yC2", {0, 2}, EDIT_REPEATED},
    {"a restart of all nodes", "xB2", {0, 0}, EDIT_REPEATED},
    {"a crash before the record", "xB1", {0, 0}, EDIT_REPEATED},
    {"a crash and another edit", "xB1xC1", {0, 0}, EDIT_NEW},
    {"replaced while the node ran", "xB2xC2", {0, 2}, EDIT_OUTDATED},
    {"another edit while it was down", "xC2", {0, 0}, EDIT_OUTDATED},
    {"another edit while it ran", "xC2", {0, 1}, EDIT_NEW},
    {"back to an earlier value", "xB2xC2", {2, 2}, EDIT_NEW},
    {"the position in a longer history", "xB2", {9, 9}, EDIT_NEW},
};

Test(edit_history, tells_new_edits_from_others) {
    for (size_t i = 0; i < COUNT_OF(verdict_cases); i++) {
        struct edit_history history = {0};
        for (const uint8_t *at = (const uint8_t *)verdict_cases[i].history; *at != 0; at += 3)
            edit_history_add(&history, (struct edit){at[0], at[1], at[2]});
        enum edit_verdict verdict =
            edit_history_check(&history, (struct edit){'x', 'B', '1'}, verdict_cases[i].position);
        cr_expect_eq(verdict, verdict_cases[i].verdict, "%s", verdict_cases[i].name);
        edit_history_clear(&history);
    }
}

Test(edit_history, forgets_the_oldest_edit) {
    struct edit_history history = {0}, copy = {0};
    const struct edit_position start = {0};
    for (uint64_t item = 0; item <= EDIT_HISTORY_MAX; item++)
        edit_history_add(&history, (struct edit){.item = item});
    cr_expect_not(edit_history_set(&copy, 1, buffer_bytes(&history.edits)));
    cr_assert(edit_history_set(&copy, history.count, buffer_bytes(&history.edits)));
    cr_expect_eq(edit_history_check(&copy, (struct edit){.item = 0}, start), EDIT_NEW);
    cr_expect_eq(edit_history_check(&copy, (struct edit){.item = 1}, start), EDIT_REPEATED);
    edit_history_clear(&history);
    edit_history_clear(&copy);
}

/* Each vote is a member, a stance, and the members that it knows. The rows are "member flags". */
static const struct {
    const char *name, *votes, *rows;
} ballot_cases[] = {
    {"a drop", "a3abc", "a3b0c0"},
    {"no drop", "a1abc", ""},
    {"an agreement", "a3abc b1abc", "a3b2c0"},
    {"a start repeats the round", "a3abc b1abc c2abc", "a1b0c2"},
    {"so does a drop", "a3abc b3abc", "a1b3c0"},
    {"the line returns", "a3abc b3abc a0abc", "a0b3c0"},
    {"on the only node that dropped it", "a3abc b1abc a0abc", ""},
    {"a member that has left still counts", "a3abc b1abd", "a3b2c0d0"},
    {"until the next drop", "a3abc b3ab", "a1b3"},
};

Test(edit_history, counts_the_votes_of_a_removal) {
    for (size_t i = 0; i < COUNT_OF(ballot_cases); i++) {
        struct removals removals = {0};
        for (const char *at = ballot_cases[i].votes; *at != '\0'; at += strspn(at, " ")) {
            const struct removal_vote votes[] = {{1, 1, (uint64_t)(at[1] - '0')},
                                                 {2, 1, STANCE_DROPS}};
            uint64_t members[4], member = (uint64_t)at[0];
            size_t count = 0;
            for (at += 2; *at > ' '; at++)
                members[count++] = (uint64_t)*at;
            struct removal_ballot ballot = {member, bytes_of(members, count * sizeof(*members)),
                                            bytes_of(votes, sizeof(votes))};
            cr_assert(removal_ballot_is_valid(ballot) && removals_vote(&removals, ballot));
            ballot.member = 'z';
            cr_expect_not(removal_ballot_is_valid(ballot));
        }
        cr_expect(removals_cancel(&removals, 2) && !removals_cancel(&removals, 2));
        char rows[16] = "";
        struct removal removal = removals_find(&removals, 1, 1);
        for (size_t k = 0; k < removal.count; k++) {
            rows[2 * k] = (char)removal.rows[k].member;
            rows[2 * k + 1] = (char)('0' + removal.rows[k].flags);
        }
        cr_expect_str_eq(rows, ballot_cases[i].rows, "%s: %s", ballot_cases[i].name, rows);
        buffer_clear(&removals.rows);
    }
}

#define ONE "\\x01\\x00\\x00\\x00\\x00\\x00\\x00\\x00"
#define TWO "\\x02\\x00\\x00\\x00\\x00\\x00\\x00\\x00"
#define THREE "\\x03\\x00\\x00\\x00\\x00\\x00\\x00\\x00"
#define VOTE(stance) " vote group \"" TWO THREE "\" \"" ONE ONE stance "\""

/* The fixture also saves and loads the removals. */
Test(edit_history, completes_a_removal_when_all_agree) {
    static const struct fixture_case cases[] = {
        {"%level 22", NULL},
        {"RAFT EDIT 0 0 2 0 0" VOTE(THREE), "-ERR syntax error"},
        {"%level 23", NULL},
        {"RAFT EDIT 0 0 4 0 0" VOTE(THREE), "-ERR syntax error"},
        {"RAFT EDIT 0 0 2 0 0" VOTE(THREE), "+OK"},
        {"RAFT EDIT 1 1 1 0 0 RAFT SET raft-election-timeout 900", "+SKIPPED"},
        {"RAFT EDIT 0 0 3 0 0" VOTE(ONE), "+OK"},
        {"RAFT EDIT 1 1 1 0 0 RAFT SET raft-election-timeout 900", "+OK"},
        {"RAFT EDIT 0 0 2 0 0" VOTE(THREE), "+SKIPPED"},
        {"RAFT EDIT 1 1 1 9 9 RAFT SET raft-election-timeout 900", "+SKIPPED"},
    };
    RUN_CASES(cases);
}

Test(edit_history, decides_in_the_apply) {
    static const struct fixture_case cases[] = {
        {"%level 22", NULL},
        {"RAFT EDIT 1 1 1 0 0 RAFT SET databases 0",
         "-ERR databases must be between 1 and 256 inclusive"},
        {"RAFT EDIT 1 1 1 0 0 RAFT SET databases 8", "+OK"},
        {"RAFT EDIT 1 1 2 0 0 RAFT SET databases 8", "+SKIPPED"},
        {"RAFT EDIT 1 1 2 1 1 RAFT SET databases 8", "+OK"},
        {"RAFT EDIT 1 1 2 0 0 RAFT SET raft-election-timeout 900", "+OK"},
        {"RAFT EDIT 2 1 1 0 0 RAFT USER a resetchannels on", "+OK"},
        {"RAFT EDIT 3 1 1 0 0 RAFT USER a", "-ERR syntax error"},
        {"RAFT EDIT 3 1 1 0 0 RAFT SET databases 8 cluster-enabled 1", "-ERR syntax error"},
        {"RAFT EDIT 3 1 1 0 0 SET key value", "-ERR syntax error"},
        {"RAFT EDIT 3 1 1 0 0 NO SUCH command", "-ERR syntax error"},
    };
    RUN_CASES(cases);
}
