/* Log entries, records, packets and snapshots that no version writes. Each must be refused, or stop
 * the node with a reason. None may crash it. */
#include <criterion/criterion.h>

#include "base/hash.h"
#include "src/replica/gateway/gateway.h"
#include "src/replica/node_internal.h"
#include "src/replica/state/source_entry.h"
#include "tests/unit/fixtures/replica_box.h"

#define ZEROS_4 "\0\0\0\0"
#define ZEROS_8 ZEROS_4 ZEROS_4
#define ONE_8 "\1\0\0\0" ZEROS_4
#define LARGEST_8 "\xff\xff\xff\xff\xff\xff\xff\x7f"
#define SMALLEST_8 ZEROS_4 "\0\0\0\x80"
#define SOURCE_HEAD(step) step "\0" ZEROS_8 ZEROS_8 ZEROS_8 ZEROS_8
#define MEMORY_REPORT(process, free, shortfall) process free shortfall ZEROS_8 ZEROS_8 "\0\0"
#define ADD_MEMBER(port, host) ZEROS_8 ZEROS_8 "\1\0\0\1" port ONE_8 ZEROS_8 host
#define ANY_FILE ZEROS_8 ZEROS_8 ZEROS_8 ZEROS_8 ZEROS_8

enum { SOON_US = 20 * 1000 };

static struct replica_box box;

/* Returns a leader at the newest feature level. */
static struct replica *begin(uint32_t count) {
    struct replica *leader = box.replicas[replica_box_begin(&box, count)];
    replica_box_run(&box, SOON_US);
    cr_assert_eq(storages_level(leader->storages), LEVEL_NEWEST);
    return leader;
}

/* `trouble`: part of the reason why the node stops, or NULL if it must keep serving. */
static void expect_outcome(const char *trouble, size_t row) {
    replica_box_run(&box, SOON_US);
    const char *told = replica_trouble(box.replicas[1]);
    if (trouble == NULL)
        cr_expect(replica_serves(box.replicas[1]), "row %zu: %s", row, told == NULL ? "" : told);
    else
        cr_expect(told != NULL && strstr(told, trouble) != NULL, "row %zu", row);
    replica_box_clear(&box);
}

/* --- entries ---------------------------------------------------------------------------------- */

