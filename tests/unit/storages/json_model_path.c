/* json_model_path.c: the paths of json_model.h. A path is built one segment at a time, and each
 * segment maps the list of matches to the next, as RFC 9535 defines it. */
#include "tests/unit/storages/json_model.h"

enum { SELECTORS_MAX = 3, SEGMENTS_MAX = 7, MATCHES_MAX = 20000 };

enum selector_kind { NAME, INDEX, SLICE, WILDCARD, FILTER };
enum relation { EXISTS, IS_ABSENT, EQUAL, UNEQUAL, LESS, AT_LEAST, RELATIONS };

struct selector {
    enum selector_kind kind;
    struct bytes name; /* in a filter, NULL stands for the tested value itself */
    int64_t start, end, step;
    enum relation relation; /* to `start` */
};

struct segment {
    struct selector selectors[SELECTORS_MAX];
    uint32_t count;
    bool descends;
};

/* --- evaluating ------------------------------------------------------------------------------- */

static struct model_match match_of_item(struct model_match container, int64_t index) {
    return (struct model_match){container.value->items[index].value, container.value,
                                container.depth + 1};
}

static void add_item(struct model_match container, int64_t index, struct buffer *out) {
    if (index < 0 || index >= container.value->length) return;
    struct model_match match = match_of_item(container, index);
    buffer_append(out, &match, sizeof(match));
}

static bool passes(const struct selector *filter, const struct model_value *value) {
    if (filter->name.data != NULL) {
        uint32_t index = value->kind == MODEL_OBJECT ? model_find(value, filter->name) : UINT32_MAX;
        value = index < value->length ? value->items[index].value : NULL;
    }
    if (filter->relation <= IS_ABSENT) return (value != NULL) == (filter->relation == EXISTS);
    if (value == NULL || value->kind != MODEL_NUMBER) return filter->relation == UNEQUAL;
    double operand = (double)filter->start;
    if (filter->relation <= UNEQUAL)
        return (value->number == operand) == (filter->relation == EQUAL);
    return (value->number < operand) == (filter->relation == LESS);
}

static void select_slice(const struct selector *slice, struct model_match array,
                         struct buffer *out) {
    int64_t length = array.value->length;
    int64_t start = slice->start + (slice->start < 0 ? length : 0);
    int64_t end = slice->end + (slice->end < 0 ? length : 0);
    if (slice->step > 0 && start < 0) start = 0;
    if (slice->step < 0 && start >= length) start = length - 1;
    for (int64_t index = start; slice->step > 0 ? index < end : index > end; index += slice->step)
        add_item(array, index, out);
}

static void select_in(const struct selector *selector, struct model_match match,
                      struct buffer *out) {
    const struct model_value *value = match.value;
    if (selector->kind == NAME && value->kind == MODEL_OBJECT)
        add_item(match, model_find(value, selector->name), out);
    if (selector->kind == INDEX && value->kind == MODEL_ARRAY)
        add_item(match, selector->start + (selector->start < 0 ? value->length : 0), out);
    if (selector->kind == SLICE && value->kind == MODEL_ARRAY) select_slice(selector, match, out);
    for (uint32_t i = 0; selector->kind >= WILDCARD && i < value->length; i++)
        if (selector->kind == WILDCARD || passes(selector, value->items[i].value))
            add_item(match, i, out);
}

static void apply_segment(const struct segment *segment, struct model_match match,
                          struct buffer *out) {
    if (!model_is_container(match.value)) return;
    for (uint32_t i = 0; i < segment->count; i++)
        select_in(&segment->selectors[i], match, out);
    for (uint32_t i = 0; segment->descends && i < match.value->length; i++)
        apply_segment(segment, match_of_item(match, i), out);
}

/* --- generating ------------------------------------------------------------------------------- */

static void print_selector(const struct selector *selector, struct buffer *out) {
    static const char *const operators[RELATIONS] = {"", "", "==", "!=", "<", ">="};
    long long start = selector->start;
    if (selector->kind == INDEX) buffer_append_format(out, "%lld", start);
    if (selector->kind == SLICE)
        buffer_append_format(out, "%lld:%lld:%lld", start, (long long)selector->end,
                             (long long)selector->step);
    if (selector->kind == WILDCARD) buffer_append_byte(out, '*');
    if (selector->kind == NAME)
        buffer_append_format(out, "\"%.*s\"", (int)selector->name.size, selector->name.data);
    if (selector->kind != FILTER) return;
    buffer_append_format(out, "?(%s@", selector->relation == IS_ABSENT ? "!" : "");
    if (selector->name.data != NULL) buffer_append_format(out, ".%s", selector->name.data);
    if (selector->relation > IS_ABSENT)
        buffer_append_format(out, "%s%lld", operators[selector->relation], start);
    buffer_append_byte(out, ')');
}

