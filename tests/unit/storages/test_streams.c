/* Streams: the commands, against what redis-server 7.0.15 answers; and the structures below them.
 */
#include <criterion/criterion.h>

#include "base/random.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/rdb/rdb_codec.h"
#include "storages/stream/stream.h"
#include "storages/stream/stream_groups.h"
#include "tests/unit/fixtures/storages_fixture.h"

Test(streams, entries_come_and_go) {
    static const struct fixture_case cases[] = {
        {"XADD s 1-1 a 1 b two", "\"1-1\""},
        {"XADD s 1-1 a 1",
         "-ERR The ID specified in XADD is equal or smaller than the target stream top item"},
        {"XADD s 1-* a 2", "\"1-2\""},
        {"XADD s * a 3", "\"1000-0\""}, /* it is 1000 */
        {"XADD s * a 4", "\"1000-1\""},
        {"XLEN s", ":4"},
        {"XRANGE s - + COUNT 2",
         "[[\"1-1\", [\"a\", \"1\", \"b\", \"two\"]], [\"1-2\", [\"a\", \"2\"]]]"},
        {"XREVRANGE s + (1-2", "[[\"1000-1\", [\"a\", \"4\"]], [\"1000-0\", [\"a\", \"3\"]]]"},
        {"XDEL s 1-2 9-9 1000-0", ":2"},
        {"XRANGE s - +",
         "[[\"1-1\", [\"a\", \"1\", \"b\", \"two\"]], [\"1000-1\", [\"a\", \"4\"]]]"},
        {"TYPE s", "+stream"},
        {"OBJECT ENCODING s", "\"stream\""},
        {"XTRIM s MAXLEN 1", ":1"},
        {"XDEL s 1000-1", ":1"},
        {"EXISTS s", ":1"},
        {"XADD s 5 a 1",
         "-ERR The ID specified in XADD is equal or smaller than the target stream top item"},
        {"XADD t NOMKSTREAM * a 1", "nil"},
    };
    RUN_CASES(cases);
}

/* XSETID may lead back behind an entry that was deleted. */
Test(streams, ids_of_deleted_entries_may_come_again) {
    static const struct fixture_case cases[] = {
        {"XADD s 1-0 a 1", "\"1-0\""},
        {"XADD s 9-0 a 9", "\"9-0\""},
        {"XDEL s 9-0", ":1"},
        {"XSETID s 3-0", "+OK"},
        {"XADD s 4-0 a 4", "\"4-0\""},
        {"XADD s 9-0 a 99", "\"9-0\""},
        {"XRANGE s 4 +", "[[\"4-0\", [\"a\", \"4\"]], [\"9-0\", [\"a\", \"99\"]]]"},
        {"XREVRANGE s 4 -", "[[\"4-0\", [\"a\", \"4\"]], [\"1-0\", [\"a\", \"1\"]]]"},
        {"COPY s t", ":1"},
        {"XDEL s 4-0 9-0", ":2"},
        {"XLEN s", ":1"},
        {"XTRIM t MINID 5", ":1"}, /* it ends at the deleted 9-0, as in Redis */
        {"XRANGE t - +", "[[\"4-0\", [\"a\", \"4\"]], [\"9-0\", [\"a\", \"99\"]]]"},
    };
    RUN_CASES(cases);
}

