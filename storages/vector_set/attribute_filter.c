/* attribute_filter.c: evaluates a filter. As in Redis, `and` and `or` need both operands, so one
 * pass over the attributes reads all fields before the program runs. */
#include "storages/vector_set/attribute_filter.h"

#include "base/memory.h"
#include "base/table.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/structures/power.h"
#include "storages/vector_set/attribute_program.h"

enum { COST_OF_FILTER_STEP = 2, COST_OF_SUBSTRING = 8 };
enum { INDEXED_COUNT_MIN = 16 }; /* A shorter list is not worth the memory of its tables. */

/* Both tables have constants of one list. */
struct tuple_index {
    struct table *texts;   /* its strings */
    struct table *numbers; /* one for each numeric value; a string only if no number has it */
    bool has_number;
};

/* A string that is not a number counts as 0. */
static inline double number_of_value(struct attribute_scan *scan, struct attribute_value *value) {
    if (value->is_unconverted && value->text.size <= ATTRIBUTE_NUMBER_SIZE_MAX) {
        scan->units += cost_of_parsing(value->text);
        (void)attribute_parse_number(value->text, &value->number);
        value->is_unconverted = false;
    }
    return value->number;
}

static inline bool value_is_true(const struct attribute_value *value) {
    if (value->kind == ATTRIBUTE_NUMBER) return value->number != 0;
    if (value->kind == ATTRIBUTE_STRING) return value->text.size > 0;
    return value->kind != ATTRIBUTE_NULL;
}

static inline bool values_are_equal(struct attribute_scan *scan, struct attribute_value *a,
                                    struct attribute_value *b) {
    if (a->kind == ATTRIBUTE_STRING && b->kind == ATTRIBUTE_STRING)
        return a->text.size == b->text.size &&
               attribute_spend(scan, COST_STEP + cost_of_bytes(a->text.size)) &&
               bytes_equal(a->text, b->text);
    if (a->kind == ATTRIBUTE_NULL || b->kind == ATTRIBUTE_NULL) return a->kind == b->kind;
    return number_of_value(scan, a) == number_of_value(scan, b);
}

static bool array_has_value(struct attribute_scan *scan, struct bytes array,
                            struct attribute_value *wanted) {
    size_t mark = scan->unescaped.size;
    bool is_found = false;
    struct attribute_value element;
    while (!is_found && attribute_scan_element(scan, &array, &element)) {
        is_found = values_are_equal(scan, wanted, &element);
        scan->unescaped.size = mark;
    }
    return is_found;
}

/* --- long lists ------------------------------------------------------------------------------- */

static struct bytes text_of_constant(const void *constant) {
    return ((const struct attribute_value *)constant)->text;
}

static struct bytes number_of_constant(const void *constant) {
    return bytes_of(&((const struct attribute_value *)constant)->number, sizeof(double));
}

static void index_constant(struct tuple_index *index, struct attribute_value *constant) {
    bool is_number = constant->kind == ATTRIBUTE_NUMBER;
    index->has_number |= is_number;
    if (!is_number && table_find(index->texts, constant->text) == TABLE_NONE)
        table_add(index->texts, constant);
    if (isnan(constant->number)) return;
    if (constant->number == 0) constant->number = 0; /* -0 equals 0 */
    uint32_t position = table_find(index->numbers, number_of_constant(constant));
    if (position == TABLE_NONE)
        table_add(index->numbers, constant);
    else if (is_number)
        (void)table_replace(index->numbers, position, constant);
}

void attribute_filter_index_lists(struct attribute_filter *filter, uint64_t hash_seed) {
    struct attribute_value *constants = (void *)filter->constants.data;
    for (size_t i = 0; i < filter->constants.size / sizeof(*constants); i++) {
        struct attribute_value *list = &constants[i];
        if (list->kind != ATTRIBUTE_TUPLE || list->tuple.count < INDEXED_COUNT_MIN) continue;
        struct tuple_index *index = list->tuple.index = memory_allocate(sizeof(*index));
        *index = (struct tuple_index){.texts = table_create(text_of_constant, hash_seed),
                                      .numbers = table_create(number_of_constant, hash_seed)};
        for (uint32_t k = 0; k < list->tuple.count; k++)
            index_constant(index, &constants[list->tuple.first + k]);
    }
}

void attribute_filter_destroy_indexes(struct attribute_filter *filter) {
    const struct attribute_value *constants = (void *)filter->constants.data;
    for (size_t i = 0; i < filter->constants.size / sizeof(*constants); i++) {
        if (constants[i].kind != ATTRIBUTE_TUPLE || constants[i].tuple.index == NULL) continue;
        table_destroy(constants[i].tuple.index->texts);
        table_destroy(constants[i].tuple.index->numbers);
        memory_release(constants[i].tuple.index);
    }
}

