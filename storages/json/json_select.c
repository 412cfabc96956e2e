/* json_select.c: see json_select.h. The functions that select return false when a visitor has ended
 * the evaluation or the budget is exhausted.
 *
 * As in RedisJSON, a comparison holds if it holds for any pair of its operands' values. So nothing
 * equals an absent value, and `!=` holds for it. */
#include "storages/json/json_select.h"

#include "base/memory.h"
#include "base/number.h"
#include "storages/json/json_compare.h"
#include "storages/json/json_regex.h"

enum { COST_OF_STEP = 3, KEPT_PATTERNS_MAX = 16 };

/* What is the same for every value that a filter tests. */
struct memo {
    bool is_known;
    struct json_value value;  /* of a singular absolute query; zeroed if it has none */
    struct json_regex *regex; /* of a literal pattern */
};

struct selection {
    const struct json_path *path;
    struct json_value root;
    struct json_budget *budget;
    bool clamps_indexes;
    struct memo *memos;
    unsigned kept_patterns;
    struct buffer text, pattern;
};

static const struct json_path_node *node_of(const struct selection *selection, uint32_t id) {
    return json_path_node(selection->path, id);
}

static bool select_from(struct selection *selection, uint32_t segment,
                        const struct json_match *match, struct json_visitor *visitor);

/* --- operands --------------------------------------------------------------------------------- */

struct counter {
    struct json_visitor visitor;
    uint64_t count, enough;
    struct json_value last;
};

static bool count_value(struct json_visitor *visitor, const struct json_match *match) {
    struct counter *counter = (struct counter *)visitor;
    counter->last = match->value;
    return ++counter->count < counter->enough;
}

static bool visit_operand(struct selection *selection, uint32_t id, struct json_value current,
                          struct json_visitor *visitor);

static struct counter count_values(struct selection *selection, uint32_t id,
                                   struct json_value current, uint64_t enough) {
    struct counter counter = {.visitor = {count_value}, .enough = enough};
    (void)visit_operand(selection, id, current, &counter.visitor);
    return counter;
}

/* A large string is copied, and a pattern may be copied twice. */
static bool pay_contents(struct selection *selection, struct json_value string, uint64_t units) {
    struct json_budget *budget = selection->budget;
    return json_spend(budget, units) && budget->permits(budget, 2 * (uint64_t)string.size);
}

static bool visit_value(struct json_value value, struct json_visitor *visitor) {
    return visitor->visit(visitor, &(struct json_match){.value = value});
}

static bool visit_number(uint64_t number, struct json_visitor *visitor) {
    char text[NUMBER_TEXT_MAX];
    return visit_value(json_value_of(bytes_of(text, number_print_u64(text, number))), visitor);
}

/* The length of a string is its number of characters. */
static bool visit_length(struct selection *selection, struct json_value value,
                         struct json_visitor *visitor) {
    enum json_kind kind = json_kind_of(value);
    if (kind & JSON_CONTAINERS)
        return json_spend(selection->budget, json_cost_of_lookup(value.size)) &&
               visit_number(json_length(value), visitor);
    if (kind != JSON_STRING) return true;
    if (!pay_contents(selection, value, value.size)) return false;
    struct bytes text = json_string_contents(value, &selection->text);
    uint64_t length = 0;
    for (size_t i = 0; i < text.size; i++)
        length += (text.data[i] & 0xc0) != 0x80;
    return visit_number(length, visitor);
}

static bool visit_absolute(struct selection *selection, const struct json_path_node *query,
                           struct json_visitor *visitor) {
    struct json_match root = {.value = selection->root};
    if (!query->is_singular) return select_from(selection, query->first, &root, visitor);
    struct memo *memo = &selection->memos[query->memo];
    if (!memo->is_known) {
        struct counter counter = {.visitor = {count_value}, .enough = 1};
        (void)select_from(selection, query->first, &root, &counter.visitor);
        *memo = (struct memo){.is_known = true, .value = counter.last};
    }
    return memo->value.data == NULL || visit_value(memo->value, visitor);
}

static bool visit_operand(struct selection *selection, uint32_t id, struct json_value current,
                          struct json_visitor *visitor) {
    const struct json_path_node *node = node_of(selection, id);
    if (!json_spend(selection->budget, COST_OF_STEP)) return false;
    if (node->kind == PATH_LITERAL)
        return visit_value(json_value_of(json_path_text(selection->path, node)), visitor);
    if (node->kind == PATH_RELATIVE)
        return select_from(selection, node->first, &(struct json_match){.value = current}, visitor);
    if (node->kind == PATH_ABSOLUTE) return visit_absolute(selection, node, visitor);
    if (node->kind == PATH_COUNT)
        return visit_number(count_values(selection, node->first, current, UINT64_MAX).count,
                            visitor);
    /* The text of a computed number would not outlive its visit. The parser refuses that. */
    const struct json_path_node *inner = node_of(selection, node->first);
    CHECK(inner->kind != PATH_LENGTH && inner->kind != PATH_COUNT);
    struct counter argument = count_values(selection, node->first, current, 2);
    if (argument.count != 1) return true;
    return node->kind == PATH_VALUE ? visit_value(argument.last, visitor)
                                    : visit_length(selection, argument.last, visitor);
}

