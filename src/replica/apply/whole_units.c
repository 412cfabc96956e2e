/* whole_units.c: a script or transaction that a limit stops leaves nothing
 * (docs/internals/rollback.md).
 *
 * If it has changed the state, the batch ends there and the node rolls back (snapshot/rollback.c).
 * A node that knows of the stop in advance, as every replay does, omits the unit instead. Both must
 * send the same reply and end the batch at the same record. */
#include "base/sha1.h"
#include "src/replica/apply/apply_internal.h"
#include "src/replica/remote/listening.h"
#include "src/replica/shards/relay.h"
#include "src/replica/snapshot/snapshot_internal.h"
#include "src/replica/state/request_record.h"
#include "storages/core/keyspace/settings_table.h"
#include "storages/core/units/whole_unit.h"

#define ABORTED "EXECABORT Transaction discarded because of: "

/* --- what a unit consists of ------------------------------------------------------------------ */

struct outline {
    uint64_t commands; /* a bit for each kind, except scripts */
    uint64_t script;   /* the highest hash of their names */
    bool subscribes;
    bool may_administer; /* it has a write without keys, such as a change of users */
};

static void add_record(struct outline *outline, const struct replica *replica,
                       struct command_record *record) {
    const struct command_registry *registry = replica->config.registry;
    struct bytes inner = record_unwrap_once(record); /* Each retry may have another token. */
    const struct command *command =
        inner.size > 0 ? command_find(registry, inner) : command_by_id(registry, record->id);
    if (command == NULL) return;
    outline->subscribes |= (command->flags & COMMAND_SUBSCRIBES) != 0;
    if ((command->flags & COMMAND_SCRIPTED) == 0 || record->count == 0) {
        outline->may_administer |= command->place == COMMAND_LOG && command->key_flags == NULL &&
                                   (command->flags & COMMAND_PUBSUB) == 0;
        outline->commands |= 1ULL << hash_chain(0, command->id) % 64;
        return;
    }
    struct bytes name = bytes_of(record->bytes, load_u32(record->sizes));
    char sha[SHA1_TEXT_SIZE];
    if (strcmp(command->name, "eval") == 0 || strcmp(command->name, "eval_ro") == 0) {
        sha1_text(name, sha);
        name = bytes_of(sha, sizeof(sha));
    }
    uint64_t hash = 0;
    for (size_t i = 0; i < name.size; i++) /* Names of scripts and functions ignore case. */
        hash = hash_chain(hash, (uint8_t)name.data[i] | 0x20);
    if (hash > outline->script) outline->script = hash;
}

static struct outline outline_of(const struct apply *apply) {
    struct outline outline = {0};
    struct bytes rest = apply->unit.records;
    struct command_record record;
    for (uint32_t left = 1; left > 0 && command_record_take(&rest, &record); left--) {
        if (record.id == RECORD_EXEC && left == 1) left += record.count;
        add_record(&outline, apply->replica, &record);
    }
    return outline;
}

/* A retry may have other arguments. After a change of the limits it may well succeed. */
static uint64_t fingerprint_of(const struct apply *apply) {
    struct outline outline = outline_of(apply);
    uint64_t limits = settings_digest(storages_settings(apply->replica->storages),
                                      apply->meter->limit.process_bytes);
    return hash_chain(hash_chain(limits, outline.commands), outline.script);
}

/* --- replies ---------------------------------------------------------------------------------- */

static const struct stop_text {
    const char *code, *limit, *of_script;
} stop_texts[UNIT_STOPS] = {
    [STOP_MEMBER] = {"OOM", "the memory limit", NULL},
    [STOP_OVERSHOOT] = {"OOM", "maxmemory", "its keys far exceed 'maxmemory'"},
    [STOP_MAXMEMORY] = {"OOM", "maxmemory", "used memory > 'maxmemory'"},
    [STOP_LUA_MEMORY] = {"ERR", "lua-memory", "it wants more than lua-memory"},
    [STOP_LUA_BUDGET] = {"ERR", "lua-budget",
                         "it has used up lua-budget (lua-write-budget applies from the first write "
                         "on)"},
    [STOP_LUA_WRITE_BUDGET] = {"ERR", "lua-write-budget",
                               "it has used up lua-write-budget (lua-budget applies until the "
                               "first write)"},
    [STOP_COMMAND_BUDGET] = {"ERR", "command-budget", "it needs more work than command-budget"},
};

static void reply_stopped(const struct apply *apply, enum unit_stop stop, struct reply *reply) {
    const struct stop_text *text = &stop_texts[stop];
    const char *prefix = apply->unit.is_transaction ? ABORTED : "";
    if (apply->unit.is_transaction && (stop == STOP_MEMBER || stop == STOP_OVERSHOOT))
        meter_reply_too_large(apply->meter, stop == STOP_MEMBER, prefix, reply);
    else if (stop == STOP_MAXMEMORY)
        reply_error_format(reply, "%s" REPLY_NO_MEMORY, prefix);
    else if (stop == STOP_COMMAND_BUDGET)
        reply_error_format(reply, "%sERR a command was refused: %s", prefix, text->of_script);
    else if (stop == STOP_MEMBER)
        reply_error_format(reply,
                           "OOM the script was stopped: it would exceed %s; it wrote nothing",
                           memory_limit_name(&apply->meter->limit).text);
    else
        reply_error_format(reply, "%s%s the script was stopped: %s; it wrote nothing", prefix,
                           text->code, text->of_script);
}

