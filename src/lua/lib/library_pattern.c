#include "src/lua/lib/library_pattern.h"

#include <lauxlib.h>
#include <string.h>

#include "base/bytes.h"
#include "src/lua/vm/library.h"

enum {
    DEPTH_MAX = 2000, /* items of a pattern that may have to be tried again */
    STEPS_PER_ITEM = 2,
    STEPS_PER_CHARGE = 4096,
    COMPARED_PER_STEP = 16,
    SET_BYTES_PER_STEP = 4,
};

/* Instead of a capture's size. */
enum { IS_OPEN = -1, IS_POSITION = -2 };

/* --- single characters --------------------------------------------------------------------------
 */

static bool is_between(unsigned char c, unsigned char first, unsigned char last) {
    return c >= first && c <= last;
}

static bool is_alphanumeric(unsigned char c) {
    return is_between(c, '0', '9') || is_between((unsigned char)(c | 0x20), 'a', 'z');
}

/* `name` is what stands behind the %: a class, in capitals its opposite, or a character. */
static bool is_in_class(unsigned char c, unsigned char name) {
    bool is_in;
    switch (name | 0x20) {
    case 'a':
        is_in = is_between((unsigned char)(c | 0x20), 'a', 'z');
        break;
    case 'c':
        is_in = c < ' ' || c == 0x7f;
        break;
    case 'd':
        is_in = is_between(c, '0', '9');
        break;
    case 'l':
        is_in = is_between(c, 'a', 'z');
        break;
    case 'p':
        is_in = is_between(c, '!', '~') && !is_alphanumeric(c);
        break;
    case 's':
        is_in = byte_is_space((char)c);
        break;
    case 'u':
        is_in = is_between(c, 'A', 'Z');
        break;
    case 'w':
        is_in = is_alphanumeric(c);
        break;
    case 'x':
        is_in = is_between(c, '0', '9') || is_between((unsigned char)(c | 0x20), 'a', 'f');
        break;
    case 'z':
        is_in = c == 0;
        break;
    default:
        return name == c;
    }
    return name & 0x20 ? is_in : !is_in;
}

/* `set` is at its '[' and `last` at its ']'. */
static bool is_in_set(unsigned char c, const char *set, const char *last) {
    bool wanted = set[1] != '^';
    const char *at = set + (wanted ? 1 : 2);
    while (at < last) {
        if (*at == '%') {
            if (is_in_class(c, (unsigned char)at[1])) return wanted;
            at += 2;
        } else if (at[1] == '-' && at + 2 < last) {
            if (is_between(c, (unsigned char)at[0], (unsigned char)at[2])) return wanted;
            at += 3;
        } else {
            if ((unsigned char)*at == c) return wanted;
            at++;
        }
    }
    return !wanted;
}

/* Behind the item for a single character that begins at `item`. */
static const char *item_end(struct pattern_match *match, const char *item) {
    if (*item == '%') {
        if (item[1] == 0) luaL_error(match->lua, "malformed pattern (ends with '%%')");
        return item + 2;
    }
    if (*item != '[') return item + 1;
    const char *at = item + (item[1] == '^' ? 2 : 1);
    do { /* a ] in the first place is meant as such */
        if (*at == 0) luaL_error(match->lua, "malformed pattern (missing ']')");
        at += *at == '%' && at[1] != 0 ? 2 : 1;
    } while (*at != ']');
    match->steps += (uint64_t)(at - item) / SET_BYTES_PER_STEP;
    return at + 1;
}

static inline bool fits(struct pattern_match *match, const char *at, const char *item,
                        const char *behind) {
    match->steps++;
    if (at >= match->end) return false;
    unsigned char c = (unsigned char)*at;
    switch (*item) {
    case '.':
        return true;
    case '%':
        return is_in_class(c, (unsigned char)item[1]);
    case '[':
        match->steps += (uint64_t)(behind - item) / SET_BYTES_PER_STEP;
        return is_in_set(c, item, behind - 1);
    default:
        return (unsigned char)*item == c;
    }
}

