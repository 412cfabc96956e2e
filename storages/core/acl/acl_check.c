/* acl_check.c: see acl_check.h. */
#include "storages/core/acl/acl_check.h"

#include <stdio.h>

#include "base/glob.h"
#include "base/hash.h"
#include "base/number.h"
#include "storages/core/command/command_docs.h"
#include "storages/core/command/exec_condition.h"
#include "storages/core/command/levels.h"
#include "storages/core/command/once_syntax.h"
#include "storages/core/structures/database_set.h"

/* --- databases ------------------------------------------------------------------------------- */

/* An argument that names no database is left to the command, which refuses it. */
static bool allows_named(const struct database_rules *rules, const struct acl_request *judged,
                         uint32_t position, uint32_t *at) {
    int64_t db;
    bool names_one = position < judged->count && number_parse_i64(judged->args[position], &db) &&
                     db >= 0 && db < judged->databases;
    if (!names_one || database_rules_allow(rules, (uint8_t)db)) return true;
    *at = position;
    return false;
}

static bool allows_copy_targets(const struct database_rules *rules,
                                const struct acl_request *judged, uint32_t *at) {
    for (uint32_t i = 3; i < judged->count; i++)
        if (bytes_equal_ignoring_case(judged->args[i], BYTES("db")) &&
            !allows_named(rules, judged, i + 1, at))
            return false;
    return true;
}

static bool allows_all_databases(const struct database_rules *rules, uint32_t databases) {
    for (uint32_t db = 0; db < databases; db++)
        if (!database_rules_allow(rules, (uint8_t)db)) return false;
    return true;
}

static bool allows_databases(const struct database_rules *rules, const struct rights *rights,
                             const struct acl_request *judged, uint32_t *at) {
    if (LIKELY(!rules->is_restricted)) return true;
    bool allows_selected = database_rules_allow(rules, judged->db);
    const struct command_rights *row = &rights->of[judged->command->id];
    if (row->splits)
        row = &rights->of[rights_number(rights, judged->command, judged->args, judged->count)];
    switch ((enum command_databases)row->databases) {
    case DATABASES_NONE:
        return true;
    case DATABASES_SELECTED:
        return allows_selected;
    case DATABASES_NAMED:
        return allows_named(rules, judged, 1, at) && allows_named(rules, judged, 2, at);
    case DATABASES_OF_MOVE:
        return allows_selected && allows_named(rules, judged, 2, at);
    case DATABASES_OF_COPY:
        return allows_selected && allows_copy_targets(rules, judged, at);
    case DATABASES_OF_EXEC:
        return allows_selected || judged->count == 1;
    case DATABASES_ZERO:
        return database_rules_allow(rules, 0);
    case DATABASES_ALL:
        return allows_all_databases(rules, judged->databases);
    }
    return false;
}

/* --- commands -----------------------------------------------------------------------------------
 */

static bool allows_command(const struct selector *selector, const struct rights *rights,
                           const struct acl_request *judged, uint16_t number) {
    if (LIKELY(command_rules_have(&selector->commands, number))) return true;
    if (rights->of[number].is_open) return true;
    return judged->count > 1 &&
           command_rules_allow_argument(&selector->commands, rights, number, judged->args[1]);
}

/* --- keys ---------------------------------------------------------------------------------------
 */

/* A comparison lets a client test guesses of the value, so it needs read permission, although the
 * key flags, which follow Redis, lack ACCESS. */
static uint8_t varying_access(const struct command_rights *row, const struct acl_request *judged) {
    const struct command *command = judged->command;
    uint8_t access = rights_access(command_varying_flags(command, judged->args, judged->count));
    if (row->comparison_reads && command_compares_value(command, judged->args, judged->count))
        access |= KEY_READ;
    return access;
}

/* A field or value of that spelling counts too: asking for too much permission is safe. */
static bool has_fifeq(const struct acl_request *judged) {
    for (uint32_t i = 2; i < judged->count; i++)
        if (bytes_equal_ignoring_case(judged->args[i], BYTES("fifeq"))) return true;
    return false;
}

/* What is done to the key at this position. */
static uint8_t access_at(const struct command_rights *row, const struct acl_request *judged,
                         uint32_t position) {
    const struct command_keys *keys = &judged->command->keys;
    if (UNLIKELY(row->key_varies)) return varying_access(row, judged);
    if (UNLIKELY(row->takes_fifeq) && has_fifeq(judged)) return row->first_key | KEY_READ;
    if (position == (uint32_t)keys->first) return row->first_key;
    bool is_searched = keys->behind != NULL && (int64_t)position > keys->last;
    return is_searched ? row->searched_keys : row->other_keys;
}

