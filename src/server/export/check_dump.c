/* check_dump.c: see check_dump.h. */
#include "src/server/export/check_dump.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "base/config/config_text.h"
#include "base/memory.h"
#include "base/number.h"
#include "src/lua/functions.h"
#include "src/server/config/config.h"
#include "src/server/os/clock.h"
#include "src/server/os/file_access.h"
#include "src/server/os/memory_usage.h"
#include "src/server/os/system_memory.h"
#include "src/server/peer/identity.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/core/rdb/rdb_version.h"
#include "storages/search/schema/schema_set.h"

struct dump_check {
    const char *name;
    int64_t fd;                /* of --fd, which replaces the name except in messages; or -1 */
    struct storages *storages; /* gets the functions and search indexes */
    struct rdb_reader *reader;
    uint64_t keys, memory_bytes;
    unsigned highest_db;
    bool is_relaxed;
    struct functions_host host;
};

static void measure_key(void *context, uint8_t db, const struct item *item) {
    enum { TABLE_BYTES = 20, EXPIRY_BYTES = 16 }; /* a key's average share of the indexes */
    struct dump_check *check = context;
    check->keys++;
    if (db > check->highest_db) check->highest_db = db;
    check->memory_bytes += item_memory(item) + TABLE_BYTES;
    if (item->flags & ITEM_DEADLINE) check->memory_bytes += EXPIRY_BYTES;
    if (item_type(item) != ITEM_RECORD)
        check->memory_bytes +=
            storages_class(check->storages, item_type(item))->memory(item_value(item));
}

/* False with errno. The reader keeps its own error. */
static bool feed_file(const struct dump_check *check) {
    enum { READ_BYTES = 1 << 20 };
    int fd = check->fd >= 0 ? (int)check->fd : open(check->name, O_RDONLY | O_CLOEXEC);
    if (fd < 0) return false;
    char *piece = memory_allocate(READ_BYTES);
    ssize_t size;
    do
        size = read(fd, piece, READ_BYTES);
    while (size > 0 && rdb_reader_feed(check->reader, bytes_of(piece, (size_t)size)) == ERROR_NONE);
    int reason = errno;
    memory_release(piece);
    close(fd);
    errno = reason;
    return size >= 0;
}

const char *check_dump_advice(enum rdb_remedy remedy) {
    static const char *const advice[] = {
        [RDB_REMEDY_NONE] = "",
        [RDB_REMEDY_DROP_MODULES] = ": to leave it out, use --convert-dump with --drop-modules",
        [RDB_REMEDY_RELAX_VERSION] = ": to try it anyway, set rdb-version-check relaxed",
        [RDB_REMEDY_KEEP_MODULE] = "",
        [RDB_REMEDY_SAVE_AGAIN] = (": " RDB_SAVE_AGAIN_TEXT),
        [RDB_REMEDY_SAVE_PLAIN] = (": " RDB_SAVE_PLAIN_TEXT),
        [RDB_REMEDY_DELETE_KEY] = (": " RDB_DELETE_KEY_TEXT),
        [RDB_REMEDY_AVOID_OPCODE] = (": " RDB_AVOID_OPCODE_TEXT),
    };
    return advice[remedy];
}

static bool verify_file(const struct dump_check *check) {
    if (!feed_file(check)) {
        fprintf(stderr, "hamok-server: can't read %s: %s\n", check->name,
                file_error(check->name, NULL).text);
        return false;
    }
    if (rdb_reader_end(check->reader) == ERROR_NONE) return true;
    fprintf(stderr, "hamok-server: %s can't be loaded: %s%s\n", check->name,
            rdb_reader_error(check->reader), check_dump_advice(rdb_reader_remedy(check->reader)));
    return false;
}

static bool verify_libraries(const struct dump_check *check) {
    char complaint[SOURCE_ERROR_MAX + 1];
    if (functions_check_offline(storages_libraries(check->storages), check->host, complaint) ==
        ERROR_NONE)
        return true;
    fprintf(stderr, "hamok-server: %s can't be loaded: %s\n", check->name, complaint);
    return false;
}

static void print_named(const char *kind, struct bytes name) {
    struct buffer quoted = {0};
    config_quote(&quoted, name);
    printf("%s: %.*s\n", kind, (int)quoted.size, quoted.data);
    buffer_clear(&quoted);
}

/* A restore reads neither the users nor the feeds, so those of a newer format are no error. */
static void print_dump_users(const struct dump_check *check) {
    struct users users = {0};
    struct bytes text;
    if (rdb_reader_find_pair(check->reader, BYTES(RDB_AUX_USERS), &text) &&
        users_load(&users, text, storages_hash_seed(check->storages)))
        for (uint32_t i = 0; i < users_count(&users); i++)
            print_named("user", account_name(users_at(&users, i)));
    users_clear(&users);
}

