/* cut_coordinator.c: the node that has got CLUSTER BACKUP leads all shards through a cut.
 *
 * An attempt probes the shards, has all of them hold, has all of them mark, and waits for a copy on
 * each. If it fails, it releases the holds and rests, and the next attempt has another id. Nothing
 * here is replicated: if this node stops, the holds end by themselves. */
#include <stdio.h>

#include "base/memory.h"
#include "base/sha1.h"
#include "src/replica/shards/cuts_internal.h"

enum {
    PATIENCE_HOLDS = 10,    /* attempts begin for this many lengths of a hold */
    FILE_ATTEMPTS_MAX = 3,  /* that get as far as writing files */
    FRESH_RETRIES = 5,      /* an answer to a probe counts for this many retry intervals */
    SENDS_PER_RETRY = 4,    /* while writes are held */
    SILENT_NODE_HOLDS = 10, /* then a node's file is not awaited any more */
};

enum stage {
    STAGE_RESTING,
    STAGE_PROBING,
    STAGE_HOLDING,
    STAGE_MARKING,
    STAGE_SAVING,
    STAGE_COMPLETING,
    STAGE_ENDED,
};

/* What a stage sends. */
static const uint8_t actions[] = {
    [STAGE_RESTING] = CUT_RELEASE, [STAGE_PROBING] = CUT_PROBE, [STAGE_HOLDING] = CUT_HOLD,
    [STAGE_MARKING] = CUT_MARK,    [STAGE_SAVING] = CUT_MARK,   [STAGE_COMPLETING] = CUT_COMPLETE,
};

struct node_view {
    char uuid[SHARD_UUID_SIZE];
    uint8_t copy; /* enum cut_copy */
    bool is_marked;
    uint64_t heard_us, progress, progress_us;
};

/* What one shard has answered in this attempt. */
struct shard_view {
    uint8_t phase;      /* the highest up to CUT_COMPLETED */
    uint8_t setback;    /* CUT_PREVENTED, CUT_OVER or 0 */
    bool has_other_map; /* it lists other shards than this one does */
    /* Of its leader. */
    uint64_t led_us; /* 0: no leader has answered */
    bool is_full;
    uint32_t node_count;
    struct node_view nodes[SHARD_MEMBERS_MAX];
    char problem[SHARD_REASON_SIZE]; /* of the last node whose copy failed */
};

struct cut_coordinator {
    bool has_files;
    enum stage stage;
    uint64_t stage_us, send_us, due_us; /* when it began, sends again, and has to be tended */
    uint64_t give_up_us, rest_until_us;
    uint64_t saved_us; /* since when each shard has a copy; 0: not yet */
    uint32_t file_attempts;
    uint64_t highest_number, shards_hash;
    struct cut_result result;
    struct shard_view views[SHARDS_MAX]; /* in the order of result.parts */
};

static struct cut_coordinator *coordinator_of(const struct replica *replica) {
    return replica->shard_links->cuts->coordinator;
}

static uint64_t hold_us(const struct replica *replica) {
    uint64_t us = replica->config.shards.step_timeout_us / 2;
    return us < CUT_HOLD_MS_MAX * 1000ull ? us : CUT_HOLD_MS_MAX * 1000ull;
}

static uint64_t stage_age_us(const struct replica *replica) {
    return replica->now.now_us - coordinator_of(replica)->stage_us;
}

/* NULL without a shard state. */
static const struct shard_record *record_of(const struct replica *replica, uint32_t part) {
    const struct shard_state *state = storages_shards(replica->storages);
    if (state == NULL) return NULL;
    uint8_t index = shard_state_find(state, &coordinator_of(replica)->result.parts[part].shard);
    return index == SHARD_NOBODY ? NULL : &state->records[index];
}

/* --- sending ---------------------------------------------------------------------------------- */

