/* json_regex.h: the regular expressions of the filter operator =~.
 *
 * The matcher simulates all alternatives at once (Thompson), so its time is at most the size of the
 * program times the size of the text. Patterns and texts are UTF-8.
 *
 *   characters  .  \n \r \t \f \v \a  \xNN \x{N} \uNNNN \u{N} \UNNNNNNNN  \ before punctuation
 *   classes     [a-z] [^a-z]  \d \s \w \D \S \W  [[:alpha:]] [[:^alpha:]]
 *   positions   ^ $ \A \z \b \B
 *   groups      (a|b) (?:a) (?<name>a) (?P<name>a)
 *   repetition  * + ? {m} {m,} {m,n}, each also with a following ?
 *   flags       (?ism-ism) (?ism-ism:a): ignore case; . matches \n; ^ and $ match at lines
 *
 * \d and the POSIX classes are ASCII. \w also has the Unicode blocks of scripts. Case is ignored in
 * ASCII, Latin-1, Latin Extended-A, Greek and Cyrillic. Backreferences, lookaround and \p are
 * malformed. */
#pragma once

#include "base/bytes.h"

struct json_regex;

/* Each function subtracts its work from *budget, in the units of keyspace/work.h. If the budget is
 * too small, it sets *budget to 0 and gives up. The work depends only on the pattern and text. */

/* NULL if the pattern is malformed or exceeds a limit in json_regex_program.h. Such a pattern
 * matches nothing. *is_unsupported is set if RedisJSON may find other matches: beyond a limit, and
 * for \p, && in a class, and the flags x, u, U and R. */
struct json_regex *json_regex_create(struct bytes pattern, uint64_t *budget, bool *is_unsupported);
void json_regex_destroy(struct json_regex *regex); /* NULL is allowed. */

/* Whether the pattern matches any part of the text, which must be valid UTF-8. NULL is allowed. */
bool json_regex_search(struct json_regex *regex, struct bytes text, uint64_t *budget);