Test(malformed, an_entry_stops_the_node_or_is_ignored) {
    static const struct {
        enum replica_entry_kind kind;
        struct bytes body;
        const char *trouble;
    } cases[] = {
        {REPLICA_ENTRY_LEVEL, BYTES("\4"), "upgrade this node"},
        {REPLICA_ENTRY_LEVEL, BYTES("\4\0\0\0"), NULL},
        {REPLICA_ENTRY_CLOCK, BYTES(ZEROS_4), "invalid time"},
        {REPLICA_ENTRY_CLOCK, BYTES(LARGEST_8), "invalid time"},
        {REPLICA_ENTRY_CLOCK, BYTES(SMALLEST_8), "invalid time"},
        {REPLICA_ENTRY_MEMORY, BYTES(ZEROS_8), "invalid memory limit"},
        {REPLICA_ENTRY_MEMORY, BYTES(ZEROS_4 ONE_8 ONE_8 ONE_8), "invalid memory limit"},
        {REPLICA_ENTRY_MEMORY, BYTES("\1\0\0\0" ONE_8 LARGEST_8 ONE_8), "invalid memory limit"},
        {REPLICA_ENTRY_MEMORY, BYTES("\1\0\0\0" ONE_8 ONE_8 SMALLEST_8), "invalid memory limit"},
        {REPLICA_ENTRY_HEARD, BYTES("\0"), NULL},
        {REPLICA_ENTRY_RELEASE, BYTES("\0"), NULL},
        {REPLICA_ENTRY_RELEASE, BYTES(ZEROS_8), NULL},
        {REPLICA_ENTRY_REMOTE, BYTES("\x7f" ONE_8), NULL},
        {REPLICA_ENTRY_SCRIPT_USES, BYTES(""), NULL},
        {REPLICA_ENTRY_SCRIPT_USES, BYTES(ONE_8), NULL},
        {REPLICA_ENTRY_SCRIPT_USES, BYTES(ONE_8 ONE_8 ONE_8 ONE_8 LARGEST_8 ZEROS_4), NULL},
        {REPLICA_ENTRY_SKIP, BYTES(ONE_8), "malformed decision"},
        {REPLICA_ENTRY_SKIP, BYTES(ONE_8 ZEROS_8 ZEROS_4 "\5\0\0\0" ZEROS_8), "malformed decision"},
        {REPLICA_ENTRY_SKIP, BYTES(ONE_8 ZEROS_8 ZEROS_4 "\1\0\0\0" LARGEST_8),
         "malformed decision"},
        {REPLICA_ENTRY_SOURCE, BYTES("\x08\x7f" ZEROS_8 ZEROS_8 ZEROS_8 ZEROS_8),
         "malformed command"},
        {REPLICA_ENTRY_SOURCE, BYTES("\1"), "malformed command"},
        {REPLICA_ENTRY_SHARD, BYTES(""), "malformed command"},
        {REPLICA_ENTRY_SHARD, BYTES("\x7f"), "malformed command"},
        {REPLICA_ENTRY_SHARD, BYTES("\1" ZEROS_8), "malformed command"},
        {REPLICA_ENTRY_SHARD, BYTES("\x08" ONE_8), NULL},
        {REPLICA_ENTRY_SOURCE, BYTES(SOURCE_HEAD("\0")), "malformed command"},
        {REPLICA_ENTRY_SOURCE, BYTES(SOURCE_HEAD("\x7f")), "malformed command"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        (void)replica_propose(begin(1), cases[i].kind, cases[i].body);
        expect_outcome(cases[i].trouble, i);
    }
}

Test(malformed, an_entry_above_the_feature_level_stops_the_node) {
    static const struct {
        enum replica_entry_kind kind;
        struct bytes body;
        const char *trouble;
    } cases[] = {{REPLICA_ENTRY_CLOCK, BYTES(ZEROS_8), "invalid time"},
                 {REPLICA_ENTRY_SHARD, BYTES("\x08" ONE_8), "malformed command"},
                 {REPLICA_ENTRY_SOURCE, BYTES(SOURCE_HEAD("\1")), "malformed command"}};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        replica_box_init(&box, 1);
        replica_box_start(&box);
        replica_box_lower_level(&box, LEVEL_RELEASED);
        (void)replica_propose(box.replicas[1], cases[i].kind, cases[i].body);
        expect_outcome(cases[i].trouble, i);
    }
}

Test(malformed, no_remote_origin_is_opened_below_its_feature_level) {
    replica_box_init(&box, 1);
    struct replica *replica = box.replicas[replica_box_start(&box)];
    replica_box_lower_level(&box, LEVEL_RELEASED);
    (void)replica_propose(replica, REPLICA_ENTRY_REMOTE, BYTES("\1" ONE_8));
    replica_box_run(&box, SOON_US);
    cr_expect_eq(replica_gateway_figures(replica).remote_origins, 0);
    expect_outcome(NULL, 0);
}

/* Under maxmemory, the records of a transaction are examined before they are validated. */
Test(malformed, a_metered_transaction_with_a_bad_record_stops_the_node) {
    for (uint32_t is_truncated = 0; is_truncated <= 1; is_truncated++) {
        struct replica *replica = begin(1);
        replica_report_memory(replica, &(struct replica_memory){1 << 20, 1 << 20});
        struct batch *batch = replica_open_batch(replica);
        struct command_record group = {
            .id = RECORD_EXEC, .flags = 2 | RECORD_GROUP, .count = 1 + is_truncated};
        struct command_record without_arguments = {
            .id = command_find(box.registry, BYTES("setrange"))->id, .flags = RECORD_IN_GROUP};
        batch_append(batch, &group, NULL, NULL);
        batch_append(batch, &without_arguments, NULL, NULL);
        expect_outcome("malformed command", is_truncated);
    }
}

static void append_unguarded_group(struct batch *batch) {
    struct command_record group = {
        .id = RECORD_EXEC, .flags = 2 | RECORD_GROUP | RECORD_GUARDED, .count = 1};
    struct command_record own = {.id = RECORD_OWN, .flags = RECORD_IN_GROUP};
    batch_append(batch, &group, NULL, NULL);
    batch_append(batch, &own, NULL, NULL);
}