/* --- tests ------------------------------------------------------------------------------------ */

static struct json_regex *compile(struct selection *selection, const struct json_path_node *test,
                                  struct json_value pattern) {
    if (!pay_contents(selection, pattern, pattern.size)) return NULL;
    struct bytes text = json_string_contents(pattern, &selection->text);
    if (test->kind == PATH_MATCH) {
        selection->pattern.size = 0;
        buffer_append_bytes(&selection->pattern, BYTES("\\A(?:"));
        buffer_append_bytes(&selection->pattern, text);
        buffer_append_bytes(&selection->pattern, BYTES(")\\z"));
        text = buffer_bytes(&selection->pattern);
    }
    struct json_budget *budget = selection->budget;
    bool is_unsupported;
    struct json_regex *regex = json_regex_create(text, &budget->work, &is_unsupported);
    if (is_unsupported && budget->refuse_pattern != NULL) budget->refuse_pattern(budget);
    return regex;
}

static bool matches_pattern(struct selection *selection, const struct json_path_node *test,
                            struct json_value text, struct json_value pattern) {
    if (json_kind_of(text) != JSON_STRING || json_kind_of(pattern) != JSON_STRING) return false;
    struct memo *memo = &selection->memos[test->memo];
    struct json_regex *regex = memo->is_known ? memo->regex : compile(selection, test, pattern);
    bool is_literal =
        node_of(selection, node_of(selection, test->first)->next)->kind == PATH_LITERAL;
    if (!memo->is_known && is_literal && selection->kept_patterns < KEPT_PATTERNS_MAX) {
        *memo = (struct memo){.is_known = true, .regex = regex};
        selection->kept_patterns++;
    }
    bool matches = regex != NULL && pay_contents(selection, text, text.size / 4) &&
                   json_regex_search(regex, json_string_contents(text, &selection->text),
                                     &selection->budget->work);
    if (!memo->is_known) json_regex_destroy(regex);
    return matches;
}

static bool holds_for(struct selection *selection, const struct json_path_node *test,
                      struct json_value left, struct json_value right) {
    struct json_budget *budget = selection->budget;
    if (test->kind >= PATH_SEARCH) return matches_pattern(selection, test, left, right);
    if (test->kind == PATH_LESS || test->kind == PATH_AT_MOST) {
        if (json_is_less(left, right, budget)) return true;
    } else if (test->kind != PATH_EQUAL && json_is_less(right, left, budget)) {
        return true;
    }
    return test->kind != PATH_LESS && test->kind != PATH_GREATER &&
           json_equal(left, right, JSON_EQUAL_VALUES, budget);
}

struct comparison {
    struct json_visitor visitor;
    struct selection *selection;
    const struct json_path_node *test;
    struct json_value current, left;
    bool holds;
};

static bool compare_right(struct json_visitor *visitor, const struct json_match *match) {
    struct comparison *pair = (struct comparison *)visitor;
    pair->holds = holds_for(pair->selection, pair->test, pair->left, match->value);
    return !pair->holds;
}

static bool compare_left(struct json_visitor *visitor, const struct json_match *match) {
    struct comparison *comparison = (struct comparison *)visitor, pair = *comparison;
    pair.visitor.visit = compare_right;
    pair.left = match->value;
    (void)visit_operand(pair.selection, node_of(pair.selection, pair.test->first)->next,
                        pair.current, &pair.visitor);
    comparison->holds = pair.holds;
    return !pair.holds;
}

static bool holds(struct selection *selection, uint32_t id, struct json_value current) {
    const struct json_path_node *test = node_of(selection, id);
    if (!json_spend(selection->budget, COST_OF_STEP)) return false;
    if (test->kind == PATH_NOT) return !holds(selection, test->first, current);
    if (test->kind == PATH_OR || test->kind == PATH_AND) {
        bool deciding = test->kind == PATH_OR;
        for (id = test->first; id != 0; id = node_of(selection, id)->next)
            if (holds(selection, id, current) == deciding) return deciding;
        return !deciding;
    }
    if (test->kind == PATH_LITERAL) return json_path_text(selection->path, test).data[0] != 'f';
    if (test->kind > PATH_LITERAL) return count_values(selection, id, current, 1).count > 0;
    struct comparison comparison = {{compare_left}, selection, test, current};
    (void)visit_operand(selection, test->first, current, &comparison.visitor);
    return comparison.holds;
}

/* --- selectors -------------------------------------------------------------------------------- */

/* One selector at work on one container. */
struct step {
    struct selection *selection;
    const struct json_match *container;
    uint32_t segment; /* the one for its items */
    struct json_visitor *visitor;
};

static bool select_item(const struct step *step, const struct json_item *item) {
    struct json_match match = {item->value, step->container->value, item->offset, item->index,
                               step->container->depth + 1};
    return select_from(step->selection, step->segment, &match, step->visitor);
}

