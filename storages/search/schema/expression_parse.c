/* expression_parse.c: parses an expression by recursive descent. The functions return the id of a
 * term, or 0 after the error has been appended.
 *
 * From the lowest precedence to the highest: `||`, `&&`, comparisons, `+ -`, `* / %`, `^`, and the
 * unary `! - +`. Only `^` groups to the right. */
#include "storages/search/schema/expression_internal.h"

#include <math.h>

#include "base/memory.h"
#include "base/number.h"

enum precedence {
    PRECEDENCE_OR,
    PRECEDENCE_AND,
    PRECEDENCE_COMPARISON,
    PRECEDENCE_SUM,
    PRECEDENCE_PRODUCT,
    PRECEDENCE_POWER
};

/* A symbol comes before its prefixes. */
static const struct symbol {
    const char *text;
    enum precedence level;
    enum expression_operator operation;
} symbols[] = {
    {"||", PRECEDENCE_OR, OPERATOR_OR},
    {"&&", PRECEDENCE_AND, OPERATOR_AND},
    {"==", PRECEDENCE_COMPARISON, OPERATOR_EQUAL},
    {"!=", PRECEDENCE_COMPARISON, OPERATOR_UNEQUAL},
    {"<=", PRECEDENCE_COMPARISON, OPERATOR_AT_MOST},
    {"<", PRECEDENCE_COMPARISON, OPERATOR_LESS},
    {">=", PRECEDENCE_COMPARISON, OPERATOR_AT_LEAST},
    {">", PRECEDENCE_COMPARISON, OPERATOR_GREATER},
    {"+", PRECEDENCE_SUM, OPERATOR_ADD},
    {"-", PRECEDENCE_SUM, OPERATOR_SUBTRACT},
    {"*", PRECEDENCE_PRODUCT, OPERATOR_MULTIPLY},
    {"/", PRECEDENCE_PRODUCT, OPERATOR_DIVIDE},
    {"%", PRECEDENCE_PRODUCT, OPERATOR_REMAINDER},
    {"^", PRECEDENCE_POWER, OPERATOR_POWER},
};

struct parser {
    struct bytes text;
    size_t at;
    unsigned depth;
    struct expression *expression;
    struct expression_extension *extension; /* or NULL */
    struct buffer *error;
};

static uint32_t fail(struct parser *parser, const char *problem) {
    buffer_append_format(parser->error, "Syntax error at offset %zu: %s", parser->at, problem);
    return 0;
}

static uint32_t add_term(struct parser *parser, struct term term) {
    buffer_append(&parser->expression->terms, &term, sizeof(term));
    return (uint32_t)(parser->expression->terms.size / sizeof(term));
}

/* --- tokens ----------------------------------------------------------------------------------- */

/* 0 at the end. */
static char peek(const struct parser *parser, size_t ahead) {
    return parser->at + ahead < parser->text.size ? parser->text.data[parser->at + ahead] : '\0';
}

static bool is_digit(char c) {
    return c >= '0' && c <= '9';
}

static bool is_word_byte(char c) {
    return is_digit(c) || (byte_lower(c) >= 'a' && byte_lower(c) <= 'z') || c == '_' || (c & 0x80);
}

static void skip_spaces(struct parser *parser) {
    while (byte_is_space(peek(parser, 0)))
        parser->at++;
}

static bool take(struct parser *parser, const char *token) {
    skip_spaces(parser);
    size_t size = 0;
    for (; token[size] != '\0'; size++)
        if (peek(parser, size) != token[size]) return false;
    parser->at += size;
    return true;
}

static const struct symbol *take_symbol(struct parser *parser, enum precedence level) {
    for (size_t i = 0; i < COUNT_OF(symbols); i++)
        if (symbols[i].level == level && take(parser, symbols[i].text)) return &symbols[i];
    return NULL;
}

/* A backslash escapes punctuation and spaces. Before any other byte it stands for itself. */
static bool is_at_escape(const struct parser *parser) {
    char next = peek(parser, 1);
    return peek(parser, 0) == '\\' && next != '\0' && (next == '_' || !is_word_byte(next));
}

