/* slot_text.c: see slot_text.h. */
#include "src/server/config/slot_text.h"

#include "base/config/config_text.h"
#include "base/number.h"

static bool parse_slot(struct bytes text, uint16_t *slot) {
    uint64_t number;
    if (!number_parse_u64(text, &number) || number >= SLOT_COUNT) return false;
    *slot = (uint16_t)number;
    return true;
}

bool config_next_slots(struct bytes *rest, struct slot_range *range) {
    size_t size = 0;
    while (size < rest->size && rest->data[size] != ' ' && rest->data[size] != ',')
        size++;
    struct bytes first = bytes_slice(*rest, 0, size), last = first;
    *rest = config_trimmed(bytes_slice(*rest, size + (size < rest->size), SIZE_MAX));
    const char *dash = size == 0 ? NULL : memchr(first.data, '-', size);
    if (dash != NULL) {
        first.size = (size_t)(dash - first.data);
        last = bytes_slice(last, first.size + 1, SIZE_MAX);
    }
    return parse_slot(first, &range->first) && parse_slot(last, &range->last) &&
           range->first <= range->last;
}
