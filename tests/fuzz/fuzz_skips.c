/* fuzz_skips.c: the file `skips`, which is also the body of PACKET_SKIPS. The bytes are tried as
 * they are and with a valid checksum. A list that is accepted survives being written again. */
#include "base/hash.h"
#include "src/replica/state/batch.h"
#include "src/replica/state/skips.h"

enum { KEY = 7, ROWS_MAX = 64 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_row(const struct skips *skips, const struct skip *skip) {
    CHECK(skips_last_decision(skips, skip->position.index) >= skip->decided_index);
    if (skip_omits_command(skip)) CHECK(skips_find(skips, skip->position) != NULL);
    if (skip->kind == SKIP_PROMISE) CHECK(skips_find_promise(skips, skip->position.index) != NULL);

    struct buffer image = {0};
    struct entry_header header = {.type = ENTRY_DATA,
                                  .flags = REPLICA_ENTRY_SKIP,
                                  .index = skip->decided_index,
                                  .body_size = SKIP_SIZE};
    entry_header_write(buffer_reserve(&image, ENTRY_HEADER_SIZE), &header);
    image.size = ENTRY_HEADER_SIZE;
    skip_write(skip, &image);
    struct skip decision;
    CHECK(skip_of_entry(image.data, &decision) == (skip->kind < SKIP_PROMISE));
    buffer_clear(&image);
}

static void read_file(struct bytes sealed) {
    struct skips skips = {0}, again = {0};
    if (skips_read(sealed, KEY, &skips) != ERROR_NONE) {
        CHECK(skips.count == 0);
        return;
    }
    struct buffer written = {0};
    for (uint32_t i = 0; i < skips.count; i++)
        check_row(&skips, &skips.at[i]);
    skips_write(&skips, KEY, &written);
    CHECK(skips_read(buffer_bytes(&written), KEY, &again) == ERROR_NONE);
    CHECK(again.count == skips.count);
    buffer_clear(&written);
    skips_clear(&again);
    skips_clear(&skips);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct bytes bytes = bytes_slice(bytes_of(data, size), 0, (size_t)ROWS_MAX * SKIP_SIZE);
    read_file(bytes);
    struct buffer sealed = {0};
    buffer_append_bytes(&sealed, bytes);
    skips_seal(&sealed, 0, KEY);
    read_file(buffer_bytes(&sealed));
    buffer_clear(&sealed);
    return 0;
}
