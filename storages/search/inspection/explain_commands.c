/* explain_commands.c: FT.EXPLAIN and FT.EXPLAINCLI print a resolved query in Redis's format.
 *
 * They take all arguments of FT.SEARCH. The text does not depend on the contents of the index. */
#include <inttypes.h>
#include <math.h>

#include "base/shortest_double.h"
#include "storages/core/keyspace/storages.h"
#include "storages/search/inspection/inspection_commands.h"
#include "storages/search/query/definition_commands.h"
#include "storages/search/query/search_reply.h"

enum {
    COST_OF_LINE = 400, /* it may have three numbers */
    COST_OF_STEMMED_BYTE = 20,
    /* The indentation, the fixed words and the numbers of a line. */
    LINE_BYTES_MAX = 2 * (QUERY_DEPTH_MAX + 8) + 1280,
    LINE_REPLY_BYTES = 16,
};

struct printer {
    struct evaluation *evaluation;
    enum language language;
    struct buffer out;
    unsigned depth;
};

static void print(struct printer *printer, const char *text) {
    buffer_append_bytes(&printer->out, bytes_of_text(text));
}

/* A text of any size. The fixed parts of the line still have room after it. */
static void print_bytes(struct printer *printer, struct bytes text) {
    struct evaluation *evaluation = printer->evaluation;
    if (guard_spend(evaluation->guard, 4 * evaluation_cost_of_bytes(text.size)) &&
        evaluation_reserve(evaluation, &printer->out, text.size + LINE_BYTES_MAX))
        buffer_append_bytes(&printer->out, text);
}

static void print_field(struct printer *printer, const char *before, uint32_t field) {
    print(printer, before);
    print_bytes(printer, printer->evaluation->schema->fields[field].name);
}

static void print_number(struct printer *printer, double value) {
    char text[NUMBER_DOUBLE_TEXT_MAX];
    buffer_append(&printer->out, text, shortest_double_print(text, value));
}

static void begin_line(struct printer *printer) {
    if (!guard_spend(printer->evaluation->guard, COST_OF_LINE) ||
        !evaluation_reserve(printer->evaluation, &printer->out, LINE_BYTES_MAX))
        printer->out.size = 0; /* The text is void, and must not grow. */
    buffer_append_format(&printer->out, "%*s", 2 * (int)printer->depth, "");
}

static void open_block(struct printer *printer, const char *text) {
    print(printer, text);
    print(printer, "{\n");
    printer->depth++;
}

static void close_block(struct printer *printer) {
    printer->depth--;
    begin_line(printer);
    print(printer, "}");
}

/* --- terms ------------------------------------------------------------------------------------ */

static bool is_tag(const struct query_node *node) {
    return node->kind >= QUERY_TERM && node->kind <= QUERY_FUZZY &&
           node->term.dictionary != DICTIONARY_WORDS;
}

static void print_text_fields(struct printer *printer, text_mask fields) {
    const struct schema *schema = printer->evaluation->schema;
    if (fields == ~(text_mask)0 || !guard_spend(printer->evaluation->guard, schema->field_count))
        return;
    const char *separator = "@";
    for (uint32_t i = 0; i < schema->field_count; i++) {
        const struct schema_field *field = &schema->fields[i];
        if (field->type != SCHEMA_TEXT || (fields >> field->text_number & 1) == 0) continue;
        print_field(printer, separator, i);
        separator = "|";
    }
    print(printer, *separator == '@' ? "@NULL:" : ":");
}

static void print_word_line(struct printer *printer, text_mask fields, const char *before,
                            struct bytes word, const char *after) {
    begin_line(printer);
    print_text_fields(printer, fields);
    print(printer, before);
    print_bytes(printer, word);
    print(printer, after);
}

