/* json_regex_program.c: compiles a pattern by recursive descent, without a syntax tree.
 *
 * The code of the latest item is always at the end of the program, where a quantifier can copy it.
 * A search only reports whether there is a match, so greedy and lazy forms get the same code. */
#include "storages/json/json_regex_program.h"

#include "storages/json/json_text.h"

enum { UNLIMITED = JSON_REGEX_COUNT_MAX + 1 };
enum { IGNORE_CASE = 1, DOT_MATCHES_NEWLINE = 2, MULTILINE = 4 };

/* Units of work. */
enum { PATTERN_BYTE_COST = 6, INSTRUCTION_COST = 2, RANGE_COST = 4, OTHER_CASES_COST = 24 };

struct compiler {
    struct regex_program *program;
    struct bytes rest; /* of the pattern */
    uint64_t *budget;
    unsigned flags;
    int depth;
    struct regex_class class; /* the one being read */
};

struct repetition {
    uint32_t min, max;
};

static void skip(struct compiler *compiler, size_t size) {
    compiler->rest = bytes_slice(compiler->rest, size, SIZE_MAX);
}

/* The next byte, or -1 at the end. */
static int peek(const struct compiler *compiler) {
    return compiler->rest.size == 0 ? -1 : (uint8_t)compiler->rest.data[0];
}

static bool next_is(const struct compiler *compiler, const char *text) {
    for (size_t i = 0; text[i] != '\0'; i++)
        if (i == compiler->rest.size || compiler->rest.data[i] != text[i]) return false;
    return true;
}

static inline bool take(struct compiler *compiler, const char *text) {
    if (!next_is(compiler, text)) return false;
    skip(compiler, strlen(text));
    return true;
}

/* For a pattern that RedisJSON may accept. Returns false. */
static bool fail_as_unsupported(struct compiler *compiler) {
    compiler->program->is_unsupported = true;
    return false;
}

static bool is_ascii_word_character(int byte) {
    return byte >= 0 && byte < REGEX_ASCII_END && regex_is_word_character((uint32_t)byte);
}

static struct bytes take_name(struct compiler *compiler) {
    struct bytes name = bytes_of(compiler->rest.data, 0);
    for (; is_ascii_word_character(peek(compiler)); skip(compiler, 1))
        name.size++;
    return name;
}

/* Reads at most `digits_max` digits, which must be 8 or fewer. Returns how many it has read. */
static int take_number(struct compiler *compiler, uint32_t base, int digits_max, uint32_t *value) {
    int count = 0;
    for (*value = 0; count < digits_max && compiler->rest.size > 0; count++) {
        const char *digits = "0123456789abcdef";
        const char *digit = memchr(digits, byte_lower(compiler->rest.data[0]), base);
        if (digit == NULL) break;
        *value = *value * base + (uint32_t)(digit - digits);
        skip(compiler, 1);
    }
    return count;
}

static bool take_hex_character(struct compiler *compiler, int digits, uint32_t *code) {
    bool is_read = take(compiler, "{")
                       ? take_number(compiler, 16, 8, code) > 0 && take(compiler, "}")
                       : take_number(compiler, 16, digits, code) == digits;
    return is_read && regex_is_character(*code);
}

/* Reads a character, written as itself or as an escape. */
static bool take_character(struct compiler *compiler, uint32_t *code) {
    static const char controls[REGEX_ASCII_END] = {
        ['a'] = '\a', ['f'] = '\f', ['n'] = '\n', ['r'] = '\r', ['t'] = '\t', ['v'] = '\v'};
    bool is_escape = take(compiler, "\\");
    size_t size = compiler->rest.size == 0 ? 0 : json_read_utf8(compiler->rest, code);
    if (size == 0) return false;
    skip(compiler, size);
    if (!is_escape) return true;
    if (*code >= REGEX_ASCII_END) return false;
    if (*code == '_' || !regex_is_word_character(*code)) return true;
    if (*code == 'x') return take_hex_character(compiler, 2, code);
    if (*code == 'u') return take_hex_character(compiler, 4, code);
    if (*code == 'U') return take_hex_character(compiler, 8, code);
    if (*code == 'p' || *code == 'P') return fail_as_unsupported(compiler);
    *code = (uint32_t)controls[*code];
    return *code != 0;
}

static size_t here(const struct compiler *compiler) {
    return regex_instruction_count(compiler->program);
}