Test(streams, a_group_hands_out_each_entry_once) {
    static const struct fixture_case cases[] = {
        {"XADD s 1-1 a 1", "\"1-1\""},
        {"XADD s 2-1 a 2", "\"2-1\""},
        {"XGROUP CREATE s g 0", "+OK"},
        {"XREADGROUP GROUP g one COUNT 1 STREAMS s >", "[[\"s\", [[\"1-1\", [\"a\", \"1\"]]]]]"},
        {"XREADGROUP GROUP g two STREAMS s >", "[[\"s\", [[\"2-1\", [\"a\", \"2\"]]]]]"},
        {"XREADGROUP GROUP g two STREAMS s >", "nil*"},
        {"XREADGROUP GROUP g two STREAMS s 0", "[[\"s\", [[\"2-1\", [\"a\", \"2\"]]]]]"},
        {"XPENDING s g", "[:2, \"1-1\", \"2-1\", [[\"one\", \"1\"], [\"two\", \"1\"]]]"},
        {"XACK s g 1-1 1-1", ":1"},
        {"%now 1500", "+"},
        {"XPENDING s g - + 5", "[[\"2-1\", \"two\", :500, :2]]"},
        {"XCLAIM s g one 501 2-1", "[]"},
        {"XCLAIM s g one 500 2-1 JUSTID", "[\"2-1\"]"},
        {"XDEL s 2-1", ":1"},
        {"XAUTOCLAIM s g two 0 0", "[\"0-0\", [], [\"2-1\"]]"},
        {"XPENDING s g", "[:0, nil, nil, nil*]"},
    };
    RUN_CASES(cases);
}

/* What redis-server 7.0.15 does at the edges. */
Test(streams, groups_at_their_edges) {
    static const struct fixture_case cases[] = {
        {"XADD s 1-1 a 1", "\"1-1\""},
        {"XADD s 2-1 a 2", "\"2-1\""},
        {"XGROUP CREATE s g -", "-ERR Invalid stream ID specified as stream command argument"},
        {"XGROUP CREATE s g 0", "+OK"},
        /* The highest ID is the same as ">". */
        {"XREADGROUP GROUP g one COUNT 1 STREAMS s 18446744073709551615-18446744073709551615",
         "[[\"s\", [[\"1-1\", [\"a\", \"1\"]]]]]"},
        {"XGROUP SETID s g +", "+OK"},
        {"XREADGROUP GROUP g one STREAMS s >", "nil*"},
        {"XGROUP SETID s g -", "+OK"},
        /* A count that was set to 0 goes on from there. */
        {"XCLAIM s g one 0 1-1 RETRYCOUNT 0 JUSTID", "[\"1-1\"]"},
        {"XCLAIM s g one 0 1-1 JUSTID", "[\"1-1\"]"},
        {"XPENDING s g - + 5", "[[\"1-1\", \"one\", :0, :0]]"},
        {"XCLAIM s g one 0 1-1", "[[\"1-1\", [\"a\", \"1\"]]]"},
        {"XPENDING s g - + 5", "[[\"1-1\", \"one\", :0, :1]]"},
        {"XCLAIM s g one 0 2-1 FORCE JUSTID", "[\"2-1\"]"},
        {"XPENDING s g 2 + 5", "[[\"2-1\", \"one\", :0, :1]]"},
    };
    RUN_CASES(cases);
}

Test(streams, who_reads_may_wait) {
    static const struct fixture_case cases[] = {
        {"XADD s 1-1 a 1", "\"1-1\""},
        {"XREAD BLOCK 0 STREAMS t s 0 $", "(waits)"},
        {"%client 12", "+"},
        {"XREAD BLOCK 100 STREAMS s 1-1", "(waits)"},
        {"%client 13", "+"},
        {"XADD s 2-1 a 2", "\"2-1\" 11<[[\"s\", [[\"2-1\", [\"a\", \"2\"]]]]]"
                           " 12<[[\"s\", [[\"2-1\", [\"a\", \"2\"]]]]]"},
    };
    RUN_CASES(cases);
}

