/* shard_commands.c: see shard_commands.h. */
#include "storages/shards/shard_commands.h"
#include "storages/shards/balance_entries.h"

#include "base/hash.h"
#include "storages/core/command/module_table.h"
#include "storages/core/keyspace/settings_table.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/whole_databases.h"
#include "storages/generic/enabled_modules.h"
#include "storages/shards/catalog_changes.h"
#include "storages/shards/catalog_copies.h"
#include "storages/shards/claim_commands.h"
#include "storages/shards/shard_entries.h"
#include "storages/shards/shard_report.h"

enum { NO_JOB = UINT8_MAX };

static struct shard_apply apply_of(const struct command_call *call) {
    return (struct shard_apply){.storages = call->storages, .registry = call->registry};
}

/* Like the functions below that return bool, false means that an error has been replied. */
static bool refuse(struct command_call *call, const char *text) {
    reply_error(call->reply, text);
    return false;
}

/* --- JOIN ------------------------------------------------------------------------------------- */

bool shards_may_join(const struct storages *storages, struct buffer *error) {
    if (shard_state_is_joining(storages->shards)) return claims_may_join(storages, error);
    const char *obstacle = shards_obstacle(storages);
    if (obstacle == NULL && storages->shards != NULL)
        obstacle =
            "is a shard of another cluster already: send CLUSTER MEET to the new group. If "
            "this one is the only shard, CONFIG SET cluster-enabled no and then yes resets it";
    if (obstacle == NULL &&
        (storages_db_size(storages, 0) > 0 || whole_databases_have_keys(storages)))
        obstacle = "has keys, and only an empty group can join: send CLUSTER MEET to the new group";
    if (obstacle != NULL) buffer_append_format(error, "ERR this group %s", obstacle);
    return obstacle == NULL;
}

static bool begin_as_shard(struct command_call *call, const struct shard_report *report,
                           const struct shard_id *self) {
    struct buffer error = {0};
    bool may_join = shards_may_join(call->storages, &error) &&
                    claims_fit_report(call->storages, report, &error);
    if (may_join)
        claims_enter_cluster(call->storages, report, self);
    else
        reply_error_format(call->reply, "%.*s", (int)error.size, error.data);
    buffer_clear(&error);
    return may_join;
}

/* The answer to MEET has two bytes after its report: the differences, and `enabled-modules`.
 * Releases without modules omit the second. */
static void adopt_modules(struct command_call *call, const struct shard_report *report) {
    if (!command_has_level(call, LEVEL_OF_MODULES)) return;
    uint8_t modules = report->rest.size < 2 ? 0 : (uint8_t)report->rest.data[1];
    storages_set_modules(call->storages, modules & modules_of_level(call->storages->level));
}

/* The catalog follows those two bytes, unless the other group has none to offer. */
static void adopt_catalog(struct command_call *call, const struct shard_report *report) {
    struct wire wire = {.rest = report->rest};
    (void)wire_u16(&wire);
    if (command_has_level(call, LEVEL_OF_CATALOG)) catalog_adopt(call, wire_sized(&wire));
}

/* One byte for `redis-version` follows the catalog. Releases without that setting omit it. */
static void adopt_redis_version(struct command_call *call, const struct shard_report *report) {
    if (!command_has_level(call, LEVEL_OF_REDIS_VERSION)) return;
    struct wire wire = {.rest = report->rest};
    (void)wire_u16(&wire);
    (void)wire_sized(&wire);
    uint8_t version = wire_u8(&wire);
    if (wire.is_malformed) version = REDIS_VERSION_AUTO;
    if (settings_put(storages_settings(call->storages), SETTING_REPORTED_VERSION_ROW, version))
        storages_mix_digest(call->storages, version);
}

