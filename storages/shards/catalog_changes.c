/* catalog_changes.c: see catalog_changes.h. */
#include "storages/shards/catalog_changes.h"

#include "storages/core/cluster/shard_planted.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/old_logs/first_levels.h"
#include "storages/generic/edit_command.h"
#include "storages/generic/settings_commands.h"
#include "storages/shards/balance_entries.h"
#include "storages/shards/catalog_content.h"
#include "storages/shards/catalog_copies.h"
#include "storages/shards/catalog_repeats.h"

enum { BIRTHS_BYTES_MAX = 32 << 10 }; /* Changing it needs a feature level. */

static struct bytes bytes_of_id(const struct shard_id *id) {
    return bytes_of(id, sizeof(*id));
}

/* --- RAFT SET --------------------------------------------------------------------------------- */

/* Appends the arguments of a RAFT SET with only the pairs of the catalog, or only the others, as an
 * array of struct bytes. Returns the number of pairs. */
static uint32_t select_pairs(const struct command_call *call, bool of_catalog,
                             struct buffer *args) {
    uint32_t first = 2 + call->count % 2, pairs = 0; /* after NX */
    buffer_append(args, call->args, first * sizeof(struct bytes));
    for (uint32_t at = first; at < call->count; at += 2) {
        if (setting_is_in_catalog(call->args[at]) != of_catalog) continue;
        buffer_append(args, &call->args[at], 2 * sizeof(struct bytes));
        pairs++;
    }
    return pairs;
}

static struct command_call with_arguments(const struct command_call *call,
                                          const struct buffer *args) {
    struct command_call other = *call;
    other.args = (const struct bytes *)(const void *)args->data;
    other.count = (uint32_t)(args->size / sizeof(struct bytes));
    return other;
}

static bool sets_modules(const struct command_call *call) {
    if (call->command->id == COMMAND_ID_RAFT_EDIT)
        return command_option(call, EDIT_COMMAND_AT + 1, "set") &&
               command_option(call, EDIT_COMMAND_AT + 2, "enabled-modules");
    if (call->command->id != COMMAND_ID_RAFT_SET || call->count % 2 != 0) return false;
    for (uint32_t at = 2; at < call->count; at += 2)
        if (bytes_equal_ignoring_case(call->args[at], BYTES("enabled-modules"))) return true;
    return false;
}

/* --- on the home ------------------------------------------------------------------------------ */

/* A shard that misses both the deletion of a user and its return must still end its connections. */
static void note_births(struct storages *storages, uint32_t last_number_before) {
    struct catalog_head *head = &storages->shards->catalog.head;
    if (storages->users.last_number == last_number_before) return;
    catalog_notes_trim(&head->births, BIRTHS_BYTES_MAX);
    for (uint32_t number = storages->users.last_number; number > last_number_before; number--) {
        const struct account *account = users_find_number(&storages->users, number);
        if (account != NULL)
            catalog_note_append(&head->births,
                                (struct catalog_note){.key = account_name(account),
                                                      .number = head->version.counter});
    }
}

/* Only a shard without others runs transactions of changes. They must not take quadratic time. */
static uint64_t fingerprint_of(struct storages *storages, bool is_alone) {
    return is_alone ? storages_rolling_digest(storages) : catalog_content_fingerprint(storages);
}

/* `call` writes its reply to `reply`. A command without an effect makes no version. */
static void run_on_home(struct command_call *call, const struct shard_id *sender,
                        struct buffer *reply) {
    struct storages *storages = call->storages;
    bool is_alone = shard_state_count_listed(storages->shards) == 1;
    uint64_t before = fingerprint_of(storages, is_alone);
    uint32_t last_number = storages->users.last_number;
    storages_run(call);
    struct shard_state *state = storages->shards; /* Cluster mode may be off now. */
    if (state == NULL || !shard_state_shares_catalog(state) || !shard_state_is_home(state)) return;
    struct catalog_head *head = &state->catalog.head;
    bool has_set_modules = call->reply->errors == 0 && sets_modules(call);
    bool has_changed = fingerprint_of(storages, is_alone) != before || has_set_modules;
    if (catalog_unifies(call)) return;
    if (catalog_repeats_note(call, sender, has_changed, reply)) shard_state_raise_catalog(state);
    if (has_changed) head->content = head->version;
    if (has_set_modules) head->modules_counter = head->version.counter;
    note_births(storages, last_number);
}

/* The user may have lost its permissions since its own shard checked them. */
static bool is_permitted(const struct command_call *call, struct bytes user) {
    if (user.size == 0 || catalog_unifies(call)) return true;
    const struct account *account = storages_find_user(call->storages, user);
    if (account == NULL) return bytes_equal(user, BYTES("default"));
    struct acl_request judged = {
        .command = call->command, .args = call->args, .count = call->count};
    uint32_t at;
    return storages_judge(call->storages, call->registry, account->number, &judged, &at) ==
           VERDICT_ALLOWED;
}

