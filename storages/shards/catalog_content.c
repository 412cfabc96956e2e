/* catalog_content.c: see catalog_content.h. */
#include "storages/shards/catalog_content.h"

#include "base/hash.h"
#include "base/memory.h"
#include "storages/core/acl/user_kills.h"
#include "storages/core/command/module_table.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/waiters.h"
#include "storages/core/scripts/libraries.h"
#include "storages/generic/settings_commands.h"

/* --- writing ---------------------------------------------------------------------------------- */

static const struct bytes edits_prefix = BYTES("edits:"), kills_prefix = BYTES("kills:");
static const struct bytes removals_prefix = BYTES("removals:");
static const struct bytes renamed_prefix = BYTES("renamed:");

static void write_extra(struct bytes prefix, struct bytes text, uint64_t value,
                        struct buffer *out) {
    buffer_append_u32(out, (uint32_t)(prefix.size + text.size));
    buffer_append_bytes(out, prefix);
    buffer_append_bytes(out, text);
    buffer_append_u64(out, value);
}

static void write_settings(const struct storages *storages, struct buffer *out) {
    const struct storages_settings *settings = &storages->settings;
    const struct edit_history *history = &storages->edits[EDIT_SCOPE_CATALOG];
    struct buffer kills = {0};
    user_kills_save(&storages->users, &kills);
    struct bytes removals = buffer_bytes(&history->removals.rows);
    struct bytes renamed = buffer_bytes(&storages->renamed_commands.entries);
    uint32_t count = (uint32_t)(history->count > 0) + (kills.size > 0) + (removals.size > 0) +
                     (renamed.size > 0);
    for (uint32_t i = 0; i < SETTING_ROW_COUNT; i++)
        count += setting_is_in_catalog(bytes_of_text(settings_name(i)));
    buffer_append_u32(out, count);
    if (history->count > 0)
        write_extra(edits_prefix, buffer_bytes(&history->edits), history->count, out);
    if (kills.size > 0) write_extra(kills_prefix, buffer_bytes(&kills), 0, out);
    buffer_clear(&kills);
    if (removals.size > 0) write_extra(removals_prefix, removals, 0, out);
    if (renamed.size > 0) write_extra(renamed_prefix, renamed, 0, out);
    for (uint32_t i = 0; i < SETTING_ROW_COUNT; i++) {
        struct bytes name = bytes_of_text(settings_name(i));
        if (!setting_is_in_catalog(name)) continue;
        wire_put_sized(out, name);
        buffer_append_u64(out, (uint64_t)settings_value(settings, i));
    }
}

/* "default" has no account until it is changed. */
static void make_unchanged_default(struct storages *storages,
                                   const struct command_registry *registry, struct user *user) {
    user_init_default(user, &(struct user_rules){.rights = storages_rights(storages, registry)});
}

static void write_users(struct storages *storages, const struct command_registry *registry,
                        struct buffer *out) {
    const struct users *users = storages_users(storages);
    buffer_append_u32(out, users_count(users) + (users->standard == NULL));
    if (users->standard == NULL) {
        struct user user;
        struct buffer text = {0};
        make_unchanged_default(storages, registry, &user);
        user_save(&user, &text);
        wire_put_sized(out, BYTES("default"));
        wire_put_sized(out, buffer_bytes(&text));
        buffer_clear(&text);
        user_clear(&user);
    }
    for (uint32_t i = 0; i < users_count(users); i++) {
        wire_put_sized(out, account_name(users_at(users, i)));
        wire_put_sized(out, buffer_bytes(&users_at(users, i)->text));
    }
}

void catalog_content_write(struct storages *storages, const struct command_registry *registry,
                           struct buffer *out) {
    const struct libraries *libraries = storages_libraries(storages);
    write_settings(storages, out);
    write_users(storages, registry, out);
    buffer_append_u32(out, libraries_count(libraries));
    for (uint32_t i = 0; i < libraries_count(libraries); i++)
        wire_put_sized(out, library_text(libraries_at(libraries, i)));
}

/* --- reading ---------------------------------------------------------------------------------- */

static bool read_library_name(struct bytes text, struct buffer *name) {
    struct buffer complaint = {0};
    name->size = 0;
    bool has_name = library_read_name(text, name, &complaint);
    buffer_clear(&complaint);
    return has_name;
}

/* A snapshot stores each user as a line. */
bool catalog_content_is_valid(struct bytes content) {
    struct wire wire = {.rest = content};
    for (uint32_t left = wire_u32(&wire); left > 0 && !wire.is_malformed; left--) {
        (void)wire_sized(&wire);
        (void)wire_u64(&wire);
    }
    bool has_default = false;
    for (uint32_t left = wire_u32(&wire); left > 0 && !wire.is_malformed; left--) {
        struct bytes name = wire_sized(&wire), text = wire_sized(&wire);
        has_default |= bytes_equal(name, BYTES("default"));
        wire_require(&wire, !bytes_have_space(name) && memchr(text.data, '\n', text.size) == NULL);
    }
    struct buffer name = {0};
    for (uint32_t left = wire_u32(&wire); left > 0 && !wire.is_malformed; left--)
        wire_require(&wire, read_library_name(wire_sized(&wire), &name));
    buffer_clear(&name);
    return has_default && wire_is_complete(&wire);
}