Test(malformed, no_record_runs_behind_one_that_stops_the_node) {
    struct replica *replica = begin(1);
    struct batch *batch = replica_open_batch(replica);
    struct command_record incr = {
        .id = command_find(box.registry, BYTES("incr"))->id, .flags = 2, .count = 1};
    append_unguarded_group(batch);
    batch_append(batch, &incr, &BYTES("k"), NULL);
    replica_box_run(&box, SOON_US);
    cr_expect_eq(replica_statistics(replica)->commands_applied, 0);
    expect_outcome("malformed command", 0);
}

Test(malformed, a_guarded_transaction_needs_its_guard) {
    struct batch *batch = replica_open_batch(begin(1));
    append_unguarded_group(batch);
    struct bytes body = bytes_of(batch->image + ENTRY_HEADER_SIZE, batch->body_size);
    cr_expect_eq(batch_validate(body, batch->count, box.registry), ERROR_MALFORMED);
    expect_outcome("malformed command", 0);
}

Test(malformed, a_special_record_has_one_form) {
    static const struct {
        uint16_t id;
        bool in_group;
        uint32_t count;
        struct bytes argument;
    } cases[] = {
        {RECORD_GUARD, false, 1, BYTES(ZEROS_8)},
        {RECORD_GUARD, true, 1, BYTES(ZEROS_8)},
        {RECORD_OWN, false, 0},
        {RECORD_OWN, true, 1, BYTES("x")},
        {RECORD_CLIENT_GONE, true, 0},
        {RECORD_CLIENT_GONE, false, 1, BYTES("x")},
        {RECORD_TAKE, true, 0},
        {RECORD_TAKE, false, 1, BYTES("x")},
        {RECORD_LEDGER_END, true, 0},
        {RECORD_ALLOWANCE, false, 0},
        {RECORD_ALLOWANCE, true, 1, BYTES(ZEROS_8 ZEROS_8 "\0")},
        {RECORD_ALLOWANCE, false, 1, BYTES(ZEROS_8 ZEROS_8 "\0x")},
        {RECORD_ALLOWANCE, false, 1, BYTES(ZEROS_8)},
        {RECORD_ALLOWANCE, false, 1, BYTES(LARGEST_8 ZEROS_8 "\0")},
        {RECORD_ALLOWANCE, false, 1, BYTES(ZEROS_8 SMALLEST_8 "\0")},
        {RECORD_ALLOWANCE, false, 1, BYTES(ZEROS_8 LARGEST_8 "\0")},
        {RECORD_ALLOWANCE, false, 1, BYTES(ZEROS_8 ZEROS_8 "\3")},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        char bytes[64];
        struct command_record record = {.id = cases[i].id,
                                        .flags = cases[i].in_group ? RECORD_IN_GROUP : 0,
                                        .count = cases[i].count};
        command_record_write(bytes, &record, &cases[i].argument);
        cr_assert_eq(command_record_read(bytes_of(bytes, sizeof(bytes)), &record), ERROR_NONE);
        cr_expect_eq(command_record_validate(&record, NULL, cases[i].in_group), ERROR_MALFORMED,
                     "row %zu", i);
    }
}

Test(malformed, a_record_of_a_loan_or_a_ledger_has_one_form) {
    static const struct bytes arguments[] = {BYTES("short"), BYTES("")};
    static const struct command_record records[] = {
        {.id = RECORD_DECLINE, .flags = RECORD_GROUP},
        {.id = RECORD_LEDGER_END, .count = 2},
        {.id = RECORD_TAKE, .position = {.round = 1, .end = 1}},
        {.id = RECORD_ALLOWANCE, .position = {.round = 1, .end = 1}},
        {.id = RECORD_EXEC, .flags = RECORD_GROUP, .count = 1}, /* without its command */
    };
    for (size_t i = 0; i < COUNT_OF(records); i++) {
        struct batch *batch = batch_create_apart(0);
        batch_append(batch, &records[i], arguments, NULL);
        cr_expect_eq(batch_validate(batch_body(batch), 1, NULL), ERROR_MALFORMED, "row %zu", i);
        batch_destroy(batch);
    }
}

