/* Guards of the Raft core that a scenario cannot express: malformed events, large counts and the
 * functions that report its state. */
#include <criterion/criterion.h>

#include "raft/core/raft_internal.h"
#include "raft_box.h"

enum { ELECTION_US = 400000 };

/* Node 2 of nodes 1 to `voters`. */
static struct raft_config config_of(uint32_t voters) {
    struct raft_config config = {.id = 2,
                                 .voter_count = voters,
                                 .heartbeat_us = 50000,
                                 .election_us = ELECTION_US,
                                 .lease_margin_us = 40000,
                                 .seed = 1,
                                 .tail_bytes_max = 1 << 20,
                                 .append_bytes_max = 1 << 20,
                                 .inflight_max = 8};
    for (uint32_t i = 0; i < voters; i++)
        config.voters[i] = i + 1;
    return config;
}

static struct raft *start(struct raft_config config) {
    struct raft *raft = raft_create(&config, &(struct raft_hard_state){.term = 2}, 0);
    raft_start(raft, 0);
    return raft;
}

static struct raft_output step(struct raft *raft, struct raft_event event) {
    struct raft_output output;
    raft_step(raft, &event, &output);
    raft_check(raft);
    return output;
}

static struct raft_output hear_node_1(struct raft *raft, struct raft_message message) {
    message.from = 1;
    message.to = 2;
    message.term = 2;
    return step(raft, (struct raft_event){.type = RAFT_EVENT_MESSAGE, .message = &message});
}

static struct entry entry_of(enum entry_type type, struct raft_position position) {
    struct entry entry = raft_create_entry(type, BYTES("body"));
    entry_seal(entry.image, position.term, position.index, 0, position.hash);
    return entry;
}

/* Three nodes. Node 1 leads term 1, and has committed its first entry. */
static struct raft *elect(struct box *box) {
    struct raft_config config = config_of(0);
    box_init(box, 3, &config);
    for (uint32_t id = 1; id <= 3; id++)
        box_start(box, id);
    box->now_us = raft_deadline_us(box->nodes[1].raft);
    box_tick(box, 1);
    box_settle(box);
    cr_assert_eq(raft_commit_index(box->nodes[1].raft), 1);
    return box->nodes[1].raft;
}

static void finish(struct box *box) {
    cr_expect_eq(box->violation.size, 0, "%s", box->violation.data);
    box_clear(box);
}

/* --- elections ------------------------------------------------------------------------------ */

/* Any other node needs the whole random spread, or it would split votes with its competitors. */
Test(raft_events, only_the_sole_successor_has_a_short_election_timeout) {
    static const struct {
        const char *name;
        uint32_t voters, witnesses;
        bool has_leader, is_witness, is_short;
    } cases[] = {
        {"the third voter is a witness", 3, 1 << 3, true, false, true},
        {"no witness", 3, 0, true, false, false},
        {"no leader", 2, 1 << 1, false, false, false},
        {"a witness itself", 3, 1 << 3, true, true, false},
        {"the witness is no voter", 2, 1 << 3, true, false, false},
        {"another data node", 4, 1 << 3, true, false, false},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct raft_config config = config_of(cases[i].voters);
        config.unfit = cases[i].is_witness ? RAFT_UNFIT_WITNESS : 0;
        struct raft *raft = start(config);
        step(raft, (struct raft_event){.type = RAFT_EVENT_WITNESSES, .nodes = cases[i].witnesses});
        if (cases[i].has_leader) hear_node_1(raft, (struct raft_message){.type = RAFT_HEARTBEAT});
        bool is_short = true;
        for (int draw = 0; draw < 50; draw++) {
            raft_reset_election_timer(raft);
            is_short &= raft->election_deadline_us <= ELECTION_US + ELECTION_US / 4;
        }
        cr_expect_eq(is_short, cases[i].is_short, "%s", cases[i].name);
        raft_destroy(raft);
    }
}

/* SAFETY 12: the only voter needs no other node's vote. */
Test(raft_events, a_joiner_is_not_the_only_voter_that_had_its_id) {
    struct raft_config config = config_of(1);
    config.id = 1;
    config.joined_index = 5;
    struct raft *raft = start(config);
    cr_expect_not(raft_is_only_voter(raft));
    raft_destroy(raft);
}

