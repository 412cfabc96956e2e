/* fuzz_rdb: the RDB reader on foreign bytes. However the bytes are cut, it says the same; storages
 * that it accepts are whole, and saved and loaded literally they are the same again.
 *
 * The first byte: bit 0 for RDB_LITERAL; bit 1 for bytes that are the middle of a file, whose head,
 * end and checksum are put around them; bit 2 for a single value, as RESTORE is given it; bit 3
 * for Valkey's format in these two cases; bit 4 for a newer version with a relaxed check, and for
 * dropping the data of modules. The second: the size of the pieces. */
#include <stdlib.h>

#include "base/buffer.h"
#include "base/crc64.h"
#include "base/memory.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/rdb/rdb_codec.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/search/schema/schema_set.h"
#include "storages/snapshot/rdb_convert.h"
#include "storages/snapshot/rdb_merge.h"
#include "storages/snapshot/rdb_read.h"
#include "storages/snapshot/rdb_write.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { LITERAL = 1, MIDDLE = 2, SINGLE = 4, VALKEY = 8, LENIENT = 16 };

struct outcome {
    struct storages *storages;
    enum error error;
};

static void drop(void *context, const char *module, uint8_t db, const struct bytes *key) {
    (void)context;
    (void)db;
    (void)key;
    CHECK(strlen(module) == MODULE_NAME_SIZE - 1);
}

static struct outcome load(struct bytes file, enum rdb_mode mode, bool is_lenient, size_t piece) {
    struct outcome outcome = {.storages = storages_create(1)};
    struct rdb_reader *reader =
        rdb_reader_create(&(struct rdb_read_options){.storages = outcome.storages,
                                                     .mode = mode,
                                                     .now_ms = 1000,
                                                     .bytes_total = file.size,
                                                     .is_relaxed = is_lenient,
                                                     .drop = is_lenient ? drop : NULL});
    for (size_t at = 0; at < file.size && outcome.error == ERROR_NONE; at += piece) {
        struct bytes more = bytes_slice(file, at, piece);
        char *copy = memory_allocate(more.size); /* ends where the piece ends, for the sanitizer */
        memcpy(copy, more.data, more.size);
        outcome.error = rdb_reader_feed(reader, bytes_of(copy, more.size));
        memory_release(copy);
    }
    if (outcome.error == ERROR_NONE) outcome.error = rdb_reader_end(reader);
    CHECK((outcome.error == ERROR_NONE) == rdb_reader_is_complete(reader));
    CHECK((outcome.error == ERROR_NONE) == (rdb_reader_error(reader)[0] == 0));
    for (uint32_t i = 0; i < rdb_reader_pair_count(reader); i++) {
        struct bytes name, value, found;
        rdb_reader_pair(reader, i, &name, &value);
        CHECK(rdb_reader_find_pair(reader, name, &found));
    }
    rdb_reader_destroy(reader);
    return outcome;
}

/* The merger refuses a file that lacks slots. */
static void check_split(struct bytes file, unsigned version) {
    struct buffer parts[2] = {};
    struct rdb_merger *merger =
        rdb_merger_create((struct rdb_merge_options){.version = version, .accepts_foreign = true});
    for (size_t i = 0; i < COUNT_OF(parts); i++) {
        bool slots[SLOT_COUNT] = {};
        memset(slots + i * SLOT_COUNT / 2, true, SLOT_COUNT / 2);
        rdb_merger_add_part(merger, slots, &parts[i]);
    }
    rdb_merger_begin_file(merger, storages_create(1));
    bool is_split = rdb_merger_feed(merger, file) && rdb_merger_feed(merger, BYTES("")) &&
                    rdb_merger_end(merger);
    for (size_t i = 0; i < COUNT_OF(parts); i++) {
        if (is_split) {
            struct outcome again = load(buffer_bytes(&parts[i]), RDB_IMPORT, false, parts[i].size);
            CHECK(again.error == ERROR_NONE);
            storages_destroy(again.storages);
        }
        buffer_clear(&parts[i]);
    }
    rdb_merger_destroy(merger);
}

static void check_saved(const struct storages *storages) {
    struct buffer file = {0};
    struct rdb_writer *writer = rdb_writer_create(
        storages, &(struct rdb_write_options){.redis_version = BYTES("7.0.15"), .compress = true});
    while (!rdb_writer_next(writer, &file, 100))
        continue;
    rdb_writer_destroy(writer);
    struct outcome again = load(buffer_bytes(&file), RDB_LITERAL, false, 1000);
    CHECK(again.error == ERROR_NONE);
    CHECK(storages_digest(storages) == storages_digest(again.storages));
    storages_check(again.storages);
    storages_destroy(again.storages);
    check_split(buffer_bytes(&file), rdb_file_version(storages));
    buffer_clear(&file);
}