Test(malformed, a_record_whose_sizes_disagree_stops_the_node) {
    enum { RECORDS = 8, AT_ID = 4, AT_ARGUMENT_SIZE = COMMAND_RECORD_SIZE };
    static const struct {
        size_t at;
        uint32_t value;
    } cases[] = {
        {0, COMMAND_RECORD_SIZE - 1},
        {AT_ARGUMENT_SIZE, 2},
        {AT_ARGUMENT_SIZE, 0},
        {AT_ID, RECORD_EXEC | (uint32_t)RECORD_GROUP << 24},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct batch *batch = replica_open_batch(begin(1));
        struct command_record incr = {
            .id = command_find(box.registry, BYTES("incr"))->id, .flags = 2, .count = 1};
        for (uint32_t k = 0; k < RECORDS; k++)
            batch_append(batch, &incr, &BYTES("k"), NULL);
        char *last = batch->image + ENTRY_HEADER_SIZE + batch->body_size / RECORDS * (RECORDS - 1);
        store_u32(last + cases[i].at, cases[i].value);
        struct bytes body = bytes_of(batch->image + ENTRY_HEADER_SIZE, batch->body_size);
        cr_expect_eq(batch_validate(body, RECORDS, box.registry), ERROR_MALFORMED, "row %zu", i);
        expect_outcome("malformed command", i);
    }
}

Test(malformed, a_command_must_belong_where_its_record_is) {
    static const struct command container = {
        .id = 990, .name = "container", .arity = -2, .place = COMMAND_READ};
    static const struct command_family family = {&container, 1};
    static const struct {
        const char *name;
        bool is_marked, in_group;
        enum error error;
    } cases[] = {
        {"incr", true, true, ERROR_NONE},           {"incr", false, true, ERROR_MALFORMED},
        {"incr", true, false, ERROR_MALFORMED},     {"get", true, true, ERROR_NONE},
        {"get", false, false, ERROR_MALFORMED},     {"discard", true, true, ERROR_MALFORMED},
        {"container", true, true, ERROR_MALFORMED},
    };
    replica_box_init(&box, 1);
    command_registry_add(box.registry, &family);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct command_record record = {
            .id = command_find(box.registry, bytes_of_text(cases[i].name))->id,
            .flags = cases[i].is_marked ? 2 | RECORD_IN_GROUP : 2,
            .count = 1};
        cr_expect_eq(command_record_validate(&record, box.registry, cases[i].in_group),
                     cases[i].error, "row %zu", i);
    }
    replica_box_clear(&box);
}

Test(malformed, restrictions_share_a_field_with_the_number_of_arguments) {
    for (uint8_t restrictions = 0; restrictions < 4; restrictions++) {
        char bytes[64];
        struct command_record record = {.id = 1, .restrictions = restrictions, .count = 1};
        command_record_write(bytes, &record, &BYTES("first"));
        cr_assert_eq(command_record_read(bytes_of(bytes, sizeof(bytes)), &record), ERROR_NONE);
        cr_expect(record.restrictions == restrictions && record.count == 1);
        cr_expect(bytes_equal(command_record_first_argument(&record), BYTES("first")));
        bytes[22] = 1; /* 65,537 arguments */
        cr_expect_eq(command_record_read(bytes_of(bytes, sizeof(bytes)), &record), ERROR_MALFORMED);
    }
}

Test(malformed, only_a_command_or_a_transaction_can_be_skipped) {
    static const struct {
        struct command_record record;
        bool is_found;
    } cases[] = {
        {{.id = RECORD_ALLOWANCE}},
        {{.id = RECORD_CANCELLED}},
        {{.id = RECORD_CLIENT_GONE}},
        {{.id = RECORD_TAKE}},
        {{.id = RECORD_LEDGER_END}},
        {{.id = 1, .flags = RECORD_IN_GROUP}},
        {{.id = 1}, true},
    };
    struct batch *batch = batch_create(NULL, 0);
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        batch_append(batch, &cases[i].record, NULL, NULL);
    batch_seal(batch, 1, 1, REPLICA_ENTRY_BATCH, 0);
    struct command_record record;
    for (uint32_t i = 0; i < COUNT_OF(cases); i++)
        cr_expect_eq(batch_find_command(batch->image, i, &record), cases[i].is_found, "row %u", i);
    cr_expect_not(batch_find_command(batch->image, COUNT_OF(cases), &record));
    batch_destroy(batch);
}