/* A shard that was forgotten may join its cluster again. */
static bool join(struct command_call *call) {
    struct storages *storages = call->storages;
    struct wire wire = {.rest = call->args[3]};
    struct shard_id self;
    struct shard_report report;
    wire_copy(&wire, &self, sizeof(self));
    if (wire.is_malformed || !shard_report_read(wire.rest, &report))
        return refuse(call, REPLY_SYNTAX_ERROR);
    bool is_member = storages->shards != NULL && !storages->shards->claims.is_joining &&
                     shard_id_equal(&storages->shards->cluster, &report.cluster);
    uint32_t standing = is_member ? storages->shards->records[SHARD_SELF].standing : 0;
    if (is_member) self = storages->shards->records[SHARD_SELF].id;
    if (standing == STANDING_LOST || shard_report_standing(&report, &self) == STANDING_LOST)
        return refuse(call, "ERR this group was forgotten with FORCE: to join again, start its "
                            "nodes with empty directories");
    if (!is_member && !begin_as_shard(call, &report, &self)) return false;
    struct shard_apply apply = apply_of(call);
    shard_report_merge(&apply, &report);
    struct shard_record *own = &storages->shards->records[SHARD_SELF];
    if (!is_member || shard_is_forgotten(own)) {
        adopt_modules(call, &report);
        adopt_redis_version(call, &report);
        adopt_catalog(call, &report);
    }
    if (shard_is_forgotten(own) && own->standing != STANDING_LOST) own->standing++;
    if (!is_member) release_any_slots(&apply);
    return true;
}

/* --- MIGRATE ---------------------------------------------------------------------------------- */

/* The shard of the node at this argument, or SHARD_NOBODY after an error reply. */
static uint8_t read_shard(struct command_call *call, uint32_t at) {
    const struct shard_state *state = call->storages->shards;
    uint8_t index = SHARD_NOBODY;
    if (state != NULL && call->args[at].size == SHARD_UUID_SIZE) {
        struct shard_id id;
        memcpy(&id, call->args[at].data, sizeof(id));
        index = shard_state_find_node(state, id.bytes);
        if (index == SHARD_NOBODY && command_has_level(call, LEVEL_OF_SHARD_IDS))
            index = shard_state_find(state, &id);
    }
    if (index != SHARD_NOBODY && index != SHARD_SELF) return index;
    reply_error(call->reply, "ERR Unknown node");
    return SHARD_NOBODY;
}

static bool is_moving(const struct shard_job *job, uint32_t slot) {
    if (!shard_job_is_open(job) || slot < job->next_slot) return false;
    uint32_t low = 0, high = shard_job_range_count(job);
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        struct slot_range range = shard_job_range(job, middle);
        if (slot >= range.first && slot <= range.last) return true;
        if (slot < range.first)
            high = middle;
        else
            low = middle + 1;
    }
    return false;
}

static bool may_move(struct command_call *call, uint32_t slot) {
    const struct shard_state *state = call->storages->shards;
    if (state->owners[slot] != SHARD_SELF || state->claims.vacant[slot])
        return refuse(call, "ERR Slots are not served by this node.");
    if (slot == WHOLE_DATABASES_SLOT && whole_databases_pin_slot(call->storages))
        return refuse(call, "ERR " WHOLE_DATABASES_PIN_TEXT);
    for (uint32_t i = 0; i < state->job_count; i++) {
        if (!is_moving(&state->jobs[i], slot)) continue;
        reply_error_format(call->reply, "ERR I am already migrating slot %u.", slot);
        return false;
    }
    return true;
}

/* Marks the slots of the pair of arguments at `at` with `mark`. No slot is visited twice. */
static bool plan_job(struct command_call *call, uint32_t at, uint8_t mark,
                     uint8_t plan[static SLOT_COUNT]) {
    uint8_t target = read_shard(call, at);
    if (target == SHARD_NOBODY) return false;
    if (shard_is_forgotten(&call->storages->shards->records[target]))
        return refuse(call, "ERR the target shard has been forgotten");
    struct wire wire = {.rest = call->args[at + 1]};
    do {
        struct slot_range range = slot_range_take(&wire);
        if (wire.is_malformed) return refuse(call, "ERR Invalid or out of range slot");
        for (uint32_t slot = range.first; slot <= range.last; slot++) {
            if (plan[slot] != NO_JOB) return refuse(call, "ERR Slot ranges in migrations overlap");
            if (!may_move(call, slot)) return false;
            plan[slot] = mark;
        }
    } while (wire.rest.size > 0);
    return true;
}

