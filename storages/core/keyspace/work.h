/* work.h: counts the work of commands, and refuses a command whose work exceeds its budget.
 *
 * A unit is about 2.5 ns of CPU time, like a unit of lua-budget. The count decides where a script
 * is stopped, so it must be equal on every node: it may depend on arguments, sizes and encodings,
 * but not on the hash seed, on a snapshot in progress, or on a layout that loading a snapshot
 * changes (list blocks, tree nodes, shared field names).
 *
 * A command counts only the work that its arguments and its reply do not show, such as a search or
 * a copy; costs.h has the amounts. A script is also charged for each call's arguments and reply
 * (src/lua/lib/library_redis.c).
 *
 * Work is counted at every feature level. Commands are refused from LEVEL_OF_LIMITS on. */
#pragma once

#include "storages/core/command/command.h"
#include "storages/core/structures/work_counter.h"

struct work *storages_work(struct storages *storages);

/* Units since the storages were created. A script adds everything that it was charged. */
uint64_t work_done(const struct storages *storages);

/* Counts work that is at most proportional to the stored data or to the arguments. */
void work_add(struct storages *storages, uint64_t units);

/* What the command may still do: command-budget, or what its script has left, less its work. */
uint64_t work_left(const struct command_call *call);

/* Counts work that the command is about to do, if its budget allows it: command-budget, or what its
 * script has left. After false, every later attempt fails too, and the command must return without
 * changing anything. storages_run() then replaces whatever it has replied with an error. */
bool work_try(struct command_call *call, uint64_t units) MUST_USE;
/* The same without counting anything: for a command that counts later, when it can no longer stop.
 */
bool work_allows(struct command_call *call, uint64_t units) MUST_USE;
bool work_is_refused(const struct command_call *call);

/* glob_match() within the budget. False if the command is refused. */
bool work_match(struct command_call *call, struct bytes pattern, struct bytes text);

/* glob_match() where nothing can be refused: for the patterns of subscribers. From LEVEL_OF_LIMITS
 * on, a pattern that needs far more than linear time for this text does not match. */
bool work_match_linear(struct storages *storages, struct bytes pattern, struct bytes text);

/* For storages_run(): drops the reply from offset `mark` on, and replies with the error. */
void work_reply_refusal(struct command_call *call, size_t mark);
