/* scripts.c: makes the script caches of all shards look like one. SCRIPT asks all shards, and a
 * script is copied to the shard whose EVALSHA needs it. See docs/internals/gateway.md. */
#include "base/memory.h"
#include "src/replica/gateway/fanout.h"
#include "src/replica/remote/all_keys.h"
#include "storages/core/command/once_syntax.h"

/* --- asking the shards ------------------------------------------------------------------------ */

struct poll {
    bool has_answered[SHARD_RECORDS_MAX];
};

/* Sends the request to the shards that have not answered and are not worse than this. Returns false
 * if there are none. */
static bool poll_ask(const struct poll *poll, struct fanout_step *step,
                     const struct request *request, enum readiness worst) {
    bool has_any = false;
    for (uint32_t shard = 0; shard < SHARD_RECORDS_MAX; shard++) {
        if (poll->has_answered[shard] || fanout_readiness(step->replica, (uint8_t)shard) > worst)
            continue;
        (worst == SHARD_ANSWERS ? fanout_add_optional : fanout_add)(step, (uint8_t)shard, request);
        has_any = true;
    }
    return has_any;
}

/* A shard that is silent may be electing a leader. It is asked only if the others did not suffice.
 */
static bool poll_search(const struct poll *poll, struct fanout_step *step,
                        const struct request *request) {
    return poll_ask(poll, step, request, SHARD_ANSWERS) ||
           poll_ask(poll, step, request, SHARD_SILENT);
}

/* Returns false if the part was returned. */
static bool poll_note(struct poll *poll, const struct unit *part) {
    poll->has_answered[part->shard] = part->outcome != OUTCOME_RETURNED;
    return poll->has_answered[part->shard];
}

static bool has_succeeded(const struct unit *part) {
    return part->outcome == OUTCOME_REPLY && part->reply.size > 0 && part->reply.data[0] != '-';
}

/* --- SCRIPT ----------------------------------------------------------------------------------- */

struct script_command {
    struct fanout fanout;
    struct poll poll;
    struct buffer result; /* of a shard on which it has succeeded */
    struct buffer error;  /* of a shard on which it has not */
    bool is_denied;       /* `error` is a shard's own reply */
};

/* Both are arrays of 0 and 1, which differ only in those digits. */
static void merge_existing(struct buffer *result, struct bytes other) {
    for (size_t i = 1; i < result->size && other.size == result->size; i++)
        if (result->data[i - 1] == ':' && other.data[i] == '1') result->data[i] = '1';
}

static bool is_any_missing(const struct buffer *result) {
    for (size_t i = 1; i < result->size; i++)
        if (result->data[i - 1] == ':' && result->data[i] == '0') return true;
    return false;
}

static void collect(struct script_command *script, const struct fanout_step *step) {
    for (const struct unit *part = step->parts; part != NULL; part = part->next) {
        if (!poll_note(&script->poll, part)) continue;
        struct bytes reply = buffer_bytes(&part->reply);
        if (!has_succeeded(part)) {
            if (script->is_denied) continue;
            script->is_denied = part->outcome == OUTCOME_REPLY;
            script->error.size = 0;
            buffer_append_bytes(&script->error, reply);
        } else if (script->result.size == 0) {
            buffer_append_bytes(&script->result, reply);
        } else if (step->request->command->id == ID_SCRIPT_EXISTS) {
            merge_existing(&script->result, reply);
        }
    }
}

/* Returns false if no shard is left to ask. */
static bool ask(struct script_command *script, struct fanout_step *step) {
    uint16_t id = step->request->command->id;
    if (id == ID_SCRIPT_FLUSH) return poll_ask(&script->poll, step, step->request, SHARD_UNUSABLE);
    bool is_settled = script->result.size > 0
                          ? id != ID_SCRIPT_EXISTS || !is_any_missing(&script->result)
                          : script->is_denied && id != ID_SCRIPT_SHOW;
    if (!is_settled) return poll_search(&script->poll, step, step->request);
    return id == ID_SCRIPT_LOAD && poll_ask(&script->poll, step, step->request, SHARD_ANSWERS);
}

static bool step_command(struct fanout *fanout, struct fanout_step *step) {
    struct script_command *script = (struct script_command *)fanout;
    collect(script, step);
    if (ask(script, step)) return false;
    if (script->result.size == 0) {
        reply_raw(step->reply, buffer_bytes(&script->error));
        step->ends_connection = bytes_begin_with(buffer_bytes(&script->error), BYTES("-UNKNOWN"));
    } else if (step->request->command->id == ID_SCRIPT_FLUSH && script->error.size > 0) {
        reply_error(step->reply, "INCOMPLETE a shard has not flushed its scripts: send the command "
                                 "again when all shards are reachable");
    } else {
        reply_raw(step->reply, buffer_bytes(&script->result));
    }
    return true;
}

static void release_command(struct fanout *fanout) {
    struct script_command *script = (struct script_command *)fanout;
    buffer_clear(&script->result);
    buffer_clear(&script->error);
    memory_release(script);
}

bool script_load_applies(struct replica *replica, const struct request *request,
                         bool has_several_slots) {
    (void)has_several_slots;
    return request->command->id == ID_SCRIPT_LOAD && storages_shards(replica->storages) != NULL;
}

bool script_cache_applies(struct replica *replica, const struct request *request,
                          bool has_several_slots) {
    (void)has_several_slots;
    uint16_t id = request->command->id;
    return (id == ID_SCRIPT_EXISTS || id == ID_SCRIPT_SHOW || id == ID_SCRIPT_FLUSH) &&
           storages_shards(replica->storages) != NULL;
}