/* --- a whole pattern ----------------------------------------------------------------------------
 */

void pattern_begin(struct pattern_match *match, lua_State *lua, const char *subject, size_t size) {
    match->lua = lua;
    match->subject = subject;
    match->end = subject + size;
    match->steps = 0;
    match->depth = match->captures = 0;
}

void pattern_pay(struct pattern_match *match) {
    uint64_t steps = match->steps;
    match->steps = 0;
    library_charge(match->lua, steps);
}

static const char *match_rest(struct pattern_match *match, const char *at, const char *pattern);

/* A parenthesis that opens: without a match behind it there was no capture. */
static const char *open_capture(struct pattern_match *match, const char *at, const char *pattern) {
    if (match->captures >= PATTERN_CAPTURES_MAX) luaL_error(match->lua, "too many captures");
    bool is_position = pattern[1] == ')';
    int own = match->captures++;
    match->capture[own].at = at;
    match->capture[own].size = is_position ? IS_POSITION : IS_OPEN;
    const char *found = match_rest(match, at, pattern + (is_position ? 2 : 1));
    if (found == NULL) match->captures--;
    return found;
}

static const char *close_capture(struct pattern_match *match, const char *at, const char *pattern) {
    int own = match->captures - 1;
    while (own >= 0 && match->capture[own].size != IS_OPEN)
        own--;
    if (own < 0) luaL_error(match->lua, "invalid pattern capture");
    match->capture[own].size = at - match->capture[own].at;
    const char *found = match_rest(match, at, pattern + 1);
    if (found == NULL) match->capture[own].size = IS_OPEN;
    return found;
}

/* %bxy: behind the y that closes the x at `at`, or NULL. */
static const char *skip_balanced(struct pattern_match *match, const char *at, const char *pattern) {
    char opens = pattern[2], closes = opens == 0 ? 0 : pattern[3];
    if (closes == 0) luaL_error(match->lua, "unbalanced pattern");
    if (at >= match->end || *at != opens) return NULL;
    ptrdiff_t open = 1;
    for (at++; at < match->end; at++) {
        if (match->steps++ > STEPS_PER_CHARGE) pattern_pay(match);
        if (*at == closes) {
            if (--open == 0) return at + 1;
        } else if (*at == opens) {
            open++;
        }
    }
    return NULL;
}

/* %f[set]: behind it in the pattern if a stretch of the set begins at `at`, or NULL. */
static const char *pass_frontier(struct pattern_match *match, const char *at, const char *pattern) {
    const char *set = pattern + 2;
    if (*set != '[') luaL_error(match->lua, "missing '[' after '%%f' in pattern");
    const char *behind = item_end(match, set);
    unsigned char before = at == match->subject ? 0 : (unsigned char)at[-1];
    bool begins = !is_in_set(before, set, behind - 1) &&
                  is_in_set((unsigned char)*at, set, behind - 1); /* at the end there is a zero */
    return begins ? behind : NULL;
}

/* %1 to %9: behind what the capture has found, if it stands here again, or NULL. */
static const char *skip_repeated(struct pattern_match *match, const char *at, char digit) {
    int index = digit - '1';
    if (index < 0 || index >= match->captures || match->capture[index].size == IS_OPEN)
        luaL_error(match->lua, "invalid capture index");
    ptrdiff_t size = match->capture[index].size;
    if (size < 0 || size > match->end - at) return NULL; /* a position matches nothing */
    match->steps += (uint64_t)size / COMPARED_PER_STEP;
    return memcmp(match->capture[index].at, at, (size_t)size) == 0 ? at + size : NULL;
}

/* An item with * or +: as often as it can, then one less at a time. */
static const char *match_most(struct pattern_match *match, const char *at, const char *item,
                              const char *behind) {
    const char *least = at + (*behind == '+' ? 1 : 0);
    while (fits(match, at, item, behind)) {
        if (match->steps > STEPS_PER_CHARGE) pattern_pay(match);
        at++;
    }
    for (; at >= least; at--) {
        const char *found = match_rest(match, at, behind + 1);
        if (found != NULL) return found;
    }
    return NULL;
}

