/* fuzz_json: any bytes as a JSON document with paths, or as a DUMP payload. A document stays
 * canonical through every command, and survives being written and read again.
 *
 * An input that starts with the RDB type of module values is a payload without version and
 * checksum. In any other, the first line is the document and each further line a path. The document
 * is also loaded in pieces, with what stands between each two "~" repeated until it is large. */
#include "storages/core/command/module_table.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/rdb/rdb_codec.h"
#include "storages/core/rdb/rdb_dump.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/generic/enabled_modules.h"
#include "storages/json/json_loader.h"
#include "storages/json/json_parse.h"
#include "storages/json/json_text.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { WORDS_MAX = 8, PATHS_MAX = 10 };

/* The word "P" stands for `argument`. */
static void run(struct storages *storages, const char *line, struct bytes argument) {
    static struct command_registry *registry;
    if (registry == NULL) storages_register(registry = command_registry_create());
    struct bytes args[WORDS_MAX];
    uint32_t count = 0;
    for (const char *at = line; *at != '\0'; at += strspn(at, " ")) {
        struct bytes word = bytes_of(at, strcspn(at, " "));
        args[count++] = bytes_equal(word, BYTES("P")) ? argument : word;
        at += word.size;
    }
    struct buffer out = {0};
    storages_run(&(struct command_call){.command = command_lookup(registry, args, count),
                                        .storages = storages,
                                        .args = args,
                                        .count = count,
                                        .reply = &(struct reply){.out = &out, .protocol = 3}});
    CHECK(out.size > 0);
    buffer_clear(&out);
}

static void check_round_trip(struct storages *storages) {
    const struct item *item = keyspace_physical(storages, 0, BYTES("k"));
    if (item == NULL || item_type(item) != ITEM_JSON) return;
    json_class.check(item_value(item));
    struct buffer payload = {0};
    rdb_write_value(storages, item, &payload);
    struct item *copy = rdb_read_value(storages, BYTES("k"), buffer_bytes(&payload));
    CHECK(copy != NULL);
    CHECK(json_class.digest(item_value(copy)) == json_class.digest(item_value(item)));
    keyspace_release(storages, copy);
    buffer_clear(&payload);
}

static void use_path(struct storages *storages, struct bytes path) {
    static const char *const lines[] = {
        "json.get k indent x P $",
        "json.resp k P",
        "json.numincrby k P 0.5",
        "json.strappend k P \"\\n\"",
        "json.arrinsert k P 0 [1]",
        "json.arrpop k P 1",
        "json.set k P [1.5] nx fpha bf16",
        "json.merge k P {\"a\":null,\"b\":{\"c\":1}}",
        "json.del k P",
    };
    for (size_t i = 0; i < COUNT_OF(lines); i++)
        run(storages, lines[i], path);
}

static struct bytes take_until(struct bytes *rest, char separator) {
    const char *end = memchr(rest->data, separator, rest->size);
    struct bytes line = bytes_slice(*rest, 0, end == NULL ? SIZE_MAX : (size_t)(end - rest->data));
    *rest = bytes_slice(*rest, line.size + (end != NULL), SIZE_MAX);
    return line;
}

static void check_loader(struct bytes pattern) {
    enum { RUNS_MAX = 4 };
    struct buffer text = {0}, wanted = {0}, got = {0};
    for (unsigned i = 0; pattern.size > 0 && i <= 2 * RUNS_MAX; i++) {
        struct bytes part = take_until(&pattern, '~');
        size_t end = text.size + (i % 2 == 1 && part.size > 0 ? 2 * JSON_LOADER_CHUNK : 0);
        do
            buffer_append_bytes(&text, part);
        while (text.size < end);
    }
    struct json_parse_options options = {.size_max = JSON_SIZE_MAX};
    enum json_parse_status status = json_parse(buffer_bytes(&text), options, &wanted).status;
    struct json_loader *loader = json_loader_create(0);
    struct bytes rest;
    json_loader_feed(loader, buffer_bytes(&text));
    struct json_document *document = json_loader_end(loader, &rest);
    CHECK(status == (document != NULL ? JSON_PARSED : json_parse(rest, options, &got).status));
    if (document != NULL) {
        json_class.check(document);
        json_append_text(json_document_root(document), &got);
        json_class.destroy(document);
    }
    CHECK(bytes_equal(buffer_bytes(&got), buffer_bytes(&wanted)));
    json_loader_destroy(loader);
    buffer_clear(&text);
    buffer_clear(&wanted);
    buffer_clear(&got);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    if (size == 0) return 0;
    struct storages *storages = storages_create(0);
    struct bytes rest = bytes_of(data, size);
    storages_raise_level(storages, LEVEL_NEWEST);
    storages_set_modules(storages, MODULES_ALL);
    storages_settings(storages)->command_budget = 300000;
    if (data[0] == RDB_MODULE_2) {
        struct buffer dump = {0};
        buffer_append_bytes(&dump, rest);
        dump_seal(&dump);
        run(storages, "restore k 0 P", buffer_bytes(&dump));
        buffer_clear(&dump);
        check_round_trip(storages);
    } else {
        struct bytes document = take_until(&rest, '\n');
        check_loader(document);
        for (unsigned i = 0; i == 0 || (i < PATHS_MAX && rest.size > 0); i++) {
            run(storages, "json.set k $ P", document);
            if (rest.size > 0) use_path(storages, take_until(&rest, '\n'));
            check_round_trip(storages);
        }
    }
    storages_destroy(storages);
    return 0;
}