static void send_to_shard(struct replica *replica, uint32_t part, const struct cut_entry *request) {
    const struct shard_config *config = &replica->config.shards;
    const struct shard_id *shard = &coordinator_of(replica)->result.parts[part].shard;
    const struct shard_record *record = record_of(replica, part);
    struct shard_members members;
    if (part == 0) {
        config->list_members(config->context, &members);
        cuts_receive_request(
            replica, &(struct cut_asker){.request = *request, .is_local = true, .shard = *shard});
    } else if (record == NULL || !shard_members_decode(buffer_bytes(&record->members), &members)) {
        return;
    }
    for (uint32_t i = 0; i < members.count; i++)
        if (memcmp(members.at[i].uuid, replica->config.node_uuid, SHARD_UUID_SIZE) != 0)
            cut_entry_write(request,
                            shards_send_to(replica, &members.at[i].address, shard, MESSAGE_CUT));
}

static void send_to_all(struct replica *replica, enum cut_action action) {
    const struct cut_coordinator *coordinator = coordinator_of(replica);
    struct cut_entry request = {.action = (uint8_t)action,
                                .id = coordinator->result.id,
                                .has_files = coordinator->has_files,
                                .hold_ms = (uint16_t)((hold_us(replica) + 999) / 1000),
                                .wall_ms = coordinator->result.wall_ms};
    for (uint32_t part = 0; part < coordinator->result.count; part++)
        send_to_shard(replica, part, &request);
}

/* --- stages and failures ---------------------------------------------------------------------- */

static void enter(struct replica *replica, enum stage stage) {
    struct cut_coordinator *coordinator = coordinator_of(replica);
    coordinator->stage = stage;
    coordinator->stage_us = coordinator->send_us = replica->now.now_us;
}

/* Each shard is named by its id, as in CLUSTER MYSHARDID. */
PRINTF_LIKE(3, 4)
static void blame(struct replica *replica, uint32_t part, const char *format, ...) {
    struct cut_result *result = &coordinator_of(replica)->result;
    char id[SHA1_TEXT_SIZE];
    sha1_text(bytes_of(&result->parts[part].shard, sizeof(struct shard_id)), id);
    int size = snprintf(result->error, sizeof(result->error), "shard %.*s ", (int)sizeof(id), id);
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(result->error + size, sizeof(result->error) - (size_t)size, format, arguments);
    va_end(arguments);
}

static void blame_copies(struct replica *replica, uint32_t part) {
    const struct cut_coordinator *coordinator = coordinator_of(replica);
    const char *problem = coordinator->views[part].problem;
    blame(replica, part, "has no node that can keep a %s: %s%s",
          coordinator->has_files ? "file" : "restore point",
          problem[0] == '\0' ? "none makes progress" : "a node ", problem);
}

/* Requires a reason in the result. The rest is random, so that two coordinators do not keep
 * preventing each other. */
static void fail_attempt(struct replica *replica) {
    struct cut_coordinator *coordinator = coordinator_of(replica);
    uint64_t now_us = replica->now.now_us, held_us = stage_age_us(replica);
    if (held_us > hold_us(replica)) held_us = hold_us(replica);
    send_to_all(replica, CUT_RELEASE);
    coordinator->rest_until_us =
        now_us + held_us + random_below(&replica->random, 2 * replica->config.shards.retry_us);
    bool is_last =
        now_us >= coordinator->give_up_us || coordinator->file_attempts == FILE_ATTEMPTS_MAX;
    enter(replica, is_last ? STAGE_ENDED : STAGE_RESTING);
}

static void clear_parts(struct cut_coordinator *coordinator) {
    for (uint32_t part = 0; part < coordinator->result.count; part++) {
        buffer_clear(&coordinator->result.parts[part].slots);
        coordinator->result.parts[part] = (struct cut_part){0};
        coordinator->views[part] = (struct shard_view){0};
    }
    coordinator->result.count = 0;
}

/* This node's shard comes first. Returns NULL, or why no cut is possible. */
static const char *list_parts(struct replica *replica) {
    const struct shard_state *state = storages_shards(replica->storages);
    struct cut_result *result = &coordinator_of(replica)->result;
    result->parts[result->count++].shard = shards_own_id(replica);
    if (state == NULL) return NULL;
    if (state->claims.is_joining) return "has not joined its cluster yet";
    /* Their keys may be with a group that is being restored. */
    if (state->claims.vacant_count > 0) return "knows of vacant slots, which no file would have";
    if (!shard_state_is_listed(state, SHARD_SELF)) return "was removed from its cluster";
    for (uint32_t i = SHARD_SELF + 1; i < state->record_count; i++) {
        if (!shard_state_is_listed(state, (uint8_t)i)) continue;
        if (result->count == SHARDS_MAX) return "knows more shards than a cluster can have";
        result->parts[result->count++].shard = state->records[i].id;
    }
    return NULL;
}