struct fanout *script_command_create(struct replica *replica, const struct request *request) {
    (void)replica;
    (void)request;
    struct script_command *script = memory_allocate_zeroed(sizeof(*script));
    script->fanout = (struct fanout){
        .step = step_command, .release = release_command, .is_judged_by_shards = true};
    return &script->fanout;
}

/* --- the scripts of a unit that was returned -------------------------------------------------- */

struct script_supply {
    struct fanout fanout;
    struct poll poll;
    uint8_t shard;      /* that lacks them */
    struct bytes rest;  /* the unit's records after the present script's */
    struct bytes name;  /* of the present script; NULL before the first */
    struct buffer text; /* the reply of SCRIPT SHOW, once a shard has it */
    struct buffer seen; /* struct bytes: names that have been handled */
};

/* `args` has room for three. */
static struct request script_request(const struct fanout_step *step, uint16_t id,
                                     struct bytes argument, struct bytes *args) {
    args[0] = BYTES("script");
    args[1] = id == ID_SCRIPT_SHOW ? BYTES("show") : BYTES("load");
    args[2] = argument;
    return (struct request){.command = command_by_id(step->replica->config.registry, id),
                            .args = args,
                            .count = 3,
                            .protocol = 2,
                            .is_judged = true};
}

static bool is_seen(const struct script_supply *supply, struct bytes name) {
    const struct bytes *seen = (const struct bytes *)(const void *)supply->seen.data;
    for (size_t i = 0; i < supply->seen.size / sizeof(*seen); i++)
        if (bytes_equal(seen[i], name)) return true;
    return false;
}

/* A transaction may run a few scripts many times. The list is short, so that its search is too. */
static bool begin_next_script(struct script_supply *supply) {
    enum { SEEN_MAX = 64 };
    supply->poll = (struct poll){0};
    supply->text.size = 0;
    while (all_keys_next_script(&supply->rest, &supply->name)) {
        if (is_seen(supply, supply->name)) continue;
        if (supply->seen.size < SEEN_MAX * sizeof(supply->name))
            buffer_append(&supply->seen, &supply->name, sizeof(supply->name));
        return true;
    }
    return false;
}

static struct bytes content_of_bulk(struct bytes bulk) {
    const char *end = memchr(bulk.data, '\n', bulk.size);
    size_t start = end == NULL ? bulk.size : (size_t)(end - bulk.data) + 1;
    struct bytes content = bytes_slice(bulk, start, SIZE_MAX);
    return bytes_slice(content, 0, content.size < 2 ? 0 : content.size - 2);
}

/* Returns false when nothing more can be done for the present script. */
static bool supply_script(struct script_supply *supply, struct fanout_step *step,
                          const struct unit *parts) {
    bool was_loading = parts != NULL && supply->text.size > 0;
    if (was_loading && parts->outcome != OUTCOME_RETURNED) return false;
    for (const struct unit *part = parts; part != NULL && !was_loading; part = part->next) {
        if (!poll_note(&supply->poll, part) || !has_succeeded(part)) continue;
        if (part->shard == supply->shard) return false;
        if (supply->text.size == 0) buffer_append_bytes(&supply->text, buffer_bytes(&part->reply));
    }
    struct bytes args[3];
    if (supply->text.size == 0) {
        struct request show = script_request(step, ID_SCRIPT_SHOW, supply->name, args);
        return poll_search(&supply->poll, step, &show);
    }
    struct request load =
        script_request(step, ID_SCRIPT_LOAD, content_of_bulk(buffer_bytes(&supply->text)), args);
    fanout_add(step, supply->shard, &load);
    return true;
}

static bool may_add_script(struct bytes records) {
    for (struct command_record record; command_record_take(&records, &record);)
        if (record.id == ID_EVAL || record.id == ID_EVAL_RO || record.id == ID_SCRIPT_LOAD ||
            record.id == COMMAND_ID_ONCE)
            return true;
    return false;
}

static bool are_all_seen(const struct script_supply *supply, struct bytes records) {
    for (struct bytes name; all_keys_next_script(&records, &name);)
        if (!is_seen(supply, name)) return false;
    return true;
}

/* The search also counts for the rest of the round. Otherwise a pipeline with a script that no
 * shard has would be sent once for each of its commands. */
static void mark_sought(const struct script_supply *supply, struct unit *unit) {
    const struct route *route = unit->route;
    unit->sought_for = route;
    while (!may_add_script(unit->records) && (unit = unit->next) != NULL && unit->route != NULL)
        if (unit->state == UNIT_WAITING && unit->route == route &&
            are_all_seen(supply, unit->records))
            unit->sought_for = route;
}

static bool step_supply(struct fanout *fanout, struct fanout_step *step) {
    struct script_supply *supply = (struct script_supply *)fanout;
    if (supply->name.data != NULL && supply_script(supply, step, step->parts)) return false;
    while (begin_next_script(supply))
        if (supply_script(supply, step, NULL)) return false;
    mark_sought(supply, step->unit);
    return true;
}

static void release_supply(struct fanout *fanout) {
    struct script_supply *supply = (struct script_supply *)fanout;
    buffer_clear(&supply->text);
    buffer_clear(&supply->seen);
    memory_release(supply);
}

struct fanout *script_supply_create(const struct unit *unit) {
    struct script_supply *supply = memory_allocate_zeroed(sizeof(*supply));
    supply->fanout =
        (struct fanout){.step = step_supply, .release = release_supply, .is_preparation = true};
    supply->shard = unit->route->shard;
    supply->rest = unit->records;
    return &supply->fanout;
}