/* The lists of plan_term() in match_plan.c. Returns false if there is only that of the word. */
static bool print_expanded(struct printer *printer, const struct query_term *term) {
    struct evaluation *evaluation = printer->evaluation;
    struct synonym_walk synonyms = {.own = SYNONYM_NONE};
    if (term->takes_synonyms)
        synonyms = synonym_map_walk(index_synonyms(evaluation->index), term->text);
    if (term->stemmed_fields == 0 && synonyms.own == SYNONYM_NONE) return false;
    if (!guard_spend(evaluation->guard, term->text.size * COST_OF_STEMMED_BYTE)) return true;
    print_text_fields(printer, term->fields);
    open_block(printer, "UNION ");
    print_word_line(printer, term->fields, "", term->text, "\n");
    if (term->stemmed_fields != 0) {
        struct bytes stem =
            analyzer_stem(index_analyzer(evaluation->index), printer->language, term->text);
        print_word_line(printer, term->fields, "+", stem, "(expanded)\n");
        if (!bytes_equal(stem, term->text))
            print_word_line(printer, term->fields, "", stem, "(expanded)\n");
    }
    struct found_synonym found;
    while (synonyms.own != SYNONYM_NONE && !evaluation_has_stopped(evaluation) &&
           synonym_walk_next(&synonyms, &found))
        print_word_line(printer, term->fields, "", found.word, "(expanded)\n");
    close_block(printer);
    return true;
}

static void print_term(struct printer *printer, const struct query_node *node) {
    static const struct {
        char before[10], after[3];
    } forms[] = {
        [QUERY_TERM] = {"", ""},
        [QUERY_PREFIX] = {"PREFIX{", "*}"},
        [QUERY_SUFFIX] = {"SUFFIX{*", "}"},
        [QUERY_INFIX] = {"INFIX{*", "*}"},
        [QUERY_WILDCARD] = {"WILDCARD{", "}"},
        [QUERY_FUZZY] = {"FUZZY{", "}"},
    };
    const struct query_term *term = &node->term;
    if (node->kind == QUERY_TERM && term->text.size > 0 && print_expanded(printer, term)) return;
    if (!is_tag(node)) print_text_fields(printer, term->fields);
    print(printer, forms[node->kind].before);
    print_bytes(printer, term->text.size == 0 ? BYTES("\"\"") : term->text);
    print(printer, forms[node->kind].after);
}

/* --- values ----------------------------------------------------------------------------------- */

/* The parser has replaced an excluded lower bound by the next double, which has more digits.
 * Returns true if it has undone that. */
static bool restore_excluded(double *bound) {
    if (*bound == 0 || *bound == -INFINITY) return false;
    char text[NUMBER_DOUBLE_TEXT_MAX];
    double given;
    store_u64(&given, *bound > 0 ? load_u64(bound) - 1 : load_u64(bound) + 1);
    if (shortest_double_print(text, given) + 2 >= shortest_double_print(text, *bound)) return false;
    *bound = given;
    return true;
}

static void print_range(struct printer *printer, const struct query_node *node) {
    struct number_range range = {node->range.min, -node->range.max};
    bool excludes_min = restore_excluded(&range.min), excludes_max = restore_excluded(&range.max);
    range.max = 0 - range.max;
    buffer_append_format(&printer->out, "NUMERIC {%f %s", range.min, excludes_min ? "<" : "<=");
    print_field(printer, " @", node->field);
    buffer_append_format(&printer->out, " %s %f}", excludes_max ? "<" : "<=", range.max);
}

static void print_circle(struct printer *printer, const struct query_node *node) {
    print_field(printer, "GEO ", node->field);
    buffer_append_format(&printer->out, ":{%f,%f --> %f m}", node->circle.center.longitude,
                         node->circle.center.latitude, node->circle.radius_m);
}

/* Opens a block, and prints its first line. */
static void begin_vectors(struct printer *printer, const struct query_node *node, bool is_knn) {
    open_block(printer, "VECTOR ");
    begin_line(printer);
    if (is_knn) {
        buffer_append_format(&printer->out, "K=%" PRIu64 " nearest vectors",
                             node->vector.neighbors);
    } else {
        print(printer, "Vectors within distance ");
        print_number(printer, node->vector.radius);
    }
    print_field(printer, " in @", node->field);
    if (node->vector.distance_name.data != NULL) {
        print(printer, ", yields distance as `");
        print_bytes(printer, node->vector.distance_name);
        print(printer, "`");
    }
    print(printer, "\n");
}

