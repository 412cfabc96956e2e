/* fuzz_config_record.c: a record that can be decoded has the same items after a round trip. */
#include "src/server/config/config_record.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct config_record record = {0}, decoded = {0};
    struct buffer text = {0};
    if (!config_record_decode(bytes_of(data, size), &record)) return 0;
    config_record_encode(&record, &text);
    CHECK(config_record_decode(buffer_bytes(&text), &decoded));
    for (uint32_t i = 0; i < config_record_count(&record); i++) {
        const struct config_item *item = config_record_at(&record, i);
        const struct config_item *copy = config_record_item(&decoded, buffer_bytes(&item->name));
        CHECK(copy->value == item->value);
        CHECK(config_item_base(copy) == config_item_base(item));
        CHECK(copy->drop.value == item->drop.value);
        CHECK(copy->skipped.parts == item->skipped.parts);
        CHECK(config_record_current(&decoded, buffer_bytes(&item->name)) == 0);
    }
    CHECK(decoded.default_passwords == record.default_passwords);
    CHECK(bytes_equal(buffer_bytes(&decoded.states), buffer_bytes(&record.states)));
    CHECK(config_hashes_have(&decoded.overwritten, 9) ==
          config_hashes_have(&record.overwritten, 9));
    config_record_clear(&record);
    config_record_clear(&decoded);
    buffer_clear(&text);
    return 0;
}