static void start_job(struct command_call *call, uint32_t at, uint8_t mark,
                      const uint8_t plan[static SLOT_COUNT]) {
    struct shard_state *state = call->storages->shards;
    struct shard_job *job = shards_append_job(state);
    job->target = state->records[read_shard(call, at)].id;
    job->may_evict = call->count % 2 == 0;
    memcpy(job->target_node, call->args[at].data, SHARD_UUID_SIZE);
    struct slot_range range = {0};
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++) {
        if (plan[slot] != mark) continue;
        if (state->epochs[slot] > job->epoch) job->epoch = state->epochs[slot];
        if (slot == 0 || plan[slot - 1] != mark) range.first = (uint16_t)slot;
        range.last = (uint16_t)slot;
        if (slot + 1 == SLOT_COUNT || plan[slot + 1] != mark) slot_range_put(range, &job->ranges);
    }
    job->epoch += EPOCHS_PER_MOVE;
    shards_touch_job(call->storages, job, BYTES(""));
    job->created_ms = job->updated_ms;
}

static bool migrate(struct command_call *call) {
    const struct shard_state *state = call->storages->shards;
    uint32_t count = (call->count - 3) / 2;
    if (state != NULL && call->storages->restore.phase != RESTORE_NONE)
        return refuse(call, "ERR no slot can move until hamok restore FILE has finished");
    if (state != NULL && count > shards_room_for_jobs(state)) {
        reply_error_format(call->reply, "ERR a shard can have at most %d open migrations",
                           SHARD_JOBS_MAX);
        return false;
    }
    uint8_t plan[SLOT_COUNT];
    memset(plan, NO_JOB, sizeof(plan));
    for (uint32_t i = 0; i < count; i++)
        if (!plan_job(call, 3 + 2 * i, (uint8_t)i, plan)) return false;
    for (uint32_t i = 0; i < count; i++)
        start_job(call, 3 + 2 * i, (uint8_t)i, plan);
    return true;
}

/* --- CANCEL and FORGET ------------------------------------------------------------------------ */

static bool cancel(struct command_call *call) {
    struct shard_state *state = call->storages->shards;
    if (state == NULL || shard_state_open_job(state) == NULL)
        return refuse(call, "ERR No migrations ongoing");
    for (uint32_t i = 0; i < state->job_count; i++)
        if (shard_job_is_open(&state->jobs[i]))
            shards_end_job(call->storages, &state->jobs[i], JOB_CANCELLED, BYTES(""));
    return true;
}

static bool is_target(const struct shard_state *state, uint8_t index) {
    for (uint32_t i = 0; i < state->job_count; i++)
        if (shard_job_is_open(&state->jobs[i]) &&
            shard_id_equal(&state->jobs[i].target, &state->records[index].id))
            return true;
    return false;
}

static bool forget(struct command_call *call, bool is_forced) {
    uint8_t index = read_shard(call, 3);
    if (index == SHARD_NOBODY) return false;
    struct shard_state *state = call->storages->shards;
    struct shard_record *record = &state->records[index];
    if (shard_is_forgotten(&state->records[SHARD_SELF]))
        return refuse(call, "ERR this shard has been forgotten itself");
    if (record->standing == STANDING_LOST) return true;
    if (is_forced) {
        if (!record->is_unreachable)
            return refuse(call, "ERR that shard is reachable: FORCE is only for one that is lost. "
                                "Move its slots with CLUSTER MIGRATESLOTS instead");
        struct shard_apply apply = apply_of(call);
        shards_declare_lost(&apply, index, &state->records[SHARD_SELF].id);
        return true;
    }
    if (shard_state_count_slots(state, index) > 0)
        return refuse(call, "ERR that shard owns slots: move them with CLUSTER MIGRATESLOTS "
                            "first. If it is lost, FORCE takes them over, empty");
    if (is_target(state, index)) return refuse(call, "ERR slots are being migrated to that shard");
    if (!shard_is_forgotten(record) && record->standing + 1 != STANDING_LOST) record->standing++;
    return true;
}

static bool forget_leaving_vacant(struct command_call *call) {
    uint8_t index = read_shard(call, 3);
    if (index == SHARD_NOBODY) return false;
    struct shard_state *state = call->storages->shards;
    if (state->records[index].standing == STANDING_LOST && !state->claims.leaves_vacant[index])
        return refuse(call, "ERR that shard has been forgotten with FORCE already");
    if (!forget(call, true)) return false;
    state->claims.leaves_vacant[index] = true;
    return true;
}