/* An item with -: as seldom as it can. */
static const char *match_least(struct pattern_match *match, const char *at, const char *item,
                               const char *behind) {
    for (;; at++) {
        const char *found = match_rest(match, at, behind + 1);
        if (found != NULL) return found;
        if (!fits(match, at, item, behind)) return NULL;
    }
}

/* The end of the match of the whole pattern at `at`, or NULL. It calls itself only for what may
 * have to be tried again, so the depth is bounded by the pattern's length. */
static const char *match_items(struct pattern_match *match, const char *at, const char *pattern) {
    for (;;) {
        match->steps += STEPS_PER_ITEM;
        if (match->steps > STEPS_PER_CHARGE) pattern_pay(match);
        if (*pattern == 0) return at;
        if (*pattern == '(') return open_capture(match, at, pattern);
        if (*pattern == ')') return close_capture(match, at, pattern);
        if (*pattern == '$' && pattern[1] == 0) return at == match->end ? at : NULL;
        if (*pattern == '%') {
            if (pattern[1] == 'b') {
                at = skip_balanced(match, at, pattern);
                if (at == NULL) return NULL;
                pattern += 4;
                continue;
            }
            if (pattern[1] == 'f') {
                pattern = pass_frontier(match, at, pattern);
                if (pattern == NULL) return NULL;
                continue;
            }
            if (is_between((unsigned char)pattern[1], '0', '9')) {
                at = skip_repeated(match, at, pattern[1]);
                if (at == NULL) return NULL;
                pattern += 2;
                continue;
            }
        }
        const char *behind = item_end(match, pattern);
        switch (*behind) {
        case '*':
        case '+':
            return match_most(match, at, pattern, behind);
        case '-':
            return match_least(match, at, pattern, behind);
        case '?':
            if (fits(match, at, pattern, behind)) {
                const char *found = match_rest(match, at + 1, behind + 1);
                if (found != NULL) return found;
            }
            pattern = behind + 1;
            break;
        default:
            if (!fits(match, at, pattern, behind)) return NULL;
            at++;
            pattern = behind;
        }
    }
}

static const char *match_rest(struct pattern_match *match, const char *at, const char *pattern) {
    if (++match->depth > DEPTH_MAX) luaL_error(match->lua, "pattern too complex");
    const char *found = match_items(match, at, pattern);
    match->depth--;
    return found;
}

const char *pattern_match_at(struct pattern_match *match, const char *at, const char *pattern) {
    match->captures = 0;
    return match_rest(match, at, pattern);
}

const char *pattern_search(struct pattern_match *match, const char **at, const char *pattern) {
    for (const char *start = *at; start <= match->end; start++) {
        const char *found = pattern_match_at(match, start, pattern);
        if (found == NULL) continue;
        *at = start;
        return found;
    }
    return NULL;
}

void pattern_push_capture(struct pattern_match *match, int index, const char *start,
                          const char *end) {
    if (index >= match->captures) {
        if (index != 0) luaL_error(match->lua, "invalid capture index");
        lua_pushlstring(match->lua, start, (size_t)(end - start));
        return;
    }
    const char *at = match->capture[index].at;
    ptrdiff_t size = match->capture[index].size;
    if (size == IS_OPEN) luaL_error(match->lua, "unfinished capture");
    if (size == IS_POSITION)
        lua_pushinteger(match->lua, at - match->subject + 1);
    else
        lua_pushlstring(match->lua, at, (size_t)size);
}

int pattern_push_captures(struct pattern_match *match, const char *start, const char *end) {
    int count = match->captures == 0 && start != NULL ? 1 : match->captures;
    luaL_checkstack(match->lua, count, "too many captures");
    for (int i = 0; i < count; i++)
        pattern_push_capture(match, i, start, end);
    return count;
}