Test(raft_events, no_nodes_are_a_quorum_before_the_members_are_known) {
    struct raft *raft = start(config_of(0));
    cr_expect_not(raft_is_quorum(raft, UINT32_MAX));
    raft_destroy(raft);
}

Test(raft_events, only_the_default_stall_limit_follows_the_election_timeout) {
    for (uint64_t configured_us = 0; configured_us <= 1; configured_us++) {
        struct raft_config config = config_of(3);
        config.disk_stall_us = configured_us;
        struct raft *raft = start(config);
        step(raft, (struct raft_event){
                       .type = RAFT_EVENT_TIMING, .heartbeat_us = 50000, .election_us = 1000000});
        cr_expect_eq(raft_disk_stall_us(raft), configured_us == 0 ? 10000000 : configured_us);
        raft_destroy(raft);
    }
}

Test(raft_events, a_configured_stall_limit_ignores_the_election_timeout) {
    struct raft_config config = config_of(3);
    config.disk_stall_us = 123456;
    struct raft *raft = start(config);
    step(raft, (struct raft_event){
                   .type = RAFT_EVENT_TIMING, .heartbeat_us = 50000, .election_us = 1000000});
    cr_expect_eq(raft_disk_stall_us(raft), config.disk_stall_us);
    raft_destroy(raft);
}

/* The subtraction must not wrap around, or the leader would be excused forever. */
Test(raft_events, a_leader_may_be_busy_for_longer_than_the_followers_clock_has_run) {
    struct raft *raft = start(config_of(3));
    struct raft_message busy = {.type = RAFT_BUSY, .from = 1, .to = 2, .term = 2};
    busy.as.busy.busy_us = 5000;
    busy.as.busy.flags = RAFT_BUSY_LEADS;
    step(raft, (struct raft_event){.type = RAFT_EVENT_MESSAGE, .now_us = 1000, .message = &busy});
    cr_expect_eq(raft->leader_excuse.since_us, 1);
    raft_destroy(raft);
}

Test(raft_events, the_longest_transfer_timeout_does_not_wrap_around) {
    struct box box;
    struct raft *leader = elect(&box);
    box_transfer(&box, 1, 3, UINT64_MAX);
    box.now_us += 1000;
    box_tick(&box, 1);
    cr_expect_eq(raft_transfer_target(leader), 3);
    finish(&box);
}

Test(raft_events, a_transfer_to_any_node_finds_no_target_among_witnesses) {
    struct box box;
    struct raft *leader = elect(&box);
    step(leader, (struct raft_event){.type = RAFT_EVENT_WITNESSES, .nodes = 1 << 2 | 1 << 3});
    box_transfer(&box, 1, 0, 0);
    cr_expect_eq(box.nodes[1].refusal, RAFT_REFUSED_NO_TARGET);
    finish(&box);
}

/* --- entries -------------------------------------------------------------------------------- */

/* SAFETY 10. The decoder refuses these too, but the core does not rely on that. */
Test(raft_events, an_invalid_entry_is_divergence) {
    static const struct {
        const char *name;
        enum entry_type type;
        struct raft_position position; /* with the previous entry's hash */
        bool is_valid;
    } cases[] = {
        {"valid", ENTRY_DATA, {.index = 1, .term = 2}, true},
        {"another index", ENTRY_DATA, {.index = 2, .term = 2}, false},
        {"another hash chain", ENTRY_DATA, {.index = 1, .term = 2, .hash = 1}, false},
        {"a malformed configuration", ENTRY_CONFIG, {.index = 1, .term = 2}, false},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct raft *raft = start(config_of(3));
        struct entry entry = entry_of(cases[i].type, cases[i].position);
        hear_node_1(
            raft, (struct raft_message){.type = RAFT_APPEND, .entries = &entry, .entry_count = 1});
        cr_expect_eq(raft_diverged(raft), !cases[i].is_valid, "%s", cases[i].name);
        cr_expect_eq(raft_last_index(raft), cases[i].is_valid, "%s", cases[i].name);
        chunk_release(entry.chunk);
        raft_destroy(raft);
    }
}