/* Prefers the ends, and items that are or may contain a value of this kind. */
static uint32_t choose_item(struct model *model, const struct model_value *container,
                            enum model_kind kind) {
    if (model_one_in(model, 5)) return model_one_in(model, 2) ? 0 : container->length - 1;
    uint32_t index = model_below(model, container->length);
    for (uint32_t tries = model_below(model, 40); tries > 0; tries--) {
        const struct model_value *value = container->items[index].value;
        if (value->kind == kind || model_is_container(value)) break;
        index = (index + 1) % container->length;
    }
    return index;
}

static struct selector random_selector(struct model *model, const struct model_value *container,
                                       enum model_kind kind, bool is_wide) {
    static const int64_t steps[] = {1, 1, 1, 2, 7, 300, -1, -5};
    int64_t length = container->length, index = choose_item(model, container, kind);
    int64_t start = model_one_in(model, 3) ? index - length : index;
    if (model_one_in(model, 30)) start = start < 0 ? -length - 1 : length;
    uint32_t choice = is_wide ? model_below(model, 4) : UINT32_MAX;
    if (choice == 0) return (struct selector){WILDCARD};
    if (choice == 1)
        return (struct selector){FILTER, model_one_in(model, 2) ? BYTES("a") : (struct bytes){0},
                                 model_below(model, 12), .relation = model_below(model, RELATIONS)};
    if (container->kind == MODEL_OBJECT)
        return (struct selector){NAME, model_one_in(model, 30) ? BYTES("b")
                                                               : container->items[index].name};
    if (choice != 2) return (struct selector){INDEX, .start = start};
    int64_t step = steps[model_below(model, COUNT_OF(steps))];
    int64_t span = model_below(model, step < 0 || model_one_in(model, 2) ? 6 : length + 2);
    return (struct selector){SLICE, .start = start, .end = start + span * (step < 0 ? step : 1),
                             .step = step};
}

/* Does nothing if the path would have too many matches. */
static void add_segment(const struct segment *segment, struct model_path *path) {
    struct buffer matches = {0};
    for (uint32_t i = 0; i < model_match_count(path); i++)
        apply_segment(segment, model_match_at(path, i), &matches);
    if (matches.size > MATCHES_MAX * sizeof(struct model_match)) {
        buffer_clear(&matches);
        return;
    }
    buffer_clear(&path->matches);
    path->matches = matches;
    path->is_singular &=
        !segment->descends && segment->count == 1 && segment->selectors[0].kind <= INDEX;
    buffer_append_format(&path->text, segment->descends ? "..[" : "[");
    for (uint32_t i = 0; i < segment->count; i++) {
        print_selector(&segment->selectors[i], &path->text);
        buffer_append_byte(&path->text, i + 1 < segment->count ? ',' : ']');
    }
}

void model_random_path(struct model *model, struct model_value *root, enum model_kind kind,
                       struct model_path *path) {
    path->text.size = path->matches.size = 0;
    path->is_singular = true;
    buffer_append_byte(&path->text, '$');
    buffer_append(&path->matches, &(struct model_match){root}, sizeof(struct model_match));
    bool may_be_wide = model_one_in(model, 2);
    for (uint32_t i = 0; i < SEGMENTS_MAX && model_match_count(path) > 0; i++) {
        const struct model_value *value =
            model_match_at(path, model_below(model, model_match_count(path))).value;
        if (!model_is_container(value) || value->length == 0) return;
        if (model_one_in(model, value->kind == kind ? 2 : i == 0 ? 100 : 5)) return;
        bool is_wide = may_be_wide && model_one_in(model, 2);
        struct segment segment = {.count = is_wide ? 1 + model_below(model, SELECTORS_MAX) : 1,
                                  .descends = is_wide && model_one_in(model, 3)};
        for (uint32_t n = 0; n < segment.count; n++)
            segment.selectors[n] = random_selector(model, value, kind, is_wide);
        add_segment(&segment, path);
    }
}

void model_path_clear(struct model_path *path) {
    buffer_clear(&path->text);
    buffer_clear(&path->matches);
}
