/* storages_fixture.h: storages to run command lines on, and to compare what they answer.
 *
 * A line is written as in redis-cli: words, "quoted \r\n\x00 words" and 'literal ones'. The answer
 * comes back as one line of text:
 *     +OK   -ERR …   :1   "bulk"   nil (null)   nil* (null array, RESP2)   [a, b]   {k: v} map
 *     ~[a, b] set   >[a, b] push   ,1.5 double   #t #f   (123 big number   txt"verbatim"
 * Lines that begin with % are instructions: "%now 1500" moves log time, "%protocol 3" chooses
 * RESP3, "%db 1" selects, "%level 4" raises the level (from 17 on with all modules), "%events" has
 * keyspace events told, "%seed 7" sets the next commands' seed, "%group" begins and "%end" ends an
 * atomic unit, "%expire 10" expires up to 10 keys (answer:
 * ":n"), "%next" tells the earliest deadline. "%client 12" is client 2 of origin 1 from now on (as
 * 11 is at first), "%gone" says that it went away, "%closed 1" that origin 1 did. They answer "+"
 * or as said. A message for a subscriber follows the answer: " 12<[message, …]"; so does what a
 * client of origin 1 that had to wait is answered at last. "%silent 1" and "%heard 1" say that of
 * origin 1. "%deaf" says that the client does not hear that any more: " undo …" then tells what
 * gives back what it was served. "%room 1000" begins an allowance of 1000 bytes (allowance.h).
 *
 * Each fixture has two storages with different hash seeds, the second without anyone who listens
 * and with a prefetch of what the line names.
 * After each line both digests must be equal, reads must have changed nothing, and all invariants
 * must hold: so every test of a family is a test of determinism too. And a view is open across the
 * lines, whose file must be that of its beginning: so it is one of snapshots as well. Before each
 * line, a few keys of the first storages move in memory (defragment.h).
 *
 * A third storages, the leader, runs each line at the newest level with effects and a change feed.
 * A model replica (shadow.h) and a model consumer (feed_model.h) must then have its data. */
#pragma once

#include "storages/keyspace/storages.h"

struct fixture;

struct fixture *fixture_create(void);
void fixture_destroy(struct fixture *fixture);

/* Runs a line; the answer is valid until the next line. */
const char *fixture_run(struct fixture *fixture, const char *line);
/* Runs the command with these arguments. */
const char *fixture_run_args(struct fixture *fixture, const struct bytes *args, uint32_t count);
/* fixture_run() with printf's formats. */
PRINTF_LIKE(2, 3) const char *fixture_format(struct fixture *fixture, const char *format, ...);

struct storages *fixture_storages(struct fixture *fixture);
const struct command_registry *fixture_registry(const struct fixture *fixture);
/* The leader, whose feed ends at the first call so that its effects are those of the lines alone.
 */
struct storages *fixture_leader(struct fixture *fixture);
/* The leader's effects of the last line, as shadow_effects() has them. */
const char *fixture_effects(const struct fixture *fixture);
/* The deadline that the last read met, 0 if none. */
int64_t fixture_deadline_met_ms(const struct fixture *fixture);
/* Without the checks after each line, for bulk loads. */
void fixture_set_checks(struct fixture *fixture, bool checks);

struct fixture_case {
    const char *line;
    const char *answer; /* NULL: whatever it is */
};

/* Runs the lines in order on one fresh fixture; a wrong answer fails the test and names the line.
 */
void fixture_run_cases(const struct fixture_case *cases, size_t count, const char *file, int at);
#define RUN_CASES(cases) fixture_run_cases((cases), COUNT_OF(cases), __FILE__, __LINE__)