static void reply_refused(const struct apply *apply, enum unit_stop stop, struct reply *reply) {
    reply_error_format(reply,
                       "%s%s %s was recently stopped by %s after it had written, and is refused "
                       "for a while: not executed",
                       apply->unit.is_transaction ? ABORTED : "", stop_texts[stop].code,
                       apply->unit.is_transaction ? "a similar transaction" : "this script",
                       stop_texts[stop].limit);
}

/* The subscriptions of a transaction were planned when it was parsed. */
static void end_if_subscriber(const struct apply *apply, struct session *session) {
    if (session != NULL && outline_of(apply).subscribes)
        session_end_subscriber(apply->replica, session);
}

/* --- before and after a unit ------------------------------------------------------------------ */

static struct apply_position position_of(const struct apply *apply) {
    return (struct apply_position){apply->header.index, apply->header.hash, apply->unit.ordinal};
}

static void omit(struct apply *apply, enum unit_stop stop, struct reply *reply) {
    struct storages *storages = apply->replica->storages;
    struct stopped_unit unit = {.fingerprint = fingerprint_of(apply),
                                .index = apply->header.index,
                                .hash = apply->header.hash,
                                .record = apply->unit.ordinal,
                                .stop = stop,
                                .until_ms = INT64_MAX};
    stopped_units_add(storages_stopped_units(storages), unit);
    replica_note_omitted(apply->replica, apply->unit.digest);
    storages_mix_digest(storages, unit.fingerprint);
    apply->is_cut = true;
    reply_stopped(apply, stop, reply);
}

static bool is_refused(struct apply *apply, struct reply *reply) {
    struct replica *replica = apply->replica;
    enum unit_stop stop = skips_find_stop(&replica->halt.skips, position_of(apply));
    if (stop != UNIT_NOT_STOPPED) {
        omit(apply, stop, reply);
        return true;
    }
    struct stopped_units *units = storages_stopped_units(replica->storages);
    if (units->count == 0) return false;
    stop = stopped_units_refusal(units, fingerprint_of(apply), storages_now_ms(replica->storages));
    if (stop != UNIT_NOT_STOPPED) reply_refused(apply, stop, reply);
    return stop != UNIT_NOT_STOPPED;
}

bool apply_begin_whole_unit(struct apply *apply, const struct command_record *record,
                            struct session *session, struct reply *reply) {
    struct replica *replica = apply->replica;
    struct storages *storages = replica->storages;
    if (storages_level(storages) < LEVEL_OF_WHOLE_UNITS || replica->config.is_memory_only)
        return true;
    apply->unit = (struct apply_whole_unit){.records = apply->rest,
                                            .ordinal = apply->ordinal,
                                            .is_transaction = record->id == RECORD_EXEC,
                                            .digest = storages_rolling_digest(storages),
                                            .reply_mark = reply_extent(reply).bytes,
                                            .undos_mark = apply->undos.size};
    if (UNLIKELY(replica->halt.skips.count > 0 || storages_stopped_units(storages)->count > 0) &&
        is_refused(apply, reply)) {
        end_if_subscriber(apply, session);
        return false;
    }
    apply->unit.is_open = true;
    whole_unit_begin(storages);
    results_begin_unit(replica);
    if (session != NULL) apply->unit.counts_mark = session->awaited_counts.size;
    apply->unit.events_mark = backlog_events(replica).size;
    return true;
}

static void rewind_reply(struct apply *apply, struct reply *reply) {
    if (apply->remote != NULL) apply_remote_rewind_reply(apply, reply);
    reply_rewind(reply, apply->unit.reply_mark);
    reply->owed_size = reply->errors = 0;
}

void apply_end_whole_unit(struct apply *apply, struct session *session, struct reply *reply) {
    struct replica *replica = apply->replica;
    const struct unit_progress *unit = storages_unit(replica->storages);
    enum unit_stop stop = unit->stop;
    apply->unit.is_open = false;
    bool is_intact = whole_unit_end(replica->storages);
    if (session != NULL && UNLIKELY(session->awaited_counts.size > apply->unit.counts_mark))
        relay_number_counts(replica, session, apply->unit.counts_mark,
                            stop == UNIT_NOT_STOPPED ? unit->publishes : 0);
    if (LIKELY(stop == UNIT_NOT_STOPPED)) return;
    if (!is_intact || unit->has_messages) {
        results_take_back_unit(replica);
        backlog_truncate_events(replica, apply->unit.events_mark);
    }
    if (!is_intact || apply->unit.is_transaction || !unit->has_error) {
        rewind_reply(apply, reply);
        reply_stopped(apply, stop, reply);
    }
    end_if_subscriber(apply, session);
    if (is_intact) {
        if (!apply->unit.is_transaction) storages_unit_end(replica->storages);
        return;
    }
    apply->is_cut = true;
    apply->undos.size = apply->unit.undos_mark; /* Its pops return with the rollback. */
    replica_release_dismissed_followers(replica);
    replica_learn_decision(
        replica,
        &(struct skip){.position = position_of(apply), .kind = SKIP_STOPPED, .stop = stop});
    replica_begin_rollback(replica, apply->unit.digest, outline_of(apply).may_administer);
}