/* Appends `count` uninitialized instructions. NULL if the size limit or the budget forbids it. */
static struct regex_instruction *extend(struct compiler *compiler, size_t count) {
    if (here(compiler) + count > JSON_REGEX_PROGRAM_MAX) {
        (void)fail_as_unsupported(compiler);
        return NULL;
    }
    if (!regex_spend(compiler->budget, count * INSTRUCTION_COST)) return NULL;
    struct buffer *instructions = &compiler->program->instructions;
    size_t size = count * sizeof(struct regex_instruction);
    void *added = buffer_reserve(instructions, size);
    instructions->size += size;
    return added;
}

static bool emit(struct compiler *compiler, struct regex_instruction instruction) {
    struct regex_instruction *added = extend(compiler, 1);
    if (added != NULL) *added = instruction;
    return added != NULL;
}

static bool emit_branch(struct compiler *compiler, enum regex_operation operation, size_t target) {
    int32_t distance = (int32_t)target - (int32_t)here(compiler);
    return emit(compiler, (struct regex_instruction){operation, .distance = distance});
}

static bool emit_copy(struct compiler *compiler, size_t start, size_t count) {
    struct regex_instruction *added = extend(compiler, count);
    if (added != NULL)
        memcpy(added, regex_instructions(compiler->program) + start, count * sizeof(*added));
    return added != NULL;
}

/* Inserts a fork that can skip the code from `start` on, and `more` instructions after it. */
static bool insert_fork(struct compiler *compiler, size_t start, size_t more) {
    size_t count = here(compiler) - start;
    if (!regex_spend(compiler->budget, count) || extend(compiler, 1) == NULL) return false;
    struct regex_instruction *first = regex_instructions(compiler->program) + start;
    memmove(first + 1, first, count * sizeof(*first));
    *first = (struct regex_instruction){REGEX_FORK, .distance = (int32_t)(1 + count + more)};
    return true;
}

static void begin_class(struct compiler *compiler, bool is_negated) {
    compiler->class = (struct regex_class){
        .first_range = (uint32_t)(compiler->program->ranges.size / sizeof(struct regex_range)),
        .is_negated = is_negated,
        .ignores_case = compiler->flags & IGNORE_CASE,
    };
}

/* The bits below `end` in the word that starts with bit `base`. */
static uint64_t bits_below(uint32_t end, uint32_t base) {
    return end <= base ? 0 : end - base >= 64 ? UINT64_MAX : ((uint64_t)1 << (end - base)) - 1;
}

static bool add_range(struct compiler *compiler, struct regex_range range) {
    for (uint32_t i = 0; i < 2; i++)
        compiler->class.ascii[i] |=
            bits_below(range.last + 1, 64 * i) & ~bits_below(range.first, 64 * i);
    if (range.last >= REGEX_ASCII_END) {
        buffer_append(&compiler->program->ranges, &range, sizeof(range));
        compiler->class.range_count++;
    }
    return regex_spend(compiler->budget, RANGE_COST);
}

static bool add_set(struct compiler *compiler, struct regex_set set, bool is_negated) {
    uint32_t gap_start = 0;
    for (size_t i = 0; i < set.count; i++) {
        struct regex_range range = set.ranges[i], gap = {gap_start, range.first - 1};
        gap_start = range.last + 1;
        if (is_negated && range.first == 0) continue;
        if (!add_range(compiler, is_negated ? gap : range)) return false;
    }
    return !is_negated || add_range(compiler, (struct regex_range){gap_start, REGEX_CODE_MAX});
}

static bool emit_class(struct compiler *compiler) {
    struct regex_class *class = &compiler->class;
    if (class->ignores_case) {
        uint64_t capitals = bits_below('Z' + 1, 64) & ~bits_below('A', 64);
        uint64_t letters = (class->ascii[1] | class->ascii[1] >> 32) & capitals;
        class->ascii[1] |= letters | letters << 32;
    }
    for (size_t i = 0; i < 2 && class->is_negated; i++)
        class->ascii[i] = ~class->ascii[i];
    uint32_t index = (uint32_t)(compiler->program->classes.size / sizeof(*class));
    buffer_append(&compiler->program->classes, class, sizeof(*class));
    return emit(compiler, (struct regex_instruction){REGEX_CLASS, .class_index = index});
}

/* The set of the \d, \s or \w that comes next, in either case; otherwise NULL. */
static const struct regex_set *next_shorthand(const struct compiler *compiler) {
    if (compiler->rest.size < 2 || peek(compiler) != '\\') return NULL;
    switch (byte_lower(compiler->rest.data[1])) {
    case 'd':
        return &regex_digits;
    case 's':
        return &regex_spaces;
    case 'w':
        return &regex_word_characters;
    default:
        return NULL;
    }
}

