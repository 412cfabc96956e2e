/* once.c: see once.h, and docs/reference/once.md.
 *
 * The rest of the server treats ONCE like a script that runs the command and then a SET of the
 * token. The token is a string: a prefix, a fingerprint of the request, and the encoded reply.
 * Every node builds that reply, so its limit must follow from the log alone.
 *
 * Invariant: if an effect of the command remains, the token is stored in the same atomic unit. */
#include "src/lua/once.h"

#include "base/hash.h"
#include "base/sha1.h"
#include "resp/parse_reply.h"
#include "src/lua/runner.h"
#include "storages/core/acl/users.h"
#include "storages/core/command/module_table.h"
#include "storages/core/command/once_syntax.h"
#include "storages/core/command/restrictions.h"
#include "storages/core/delivery/delivery.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/work.h"
#include "storages/core/old_logs/first_levels.h"
#include "storages/core/structures/restore_state.h"
#include "storages/core/structures/settings.h"
#include "storages/generic/enabled_modules.h"
#include "storages/generic/intake.h"
#include "storages/record/record_value.h"

#define TOKEN_PREFIX "once:"
#define DEFAULT_SECONDS "300"
enum { PREFIX_SIZE = sizeof(TOKEN_PREFIX) - 1, HEAD_SIZE = PREFIX_SIZE + 16 };

struct once {
    struct reply_guard guard; /* first: the guard is cast to this struct */
    struct command_call *call;
    struct once_inner inner;
    struct meter *meter;
    struct unit_progress *unit;
    char head[HEAD_SIZE];
    bool is_full; /* no command may take more memory */
    struct buffer value;
    struct reply reply; /* the command's, which follows the head in `value` */
    struct program_report report;
};

static bool is_script(const struct once *once) {
    return (once->inner.command->flags & COMMAND_SCRIPTED) != 0;
}

static struct bytes reply_of(const struct once *once) {
    return bytes_slice(buffer_bytes(&once->value), HEAD_SIZE, SIZE_MAX);
}

static bool reply_begins(const struct once *once, const char *prefix) {
    return bytes_equal(bytes_slice(reply_of(once), 0, strlen(prefix)), bytes_of_text(prefix));
}

/* --- the token -------------------------------------------------------------------------------- */

/* Libraries send a script by its SHA or by its text, depending on what the server has cached. */
static uint64_t hash_script(const struct once_inner *inner) {
    const char *name = inner->command->name;
    char sha[SHA1_TEXT_SIZE] = {0};
    if (strstr(name, "sha") == NULL)
        sha1_text(inner->args[1], sha);
    else if (inner->args[1].size == sizeof(sha))
        for (size_t i = 0; i < sizeof(sha); i++)
            sha[i] = byte_lower(inner->args[1].data[i]);
    return hash_bytes(bytes_of(sha, sizeof(sha)), strstr(name, "_ro") != NULL);
}

/* The user is part of it, because a script or SORT can return keys that its arguments do not name.
 * Tokens outlive upgrades, so the fingerprint is a stored format. */
static void write_head(struct once *once) {
    const struct command_call *call = once->call;
    const struct once_inner *inner = &once->inner;
    bool is_eval = is_script(once) && strncmp(inner->command->name, "eval", 4) == 0;
    uint64_t hash =
        hash_chain(is_eval ? hash_script(inner) : inner->command->id, call->reply->protocol);
    hash = hash_bytes(storages_user_name(call->storages, call->user), hash);
    for (uint32_t i = is_eval ? 2 : 1; i < inner->count; i++)
        hash = hash_bytes(inner->args[i], hash);
    memcpy(once->head, TOKEN_PREFIX, PREFIX_SIZE);
    for (size_t i = PREFIX_SIZE; i < HEAD_SIZE; i++, hash >>= 4)
        once->head[i] = "0123456789abcdef"[hash & 15];
}

/* Any client can write the key, and a malformed reply would break the connection's framing. */
static void reply_stored(struct once *once, const struct item *token) {
    struct command_call *call = once->call;
    char scratch[RECORD_SCRATCH_SIZE];
    struct bytes value = item_type(token) == ITEM_RECORD ? record_bytes(token, scratch) : BYTES("");
    struct bytes reply =
        value.size < HEAD_SIZE ? BYTES("") : bytes_slice(value, HEAD_SIZE, SIZE_MAX);
    if (!bytes_equal(bytes_slice(value, 0, PREFIX_SIZE), BYTES(TOKEN_PREFIX)) ||
        !reply_is_single(reply))
        reply_error(call->reply, "ERR the token of ONCE is a key with other data: not executed");
    else if (memcmp(value.data, once->head, HEAD_SIZE) != 0)
        reply_error(call->reply, "ERR the token of ONCE was used with another command, other "
                                 "arguments, another user or another protocol: not executed");
    else if (delivery_require(call, reply.size, 0))
        reply_encoded(call->reply, reply);
}

/* --- before the command ----------------------------------------------------------------------- */