Test(malformed, a_decision_has_a_kind_and_follows_its_command) {
    static const struct {
        struct bytes row;
        enum error error;
    } cases[] = {
        {BYTES(ONE_8 ZEROS_8 ZEROS_4 ZEROS_4 LARGEST_8), ERROR_MALFORMED},
        {BYTES(ONE_8 ZEROS_8 ZEROS_4 "\7\0\0\0" LARGEST_8), ERROR_MALFORMED},
        {BYTES(ONE_8 ZEROS_8 ZEROS_4 "\10\0\0\0" LARGEST_8), ERROR_MALFORMED},
        {BYTES(ONE_8 ZEROS_8 ZEROS_4 "\7\0\0\x7f" LARGEST_8), ERROR_MALFORMED},
        {BYTES(ONE_8 ZEROS_8 ZEROS_4 "\6\0\0\0" ZEROS_8), ERROR_NONE},
        {BYTES(ZEROS_8 ZEROS_8 ZEROS_4 "\1\0\0\0" LARGEST_8), ERROR_RANGE},
        {BYTES(ONE_8 ZEROS_8 ZEROS_4 "\1\0\0\0" ONE_8), ERROR_RANGE},
        {BYTES(ONE_8 ZEROS_8 ZEROS_4 "\1\0\0\0" LARGEST_8), ERROR_NONE},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct skip skip;
        cr_expect_eq(skip_read(cases[i].row, &skip), cases[i].error, "row %zu", i);
    }
}

/* --- packets ---------------------------------------------------------------------------------- */

static enum error give(struct replica *replica, enum packet_kind kind, struct bytes body) {
    struct chunk *chunk = chunk_create(1 + body.size);
    chunk->data[0] = (char)kind;
    memcpy(chunk->data + 1, body.data, body.size);
    chunk->used = 1 + body.size;
    uint32_t id = replica->config.raft.id;
    enum error error = replica_peer_packet(replica, id % 3 + 1, bytes_of(chunk->data, chunk->used),
                                           chunk, replica_box_moment(&box, id));
    chunk_release(chunk);
    return error;
}

Test(malformed, a_packet_is_refused) {
    static const struct {
        enum packet_kind kind;
        struct bytes body;
    } cases[] = {
        {PACKET_CLOCK, BYTES(ZEROS_8)},
        {PACKET_CLOCK, BYTES(LARGEST_8 ZEROS_8 "\0")},
        {PACKET_CLOCK, BYTES(ZEROS_8 LARGEST_8 "\0")},
        {PACKET_USES_ASK, BYTES("\xff")},
        {PACKET_USES, BYTES(ZEROS_4)},
        {PACKET_USAGE_POLL, BYTES(ZEROS_8 ZEROS_8)},
        {PACKET_USAGE_POLL, BYTES(ZEROS_8 ZEROS_8 "\0" ZEROS_4)},
        {PACKET_USAGE_POLL, BYTES(ZEROS_8 ZEROS_8 "\0" LARGEST_8)},
        {PACKET_USAGE_ANSWER, BYTES(ZEROS_8 ZEROS_8 ZEROS_8)},
        {PACKET_THROTTLE, BYTES(ZEROS_4)},
        {PACKET_UNSYNCED, BYTES("\0")},
        {PACKET_SETTLED, BYTES(ZEROS_8)},
        {PACKET_RELAYED, BYTES(ZEROS_8)},
        {PACKET_WITNESS, BYTES(ZEROS_4)},
        {PACKET_WITNESS, BYTES(LARGEST_8)},
        {PACKET_DATA_REPORT, BYTES(ZEROS_8)},
        {PACKET_DATA_REPORT, BYTES(ZEROS_8 ZEROS_8 ZEROS_8 "\0\xff\0\0")},
        {PACKET_CAPACITY, BYTES(ONE_8 LARGEST_8 LARGEST_8 LARGEST_8)},
        {PACKET_CAPACITY, BYTES(ONE_8 ONE_8 ZEROS_8 ZEROS_8 LARGEST_8)},
        {PACKET_FREE_MEMORY, BYTES(MEMORY_REPORT(ZEROS_8, ZEROS_8, ZEROS_8))},
        {PACKET_FREE_MEMORY, BYTES(MEMORY_REPORT(LARGEST_8, ZEROS_8, ZEROS_8))},
        {PACKET_FREE_MEMORY, BYTES(MEMORY_REPORT(ONE_8, SMALLEST_8, ZEROS_8))},
        {PACKET_FREE_MEMORY, BYTES(MEMORY_REPORT(ONE_8, ZEROS_8, LARGEST_8))},
        {PACKET_FREE_MEMORY, BYTES(MEMORY_REPORT(ONE_8, ZEROS_8, ZEROS_8) "\0" LARGEST_8)},
        {PACKET_OPERATION, BYTES(ZEROS_8 ZEROS_8 "\x11\0\0\0\1")},
        {PACKET_CHANGE, BYTES(ADD_MEMBER("\0\0", "h"))},
        {PACKET_CHANGE, BYTES(ADD_MEMBER("\1\0", "\0"))},
        {PACKET_SNAPSHOT_ASK, BYTES(ANY_FILE ONE_8 "\1\0\0\0")},
        {PACKET_SNAPSHOT_ASK, BYTES(ANY_FILE ZEROS_8 "\xff\xff\xff\xff")},
    };
    struct replica *leader = begin(3);
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        cr_expect_eq(give(leader, cases[i].kind, cases[i].body), ERROR_MALFORMED, "row %zu", i);
    expect_outcome(NULL, 0);
}

