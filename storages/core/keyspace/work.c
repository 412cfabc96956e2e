/* work.c: see work.h. */
#include "storages/core/keyspace/work.h"

#include "base/glob.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/subscribers/forwarding.h"

struct work *storages_work(struct storages *storages) {
    return &storages->work;
}

uint64_t work_done(const struct storages *storages) {
    return storages->work.done;
}

void work_add(struct storages *storages, uint64_t units) {
    storages->work.done += units;
}

uint64_t work_left(const struct command_call *call) {
    const struct storages *storages = call->storages;
    const struct work *work = &storages->work;
    /* A blocked client is served outside of storages_run(), and cannot be refused any more. */
    if (storages->level < LEVEL_OF_LIMITS || call->serves != NULL) return UINT64_MAX;
    if (UNLIKELY(storages->runs_source)) return UINT64_MAX;
    uint64_t budget =
        call->in_script ? work->script_budget : (uint64_t)storages->settings.command_budget;
    uint64_t used = work->done - work->command_began;
    return work->is_refused || used > budget ? 0 : budget - used;
}

bool work_allows(struct command_call *call, uint64_t units) {
    if (LIKELY(units < work_left(call))) return true;
    call->storages->work.is_refused = true;
    return false;
}

bool work_try(struct command_call *call, uint64_t units) {
    if (!work_allows(call, units)) return false;
    call->storages->work.done += units;
    return true;
}

bool work_is_refused(const struct command_call *call) {
    return call->storages->work.is_refused;
}

bool work_match(struct command_call *call, struct bytes pattern, struct bytes text) {
    uint64_t allowed = work_left(call), left = allowed;
    bool matches = glob_match_within(pattern, text, false, &left);
    work_add(call->storages, COST_MATCH + (allowed - left));
    return work_allows(call, 0) && matches;
}

bool work_match_linear(struct storages *storages, struct bytes pattern, struct bytes text) {
    uint64_t allowed = pattern_steps_allowed(pattern, text);
    if (storages->level < LEVEL_OF_LIMITS) allowed = UINT64_MAX;
    uint64_t left = allowed;
    bool matches = glob_match_within(pattern, text, false, &left);
    work_add(storages, COST_MATCH + (allowed - left));
    return matches;
}

void work_reply_refusal(struct command_call *call, size_t mark) {
    struct work *work = &call->storages->work;
    work->is_refused = false;
    work->refused_script = call->in_script;
    call->reply->lacked_budget = true;
    reply_rewind(call->reply, mark);
    reply_error(call->reply, "ERR the command was refused: it needs more work than command-budget");
}
