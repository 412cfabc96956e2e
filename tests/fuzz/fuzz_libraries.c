/* fuzz_libraries: what FUNCTION RESTORE is given, without version and checksum. The libraries that
 * are taken stand in our own dump, which gives them back. */
#include "storages/core/command/levels.h"
#include "storages/core/rdb/rdb_dump.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct dump_reader reader_of(struct bytes dump) {
    return (struct dump_reader){.input = {.at = dump.data, .end = dump.data + dump.size}};
}

static void take(struct libraries *libraries, struct bytes text) {
    struct buffer name = {0}, complaint = {0};
    bool good = library_read_name(text, &name, &complaint);
    CHECK(good == (complaint.size == 0) && good == (name.size > 0));
    if (good) libraries_put(libraries, buffer_bytes(&name), text);
    buffer_clear(&name);
    buffer_clear(&complaint);
}

static void check_dump(const struct libraries *libraries) {
    struct buffer sealed = {0};
    struct bytes text;
    dump_write_libraries(libraries, &sealed);
    dump_seal(&sealed);
    struct bytes dump = buffer_bytes(&sealed);
    CHECK(dump_open(&dump, &(struct rdb_source){.level = LEVEL_NEWEST}));
    struct dump_reader reader = reader_of(dump);
    for (uint32_t i = 0; i < libraries_count(libraries); i++) {
        CHECK(dump_next_library(&reader, &text));
        CHECK(bytes_equal(text, library_text(libraries_at(libraries, i))));
    }
    CHECK(!dump_next_library(&reader, &text) && reader.wrong == NULL);
    dump_reader_clear(&reader);
    buffer_clear(&sealed);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct libraries libraries = {0};
    struct bytes text, dump = bytes_of(data, size);
    struct dump_reader reader = reader_of(dump);
    while (dump_next_library(&reader, &text))
        take(&libraries, text);
    dump_reader_clear(&reader);
    check_dump(&libraries);
    const char *name = libraries_count(&libraries) == 0 ? "none" : "a";
    (void)libraries_remove(&libraries, bytes_of_text(name));
    check_dump(&libraries);
    libraries_clear(&libraries);
    CHECK(!dump_open(&dump, &(struct rdb_source){.level = LEVEL_NEWEST}) || dump.size < size);
    return 0;
}