/* SAFETY 10. */
Test(raft_events, another_term_before_an_append_is_divergence_only_if_committed) {
    for (uint64_t commit = 0; commit <= 1; commit++) {
        struct raft *raft = start(config_of(3));
        struct entry entry = entry_of(ENTRY_DATA, (struct raft_position){.index = 1, .term = 1});
        hear_node_1(raft, (struct raft_message){.type = RAFT_APPEND,
                                                .as.append.commit = commit,
                                                .entries = &entry,
                                                .entry_count = 1});
        hear_node_1(raft,
                    (struct raft_message){.type = RAFT_APPEND,
                                          .as.append = {.previous_index = 1, .previous_term = 2}});
        cr_expect_eq(raft_diverged(raft), commit == 1);
        chunk_release(entry.chunk);
        raft_destroy(raft);
    }
}

Test(raft_events, a_truncation_reaches_the_disk_even_if_no_entry_follows) {
    struct raft *raft = start(config_of(3));
    struct entry old = entry_of(ENTRY_DATA, (struct raft_position){.index = 1, .term = 1});
    raft_restore(raft, old, false);
    struct entry invalid = entry_of(ENTRY_CONFIG, (struct raft_position){.index = 1, .term = 2});
    struct raft_output output = hear_node_1(
        raft, (struct raft_message){.type = RAFT_APPEND, .entries = &invalid, .entry_count = 1});
    cr_assert_eq(output.persist_count, 1);
    cr_expect_eq(output.persists[0].cut_after, 0);
    chunk_release(old.chunk);
    chunk_release(invalid.chunk);
    raft_destroy(raft);
}

/* SAFETY 4. */
Test(raft_events, timestamps_follow_the_clock_and_never_decrease) {
    static const uint64_t clock_ms[] = {90000, 80000};
    struct box box;
    struct raft *leader = elect(&box);
    for (size_t i = 0; i < COUNT_OF(clock_ms); i++) {
        step(leader, (struct raft_event){.type = RAFT_EVENT_PROPOSE,
                                         .stamp_ms = clock_ms[i],
                                         .entry = raft_create_entry(ENTRY_DATA, BYTES("a"))});
        cr_expect_eq(raft_last_stamp_ms(leader), 90000);
    }
    finish(&box);
}

/* The receiver would refuse a larger message, and the peer would never catch up. */
Test(raft_events, an_append_has_no_more_entries_than_its_receiver_accepts) {
    struct box box;
    elect(&box);
    box.cut[1][3] = true;
    for (uint32_t i = 0; i <= RAFT_APPEND_ENTRIES_MAX; i++)
        box_propose(&box, 1, BYTES("a"));
    box.cut[1][3] = false;
    box_connected(&box, 1, 3);
    box_deliver(&box, box.letters.count - 1);
    cr_expect_eq(raft_last_index(box.nodes[3].raft), 1 + RAFT_APPEND_ENTRIES_MAX);
    finish(&box);
}

/* --- fetches -------------------------------------------------------------------------------- */

/* The leader has entries 2 and 3 as stubs, and has asked for them for node 3. Returns the answer.
 */
static struct raft_event open_fetch(struct box *box) {
    struct raft *leader = elect(box);
    box_crash(box, 3);
    box_propose(box, 1, BYTES("a"));
    box_propose(box, 1, BYTES("b"));
    box_settle(box);
    raft_drop_bodies(leader, 0);
    box_connected(box, 1, 3);
    cr_assert_eq(box->nodes[1].fetch_count, 1);
    const struct entry *log = box->nodes[1].log;
    return (struct raft_event){.type = RAFT_EVENT_FETCHED,
                               .node = 3,
                               .index = 2,
                               .entries = log + 1,
                               .entry_count = 2,
                               .previous_term = 1,
                               .previous_hash = entry_hash(log[0].image)};
}

/* SAFETY 10: a read that began before a truncation may return entries that are no longer in the
 * log. A follower would store them as the leader's. */
