/* json_regex.c: runs a compiled pattern. A thread is the index of an instruction. */
#include "storages/json/json_regex.h"

#include "base/memory.h"
#include "storages/json/json_regex_program.h"
#include "storages/json/json_text.h"

enum { PREFIX_MAX = 64, NO_CHARACTER = REGEX_CODE_MAX + 1 };

/* Units of work. */
enum {
    CREATE_COST = 60,
    SEARCH_COST = 4,
    CHARACTER_COST = 2,
    INSTRUCTION_COST = 1,
    WORD_BOUNDARY_COST = 6,
    NEXT_CASE_COST = 12,
    CANDIDATE_COST = 5, /* a place where the first byte of the prefix occurs */
    SKIPPED_BYTES_PER_UNIT = 16,
    RANGES_PER_UNIT = 2,
};

struct json_regex {
    struct regex_program program;

    /* Every match starts with the prefix. A literal pattern has nothing else but anchors. */
    char prefix[PREFIX_MAX];
    size_t prefix_size;
    bool is_anchored, is_literal, literal_ends_text;

    /* Working memory. Rounds continue across searches, so a search does not have to clear it. */
    uint32_t *threads, *next_threads;
    uint64_t round;
    uint64_t last_round[]; /* in which each instruction ran */
};

struct position {
    struct bytes text;
    size_t at;
    uint32_t code; /* of the character at `at` */
    uint64_t work; /* done here */
};

static void find_prefix(struct json_regex *regex) {
    const struct regex_instruction *at = regex_instructions(&regex->program);
    regex->is_anchored = at->operation == REGEX_TEXT_START;
    at += regex->is_anchored;
    for (; at->operation == REGEX_CHARACTER && at->codes[0] == at->codes[1]; at++) {
        if (regex->prefix_size + 4 > PREFIX_MAX) return;
        regex->prefix_size += json_put_utf8(regex->prefix + regex->prefix_size, at->codes[0]);
    }
    regex->literal_ends_text = at->operation == REGEX_TEXT_END;
    regex->is_literal = at[regex->literal_ends_text].operation == REGEX_MATCH;
}

struct json_regex *json_regex_create(struct bytes pattern, uint64_t *budget, bool *is_unsupported) {
    struct regex_program program = {0};
    bool is_compiled = regex_spend(budget, CREATE_COST) && regex_compile(&program, pattern, budget);
    *is_unsupported = program.is_unsupported;
    if (!is_compiled) {
        regex_program_clear(&program);
        return NULL;
    }
    /* In one round, each instruction adds at most one thread to one of the two lists. */
    size_t count = regex_instruction_count(&program), list_size = 2 * count;
    struct json_regex *regex = memory_allocate_zeroed(sizeof(*regex) + count * sizeof(uint64_t) +
                                                      2 * list_size * sizeof(uint32_t));
    regex->program = program;
    regex->threads = (uint32_t *)(regex->last_round + count);
    regex->next_threads = regex->threads + list_size;
    find_prefix(regex);
    return regex;
}

void json_regex_destroy(struct json_regex *regex) {
    if (regex == NULL) return;
    regex_program_clear(&regex->program);
    memory_release(regex);
}

static bool has_prefix_at(const struct json_regex *regex, struct bytes text, size_t at) {
    return bytes_equal(bytes_slice(text, at, regex->prefix_size),
                       bytes_of(regex->prefix, regex->prefix_size));
}

/* Advances *at to the next occurrence of the prefix. False if there is none, or no budget. */
static bool skip_to_prefix(const struct json_regex *regex, struct bytes text, size_t *at,
                           uint64_t *budget) {
    if (regex->prefix_size == 0) return true;
    for (; *at < text.size; ++*at) {
        const char *found = memchr(text.data + *at, regex->prefix[0], text.size - *at);
        size_t skipped = (found == NULL ? text.size : (size_t)(found - text.data)) - *at;
        if (!regex_spend(budget, CANDIDATE_COST + skipped / SKIPPED_BYTES_PER_UNIT) ||
            found == NULL)
            return false;
        *at += skipped;
        if (has_prefix_at(regex, text, *at)) return true;
    }
    return false;
}

/* Returns the size of the character. The end of the text and an invalid byte have size 1, and are
 * NO_CHARACTER. */
static inline size_t character_at(struct bytes text, size_t at, uint32_t *code) {
    *code = at == text.size ? NO_CHARACTER : (uint8_t)text.data[at];
    if (*code < REGEX_ASCII_END || at == text.size) return 1;
    size_t size = json_read_utf8(bytes_slice(text, at, SIZE_MAX), code);
    if (size == 0) *code = NO_CHARACTER;
    return size > 0 ? size : 1;
}

