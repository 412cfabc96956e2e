/* fuzz_expression.c: the input is an expression, and after a line feed the value of every property
 * whose name begins with `s`. An evaluation can be repeated with exactly the work that it counted.
 */
#include "storages/search/schema/expression.h"

enum { BUDGET = 500000 };

struct row {
    struct expression_context context;
    struct bytes text;
};

static bool permits(struct json_budget *budget, uint64_t bytes) {
    (void)budget;
    (void)bytes;
    return true;
}

static struct expression_value property(struct expression_context *context, struct bytes name) {
    CHECK(name.size > 0);
    if (name.data[0] == 's') return expression_string(((struct row *)context)->text);
    if (name.data[0] == 'n') return expression_number((double)name.size);
    return expression_undefined("absent");
}

static void check_equal(struct expression_value a, struct expression_value b) {
    CHECK(a.kind == b.kind);
    CHECK(expression_is_true(a) == expression_is_true(b));
    if (a.kind == EXPRESSION_NUMBER) CHECK(load_u64(&a.number) == load_u64(&b.number));
    if (a.kind == EXPRESSION_STRING) CHECK(a.text.data != NULL && bytes_equal(a.text, b.text));
}

static void check_evaluation(const struct expression *expression, struct bytes text) {
    struct json_budget budget = {BUDGET, permits};
    struct text_space space = {0};
    struct row row = {{property, &budget, &space}, text};
    struct expression_value value = expression_evaluate(expression, &row.context);
    CHECK(row.context.built_size <= EXPRESSION_BUILT_MAX);
    if (budget.work > 0) {
        uint64_t spent = BUDGET - budget.work;
        budget.work = spent + 1;
        check_equal(value, expression_evaluate(expression, &row.context));
        CHECK(budget.work == 1);
        budget.work = spent / 2;
        (void)expression_evaluate(expression, &row.context);
        CHECK(budget.work == 0);
    }
    text_space_clear(&space);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    const uint8_t *line_feed = size == 0 ? NULL : memchr(data, '\n', size);
    struct bytes text = bytes_of(data, line_feed == NULL ? size : (size_t)(line_feed - data));
    struct buffer error = {0};
    struct expression *expression = expression_parse(text, &error);
    CHECK((expression == NULL) == (error.size > 0));
    if (expression != NULL)
        check_evaluation(expression, line_feed == NULL
                                         ? BYTES("")
                                         : bytes_of(line_feed + 1, size - text.size - 1));
    expression_destroy(expression);
    buffer_clear(&error);
    return 0;
}
