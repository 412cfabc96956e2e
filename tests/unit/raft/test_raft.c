/* The Raft core: a few cores in one process (raft_box.h), case studies, and chance. */
#include <criterion/criterion.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>

#include "raft/core/raft_internal.h"
#include "raft_box.h"
#include "raft_chance.h"
#include "scenario.h"

static const struct raft_config test_config = {
    .heartbeat_us = 50000,
    .election_us = 400000,
    .lease_margin_us = 40000,
    .seed = 1,
    .base_hash = 77,
    .tail_bytes_max = 1 << 20,
    .append_bytes_max = 1 << 16,
    .inflight_max = 16,
};

static void box_start_all(struct box *box) {
    for (uint32_t id = 1; id <= box->count; id++)
        box_start(box, id);
}

/* Runs the clock until this node campaigns. */
static void campaign(struct box *box, uint32_t id) {
    uint64_t deadline_us = raft_deadline_us(box->nodes[id].raft);
    if (box->now_us < deadline_us) box->now_us = deadline_us;
    box_tick(box, id);
}

Test(raft, one_node_elects_itself_once_its_vote_is_durable) {
    struct box box;
    box_init(&box, 1, &test_config);
    box_start(&box, 1);
    struct raft *raft = box.nodes[1].raft;
    box_tick(&box, 1);
    cr_expect_eq(raft_role(raft), RAFT_CANDIDATE);
    box_persist(&box, 1);
    cr_expect_eq(raft_role(raft), RAFT_LEADER);
    cr_expect_not(raft_leads_alone(raft), "it does not know yet what is committed");
    box_read(&box, 1, 1, false);
    cr_expect_eq(box.reads[1].state, BOX_READ_WAITING);
    box_propose(&box, 1, BYTES("a"));
    cr_expect_eq(raft_commit_index(raft), 0);
    box_persist(&box, 1);
    cr_expect_eq(raft_commit_index(raft), 1, "the no-op");
    cr_expect_eq(box.reads[1].state, BOX_READ_GRANTED);
    box_settle(&box);
    cr_expect_eq(raft_commit_index(raft), 2);
    cr_expect(raft_has_lease(raft, box.now_us));
    cr_expect(raft_leads_alone(raft));
    raft->unfit = RAFT_UNFIT_WITNESS;
    cr_expect_not(raft_leads_alone(raft), "a witness grants no read");
    cr_expect_eq(box.violation.size, 0, "%s", box.violation.data);
    box_clear(&box);
}

Test(raft, a_witness_that_leads_does_not_remove_the_last_data_voter) {
    struct box box;
    box_init(&box, 3, &test_config);
    box.nodes[3].config.unfit = RAFT_UNFIT_WITNESS;
    box_start_all(&box);
    campaign(&box, 1);
    box_settle(&box);
    /* The witness leads while one data node is down and the other is halted. */
    box_crash(&box, 2);
    box_unfit(&box, 1, RAFT_UNFIT_HALTED);
    while (box.now_us < 5000000) {
        box.now_us += 5000;
        box_tick(&box, 1);
        box_tick(&box, 3);
        box_settle(&box);
    }
    cr_assert_eq(raft_role(box.nodes[3].raft), RAFT_LEADER);
    struct members target = *raft_members(box.nodes[3].raft);
    members_drop(&target, 1);
    members_drop(&target, 2);
    box_change(&box, 3, &target);
    cr_expect_eq(box.nodes[3].refusal, RAFT_REFUSED_NO_DATA_VOTER);
    cr_expect_eq(box.violation.size, 0, "%s", box.violation.data);
    box_clear(&box);
}