/* What clients may set to any number goes round, as in Redis. */
Test(streams, counts_go_round) {
    static const struct fixture_case cases[] = {
        {"XADD s 1-1 a 1", "\"1-1\""},
        {"XADD s 2-1 a 1", "\"2-1\""},
        {"XGROUP CREATE s g 0 ENTRIESREAD 9223372036854775807", "+OK"},
        {"XREADGROUP GROUP g me COUNT 1 STREAMS s >", "[[\"s\", [[\"1-1\", [\"a\", \"1\"]]]]]"},
        {"XINFO GROUPS s",
         "[[\"name\", \"g\", \"consumers\", :1, \"pending\", :1, \"last-delivered-id\", \"1-1\", "
         "\"entries-read\", :-9223372036854775808, \"lag\", :-9223372036854775806]]"},
        {"XSETID s 9-1 ENTRIESADDED 9223372036854775807", "+OK"},
        {"XADD s 10-1 a 1", "\"10-1\""},
        {"XINFO GROUPS s",
         "[[\"name\", \"g\", \"consumers\", :1, \"pending\", :1, \"last-delivered-id\", \"1-1\", "
         "\"entries-read\", :-9223372036854775808, \"lag\", :0]]"},
        {"XGROUP SETID s g 1-1 ENTRIESREAD 0", "+OK"},
        {"XINFO GROUPS s",
         "[[\"name\", \"g\", \"consumers\", :1, \"pending\", :1, \"last-delivered-id\", \"1-1\", "
         "\"entries-read\", :0, \"lag\", :-9223372036854775808]]"},
    };
    RUN_CASES(cases);
}

Test(streams, consumers_that_wait_are_served_in_turn) {
    static const struct fixture_case cases[] = {
        {"XGROUP CREATE s g $ MKSTREAM", "+OK"},
        {"XREADGROUP GROUP g one BLOCK 0 STREAMS s >", "(waits)"},
        {"%client 12", "+"},
        {"XREADGROUP GROUP g two BLOCK 0 STREAMS s >", "(waits)"},
        {"%client 13", "+"},
        {"XADD s 2-1 a 2", "\"2-1\" 11<[[\"s\", [[\"2-1\", [\"a\", \"2\"]]]]]"},
        {"DEL s", ":1 12<-UNBLOCKED the stream key no longer exists"},
        {"XGROUP CREATE s g $ MKSTREAM", "+OK"},
        {"%client 12", "+"},
        {"XREADGROUP GROUP g two BLOCK 0 STREAMS s >", "(waits)"},
        {"%client 13", "+"},
        {"XGROUP DESTROY s g",
         ":1 12<-NOGROUP the consumer group this client was blocked on no longer exists"},
    };
    RUN_CASES(cases);
}

Test(streams, a_consumer_blocked_on_two_streams_is_served_from_one) {
    static const struct fixture_case cases[] = {
        {"XGROUP CREATE s g $ MKSTREAM", "+OK"},
        {"XGROUP CREATE t g $ MKSTREAM", "+OK"},
        {"XREADGROUP GROUP g one BLOCK 0 STREAMS s t > >", "(waits)"},
        {"%client 12", "+"},
        {"XADD t 1-1 a 1", "\"1-1\" 11<[[\"t\", [[\"1-1\", [\"a\", \"1\"]]]]]"},
    };
    RUN_CASES(cases);
}

/* Of redis-server 7.0.15: five entries, the second deleted, two groups, two consumers. */
static const unsigned char redis_stream[] = {
    0x13, 0x01, 0x10, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x01, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x00, 0x01, 0xc3, 0x40, 0x52, 0x40, 0x7e, 0x07, 0x7e, 0x00, 0x00, 0x00, 0x22, 0x00, 0x04,
    0x01, 0x40, 0x00, 0x07, 0x81, 0x66, 0x02, 0x00, 0x01, 0x02, 0x01, 0x00, 0x20, 0x01, 0x06, 0x82,
    0x76, 0x31, 0x03, 0x04, 0x01, 0x03, 0x20, 0x15, 0x40, 0x0b, 0x00, 0x32, 0x20, 0x0b, 0x00, 0x02,
    0x20, 0x01, 0x40, 0x0b, 0x00, 0x33, 0x60, 0x0b, 0x00, 0x03, 0x60, 0x0b, 0x00, 0x34, 0x20, 0x0b,
    0x01, 0x00, 0x01, 0x40, 0x03, 0x0b, 0x02, 0x01, 0x81, 0x67, 0x02, 0x2a, 0x01, 0x81, 0x68, 0x02,
    0xa8, 0x78, 0xe0, 0x1e, 0x00, 0x03, 0x29, 0x08, 0x01, 0xff, 0x04, 0x05, 0x01, 0x01, 0x01, 0x02,
    0x01, 0x05, 0x02, 0x01, 0x67, 0x03, 0x01, 0x03, 0x03, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x01, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x01, 0x47, 0xf8, 0x94, 0xa5, 0xa2, 0x01, 0x00,
    0x00, 0x01, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x02, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x01, 0x47, 0xf8, 0x94, 0xa5, 0xa2, 0x01, 0x00, 0x00, 0x01, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x00, 0x03, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x01, 0x4a, 0xf8, 0x94, 0xa5, 0xa2,
    0x01, 0x00, 0x00, 0x01, 0x02, 0x03, 0x6f, 0x6e, 0x65, 0x47, 0xf8, 0x94, 0xa5, 0xa2, 0x01, 0x00,
    0x00, 0x02, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x01, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x01, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x02, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x01, 0x03, 0x74, 0x77, 0x6f, 0x4a, 0xf8, 0x94, 0xa5, 0xa2, 0x01, 0x00, 0x00, 0x01, 0x00,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x03, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x01, 0x01,
    0x68, 0x05, 0x01, 0x81, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x00, 0x00,
};