/* A home ignores a request with words that its level lacks, which would hold up all later ones. */
static bool needs_higher_level(const struct command_call *call, uint32_t level) {
    return strcmp(call->command->name, "raft|shards") == 0 && level < LEVEL_OF_GOAL_OPTIONS &&
           balance_command_level(call->args, call->count) >= LEVEL_OF_GOAL_OPTIONS;
}

/* Fills in the command and its arguments, which `args` holds. False if it is no change. */
static bool read_command(struct wire *wire, struct command_call *call, struct buffer *args) {
    uint16_t id = wire_u16(wire);
    for (uint32_t left = wire_u32(wire); left > 0 && !wire->is_malformed; left--) {
        struct bytes argument = wire_sized(wire);
        buffer_append(args, &argument, sizeof(argument));
    }
    *call = with_arguments(call, args);
    const struct command *command = id < COMMAND_IDS ? command_by_id(call->registry, id) : NULL;
    call->command = command;
    return wire_is_complete(wire) && command != NULL && command->changes_catalog != NULL &&
           level_has_command(storages_level(call->storages), command) &&
           command_arity_fits(command, call->count) &&
           command->changes_catalog(call->args, call->count) &&
           !needs_higher_level(call, storages_level(call->storages));
}

struct receipt_limit {
    const struct shard_state *state;
    struct shard_id sender;
    uint64_t oldest_wanted;
};

static bool is_receipt_unwanted(const struct catalog_note *receipt, const void *context) {
    const struct receipt_limit *limit = context;
    if (bytes_equal(receipt->key, bytes_of_id(&limit->sender)))
        return receipt->number < limit->oldest_wanted;
    struct shard_id id = {0};
    if (receipt->key.size == sizeof(id)) memcpy(&id, receipt->key.data, sizeof(id));
    uint8_t index = shard_state_find(limit->state, &id);
    return index != SHARD_NOBODY && limit->state->records[index].standing == STANDING_LOST;
}

/* The receipt makes a version even if nothing else has changed, so that the next home has it. */
static void add_receipt(struct shard_state *state, const struct receipt_limit *limit,
                        uint64_t serial, struct bytes reply) {
    struct buffer *receipts = &state->catalog.head.receipts;
    catalog_notes_remove(receipts, is_receipt_unwanted, limit);
    catalog_note_append(receipts,
                        (struct catalog_note){bytes_of_id(&limit->sender), serial, reply});
    shard_state_raise_catalog(state);
    shard_catalog_collect_replies(&state->catalog, bytes_of_id(&state->records[SHARD_SELF].id));
}

static bool is_next_request(const struct storages *storages, const struct receipt_limit *limit,
                            uint64_t serial) {
    const struct shard_state *state = storages->shards;
    uint8_t sender = shard_state_find(state, &limit->sender);
    if (sender == SHARD_NOBODY || state->records[sender].standing == STANDING_LOST) return false;
    if (INJECTED(storages->planted_shards, SHARD_PLANTED_CHANGE_TWICE)) return true;
    uint64_t last = catalog_last_receipt(&state->catalog.head, bytes_of_id(&limit->sender));
    return serial > last && (serial == last + 1 || serial == limit->oldest_wanted);
}

void catalog_run_request(const struct command_call *call, struct bytes argument) {
    struct storages *storages = call->storages;
    struct wire wire = {.rest = argument};
    struct receipt_limit limit = {.state = storages->shards};
    wire_copy(&wire, &limit.sender, sizeof(limit.sender));
    limit.oldest_wanted = wire_u64(&wire);
    uint64_t serial = wire_u64(&wire);
    struct bytes user = wire_sized(&wire);
    struct buffer args = {0}, text = {0};
    struct reply reply = {.out = &text, .protocol = 2};
    struct command_call change = *call;
    change.reply = &reply;
    change.key_hash = 0;
    if (read_command(&wire, &change, &args) && shard_state_is_home(storages->shards) &&
        (shard_state_shares_catalog(storages->shards) || catalog_unifies(&change)) &&
        is_next_request(storages, &limit, serial)) {
        if (is_permitted(&change, user))
            run_on_home(&change, &limit.sender, &text);
        else
            reply_error(&reply, "NOPERM this user's permissions changed before the command ran");
        struct shard_state *state = storages->shards;
        if (state != NULL && shard_state_is_home(state) && shard_state_shares_catalog(state))
            add_receipt(state, &limit, serial, buffer_bytes(&text));
    }
    buffer_clear(&args);
    buffer_clear(&text);
}

/* --- on another shard ------------------------------------------------------------------------- */

/* NULL if the home is unknown, unreachable or lost. */
static const struct shard_record *find_home(const struct shard_state *state) {
    if (state->owners[0] == SHARD_NOBODY) return NULL;
    const struct shard_record *home = &state->records[state->owners[0]];
    return home->is_unreachable || home->standing == STANDING_LOST ? NULL : home;
}

