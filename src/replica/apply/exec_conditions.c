/* exec_conditions.c: evaluates the conditions of EXEC IFEQ, IFNE, NX and XX.
 *
 * They travel in the transaction's guard (watches.h), and every node evaluates them when it applies
 * the guard, immediately before the first command (SAFETY 27). */
#include "src/replica/apply/apply_internal.h"
#include "storages/core/command/exec_condition.h"
#include "storages/record/string_condition.h"

static enum condition_result evaluate(struct command_call *call, struct exec_condition condition) {
    const struct item *item = keyspace_find_silently(call, call->args[condition.key_at]);
    if (condition.comparison == COMPARISON_NONE)
        return (item != NULL) == condition.must_exist ? CONDITION_TRUE : CONDITION_FALSE;
    struct string_condition comparison = {condition.comparison, call->args[condition.key_at + 1]};
    return string_condition_evaluate(call->storages, comparison, item);
}

bool exec_conditions_hold(struct replica *replica, const struct command_record *guard,
                          struct session *session, struct reply *reply) {
    struct request exec = exec_of_guard(replica, guard);
    if (exec.count == 1) return true;
    exec.in_group = true; /* A refusal says that the rules have changed since EXEC was parsed. */
    struct run_caller caller = {.client = guard->client, .user = guard->user, .session = session};
    struct command_call call;
    if (run_begin(replica, RUN_CONDITIONS, caller, &exec, reply, &call) != RUN_ALLOWED)
        return false;
    const char *incomplete = storages_incomplete_error(replica->storages);
    if (incomplete != NULL && storages_level(replica->storages) >= LEVEL_OF_RESTORE) {
        reply_error(reply, incomplete);
        return false;
    }

    enum condition_result result = CONDITION_TRUE;
    struct exec_condition condition;
    uint32_t at = 1;
    while (result == CONDITION_TRUE && exec_condition_next(exec.args, exec.count, &at, &condition))
        result = evaluate(&call, condition);
    if (result == CONDITION_FALSE) reply_null_array(reply);
    if (result == CONDITION_WRONG_TYPE) reply_error(reply, REPLY_WRONG_TYPE);
    return result == CONDITION_TRUE;
}