Test(raft_events, fetched_entries_are_sent_only_if_they_are_in_the_log) {
    static const struct {
        const char *name;
        struct raft_position first, last;
        uint64_t previous_term;
        uint32_t count, sent;
    } cases[] = {
        {"current", {2, 1}, {3, 1}, 1, 2, 1},
        {"none", {2, 1}, {3, 1}, 1, 0, 0},
        {"another first index", {1, 1}, {3, 1}, 1, 2, 0},
        {"another last index", {2, 1}, {2, 1}, 1, 2, 0},
        {"another first term", {2, 2}, {3, 1}, 1, 2, 0},
        {"another last term", {2, 1}, {3, 2}, 1, 2, 0},
        {"another previous term", {2, 1}, {3, 1}, 2, 2, 0},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct box box;
        struct raft_event event = open_fetch(&box);
        struct entry entries[] = {entry_of(ENTRY_DATA, cases[i].first),
                                  entry_of(ENTRY_DATA, cases[i].last)};
        event.entries = cases[i].count == 0 ? NULL : entries;
        event.entry_count = cases[i].count;
        event.previous_term = cases[i].previous_term;
        cr_expect_eq(step(box.nodes[1].raft, event).message_count, cases[i].sent, "%s",
                     cases[i].name);
        chunk_release(entries[0].chunk);
        chunk_release(entries[1].chunk);
        finish(&box);
    }
}

Test(raft_events, only_the_answer_to_the_open_fetch_counts) {
    struct box box;
    struct raft_event answer = open_fetch(&box), other_node = answer, other_index = answer;
    struct raft *leader = box.nodes[1].raft;
    other_node.node = 4;
    cr_expect_eq(step(leader, other_node).message_count, 0);
    other_index.index = 3;
    cr_expect_eq(step(leader, other_index).fetch_count, 0, "the fetch is still open");
    step(leader,
         (struct raft_event){.type = RAFT_EVENT_FETCHED, .node = 3, .index = 2, .error = ERROR_IO});
    cr_expect_eq(step(leader, answer).message_count, 0, "it was already answered");
    finish(&box);
}

Test(raft_events, fetched_entries_are_not_sent_twice) {
    struct box box;
    struct raft_event answer = open_fetch(&box);
    struct raft *leader = box.nodes[1].raft;
    raft_restore_body(leader, answer.entries[0]);
    cr_expect_eq(step(leader, (struct raft_event){.type = RAFT_EVENT_TICK}).message_count, 1);
    cr_expect_eq(step(leader, answer).message_count, 0);
    finish(&box);
}

/* --- the disk ------------------------------------------------------------------------------- */

Test(raft_events, old_completions_compactions_and_snapshots_change_nothing) {
    struct box box;
    struct raft *leader = elect(&box);
    box_propose(&box, 1, BYTES("a"));
    box_settle(&box);
    cr_assert(box_snapshot(&box, 1) && box_compact(&box, 1, 2));
    step(leader, (struct raft_event){.type = RAFT_EVENT_PERSISTED, .number = 1});
    step(leader, (struct raft_event){.type = RAFT_EVENT_COMPACTED, .index = 1});
    step(leader, (struct raft_event){.type = RAFT_EVENT_SNAPSHOT_DURABLE, .position.index = 1});
    cr_expect_eq(leader->snapshot.index, 2);
    cr_expect_eq(raft_persisted_index(leader), 2);
    cr_expect_eq(raft_base_index(leader), 2);
    finish(&box);
}

Test(raft_events, the_start_of_the_log_stands_in_for_an_older_snapshot) {
    struct raft_config config = config_of(3);
    config.base_index = 5;
    config.base_term = 1;
    struct raft *raft = start(config);
    struct raft_status status;
    raft_get_status(raft, &status);
    cr_expect_eq(status.snapshot.index, 5);
    raft_destroy(raft);
    raft_destroy(NULL);
}

Test(raft_events, an_acknowledgement_does_not_wait_for_a_completed_restart) {
    struct raft_config config = config_of(3);
    config.is_restarted = true;
    struct raft *raft = start(config);
    const struct raft_message append = {.type = RAFT_APPEND};
    cr_expect_eq(hear_node_1(raft, append).messages[0].wait_for, 1);
    step(raft, (struct raft_event){.type = RAFT_EVENT_PERSISTED, .number = 1});
    cr_expect_eq(hear_node_1(raft, append).messages[0].wait_for, 0);
    raft_destroy(raft);
}