Test(raft, three_nodes_elect_replicate_and_read) {
    struct box box;
    box_init(&box, 3, &test_config);
    box_start_all(&box);
    campaign(&box, 2);
    box_settle(&box);
    struct raft *leader = box.nodes[2].raft;
    cr_assert_eq(raft_role(leader), RAFT_LEADER);
    cr_expect_eq(raft_leader(box.nodes[1].raft), 2);
    cr_expect_eq(raft_commit_index(leader), 1);

    box_propose(&box, 2, BYTES("a"));
    box_propose(&box, 2, BYTES("b"));
    cr_expect_eq(box.letters.count, 4, "each leaves at once, to each peer");
    box_settle(&box);
    cr_expect_eq(raft_commit_index(leader), 3);
    box_notify(&box, 2, 1);
    box_settle(&box);
    cr_expect_eq(raft_commit_index(box.nodes[1].raft), 3);
    box_read(&box, 1, 1, false);
    box_read(&box, 3, 2, true);
    box_settle(&box);
    cr_expect_eq(box.reads[1].state, BOX_READ_GRANTED);
    cr_expect_eq(box.reads[2].state, BOX_READ_GRANTED);
    cr_expect_eq(box.reads[2].index, 3);
    cr_expect(bytes_equal(box_body(&box, 3, 3), BYTES("b")));
    cr_expect_eq(box.violation.size, 0, "%s", box.violation.data);
    box_clear(&box);
}

static struct raft_config second_of_three(void) {
    struct raft_config config = test_config;
    config.id = 2;
    config.voter_count = 3;
    for (uint32_t i = 0; i < 3; i++)
        config.voters[i] = i + 1;
    return config;
}

/* --- a vote that is lost --- */

/* Its disk would say otherwise after the next start: it may have voted in a later term. */
Test(raft, a_lost_vote_is_not_written_as_known_for_a_term_that_the_node_joined_in) {
    struct raft_config config = second_of_three();
    config.vote_lost = true;
    config.joined_term = 7;
    struct raft *raft = raft_create(&config, &(struct raft_hard_state){0}, 0);
    raft_start(raft, 0);
    for (uint64_t now_us = 0; now_us < 5 * config.election_us; now_us += config.heartbeat_us) {
        struct raft_output output;
        raft_step(raft, &(struct raft_event){.type = RAFT_EVENT_TICK, .now_us = now_us}, &output);
        cr_expect_eq(output.persist_count, 0);
    }
    cr_expect(raft_vote_is_lost(raft));
    cr_expect_eq(raft_term(raft), 7, "a lower bound");
    raft_destroy(raft);
}

/* Node 1 has lost its own too and is asked for it (or mistaken: that answers another question);
 * node 3 tells its term. Where that leaves this node; 0: its vote is lost still. */
static uint64_t term_after(uint64_t told, bool mistaken) {
    struct raft_config config = second_of_three();
    config.vote_lost = true;
    struct raft *raft = raft_create(&config, &(struct raft_hard_state){0}, 0);
    raft_start(raft, 0);
    struct raft_output output;
    struct raft_event event = {.type = RAFT_EVENT_TICK, .now_us = 1000};
    raft_step(raft, &event, &output);
    cr_assert_eq(output.message_count, 2);
    uint64_t nonce = output.messages[0].as.pre_vote.campaign_term;
    struct raft_message answers[] = {
        {.type = RAFT_VOTE_LOST, .from = 1, .to = 2, .as.vote_lost = {.nonce = nonce ^ mistaken}},
        {.type = RAFT_PRE_VOTE_REPLY,
         .from = 3,
         .to = 2,
         .term = told,
         .as.pre_vote_reply = {.campaign_term = nonce}}};
    for (size_t i = 0; i < COUNT_OF(answers); i++) {
        event =
            (struct raft_event){.type = RAFT_EVENT_MESSAGE, .message = &answers[i], .now_us = 2000};
        raft_step(raft, &event, &output);
        raft_check(raft);
    }
    uint64_t term = raft_vote_is_lost(raft) ? 0 : raft_term(raft);
    raft_destroy(raft);
    return term;
}

/* There is room for a jump of up to twice 2^40 terms, or none is made. */
Test(raft, with_lost_votes_nobody_goes_beyond_the_last_term) {
    uint64_t jump = (uint64_t)1 << 40, last = RAFT_TERM_MAX - 2 * jump;
    uint64_t term = term_after(last, false);
    cr_expect(term >= last + jump && term <= RAFT_TERM_MAX, "%llu", (unsigned long long)term);
    cr_expect_eq(term_after(last + 1, false), 0);
    cr_expect_eq(term_after(RAFT_TERM_MAX, false), 0);
}

