/* attribute_filter_parse.c: turns an expression into postfix order (the shunting-yard algorithm).
 *
 * As in Redis, an expression is valid if every operator finds its operands and one value remains,
 * so `1 2 +` is valid too. The error quotes the text after a malformed token, or all of the text if
 * nothing follows that token or only the structure is wrong. */
#include "base/memory.h"
#include "base/sort.h"
#include "storages/vector_set/attribute_filter.h"
#include "storages/vector_set/attribute_program.h"

struct filter_operator {
    const char *text;
    enum attribute_operation operation;
    int precedence;
};

/* An operator comes before those that are a prefix of it. */
static const struct filter_operator filter_operators[] = {
    {"(", ATTRIBUTE_OPEN, 0},      {")", ATTRIBUTE_CLOSE, 1},    {"or", ATTRIBUTE_OR, 1},
    {"||", ATTRIBUTE_OR, 1},       {"and", ATTRIBUTE_AND, 2},    {"&&", ATTRIBUTE_AND, 2},
    {"==", ATTRIBUTE_EQUAL, 3},    {"!=", ATTRIBUTE_UNEQUAL, 3}, {"<=", ATTRIBUTE_AT_MOST, 3},
    {">=", ATTRIBUTE_AT_LEAST, 3}, {"<", ATTRIBUTE_LESS, 3},     {">", ATTRIBUTE_GREATER, 3},
    {"in", ATTRIBUTE_IN, 3},       {"+", ATTRIBUTE_ADD, 4},      {"-", ATTRIBUTE_SUBTRACT, 4},
    {"**", ATTRIBUTE_POWER, 6},    {"*", ATTRIBUTE_MULTIPLY, 5}, {"/", ATTRIBUTE_DIVIDE, 5},
    {"%", ATTRIBUTE_REMAINDER, 5}, {"not", ATTRIBUTE_NOT, 7},    {"!", ATTRIBUTE_NOT, 7},
};

struct filter_parser {
    struct attribute_filter *filter;
    const char *at;
    bool follows_operand;      /* then a minus subtracts */
    bool is_malformed;         /* in its structure; a malformed token further on has priority */
    struct buffer selectors;   /* struct bytes, for each use of a field */
    size_t height, height_max; /* of the stack when the program runs */
    size_t depth;              /* of `pending` */
    uint8_t pending[ATTRIBUTE_FILTER_DEPTH_MAX]; /* positions in filter_operators */
    bool is_too_deep;
};

static bool is_filter_digit(char c) {
    return c >= '0' && c <= '9';
}

static bool is_letter_or_one_of(char c, const char *others) {
    return (byte_lower(c) >= 'a' && byte_lower(c) <= 'z') ||
           (c != '\0' && strchr(others, c) != NULL);
}

static bool is_operator_byte(char c) {
    return is_letter_or_one_of(c, "+-*%/!()<>=|&");
}

static char peek_filter(struct filter_parser *parser) {
    while (byte_is_space(*parser->at))
        parser->at++;
    return *parser->at;
}

static void emit_step(struct filter_parser *parser, struct attribute_step step) {
    size_t arity = step.operation < ATTRIBUTE_NOT ? 0 : step.operation == ATTRIBUTE_NOT ? 1 : 2;
    if (parser->height < arity || step.operation == ATTRIBUTE_OPEN) parser->is_malformed = true;
    if (parser->is_malformed) return;
    parser->height = parser->height - arity + 1;
    if (parser->height > parser->height_max) parser->height_max = parser->height;
    buffer_append(&parser->filter->steps, &step, sizeof(step));
}

static void emit_pending(struct filter_parser *parser, int precedence_min) {
    for (; parser->depth > 0; parser->depth--) {
        const struct filter_operator *top = &filter_operators[parser->pending[parser->depth - 1]];
        if (top->precedence < precedence_min) return;
        emit_step(parser, (struct attribute_step){.operation = top->operation});
    }
}