/* Returns the serial, or 0 after an error reply. */
static uint64_t enqueue(const struct command_call *call) {
    struct storages *storages = call->storages;
    const struct shard_record *home = find_home(storages->shards);
    if (home == NULL) {
        reply_error(call->reply, "CLUSTERDOWN the shard that owns slot 0 is unreachable, and it "
                                 "orders the changes that concern all shards: not executed");
        return 0;
    }
    if (!catalog_unifies(call) &&
        catalog_is_apart(&storages->shards->catalog.head, &home->status)) {
        reply_error(call->reply, "TRYAGAIN the owner of slot 0 is changing: not executed");
        return 0;
    }
    if (needs_higher_level(call, home->status.level)) {
        reply_error(call->reply, "ERR the shard that owns slot 0 has a node that is older than "
                                 "0.25: upgrade it");
        return 0;
    }
    struct buffer request = {0};
    bool has_rules = call->user <= storages->users.last_number;
    wire_put_sized(&request, has_rules ? storages_user_name(storages, call->user) : BYTES(""));
    wire_put_u16(&request, call->command->id);
    buffer_append_u32(&request, call->count);
    for (uint32_t i = 0; i < call->count; i++)
        wire_put_sized(&request, call->args[i]);
    uint64_t serial =
        shard_catalog_enqueue(&storages->shards->catalog, buffer_bytes(&request), storages->now_ms);
    buffer_clear(&request);
    if (serial == 0)
        reply_error(call->reply, "TRYAGAIN too many changes of users, functions or settings are "
                                 "waiting: not executed");
    storages->shards->revision++;
    storages_mix_digest(storages, serial);
    return serial;
}

/* The settings of this Raft group change here, and only if the others are on their way. */
static uint64_t enqueue_settings(const struct command_call *call) {
    if (!settings_accept(call, call->args, call->count)) return 0;
    struct buffer shared = {0}, own = {0};
    (void)select_pairs(call, true, &shared);
    struct command_call part = with_arguments(call, &shared);
    uint64_t serial = enqueue(&part);
    if (serial != 0 && select_pairs(call, false, &own) > 0) {
        part = with_arguments(call, &own);
        part.reply = &(struct reply){.protocol = 2};
        storages_run(&part);
    }
    buffer_clear(&shared);
    buffer_clear(&own);
    return serial;
}

/* --- where it begins -------------------------------------------------------------------------- */

/* The home may have adopted the catalog after a status that is older than its ownership. */
static bool is_home_apart(const struct storages *storages) {
    const struct shard_state *state = storages->shards;
    const struct shard_record *home = find_home(state);
    if (home == NULL || shard_state_is_home(state)) return false;
    if (storages_level(storages) >= LEVEL_OF_HOME_STATUS && !home->status.is_home_without_catalog)
        return false;
    return catalog_is_apart(&state->catalog.head, &home->status);
}

static bool concerns_other_shards(const struct command_call *call) {
    struct shard_state *state = call->storages->shards;
    if (state == NULL || !call->command->changes_catalog(call->args, call->count)) return false;
    bool is_listed = shard_state_is_listed(state, SHARD_SELF);
    if (catalog_unifies(call)) return is_listed;
    if (is_listed && !is_home_apart(call->storages)) return shard_state_shares_catalog(state);
    /* It has left its cluster, or slot 0 has moved to a shard that is apart. */
    catalog_head_clear(&state->catalog.head);
    return false;
}

uint32_t catalog_level(const struct storages *storages) {
    const struct shard_state *state = storages->shards;
    if (state == NULL || !shard_state_shares_catalog(state) || state->owners[0] == SHARD_NOBODY ||
        shard_state_is_home(state))
        return storages->level;
    uint32_t home_level = state->records[state->owners[0]].status.level;
    return home_level < storages->level ? home_level : storages->level;
}

enum catalog_outcome catalog_submit(const struct command_call *call, struct buffer *reply,
                                    uint64_t *serial) {
    const struct shard_state *state = call->storages->shards;
    struct reply writer = {.out = reply, .protocol = 2};
    struct command_call change = *call;
    change.reply = &writer;
    if (!concerns_other_shards(call)) {
        storages_run(&change);
        return CATALOG_REPLIED;
    }
    bool is_alone = shard_state_count_listed(state) == 1;
    if (call->in_group && !(is_alone && shard_state_is_home(state))) {
        reply_error(&writer, "ERR this command changes all shards, and is not allowed in a "
                             "transaction");
        return CATALOG_REPLIED;
    }
    if (catalog_unifies(call) && !catalog_may_unify(&change)) return CATALOG_REPLIED;
    if (shard_state_is_home(state)) {
        struct shard_id own = state->records[SHARD_SELF].id;
        run_on_home(&change, &own, reply);
        return is_alone ? CATALOG_REPLIED : CATALOG_CHANGED;
    }
    *serial =
        call->command->id == COMMAND_ID_RAFT_SET ? enqueue_settings(&change) : enqueue(&change);
    return *serial == 0 ? CATALOG_REPLIED : CATALOG_QUEUED;
}