Test(streams, a_stream_of_redis_is_read) {
    struct storages *storages = storages_create(1);
    struct bytes value = bytes_of(redis_stream, sizeof(redis_stream));
    struct item *item = rdb_read_value(storages, BYTES("k"), value);
    cr_assert_not_null(item);
    const struct stream *stream = item_value(item);
    stream_check(stream);
    cr_expect_eq(stream->length, 4);
    cr_expect_eq(stream->entries_added, 5);
    cr_expect_eq(stream->groups->count, 2);
    cr_expect_eq(stream->groups->at[0]->pending.size, 3);
    struct buffer dump = {0};
    rdb_write_value(storages, item, &dump);
    struct item *again = rdb_read_value(storages, BYTES("k"), buffer_bytes(&dump));
    cr_assert_not_null(again);
    cr_expect_eq(keyspace_item_digest(storages, again), keyspace_item_digest(storages, item));
    buffer_clear(&dump);
    keyspace_release(storages, again);
    keyspace_release(storages, item);
    storages_destroy(storages);
}

Test(streams, no_cut_or_changed_stream_does_harm) {
    struct storages *storages = storages_create(1);
    for (size_t size = 0; size < sizeof(redis_stream); size++)
        cr_expect_null(rdb_read_value(storages, BYTES("k"), bytes_of(redis_stream, size)));
    char changed[sizeof(redis_stream)];
    for (size_t at = 0; at < sizeof(redis_stream); at++) {
        for (unsigned bit = 0; bit < 8; bit++) {
            memcpy(changed, redis_stream, sizeof(redis_stream));
            changed[at] = (char)(changed[at] ^ 1 << bit);
            struct item *item =
                rdb_read_value(storages, BYTES("k"), bytes_of(changed, sizeof(changed)));
            if (item == NULL) continue;
            if (item_type(item) == ITEM_STREAM) stream_check(item_value(item));
            keyspace_release(storages, item);
        }
    }
    storages_destroy(storages);
}

static uint8_t id_byte(struct stream_id id, unsigned at) {
    return (uint8_t)((at < 8 ? id.ms : id.sequence) >> (56 - at % 8 * 8));
}

/* The nodes of a radix tree of sorted IDs that share `depth` bytes. */
static uint64_t count_radix_nodes(const struct stream_id *ids, size_t count, unsigned depth) {
    unsigned branch = depth;
    while (branch < 16 && id_byte(ids[0], branch) == id_byte(ids[count - 1], branch))
        branch++;
    uint64_t nodes = 1 + (branch > depth);
    for (size_t first = 0, end = 0; branch < 16 && first < count; first = end) {
        while (end < count && id_byte(ids[end], branch) == id_byte(ids[first], branch))
            end++;
        nodes += count_radix_nodes(ids + first, end - first, branch + 1);
    }
    return nodes;
}

