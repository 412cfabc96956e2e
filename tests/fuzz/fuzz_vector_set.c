/* fuzz_vector_set: any bytes as the payload of a vector set, ours or Redis's, without version and
 * checksum. A set that is accepted survives being written and read, can be linked, and takes the
 * commands. */
#include "base/table.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/rdb/rdb_codec.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/generic/enabled_modules.h"
#include "storages/search/index/graphs.h"
#include "storages/vector_set/vector_set.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { WORDS_MAX = 12, ROOM_BYTES = 1 << 20, LINKING_UNITS = 1000000 };

/* The word "@" stands for `value`. */
static void run(struct command_call call, const char *line, struct bytes value) {
    struct bytes args[WORDS_MAX];
    for (const char *at = line; *at != '\0'; at += strspn(at, " ")) {
        size_t size = strcspn(at, " ");
        args[call.count++] = *at == '@' ? value : bytes_of(at, size);
        at += size;
    }
    struct buffer out = {0};
    call.command = command_lookup(call.registry, args, call.count);
    call.args = args;
    call.reply = &(struct reply){.out = &out, .protocol = 2};
    storages_run(&call);
    buffer_clear(&out);
}

static void check_round_trip(struct storages *storages, const struct item *item) {
    const struct item_class *class = &vector_set_class;
    struct buffer payload = {0};
    rdb_write_value(storages, item, &payload);
    struct item *copy = rdb_read_value(storages, BYTES("k"), buffer_bytes(&payload));
    CHECK(copy != NULL);
    class->check(item_value(item));
    class->check(item_value(copy));
    CHECK(class->digest(item_value(copy)) == class->digest(item_value(item)));
    CHECK(class->logical_size(item_value(copy)) == class->logical_size(item_value(item)));
    keyspace_release(storages, copy);
    buffer_clear(&payload);
}

static void use(struct storages *storages, const struct item *item) {
    static const char *const lines[] = {
        "vsim k ele @ withscores withattribs",
        "vsim k ele @ count 1 filter .n>0",
        "vemb k @",
        "vemb k @ raw",
        "vlinks k @ withscores",
        "vinfo k",
        "vrange k - +",
        "vsetattr k @ {}",
        "vrem k @",
    };
    struct command_registry *registry = command_registry_create();
    storages_register(registry);
    struct command_call call = {.storages = storages, .registry = registry};
    keyspace_add(&call, BYTES("k"), ITEM_VECTOR_SET, vector_set_class.copy(item_value(item)));
    const struct vector_set *set = item_value(item);
    call.is_node_local = true;
    for (size_t i = 0; i < COUNT_OF(lines); i++) {
        run(call, lines[i], element_name(table_at(set->table, 0)));
        (void)graphs_work(storages, LINKING_UNITS);
    }
    const struct item *used = keyspace_physical(storages, 0, BYTES("k"));
    if (used != NULL) check_round_trip(storages, used);
    command_registry_destroy(registry);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct storages *storages = storages_create(0);
    storages_raise_level(storages, LEVEL_NEWEST);
    storages_set_modules(storages, MODULES_ALL);
    struct rdb_source source = {.version = RDB_VERSION_NEWEST, .level = LEVEL_NEWEST};
    struct item *item = rdb_read_value_within(storages, source, BYTES("k"), bytes_of(data, size),
                                              ROOM_BYTES, NULL, &(bool){false});
    if (item != NULL && item_type(item) == ITEM_VECTOR_SET) {
        check_round_trip(storages, item);
        use(storages, item);
    }
    if (item != NULL) keyspace_release(storages, item);
    storages_destroy(storages);
    return 0;
}