/* What an import accepts can be converted, and the result can be imported. */
static void check_converted(struct bytes file, enum rdb_target target, bool is_lenient) {
    struct storages *scratch = storages_create(1);
    struct buffer out = {0};
    struct rdb_converter *converter =
        rdb_converter_create(&(struct rdb_convert_options){.target = target,
                                                           .now_ms = 1000,
                                                           .kept_modules = MODULES_ALL,
                                                           .storages = scratch,
                                                           .is_relaxed = is_lenient,
                                                           .drop = is_lenient ? drop : NULL});
    CHECK(rdb_converter_feed(converter, file, &out) && rdb_converter_end(converter, &out));
    struct outcome again = load(buffer_bytes(&out), RDB_IMPORT, false, out.size);
    CHECK(again.error == ERROR_NONE);
    CHECK(schemas_count(again.storages) == schemas_count(scratch));
    storages_destroy(again.storages);
    rdb_converter_destroy(converter);
    storages_destroy(scratch);
    buffer_clear(&out);
}

/* A whole file around its middle. */
static void put_around(struct buffer *file, struct bytes middle, bool is_valkey, bool is_newer) {
    struct crc64 crc;
    if (is_valkey)
        buffer_append_format(file, "VALKEY%03d", RDB_VERSION_VALKEY_NEWEST + is_newer);
    else
        buffer_append_format(file, "REDIS%04d", RDB_VERSION_NEWEST + is_newer);
    buffer_append_bytes(file, middle);
    buffer_append_byte(file, (char)0xff);
    crc64_init(&crc);
    crc64_add(&crc, buffer_bytes(file));
    buffer_append_u64(file, crc.sum);
}

/* A value that is accepted is whole, and equal to what its own dump gives. */
static void read_single(struct bytes bytes, bool is_valkey) {
    struct storages *storages = storages_create(1);
    struct rdb_source source = {.version = is_valkey ? RDB_VERSION_VALKEY : RDB_VERSION_NEWEST,
                                .level = LEVEL_NEWEST};
    struct item *item = rdb_read_value_within(storages, source, BYTES("k"), bytes, UINT64_MAX, NULL,
                                              &(bool){false}),
                *again;
    if (item != NULL) {
        struct buffer dump = {0};
        rdb_write_value(storages, item, &dump);
        again = rdb_read_value(storages, BYTES("k"), buffer_bytes(&dump));
        CHECK(again != NULL &&
              keyspace_item_digest(storages, again) == keyspace_item_digest(storages, item));
        keyspace_release(storages, again);
        buffer_clear(&dump);
        CHECK(keyspace_load(storages, 0, item, storages_key_hash(storages, BYTES("k"))));
    }
    storages_check(storages);
    storages_destroy(storages);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    if (size < 2) return 0;
    if (data[0] & SINGLE) {
        read_single(bytes_of(data + 2, size - 2), (data[0] & VALKEY) != 0);
        return 0;
    }
    enum rdb_mode mode = data[0] & LITERAL ? RDB_LITERAL : RDB_IMPORT;
    bool is_lenient = mode == RDB_IMPORT && (data[0] & LENIENT) != 0;
    struct buffer file = {0};
    if (data[0] & MIDDLE)
        put_around(&file, bytes_of(data + 2, size - 2), (data[0] & VALKEY) != 0, is_lenient);
    else
        buffer_append(&file, data + 2, size - 2);

    struct outcome whole = load(buffer_bytes(&file), mode, is_lenient, file.size + 1);
    struct outcome cut = load(buffer_bytes(&file), mode, is_lenient, data[1] + 1u);
    CHECK(whole.error == cut.error);
    if (whole.error == ERROR_NONE) {
        storages_check(whole.storages);
        CHECK(storages_digest(whole.storages) == storages_digest(cut.storages));
        check_saved(whole.storages);
        check_split(buffer_bytes(&file), RDB_VERSION_NEWEST);
        if (mode == RDB_IMPORT)
            check_converted(buffer_bytes(&file),
                            data[1] % 2 == 0 ? RDB_FOR_VALKEY : RDB_FOR_REDIS_7_0, is_lenient);
    }
    storages_destroy(whole.storages);
    storages_destroy(cut.storages);
    buffer_clear(&file);
    return 0;
}