Test(malformed, a_group_that_is_not_a_shard_ignores_a_settled_packet) {
    struct replica *leader = begin(3);
    cr_expect_eq(give(leader, PACKET_SETTLED, BYTES(ONE_8 ZEROS_8)), ERROR_NONE);
    cr_expect_null(leader->shard_links);
    expect_outcome(NULL, 0);
}

Test(malformed, a_leader_that_contradicts_a_committed_entry_stops_the_node) {
    struct replica *replica = begin(3);
    uint32_t id = replica->config.raft.id;
    struct raft_message append = {.type = RAFT_APPEND,
                                  .from = id % 3 + 1,
                                  .to = id,
                                  .term = raft_term(replica->raft) + 1,
                                  .as.append = {.previous_index = raft_commit_index(replica->raft),
                                                .previous_term = raft_term(replica->raft)}};
    struct buffer body = {0};
    raft_message_encode(&append, &body);
    cr_expect_eq(give(replica, PACKET_RAFT, buffer_bytes(&body)), ERROR_NONE);
    cr_assert_not_null(replica_trouble(replica));
    cr_expect(strstr(replica_trouble(replica), "conflicts with the leader's") != NULL);
    buffer_clear(&body);
    replica_box_clear(&box);
}

Test(malformed, only_batches_of_a_known_version_can_be_forwarded) {
    static const struct entry_header headers[] = {
        {.type = ENTRY_NOOP},
        {.type = ENTRY_DATA, .flags = REPLICA_ENTRY_TICK},
        {.type = ENTRY_DATA, .flags = REPLICA_ENTRY_BATCH, .semantics = 2}};
    struct replica *leader = begin(3);
    for (size_t i = 0; i < COUNT_OF(headers); i++) {
        char body[PACKET_FORWARD_HEAD - 1 + ENTRY_HEADER_SIZE] = {0};
        struct entry_header header = headers[i];
        header.format = ENTRY_FORMAT;
        header.body_hash = hash_bytes(BYTES(""), 0);
        entry_header_write(body + PACKET_FORWARD_HEAD - 1, &header);
        cr_expect_eq(give(leader, PACKET_FORWARD, bytes_of(body, sizeof(body))),
                     header.semantics == 2 ? ERROR_VERSION : ERROR_MALFORMED);
    }
    expect_outcome(NULL, 0);
}

Test(malformed, the_reason_of_a_refused_change_must_fit) {
    enum { HEAD_SIZE = 10 };
    char body[HEAD_SIZE + REPLICA_REASON_SIZE] = {0};
    struct replica *leader = begin(3);
    cr_expect_eq(give(leader, PACKET_CHANGED, bytes_of(body, sizeof(body) - 1)), ERROR_NONE);
    cr_expect_eq(give(leader, PACKET_CHANGED, bytes_of(body, sizeof(body))), ERROR_MALFORMED);
    expect_outcome(NULL, 0);
}

