/* fuzz_source.c: everything that a source sends, through the link and the log into the apply.
 *
 * The first byte chooses how much of a valid handshake precedes the input, how the input is divided
 * and whether REPLICAOF NO ONE comes in the middle. The node must not fail, and must reach the same
 * data again when it replays its log. */
#include "tests/unit/fixtures/source_box.h"

#define FULL_RESYNC SOURCE_BOX_GREETING "+FULLRESYNC " SOURCE_BOX_ID " 100\r\n"

enum { INPUT_MAX = 4096, STRING_MAX = 1 << 20 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static uint64_t keys_of(const struct source_box *box) {
    struct storages *storages = replica_storages(box->replicas.replicas[1]);
    uint64_t keys = 0;
    CHECK(replica_trouble(box->replicas.replicas[1]) == NULL);
    storages_check(storages);
    for (unsigned db = 0; db < storages_database_count(storages); db++)
        keys += storages_db_size(storages, (uint8_t)db);
    return keys;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    static const struct bytes prefixes[] = {
        BYTES(""), BYTES(FULL_RESYNC), BYTES(FULL_RESYNC "$18\r\n" SOURCE_BOX_EMPTY_RDB),
        BYTES(FULL_RESYNC "$18\r\n" SOURCE_BOX_EMPTY_RDB), /* the input is for the probe */
    };
    if (size == 0) return 0;
    struct bytes input = bytes_slice(bytes_of(data, size), 1, INPUT_MAX);
    unsigned start = data[0] & 3;
    size_t part_size = (size_t)INPUT_MAX >> (data[0] >> 2 & 3) * 2;
    struct source_box box;
    source_box_begin(&box);
    (void)source_box_ask(&box, "RAFT SET proto-max-bulk-len 1048576\r\nRAFT REPLICAOF redis 1");
    CHECK(storages_settings(replica_storages(box.replicas.replicas[1]))->proto_max_bulk_len ==
          STRING_MAX);
    source_box_receive(&box, SOURCE_REPLICATION, prefixes[start]);
    for (size_t at = 0; at < input.size; at += part_size) {
        source_box_receive(&box, start == 3 ? SOURCE_PROBE : SOURCE_REPLICATION,
                           bytes_slice(input, at, part_size));
        if (at == 0 && (data[0] & 16) != 0) (void)source_box_ask(&box, "RAFT REPLICAOF NO ONE");
    }
    struct source_state before = *source_box_state(&box);
    uint64_t keys = keys_of(&box);
    source_box_restart(&box);
    if (before.phase == SOURCE_STREAMING || before.phase == SOURCE_STOPPED)
        CHECK(source_box_state(&box)->offset == before.offset && keys_of(&box) == keys);
    else
        (void)keys_of(&box);
    source_box_clear(&box);
    return 0;
}
