/* fuzz_backup.c: the input is each file of a backup: a dump, the manifest and the description. */
#include "src/admin/core/backup_catalog.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool read_piece(void *context, struct bytes *piece) {
    struct bytes *rest = context;
    *piece = bytes_slice(*rest, 0, 37);
    *rest = bytes_slice(*rest, piece->size, SIZE_MAX);
    return piece->size > 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct bytes input = bytes_of(data, size), rest = input;
    struct dump_scan scan = {.read = read_piece, .context = &rest};
    if (dump_scan_head(&scan) && dump_scan_rest(&scan)) CHECK(scan.size == (int64_t)size);
    scan.problem = NULL; /* The fuzzer finds no checksums. */

    struct dump_scan whole = {.unread = input};
    struct dump_key key = {};
    for (bool has_more = dump_scan_head(&whole); has_more;)
        has_more = dump_scan_key(&whole, &key);
    buffer_clear(&key.name);
    buffer_clear(&key.payload);

    struct backup_route route = {.address = {"localhost", 6379}, .machine = "m"};
    struct backup_contents contents = {};
    struct buffer text = {}, members = {};
    if (backup_contents_add(&contents, &scan, &route) == NULL) {
        struct backup_description own = backup_contents_describe(&contents), stored;
        backup_description_write(&own, &text);
        stored = backup_description_parse(buffer_bytes(&text));
        CHECK(bytes_equal(stored.ids, own.ids) && !backup_is_foreign(&stored, &own));
        stored = backup_description_parse(input);
        backup_is_foreign(&stored, &own);
    }
    backup_list_members(&scan.head, &route, &members);
    size_t count;
    if (backup_check_manifest(input, &count) == NULL) CHECK(count > 0);
    if (backup_parse_node(&route.address, input)) CHECK(route.address.port != 0);
    buffer_clear(&members);
    buffer_clear(&text);
    backup_contents_clear(&contents);
    return 0;
}