static bool allows_key(const struct selector *selector, const struct command_rights *row,
                       const struct acl_request *judged, uint32_t at) {
    /* To find out what is done takes longer than to see that everything may be. */
    if (row->key_varies && patterns_match(&selector->keys, KEY_ALL, judged->args[at])) return true;
    return patterns_match(&selector->keys, access_at(row, judged, at), judged->args[at]);
}

/* Of those whose places the row says: from one to another. */
static bool allows_range(const struct selector *selector, const struct command_rights *row,
                         const struct acl_request *judged, uint32_t *at) {
    const struct command_keys *keys = &judged->command->keys;
    int64_t last = keys->last < 0 ? (int64_t)judged->count + keys->last : keys->last;
    for (int64_t i = keys->first; i <= last && i < judged->count; i += keys->step) {
        *at = (uint32_t)i;
        if (!allows_key(selector, row, judged, *at)) return false;
    }
    return true;
}

/* Where the arguments don't say which are keys the command comes to nothing, and says so itself. */
static bool allows_found(const struct selector *selector, const struct command_rights *row,
                         const struct acl_request *judged, uint32_t *at) {
    struct buffer positions = {0};
    bool allows = true;
    if (!command_key_positions(judged->command, judged->args, judged->count, &positions))
        positions.size = 0;
    for (size_t i = 0; allows && i < positions.size; i += sizeof(uint32_t)) {
        *at = load_u32(positions.data + i);
        allows = allows_key(selector, row, judged, *at);
    }
    buffer_clear(&positions);
    return allows;
}

/* Each of EXEC's conditions reveals something about its key. */
static bool allows_conditions(const struct selector *selector, const struct acl_request *judged,
                              uint32_t *at) {
    struct exec_condition condition;
    for (uint32_t next = 1; exec_condition_next(judged->args, judged->count, &next, &condition);) {
        *at = condition.key_at;
        if (!patterns_match(&selector->keys, KEY_READ, judged->args[*at])) return false;
    }
    return true;
}

static bool allows_every_key(const struct selector *selector, enum key_access access) {
    struct bytes rest = buffer_bytes(&selector->keys);
    for (struct pattern pattern; pattern_next(&rest, &pattern);)
        if ((pattern.access & access) != 0 && bytes_equal(pattern.text, BYTES("*"))) return true;
    return selector->all_keys;
}

static bool covers_prefix(const struct selector *selector, uint8_t access, struct bytes prefix) {
    struct bytes rest = buffer_bytes(&selector->keys);
    for (struct pattern pattern; pattern_next(&rest, &pattern);)
        if ((pattern.access & access) == access && glob_covers_prefix(pattern.text, prefix))
            return true;
    return false;
}

/* A search index reaches any key with one of its prefixes, also keys that do not exist yet. */
static bool allows_prefixes(const struct selector *selector, const struct acl_request *judged,
                            uint32_t *at) {
    *at = judged->count > 1;
    if (judged->storages == NULL) return false;
    struct buffer prefixes = {0};
    bool deletes =
        judged->command->key_prefixes(judged->storages, judged->args, judged->count, &prefixes);
    const struct bytes *prefix = (const struct bytes *)(const void *)prefixes.data;
    bool allows = true;
    for (size_t i = 0; allows && i < prefixes.size / sizeof(*prefix); i++)
        allows = covers_prefix(selector, deletes ? KEY_ALL : KEY_READ, prefix[i]);
    buffer_clear(&prefixes);
    return allows;
}

static bool allows_keys(const struct selector *selector, const struct rights *rights,
                        const struct acl_request *judged, uint32_t *at) {
    const struct command_rights *row = &rights->of[judged->command->id];
    const struct command_keys *keys = &judged->command->keys;
    if (selector->all_keys) return true;
    if (UNLIKELY(judged->command->takes_conditions) && rights->level >= LEVEL_OF_REDIS_8)
        return allows_conditions(selector, judged, at);
    if (UNLIKELY(judged->command->key_prefixes != NULL) && rights->level >= LEVEL_OF_SEARCH)
        return allows_prefixes(selector, judged, at);
    if (!row->has_keys) return !row->writes_any_key || allows_every_key(selector, KEY_WRITE);
    bool is_plain = keys->numkeys_at == 0 && keys->behind == NULL && keys->list_behind == NULL &&
                    keys->all_behind == NULL;
    return is_plain ? allows_range(selector, row, judged, at)
                    : allows_found(selector, row, judged, at);
}