/* The text after the prefix, or an empty one. */
static struct bytes find_extra(struct bytes content, struct bytes prefix) {
    struct wire wire = {.rest = content};
    for (uint32_t left = wire_u32(&wire); left > 0; left--) {
        struct bytes name = wire_sized(&wire);
        (void)wire_u64(&wire);
        if (bytes_equal(bytes_slice(name, 0, prefix.size), prefix))
            return bytes_slice(name, prefix.size, SIZE_MAX);
    }
    return BYTES("");
}

/* Requires the users. */
static void adopt_kills(struct storages *storages, struct bytes kills) {
    if (storages_level(storages) < LEVEL_OF_USER_KILLS || kills.size == 0) return;
    (void)user_kills_merge(&storages->users, storages_level(storages), kills);
    storages_mix_digest(storages, hash_bytes(kills, 0));
    outbox_note(&storages->outbox, LETTER_USERS, BYTES(""), 0, 0);
}

/* A setting or value that this shard's feature level lacks is left out. */
static void adopt_settings(struct storages *storages, struct wire *wire, bool replaces_modules) {
    struct storages_settings *settings = storages_settings(storages);
    struct edit_history *history = &storages->edits[EDIT_SCOPE_CATALOG];
    struct bytes renamed = find_extra(wire->rest, renamed_prefix);
    struct bytes removals = find_extra(wire->rest, removals_prefix);
    edit_history_clear(history);
    settings->lua_rename_commands = 0; /* An older home omits it. */
    for (uint32_t left = wire_u32(wire); left > 0; left--) {
        struct bytes name = wire_sized(wire);
        const struct setting *setting = settings_find(name);
        int64_t value = (int64_t)wire_u64(wire);
        if (storages_level(storages) >= LEVEL_OF_CONFIG_EDITS &&
            bytes_equal(bytes_slice(name, 0, edits_prefix.size), edits_prefix))
            (void)edit_history_set(history, (uint64_t)value,
                                   bytes_slice(name, edits_prefix.size, SIZE_MAX));
        if (!setting_is_in_catalog(name) || setting->protocol > storages_level(storages)) continue;
        int64_t *field = settings_field_of(settings, setting);
        if (field == &settings->renamed_commands_hash) {
            (void)storages_load_renamed_commands(storages, renamed);
            continue;
        }
        if (field == &settings->enabled_modules)
            value = (value & modules_of_level(storages_level(storages))) |
                    (replaces_modules ? 0 : *field);
        if (value < setting->minimum || value > settings_maximum(setting, storages_level(storages)))
            continue;
        if (field == &settings->databases && storages_has_keys_from(storages, value)) continue;
        *field = value;
    }
    if (storages_level(storages) >= LEVEL_OF_AGREED_REMOVALS)
        (void)removals_set(&history->removals, removals);
    storages_mix_digest(storages, settings_digest(settings, 0));
    storages_follow_settings(storages);
}

static void adopt_users(struct storages *storages, struct wire *wire) {
    uint32_t count = wire_u32(wire);
    struct bytes *pairs = memory_allocate(2 * (size_t)count * sizeof(*pairs));
    for (size_t i = 0; i < 2 * (size_t)count; i++)
        pairs[i] = wire_sized(wire);
    storages_replace_users(storages, pairs, count);
    memory_release(pairs);
}

/* Libraries change through FUNCTION, so that Redis replicas follow. False if that has failed. */
static bool run_function(const struct command_call *outer, struct bytes subcommand,
                         struct bytes argument) {
    const struct bytes args[] = {BYTES("function"), subcommand, argument};
    struct reply nowhere = {.protocol = 2};
    struct command_call call = *outer;
    call.command = command_lookup(outer->registry, args, COUNT_OF(args));
    call.args = args;
    call.count = COUNT_OF(args);
    call.key_hash = 0;
    call.reply = &nowhere;
    if (call.command != NULL) storages_run(&call);
    return call.command != NULL && nowhere.errors == 0;
}

/* All old versions go first, because a function may have moved to another library. */
static void delete_other_libraries(const struct command_call *call,
                                   const struct libraries *wanted) {
    const struct libraries *present = storages_libraries(call->storages);
    struct buffer name = {0};
    for (uint32_t i = libraries_count(present); i-- > 0;) {
        const struct library *own = libraries_at(present, i);
        const struct library *other = libraries_find(wanted, library_name(own));
        if (other != NULL && bytes_equal(library_text(own), library_text(other))) continue;
        name.size = 0;
        buffer_append_bytes(&name, library_name(own));
        if (!run_function(call, BYTES("delete"), buffer_bytes(&name)))
            (void)storages_remove_library(call->storages, buffer_bytes(&name));
    }
    buffer_clear(&name);
}