/* --- the tree --------------------------------------------------------------------------------- */

static bool is_phrase(const struct query_node *node) {
    return node->kind == QUERY_AND && node->proximity.slop == 0 && node->proximity.is_ordered;
}

/* The TAG field of a tag, or of a union of one field's tags. Otherwise SCHEMA_NO_FIELD. */
static uint32_t tag_field(const struct query_node *node) {
    if (is_tag(node)) return node->term.dictionary;
    if (node->kind != QUERY_OR || node->first == NULL) return SCHEMA_NO_FIELD;
    for (const struct query_node *child = node->first; child != NULL; child = child->next)
        if (!is_tag(child) || child->term.dictionary != node->first->term.dictionary)
            return SCHEMA_NO_FIELD;
    return node->first->term.dictionary;
}

static void print_attributes(struct printer *printer, const struct query_node *node) {
    bool has_proximity = node->kind == QUERY_AND && !is_phrase(node) &&
                         (node->proximity.slop >= 0 || node->proximity.is_ordered);
    if (node->weight == 1 && !has_proximity) return;
    print(printer, " => { ");
    if (node->weight != 1) {
        print(printer, "$weight: ");
        print_number(printer, node->weight);
        print(printer, "; ");
    }
    if (has_proximity && node->proximity.slop >= 0)
        buffer_append_format(&printer->out, "$slop: %" PRId32 "; ", node->proximity.slop);
    if (has_proximity)
        print(printer, node->proximity.is_ordered ? "$inorder: true; " : "$inorder: false; ");
    print(printer, "}");
}

static void print_node(struct printer *printer, const struct query_node *node);

static void print_group(struct printer *printer, const char *name, const struct query_node *node) {
    open_block(printer, name);
    for (const struct query_node *child = node->first;
         child != NULL && !evaluation_has_stopped(printer->evaluation); child = child->next)
        print_node(printer, child);
    close_block(printer);
}

static void print_tags(struct printer *printer, const struct query_node *node, uint32_t field) {
    print_field(printer, "TAG:@", field);
    open_block(printer, " ");
    for (const struct query_node *tag = is_tag(node) ? node : node->first;
         tag != NULL && !evaluation_has_stopped(printer->evaluation);
         tag = tag == node ? NULL : tag->next) {
        begin_line(printer);
        print_term(printer, tag);
        if (tag != node) print_attributes(printer, tag);
        print(printer, "\n");
    }
    close_block(printer);
}

static void print_by_kind(struct printer *printer, const struct query_node *node) {
    switch (node->kind) {
    case QUERY_ALL:
        print(printer, "<WILDCARD>");
        break;
    case QUERY_NOTHING:
        print(printer, "<empty>");
        break;
    case QUERY_AND:
        print_group(printer, is_phrase(node) ? "EXACT " : "INTERSECT ", node);
        break;
    case QUERY_OR:
        print_group(printer, "UNION ", node);
        break;
    case QUERY_NOT:
        print_group(printer, "NOT ", node);
        break;
    case QUERY_OPTIONAL:
        print_group(printer, "OPTIONAL ", node);
        break;
    case QUERY_TERM:
    case QUERY_PREFIX:
    case QUERY_SUFFIX:
    case QUERY_INFIX:
    case QUERY_WILDCARD:
    case QUERY_FUZZY:
        print_term(printer, node);
        break;
    case QUERY_MISSING:
        print_field(printer, "ISMISSING{", node->field);
        print(printer, "}");
        break;
    case QUERY_NUMBERS:
        print_range(printer, node);
        break;
    case QUERY_GEO:
        print_circle(printer, node);
        break;
    case QUERY_VECTORS:
        begin_vectors(printer, node, false);
        close_block(printer);
        break;
    }
}

static void print_node(struct printer *printer, const struct query_node *node) {
    begin_line(printer);
    uint32_t field = tag_field(node);
    if (field == SCHEMA_NO_FIELD)
        print_by_kind(printer, node);
    else
        print_tags(printer, node, field);
    print_attributes(printer, node);
    print(printer, "\n");
}