static bool parse_filter_operator(struct filter_parser *parser) {
    for (size_t i = 0; i < COUNT_OF(filter_operators); i++) {
        const struct filter_operator *row = &filter_operators[i];
        if (*parser->at != row->text[0] || strncmp(parser->at, row->text, strlen(row->text)) != 0)
            continue;
        parser->at += strlen(row->text);
        parser->follows_operand = row->operation == ATTRIBUTE_CLOSE;
        if (row->operation != ATTRIBUTE_OPEN) /* Only ** groups from the right. */
            emit_pending(parser, row->precedence + (row->operation == ATTRIBUTE_POWER));
        if (row->operation == ATTRIBUTE_CLOSE && parser->depth == 0)
            parser->is_malformed = true;
        else if (row->operation == ATTRIBUTE_CLOSE)
            parser->depth--;
        else if (parser->depth == ATTRIBUTE_FILTER_DEPTH_MAX)
            parser->is_too_deep = true;
        else
            parser->pending[parser->depth++] = (uint8_t)i;
        return !parser->is_too_deep;
    }
    while (is_operator_byte(*parser->at))
        parser->at++;
    return false;
}

static size_t count_constants(const struct filter_parser *parser) {
    return parser->filter->constants.size / sizeof(struct attribute_value);
}

static bool add_constant(struct filter_parser *parser, struct attribute_value value) {
    buffer_append(&parser->filter->constants, &value, sizeof(value));
    return true;
}

/* A backslash keeps a quote from ending the string, but remains part of it. */
static bool parse_filter_string(struct filter_parser *parser) {
    char quote = *parser->at++;
    const char *start = parser->at;
    for (; *parser->at != quote; parser->at++) {
        if (*parser->at == '\0') return false;
        if (*parser->at == '\\' && parser->at[1] != '\0') parser->at++;
    }
    struct attribute_value value = {.kind = ATTRIBUTE_STRING,
                                    .text = bytes_of(start, (size_t)(parser->at++ - start))};
    (void)attribute_parse_number(value.text, &value.number);
    return add_constant(parser, value);
}

/* An exponent has no sign. */
static bool parse_filter_number(struct filter_parser *parser) {
    const char *start = parser->at;
    if (*parser->at == '-') parser->at++;
    for (; is_filter_digit(*parser->at) || *parser->at == '.' || byte_lower(*parser->at) == 'e';
         parser->at++)
        if (parser->at - start == ATTRIBUTE_NUMBER_SIZE_MAX) return false;
    struct attribute_value value = {.kind = ATTRIBUTE_NUMBER};
    return attribute_parse_number(bytes_of(start, (size_t)(parser->at - start)), &value.number) &&
           add_constant(parser, value);
}

static bool parse_filter_scalar(struct filter_parser *parser) {
    if (*parser->at == '"' || *parser->at == '\'') return parse_filter_string(parser);
    return (*parser->at == '-' || is_filter_digit(*parser->at)) && parse_filter_number(parser);
}

static bool parse_filter_tuple(struct filter_parser *parser) {
    struct attribute_value value = {.kind = ATTRIBUTE_TUPLE,
                                    .tuple = {.first = (uint32_t)count_constants(parser)}};
    for (parser->at++; peek_filter(parser) != ']'; value.tuple.count++) {
        if (!parse_filter_scalar(parser)) return false;
        if (peek_filter(parser) == ',')
            parser->at++;
        else if (*parser->at != ']')
            return false;
    }
    parser->at++;
    return add_constant(parser, value);
}

static bool parse_filter_selector(struct filter_parser *parser) {
    const char *start = parser->at + 1, *end = start;
    while (is_filter_digit(*end) || is_letter_or_one_of(*end, "_-"))
        end++;
    if (end == start && *end != '\0') return false;
    parser->at = end;
    struct bytes name = bytes_of(start, (size_t)(end - start));
    uint32_t index = (uint32_t)(parser->selectors.size / sizeof(name));
    buffer_append(&parser->selectors, &name, sizeof(name));
    emit_step(parser, (struct attribute_step){ATTRIBUTE_PUSH_FIELD, index});
    return true;
}