static void begin_attempt(struct replica *replica) {
    struct cut_coordinator *coordinator = coordinator_of(replica);
    struct cut_result *result = &coordinator->result;
    clear_parts(coordinator);
    result->id = (struct cut_id){.token = (uint32_t)random_next(&replica->random)};
    result->held_ms = coordinator->saved_us = 0;
    coordinator->shards_hash = cuts_hash_shards(replica);
    const char *obstacle = list_parts(replica);
    if (obstacle != NULL) blame(replica, 0, "%s", obstacle);
    enter(replica, obstacle == NULL ? STAGE_PROBING : STAGE_ENDED);
}

/* --- probing: writes are held only if the cut is likely to succeed ---------------------------- */

enum outlook { OUTLOOK_READY, OUTLOOK_BUSY, OUTLOOK_BAD, OUTLOOK_HOPELESS };

static bool is_fresh(const struct replica *replica, uint64_t heard_us) {
    return heard_us != 0 &&
           replica->now.now_us - heard_us <= FRESH_RETRIES * replica->config.shards.retry_us;
}

static bool makes_progress(const struct replica *replica, const struct node_view *node) {
    uint64_t now_us = replica->now.now_us;
    return node->copy == COPY_BUSY &&
           now_us - node->heard_us < SILENT_NODE_HOLDS * hold_us(replica) &&
           now_us - node->progress_us < replica->config.shards.job_timeout_us;
}

static enum outlook outlook_of_copies(struct replica *replica, uint32_t part) {
    const struct shard_view *view = &coordinator_of(replica)->views[part];
    bool is_busy = false;
    for (const struct node_view *node = view->nodes; node < view->nodes + view->node_count;
         node++) {
        if (node->copy == COPY_READY && is_fresh(replica, node->heard_us)) return OUTLOOK_READY;
        is_busy |= makes_progress(replica, node);
    }
    blame_copies(replica, part);
    if (is_busy) return OUTLOOK_BUSY;
    bool lacks_history =
        !coordinator_of(replica)->has_files && stage_age_us(replica) >= hold_us(replica);
    return lacks_history ? OUTLOOK_HOPELESS : OUTLOOK_BAD;
}

/* Unless the shard is ready, the result gets the reason. */
static enum outlook outlook_of(struct replica *replica, uint32_t part) {
    const struct shard_view *view = &coordinator_of(replica)->views[part];
    const struct shard_record *record = record_of(replica, part);
    if (record != NULL && record->standing == STANDING_LOST)
        blame(replica, part, "is lost, and its slots have not been taken over yet");
    else if (!is_fresh(replica, view->led_us))
        blame(replica, part, "is unreachable or has no leader");
    else if (view->is_full)
        blame(replica, part, "has a full disk");
    else if (view->has_other_map)
        blame(replica, part, "does not list the same shards as this one");
    else if (view->setback != 0)
        blame(replica, part, "holds its writes for another backup");
    else
        return outlook_of_copies(replica, part);
    return OUTLOOK_BAD;
}

static void begin_holding(struct replica *replica) {
    struct cut_coordinator *coordinator = coordinator_of(replica);
    coordinator->result.id.number = ++coordinator->highest_number;
    for (uint32_t part = 0; part < coordinator->result.count; part++)
        coordinator->views[part] = (struct shard_view){0};
    enter(replica, STAGE_HOLDING);
}

static void tend_probing(struct replica *replica) {
    struct cut_coordinator *coordinator = coordinator_of(replica);
    enum outlook worst = OUTLOOK_READY;
    uint32_t worst_part = 0;
    for (uint32_t part = 0; part < coordinator->result.count; part++) {
        enum outlook outlook = outlook_of(replica, part);
        if (outlook > worst) worst_part = part;
        if (outlook > worst) worst = outlook;
    }
    (void)outlook_of(replica, worst_part);
    bool is_late =
        replica->now.now_us >= coordinator->give_up_us && stage_age_us(replica) >= hold_us(replica);
    if (worst == OUTLOOK_HOPELESS || (worst == OUTLOOK_BAD && is_late))
        enter(replica, STAGE_ENDED);
    else if (cuts_hash_shards(replica) != coordinator->shards_hash)
        begin_attempt(replica);
    else if (worst == OUTLOOK_READY)
        begin_holding(replica);
}