/* A library that the home has accepted is stored even if it exceeds a limit here. */
static void adopt_libraries(const struct command_call *call, struct wire *wire) {
    struct libraries wanted = {0};
    struct buffer name = {0};
    for (uint32_t left = wire_u32(wire); left > 0; left--) {
        struct bytes text = wire_sized(wire);
        if (read_library_name(text, &name)) libraries_put(&wanted, buffer_bytes(&name), text);
    }
    buffer_clear(&name);
    delete_other_libraries(call, &wanted);
    for (uint32_t i = 0; i < libraries_count(&wanted); i++) {
        const struct library *library = libraries_at(&wanted, i);
        if (libraries_find(storages_libraries(call->storages), library_name(library)) == NULL &&
            !run_function(call, BYTES("load"), library_text(library)))
            storages_put_library(call->storages, library_name(library), library_text(library));
    }
    libraries_clear(&wanted);
}

void catalog_content_adopt(const struct command_call *call, struct bytes content,
                           bool replaces_modules) {
    struct wire wire = {.rest = content};
    adopt_settings(call->storages, &wire, replaces_modules);
    adopt_users(call->storages, &wire);
    adopt_kills(call->storages, find_extra(content, kills_prefix));
    adopt_libraries(call, &wire);
    CHECK(wire_is_complete(&wire));
    waiters_judge(call->storages, call->registry);
}

/* --- hashes ----------------------------------------------------------------------------------- */

static uint64_t hash_libraries_and_settings(struct storages *storages) {
    const struct storages_settings *settings = storages_settings(storages);
    uint64_t hash = hash_chain(catalog_hash_of_libraries(storages), settings_shard_hash(settings));
    if (settings->redis_version != REDIS_VERSION_AUTO)
        hash = hash_chain(hash, (uint64_t)settings->redis_version);
    return hash_chain(hash, (uint64_t)settings->enabled_modules);
}

uint64_t catalog_content_fingerprint(struct storages *storages) {
    const struct users *users = storages_users(storages);
    /* Not in the content's hash: an older shard must be able to adopt it after its upgrade. */
    uint64_t hash = hash_chain(hash_libraries_and_settings(storages),
                               (uint64_t)storages->settings.strict_scripts);
    hash = hash_chain(hash, (uint64_t)storages->settings.lua_rename_commands);
    hash = hash_chain(hash, (uint64_t)storages->settings.renamed_commands_hash);
    for (uint32_t i = 0; i < users_count(users); i++) {
        const struct account *account = users_at(users, i);
        hash = hash_bytes(buffer_bytes(&account->text), hash_chain(hash, account->number));
    }
    const struct edit_history *history = &storages->edits[EDIT_SCOPE_CATALOG];
    hash = hash_bytes(buffer_bytes(&history->removals.rows), hash);
    return user_kills_digest(users, hash) + history->count;
}

/* Clears the user. A copy made with ACL LIST and `reset` may differ in flags without an effect. */
static uint64_t hash_user(struct bytes name, struct user *user) {
    struct buffer text = {0};
    user->flags &= ~(uint32_t)(USER_SKIPS_SANITIZING | USER_SANITIZES);
    user_print(user, &text);
    uint64_t hash = hash_bytes(buffer_bytes(&text), hash_bytes(name, 0));
    buffer_clear(&text);
    user_clear(user);
    return hash;
}

uint64_t catalog_hash_of_users(struct storages *storages, const struct command_registry *registry) {
    const struct users *users = storages_users(storages);
    struct user user;
    uint64_t sum = 0;
    if (users->standard == NULL) {
        make_unchanged_default(storages, registry, &user);
        sum = hash_user(BYTES("default"), &user);
    }
    for (uint32_t i = 0; i < users_count(users); i++) {
        const struct account *account = users_at(users, i);
        user_copy(&user, storages_user(storages, registry, account->number));
        sum += hash_user(account_name(account), &user);
    }
    return sum;
}

uint64_t catalog_hash_of_libraries(const struct storages *storages) {
    const struct libraries *libraries = storages_libraries(storages);
    uint64_t sum = 0;
    for (uint32_t i = 0; i < libraries_count(libraries); i++)
        sum += hash_bytes(library_text(libraries_at(libraries, i)), 0);
    return sum;
}

uint64_t catalog_content_hash(struct storages *storages, const struct command_registry *registry) {
    uint64_t users = catalog_hash_of_users(storages, registry);
    return hash_chain(users, hash_libraries_and_settings(storages)) | 1;
}