/* Takes a name if `quote` is 0, and otherwise everything before that quote. */
static uint32_t take_text(struct parser *parser, enum term_kind kind, char quote) {
    struct buffer *texts = &parser->expression->texts;
    size_t start = texts->size;
    for (; parser->at < parser->text.size; parser->at++) {
        if (is_at_escape(parser))
            parser->at++;
        else if (quote == 0 ? !is_word_byte(peek(parser, 0)) : peek(parser, 0) == quote)
            break;
        buffer_append_byte(texts, peek(parser, 0));
    }
    return add_term(
        parser, (struct term){kind, .text = {(uint32_t)start, (uint32_t)(texts->size - start)}});
}

/* --- operands --------------------------------------------------------------------------------- */

static uint32_t parse_level(struct parser *parser, enum precedence level);

static uint32_t parse_string(struct parser *parser) {
    char quote = parser->text.data[parser->at++];
    uint32_t id = take_text(parser, TERM_STRING, quote);
    if (peek(parser, 0) != quote) return fail(parser, "the string does not end");
    parser->at++;
    return id;
}

static uint32_t parse_property(struct parser *parser) {
    size_t start = parser->at;
    uint32_t id = take_text(parser, TERM_PROPERTY, 0);
    return parser->at > start ? id : fail(parser, "expected the name of a property");
}

/* The value is one string, so it cannot change the structure of the expression. */
static uint32_t parse_parameter(struct parser *parser) {
    struct buffer *texts = &parser->expression->texts;
    size_t start = parser->at;
    while (is_word_byte(peek(parser, 0)))
        parser->at++;
    struct bytes name = bytes_slice(parser->text, start, parser->at - start), value;
    if (!parser->extension->parameter(parser->extension, name, &value))
        return fail(parser, "no such parameter");
    if (texts->size + value.size > EXPRESSION_SIZE_MAX)
        return fail(parser, "the expression is too long");
    struct term term = {TERM_STRING, .text = {(uint32_t)texts->size, (uint32_t)value.size}};
    buffer_append_bytes(texts, value);
    return add_term(parser, term);
}

static uint32_t parse_number(struct parser *parser) {
    size_t size = 0;
    while (is_digit(peek(parser, size)) || peek(parser, size) == '.')
        size++;
    if (byte_lower(peek(parser, size)) == 'e') {
        size += peek(parser, size + 1) == '-' || peek(parser, size + 1) == '+' ? 2 : 1;
        while (is_digit(peek(parser, size)))
            size++;
    }
    double number;
    if (!number_parse_double(bytes_slice(parser->text, parser->at, size), &number))
        return fail(parser, "invalid number");
    parser->at += size;
    return add_term(parser, (struct term){TERM_NUMBER, .number = number});
}

/* Appends a child to a term whose last child is *last, or 0. */
static void add_child(struct parser *parser, uint32_t parent, uint32_t *last, uint32_t child) {
    if (*last == 0)
        expression_term(parser->expression, parent)->first = child;
    else
        expression_term(parser->expression, *last)->next = child;
    *last = child;
}

static uint32_t parse_call(struct parser *parser, struct bytes name) {
    enum { SHOWN_NAME_MAX = 64 };
    const struct expression_function *function = expression_find_function(name, parser->extension);
    if (function == NULL) {
        buffer_append_format(parser->error, "Unknown function name '%.*s'",
                             (int)bytes_slice(name, 0, SHOWN_NAME_MAX).size, name.data);
        return 0;
    }
    if (function->run == NULL) {
        buffer_append_format(parser->error, "Function '%s' is not supported in an index's FILTER",
                             function->name);
        return 0;
    }
    uint32_t call = add_term(parser, (struct term){TERM_CALL, .function = function});
    uint32_t last = 0, count = 0;
    for (; !take(parser, ")"); count++) {
        if (count > 0 && !take(parser, ",")) return fail(parser, "expected ',' or ')'");
        uint32_t argument = parse_level(parser, PRECEDENCE_OR);
        if (argument == 0) return 0;
        add_child(parser, call, &last, argument);
    }
    if (expression_function_takes(function, count)) return call;
    buffer_append_format(parser->error, "Wrong number of arguments for function '%s'",
                         function->name);
    return 0;
}

