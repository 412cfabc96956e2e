/* A snapshot that is transcoded for a replica holds the same data, however it is split into pieces.
 */
#include <criterion/criterion.h>

#include "storages/core/effects/effects_state.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/core/scripts/libraries.h"
#include "storages/snapshot/rdb_outline.h"
#include "storages/snapshot/rdb_read.h"
#include "storages/snapshot/rdb_transcode.h"
#include "storages/snapshot/rdb_write.h"
#include "tests/unit/fixtures/storages_fixture.h"

struct files {
    struct bytes input;
    size_t piece_size, largest_write;
    struct buffer output;
    const struct rdb_linking *linking; /* NULL: for Valkey */
    bool refuses_after_link;           /* the reader is gone once the linking has begun */
};

static bool read_piece(void *context, struct bytes *piece) {
    struct files *files = context;
    *piece = bytes_slice(files->input, 0, files->piece_size);
    files->input = bytes_slice(files->input, piece->size, SIZE_MAX);
    return piece->size > 0;
}

static bool write_piece(void *context, struct bytes piece) {
    struct files *files = context;
    if (piece.size > files->largest_write) files->largest_write = piece.size;
    buffer_append_bytes(&files->output, piece);
    return !files->refuses_after_link ||
           memmem(piece.data, piece.size, "hamok-linking", 13) == NULL;
}

static enum error transcode(struct files *files) {
    struct rdb_pipe pipe = {read_piece, write_piece, files};
    struct rdb_outline outline = {.version = RDB_VERSION_FIELD_EXPIRY};
    if (files->linking == NULL) return rdb_transcode_for_valkey(&pipe, &outline.effects);
    struct rdb_linking linking = *files->linking;
    linking.storages = storages_create(1);
    enum error error = rdb_transcode_for_redis(&pipe, &outline, &linking);
    storages_destroy(linking.storages);
    return error;
}

/* Every type and encoding that a snapshot can have, with `elements` in the large values. */
static struct buffer snapshot(int elements) {
    static const char *const lines[] = {
        "set byte 1",
        "set short 1000 pxat 4102444800000",
        "set long 100000",
        "setrange compressed 20000 x",
        "sadd integers 1 2 3",
        "hset packed f v",
        "zadd packed-scores 1 m",
        "hset expiring a 1 b 2 c 3",
        "hpexpireat expiring 4102444800000 fields 1 b",
        "hpexpireat expiring 4102444899999 fields 1 c",
        "xgroup create stream group 0",
        "xreadgroup group group consumer count 3 streams stream >",
        "hpexpireat hash 4102444800000 fields 1 f1",
        "cms.initbydim sketch 2 2",
        "vadd reduced reduce 2 values 3 1 2 3 a setattr {}",
        "pexpireat reduced 4102444800000",
    };
    static const char *const adds[] = {"rpush list %d-%070d",
                                       "sadd set %d-%070d",
                                       "hset hash f%d %070d",
                                       "hset plain f%d %070d",
                                       "zadd scores %d m%070d",
                                       "xadd stream %d-1 f %070d",
                                       "vadd vectors values 2 9 %d e%d noquant m 4"};
    struct fixture *fixture = fixture_create();
    fixture_set_checks(fixture, false);
    (void)fixture_format(fixture, "%%level %d", LEVEL_NEWEST);
    for (size_t i = 0; i < COUNT_OF(adds); i++)
        for (int k = 0; k < elements; k++)
            cr_assert_neq(fixture_format(fixture, adds[i], k, k)[0], '-');
    for (size_t i = 0; i < COUNT_OF(lines); i++)
        cr_assert_neq(fixture_run(fixture, lines[i])[0], '-', "%s", lines[i]);
    cr_assert(storages_load_library(fixture_storages(fixture), BYTES("#!lua name=library\n")));
    struct buffer file = {0};
    struct rdb_writer *writer =
        rdb_writer_create(fixture_storages(fixture), &(struct rdb_write_options){.compress = true});
    while (!rdb_writer_next(writer, &file, 1000))
        continue;
    rdb_writer_destroy(writer);
    fixture_destroy(fixture);
    return file;
}