/* --- LEAVE ------------------------------------------------------------------------------------ */

/* The shard forgets itself, and its reports inform the others. */
static void run_leave(struct command_call *call) {
    struct shard_state *state = call->storages->shards;
    if (state == NULL || shard_is_forgotten(&state->records[SHARD_SELF]) ||
        state->records[SHARD_SELF].standing + 1 == STANDING_LOST ||
        shard_is_in_use(state, SHARD_SELF) || call->in_group) {
        reply_error(call->reply, REPLY_NO_REPLICATE);
        return;
    }
    state->records[SHARD_SELF].standing++;
    shard_state_update_statuses(state);
    storages_mix_digest(call->storages, state->records[SHARD_SELF].standing);
    reply_error(
        call->reply, REPLY_NO_REPLICATE
        " (see docs/operate/membership.md). This node had joined as an empty shard, and has left "
        "the cluster again. Empty its directory before you start it with --join");
}

/* --- the row ---------------------------------------------------------------------------------- */

static bool carry_out(struct command_call *call) {
    uint32_t count = call->count;
    if (call->in_group) return refuse(call, "ERR this command is not allowed in a transaction");
    if (command_option(call, 2, "join") && count == 4) return join(call);
    if (command_option(call, 2, "migrate") && count >= 5 &&
        (count % 2 != 0 || (command_has_level(call, LEVEL_OF_EVICT_OPTION) &&
                            command_option(call, count - 1, "evict"))))
        return migrate(call);
    if (command_option(call, 2, "cancel") && count == 3) return cancel(call);
    if (command_option(call, 2, "forget") && count == 4) return forget(call, false);
    if (command_option(call, 2, "forget") && count == 5 && command_option(call, 4, "force"))
        return forget(call, true);
    if (command_has_level(call, LEVEL_OF_CLAIMS) && count == 4) {
        if (command_option(call, 2, "vacate")) return forget_leaving_vacant(call);
        if (command_option(call, 2, "claim")) return claims_run_claim(call);
        if (command_option(call, 2, "open")) return claims_run_open(call);
    }
    return refuse(call, REPLY_SYNTAX_ERROR);
}

/* The actions that run in the log of the catalog's home, wherever they are sent. */
static bool shards_change_catalog(const struct bytes *args, uint32_t count) {
    if (balance_command_level(args, count) > 0) return true;
    return count == 4 && bytes_equal_ignoring_case(args[2], BYTES("unify"));
}

/* False if it is another action. */
static bool run_catalog_action(struct command_call *call) {
    if (call->count != 4 || call->in_group || call->storages->shards == NULL ||
        !command_has_level(call, LEVEL_OF_CATALOG))
        return false;
    if (command_option(call, 2, "unify"))
        catalog_run_unify(call, call->args[3]);
    else if (command_option(call, 2, "change"))
        catalog_run_request(call, call->args[3]);
    else if (command_option(call, 2, "catalog"))
        catalog_run_copy(call, call->args[3]);
    else
        return false;
    return true;
}

static void run_shards(struct command_call *call) {
    if (run_catalog_action(call) || balance_run_command(call)) return;
    if (call->count == 3 && command_option(call, 2, "leave") &&
        command_has_level(call, LEVEL_OF_LEAVING)) {
        run_leave(call);
        return;
    }
    if (!carry_out(call)) return;
    struct shard_state *state = call->storages->shards;
    shard_state_update_statuses(state);
    storages_mix_digest(call->storages, hash_chain(state->record_count, state->last_job));
    reply_ok(call->reply);
}

static const struct command commands[] = {
    {.id = COMMAND_ID_RAFT_SHARDS,
     .name = "raft|shards",
     .run = run_shards,
     .arity = -3,
     .place = COMMAND_LOG,
     .changes_catalog = shards_change_catalog,
     .waits = true,
     .effect = EFFECT_NONE,
     .flags = COMMAND_ADMIN | COMMAND_NOSCRIPT | COMMAND_SUBSTITUTE | COMMAND_IGNORES_PAUSE |
              COMMAND_NEVER_GROWS,
     .group = "server",
     .since = "7.0.0",
     .complexity = "O(N) for N slots",
     .summary = "The log's record of the CLUSTER commands that change shards"},
};

const struct command_family shards_family = {commands, COUNT_OF(commands)};