static bool read_class_item(struct compiler *compiler) {
    const struct regex_set *shorthand = next_shorthand(compiler);
    if (shorthand != NULL) {
        bool is_negated = compiler->rest.data[1] <= 'Z';
        skip(compiler, 2);
        return add_set(compiler, *shorthand, is_negated);
    }
    if (take(compiler, "[:")) {
        bool is_negated = take(compiler, "^");
        struct regex_set set;
        return regex_posix_set(take_name(compiler), &set) && take(compiler, ":]") &&
               add_set(compiler, set, is_negated);
    }
    struct regex_range range;
    if (!take_character(compiler, &range.first)) return false;
    range.last = range.first;
    if (!next_is(compiler, "-]") && take(compiler, "-") && !take_character(compiler, &range.last))
        return false;
    return range.first <= range.last && add_range(compiler, range);
}

/* Reads what follows a "[". A "]" in first place is a member. */
static bool read_class(struct compiler *compiler) {
    begin_class(compiler, take(compiler, "^"));
    do {
        /* An intersection. Older feature levels take its characters for members. */
        compiler->program->is_unsupported |= next_is(compiler, "&&");
        if (!read_class_item(compiler)) return false;
    } while (!take(compiler, "]"));
    return emit_class(compiler);
}

/* Reads flags such as "i" or "s-im", if there are any. */
static bool read_flags(struct compiler *compiler) {
    for (bool turns_off = false;; turns_off = true) {
        unsigned named = 0;
        for (;; skip(compiler, 1)) {
            int letter = peek(compiler);
            unsigned flag = letter == 'i'   ? IGNORE_CASE
                            : letter == 's' ? DOT_MATCHES_NEWLINE
                            : letter == 'm' ? MULTILINE
                                            : 0;
            if (letter > 0 && strchr("xuUR", letter) != NULL) return fail_as_unsupported(compiler);
            if (flag == 0) break;
            named |= flag;
        }
        compiler->flags = turns_off ? compiler->flags & ~named : compiler->flags | named;
        if (turns_off) return named != 0;
        if (!take(compiler, "-")) return named != 0 || peek(compiler) == ':';
    }
}

static bool read_alternatives(struct compiler *compiler);

/* Reads what follows a "(". Flags without a group apply to the rest of the enclosing group. */
static bool read_group(struct compiler *compiler, bool *is_repeatable) {
    unsigned outer_flags = compiler->flags;
    if (take(compiler, "?P<") || take(compiler, "?<")) {
        if (take_name(compiler).size == 0 || !take(compiler, ">")) return false;
    } else if (take(compiler, "?")) {
        if (!read_flags(compiler)) return false;
        *is_repeatable = take(compiler, ":");
        if (!*is_repeatable) return take(compiler, ")");
    }
    if (compiler->depth == JSON_REGEX_DEPTH_MAX) return fail_as_unsupported(compiler);
    compiler->depth++;
    if (!read_alternatives(compiler)) return false;
    compiler->depth--;
    compiler->flags = outer_flags;
    return take(compiler, ")");
}

/* Reads a dot or a test of the position, if one comes next. */
static bool take_operation(struct compiler *compiler, enum regex_operation *operation) {
    bool is_multiline = compiler->flags & MULTILINE;
    if (take(compiler, "."))
        *operation = compiler->flags & DOT_MATCHES_NEWLINE ? REGEX_ANY : REGEX_ANY_BUT_NEWLINE;
    else if (take(compiler, "^"))
        *operation = is_multiline ? REGEX_LINE_START : REGEX_TEXT_START;
    else if (take(compiler, "$"))
        *operation = is_multiline ? REGEX_LINE_END : REGEX_TEXT_END;
    else if (take(compiler, "\\A"))
        *operation = REGEX_TEXT_START;
    else if (take(compiler, "\\z"))
        *operation = REGEX_TEXT_END;
    else if (take(compiler, "\\b"))
        *operation = REGEX_WORD_BOUNDARY;
    else if (take(compiler, "\\B"))
        *operation = REGEX_NO_WORD_BOUNDARY;
    else
        return false;
    return true;
}

static bool is_quantifier(int byte) {
    return byte == '*' || byte == '+' || byte == '?' || byte == '{';
}

