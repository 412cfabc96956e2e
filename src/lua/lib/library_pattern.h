/* library_pattern.h: Lua's patterns, with a cost for each step and a bound on depth.
 *
 * A pattern can take exponential time, so the run pays while it is being matched. Nothing here is
 * allocated. As in Redis a pattern ends at its first zero byte. */
#pragma once

#include <lua.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { PATTERN_CAPTURES_MAX = 32 };

struct pattern_match {
    lua_State *lua;
    const char *subject, *end; /* a string's, so a zero byte stands at the end */
    uint64_t steps;            /* not yet paid for */
    int depth, captures;
    struct {
        const char *at;
        ptrdiff_t size; /* or one of those that library_pattern.c names */
    } capture[PATTERN_CAPTURES_MAX];
};

void pattern_begin(struct pattern_match *match, lua_State *lua, const char *subject, size_t size);

/* Where the match ends that begins at `at`, or NULL. An error of Lua's for a pattern that has no
 * sense. Captures are valid until the next call. */
const char *pattern_match_at(struct pattern_match *match, const char *at, const char *pattern);

/* As above, of the first match at `*at` or behind it, to which it moves `*at`. */
const char *pattern_search(struct pattern_match *match, const char **at, const char *pattern);

/* Pays for what was matched since the last time. */
void pattern_pay(struct pattern_match *match);

/* Pushes capture `index`, from 0; without any capture the first one is the whole match. */
void pattern_push_capture(struct pattern_match *match, int index, const char *start,
                          const char *end);
/* Pushes all and returns their number. Without any: the whole match, unless `start` is NULL. */
int pattern_push_captures(struct pattern_match *match, const char *start, const char *end);