/* --- holding and marking ---------------------------------------------------------------------- */

/* True if all shards have reached the phase. Fails the attempt if one will not in time. */
static bool await_phase(struct replica *replica, enum cut_phase phase, uint64_t limit_us) {
    struct cut_coordinator *coordinator = coordinator_of(replica);
    bool is_reached = true;
    for (uint32_t part = 0; part < coordinator->result.count; part++) {
        const struct shard_view *view = &coordinator->views[part];
        bool has_other_map = view->has_other_map && phase == CUT_HELD;
        if (view->phase >= CUT_MARKED) continue;
        if (view->phase >= phase && view->setback == 0 && !has_other_map) continue;
        is_reached = false;
        if (view->setback == CUT_PREVENTED)
            blame(replica, part, "holds its writes for another backup");
        else if (view->setback == CUT_OVER)
            blame(replica, part, "has ended its hold before the mark");
        else if (has_other_map)
            blame(replica, part, "does not list the same shards as this one");
        else if (stage_age_us(replica) < limit_us)
            continue;
        else if (view->phase == CUT_GIVING)
            blame(replica, part,
                  "did not finish a step of a slot migration, or a FLUSHALL, in time");
        else
            blame(replica, part, "did not answer in time");
        fail_attempt(replica);
        return false;
    }
    return is_reached;
}

static void tend_holding(struct replica *replica) {
    bool is_early = INJECTED(replica->config.shards.planted, SHARD_PLANTED_MARK_EARLY) &&
                    coordinator_of(replica)->views[0].phase >= CUT_HELD;
    if (is_early || await_phase(replica, CUT_HELD, hold_us(replica))) enter(replica, STAGE_MARKING);
}

/* False, with a reason in the result, unless each slot is in exactly one mark. */
static bool check_slots(struct replica *replica) {
    struct cut_result *result = &coordinator_of(replica)->result;
    uint8_t marks[SLOT_COUNT] = {0};
    for (uint32_t part = 0; part < result->count; part++) {
        for (struct wire wire = {.rest = buffer_bytes(&result->parts[part].slots)};
             wire.rest.size > 0;) {
            struct slot_range range = slot_range_take(&wire);
            for (uint32_t slot = range.first; slot <= range.last; slot++)
                marks[slot]++;
        }
    }
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++) {
        if (marks[slot] == 1) continue;
        (void)snprintf(result->error, sizeof(result->error), "slot %u has %s", slot,
                       marks[slot] == 0 ? "no owner" : "several owners");
        return false;
    }
    return true;
}

/* The answer to a mark that was in time may be late, for example after a failover. */
static void tend_marking(struct replica *replica) {
    if (!await_phase(replica, CUT_MARKED, 2 * hold_us(replica))) return;
    if (check_slots(replica))
        enter(replica, STAGE_SAVING);
    else
        fail_attempt(replica);
}

/* --- saving and completing -------------------------------------------------------------------- */

/* Lists the nodes that have a copy. Returns whether more may follow. */
static bool collect_copies(struct replica *replica, uint32_t part) {
    const struct shard_view *view = &coordinator_of(replica)->views[part];
    struct cut_part *own = &coordinator_of(replica)->result.parts[part];
    bool may_follow = false;
    own->node_count = 0;
    for (const struct node_view *node = view->nodes; node < view->nodes + view->node_count;
         node++) {
        if (node->copy == COPY_READY && node->is_marked)
            memcpy(own->nodes[own->node_count++], node->uuid, SHARD_UUID_SIZE);
        else if (node->is_marked)
            may_follow |= makes_progress(replica, node);
        else
            may_follow |= node->copy != COPY_FAILED && stage_age_us(replica) < hold_us(replica);
    }
    return may_follow;
}