/* --- channels -----------------------------------------------------------------------------------
 */

/* A pattern is allowed by the same pattern only. */
static bool allows_channel(const struct selector *selector, struct bytes channel, bool is_pattern) {
    struct bytes rest = buffer_bytes(&selector->channels);
    if (selector->all_channels) return true;
    if (!is_pattern) return patterns_match(&selector->channels, 0, channel);
    for (struct pattern pattern; pattern_next(&rest, &pattern);)
        if (bytes_equal(pattern.text, channel)) return true;
    return false;
}

static bool allows_channels(const struct selector *selector, const struct rights *rights,
                            const struct acl_request *judged, uint32_t *at) {
    enum command_channels channels = rights->of[judged->command->id].channels;
    if (LIKELY(channels == CHANNELS_NONE)) return true;
    /* redis.acl_check_cmd() may leave the channel out. */
    uint32_t first = channels == CHANNELS_SECOND ? 2 : 1;
    bool is_single = channels == CHANNELS_FIRST || channels == CHANNELS_SECOND;
    uint32_t end = is_single && judged->count > first ? first + 1 : judged->count;
    for (uint32_t i = first; i < end; i++) {
        *at = i;
        if (!allows_channel(selector, judged->args[i], channels == CHANNELS_PATTERNS)) return false;
    }
    return true;
}

const char *acl_verdict_text(enum acl_verdict verdict, const struct command *command,
                             char room[ACL_VERDICT_TEXT_SIZE]) {
    if (verdict == VERDICT_NO_DATABASE) return "NOPERM No permissions to access database";
    if (verdict == VERDICT_NO_KEY)
        return "NOPERM this user has no permissions to access one of the keys used as arguments";
    if (verdict == VERDICT_NO_CHANNEL)
        return "NOPERM this user has no permissions to access one of the channels used as "
               "arguments";
    snprintf(room, ACL_VERDICT_TEXT_SIZE,
             "NOPERM this user has no permissions to run the '%s' command", command->name);
    return room;
}

/* --- what a command implies ------------------------------------------------------------------- */

static bool causes_writes(const struct implied_rights *implied, const struct acl_request *judged) {
    if (implied->option == NULL) {
        struct buffer prefixes = {0};
        bool deletes =
            judged->storages == NULL ||
            judged->command->key_prefixes(judged->storages, judged->args, judged->count, &prefixes);
        buffer_clear(&prefixes);
        return deletes;
    }
    for (uint32_t i = 2; i < judged->count; i++)
        if ((implied->option_at == 0 || implied->option_at == i) &&
            bytes_equal_ignoring_case(judged->args[i], bytes_of_text(implied->option)))
            return true;
    return false;
}

static bool allows_required(const struct selector *selector, const struct rights *rights,
                            const struct implied_rights *implied) {
    for (size_t i = 0; i < COUNT_OF(implied->required) && implied->required[i] != NULL; i++)
        if (!command_rules_have(&selector->commands,
                                rights_find(rights, bytes_of_text(implied->required[i]))))
            return false;
    return true;
}

static bool allows_implied(const struct selector *selector, const struct rights *rights,
                           const struct acl_request *judged, uint16_t number) {
    const struct implied_rights *implied = rights->of[number].implied;
    if (LIKELY(implied == NULL)) return true;
    if (implied->required[0] != NULL) return allows_required(selector, rights, implied);
    if (implied->writers[0] == NULL)
        return command_rules_allow_equivalents(&selector->commands, rights, number);
    bool may_write = false;
    for (size_t i = 0; i < COUNT_OF(implied->writers) && implied->writers[i] != NULL; i++)
        may_write |= command_rules_have(&selector->commands,
                                        rights_find(rights, bytes_of_text(implied->writers[i])));
    if (implied->writes_any_key) may_write &= allows_every_key(selector, KEY_WRITE);
    return may_write || !causes_writes(implied, judged);
}

/* --- all of it ----------------------------------------------------------------------------------
 */

static enum acl_verdict selector_judge(const struct selector *selector, const struct rights *rights,
                                       const struct acl_request *judged, uint32_t *at) {
    if (!allows_databases(&selector->databases, rights, judged, at)) return VERDICT_NO_DATABASE;
    uint16_t number = rights_number(rights, judged->command, judged->args, judged->count);
    if (!allows_command(selector, rights, judged, number) ||
        !allows_implied(selector, rights, judged, number))
        return VERDICT_NO_COMMAND;
    if (!allows_keys(selector, rights, judged, at)) return VERDICT_NO_KEY;
    if (!allows_channels(selector, rights, judged, at)) return VERDICT_NO_CHANNEL;
    return VERDICT_ALLOWED;
}