/* What was said before this start may have been true of another loss. */
Test(raft, that_another_one_has_lost_its_vote_counts_as_an_answer_only) {
    cr_expect_neq(term_after(5, false), 0);
    cr_expect_eq(term_after(5, true), 0);
}

/* --- one core, led by node 1 in term 1 --- */

enum { ENTRIES = 5 };

static struct raft *create_second(uint64_t term) {
    struct raft_config config = second_of_three();
    return raft_create(&config, &(struct raft_hard_state){.term = term}, 0);
}

/* Of term 1, from the log's beginning. */
static void create_entries(struct entry entries[ENTRIES]) {
    uint64_t previous_hash = test_config.base_hash;
    for (uint32_t i = 0; i < ENTRIES; i++) {
        entries[i] = raft_create_entry(ENTRY_NOOP, (struct bytes){0});
        entry_seal(entries[i].image, 1, i + 1, 1000, previous_hash);
        previous_hash = entry_hash(entries[i].image);
    }
}

static void release_entries(struct entry entries[ENTRIES]) {
    for (uint32_t i = 0; i < ENTRIES; i++)
        chunk_release(entries[i].chunk);
}

static void hear(struct raft *raft, struct raft_message message, struct raft_output *output) {
    message.from = 1;
    message.to = 2;
    message.term = 1;
    struct raft_event event = {
        .type = RAFT_EVENT_MESSAGE, .message = &message, .now_us = 1000 * 1000};
    raft_step(raft, &event, output);
    raft_check(raft);
}

static const struct raft_message *message_of(const struct raft_output *output,
                                             enum raft_message_type type) {
    for (uint32_t i = 0; i < output->message_count; i++)
        if (output->messages[i].type == type) return &output->messages[i];
    return NULL;
}

/* It has all the entries, committed and not applied; *hash: of the last but one. */
static struct raft *core_that_has_committed(uint64_t *hash) {
    struct raft *raft = create_second(0);
    raft_start(raft, 0);
    struct entry entries[ENTRIES];
    create_entries(entries);
    *hash = entry_hash(entries[ENTRIES - 2].image);
    struct raft_output output;
    hear(raft,
         (struct raft_message){
             .type = RAFT_APPEND,
             .as.append = {.previous_hash = test_config.base_hash, .commit = ENTRIES},
             .entries = entries,
             .entry_count = ENTRIES},
         &output);
    release_entries(entries);
    cr_assert_eq(raft_commit_index(raft), ENTRIES);
    return raft;
}

/* SAFETY 10: what contradicts something committed is refused, wherever it comes from. */
Test(raft, a_snapshot_that_contradicts_what_is_committed_is_divergence) {
    for (uint64_t wrong = 0; wrong <= 1; wrong++) {
        uint64_t hash;
        struct raft *raft = core_that_has_committed(&hash);
        struct members members;
        members_of_voters(&members, (struct member_ids){.at = (uint32_t[]){1, 2, 3}, .count = 3});
        struct raft_event event = {
            .type = RAFT_EVENT_INSTALLED,
            .term = 1,
            .position = {.index = ENTRIES - 1, .term = 1, .hash = hash ^ wrong},
            .members = &members};
        struct raft_output output;
        raft_step(raft, &event, &output);
        raft_check(raft);
        cr_expect_eq(output.installed, !wrong);
        cr_expect_eq(raft_diverged(raft), wrong);
        cr_expect_eq(raft_commit_index(raft), ENTRIES);
        cr_expect_eq(raft_last_index(raft), ENTRIES);
        raft_destroy(raft);
    }
}

/* What its disk has lost was no entry, and nobody writes: it is whole again once its leader has
 * looked through its log, without any news. */