static void print_dump_feeds(const struct dump_check *check) {
    struct feeds feeds = {0};
    struct bytes text;
    if (rdb_reader_find_pair(check->reader, BYTES(RDB_AUX_FEEDS), &text) &&
        feeds_load(&feeds, text))
        for (uint32_t i = 0; i < feeds.count; i++)
            print_named("feed", buffer_bytes(&feeds.at[i].key));
    feeds_clear(&feeds);
}

static void print_findings(const struct dump_check *check) {
    struct rdb_read_statistics statistics = rdb_reader_statistics(check->reader);
    printf("bytes: %" PRIu64 "\nkeys: %" PRIu64 "\nexpired_keys: %" PRIu64
           "\nmemory_bytes: %" PRIu64
           "\nhighest_database: %u\nfunctions: %u\nindexes: %u\none_shard: %s\n",
           statistics.bytes, check->keys, statistics.keys_expired, check->memory_bytes,
           check->highest_db, libraries_count(storages_libraries(check->storages)),
           schemas_count(check->storages), statistics.missing_slots > 0 ? "yes" : "no");
    struct bytes level;
    bool is_ours = rdb_reader_find_pair(check->reader, BYTES(RDB_AUX_LEVEL), &level);
    printf("plain_redis: %s\n", is_ours || statistics.modules != 0 ? "no" : "yes");
    struct bytes version;
    if (rdb_reader_find_pair(check->reader, BYTES("valkey-ver"), &version))
        print_named("valkey_version", version);
    else if (!is_ours && rdb_reader_find_pair(check->reader, BYTES("redis-ver"), &version))
        print_named("redis_version", version);
    print_dump_users(check);
    print_dump_feeds(check);
    if (statistics.unknown_version != 0)
        fprintf(stderr,
                "Warning: " RDB_UNKNOWN_VERSION_FORMAT
                ". A running cluster restores it only with rdb-version-check relaxed.\n",
                check->name, statistics.unknown_version);
}

static bool read_option(struct dump_check *check, const char *name, const char *value) {
    if (strcmp(name, "--rdb-version-check") == 0) {
        check->is_relaxed = strcmp(value, "relaxed") == 0;
        return check->is_relaxed || strcmp(value, "strict") == 0;
    }
    if (strcmp(name, "--fd") == 0)
        return number_parse_i64(bytes_of_text(value), &check->fd) && check->fd >= 0 &&
               check->fd <= INT32_MAX;
    int64_t bytes;
    if (!config_parse_memory(bytes_of_text(value), &bytes) || bytes < 0) return false;
    if (strcmp(name, "--memory-limit") == 0) {
        if (bytes > 0) check->host.process_bytes = (uint64_t)bytes;
        return bytes == 0 || bytes >= 1 << 20;
    }
    check->host.lua_memory = (uint64_t)bytes;
    return strcmp(name, "--lua-memory") == 0 && bytes >= 1 << 20 && bytes <= LUA_MEMORY_MAX;
}

int check_dump_main(int count, char **arguments) {
    uint64_t system_bytes = system_memory_read("").limit, data_bytes = memory_data_limit();
    struct dump_check check = {
        .name = arguments[0],
        .fd = -1,
        .is_relaxed = true,
        .host = {.lua_memory = LUA_MEMORY_MAX,
                 .process_bytes = system_bytes < data_bytes ? system_bytes : data_bytes}};
    bool is_valid = count % 2 == 1;
    for (int i = 1; is_valid && i < count; i += 2)
        is_valid = read_option(&check, arguments[i], arguments[i + 1]);
    if (!is_valid) {
        fprintf(stderr, "hamok-server: usage: hamok-server --check-dump FILE "
                        "[--rdb-version-check strict] [--memory-limit SIZE] [--lua-memory SIZE] "
                        "[--fd NUMBER]\n");
        return 1;
    }
    uint64_t hash_seed;
    entropy_fill(&hash_seed, sizeof(hash_seed));
    check.storages = storages_create(hash_seed);
    check.reader = rdb_reader_create(&(struct rdb_read_options){.storages = check.storages,
                                                                .mode = RDB_IMPORT,
                                                                .now_ms = (int64_t)wall_clock_ms(),
                                                                .keeps_configuration = true,
                                                                .is_relaxed = check.is_relaxed,
                                                                .visit = measure_key,
                                                                .context = &check});
    bool is_good = verify_file(&check) && verify_libraries(&check);
    if (is_good) print_findings(&check);
    rdb_reader_destroy(check.reader);
    storages_destroy(check.storages);
    return is_good ? 0 : 1;
}