static enum acl_verdict check_selectors(const struct user *user, const struct rights *rights,
                                        const struct acl_request *judged, uint32_t *at) {
    enum acl_verdict told = VERDICT_NO_DATABASE;
    uint32_t told_at = 0;
    for (uint32_t i = 0; i < user->selector_count; i++) {
        uint32_t found_at = 0;
        enum acl_verdict verdict = selector_judge(&user->selectors[i], rights, judged, &found_at);
        if (LIKELY(verdict == VERDICT_ALLOWED)) return verdict;
        if (verdict < told || (verdict == told && found_at <= told_at)) continue;
        told = verdict;
        told_at = found_at;
    }
    if (at != NULL) *at = told_at;
    return told;
}

/* ONCE needs its own permission and its token, and then all that its command needs. */
enum acl_verdict acl_check(const struct user *user, const struct rights *rights,
                           const struct acl_request *judged, uint32_t *at) {
    enum acl_verdict verdict = check_selectors(user, rights, judged, at);
    struct once_inner inner;
    if (judged->command->id != COMMAND_ID_ONCE || verdict != VERDICT_ALLOWED ||
        !once_unwrap(judged->command, judged->args, judged->count, &inner))
        return verdict;
    struct acl_request request = *judged;
    request.command = inner.command;
    request.args = inner.args;
    request.count = inner.count;
    verdict = check_selectors(user, rights, &request, at);
    if (verdict != VERDICT_ALLOWED && at != NULL) *at += inner.at;
    return verdict;
}

static bool allows_indirect(const struct selector *selector, struct acl_indirect keys) {
    if (selector->all_keys) return true;
    return (!keys.reads_all || allows_every_key(selector, KEY_READ)) &&
           (!keys.writes_all || allows_every_key(selector, KEY_WRITE)) &&
           (keys.read == NULL || patterns_match(&selector->keys, KEY_READ, *keys.read)) &&
           (keys.written == NULL || patterns_match(&selector->keys, KEY_WRITE, *keys.written));
}

bool acl_check_indirect(const struct user *user, const struct rights *rights,
                        const struct acl_request *judged, struct acl_indirect keys) {
    for (uint32_t i = 0; i < user->selector_count; i++) {
        const struct selector *selector = &user->selectors[i];
        uint32_t at;
        if (allows_indirect(selector, keys) &&
            selector_judge(selector, rights, judged, &at) == VERDICT_ALLOWED)
            return true;
    }
    return false;
}

bool user_may_hear(const struct user *user, struct bytes channel, bool is_pattern) {
    for (uint32_t i = 0; i < user->selector_count; i++)
        if (allows_channel(&user->selectors[i], channel, is_pattern)) return true;
    return false;
}

uint64_t user_channels_hash(const struct user *user) {
    uint64_t hash = 0;
    for (uint32_t i = 0; i < user->selector_count; i++) {
        const struct selector *selector = &user->selectors[i];
        hash =
            hash_bytes(buffer_bytes(&selector->channels), hash_chain(hash, selector->all_channels));
    }
    return hash;
}

static bool allows_any_database(const struct database_rules *rules, struct database_set databases) {
    for (uint8_t db; database_set_pop(&databases, &db);)
        if (database_rules_allow(rules, db)) return true;
    return false;
}

bool user_may_use_key(const struct user *user, uint8_t access, struct bytes key,
                      const struct database_set *databases) {
    for (uint32_t i = 0; i < user->selector_count; i++) {
        const struct selector *selector = &user->selectors[i];
        if (databases != NULL && !allows_any_database(&selector->databases, *databases)) continue;
        if (selector->all_keys || patterns_match(&selector->keys, access, key)) return true;
    }
    return false;
}

uint64_t user_keys_hash(const struct user *user) {
    uint64_t hash = 0;
    for (uint32_t i = 0; i < user->selector_count; i++) {
        const struct selector *selector = &user->selectors[i];
        const struct database_rules *rules = &selector->databases;
        hash = hash_bytes(buffer_bytes(&selector->keys), hash_chain(hash, selector->all_keys));
        if (rules->is_restricted)
            hash = hash_bytes(bytes_of(rules->allowed, sizeof(rules->allowed)), hash);
    }
    return hash;
}
