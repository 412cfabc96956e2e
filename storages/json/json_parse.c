/* json_parse.c: see json_parse.h. The parser descends recursively, at most JSON_DEPTH_MAX deep.
 *
 * Only a number can be longer in the output than in the input. So the output always has room for
 * the rest of the input, and only numbers check its capacity. */
#include "storages/json/json_parse.h"

#include "base/hash.h"
#include "base/memory.h"
#include "storages/json/json_text.h"
#include "storages/json/json_vector.h"

/* Bytes that may be written or read after the end of the output. */
enum { SLACK = JSON_NUMBER_TEXT_MAX + JSON_VECTOR_SIZE };

/* Beyond one unit for each byte. */
enum { COST_OF_CONVERSION = 30, COST_OF_ESCAPE = 2, COST_OF_HASHED_NAME = 12 };

/* A member of an object that is still open. Its text ends before the next one's comma. */
struct member {
    uint32_t start; /* from the start of the output */
    uint32_t name_size;
};

enum { FIRST_MEMBERS = 64 };

struct parser {
    const char *at, *end;
    char *put;          /* the end of the output */
    struct buffer *out; /* its size stays that before the call */
    struct json_parse_options options;
    struct json_parsed result;
    struct member *members; /* a stack; `first_members` until that is full */
    uint32_t member_count, member_capacity;
    struct member *first_members;
};

static char *output_start(const struct parser *parser) {
    return parser->out->data + parser->out->size;
}

static uint32_t output_size(const struct parser *parser) {
    return (uint32_t)(parser->put - output_start(parser));
}

static bool fail(struct parser *parser, const char *problem) {
    parser->result.status = JSON_MALFORMED;
    parser->result.problem = parser->at == parser->end ? "unexpected end" : problem;
    return false;
}

static bool check_size(struct parser *parser) {
    if (LIKELY(output_size(parser) <= parser->options.size_max)) return true;
    parser->result.status = JSON_TOO_LARGE;
    return false;
}

/* The next byte that is not white space, which stays in the input; 0 at the end. */
static inline char peek(struct parser *parser) {
    for (; parser->at < parser->end; parser->at++) {
        char byte = *parser->at;
        if (LIKELY(byte > ' ') || (byte != ' ' && byte != '\n' && byte != '\r' && byte != '\t'))
            return byte;
    }
    return 0;
}

static inline void copy_byte(struct parser *parser) {
    *parser->put++ = *parser->at++;
}

/* --- scalars ---------------------------------------------------------------------------------- */

/* Copies the printable ASCII characters of a string, up to the first quote or backslash. */
static inline void copy_plain(struct parser *parser) {
    const char *at = parser->at;
    char *put = parser->put;
    size_t size = JSON_VECTOR_SIZE;
    for (; size == JSON_VECTOR_SIZE && parser->end - at >= JSON_VECTOR_SIZE; at += size) {
        json_vector vector = json_vector_load(at);
        uint32_t others = json_vector_bits((vector < ' ') | (vector == '"') | (vector == '\\'));
        size = (size_t)__builtin_ctz(others | 1u << JSON_VECTOR_SIZE);
        memcpy(put, &vector, sizeof(vector));
        put += size;
    }
    while (at < parser->end && (signed char)*at >= ' ' && *at != '"' && *at != '\\')
        *put++ = *at++;
    parser->at = at;
    parser->put = put;
}

static bool copy_special(struct parser *parser) {
    if (*parser->at == '\\') {
        uint32_t character = 0;
        size_t size = json_read_escape(parser->at, parser->end, &character);
        if (size == 0) return fail(parser, "invalid escape");
        parser->at += size;
        parser->result.work += COST_OF_ESCAPE;
        parser->put += json_put_character(parser->put, character);
        return true;
    }
    size_t size = json_utf8_size(parser->at, parser->end);
    if (size <= 1) return fail(parser, "control character in a string");
    while (size-- > 0)
        copy_byte(parser);
    return true;
}

static inline bool parse_string(struct parser *parser) {
    copy_byte(parser);
    for (;;) {
        copy_plain(parser);
        if (parser->at == parser->end) return fail(parser, NULL);
        if (*parser->at == '"') break;
        if (!copy_special(parser)) return false;
    }
    copy_byte(parser);
    return true;
}

/* Makes room for the rest of the input after `size` bytes of output. A large buffer does not
 * double, because it would take three times its size while it moves. */
static bool reserve_rest(struct parser *parser, size_t size) {
    enum { DOUBLES_BELOW = 64 << 10 };
    struct buffer *out = parser->out;
    size_t needed = out->size + size + (size_t)(parser->end - parser->at) + SLACK;
    if (parser->options.buffer_max != 0 && needed > parser->options.buffer_max) {
        parser->result.status = JSON_NO_ROOM;
        return false;
    }
    if (needed < DOUBLES_BELOW) {
        (void)buffer_reserve(out, needed - out->size);
    } else if (needed > out->capacity) {
        out->capacity = needed + out->capacity / 8;
        out->data = memory_resize(out->data, out->capacity);
    }
    parser->put = output_start(parser) + size;
    return true;
}