static void fail_saving(struct replica *replica, uint32_t part) {
    struct cut_coordinator *coordinator = coordinator_of(replica);
    blame_copies(replica, part);
    coordinator->file_attempts++;
    coordinator->give_up_us += stage_age_us(replica);
    fail_attempt(replica);
}

/* Slower nodes get a little more time, so that the operator has a choice. */
static void tend_saving(struct replica *replica) {
    struct cut_coordinator *coordinator = coordinator_of(replica);
    bool is_saved = true, may_follow = false;
    for (uint32_t part = 0; part < coordinator->result.count; part++) {
        bool has_hope = collect_copies(replica, part);
        may_follow |= has_hope;
        if (coordinator->result.parts[part].node_count > 0) continue;
        is_saved = false;
        if (has_hope || stage_age_us(replica) < replica->config.shards.retry_us) continue;
        fail_saving(replica, part);
        return;
    }
    if (!is_saved) return;
    if (coordinator->saved_us == 0) coordinator->saved_us = replica->now.now_us;
    if (may_follow && replica->now.now_us - coordinator->saved_us < hold_us(replica)) return;
    coordinator->result.error[0] = '\0';
    enter(replica, STAGE_COMPLETING);
}

/* The cut is complete whether or not the shards learn of it. */
static void tend_completing(struct replica *replica) {
    const struct cut_coordinator *coordinator = coordinator_of(replica);
    bool is_logged = true;
    for (uint32_t part = 0; part < coordinator->result.count; part++)
        is_logged &= coordinator->views[part].phase == CUT_COMPLETED;
    if (is_logged || stage_age_us(replica) >= 2 * hold_us(replica)) enter(replica, STAGE_ENDED);
}

/* --- answers ---------------------------------------------------------------------------------- */

/* NULL if there is no room. */
static struct node_view *find_node(struct shard_view *view, const char *uuid) {
    for (uint32_t i = 0; i < view->node_count; i++)
        if (memcmp(view->nodes[i].uuid, uuid, SHARD_UUID_SIZE) == 0) return &view->nodes[i];
    if (view->node_count == SHARD_MEMBERS_MAX) return NULL;
    struct node_view *node = &view->nodes[view->node_count++];
    memcpy(node->uuid, uuid, SHARD_UUID_SIZE);
    return node;
}

/* After the mark, a copy that is ready or has failed stays so, whatever an older answer says. */
static void note_node(struct replica *replica, struct shard_view *view,
                      const struct cut_answer *answer) {
    struct node_view *node = find_node(view, answer->node);
    bool is_marked = answer->phase == CUT_MARKED || answer->phase == CUT_COMPLETED ||
                     (answer->phase == CUT_OVER && coordinator_of(replica)->has_files);
    if (node == NULL || (node->is_marked && (!is_marked || node->copy != COPY_BUSY))) return;
    if (node->heard_us == 0 || answer->progress > node->progress || is_marked != node->is_marked) {
        node->progress = answer->progress;
        node->progress_us = replica->now.now_us;
    }
    node->heard_us = replica->now.now_us;
    node->is_marked = is_marked;
    node->copy = answer->copy;
    if (answer->copy == COPY_FAILED) shard_reason_copy(view->problem, answer->problem);
}

static void note_leader(struct replica *replica, struct shard_view *view,
                        const struct cut_answer *answer) {
    view->led_us = replica->now.now_us;
    view->is_full = answer->is_full;
    view->setback = answer->phase >= CUT_PREVENTED ? answer->phase : 0;
}

static void note_mark(struct cut_result *result, uint32_t part, const struct cut_answer *answer) {
    result->parts[part].index = answer->index;
    buffer_append_bytes(&result->parts[part].slots, answer->slots);
    if (part == 0) result->wall_ms = answer->wall_ms;
    if (answer->held_ms > result->held_ms) result->held_ms = answer->held_ms;
}