Test(raft, a_damaged_node_that_lacks_nothing_is_whole_without_news) {
    struct raft *raft = create_second(1);
    struct entry entries[ENTRIES];
    create_entries(entries);
    for (uint32_t i = 0; i < ENTRIES; i++)
        raft_restore(raft, entries[i], true);
    raft_restore_losses(raft, true, false);
    raft_start(raft, 0);
    const struct raft_message beat = {.type = RAFT_HEARTBEAT,
                                      .as.heartbeat = {.commit = ENTRIES, .heartbeat = 1}};
    struct raft_output output;
    hear(raft, beat, &output);
    const struct raft_message *recount = message_of(&output, RAFT_RECOUNT);
    cr_assert_neq(recount, NULL);
    uint64_t nonce = recount->as.recount.nonce;
    cr_assert_neq(nonce, 0);
    hear(raft,
         (struct raft_message){.type = RAFT_RECOUNT_REPLY,
                               .as.recount_reply = {.nonce = nonce, .commit = ENTRIES}},
         &output);
    cr_expect(raft_damaged(raft), "nobody has looked through its log yet");
    hear(raft,
         (struct raft_message){.type = RAFT_APPEND,
                               .as.append = {.previous_index = ENTRIES,
                                             .previous_term = 1,
                                             .previous_hash = raft_last_hash(raft),
                                             .commit = ENTRIES}},
         &output);
    hear(raft, beat, &output);
    cr_expect_not(raft_damaged(raft));
    release_entries(entries);
    raft_destroy(raft);
}

/* A start has put the log behind the snapshot. Until that is durable with the first request, which
 * an acknowledgement waits for, nothing is said to be here; then it is, of the node's own accord.
 */
Test(raft, what_a_snapshot_holds_is_acknowledged_once_the_log_behind_it_is_durable) {
    struct entry entries[ENTRIES];
    create_entries(entries);
    struct members members;
    members_of_voters(&members, (struct member_ids){.at = (uint32_t[]){1, 2, 3}, .count = 3});
    struct raft_config config = second_of_three();
    config.snapshot = (struct raft_position){
        .index = ENTRIES - 1, .term = 1, .hash = entry_hash(entries[ENTRIES - 2].image)};
    config.base_index = config.snapshot.index;
    config.base_term = config.snapshot.term;
    config.base_hash = config.snapshot.hash;
    config.members = &members;
    config.is_restarted = true;
    struct raft *raft = raft_create(&config, &(struct raft_hard_state){.term = 1}, 0);
    raft_start(raft, 0);
    cr_expect(raft_is_restarting(raft));

    struct raft_output output;
    hear(raft,
         (struct raft_message){.type = RAFT_HEARTBEAT,
                               .as.heartbeat = {.commit = ENTRIES - 1, .heartbeat = 1}},
         &output);
    const struct raft_message *reply = message_of(&output, RAFT_HEARTBEAT_REPLY);
    cr_assert_neq(reply, NULL);
    cr_expect_eq(reply->as.heartbeat_reply.match, 0);
    cr_assert_eq(output.persist_count, 1, "though there is nothing to write");
    uint64_t restart = output.persists[0].number;

    struct raft_message append = {.type = RAFT_APPEND,
                                  .as.append = {.previous_index = ENTRIES - 1,
                                                .previous_term = 1,
                                                .previous_hash = config.base_hash,
                                                .commit = ENTRIES - 1}};
    hear(raft, append, &output);
    reply = message_of(&output, RAFT_APPEND_REPLY);
    cr_assert_neq(reply, NULL);
    cr_expect_eq(reply->as.append_reply.match, ENTRIES - 1);
    cr_expect_eq(reply->wait_for, restart);
    append.entries = &entries[ENTRIES - 1];
    append.entry_count = 1;
    hear(raft, append, &output);
    reply = message_of(&output, RAFT_APPEND_REPLY);
    cr_assert_neq(reply, NULL);
    cr_expect_eq(reply->as.append_reply.match, ENTRIES);
    cr_assert_eq(output.persist_count, 1);
    cr_expect_gt(output.persists[0].number, restart);
    cr_expect_eq(reply->wait_for, output.persists[0].number);

    struct raft_event event = {
        .type = RAFT_EVENT_PERSISTED, .number = restart, .now_us = 1000 * 1000};
    raft_step(raft, &event, &output);
    raft_check(raft);
    cr_expect_not(raft_is_restarting(raft));
    reply = message_of(&output, RAFT_HEARTBEAT_REPLY);
    cr_assert_neq(reply, NULL);
    cr_expect_eq(reply->as.heartbeat_reply.match, ENTRIES - 1);
    release_entries(entries);
    raft_destroy(raft);
}

