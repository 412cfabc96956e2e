/* effects_commands.c: see effects_commands.h. */
#include "storages/generic/effects_commands.h"

#include "storages/core/effects/effects.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/structures/restore_state.h"

static void turn_on(struct command_call *call) {
    struct effects_timing timing;
    if (!command_at_least(call, 3, 0, "ERR ttl-ms must not be negative", &timing.ttl_ms) ||
        !command_at_least(call, 4, 100, "ERR ping-ms must be at least 100", &timing.ping_ms))
        return;
    struct effects *effects = storages_effects(call->storages);
    if (storages_effects_state(call->storages)->is_on) {
        effects_renew(effects, timing);
    } else if (source_is_followed(storages_source(call->storages))) {
        reply_error(call->reply, "ERR the cluster follows a Redis and has no stream of its own");
        return;
    } else if (storages_incomplete_error(call->storages) != NULL) {
        reply_error(call->reply, storages_incomplete_error(call->storages));
        return;
    } else {
        effects_begin(effects, call->seed, timing, NULL);
    }
    reply_ok(call->reply);
}

static bool is_only_word(const struct command_call *call, const char *word) {
    return call->count == 3 && command_option(call, 2, word);
}

static void run_effects(struct command_call *call) {
    struct effects *effects = storages_effects(call->storages);
    if (call->count == 5 && command_option(call, 2, "on")) {
        turn_on(call);
        return;
    }
    if (is_only_word(call, "off")) {
        effects_end(effects);
    } else if (is_only_word(call, "newid")) {
        effects_change_id(effects, call->seed);
    } else if (is_only_word(call, "ping")) {
        effects_emit_keepalive(effects, EFFECTS_PING);
    } else if (is_only_word(call, "getack")) {
        effects_emit_keepalive(effects, EFFECTS_GETACK);
    } else {
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
        return;
    }
    reply_ok(call->reply);
}

static const struct command commands[] = {
    {.id = COMMAND_ID_RAFT_EFFECTS,
     .name = "raft|effects",
     .scope = SCOPE_SHARD,
     .run = run_effects,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE,
     .flags = COMMAND_ADMIN | COMMAND_NOSCRIPT | COMMAND_NO_MULTI | COMMAND_IGNORES_PAUSE |
              COMMAND_NEVER_GROWS,
     .group = "server",
     .since = "7.0.0",
     .complexity = "O(1)",
     .summary = "Control the replication stream that Redis replicas read",
     .arguments = "o:action(b:on=ON(i:ttl-ms i:ping-ms) t:off=OFF t:newid=NEWID t:ping=PING "
                  "t:getack=GETACK)"},
};

const struct command_family effects_family = {commands, COUNT_OF(commands)};
