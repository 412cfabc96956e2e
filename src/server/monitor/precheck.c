/* precheck.c: see precheck.h. */
#include "src/server/monitor/precheck.h"

#include <stdio.h>

#include "base/number.h"
#include "base/sha1.h"
#include "src/replica/state/request_record.h"
#include "src/server/config/config.h"
#include "src/server/os/clock.h"
#include "storages/core/cluster/slot_rules.h"
#include "storages/core/cluster/split_commands.h"
#include "storages/core/command/exec_condition.h"
#include "storages/core/command/once_syntax.h"
#include "storages/generic/settings_commands.h"

/* Beyond this many findings, further scripts are not told apart. The rest is bounded by the numbers
 * of commands and reasons. */
enum { DETAILED_FINDINGS_MAX = 256 };

/* One command, transaction or script. Only its first problem counts. */
struct unit {
    struct slot_scope scope;
    bool has_problem;
    struct precheck_finding finding; /* keys[0] is the first key, also without a problem */
};

struct precheck {
    uint64_t checked;
    struct buffer findings;     /* of struct precheck_finding */
    struct buffer positions;    /* scratch space of add_keys() */
    struct unit script;         /* the one that is running */
    struct buffer declared_key; /* the beginning of its first one */
};

const char *precheck_reason_name(enum precheck_reason reason) {
    static const char *const names[] = {
        [PRECHECK_CROSSSLOT] = "crossslot",   [PRECHECK_WATCH] = "watch",
        [PRECHECK_ALL_SHARDS] = "all-shards", [PRECHECK_DATABASES] = "databases",
        [PRECHECK_PATTERN] = "pattern",       [PRECHECK_UNDECLARED] = "undeclared",
        [PRECHECK_SPLIT] = "split",
    };
    return names[reason];
}

struct precheck *precheck_create(void) {
    return memory_allocate_zeroed(sizeof(struct precheck));
}

void precheck_destroy(struct precheck *precheck) {
    if (precheck == NULL) return;
    buffer_clear(&precheck->findings);
    buffer_clear(&precheck->positions);
    buffer_clear(&precheck->declared_key);
    memory_release(precheck);
}

/* --- findings --------------------------------------------------------------------------------- */

static void copy_text(struct precheck_text *text, struct bytes bytes) {
    bytes = bytes_slice(bytes, 0, PRECHECK_TEXT_MAX);
    *text = (struct precheck_text){.is_set = true, .size = (uint8_t)bytes.size};
    if (bytes.size > 0) memcpy(text->data, bytes.data, bytes.size);
}

static bool is_same(const struct precheck_finding *a, const struct precheck_finding *b) {
    return a->command == b->command && a->inner == b->inner && a->reason == b->reason &&
           memcmp(&a->script, &b->script, sizeof(a->script)) == 0;
}

static bool count_again(struct precheck *precheck, const struct precheck_finding *finding) {
    struct precheck_finding *known = (void *)precheck->findings.data;
    for (size_t i = 0; i < precheck->findings.size / sizeof(*known); i++) {
        if (!is_same(&known[i], finding)) continue;
        known[i].count++;
        known[i].last_us = finding->last_us;
        return true;
    }
    return false;
}

static void count_unit(struct precheck *precheck, const struct unit *unit,
                       const struct command *command) {
    if (!unit->has_problem) return;
    struct precheck_finding finding = unit->finding;
    finding.command = command;
    finding.count = 1;
    finding.last_us = clock_us();
    if (finding.inner == command) finding.inner = NULL;
    if (count_again(precheck, &finding)) return;
    if (precheck->findings.size >= DETAILED_FINDINGS_MAX * sizeof(finding)) {
        finding.script = (struct precheck_text){0};
        finding.inner = NULL;
        if (count_again(precheck, &finding)) return;
    }
    buffer_append(&precheck->findings, &finding, sizeof(finding));
}

uint64_t precheck_checked(const struct precheck *precheck) {
    return precheck->checked;
}

const struct precheck_finding *precheck_findings(const struct precheck *precheck, size_t *count) {
    *count = precheck->findings.size / sizeof(struct precheck_finding);
    return (const void *)precheck->findings.data;
}