static bool names_token(const struct once *once) {
    const struct once_inner *inner = &once->inner;
    struct bytes token = once->call->args[1];
    bool is_argument = false, is_key = false;
    for (uint32_t i = 1; i < inner->count; i++)
        is_argument |= bytes_equal(inner->args[i], token);
    if (LIKELY(!is_argument)) return false;
    struct buffer positions = {0};
    (void)command_key_positions(inner->command, inner->args, inner->count, &positions);
    for (size_t at = 0; at < positions.size; at += sizeof(uint32_t))
        is_key |= bytes_equal(inner->args[load_u32(positions.data + at)], token);
    buffer_clear(&positions);
    return is_key;
}

/* Workers must be able to empty a full node. Like a script, such a command may store its token if
 * it has changed something. Its reply is small, or no larger than what it removes. */
static bool may_free_memory(const struct command *command) {
    const uint64_t removes = COMMAND_WRITE | COMMAND_NEVER_GROWS;
    return (command->flags & removes) == removes &&
           (!command_delivers(command) || delivery_pop_kind(command) != POP_NONE);
}

/* NULL if a new token may be created. */
static const char *why_refused(const struct once *once, char room[MODULE_REFUSAL_SIZE]) {
    const struct command_call *call = once->call;
    const struct command *command = once->inner.command;
    if (!level_has_command(command_level(call), command))
        return "ERR the command of ONCE is not known to all nodes yet";
    if (command_is_disabled(call->storages, command))
        return command_disabled_error(call->storages, command, room);
    if (names_token(once)) return "ERR the token of ONCE cannot be a key of its command";
    if (command->key_flags == NULL && (command->flags & COMMAND_PUBSUB) == 0 &&
        storages_settings(call->storages)->cluster_enabled != 0)
        return "ERR in cluster mode, the command of ONCE needs a key, because it runs on one shard";
    const char *text = storages_read_only_error(call->storages);
    if (text != NULL || LIKELY(call->restrictions == 0)) return text;
    text = restriction_write_refusal(call->restrictions);
    return text != NULL ? text : restriction_refusal(call->restrictions, command);
}

/* Stops the unit too if it is a transaction, or if an effect would remain without a token. */
static void refuse_memory(struct once *once) {
    struct command_call *call = once->call;
    if (!once->is_full)
        allowance_refuse(call);
    else
        reply_error(call->reply,
                    call->is_out_of_memory ? REPLY_NO_MEMORY : intake_refusal(once->meter).text);
    if (!once->unit->is_open || !(call->in_group || once->report.has_effect)) return;
    once->unit->stop = whole_unit_memory_stop(call);
    once->unit->has_program = true; /* The unit takes this stop as it is. */
}

/* --- the command ------------------------------------------------------------------------------ */

/* Copies are in the buffer, the token, the replication stream and the client's output. */
static size_t reply_limit(const struct once *once) {
    enum { COPIES = 4, REPLY_BYTES_MAX = 500 << 20 };
    uint64_t limit = allowance_scratch_room(once->call) / COPIES;
    if (delivery_is_limited(once->call) && delivery_room(once->meter, once->call->origin) < limit)
        limit = delivery_room(once->meter, once->call->origin);
    if (limit < ALLOWANCE_MINIMUM_BYTES) limit = ALLOWANCE_MINIMUM_BYTES;
    return limit < REPLY_BYTES_MAX ? limit : REPLY_BYTES_MAX;
}

static bool grow_reply(struct reply *reply, size_t more) {
    const struct once *once = (const struct once *)reply->guard;
    if (!reply_is_within_limit(reply, more)) return false;
    growth_watch_reserve(&once->meter->watch, reply->out, more);
    return true;
}

static struct command_call call_within(const struct once *once, const struct command *command,
                                       const struct bytes *args, uint32_t count,
                                       struct reply *reply) {
    struct command_call call = *once->call;
    call.command = command;
    call.args = args;
    call.count = count;
    call.reply = reply;
    call.key_hash = call.letters = 0;
    call.own_session = NULL;
    call.notes_reads = call.owes_reply = false;
    call.in_group = true;
    return call;
}

static void run_script(struct once *once, struct command_call *call) {
    struct runner *runner = runner_of(call->storages);
    runner->report = &once->report;
    storages_run(call);
    runner->report = NULL;
}

/* `in_script` makes the reply equal on all nodes, and lets a pop check that its reply fits. */
static void run_plain(struct once *once, struct command_call *call) {
    struct storages *storages = call->storages;
    uint64_t digest = storages_rolling_digest(storages), flags = call->command->flags;
    call->in_script = true;
    storages_work(storages)->script_budget = (uint64_t)storages_settings(storages)->command_budget;
    if (!allowance_run_in_script(call) && once->value.size == HEAD_SIZE && !once->reply.overflowed)
        allowance_refuse(call);
    bool has_changed = storages_rolling_digest(storages) != digest;
    bool publishes = (flags & COMMAND_PUBSUB) != 0 && call->command->place == COMMAND_LOG;
    bool met_limit = once->reply.lacked_memory || once->reply.lacked_budget;
    /* A command that a limit refuses changes nothing, but it may have met an expired key. */
    if ((flags & COMMAND_WRITE) == 0 ||
        (met_limit && once->unit->has_expiry && reply_begins(once, "-")))
        has_changed = false;
    once->report = (struct program_report){has_changed || publishes, !met_limit};
    once->unit->has_changed |= has_changed;
    once->unit->has_messages |= publishes;
    if (call->witness != NULL) call->witness->saw(call->witness, call, once->reply.errors, false);
}

