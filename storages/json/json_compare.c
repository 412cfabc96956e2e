/* json_compare.c: see json_compare.h. */
#include "storages/json/json_compare.h"

#include "storages/json/json_number.h"
#include "storages/json/json_text.h"

/* --- scalars ---------------------------------------------------------------------------------- */

struct string_reader {
    const char *at, *end;
    const struct json_node *node;
    struct json_spot next_page;
};

static struct string_reader read_string(struct json_value string) {
    const struct json_node *node = json_node_of(string);
    if (node != NULL) return (struct string_reader){.node = node, .next_page = json_first_spot};
    return (struct string_reader){.at = string.data + 1, .end = string.data + string.size - 1};
}

/* The next byte of the contents, or -1 at the end. */
static int next_byte(struct string_reader *reader) {
    if (reader->at == reader->end) {
        if (reader->node == NULL || json_spot_is_end(reader->node, reader->next_page)) return -1;
        const struct json_page *page = json_slot_at(reader->node, reader->next_page)->page;
        reader->at = page->text;
        reader->end = page->text + page->size;
        json_spot_advance(reader->node, &reader->next_page);
    }
    uint32_t byte = (uint8_t)*reader->at;
    reader->at += byte == '\\' ? json_read_escape(reader->at, reader->end, &byte) : 1;
    return (int)byte;
}

static int compare_strings(struct json_value a, struct json_value b, struct json_budget *budget) {
    if (!json_spend(budget, a.size < b.size ? a.size : b.size)) return 0;
    struct string_reader one = read_string(a), other = read_string(b);
    for (;;) {
        int byte = next_byte(&one), order = byte - next_byte(&other);
        if (order != 0 || byte < 0) return order;
    }
}

static int compare_numbers(struct json_value a, struct json_value b, struct json_budget *budget) {
    (void)json_spend(budget, 8 + a.size + b.size);
    return json_number_compare(json_number_of(json_plain_text(a)),
                               json_number_of(json_plain_text(b)));
}

bool json_is_less(struct json_value a, struct json_value b, struct json_budget *budget) {
    enum json_kind kind = json_kind_of(a);
    if (kind != json_kind_of(b)) return false;
    if (kind == JSON_NUMBER) return compare_numbers(a, b, budget) < 0;
    if (kind == JSON_STRING) return compare_strings(a, b, budget) < 0;
    return kind == JSON_BOOLEAN && a.data[0] < b.data[0];
}

/* --- containers ------------------------------------------------------------------------------- */

static bool items_are_equal(struct json_value a, struct json_value b, enum json_equality equality,
                            struct json_budget *budget) {
    if (!json_spend(budget, a.size / 4 + json_cost_of_lookup(b.size)) ||
        json_length(a) != json_length(b))
        return false;
    bool is_object = json_kind_of(a) == JSON_OBJECT;
    struct json_cursor cursor = json_items_from(a, 0), others = json_items_from(b, 0);
    for (struct json_item item, other; json_next_within(budget, &cursor, &item);) {
        bool has_other = is_object ? json_spend(budget, json_cost_of_lookup(b.size)) &&
                                         json_find_member(b, json_item_name(&item), &other)
                                   : json_next_within(budget, &others, &other);
        if (!has_other || !json_equal(item.value, other.value, equality, budget)) return false;
    }
    return true;
}

bool json_equal(struct json_value a, struct json_value b, enum json_equality equality,
                struct json_budget *budget) {
    enum json_kind kind = json_kind_of(a);
    if (kind != json_kind_of(b)) return false;
    if (kind == JSON_NUMBER && equality == JSON_EQUAL_VALUES)
        return compare_numbers(a, b, budget) == 0;
    bool needs_same_size = equality == JSON_EQUAL_TYPES || !(kind & JSON_CONTAINERS);
    if (needs_same_size && a.size != b.size) return false;
    if (kind & JSON_CONTAINERS) return items_are_equal(a, b, equality, budget);
    if (kind == JSON_STRING) return compare_strings(a, b, budget) == 0;
    return bytes_equal(json_plain_text(a), json_plain_text(b));
}