/* --- case studies --------------------------------------------------------------------------- */

/* tests/scenarios: each has to pass, and to fail with each mistake that it names. */
static void play(const char *path, uint32_t *mistakes_found) {
    const char *name = strrchr(path, '/') + 1;
    struct buffer failure = {0};
    uint32_t breaks = 0;
    scenario_run(path, 0, &failure, &breaks);
    cr_expect_eq(failure.size, 0, "%s: %.*s", name, (int)failure.size, failure.data);
    buffer_clear(&failure);
    for (uint32_t bit = 1; bit != 0 && bit <= breaks; bit <<= 1) {
        if ((breaks & bit) == 0) continue;
        scenario_run(path, bit, &failure, NULL);
        cr_expect_neq(failure.size, 0, "%s passes although mistake %u is planted", name, bit);
        buffer_clear(&failure);
        *mistakes_found |= bit;
    }
}

Test(raft_scenarios, pass_and_fail_with_the_mistakes_they_name) {
    char pattern[512];
    const char *directory = getenv("TEST_SCENARIOS");
    snprintf(pattern, sizeof(pattern), "%s/*.scenario",
             directory == NULL ? "tests/scenarios" : directory);
    glob_t files;
    cr_assert_eq(glob(pattern, 0, NULL, &files), 0, "no scenario in %s", pattern);
    uint32_t mistakes_found = 0;
    for (size_t i = 0; i < files.gl_pathc; i++)
        play(files.gl_pathv[i], &mistakes_found);
    globfree(&files);
    uint32_t of_reads =
        RAFT_PLANTED_PAIR_CONFIRMS | RAFT_PLANTED_ALONE_IN_JOINT | RAFT_PLANTED_READ_JOINS_ROUND;
    cr_expect_eq(mistakes_found, ((RAFT_PLANTED_BELIEVE_LOST_TERMS << 1) - 1) | of_reads,
                 "every planted mistake has a scenario that finds it");
}

/* --- chance --------------------------------------------------------------------------------- */

Test(raft_chance, safety_holds_and_the_cluster_heals) {
    struct chance_result total = {0};
    for (uint64_t seed = 1; seed <= 400; seed++) {
        struct chance_result result;
        chance_run(&(struct chance_options){.seed = seed, .steps = 6000}, &result);
        cr_expect_str_empty(result.violation, "seed %llu: %s", (unsigned long long)seed,
                            result.violation);
        cr_expect(result.healed, "seed %llu does not heal", (unsigned long long)seed);
        total.elections += result.elections;
        total.committed += result.committed;
        total.granted_reads += result.granted_reads;
        total.lease_moments += result.lease_moments;
        total.changes += result.changes;
        total.snapshots += result.snapshots;
        total.unreadable += result.unreadable;
        total.installs += result.installs;
        total.timings += result.timings;
        total.crashes += result.crashes;
        total.faults += result.faults;
    }
    cr_log_info(
        "%llu elections, %llu committed, %llu reads, %llu lease moments, %llu crashes, %llu faults",
        (unsigned long long)total.elections, (unsigned long long)total.committed,
        (unsigned long long)total.granted_reads, (unsigned long long)total.lease_moments,
        (unsigned long long)total.crashes, (unsigned long long)total.faults);
    cr_log_info("%llu changes of members, %llu snapshots, %llu installed",
                (unsigned long long)total.changes, (unsigned long long)total.snapshots,
                (unsigned long long)total.installs);
    cr_expect_gt(total.changes, 400);
    cr_expect_gt(total.snapshots, 400);
    cr_expect_gt(total.unreadable, 60);
    cr_expect_gt(total.installs, 40);
    cr_expect_gt(total.timings, 400);
    cr_expect_gt(total.elections, 400);
    cr_expect_gt(total.committed, 10000);
    cr_expect_gt(total.granted_reads, 10000);
    cr_expect_gt(total.lease_moments, 1000);
    cr_expect_gt(total.crashes, 400);
}