static void print_request(struct printer *printer, const struct search_request *request) {
    if (request->knn != NULL) begin_vectors(printer, request->knn, true);
    if (request->has_keys) {
        begin_line(printer);
        open_block(printer, "INTERSECT ");
        begin_line(printer);
        buffer_append_format(&printer->out, "INKEYS{%" PRIu32 "}\n", request->key_count);
    }
    if (printer->depth == 0 || request->root->kind != QUERY_ALL) print_node(printer, request->root);
    while (printer->depth > 0 && !evaluation_has_stopped(printer->evaluation)) {
        close_block(printer);
        print(printer, "\n");
    }
}

/* --- the commands ----------------------------------------------------------------------------- */

/* The last line is empty, as in Redis. */
static void reply_lines(struct evaluation *evaluation, struct bytes text) {
    struct reply *reply = evaluation->call->reply;
    size_t mark = reply_deferred_open(reply);
    uint64_t count = 0;
    for (size_t at = 0, end; at <= text.size; at = end + 1, count++) {
        const char *newline = memchr(text.data + at, '\n', text.size - at);
        end = newline == NULL ? text.size : (size_t)(newline - text.data);
        if (!guard_reserve(evaluation->guard, LINE_REPLY_BYTES + end - at) ||
            !guard_spend(evaluation->guard, LINE_REPLY_BYTES + end - at))
            return;
        reply_name(reply, bytes_slice(text, at, end - at));
    }
    reply_deferred_array(reply, mark, count);
}

static void answer(struct command_call *call, struct query_access *access,
                   const struct search_request *request, bool as_lines) {
    struct evaluation evaluation;
    evaluation_init(&evaluation, call, access);
    struct printer printer = {.evaluation = &evaluation, .language = request->language};
    print_request(&printer, request);
    if (as_lines && !evaluation_has_stopped(&evaluation))
        reply_lines(&evaluation, buffer_bytes(&printer.out));
    else
        (void)search_reply_text(&evaluation, buffer_bytes(&printer.out));
    buffer_clear(&printer.out);
    evaluation_clear(&evaluation);
}

static void explain(struct command_call *call, bool as_lines) {
    struct query_access access;
    if (!query_begin(&access, call)) return;
    struct query_environment environment = {.schema = access.schema,
                                            .analyzer = index_analyzer(access.index),
                                            .settings = storages_settings(call->storages),
                                            .guard = &access.guard,
                                            .is_strict = true};
    struct search_request request = {0};
    struct buffer error = {0};
    if (search_request_parse(&request, call->args + 2, call->count - 2, &environment, &error))
        answer(call, &access, &request, as_lines);
    else if (access.guard.stop == GUARD_RUNNING)
        reply_error_format(call->reply, "%.*s", (int)error.size, error.data);
    buffer_clear(&error);
    search_request_clear(&request);
    query_end(&access, call);
}

static void run_explain(struct command_call *call) {
    explain(call, false);
}

static void run_explaincli(struct command_call *call) {
    explain(call, true);
}

#define EXPLAIN_ROW                                                                                \
    .scope = SCOPE_REFUSED, .place = COMMAND_READ,                                                 \
    .flags = COMMAND_READONLY | COMMAND_READS_INDEX, .key_prefixes = prefixes_of_named_index,      \
    .categories = "= search", .since = "1.0.0",                                                    \
    .complexity = "O(N) where N is the size of the query",                                         \
    .arguments = "s:index s:query i:dialect=DIALECT?"

static const struct command commands[] = {
    {SEARCH_ROW(1135, "ft.explain", run_explain, -3), EXPLAIN_ROW,
     .summary = "Show how a query is understood"},
    {SEARCH_ROW(1136, "ft.explaincli", run_explaincli, -3), EXPLAIN_ROW,
     .summary = "Show how a query is understood, as an array of lines"},
};

const struct command_family explain_family = {commands, COUNT_OF(commands)};
