/* value_digest.c: see value_digest.h. */
#include "storages/generic/value_digest.h"

#include "storages/core/keyspace/state.h"
#include "storages/record/record.h"

static void add_type(struct content_digest *digest, enum content_type type) {
    const char big_endian[] = {0, 0, 0, (char)type};
    content_digest_chain(digest, bytes_of(big_endian, sizeof(big_endian)));
}

void value_digest(const struct storages *storages, const struct item *item,
                  char digest[static SHA1_SIZE]) {
    struct content_digest contents = {0};
    if (item_type_of(item) == ITEM_RECORD) {
        char scratch[RECORD_SCRATCH_SIZE];
        add_type(&contents, CONTENT_STRING);
        content_digest_chain(&contents, record_bytes(item, scratch));
    } else {
        const struct item_class *class = storages_class(storages, item_type_of(item));
        add_type(&contents, class->content_type);
        class->digest_contents(&contents, item_value(item));
    }
    if (item->flags & ITEM_DEADLINE) content_digest_combine(&contents, BYTES("!!expire!!"));
    memcpy(digest, contents.bytes, SHA1_SIZE);
}
