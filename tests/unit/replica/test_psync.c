/* The rules for Redis replicas: REPLCONF, the choice of partial or full sync, and the RDB head. */
#include <criterion/criterion.h>

#include "src/replica/psync/replconf.h"
#include "src/replica/psync/resync.h"
#include "storages/core/command/modules.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/snapshot/rdb_outline.h"
#include "storages/snapshot/rdb_write.h"
#include "tests/unit/fixtures/storages_fixture.h"

#define TIMES_8(text) text text text text text text text text
#define LONG_WORD TIMES_8(TIMES_8("word-"))

enum {
    WORDS_MAX = 12,
    FIELD_EXPIRY = 1 << EFFECTS_NEED_FIELD_EXPIRY,
    REDIS_8_STREAMS = 1 << EFFECTS_NEED_REDIS_8_STREAMS,
    VALKEY_LIBRARY = 1 << EFFECTS_NEED_VALKEY_LIBRARY,
    MODULES = 1 << EFFECTS_NEED_JSON | 1 << EFFECTS_NEED_BLOOM,
    EVERYTHING = (1 << EFFECTS_NEEDS) - 1,
};

static enum replconf_result parse(struct replconf *replconf, const char *line, uint64_t *offset) {
    struct bytes args[WORDS_MAX];
    uint32_t count = 0;
    for (const char *at = line; *at != '\0'; count++) {
        args[count] = bytes_of(at, strcspn(at, " "));
        at += args[count].size + (at[args[count].size] == ' ');
    }
    struct reply reply = {.protocol = 2};
    return replconf_parse(replconf, args, count, offset, &reply);
}

Test(psync, handshakes_tell_what_a_replica_supports) {
    static const struct {
        const char *server, *line;
        unsigned supported;
    } cases[] = {
        {"redis-cli", "capa eof rdb-only 1", EVERYTHING},
        {"RedisShake", "listening-port 0", EVERYTHING},
        {"RedisShake with try_diskless", "listening-port 0 CAPA EOF", EVERYTHING},
        {"Redis 7", "listening-port 1 capa eof capa psync2", 0},
        {"Redis 8", "listening-port 1 capa eof capa psync2 capa rdb-channel-repl",
         FIELD_EXPIRY | REDIS_8_STREAMS | 1U << EFFECTS_NEED_VECTOR_SETS},
        {"Hamok", "listening-port 1 capa psync2 capa hamok-json-bloom version 9.0.0",
         FIELD_EXPIRY | VALKEY_LIBRARY | MODULES},
        {"Hamok with search",
         "listening-port 1 capa psync2 capa hamok-json-bloom capa hamok-search",
         MODULES | 1U << EFFECTS_NEED_SEARCH},
        {"Hamok with time series", "listening-port 1 capa psync2 capa hamok-timeseries",
         1U << EFFECTS_NEED_TIME_SERIES},
        {"Hamok with vector sets", "listening-port 1 capa psync2 capa hamok-vectorset",
         1U << EFFECTS_NEED_VECTOR_SETS | 1U << EFFECTS_NEED_OWN_FORM},
        {"Valkey 9 without a port", "capa eof version 9.1.0", FIELD_EXPIRY | VALKEY_LIBRARY},
        {"Valkey 8", "listening-port 1 capa eof version 8.1.0", VALKEY_LIBRARY},
        {"Valkey 9", "listening-port 1 capa eof version 9.1.0", FIELD_EXPIRY | VALKEY_LIBRARY},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct replconf replconf = {0};
        uint64_t offset;
        cr_expect_eq(parse(&replconf, cases[i].line, &offset), REPLCONF_STORED);
        cr_expect_eq(replconf_supported_needs(&replconf), cases[i].supported, "%s",
                     cases[i].server);
    }
}

Test(psync, an_invalid_replconf_changes_nothing) {
    static const char *const lines[] = {
        "listening-port 1 capa",
        "listening-port 1 unknown 1",
        "listening-port 65536",
        "listening-port -1",
        "listening-port 1 ip-address a,b",
        "listening-port 1 ip-address a\r\nb",
        "listening-port 1 rdb-only 2",
        "listening-port 1 rdb-filter-only keys",
        "listening-port 1 hamok-check nonsense",
        "listening-port 1 version nine",
        "listening-port 1 version nine.0",
        "listening-port 1 version 256.0",
        "listening-port 1 version  capa eof",
        "listening-port one",
        "listening-port 1 ip-address a=b",
        "listening-port 1 ip-address a\x7f",
        "listening-port 1 ip-address " LONG_WORD,
        "listening-port 1 version " LONG_WORD,
    };
    for (size_t i = 0; i < COUNT_OF(lines); i++) {
        struct replconf replconf = {0};
        uint64_t offset;
        cr_expect_eq(parse(&replconf, lines[i], &offset), REPLCONF_INVALID, "%s", lines[i]);
        cr_expect_not(replconf.has_port, "%s", lines[i]);
    }
}

Test(psync, an_empty_value_is_allowed_for_host_and_filter) {
    struct replconf replconf = {.host = "old"};
    uint64_t offset;
    cr_expect_eq(parse(&replconf, "ip-address  rdb-filter-only  capa eof", &offset),
                 REPLCONF_STORED);
    cr_expect_str_empty(replconf.host);
    cr_expect_eq(replconf.filter, FILTER_EMPTY);
}