void cut_coordinator_receive(struct replica *replica, const struct shard_id *shard,
                             const struct cut_answer *answer) {
    struct cut_coordinator *coordinator = coordinator_of(replica);
    struct cut_result *result = &coordinator->result;
    uint32_t part = 0;
    while (part < result->count && !shard_id_equal(&result->parts[part].shard, shard))
        part++;
    if (part == result->count || !cut_id_equal(answer->id, result->id)) return;
    if (coordinator->stage == STAGE_ENDED) return;
    struct shard_view *view = &coordinator->views[part];
    coordinator->due_us = 0;
    if (answer->number > coordinator->highest_number) coordinator->highest_number = answer->number;
    note_node(replica, view, answer);
    if (answer->leads) note_leader(replica, view, answer);
    if (answer->id.number == 0 ? answer->leads : answer->phase == CUT_HELD)
        view->has_other_map = answer->shards_hash != coordinator->shards_hash;
    if (answer->phase <= view->phase || answer->phase > CUT_COMPLETED) return;
    if (answer->phase == CUT_MARKED) note_mark(result, part, answer);
    view->phase = answer->phase;
}

/* --- the turn --------------------------------------------------------------------------------- */

static void tend_resting(struct replica *replica) {
    if (replica->now.now_us >= coordinator_of(replica)->rest_until_us) begin_attempt(replica);
}

void cut_coordinator_tend(struct replica *replica) {
    static void (*const stages[])(struct replica *) = {
        [STAGE_RESTING] = tend_resting, [STAGE_PROBING] = tend_probing,
        [STAGE_HOLDING] = tend_holding, [STAGE_MARKING] = tend_marking,
        [STAGE_SAVING] = tend_saving,   [STAGE_COMPLETING] = tend_completing,
    };
    struct cut_coordinator *coordinator = coordinator_of(replica);
    uint64_t now_us = replica->now.now_us;
    enum stage before = coordinator->stage;
    if (before == STAGE_ENDED || now_us < coordinator->due_us) return;
    stages[before](replica);
    enum stage stage = coordinator->stage;
    if (stage == STAGE_ENDED) return;
    if (now_us >= coordinator->send_us) {
        bool is_holding = stage == STAGE_HOLDING || stage == STAGE_MARKING;
        send_to_all(replica, actions[stage]);
        coordinator->send_us =
            now_us + replica->config.shards.retry_us / (is_holding ? SENDS_PER_RETRY : 1);
    }
    coordinator->due_us = stage == before ? coordinator->send_us : 0;
}

uint64_t cut_coordinator_deadline_us(const struct cut_coordinator *coordinator) {
    return coordinator->stage == STAGE_ENDED ? UINT64_MAX : coordinator->due_us;
}

/* --- the driver ------------------------------------------------------------------------------- */

bool replica_cut_begin(struct replica *replica, bool has_files) {
    struct cuts *cuts = cuts_of(replica);
    if (cuts->coordinator != NULL) return false;
    CHECK(replica->config.shards.list_members != NULL);
    cuts->coordinator = memory_allocate_zeroed(sizeof(*cuts->coordinator));
    cuts->coordinator->has_files = has_files;
    cuts->coordinator->give_up_us = replica->now.now_us + PATIENCE_HOLDS * hold_us(replica);
    return true;
}

/* A node that has stopped participating tends nothing any more. */
const struct cut_result *replica_cut_result(const struct replica *replica) {
    struct cut_coordinator *coordinator = coordinator_of(replica);
    if (coordinator->stage < STAGE_COMPLETING && replica->state != REPLICA_RUNNING) {
        (void)snprintf(coordinator->result.error, sizeof(coordinator->result.error),
                       "this node has stopped participating");
        coordinator->stage = STAGE_ENDED;
    }
    bool has_ended = coordinator->stage == STAGE_ENDED || replica->state != REPLICA_RUNNING;
    return has_ended ? &coordinator->result : NULL;
}

void replica_cut_end(struct replica *replica) {
    struct cut_coordinator *coordinator = coordinator_of(replica);
    bool may_hold = coordinator->stage == STAGE_HOLDING || coordinator->stage == STAGE_MARKING;
    if (may_hold && replica->state == REPLICA_RUNNING) send_to_all(replica, CUT_RELEASE);
    cut_coordinator_destroy(coordinator);
    replica->shard_links->cuts->coordinator = NULL;
}

void cut_coordinator_destroy(struct cut_coordinator *coordinator) {
    if (coordinator == NULL) return;
    clear_parts(coordinator);
    memory_release(coordinator);
}