static bool is_word_boundary(struct position *position) {
    position->work += WORD_BOUNDARY_COST;
    uint32_t before = NO_CHARACTER;
    if (position->at > 0) {
        size_t at = position->at - 1;
        while (at > 0 && position->at - at < 4 && (position->text.data[at] & 0xc0) == 0x80)
            at--;
        character_at(position->text, at, &before);
    }
    return regex_is_word_character(before) != regex_is_word_character(position->code);
}

static bool class_contains(const struct regex_program *program, uint32_t index,
                           struct position *position) {
    const struct regex_class *class = (const struct regex_class *)program->classes.data + index;
    uint32_t code = position->code;
    if (code < REGEX_ASCII_END) return class->ascii[code / 64] >> (code % 64) & 1;
    const struct regex_range *ranges = (const struct regex_range *)program->ranges.data;
    do {
        position->work += 1 + class->range_count / RANGES_PER_UNIT;
        for (uint32_t i = class->first_range; i < class->first_range + class->range_count; i++)
            if (code >= ranges[i].first && code <= ranges[i].last) return !class->is_negated;
        if (!class->ignores_case) break;
        position->work += NEXT_CASE_COST;
        code = regex_next_case(code);
    } while (code != position->code);
    return class->is_negated;
}

/* Whether a thread gets past the instruction. */
static inline bool passes(const struct regex_program *program,
                          const struct regex_instruction *instruction, struct position *position) {
    uint32_t code = position->code;
    const uint32_t *codes = instruction->codes;
    switch (instruction->operation) {
    case REGEX_CHARACTER:
        return code == codes[0] || code == codes[1] || code == codes[2];
    case REGEX_CLASS:
        return class_contains(program, instruction->class_index, position);
    case REGEX_ANY_BUT_NEWLINE:
        return code != '\n';
    case REGEX_TEXT_START:
        return position->at == 0;
    case REGEX_TEXT_END:
        return position->at == position->text.size;
    case REGEX_LINE_START:
        return position->at == 0 || position->text.data[position->at - 1] == '\n';
    case REGEX_LINE_END:
        return position->at == position->text.size || code == '\n';
    case REGEX_WORD_BOUNDARY:
        return is_word_boundary(position);
    case REGEX_NO_WORD_BOUNDARY:
        return !is_word_boundary(position);
    default:
        return true;
    }
}

/* Runs *count threads until each has consumed the character or failed. The survivors replace them.
 * Returns true as soon as one matches. */
static bool run_round(struct json_regex *regex, struct position *position, size_t *count) {
    const struct regex_instruction *instructions = regex_instructions(&regex->program);
    uint32_t *threads = regex->threads, *survivors = regex->next_threads;
    uint64_t round = ++regex->round, steps = 0;
    size_t waiting = *count, survived = 0;
    bool is_match = false;
    while (waiting > 0 && !is_match) {
        for (uint32_t at = threads[--waiting]; regex->last_round[at] != round;) {
            regex->last_round[at] = round;
            steps++;
            const struct regex_instruction *instruction = &instructions[at];
            enum regex_operation operation = instruction->operation;
            if (operation == REGEX_FORK) {
                threads[waiting++] = at++ + (uint32_t)instruction->distance;
            } else if (operation == REGEX_JUMP) {
                at += (uint32_t)instruction->distance;
            } else if (operation == REGEX_MATCH) {
                is_match = true;
                break;
            } else if (!passes(&regex->program, instruction, position)) {
                break;
            } else if (operation < REGEX_TEXT_START) {
                survivors[survived++] = at + 1;
                break;
            } else {
                at++;
            }
        }
    }
    position->work += steps * INSTRUCTION_COST;
    regex->threads = survivors;
    regex->next_threads = threads;
    *count = survived;
    return is_match;
}

static bool simulate(struct json_regex *regex, struct bytes text, uint64_t *budget) {
    size_t count = 0;
    for (size_t at = 0; at <= text.size;) {
        if (count == 0 && !regex->is_anchored && !skip_to_prefix(regex, text, &at, budget))
            return false;
        if (at == 0 || !regex->is_anchored) regex->threads[count++] = 0;
        if (count == 0) return false;
        struct position position = {.text = text, .at = at, .work = CHARACTER_COST};
        at += character_at(text, at, &position.code);
        bool is_match = run_round(regex, &position, &count);
        if (!regex_spend(budget, position.work)) return false;
        if (is_match) return true;
    }
    return false;
}

bool json_regex_search(struct json_regex *regex, struct bytes text, uint64_t *budget) {
    if (regex == NULL || !regex_spend(budget, SEARCH_COST) || text.size < regex->prefix_size)
        return false;
    if (regex->is_anchored && !has_prefix_at(regex, text, 0)) return false;
    if (!regex->is_literal) return simulate(regex, text, budget);
    if (regex->is_anchored) return !regex->literal_ends_text || text.size == regex->prefix_size;
    if (regex->literal_ends_text) return has_prefix_at(regex, text, text.size - regex->prefix_size);
    size_t at = 0;
    return skip_to_prefix(regex, text, &at, budget);
}