void precheck_summarize(const struct precheck *precheck, bool allows_splits, char *text,
                        size_t size) {
    const uint64_t recent_us = UINT64_C(24) * 3600 * 1000 * 1000;
    size_t count, used = 0;
    const struct precheck_finding *findings = precheck_findings(precheck, &count);
    text[0] = '\0';
    for (size_t i = 0; i < count; i++) {
        const struct precheck_finding *finding = &findings[i];
        if (!precheck_breaks(finding, allows_splits) || clock_us() - finding->last_us > recent_us)
            continue;
        char word[PRECHECK_TEXT_MAX];
        (void)snprintf(word, sizeof(word), "%.*s:%s", (int)strcspn(finding->command->name, "|"),
                       finding->command->name, precheck_reason_name(finding->reason));
        if (strstr(text, word) != NULL || used + strlen(word) + 2 > size) continue;
        used += (size_t)snprintf(text + used, size - used, "%s%s", used > 0 ? "+" : "", word);
    }
}

/* --- the rules -------------------------------------------------------------------------------- */

static void note_problem(struct unit *unit, enum precheck_reason reason,
                         const struct command *inner) {
    if (unit->has_problem) return;
    unit->has_problem = true;
    unit->finding.reason = reason;
    unit->finding.inner = inner;
}

static void add_key(struct unit *unit, struct bytes key, enum precheck_reason reason,
                    const struct command *inner) {
    uint16_t slot = key_slot(key);
    if (unit->has_problem || (unit->scope.has_slot && unit->scope.slot == slot)) return;
    copy_text(&unit->finding.keys[unit->scope.has_slot], key);
    /* A script without keys runs on the shard of its client's node, which may have any slots. */
    if (unit->scope.has_slot || reason == PRECHECK_UNDECLARED) note_problem(unit, reason, inner);
    unit->scope.has_slot = true;
    unit->scope.slot = slot;
}

static void add_keys(struct precheck *precheck, struct unit *unit,
                     const struct slot_request *request, enum precheck_reason reason) {
    const struct command *command = request->command;
    struct exec_condition condition;
    for (uint32_t at = 1; command->takes_conditions &&
                          exec_condition_next(request->args, request->count, &at, &condition);)
        add_key(unit, request->args[condition.key_at], reason, command);
    struct buffer *positions = &precheck->positions;
    positions->size = 0;
    if (command->takes_conditions ||
        !command_key_positions(command, request->args, request->count, positions))
        return;
    for (size_t at = 0; at < positions->size; at += sizeof(uint32_t))
        add_key(unit, request->args[load_u32(positions->data + at)], reason, command);
}

static void add_database(struct unit *unit, int64_t db, const struct command *inner) {
    unit->scope.uses_database_0 |= db == 0;
    unit->scope.uses_whole_database |= db != 0;
    if (unit->scope.uses_database_0 && unit->scope.uses_whole_database)
        note_problem(unit, PRECHECK_DATABASES, inner);
}

static bool is_named(const struct command *command, const char *name) {
    return strcmp(command->name, name) == 0;
}

static bool has_option(const struct slot_request *request, uint32_t at, const char *option) {
    return at + 1 < request->count &&
           bytes_equal_ignoring_case(request->args[at], bytes_of_text(option));
}

static bool names_database(const struct slot_request *request, uint32_t at) {
    const struct command *command = request->command;
    return is_named(command, "swapdb") || (is_named(command, "move") && at == 2) ||
           (is_named(command, "copy") && at > 3 && has_option(request, at - 1, "db"));
}

static void add_named_databases(struct unit *unit, const struct slot_request *request) {
    int64_t db;
    for (uint32_t at = 1; at < request->count; at++)
        if (names_database(request, at) && number_parse_i64(request->args[at], &db))
            add_database(unit, db, request->command);
}

static void add_patterns(struct unit *unit, const struct precheck_rules *rules,
                         const struct slot_request *request) {
    struct slot_scope scope = {0};
    bool allows_some = rules->settings->redis_compatibility == COMPATIBILITY_REDIS_8;
    for (uint32_t at = 2; at < request->count; at++) {
        bool is_get = has_option(request, at, "get"), is_by = has_option(request, at, "by");
        if (is_get || is_by || has_option(request, at, "store")) at++;
        struct bytes pattern = request->args[at];
        if (!is_get && !(is_by && memchr(pattern.data, '*', pattern.size) != NULL)) continue;
        if (allows_some && (bytes_equal(pattern, BYTES("#")) ||
                            slot_rules_pattern_stays(pattern, request->args[1], &scope)))
            continue;
        if (!unit->has_problem) copy_text(&unit->finding.keys[1], pattern);
        note_problem(unit, PRECHECK_PATTERN, request->command);
    }
}