Test(streams, radix_nodes_follow_added_and_removed_blocks) {
    enum { ENTRIES = 150 };
    const struct stream_limits limits = {.block_entries = 1};
    const struct bytes pair[] = {BYTES("f"), BYTES("v")};
    struct random random;
    random_init(&random, 1);
    for (unsigned round = 0; round < 40; round++) {
        struct stream *stream = stream_create();
        struct stream_id ids[ENTRIES], id = {0, 0};
        size_t count = 0;
        for (unsigned step = 0; step < ENTRIES || count > 0; step++) {
            if (step < ENTRIES && (count == 0 || random_below(&random, 4) != 0)) {
                uint64_t *part = random_below(&random, 3) == 0 ? &id.ms : &id.sequence;
                if (part == &id.ms) id.sequence = 0;
                *part += UINT64_C(1) << 8 * random_below(&random, 1 + round % 8);
                stream_add(stream, id, pair, 1, &limits);
                ids[count++] = id;
            } else {
                size_t at = random_below(&random, count--);
                cr_assert(stream_delete(stream, ids[at]));
                memmove(ids + at, ids + at + 1, (count - at) * sizeof(*ids));
            }
            cr_assert_eq(stream->radix_nodes, count == 0 ? 0 : count_radix_nodes(ids, count, 0),
                         "round %u, step %u", round, step);
        }
        stream_destroy(stream);
    }
}

/* --- the tree ------------------------------------------------------------------------------------
 */

enum { IDS = 5000 };

/* Against a table of flags: which of the IDs are there. */
static void check_tree(const struct id_tree *tree, const bool *is_there, uint32_t probe) {
    struct stream_id id = {probe / 10, probe % 10};
    uint32_t above = probe, below = probe;
    while (above < IDS && !is_there[above])
        above++;
    while (below > 0 && !is_there[below])
        below--;
    const struct stream_id *next = id_cursor_record(id_tree_seek(tree, id));
    const struct stream_id *previous = id_cursor_record(id_tree_seek_back(tree, id));
    cr_assert_eq(next == NULL, above == IDS);
    if (next != NULL) cr_assert_eq(next->ms * 10 + next->sequence, above);
    cr_assert_eq(previous == NULL, !is_there[below]);
    if (previous != NULL) cr_assert_eq(previous->ms * 10 + previous->sequence, below);
    cr_assert_eq(id_tree_find(tree, id) != NULL, is_there[probe]);
}

Test(streams, a_tree_keeps_ids_in_order) {
    static const uint32_t record_sizes[] = {16, 24, 32, 40};
    for (uint32_t round = 0; round < 8; round++) {
        bool is_there[IDS] = {0};
        struct random random;
        random_init(&random, round);
        struct id_tree tree = id_tree_of(record_sizes[round % COUNT_OF(record_sizes)]);
        for (uint32_t step = 0; step < 4 * IDS; step++) {
            /* First most are added, mostly upwards; then most are removed. */
            uint32_t at = (uint32_t)random_below(&random, IDS);
            bool adds = random_below(&random, 10) < (step < 2 * IDS ? 8 : 2);
            if (round % 2 == 0 && step < IDS) at = step;
            struct stream_id id = {at / 10, at % 10};
            if (adds && !is_there[at])
                (void)id_tree_add(&tree, id);
            else if (!adds)
                cr_assert_eq(id_tree_remove(&tree, id), is_there[at]);
            is_there[at] = adds;
            if (step % 16 == 0) check_tree(&tree, is_there, (uint32_t)random_below(&random, IDS));
            if (step % 1024 == 0) id_tree_check(&tree);
        }
        id_tree_check(&tree);
        uint64_t budget = 100;
        if (tree.size > 200) cr_assert_not(id_tree_clear_some(&tree, &budget));
        id_tree_check(&tree);
        id_tree_clear(&tree);
        cr_assert_eq(tree.size, 0);
    }
}