static uint64_t digest_of_import(struct bytes file) {
    struct storages *storages = storages_create(1);
    struct rdb_reader *reader =
        rdb_reader_create(&(struct rdb_read_options){.storages = storages, .mode = RDB_IMPORT});
    cr_assert_eq(rdb_reader_feed(reader, file), ERROR_NONE, "%s", rdb_reader_error(reader));
    cr_assert_eq(rdb_reader_end(reader), ERROR_NONE);
    rdb_reader_destroy(reader);
    uint64_t digest = storages_digest(storages);
    storages_destroy(storages);
    return digest;
}

Test(rdb_transcode, keeps_the_data_and_holds_no_value) {
    static const size_t piece_sizes[] = {1, 7, 1000};
    struct buffer file = snapshot(1000);
    for (size_t i = 0; i < COUNT_OF(piece_sizes); i++) {
        struct files files = {.input = buffer_bytes(&file), .piece_size = piece_sizes[i]};
        cr_assert_eq(transcode(&files), ERROR_NONE);
        cr_expect_eq(memcmp(files.output.data, "VALKEY080", 9), 0);
        cr_expect_null(memmem(files.output.data, files.output.size, "hamok-", 6));
        cr_expect_eq(digest_of_import(buffer_bytes(&files.output)),
                     digest_of_import(buffer_bytes(&file)));
        cr_expect_lt(files.largest_write, 2 * piece_sizes[i] + 20);
        buffer_clear(&files.output);
    }
    buffer_clear(&file);
}

static const struct rdb_linking with_memory = {.memory_max = 1 << 20};

Test(rdb_transcode, links_vector_sets_for_redis) {
    static const size_t piece_sizes[] = {1, 7, 1000};
    struct buffer file = snapshot(200);
    for (size_t i = 0; i < COUNT_OF(piece_sizes); i++) {
        struct files files = {buffer_bytes(&file), piece_sizes[i], .linking = &with_memory};
        cr_assert_eq(transcode(&files), ERROR_NONE);
        cr_expect_eq(memcmp(files.output.data, "REDIS0012", 9), 0);
        cr_expect_null(memmem(files.output.data, files.output.size, "\x85\xa9\xa8\x92\xfb", 5),
                       "the id of hamokvset");
        cr_expect_eq(digest_of_import(buffer_bytes(&files.output)),
                     digest_of_import(buffer_bytes(&file)));
        buffer_clear(&files.output);
    }
    struct files full = {buffer_bytes(&file), 100,
                         .linking = &(struct rdb_linking){.memory_max = 30000}};
    cr_expect_eq(transcode(&full), ERROR_FULL);
    struct files gone = {buffer_bytes(&file), 100, .linking = &with_memory,
                         .refuses_after_link = true};
    cr_expect_eq(transcode(&gone), ERROR_IO);
    buffer_clear(&full.output);
    buffer_clear(&gone.output);
    buffer_clear(&file);
}

Test(rdb_transcode, fails_for_a_corrupt_or_truncated_file) {
    struct buffer file = snapshot(3);
    for (size_t at = 0; at < file.size; at++) {
        struct files truncated = {.input = bytes_of(file.data, at), .piece_size = 100};
        cr_expect_eq(transcode(&truncated), ERROR_IO, "%zu bytes", at);
        file.data[at] ^= (char)(1 << at % 8);
        struct files corrupt = {.input = buffer_bytes(&file), .piece_size = 100};
        cr_expect_neq(transcode(&corrupt), ERROR_NONE, "byte %zu", at);
        struct files linked = {buffer_bytes(&file), 100, .linking = &with_memory};
        cr_expect_neq(transcode(&linked), ERROR_NONE, "byte %zu", at);
        buffer_clear(&linked.output);
        file.data[at] ^= (char)(1 << at % 8);
        buffer_clear(&truncated.output);
        buffer_clear(&corrupt.output);
    }
    buffer_clear(&file);
}