/* Whether values_are_equal() holds for any constant of the list. */
static bool index_has_value(struct attribute_scan *scan, const struct attribute_value *list,
                            struct attribute_value *wanted) {
    const struct tuple_index *index = list->tuple.index;
    bool is_string = wanted->kind == ATTRIBUTE_STRING;
    uint64_t units = 2 * cost_of_table_lookup(list->tuple.count) +
                     (is_string ? cost_of_bytes(wanted->text.size) : 0);
    if (wanted->kind == ATTRIBUTE_NULL || !attribute_spend(scan, units)) return false;
    if (is_string && table_find(index->texts, wanted->text) != TABLE_NONE) return true;
    if (is_string && !index->has_number) return false;
    double number = number_of_value(scan, wanted);
    if (number == 0) number = 0;
    const struct attribute_value *found =
        table_get(index->numbers, bytes_of(&number, sizeof(number)));
    return found != NULL && (!is_string || found->kind == ATTRIBUTE_NUMBER);
}

/* --- the program ------------------------------------------------------------------------------ */

static bool value_is_in(struct attribute_filter *filter, struct attribute_value *part,
                        const struct attribute_value *whole) {
    struct attribute_scan *scan = &filter->scan;
    if (whole->kind == ATTRIBUTE_ARRAY) return array_has_value(scan, whole->text, part);
    if (whole->kind == ATTRIBUTE_TUPLE) {
        if (whole->tuple.index != NULL) return index_has_value(scan, whole, part);
        struct attribute_value *constants = (void *)filter->constants.data;
        size_t i = 0, count = whole->tuple.count;
        while (i < count && !values_are_equal(scan, part, &constants[whole->tuple.first + i]))
            i++;
        scan->units += i * COST_STEP;
        return i < count;
    }
    if (part->kind != ATTRIBUTE_STRING || whole->kind != ATTRIBUTE_STRING) return false;
    return part->text.size <= whole->text.size &&
           attribute_spend(scan, COST_OF_SUBSTRING + whole->text.size + part->text.size) &&
           memmem(whole->text.data, whole->text.size, part->text.data, part->text.size) != NULL;
}

static inline double operate_on_numbers(struct attribute_scan *scan,
                                        enum attribute_operation operation, double a, double b) {
    switch (operation) {
    case ATTRIBUTE_LESS:
        return a < b;
    case ATTRIBUTE_AT_MOST:
        return a <= b;
    case ATTRIBUTE_GREATER:
        return a > b;
    case ATTRIBUTE_AT_LEAST:
        return a >= b;
    case ATTRIBUTE_ADD:
        return a + b;
    case ATTRIBUTE_SUBTRACT:
        return a - b;
    case ATTRIBUTE_MULTIPLY:
        return a * b;
    case ATTRIBUTE_DIVIDE:
        return a / b;
    case ATTRIBUTE_REMAINDER:
        scan->units += cost_of_remainder(a, b);
        return power_remainder(a, b);
    default:
        scan->units += COST_POWER;
        return power(a, b);
    }
}

static inline double operate_on_values(struct attribute_filter *filter,
                                       enum attribute_operation operation,
                                       struct attribute_value *a, struct attribute_value *b) {
    struct attribute_scan *scan = &filter->scan;
    switch (operation) {
    case ATTRIBUTE_NOT:
        return !value_is_true(b);
    case ATTRIBUTE_OR:
        return value_is_true(a) || value_is_true(b);
    case ATTRIBUTE_AND:
        return value_is_true(a) && value_is_true(b);
    case ATTRIBUTE_EQUAL:
        return values_are_equal(scan, a, b);
    case ATTRIBUTE_UNEQUAL:
        return !values_are_equal(scan, a, b);
    case ATTRIBUTE_IN:
        return value_is_in(filter, a, b);
    default:
        return operate_on_numbers(scan, operation, number_of_value(scan, a),
                                  number_of_value(scan, b));
    }
}

static bool run_filter(struct attribute_filter *filter) {
    const struct attribute_step *steps = (const void *)filter->steps.data;
    const struct attribute_value *constants = (const void *)filter->constants.data;
    struct attribute_value *top = filter->stack; /* the first free place */
    for (size_t i = 0, count = filter->steps.size / sizeof(*steps); i < count; i++) {
        enum attribute_operation operation = steps[i].operation;
        if (operation == ATTRIBUTE_PUSH_CONSTANT) {
            *top++ = constants[steps[i].index];
        } else if (operation == ATTRIBUTE_PUSH_FIELD) {
            *top++ = filter->fields[steps[i].index];
        } else {
            struct attribute_value *right = top - 1;
            if (operation != ATTRIBUTE_NOT) top--;
            double result = operate_on_values(filter, operation, top - 1, right);
            top[-1] = (struct attribute_value){.kind = ATTRIBUTE_NUMBER, .number = result};
        }
        if (!attribute_spend(&filter->scan, COST_OF_FILTER_STEP) || filter->scan.error != NULL)
            return false;
    }
    return value_is_true(filter->stack);
}

void attribute_filter_limit_memory(struct attribute_filter *filter,
                                   bool (*may_allocate)(void *context, uint64_t bytes),
                                   void *context) {
    filter->scan.may_allocate = may_allocate;
    filter->scan.context = context;
}

bool attribute_filter_matches(struct attribute_filter *filter, struct bytes attributes,
                              uint64_t *units) {
    if (filter->scan.error != NULL) return false;
    bool matches =
        attribute_scan_fields(&filter->scan, attributes, filter->names, filter->fields) &&
        run_filter(filter);
    *units += filter->scan.units;
    return matches;
}

const char *attribute_filter_error(const struct attribute_filter *filter) {
    return filter->scan.error;
}