static bool parse_number(struct parser *parser) {
    struct bytes rest = bytes_of(parser->at, (size_t)(parser->end - parser->at));
    struct json_number_scan scan = json_number_canonical(rest, parser->put);
    if (scan.taken == 0) return fail(parser, "invalid number");
    parser->at += scan.taken;
    parser->put += scan.size;
    if (scan.was_converted) parser->result.work += COST_OF_CONVERSION;
    return LIKELY(scan.size <= scan.taken) ||
           (check_size(parser) && reserve_rest(parser, output_size(parser)));
}

static bool parse_word(struct parser *parser, struct bytes word) {
    if ((size_t)(parser->end - parser->at) < word.size ||
        memcmp(parser->at, word.data, word.size) != 0)
        return fail(parser, "expected a value");
    memcpy(parser->put, word.data, word.size);
    parser->at += word.size;
    parser->put += word.size;
    return true;
}

/* --- repeated names --------------------------------------------------------------------------- */

struct object {
    const char *text; /* the start of the output */
    const struct member *members;
    uint32_t count;
    uint32_t end; /* of the last member */
};

static struct bytes name_of(const struct object *object, uint32_t index) {
    return bytes_of(object->text + object->members[index].start, object->members[index].name_size);
}

enum { FEW_MEMBERS = 24 };

/* For at most FEW_MEMBERS. Compares the size and the first and last bytes of each name. */
static bool may_repeat_a_name(const struct object *object) {
    uint64_t prints[FEW_MEMBERS];
    for (uint32_t i = 0; i < object->count; i++) {
        struct bytes name = name_of(object, i);
        uint64_t print = load_u64(name.data);
        prints[i] = name.size < 8 ? print << (64 - 8 * name.size)
                                  : print + name.size + 31 * load_u64(name.data + name.size - 8);
        for (uint32_t earlier = 0; earlier < i; earlier++)
            if (prints[earlier] == prints[i]) return true;
    }
    return false;
}

#define DROPPED UINT32_MAX

/* Sets sources[i] to the member whose text belongs at the place of member i, or to DROPPED. Returns
 * whether any name is repeated. */
static bool find_sources(const struct object *object, uint64_t hash_seed, uint32_t *sources) {
    size_t capacity = 2 * (size_t)object->count;
    uint32_t *slots = memory_allocate_zeroed(capacity * sizeof(*slots)); /* 1 + a member */
    bool repeats = false;
    for (uint32_t i = 0; i < object->count; i++) {
        struct bytes name = name_of(object, i);
        size_t at = (hash_bytes(name, hash_seed) >> 32) * capacity >> 32;
        while (slots[at] != 0 && !bytes_equal(name_of(object, slots[at] - 1), name))
            at = at + 1 == capacity ? 0 : at + 1;
        repeats |= slots[at] != 0;
        if (slots[at] == 0) slots[at] = i + 1;
        sources[i] = DROPPED;
        sources[slots[at] - 1] = i;
    }
    memory_release(slots);
    return repeats;
}

static void rewrite_object(struct parser *parser, const struct object *object,
                           const uint32_t *sources) {
    struct buffer list = {0};
    for (uint32_t i = 0; i < object->count; i++) {
        uint32_t source = sources[i];
        if (source == DROPPED) continue;
        uint32_t start = object->members[source].start;
        uint32_t end =
            source + 1 == object->count ? object->end : object->members[source + 1].start - 1;
        if (i > 0) buffer_append_byte(&list, ',');
        buffer_append(&list, object->text + start, end - start);
    }
    CHECK(list.data != NULL);
    char *start = output_start(parser) + object->members[0].start;
    memcpy(start, list.data, list.size);
    parser->put = start + list.size;
    parser->result.work += list.size / 8;
    buffer_clear(&list);
}

/* The object's members are on the stack from `first` on, and the output ends with the last. */
static void drop_repeated_names(struct parser *parser, uint32_t first) {
    struct object object = {output_start(parser), parser->members + first,
                            parser->member_count - first, output_size(parser)};
    if (object.count <= FEW_MEMBERS && !may_repeat_a_name(&object)) return;
    parser->result.work += (uint64_t)object.count * COST_OF_HASHED_NAME;
    uint32_t *sources = memory_allocate(object.count * sizeof(*sources));
    if (find_sources(&object, parser->options.hash_seed, sources))
        rewrite_object(parser, &object, sources);
    memory_release(sources);
}

