/* sorted_set_commands.h: what the files of commands on sorted sets share: members
 * (sorted_set_commands.c), the ends (sorted_set_pops.c), ranges (sorted_set_ranges.c), unions and
 * the like (sorted_set_algebra.c). */
#pragma once

#include "storages/sorted_set/sorted_set.h"

/* A key and its sorted set; item is NULL when the key is absent. */
struct opened_sorted_set {
    struct bytes key;
    struct item *item;
    struct sorted_set *set;
};

/* False after WRONGTYPE was answered. */
bool sorted_set_open(struct command_call *call, struct bytes key, struct opened_sorted_set *opened);
struct sorted_set *sorted_set_create_for(struct command_call *call);
struct sorted_set_limits sorted_set_limits_for(const struct command_call *call);

/* ZADD, also for those that make up its arguments. */
void sorted_set_run_zadd(struct command_call *call);

/* Ends a change that took something away: notes the event, the holes it left and, when nothing is
 * left, deletes the key. `detail` as in keyspace_changed(), without the size. */
void sorted_set_end_removal(struct command_call *call, const struct opened_sorted_set *opened,
                            const char *event, uint64_t detail);

/* A sorted set that a command builds, and has not stored yet. */
struct sorted_set_result {
    struct sorted_set *set;
    struct sorted_set_limits limits;
    bool is_too_large; /* a member was left out for lack of memory */
};

struct sorted_set_result sorted_set_result_for(struct command_call *call);
/* False after an -OOM reply. */
bool sorted_set_result_fits(struct command_call *call, const struct sorted_set_result *result);

/* Puts a result, which passes to the keyspace, under the key and replies with its size; an empty
 * one deletes the key instead. `emits_result`: a replica cannot be relied on to compute the same.
 * Returns whether the keyspace has changed. */
bool sorted_set_store(struct command_call *call, struct bytes key, struct sorted_set_result built,
                      const char *event, bool emits_result);

/* Reports a member to the change feeds. A score is NULL where there is none. */
struct feeds;
struct score_change {
    const double *old, *new;
};
void sorted_set_report(struct command_call *call, struct feeds *feeds, struct bytes member,
                       struct score_change change);

/* The header for `count` members with or without scores, and one of them: in RESP2 scores stand
 * flat between the members, in RESP3 in pairs. */
void sorted_set_reply_header(struct command_call *call, uint64_t count, bool with_scores);
void sorted_set_reply_entry(struct command_call *call, const struct sorted_set_entry *entry,
                            bool with_scores);

/* These three count their work (work.h). */
void sorted_set_reply_score(struct command_call *call, double score);
void sorted_set_remove_span(struct command_call *call, struct sorted_set *set, uint32_t rank,
                            uint32_t count);
/* Puts a member into a result. False if the command is refused; then
 * sorted_set_store() only destroys the result. */
bool sorted_set_build(struct command_call *call, struct sorted_set_result *result,
                      struct bytes member, double score);

extern const struct command_family sorted_set_range_family;
extern const struct command_family sorted_set_algebra_family;
extern const struct command_family sorted_set_pop_family;
