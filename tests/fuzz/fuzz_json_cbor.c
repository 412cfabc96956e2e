/* fuzz_json_cbor.c: the text of a document has no control characters, and obeys its size limit. */
#include "storages/json/json_cbor.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct buffer text = {0};
    if (json_cbor_to_text(bytes_of(data, size), SIZE_MAX, &text) == JSON_CBOR_DONE) {
        size_t text_size = text.size;
        for (size_t i = 0; i < text_size; i++)
            CHECK((uint8_t)text.data[i] >= ' ');
        CHECK(json_cbor_to_text(bytes_of(data, size), text_size - 1, &text) == JSON_CBOR_TOO_LARGE);
        CHECK(text.size == text_size);
    } else {
        CHECK(text.size == 0);
    }
    buffer_clear(&text);
    return 0;
}
