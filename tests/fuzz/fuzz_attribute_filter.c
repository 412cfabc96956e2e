/* fuzz_attribute_filter.c: the input is a FILTER expression, and each further line is the
 * attributes of an element. A used filter gives the same result and work as a new one, and an
 * index of its lists changes no result. */
#include "base/memory.h"
#include "storages/vector_set/attribute_filter.h"

static struct bytes take_line(struct bytes *rest) {
    const char *end = rest->size == 0 ? NULL : memchr(rest->data, '\n', rest->size);
    struct bytes line = bytes_slice(*rest, 0, end == NULL ? SIZE_MAX : (size_t)(end - rest->data));
    *rest = bytes_slice(*rest, line.size + (end != NULL), SIZE_MAX);
    return line;
}

static void check_match(struct attribute_filter *used, struct bytes text, struct bytes line) {
    /* A block of the exact size lets the sanitizer see a read beyond the attributes. */
    char *copy = memcpy(memory_allocate(line.size), line.data, line.size);
    struct attribute_filter *fresh = attribute_filter_parse(text, &(struct buffer){0});
    uint64_t used_units = 0, fresh_units = 0;
    bool matches = attribute_filter_matches(used, bytes_of(copy, line.size), &used_units);
    CHECK(matches == attribute_filter_matches(fresh, line, &fresh_units));
    CHECK(used_units == fresh_units);
    CHECK(!matches || attribute_filter_error(used) == NULL);
    attribute_filter_index_lists(fresh, 1);
    CHECK(attribute_filter_error(used) != NULL ||
          matches == attribute_filter_matches(fresh, line, &fresh_units));
    attribute_filter_destroy(fresh);
    memory_release(copy);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct bytes rest = bytes_of(data, size), text = take_line(&rest);
    struct buffer error = {0};
    struct attribute_filter *filter = attribute_filter_parse(text, &error);
    CHECK((filter == NULL) == (error.size > 0));
    while (filter != NULL && rest.size > 0 && attribute_filter_error(filter) == NULL)
        check_match(filter, text, take_line(&rest));
    attribute_filter_destroy(filter);
    buffer_clear(&error);
    return 0;
}
