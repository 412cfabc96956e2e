/* raft_skip_commands.c: RAFT SKIP and RAFT RETRY, an operator's decisions about a command that
 * crashes the apply (src/replica/state/halt_status.h); and RAFT CRASH, such a command for tests and
 * drills. */
#include <stdlib.h>

#include "base/memory.h"
#include "src/server/commands/commands.h"
#include "src/server/commands/operation_task.h"

/* The apply has no server to ask. enable-debug-command cannot change after start-up. */
static bool crashes_on_request;

void commands_allow_crash(bool allowed) {
    crashes_on_request = allowed;
}

static void run_crash(struct command_call *call) {
    if (crashes_on_request) abort();
    reply_ok(call->reply);
}

/* Only committed decisions are in the list. Another leader may have put its own at that index. */
static bool is_decided(const struct server *server, const struct replica_operation *operation,
                       uint64_t decided_index) {
    const struct skips *skips = replica_skips(server->replica);
    for (uint32_t i = 0; i < skips->count; i++) {
        const struct skip *skip = &skips->at[i];
        bool fits =
            operation->kind == REPLICA_RETRY ? skip->kind == SKIP_RETRY : skip_omits_command(skip);
        if (fits && skip->position.index == operation->index &&
            skip->decided_index == decided_index)
            return true;
    }
    return false;
}

static void refuse(struct command_call *call, const struct replica_answer *answer) {
    const char *text = raft_refusal_text(answer->refusal);
    if (answer->index != 0)
        reply_error_format(call->reply, "ERR node %u %s", (uint32_t)answer->index, text);
    else
        reply_error_format(call->reply, "ERR %s", text);
}

struct decision_task {
    struct operation_task base;
    struct replica_operation operation;
};

static bool poll_decision(struct task *task, struct command_call *call) {
    const struct decision_task *decision = (struct decision_task *)task;
    struct server *server = call_server(call);
    struct replica_answer answer;
    bool is_answered = operation_task_answered(&decision->base, &answer);
    bool is_refused = is_answered && answer.refusal != RAFT_REFUSED_NONE;
    bool is_done =
        is_answered && !is_refused && is_decided(server, &decision->operation, answer.index);
    uint64_t patience_us = (uint64_t)CONFIG_NUMBER(&server->config, RAFT_UNSEALED_TIMEOUT) * 1000;
    if (!is_done && !is_refused && call->waited_us < patience_us) return false;
    if (is_done)
        reply_ok(call->reply);
    else if (is_refused)
        refuse(call, &answer);
    else
        reply_error(call->reply, "UNKNOWN no leader confirmed the decision in time: check RAFT "
                                 "STATUS, and repeat the command if the node is still halted");
    return true;
}

static void decide(struct command_call *call, enum replica_operation_kind kind) {
    int64_t index;
    if (!command_at_least(call, 2, 1, "ERR index is not a positive integer", &index)) return;
    struct decision_task *decision = memory_allocate(sizeof(*decision));
    decision->operation = (struct replica_operation){.kind = kind, .index = (uint64_t)index};
    operation_task_start(call, &decision->base, decision->operation, poll_decision);
}

static void run_skip(struct command_call *call) {
    if (call->count > 4 || (call->count == 4 && !command_option(call, 3, "force")))
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
    else
        decide(call, call->count == 4 ? REPLICA_SKIP_FORCE : REPLICA_SKIP);
}

static void run_retry(struct command_call *call) {
    decide(call, REPLICA_RETRY);
}

#define DECISION_ROW                                                                               \
    COMMANDS_RAFT_ROW,                                                                             \
        .waits = true,                                                                             \
        .flags = COMMAND_ADMIN | COMMAND_NOSCRIPT | COMMAND_NO_MULTI | COMMAND_IGNORES_PAUSE,      \
        .complexity = "O(1)"

static const struct command commands[] = {
    {.id = 678,
     .name = "raft|skip",
     .scope = SCOPE_SHARD,
     .run = run_skip,
     .arity = -3,
     DECISION_ROW,
     .summary = "Skip the command at which the cluster is halted",
     .arguments = "i:index t:force=FORCE?"},
    {.id = 679,
     .name = "raft|retry",
     .scope = SCOPE_NODE,
     .run = run_retry,
     .arity = 3,
     DECISION_ROW,
     .summary = "Try the command at which the cluster is halted again",
     .arguments = "i:index"},
    {.id = COMMANDS_ID_RAFT_CRASH,
     .name = "raft|crash",
     .scope = SCOPE_NODE,
     .run = run_crash,
     .arity = 2,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE,
     .flags = COMMAND_ADMIN | COMMAND_NOSCRIPT | COMMAND_NEVER_GROWS,
     .group = "server",
     .since = "7.0.0",
     .complexity = "O(1)",
     .summary = "Abort every node with enable-debug-command when it applies this command"},
};

const struct command_family *raft_skip_family(void) {
    static const struct command_family family = {commands, COUNT_OF(commands)};
    return &family;
}
