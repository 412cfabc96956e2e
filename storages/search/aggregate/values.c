/* values.c: see values.h. */
#include "storages/search/aggregate/values.h"

#include <math.h>

enum { COST_OF_COMPARISON = 4, CLASS_BITS = 3 };

/* In the rising order of the values. */
enum value_class { CLASS_NULL, CLASS_NUMBER, CLASS_STRING, CLASS_LIST, CLASS_NAN, CLASS_ABSENT };

#define SIGN_BIT (UINT64_C(1) << 63)

const char value_absence[] = "The property is absent";

bool value_as_number(struct search_guard *guard, struct expression_value value, double *number) {
    if (value.kind == EXPRESSION_NUMBER) *number = value.number;
    if (value.kind != EXPRESSION_STRING) return value.kind == EXPRESSION_NUMBER;
    struct json_budget budget = {.work = UINT64_MAX};
    bool is_number = expression_parse_number(&budget, value.text, number);
    return guard_spend(guard, UINT64_MAX - budget.work) && is_number;
}

/* --- the order -------------------------------------------------------------------------------- */

static enum value_class class_of(const struct expression_value *value) {
    switch (value->kind) {
    case EXPRESSION_NULL:
        return CLASS_NULL;
    case EXPRESSION_NUMBER:
        return isnan(value->number) ? CLASS_NAN : CLASS_NUMBER;
    case EXPRESSION_STRING:
        return CLASS_STRING;
    case EXPRESSION_LIST:
        return CLASS_LIST;
    default:
        return CLASS_ABSENT;
    }
}

static int compare_lists(struct search_guard *guard, const struct expression_value *a,
                         const struct expression_value *b) {
    for (size_t i = 0; i < a->list.count && i < b->list.count && guard->stop == GUARD_RUNNING;
         i++) {
        int order = value_compare(guard, &a->list.items[i], &b->list.items[i], false);
        if (order != 0) return order;
    }
    return (a->list.count > b->list.count) - (a->list.count < b->list.count);
}

int value_compare(struct search_guard *guard, const struct expression_value *a,
                  const struct expression_value *b, bool is_descending) {
    enum value_class class_a = class_of(a), class_b = class_of(b);
    if (!guard_spend(guard, COST_OF_COMPARISON)) return 0;
    if (class_a >= CLASS_NAN || class_b >= CLASS_NAN) return (int)class_a - (int)class_b;
    int order = (int)class_a - (int)class_b;
    if (order == 0 && class_a == CLASS_NUMBER) {
        order = (a->number > b->number) - (a->number < b->number);
    } else if (order == 0 && class_a == CLASS_STRING) {
        size_t common = a->text.size < b->text.size ? a->text.size : b->text.size;
        (void)guard_spend(guard, evaluation_cost_of_bytes(common));
        order = bytes_compare(a->text, b->text);
    } else if (order == 0 && class_a == CLASS_LIST) {
        order = compare_lists(guard, a, b);
    }
    return is_descending ? (order < 0) - (order > 0) : order;
}

uint64_t value_order_of_number(double number) {
    number += 0.0; /* removes the sign of a zero */
    uint64_t bits = load_u64(&number);
    return (bits & SIGN_BIT) != 0 ? ~bits : bits | SIGN_BIT;
}

double value_number_of_order(uint64_t order) {
    uint64_t bits = (order & SIGN_BIT) != 0 ? order & ~SIGN_BIT : ~order;
    double number;
    memcpy(&number, &bits, sizeof(number));
    return number;
}

uint64_t value_abbreviate(const struct expression_value *value, size_t skipped,
                          bool is_descending) {
    enum value_class class = class_of(value);
    uint64_t bits = class == CLASS_NUMBER ? value_order_of_number(value->number) : 0;
    for (size_t i = skipped; class == CLASS_STRING && i < skipped + sizeof(bits); i++)
        bits = bits << 8 | (i < value->text.size ? (uint8_t)value->text.data[i] : 0u);
    uint64_t abbreviation = (uint64_t) class << (64 - CLASS_BITS) | bits >> CLASS_BITS;
    uint64_t first_unordered = (uint64_t)CLASS_NAN << (64 - CLASS_BITS);
    return is_descending && class < CLASS_NAN ? first_unordered - 1 - abbreviation : abbreviation;
}

/* --- the encoding: the kind, 8 bytes for the number or the size, and a string's bytes ----------
 */

bool value_encode(struct evaluation *evaluation, const struct expression_value *value,
                  struct buffer *out) {
    CHECK(value->kind != EXPRESSION_UNDEFINED && value->kind != EXPRESSION_LIST);
    struct bytes text = value->kind == EXPRESSION_STRING ? value->text : BYTES("");
    if (!evaluation_reserve(evaluation, out, 1 + sizeof(uint64_t) + text.size) ||
        !guard_spend(evaluation->guard, 2 * evaluation_cost_of_bytes(text.size)))
        return false;
    buffer_append_byte(out, (char)value->kind);
    if (value->kind == EXPRESSION_NUMBER) {
        double number = isnan(value->number) ? (double)NAN : value->number + 0.0;
        buffer_append(out, &number, sizeof(number));
    } else {
        buffer_append_u64(out, text.size);
        buffer_append_bytes(out, text);
    }
    return true;
}

struct expression_value value_decode(struct bytes *rest) {
    struct expression_value value = {.kind = (enum expression_kind)rest->data[0]};
    size_t size = 1 + sizeof(uint64_t);
    if (value.kind == EXPRESSION_NUMBER) memcpy(&value.number, rest->data + 1, sizeof(double));
    if (value.kind == EXPRESSION_STRING) {
        value.text = bytes_of(rest->data + size, load_u64(rest->data + 1));
        size += value.text.size;
    }
    *rest = bytes_slice(*rest, size, SIZE_MAX);
    return value;
}