Test(psync, a_check_names_its_modules_and_asks_for_no_stream) {
    struct replconf replconf = {0};
    uint64_t offset;
    cr_expect_eq(parse(&replconf, "hamok-check search", &offset), REPLCONF_STORED);
    cr_expect(replconf.is_check && replconf.is_rdb_only);
    cr_expect_eq(replconf.checked_modules, MODULE_SEARCH);
}

Test(psync, a_file_with_field_expiry_needs_a_replica_that_supports_it) {
    cr_expect_null(resync_unsupported_file(RDB_VERSION, 0));
    cr_expect_null(resync_unsupported_file(RDB_VERSION_FIELD_EXPIRY, FIELD_EXPIRY));
    cr_expect_not_null(resync_unsupported_file(RDB_VERSION_FIELD_EXPIRY, VALKEY_LIBRARY));
}

Test(psync, an_ack_has_an_offset) {
    struct replconf replconf = {0};
    uint64_t offset = 0;
    cr_expect_eq(parse(&replconf, "ACK 17 FACK 3", &offset), REPLCONF_ACK);
    cr_expect_eq(offset, 17);
    cr_expect_eq(parse(&replconf, "ACK x", &offset), REPLCONF_IGNORED);
    cr_expect_eq(parse(&replconf, "GETACK *", &offset), REPLCONF_IGNORED);
}

static bool continues(struct storages *storages, const char *id, uint64_t offset,
                      unsigned supported) {
    struct resync_request request = resync_request_of(bytes_of_text(id), (int64_t)offset + 1);
    return resync_can_continue(storages, &request, supported);
}

Test(psync, a_replica_continues_only_at_a_position_that_it_can_follow_from) {
    struct fixture *fixture = fixture_create();
    struct storages *storages = fixture_leader(fixture);
    const struct effects_state *state = storages_effects_state(storages);
    fixture_run(fixture, "HSET h f v");
    uint64_t before = state->offset;
    cr_expect(continues(storages, state->id, before, 0));
    cr_expect_not(continues(storages, state->id, before + 1, 0));
    cr_expect_not(continues(storages, "?", before, 0));
    cr_expect_not(continues(storages, "0123456789012345678901234567890123456789", before, 0));

    fixture_run(fixture, "%level 10");
    fixture_run(fixture, "HPEXPIRE h 100000 FIELDS 1 f");
    cr_expect_not(continues(storages, state->id, before, 0));
    cr_expect(continues(storages, state->id, before, FIELD_EXPIRY));
    cr_expect(continues(storages, state->id, state->offset, 0));
    fixture_destroy(fixture);
}

Test(psync, a_stream_that_is_off_is_neither_continued_nor_renewed) {
    struct storages *storages = storages_create(1);
    cr_expect_not(continues(storages, "0123456789012345678901234567890123456789", UINT64_MAX, 0));
    cr_expect_not(resync_needs_renewal(storages_effects_state(storages), 1, 1, 0));
    storages_destroy(storages);
}

Test(psync, the_stream_is_renewed_before_its_ttl_is_touched) {
    static const int64_t ttls_s[] = {1, 3600, INT64_MAX};
    for (size_t i = 0; i < COUNT_OF(ttls_s); i++) {
        struct effects_timing timing = resync_timing(ttls_s[i], 10);
        struct effects_state state = {
            .is_on = true, .until_ms = timing.ttl_ms, .ping_ms = timing.ping_ms};
        cr_expect_not(resync_needs_renewal(&state, ttls_s[i], 10, 400));
        cr_expect(resync_needs_renewal(&state, ttls_s[i], 10, 61 * 1000));
        cr_expect(resync_needs_renewal(&state, ttls_s[i], 9, 0), "a shorter PING period");
        cr_expect(resync_needs_renewal(&state, 0, 10, 0), "no TTL at all");
    }
}

static struct rdb_outline outline_of(struct bytes file, size_t piece_size) {
    struct rdb_outline_reader reader = {0};
    enum rdb_progress progress = RDB_NEED_MORE;
    while (progress == RDB_NEED_MORE)
        progress = rdb_outline_feed(&reader, bytes_slice(file, reader.offset, piece_size));
    cr_assert_eq(progress, RDB_DONE);
    rdb_outline_reader_clear(&reader);
    return reader.outline;
}

Test(psync, the_outline_of_a_snapshot_is_found_in_pieces_of_any_size) {
    struct fixture *fixture = fixture_create();
    struct storages *storages = fixture_leader(fixture);
    fixture_run(fixture, "SET key value");
    struct rdb_pair pair = {BYTES("long"),
                            BYTES("aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa")};
    struct rdb_writer *writer = rdb_writer_create(
        storages, &(struct rdb_write_options){.compress = true, .pairs = &pair, .pair_count = 1});
    struct buffer file = {0};
    cr_assert(rdb_writer_next(writer, &file, SIZE_MAX));
    for (size_t size = 2 * RDB_HEADER_SIZE; size < 100; size++) {
        struct rdb_outline outline = outline_of(buffer_bytes(&file), size);
        cr_expect_eq(outline.version, RDB_VERSION);
        cr_expect_eq((uint8_t)file.data[outline.head_size], RDB_SELECT);
        cr_expect_str_eq(outline.effects.id, storages_effects_state(storages)->id);
        cr_expect_eq(outline.effects.offset, storages_effects_state(storages)->offset);
    }
    rdb_writer_destroy(writer);
    buffer_clear(&file);
    fixture_destroy(fixture);
}