static void push_member(struct parser *parser, struct member member) {
    if (UNLIKELY(parser->member_count == parser->member_capacity)) {
        bool is_first = parser->members == parser->first_members;
        parser->member_capacity *= 2;
        parser->members = memory_resize(is_first ? NULL : parser->members,
                                        parser->member_capacity * sizeof(member));
        if (is_first)
            memcpy(parser->members, parser->first_members, FIRST_MEMBERS * sizeof(member));
    }
    parser->members[parser->member_count++] = member;
}

/* --- containers ------------------------------------------------------------------------------- */

static bool parse_value(struct parser *parser, uint32_t depth);

static bool parse_name(struct parser *parser) {
    if (peek(parser) != '"') return fail(parser, "expected a name");
    uint32_t start = output_size(parser);
    if (!parse_string(parser)) return false;
    push_member(parser, (struct member){start, output_size(parser) - start});
    if (peek(parser) != ':') return fail(parser, "expected a colon");
    copy_byte(parser);
    return true;
}

static bool parse_container(struct parser *parser, uint32_t depth, char closer) {
    if (++depth > JSON_DEPTH_MAX) return fail(parser, "recursion limit exceeded");
    if (depth > parser->result.depth) parser->result.depth = depth;
    uint32_t first = parser->member_count;
    copy_byte(parser);
    for (bool has_more = peek(parser) != closer; has_more;) {
        if ((closer == '}' && !parse_name(parser)) || !parse_value(parser, depth)) return false;
        has_more = peek(parser) == ',';
        if (has_more) copy_byte(parser);
    }
    if (peek(parser) != closer) return fail(parser, "expected a comma or a closing bracket");
    if (parser->member_count - first > 1) drop_repeated_names(parser, first);
    parser->member_count = first;
    copy_byte(parser);
    return true;
}

static bool parse_value(struct parser *parser, uint32_t depth) {
    char first = peek(parser);
    switch (first) {
    case '"':
        return parse_string(parser);
    case '{':
        return parse_container(parser, depth, '}');
    case '[':
        return parse_container(parser, depth, ']');
    case 't':
        return parse_word(parser, BYTES("true"));
    case 'f':
        return parse_word(parser, BYTES("false"));
    case 'n':
        return parse_word(parser, BYTES("null"));
    default:
        if (first == '-' || (first >= '0' && first <= '9')) return parse_number(parser);
        return fail(parser, "expected a value");
    }
}

static bool parse_whole(struct parser *parser) {
    if (!parse_value(parser, 0)) return false;
    (void)peek(parser);
    return parser->at == parser->end ? check_size(parser) : fail(parser, "trailing characters");
}

struct json_parsed json_parse(struct bytes text, struct json_parse_options options,
                              struct buffer *out) {
    CHECK(options.size_max <= JSON_SIZE_MAX);
    if (text.size > INT32_MAX) return (struct json_parsed){.status = JSON_TOO_LARGE};
    if (text.size == 0) text = BYTES("");
    struct member first_members[FIRST_MEMBERS];
    struct parser parser = {.at = text.data,
                            .end = text.data + text.size,
                            .out = out,
                            .options = options,
                            .result = {.work = text.size},
                            .members = first_members,
                            .member_capacity = FIRST_MEMBERS,
                            .first_members = first_members};
    if (reserve_rest(&parser, 0) && parse_whole(&parser))
        out->size += output_size(&parser);
    else if (!json_is_utf8(text))
        parser.result.status = JSON_NOT_UTF8;
    if (parser.members != first_members) memory_release(parser.members);
    parser.result.position = (size_t)(parser.at - text.data);
    return parser.result;
}

/* --- narrow floats ---------------------------------------------------------------------------- */

static bool is_in_number(char byte) {
    return (byte >= '0' && byte <= '9') || byte == '-' || byte == '.' || byte == 'e';
}

/* `at` follows an opening bracket. */
static bool holds_only_numbers(const char *at) {
    while (is_in_number(*at) || *at == ',')
        at++;
    return *at == ']';
}

bool json_narrow_arrays(struct bytes canonical, enum json_float_width width, struct buffer *out) {
    bool narrows = false;
    for (const char *at = canonical.data, *end = at + canonical.size, *next; at < end; at = next) {
        next = *at == '"' ? json_skip_string(at) : at + 1;
        if (*at == '[' || *at == ']') narrows = *at == '[' && holds_only_numbers(next);
        if (!narrows || !is_in_number(*at)) {
            buffer_append(out, at, (size_t)(next - at));
            continue;
        }
        while (is_in_number(*next))
            next++;
        double value = json_number_as_double(json_number_of(bytes_of(at, (size_t)(next - at))));
        size_t size =
            json_number_print_narrow(buffer_reserve(out, JSON_NUMBER_TEXT_MAX), value, width);
        if (size == 0) return false;
        out->size += size;
    }
    return true;
}