/* Disks lose entries and votes, on one node or on many: nobody who has forgotten something speaks
 * for it, and where a majority has not, all come back. */
/* pytest marks: heavy */
Test(raft_chance, what_disks_lose_costs_no_safety) {
    struct chance_result total = {0};
    uint64_t healed = 0;
    for (uint64_t seed = 1; seed <= 330; seed++) {
        struct chance_result result;
        chance_run(&(struct chance_options){.seed = seed, .steps = 6000, .loses = true}, &result);
        cr_expect_str_empty(result.violation, "seed %llu: %s", (unsigned long long)seed,
                            result.violation);
        cr_expect(result.healed || result.hopeless, "seed %llu does not heal",
                  (unsigned long long)seed);
        healed += result.healed;
        total.lost += result.lost;
        total.committed += result.committed;
    }
    cr_log_info("%llu losses, %llu committed, %llu healed", (unsigned long long)total.lost,
                (unsigned long long)total.committed, (unsigned long long)healed);
    cr_expect_gt(total.lost, 300);
    cr_expect_gt(total.committed, 5000);
    cr_expect_gt(healed, 150);
}

/* Each planted mistake is found within so many seeds; the test above passes the same without it.
 * Those that are not here are found by their scenarios only: chance meets them in thousands of
 * seeds, or never. */
/* pytest marks: heavy, full */
Test(raft_chance, finds_planted_mistakes) {
    static const struct {
        enum raft_planted mistake;
        uint64_t seeds_max;
        bool is_fixed, loses;
        uint64_t skipped; /* seeds, in which the mistake first fails a CHECK and ends the test */
    } cases[] = {
        {RAFT_PLANTED_VOTE_NOT_PERSISTED, 20, true},
        {RAFT_PLANTED_COMMIT_OLD_TERM, 200, true},
        {RAFT_PLANTED_ACKNOWLEDGE_BEFORE_SYNC, 20, true},
        {RAFT_PLANTED_COUNT_TRUNCATED, 200, true},
        {RAFT_PLANTED_COMMIT_UNVERIFIED, 50, true},
        {RAFT_PLANTED_LEASE_FROM_REPLY, 200, true},
        {RAFT_PLANTED_BREAK_PROMISE, 2000, true},
        {RAFT_PLANTED_READ_UNCONFIRMED, 400, true},
        {RAFT_PLANTED_NEW_QUORUM_ONLY, 50, false, false, 50},
        {RAFT_PLANTED_COUNT_LEARNERS, 50, false},
        {RAFT_PLANTED_KEEP_CUT_CONFIG, 200, false},
        {RAFT_PLANTED_INSTALL_GOES_BACK, 2000, false},
        {RAFT_PLANTED_DAMAGED_VOTES, 200, true, true},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct chance_result result = {0};
        uint64_t seed = 0;
        while (result.violation[0] == '\0' && seed < cases[i].seeds_max) {
            chance_run(&(struct chance_options){.seed = cases[i].skipped + ++seed,
                                                .steps = 6000,
                                                .planted = (uint32_t)cases[i].mistake,
                                                .is_fixed = cases[i].is_fixed,
                                                .loses = cases[i].loses},
                       &result);
        }
        cr_expect_str_not_empty(result.violation, "mistake %u is not found",
                                (unsigned)cases[i].mistake);
        cr_log_info("mistake %u: seed %llu, %s", (unsigned)cases[i].mistake,
                    (unsigned long long)seed, result.violation);
    }
}