static bool read_atom(struct compiler *compiler, bool *is_repeatable) {
    if (take(compiler, "(")) return read_group(compiler, is_repeatable);
    if (take(compiler, "[")) return read_class(compiler);
    if (next_shorthand(compiler) != NULL) {
        begin_class(compiler, false);
        return read_class_item(compiler) && emit_class(compiler);
    }
    struct regex_instruction instruction = {REGEX_CHARACTER};
    if (take_operation(compiler, &instruction.operation)) return emit(compiler, instruction);
    uint32_t *codes = instruction.codes;
    if (is_quantifier(peek(compiler)) || !take_character(compiler, &codes[0])) return false;
    bool ignores_case = compiler->flags & IGNORE_CASE;
    if (ignores_case && codes[0] >= REGEX_ASCII_END &&
        !regex_spend(compiler->budget, OTHER_CASES_COST))
        return false;
    for (size_t i = 1; i < COUNT_OF(instruction.codes); i++)
        codes[i] = ignores_case ? regex_next_case(codes[i - 1]) : codes[0];
    return emit(compiler, instruction);
}

static bool take_count(struct compiler *compiler, uint32_t *count) {
    if (take_number(compiler, 10, 8, count) == 0) return false;
    return *count <= JSON_REGEX_COUNT_MAX || fail_as_unsupported(compiler);
}

static bool take_quantifier(struct compiler *compiler, struct repetition *repetition) {
    int first = peek(compiler);
    skip(compiler, 1);
    *repetition = (struct repetition){.min = first == '+', .max = first == '?' ? 1 : UNLIMITED};
    if (first != '{') return true;
    if (!take_count(compiler, &repetition->min)) return false;
    if (!take(compiler, ","))
        repetition->max = repetition->min;
    else if (peek(compiler) != '}' && !take_count(compiler, &repetition->max))
        return false;
    return take(compiler, "}") && repetition->min <= repetition->max;
}

/* Repeats the code from `start` on. */
static bool repeat(struct compiler *compiler, size_t start, struct repetition repetition) {
    size_t size = here(compiler) - start;
    if (size == 0 || repetition.max == 0) {
        compiler->program->instructions.size = start * sizeof(struct regex_instruction);
        return true;
    }
    uint32_t required = repetition.min > 0 ? repetition.min : 1;
    for (uint32_t i = 1; i < required; i++)
        if (!emit_copy(compiler, start, size)) return false;
    if (repetition.max == UNLIMITED) {
        if (!emit_branch(compiler, REGEX_FORK, here(compiler) - size)) return false;
    } else {
        size_t end = here(compiler) + (repetition.max - required) * (1 + size);
        while (here(compiler) < end)
            if (!emit_branch(compiler, REGEX_FORK, end) || !emit_copy(compiler, start, size))
                return false;
    }
    return repetition.min > 0 || insert_fork(compiler, start, 0);
}

static bool read_sequence(struct compiler *compiler) {
    while (peek(compiler) != -1 && peek(compiler) != '|' && peek(compiler) != ')') {
        size_t start = here(compiler);
        bool is_repeatable = true;
        if (!read_atom(compiler, &is_repeatable)) return false;
        while (is_repeatable && is_quantifier(peek(compiler))) {
            struct repetition repetition;
            if (!take_quantifier(compiler, &repetition) || !repeat(compiler, start, repetition))
                return false;
            take(compiler, "?");
        }
    }
    return true;
}

static bool read_alternatives(struct compiler *compiler) {
    /* Until the end is known, each jump to it points to the previous jump, and the first to 0. */
    size_t last_jump = 0;
    for (;;) {
        size_t start = here(compiler);
        if (!read_sequence(compiler)) return false;
        if (!take(compiler, "|")) break;
        if (!insert_fork(compiler, start, 1) || !emit_branch(compiler, REGEX_JUMP, last_jump))
            return false;
        last_jump = here(compiler) - 1;
    }
    while (last_jump != 0) {
        struct regex_instruction *jump = regex_instructions(compiler->program) + last_jump;
        size_t previous = last_jump + (size_t)jump->distance;
        jump->distance = (int32_t)(here(compiler) - last_jump);
        last_jump = previous;
    }
    return true;
}

bool regex_compile(struct regex_program *program, struct bytes pattern, uint64_t *budget) {
    struct compiler compiler = {.program = program, .rest = pattern, .budget = budget};
    if (pattern.size > JSON_REGEX_PATTERN_MAX) return fail_as_unsupported(&compiler);
    if (!regex_spend(budget, pattern.size * PATTERN_BYTE_COST)) return false;
    return read_alternatives(&compiler) && compiler.rest.size == 0 &&
           emit(&compiler, (struct regex_instruction){REGEX_MATCH});
}

void regex_program_clear(struct regex_program *program) {
    buffer_clear(&program->instructions);
    buffer_clear(&program->classes);
    buffer_clear(&program->ranges);
}