/* `reason` applies if one of its keys is outside of the unit's slot. */
static void add_command(struct precheck *precheck, struct unit *unit,
                        const struct precheck_rules *rules, const struct slot_request *request,
                        enum precheck_reason reason) {
    const struct command *command = request->command;
    if (slot_rules_uses_database(request)) {
        add_database(unit, request->db, command);
        add_named_databases(unit, request);
        if (request->db != 0) return;
    }
    add_keys(precheck, unit, request, reason);
    if (is_named(command, "sort") || is_named(command, "sort_ro"))
        add_patterns(unit, rules, request);
}

static bool sets_shared_directive(const struct slot_request *request) {
    for (uint32_t at = 2; at + 1 < request->count; at += 2) {
        enum config_id id = config_find(request->args[at]);
        if (id == CONFIG_ROW_COUNT) continue;
        if (id == CONFIG_REQUIREPASS_ROW ||
            setting_is_in_catalog(bytes_of_text(config_rows[id].name)))
            return true;
    }
    return false;
}

bool precheck_needs_one_shard(const struct command *command) {
    return command->scope == SCOPE_REFUSED &&
           (strncmp(command->name, "ts.", 3) == 0 || is_named(command, "save") ||
            is_named(command, "bgsave"));
}

/* The port runs these on all shards, which it cannot do in a transaction or script. */
static bool concerns_all_shards(const struct slot_request *request, const struct bytes *key) {
    const struct command *command = request->command;
    if (command->changes_catalog != NULL)
        return command->changes_catalog(request->args, request->count);
    if (precheck_needs_one_shard(command)) return true;
    /* CONFIG SET, ACL SETUSER and ACL LOAD change the catalog through another command. */
    if (is_named(command, "config|set")) return sets_shared_directive(request);
    static const char *const names[] = {"acl|setuser", "acl|load", "script|exists", "script|flush",
                                        "script|show"};
    for (size_t i = 0; i < COUNT_OF(names); i++)
        if (is_named(command, names[i])) return true;
    return slot_rules_needs_all_keys(request, key);
}

static struct slot_request request_of(const struct replica_observed *observed) {
    return (struct slot_request){.command = observed->command,
                                 .args = observed->args,
                                 .count = observed->count,
                                 .db = observed->db};
}

/* --- scripts ---------------------------------------------------------------------------------- */

/* The observed script, or the command inside ONCE. */
static struct once_inner program_of(const struct replica_observed *observed) {
    struct once_inner inner;
    if (observed->command->id == COMMAND_ID_ONCE &&
        once_unwrap(observed->command, observed->args, observed->count, &inner))
        return inner;
    return (struct once_inner){observed->command, observed->args, observed->count, 0};
}

void precheck_script_begins(struct precheck *precheck, const struct replica_observed *observed) {
    struct slot_request request = request_of(observed);
    struct once_inner program = program_of(observed);
    precheck->script = (struct unit){0};
    int64_t key_count;
    precheck->declared_key.size = 0;
    if ((program.command->flags & COMMAND_SCRIPTED) != 0 && program.count > 3 &&
        number_parse_i64(program.args[2], &key_count) && key_count > 0)
        buffer_append_bytes(&precheck->declared_key, bytes_slice(program.args[3], 0, 1024));
    add_database(&precheck->script, request.db, NULL);
    if (request.db == 0) add_keys(precheck, &precheck->script, &request, PRECHECK_CROSSSLOT);
}

static void add_call(struct precheck *precheck, const struct precheck_rules *rules,
                     const struct slot_request *request) {
    struct unit *script = &precheck->script;
    int64_t db;
    if ((request->command->flags & COMMAND_SELECTS) != 0 && number_parse_i64(request->args[1], &db))
        add_database(script, db, request->command);
    struct bytes key = buffer_bytes(&precheck->declared_key);
    if (concerns_all_shards(request, key.size > 0 ? &key : NULL))
        note_problem(script, PRECHECK_ALL_SHARDS, request->command);
    add_command(precheck, script, rules, request, PRECHECK_UNDECLARED);
}