static uint32_t parse_word(struct parser *parser) {
    size_t start = parser->at;
    while (is_word_byte(peek(parser, 0)))
        parser->at++;
    struct bytes word = bytes_slice(parser->text, start, parser->at - start);
    if (bytes_equal_ignoring_case(word, BYTES("null")))
        return add_term(parser, (struct term){TERM_NULL});
    if (bytes_equal_ignoring_case(word, BYTES("inf")))
        return add_term(parser, (struct term){TERM_NUMBER, .number = INFINITY});
    if (word.size > 0 && take(parser, "(")) return parse_call(parser, word);
    parser->at = start;
    return fail(parser, "expected a number, a quoted string, a @property or a function call");
}

static uint32_t parse_operand(struct parser *parser);

static uint32_t parse_unary(struct parser *parser, enum term_kind kind) {
    uint32_t operand = parse_operand(parser);
    return operand == 0 ? 0 : add_term(parser, (struct term){kind, .first = operand});
}

static uint32_t parse_any_operand(struct parser *parser) {
    if (take(parser, "!")) return parse_unary(parser, TERM_NOT);
    if (take(parser, "-")) return parse_unary(parser, TERM_MINUS);
    if (take(parser, "+")) return parse_operand(parser);
    if (take(parser, "@")) return parse_property(parser);
    if (parser->extension != NULL && take(parser, "$")) return parse_parameter(parser);
    if (take(parser, "(")) {
        uint32_t inner = parse_level(parser, PRECEDENCE_OR);
        return inner == 0 || take(parser, ")") ? inner : fail(parser, "expected ')'");
    }
    char first = peek(parser, 0);
    if (first == '"' || first == '\'') return parse_string(parser);
    return is_digit(first) || first == '.' ? parse_number(parser) : parse_word(parser);
}

/* Every cycle of calls passes through here with a greater depth. */
static uint32_t parse_operand(struct parser *parser) {
    if (parser->depth > EXPRESSION_DEPTH_MAX)
        return fail(parser, "the expression is nested too deeply");
    parser->depth++;
    uint32_t id = parse_any_operand(parser);
    parser->depth--;
    return id;
}

/* --- operators -------------------------------------------------------------------------------- */

static uint32_t parse_exponent(struct parser *parser) {
    parser->depth++;
    uint32_t id = parse_level(parser, PRECEDENCE_POWER);
    parser->depth--;
    return id;
}

static uint32_t parse_level(struct parser *parser, enum precedence level) {
    uint32_t last =
        level == PRECEDENCE_POWER ? parse_operand(parser) : parse_level(parser, level + 1);
    if (last == 0) return 0;
    uint32_t chain = 0;
    for (const struct symbol *symbol; (symbol = take_symbol(parser, level)) != NULL;) {
        if (chain == 0) chain = add_term(parser, (struct term){TERM_CHAIN, .first = last});
        uint32_t right =
            level == PRECEDENCE_POWER ? parse_exponent(parser) : parse_level(parser, level + 1);
        if (right == 0) return 0;
        expression_term(parser->expression, right)->joined_by = symbol->operation;
        add_child(parser, chain, &last, right);
    }
    return chain == 0 ? last : chain;
}

static uint32_t parse_whole(struct parser *parser) {
    if (parser->text.size > EXPRESSION_SIZE_MAX) return fail(parser, "the expression is too long");
    uint32_t root = parse_level(parser, PRECEDENCE_OR);
    skip_spaces(parser);
    return root == 0 || parser->at == parser->text.size ? root
                                                        : fail(parser, "expected an operator");
}

struct expression *expression_parse_extended(struct bytes text,
                                             struct expression_extension *extension,
                                             struct buffer *error) {
    struct expression *expression = memory_allocate_zeroed(sizeof(*expression));
    (void)buffer_reserve(&expression->texts, 1); /* An empty string has an address too. */
    expression->root = parse_whole(
        &(struct parser){text, .expression = expression, .extension = extension, .error = error});
    if (expression->root != 0) return expression;
    expression_destroy(expression);
    return NULL;
}

struct expression *expression_parse(struct bytes text, struct buffer *error) {
    return expression_parse_extended(text, NULL, error);
}

void expression_destroy(struct expression *expression) {
    if (expression == NULL) return;
    buffer_clear(&expression->terms);
    buffer_clear(&expression->texts);
    memory_release(expression);
}
