/* expression.c: evaluates the tree of an expression, and its operators. */
#include "storages/search/schema/expression_internal.h"

#include <math.h>

#include "storages/core/keyspace/costs.h"
#include "storages/core/structures/power.h"

enum { COST_OF_TERM = 4 };

bool expression_is_true(struct expression_value value) {
    if (value.kind == EXPRESSION_STRING) return value.text.size > 0;
    if (value.kind == EXPRESSION_LIST) return value.list.count > 0;
    return value.kind == EXPRESSION_NUMBER && value.number != 0 && !isnan(value.number);
}

/* The logic has three values, as in SQL. `deciding` is true for `||`. */
static bool decides(struct expression_value value, bool deciding) {
    return value.kind != EXPRESSION_UNDEFINED && expression_is_true(value) == deciding;
}

static bool order_satisfies(enum expression_operator operation, bool is_less, bool is_equal,
                            bool is_greater) {
    if (operation == OPERATOR_EQUAL) return is_equal;
    if (operation == OPERATOR_UNEQUAL) return !is_equal;
    if (operation == OPERATOR_LESS) return is_less;
    if (operation == OPERATOR_GREATER) return is_greater;
    return is_equal || (operation == OPERATOR_AT_MOST ? is_less : is_greater);
}

/* Two strings compare by their bytes, and anything else as numbers. Values that cannot be compared
 * in either way have no order, and are equal only if both are null. */
static struct expression_value compare(struct expression_context *context,
                                       enum expression_operator operation,
                                       struct expression_value left,
                                       struct expression_value right) {
    if (left.kind == EXPRESSION_STRING && right.kind == EXPRESSION_STRING) {
        size_t common = left.text.size < right.text.size ? left.text.size : right.text.size;
        int order = json_spend(context->budget, cost_of_bytes(common))
                        ? bytes_compare(left.text, right.text)
                        : 0;
        return expression_number(order_satisfies(operation, (order < 0), order == 0, (order > 0)));
    }
    struct expression_value a = expression_as_number(context, left);
    struct expression_value b = expression_as_number(context, right);
    if (a.kind == EXPRESSION_NUMBER && b.kind == EXPRESSION_NUMBER)
        return expression_number(order_satisfies(operation, (a.number < b.number),
                                                 a.number == b.number, (a.number > b.number)));
    if (operation != OPERATOR_EQUAL && operation != OPERATOR_UNEQUAL)
        return a.kind == EXPRESSION_NUMBER || right.kind == EXPRESSION_NULL ? b : a;
    bool are_null = left.kind == EXPRESSION_NULL && right.kind == EXPRESSION_NULL;
    return expression_number(are_null == (operation == OPERATOR_EQUAL));
}

static double calculate(struct json_budget *budget, enum expression_operator operation, double a,
                        double b) {
    switch (operation) {
    case OPERATOR_ADD:
        return a + b;
    case OPERATOR_SUBTRACT:
        return a - b;
    case OPERATOR_MULTIPLY:
        return a * b;
    case OPERATOR_DIVIDE:
        return a / b;
    case OPERATOR_REMAINDER:
        return json_spend(budget, cost_of_remainder(a, b)) ? power_remainder(a, b) : 0;
    default:
        return json_spend(budget, COST_POWER) ? power(a, b) : 0;
    }
}

static struct expression_value combine(struct expression_context *context,
                                       enum expression_operator operation,
                                       struct expression_value left,
                                       struct expression_value right) {
    bool is_logical = operation <= OPERATOR_AND, deciding = operation == OPERATOR_OR;
    if (is_logical && decides(right, deciding)) return expression_number(deciding);
    if (operation >= OPERATOR_ADD) {
        left = expression_as_number(context, left);
        right = expression_as_number(context, right);
    }
    if (left.kind == EXPRESSION_UNDEFINED) return left;
    if (right.kind == EXPRESSION_UNDEFINED) return right;
    if (is_logical) return expression_number(!deciding);
    if (operation < OPERATOR_ADD) return compare(context, operation, left, right);
    return expression_number(calculate(context->budget, operation, left.number, right.number));
}

static struct expression_value evaluate(const struct expression *expression, uint32_t id,
                                        struct expression_context *context);

static struct expression_value evaluate_chain(const struct expression *expression, uint32_t id,
                                              struct expression_context *context) {
    struct expression_value left = evaluate(expression, id, context);
    while ((id = expression_term(expression, id)->next) != 0 && context->budget->work > 0) {
        enum expression_operator operation = expression_term(expression, id)->joined_by;
        if (operation <= OPERATOR_AND && decides(left, operation == OPERATOR_OR))
            return expression_number(operation == OPERATOR_OR);
        left = combine(context, operation, left, evaluate(expression, id, context));
    }
    return left;
}

/* Out of line, so that only calls have the arguments in their stack frames. */
static __attribute__((noinline)) struct expression_value
evaluate_call(const struct expression *expression, const struct term *call,
              struct expression_context *context) {
    struct expression_value args[EXPRESSION_ARGUMENTS_MAX];
    uint32_t count = 0;
    for (uint32_t id = call->first; id != 0; id = expression_term(expression, id)->next)
        args[count++] = evaluate(expression, id, context);
    return expression_call(context, call->function, args, count);
}

static struct expression_value evaluate(const struct expression *expression, uint32_t id,
                                        struct expression_context *context) {
    if (!json_spend(context->budget, COST_OF_TERM))
        return expression_undefined("The expression needs too much work");
    const struct term *term = expression_term(expression, id);
    struct expression_value operand;
    switch (term->kind) {
    case TERM_NULL:
        return (struct expression_value){EXPRESSION_NULL};
    case TERM_NUMBER:
        return expression_number(term->number);
    case TERM_STRING:
        return expression_string(expression_text_of(expression, term));
    case TERM_PROPERTY:
        return context->property(context, expression_text_of(expression, term));
    case TERM_NOT:
        operand = evaluate(expression, term->first, context);
        if (operand.kind == EXPRESSION_UNDEFINED) return operand;
        return expression_number(!expression_is_true(operand));
    case TERM_MINUS:
        operand = expression_as_number(context, evaluate(expression, term->first, context));
        return operand.kind == EXPRESSION_NUMBER ? expression_number(-operand.number) : operand;
    case TERM_CHAIN:
        return evaluate_chain(expression, term->first, context);
    default:
        return evaluate_call(expression, term, context);
    }
}

struct expression_value expression_evaluate(const struct expression *expression,
                                            struct expression_context *context) {
    context->built_size = 0;
    return evaluate(expression, expression->root, context);
}