static void end_script(struct precheck *precheck, const struct replica_observed *observed) {
    struct unit *script = &precheck->script;
    const struct command *command = observed->command;
    /* The declared keys of a queued script are counted for its transaction. */
    if (!script->has_problem ||
        (observed->in_group && script->finding.reason == PRECHECK_CROSSSLOT))
        return;
    struct precheck_text *name = &script->finding.script;
    char sha[SHA1_TEXT_SIZE];
    struct once_inner program = program_of(observed);
    if ((program.command->flags & COMMAND_SCRIPTED) != 0 && program.command->id != COMMAND_ID_ONCE)
        copy_text(name, program.args[1]);
    if (is_named(program.command, "eval") || is_named(program.command, "eval_ro")) {
        sha1_text(program.args[1], sha);
        copy_text(name, bytes_of(sha, 2 * (size_t)SHA1_SIZE));
    }
    count_unit(precheck, script, command);
    *script = (struct unit){0};
}

/* --- commands --------------------------------------------------------------------------------- */

void precheck_ran(struct precheck *precheck, const struct precheck_rules *rules,
                  const struct replica_observed *observed) {
    const struct command *command = observed->command;
    struct slot_request request = request_of(observed);
    if (observed->in_script) {
        add_call(precheck, rules, &request);
        return;
    }
    if ((command->flags & COMMAND_SCRIPTED) != 0) end_script(precheck, observed);
    if (observed->in_group || command->takes_conditions) return; /* precheck_executes() */
    precheck->checked++;
    if ((command->flags & COMMAND_SCRIPTED) != 0) return;
    struct unit unit = {0};
    if (precheck_needs_one_shard(command)) note_problem(&unit, PRECHECK_ALL_SHARDS, command);
    bool splits = split_command_of(command) != NULL;
    add_command(precheck, &unit, rules, &request, splits ? PRECHECK_SPLIT : PRECHECK_CROSSSLOT);
    count_unit(precheck, &unit, command);
}

/* --- transactions ----------------------------------------------------------------------------- */

/* Returns a queued command that changes subscriptions, or NULL. */
static const struct command *add_queued(struct precheck *precheck, struct unit *unit,
                                        const struct precheck_rules *rules, struct bytes records,
                                        uint8_t db) {
    const struct command *subscribes = NULL;
    for (struct command_record record; command_record_take(&records, &record);) {
        const struct command *command = command_by_id(rules->registry, record.id);
        struct request_args args;
        struct request queued =
            request_of_record(command, &record, request_args_init(&args, &record));
        struct slot_request request = {
            .command = command, .args = queued.args, .count = queued.count, .db = db};
        int64_t selected;
        if ((command->flags & COMMAND_SUBSCRIBES) != 0) subscribes = command;
        if (concerns_all_shards(&request, NULL)) note_problem(unit, PRECHECK_ALL_SHARDS, command);
        /* A sharded channel has a slot like a key of database 0, whichever one is selected. */
        if (is_named(command, "spublish")) add_database(unit, 0, command);
        add_command(precheck, unit, rules, &request, PRECHECK_CROSSSLOT);
        if ((command->flags & COMMAND_SELECTS) != 0 &&
            number_parse_i64(queued.args[1], &selected) && selected >= 0 &&
            selected < rules->settings->databases)
            db = (uint8_t)selected;
        request_args_clear(&args);
    }
    return subscribes;
}

void precheck_executes(struct precheck *precheck, const struct precheck_rules *rules,
                       const struct session *session, const struct replica_observed *exec) {
    struct unit unit = {0};
    struct slot_request request = request_of(exec);
    precheck->checked++;
    const struct command *subscribes =
        add_queued(precheck, &unit, rules, buffer_bytes(&session->multi), exec->db);
    add_command(precheck, &unit, rules, &request, PRECHECK_CROSSSLOT);
    for (const struct watch *watch = session->watches; watch != NULL; watch = watch->next) {
        add_database(&unit, watch->watched.db, NULL);
        if (watch->watched.db == 0) add_key(&unit, watch->watched.key, PRECHECK_WATCH, NULL);
    }
    if (subscribes != NULL && (unit.scope.has_slot || unit.scope.uses_whole_database))
        note_problem(&unit, PRECHECK_ALL_SHARDS, subscribes);
    count_unit(precheck, &unit, exec->command);
}
