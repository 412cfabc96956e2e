/* fuzz_json_regex.c: the input is a pattern, a line feed and a text. A search has the same result
 * and cost when it is repeated, and the same result without the shortcuts for literals. */
#include "base/buffer.h"
#include "storages/json/json_regex.h"

enum { BUDGET = 200000 };

/* No prefix is found in a pattern that starts with an alternative. This one matches nothing. */
static void check_without_shortcuts(struct bytes pattern, struct bytes text, bool expected) {
    struct buffer longer = {0};
    buffer_append_bytes(&longer, BYTES("\\b\\B|"));
    buffer_append_bytes(&longer, pattern);
    uint64_t budget = BUDGET;
    struct json_regex *regex = json_regex_create(buffer_bytes(&longer), &budget, &(bool){false});
    bool is_match = json_regex_search(regex, text, &budget);
    if (regex != NULL && budget > 0) CHECK(is_match == expected);
    json_regex_destroy(regex);
    buffer_clear(&longer);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    const uint8_t *line_feed = size == 0 ? NULL : memchr(data, '\n', size);
    if (line_feed == NULL) return 0;
    struct bytes pattern = bytes_of(data, (size_t)(line_feed - data));
    struct bytes text = bytes_of(line_feed + 1, size - pattern.size - 1);
    uint64_t budget = BUDGET;
    struct json_regex *regex = json_regex_create(pattern, &budget, &(bool){false});
    uint64_t again = budget;
    bool is_match = json_regex_search(regex, text, &budget);
    CHECK(json_regex_search(regex, text, &again) == is_match);
    CHECK(again == budget);
    if (regex != NULL && budget > 0) check_without_shortcuts(pattern, text, is_match);
    json_regex_destroy(regex);
    return 0;
}