static void run_inner(struct once *once) {
    once->guard.grow = grow_reply;
    buffer_append(&once->value, once->head, HEAD_SIZE);
    once->reply = (struct reply){.out = &once->value,
                                 .protocol = once->call->reply->protocol,
                                 .limit_bytes = HEAD_SIZE + reply_limit(once),
                                 .guard = &once->guard};
    const struct once_inner *inner = &once->inner;
    struct command_call call =
        call_within(once, inner->command, inner->args, inner->count, &once->reply);
    if (is_script(once))
        run_script(once, &call);
    else
        run_plain(once, &call);
    once->call->letters += call.letters;
    once->call->only_ran = !once->report.has_effect;
}

/* --- after the command ------------------------------------------------------------------------ */

static void store_token(struct once *once) {
    struct command_call *call = once->call;
    struct bytes seconds = once->inner.at > 2 ? call->args[3] : BYTES(DEFAULT_SECONDS);
    const struct bytes args[] = {BYTES("set"), call->args[1], buffer_bytes(&once->value),
                                 BYTES("EX"), seconds};
    struct reply nowhere = {.protocol = 2};
    struct command_call set =
        call_within(once, command_find(call->registry, args[0]), args, COUNT_OF(args), &nowhere);
    set.key_hash = call->key_hash;
    growth_watch_expect(&once->meter->watch, once->value.size);
    storages_run(&set);
    call->letters += set.letters;
    call->only_ran = false;
    once->unit->has_changed = true;
}

/* Without a rollback, the effect stays, and so a resend must still find the token. */
static bool replace_oversized(struct once *once) {
    if (!once->report.has_effect || once->unit->is_open) return false;
    once->value.size = HEAD_SIZE;
    buffer_append_bytes(&once->value, BYTES("-ERR the command of ONCE has run, but its reply is "
                                            "too large to be stored\r\n"));
    return true;
}

/* An error is stored too, so that a delayed copy of the request cannot run after it. A refusal that
 * may pass, such as NOSCRIPT, is not: the client resends with the same token. */
static bool is_refusal(const struct once *once) {
    static const char *const passing[] = {"-OOM", "-NOPERM", "-ERR BY option of SORT denied",
                                          "-ERR GET option of SORT denied"};
    if (!reply_begins(once, "-") || once->report.has_effect) return false;
    for (size_t i = 0; i < COUNT_OF(passing); i++)
        if (reply_begins(once, passing[i])) return true;
    return !once->report.is_final;
}

static void finish(struct once *once) {
    struct command_call *call = once->call;
    bool is_stopped = once->unit->stop != UNIT_NOT_STOPPED;
    if (once->reply.overflowed && (is_stopped || !replace_oversized(once))) {
        if (!is_stopped) refuse_memory(once);
        once->unit->has_error = false;
        return;
    }
    struct bytes reply = reply_of(once);
    if (is_stopped || is_refusal(once)) {
        call->reply->lacked_memory = once->reply.lacked_memory;
        call->reply->lacked_budget = once->reply.lacked_budget;
        reply_encoded(call->reply, reply);
        return;
    }
    if (!once->report.has_effect && (once->is_full || reply.size > allowance_room(call))) {
        refuse_memory(once);
        return;
    }
    store_token(once);
    if (!is_script(once) && delivery_is_limited(call))
        delivery_charge(once->meter, call->origin, reply.size);
    reply_owe(call->reply, reply.size);
    reply_encoded(call->reply, reply);
}

void once_run(struct command_call *call) {
    struct once once = {.call = call,
                        .meter = storages_meter(call->storages),
                        .unit = storages_unit(call->storages)};
    call->only_ran = true;
    if (!once_parse(call->registry, call->args, call->count, &once.inner, call->reply)) return;
    write_head(&once);
    const struct item *token = keyspace_find_silently(call, call->args[1]);
    if (token != NULL) {
        reply_stored(&once, token);
        return;
    }
    char room[MODULE_REFUSAL_SIZE];
    const char *refusal = why_refused(&once, room);
    if (refusal != NULL) {
        reply_error(call->reply, refusal);
        return;
    }
    /* Like a script, a transaction that has begun to write may finish. */
    once.is_full = (call->is_out_of_memory || intake_refuses_script(once.meter, NULL)) &&
                   !(once.unit->is_open && once.unit->has_changed);
    if (once.is_full && !is_script(&once) && !may_free_memory(once.inner.command)) {
        refuse_memory(&once);
        return;
    }
    run_inner(&once);
    finish(&once);
    buffer_clear(&once.value);
}