static bool parse_filter_token(struct filter_parser *parser) {
    const char *at = parser->at;
    bool is_null = strncmp(at, "null", 4) == 0 && !is_operator_byte(at[4]);
    bool is_negative = at[0] == '-' && is_filter_digit(at[1]) && !parser->follows_operand;
    if (is_operator_byte(at[0]) && !is_null && !is_negative) return parse_filter_operator(parser);
    parser->follows_operand = true;
    if (at[0] == '.') return parse_filter_selector(parser);
    if (is_null) {
        parser->at += 4;
        (void)add_constant(parser, (struct attribute_value){.kind = ATTRIBUTE_NULL});
    } else if (!(at[0] == '[' ? parse_filter_tuple(parser) : parse_filter_scalar(parser))) {
        return false;
    }
    uint32_t index = (uint32_t)count_constants(parser) - 1;
    emit_step(parser, (struct attribute_step){ATTRIBUTE_PUSH_CONSTANT, index});
    return true;
}

/* After false, parser->at is the place of the error. */
static bool parse_filter_tokens(struct filter_parser *parser) {
    while (peek_filter(parser) != '\0')
        if (!parse_filter_token(parser)) return false;
    emit_pending(parser, 0);
    parser->at = parser->filter->text;
    return !parser->is_malformed && parser->height == 1;
}

/* Gives all selectors of one name the same field, so that a match reads it once. */
static void bind_selectors(struct attribute_filter *filter, const struct buffer *selectors) {
    size_t count = selectors->size / sizeof(struct bytes);
    if (count == 0) return;
    struct attribute_names *names = &filter->names;
    names->at = memcpy(memory_allocate(selectors->size), selectors->data, selectors->size);
    sort_least(names->at, count, sizeof(struct bytes), count, attribute_compare_names);
    for (size_t i = 0; i < count; i++)
        if (i == 0 || !bytes_equal(names->at[i], names->at[names->count - 1]))
            names->at[names->count++] = names->at[i];
    filter->fields = memory_allocate(names->count * sizeof(*filter->fields));

    const struct bytes *used = (const void *)selectors->data;
    struct attribute_step *steps = (void *)filter->steps.data;
    for (size_t i = 0; i < filter->steps.size / sizeof(*steps); i++)
        if (steps[i].operation == ATTRIBUTE_PUSH_FIELD)
            steps[i].index = (uint32_t)attribute_find_name(*names, used[steps[i].index]);
}

struct attribute_filter *attribute_filter_parse(struct bytes text, struct buffer *error) {
    if (text.size > ATTRIBUTE_FILTER_SIZE_MAX) {
        buffer_append_format(error, "ERR FILTER expression is longer than %d bytes",
                             ATTRIBUTE_FILTER_SIZE_MAX);
        return NULL;
    }
    struct attribute_filter *filter = memory_allocate_zeroed(sizeof(*filter) + text.size + 1);
    if (text.size > 0) memcpy(filter->text, text.data, text.size);
    struct filter_parser parser = {.filter = filter, .at = filter->text};
    bool is_valid = parse_filter_tokens(&parser);
    if (is_valid) {
        bind_selectors(filter, &parser.selectors);
        filter->stack = memory_allocate(parser.height_max * sizeof(*filter->stack));
    } else if (parser.is_too_deep) {
        buffer_append_format(error, "ERR FILTER expression is nested more than %d levels deep",
                             ATTRIBUTE_FILTER_DEPTH_MAX);
    } else {
        buffer_append_format(error, "ERR syntax error in FILTER expression near: %s",
                             parser.at == filter->text + text.size ? filter->text : parser.at);
    }
    buffer_clear(&parser.selectors);
    if (is_valid) return filter;
    attribute_filter_destroy(filter);
    return NULL;
}

void attribute_filter_destroy(struct attribute_filter *filter) {
    if (filter == NULL) return;
    attribute_filter_destroy_indexes(filter);
    buffer_clear(&filter->steps);
    buffer_clear(&filter->constants);
    buffer_clear(&filter->scan.unescaped);
    memory_release(filter->names.at);
    memory_release(filter->fields);
    memory_release(filter->stack);
    memory_release(filter);
}