/* --- reads, members and reports ------------------------------------------------------------- */

Test(raft_events, open_reads_are_limited) {
    struct raft *raft = start(config_of(3));
    hear_node_1(raft, (struct raft_message){.type = RAFT_HEARTBEAT});
    struct raft_event read = {.type = RAFT_EVENT_READ};
    for (; read.context < RAFT_READS_MAX; read.context++)
        cr_assert_eq(step(raft, read).read_count, 0);
    struct raft_output output = step(raft, read);
    cr_assert_eq(output.read_count, 1);
    cr_expect_not(output.reads[0].granted);
    raft_destroy(raft);
}

/* SAFETY 12: another node would inherit the acknowledgements of that id. */
Test(raft_events, a_change_cannot_rebind_an_id_or_be_joint) {
    struct box box;
    const struct members present = *raft_members(elect(&box));
    struct members target = present, joint;
    target.at[1].uuid[0] = 1;
    box_change(&box, 1, &target);
    cr_expect_eq(box.nodes[1].refusal, RAFT_REFUSED_OTHER_UUID);
    members_drop(&target, 2);
    members_begin_change((struct members_change){&present, &target}, &joint);
    box_change(&box, 1, &joint);
    cr_expect_eq(box.nodes[1].refusal, RAFT_REFUSED_INVALID);
    finish(&box);
}

Test(raft_events, a_cluster_can_grow_to_the_largest_number_of_members) {
    struct box box;
    struct members target = *raft_members(elect(&box));
    for (uint32_t id = 4; id <= RAFT_NODES_MAX; id++)
        cr_assert(members_put(&target, &(struct member){.id = id}));
    struct raft_event event = {.type = RAFT_EVENT_RECONFIGURE, .members = &target};
    cr_expect_eq(step(box.nodes[1].raft, event).refusal, RAFT_REFUSED_NONE);
    finish(&box);
}

/* SAFETY 13: a snapshot must not carry a later configuration, which may still be truncated. */
Test(raft_events, the_members_at_an_index_exclude_later_changes) {
    struct box box;
    struct raft *leader = elect(&box);
    struct members target = *raft_members(leader);
    cr_assert(members_put(&target, &(struct member){.id = 4}));
    box_change(&box, 1, &target);
    cr_expect_eq(raft_members_at(leader, 1)->count, 3);
    cr_expect_eq(raft_members_at(leader, 2)->count, 4);
    finish(&box);
}

Test(raft_events, the_status_has_a_lease_only_while_it_lasts) {
    struct box box;
    struct raft *leader = elect(&box);
    struct raft_status status;
    raft_get_status(leader, &status);
    cr_expect_eq(status.lease_us, 110000);
    box.now_us += 200000;
    box_tick(&box, 1);
    raft_get_status(leader, &status);
    cr_expect_eq(status.lease_us, 0);
    finish(&box);
}

Test(raft_events, a_backlog_counts_the_bytes_that_are_in_memory) {
    struct box box;
    struct raft *leader = elect(&box);
    box_propose(&box, 1, BYTES("a"));
    box_settle(&box);
    struct raft_rest rest;
    raft_rest_behind(leader, 1, &rest);
    cr_expect(rest.entries == 1 && rest.bytes == ENTRY_HEADER_SIZE + 1);
    raft_rest_behind(leader, 0, &rest);
    cr_expect(rest.entries == 2 && rest.bytes == 2 * ENTRY_HEADER_SIZE + 1);
    raft_rest_behind(leader, UINT64_MAX, &rest);
    cr_expect(rest.entries == 0 && rest.bytes == 0);
    raft_drop_bodies(leader, 0);
    raft_rest_behind(leader, 0, &rest);
    cr_expect_eq(rest.bytes, 2 * ENTRY_HEADER_SIZE, "a stub has only its header");
    raft_shorten_tail(leader, 0);
    raft_rest_behind(leader, 0, &rest);
    cr_expect(rest.entries == 2 && rest.bytes == 0 && rest.stamp_ms == 0);
    finish(&box);
}