Test(malformed, only_the_current_leader_can_report_a_full_disk) {
    uint32_t leader = begin(3)->config.raft.id, follower = leader % 3 + 1;
    struct replica *replica = box.replicas[follower];
    const struct {
        uint32_t from;
        uint64_t term;
        bool is_believed;
    } cases[] = {{follower % 3 + 1, replica->known_term, false},
                 {leader, replica->known_term - 1, false},
                 {leader, replica->known_term, true}};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        char body[9] = {[8] = 1};
        store_u64(body, cases[i].term);
        cr_expect_eq(replica_receive_full(replica, cases[i].from, bytes_of(body, sizeof(body))),
                     ERROR_NONE);
        cr_expect_eq(replica->disk_full->leader_refuses, cases[i].is_believed, "row %zu", i);
    }
    replica_box_clear(&box);
}

Test(malformed, a_node_that_awaits_the_first_data_checks_the_sender) {
    static const char notice = PACKET_UNSYNCED;
    static const struct {
        uint32_t from;
        struct bytes packet;
        enum error error;
    } cases[] = {{2, BYTES(""), ERROR_NONE},
                 {0, {&notice, 1}, ERROR_FOREIGN},
                 {RAFT_NODES_MAX + 1, {&notice, 1}, ERROR_FOREIGN}};
    replica_box_init(&box, 3);
    box.awaits_snapshot = true;
    replica_box_boot(&box, 1);
    replica_box_run(&box, SOON_US);
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        cr_expect_eq(replica_peer_packet(box.replicas[1], cases[i].from, cases[i].packet, NULL,
                                         replica_box_moment(&box, 1)),
                     cases[i].error, "row %zu", i);
    cr_expect_eq(replica_state(box.replicas[1]), REPLICA_RECOVERING);
    replica_box_clear(&box);
}

Test(malformed, a_halt_report_names_its_sender_and_a_known_kind) {
    enum { REPORT_SIZE = 94, KIND_AT = 4 + MEMBER_UUID_SIZE + 32 + SKIP_SIZE };
    struct replica *leader = begin(3);
    for (uint32_t is_own = 0; is_own <= 1; is_own++) {
        char body[REPORT_SIZE + 8] = {0};
        store_u32(body, is_own ? leader->config.raft.id % 3 + 1 : 0);
        store_u32(body + KIND_AT, HALT_KINDS);
        store_u64(body + REPORT_SIZE,
                  hash_bytes(bytes_of(body, REPORT_SIZE), replica_halt_key(leader)));
        cr_expect_eq(give(leader, PACKET_HALT, bytes_of(body, sizeof(body))),
                     is_own ? ERROR_MALFORMED : ERROR_FOREIGN);
    }
    expect_outcome(NULL, 0);
}

/* --- snapshots -------------------------------------------------------------------------------- */

Test(malformed, a_snapshot_must_match_its_header) {
    static const struct {
        char cluster[JOURNAL_ID_SIZE];
        const char *problem;
    } cases[] = {{"other", "it belongs to another cluster"},
                 {"cluster", "its state digest does not match its contents"}};
    struct snapshot_head head = {
        .position = {.index = 7, .term = 1}, .digest = 1, .cluster = "cluster"};
    members_of_voters(&head.members, (struct member_ids){(const uint32_t[]){1}, 1});
    struct storages *storages = storages_create(1);
    struct snapshot_writer *writer = snapshot_writer_create(
        storages, &head, &(struct snapshot_options){.redis_version = BYTES("7.0.15")});
    struct buffer file = {0};
    while (!snapshot_writer_next(writer, &file, 1000)) {
    }
    snapshot_writer_destroy(writer);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct snapshot_load load = {0};
        cr_expect_not(snapshot_load_is_complete(&load));
        snapshot_load_begin(&load, file.size, 1, cases[i].cluster);
        cr_expect_str_eq(snapshot_load_feed(&load, buffer_bytes(&file)), cases[i].problem);
        cr_expect_not(snapshot_load_is_complete(&load));
        storages_destroy(snapshot_load_end(&load));
    }
    buffer_clear(&file);
    storages_destroy(storages);
    snapshot_head_clear(&head);
}