static bool pay_lookup(const struct step *step) {
    return json_spend(step->selection->budget, json_cost_of_lookup(step->container->value.size));
}

static bool select_name(const struct step *step, struct bytes name) {
    struct json_item member;
    if (!pay_lookup(step) || !json_spend(step->selection->budget, name.size / 2)) return false;
    return !json_find_member(step->container->value, name, &member) || select_item(step, &member);
}

static bool select_index(const struct step *step, int64_t index) {
    struct json_value array = step->container->value;
    struct json_item element;
    if (!pay_lookup(step)) return false;
    if (index < 0) index += json_length(array);
    if (index < 0 && !step->selection->clamps_indexes) return true;
    return !json_item_at(array, index < 0 ? 0 : (uint32_t)index, &element) ||
           select_item(step, &element);
}

static int64_t slice_bound(int32_t given, int64_t length, int64_t lowest) {
    int64_t bound = given < 0 ? given + length : given;
    return bound < lowest ? lowest : bound > length + lowest ? length + lowest : bound;
}

static bool select_backward(const struct step *step, const struct json_path_node *slice,
                            int64_t length) {
    int32_t start = slice->range.start == PATH_NO_BOUND ? -1 : slice->range.start;
    int64_t end = slice_bound(slice->range.end, length, -1);
    for (int64_t index = slice_bound(start, length, -1); index > end; index += slice->range.step)
        if (!select_index(step, index)) return false;
    return true;
}

static bool select_slice(const struct step *step, const struct json_path_node *slice) {
    struct json_budget *budget = step->selection->budget;
    if (!pay_lookup(step)) return false;
    int64_t length = json_length(step->container->value);
    if (slice->range.step <= 0)
        return slice->range.step == 0 || select_backward(step, slice, length);
    int64_t start = slice_bound(slice->range.start, length, 0);
    int64_t end =
        slice->range.end == PATH_NO_BOUND ? length : slice_bound(slice->range.end, length, 0);
    struct json_cursor cursor = json_items_from(step->container->value, (uint32_t)start);
    struct json_item element;
    for (int64_t index = start; index < end && json_next_within(budget, &cursor, &element); index++)
        if ((index - start) % slice->range.step == 0 && !select_item(step, &element)) return false;
    return budget->work > 0;
}

/* The items of these kinds for which the test holds, if there is one. */
static bool select_items(const struct step *step, unsigned kinds, uint32_t test) {
    struct json_budget *budget = step->selection->budget;
    struct json_cursor cursor = json_items_from(step->container->value, 0);
    for (struct json_item item; json_next_within(budget, &cursor, &item);)
        if ((json_kind_of(item.value) & kinds) &&
            (test == 0 || holds(step->selection, test, item.value)) && !select_item(step, &item))
            return false;
    return budget->work > 0;
}

static bool apply_selector(const struct step *step, const struct json_path_node *selector) {
    bool is_array = json_kind_of(step->container->value) == JSON_ARRAY;
    switch (selector->kind) {
    case PATH_NAME:
        return is_array || select_name(step, json_path_text(step->selection->path, selector));
    case PATH_INDEX:
        return !is_array || select_index(step, selector->range.start);
    case PATH_SLICE:
        return !is_array || select_slice(step, selector);
    default:
        return select_items(step, JSON_ANY, selector->first);
    }
}

static bool select_from(struct selection *selection, uint32_t segment,
                        const struct json_match *match, struct json_visitor *visitor) {
    if (!json_spend(selection->budget, COST_OF_STEP)) return false;
    if (segment == 0) return visitor->visit(visitor, match);
    if (!(json_kind_of(match->value) & JSON_CONTAINERS)) return true;
    const struct json_path_node *node = node_of(selection, segment);
    struct step step = {selection, match, node->next, visitor};
    for (uint32_t id = node->first; id != 0; id = node_of(selection, id)->next)
        if (!json_spend(selection->budget, COST_OF_STEP) ||
            !apply_selector(&step, node_of(selection, id)))
            return false;
    step.segment = segment;
    return node->kind != PATH_DESCENDANTS || select_items(&step, JSON_CONTAINERS, 0);
}

void json_select(const struct json_query *query, struct json_visitor *visitor) {
    struct selection selection = {query->path, query->root, query->budget, query->clamps_indexes};
    uint32_t memo_count = query->path->memo_count;
    if (!json_spend(query->budget, 2 * (uint64_t)memo_count)) return;
    if (memo_count > 0) selection.memos = memory_allocate_zeroed(memo_count * sizeof(struct memo));
    (void)select_from(&selection, query->path->first, &(struct json_match){.value = query->root},
                      visitor);
    if (selection.text.data == NULL && memo_count == 0) return;
    for (uint32_t i = 0; i < memo_count; i++)
        json_regex_destroy(selection.memos[i].regex);
    memory_release(selection.memos);
    buffer_clear(&selection.text);
    buffer_clear(&selection.pattern);
}
