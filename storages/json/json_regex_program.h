/* json_regex_program.h: a compiled regular expression. */
#pragma once

#include "base/buffer.h"
#include "storages/json/json_regex_characters.h"

enum {
    JSON_REGEX_PATTERN_MAX = 8192,  /* bytes */
    JSON_REGEX_PROGRAM_MAX = 16384, /* instructions; a count repeats those of its operand */
    JSON_REGEX_COUNT_MAX = 1000,    /* in {m,n} */
    JSON_REGEX_DEPTH_MAX = 64,      /* nested groups */
};

enum regex_operation {
    /* These consume a character. */
    REGEX_CHARACTER,
    REGEX_CLASS,
    REGEX_ANY,
    REGEX_ANY_BUT_NEWLINE,
    /* These test the position. */
    REGEX_TEXT_START,
    REGEX_TEXT_END,
    REGEX_LINE_START,
    REGEX_LINE_END,
    REGEX_WORD_BOUNDARY,
    REGEX_NO_WORD_BOUNDARY,

    REGEX_JUMP,
    REGEX_FORK, /* continues both at the next instruction and at the distance */
    REGEX_MATCH,
};

struct regex_instruction {
    enum regex_operation operation;
    union {
        uint32_t codes[3]; /* the cases of a character; all equal if only one matches */
        uint32_t class_index;
        int32_t distance; /* relative, so that code can be moved and copied */
    };
};

struct regex_class {
    uint64_t ascii[2]; /* the final answer for each ASCII character */
    /* For all other characters: */
    uint32_t first_range, range_count;
    bool is_negated, ignores_case;
};

/* Arrays of struct regex_instruction, regex_class and regex_range. */
struct regex_program {
    struct buffer instructions, classes, ranges;
    bool is_unsupported; /* see json_regex_create(); also set if the compilation fails */
};

/* Fills a zeroed program. False if the pattern is malformed or too large, or the budget too small.
 * The program must be cleared in either case. */
bool regex_compile(struct regex_program *program, struct bytes pattern, uint64_t *budget) MUST_USE;
void regex_program_clear(struct regex_program *program);

static inline struct regex_instruction *regex_instructions(const struct regex_program *program) {
    return (struct regex_instruction *)program->instructions.data;
}

static inline size_t regex_instruction_count(const struct regex_program *program) {
    return program->instructions.size / sizeof(struct regex_instruction);
}

/* If the budget is too small, sets it to 0 and returns false. */
static inline bool regex_spend(uint64_t *budget, uint64_t units) {
    bool is_enough = units <= *budget;
    *budget = is_enough ? *budget - units : 0;
    return is_enough;
}
