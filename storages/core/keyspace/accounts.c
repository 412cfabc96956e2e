/* accounts.c: users as part of the storages: what they may do, and how they change. See users.h. */
#include "base/hash.h"
#include "base/memory.h"
#include "base/table.h"
#include "storages/core/acl/user_change.h"
#include "storages/core/acl/user_kills.h"
#include "storages/core/acl/users.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/old_logs/old_rights.h"

/* --- what follows from the rules ----------------------------------------------------------------
 */

const struct users *storages_users(const struct storages *storages) {
    return &storages->users;
}

const struct rights *storages_rights(struct storages *storages,
                                     const struct command_registry *registry) {
    struct users *users = &storages->users;
    if (LIKELY(users->rights != NULL && users->rights->level == storages->level))
        return users->rights;
    /* A new level knows more commands: all is found out anew. */
    rights_destroy(users->rights);
    users->rights = old_rights_create(registry, storages->level);
    for (uint32_t i = 0; i < users_count(users); i++)
        user_clear(&((struct account *)table_at(users->by_name, i))->rules);
    return users->rights;
}

/* Whoever had rules that can't be read, which no command makes, may do nothing. */
static const struct user *rules_of(struct account *account, const struct rights *rights) {
    if (LIKELY(account->rules.selector_count > 0)) return &account->rules;
    if (!user_load(&account->rules, rights, buffer_bytes(&account->text)))
        user_init(&account->rules, &(struct user_rules){.rights = rights});
    return &account->rules;
}

const struct account *storages_find_user(const struct storages *storages, struct bytes name) {
    return users_find(&storages->users, name);
}

struct bytes storages_user_name(const struct storages *storages, uint32_t number) {
    const struct account *account = users_find_number(&storages->users, number);
    if (account != NULL) return account_name(account);
    if (number == USER_OPERATOR) return BYTES("(admin-socket)");
    return number == USER_DEFAULT ? BYTES("default") : (struct bytes){0};
}

const struct user *storages_user(struct storages *storages, const struct command_registry *registry,
                                 uint32_t number) {
    struct users *users = &storages->users;
    if (users->recent == NULL || users->recent->number != number)
        users->recent = users_find_number(users, number);
    return users->recent == NULL ? NULL
                                 : rules_of(users->recent, storages_rights(storages, registry));
}

/* The prefixes of a search index are not among the arguments, so nothing else pays for them. Each
 * is matched as a glob with each pattern. */
static uint64_t cost_of_prefixes(const struct storages *storages,
                                 const struct acl_request *judged) {
    struct buffer prefixes = {0};
    (void)judged->command->key_prefixes(storages, judged->args, judged->count, &prefixes);
    const struct bytes *prefix = (const struct bytes *)(const void *)prefixes.data;
    uint64_t units = 0;
    for (size_t i = 0; i < prefixes.size / sizeof(*prefix); i++)
        units += COST_VISIT + prefix[i].size;
    buffer_clear(&prefixes);
    return units;
}

/* As if each key or channel were compared with half of the user's patterns. Only the text of the
 * rules is equal on all nodes; their parsed form depends on whether it was loaded from the text. */
static uint64_t cost_of_judging(const struct storages *storages, const struct account *account,
                                const struct acl_request *judged) {
    enum { FREE_BYTES = 256, BYTES_PER_UNIT = 24 };
    if (UNLIKELY(judged->command->key_prefixes != NULL) && storages->level >= LEVEL_OF_SEARCH)
        return cost_of_prefixes(storages, judged) * (1 + account->text.size / BYTES_PER_UNIT);
    if (LIKELY(account->text.size <= FREE_BYTES)) return 0;
    uint64_t names = judged->command->keys.last < 0 ? judged->count - 1 : 1;
    return names * ((account->text.size - FREE_BYTES) / BYTES_PER_UNIT);
}

static struct acl_request with_state(const struct storages *storages,
                                     const struct acl_request *judged) {
    struct acl_request request = *judged;
    request.databases = (uint32_t)storages->settings.databases;
    request.storages = storages;
    return request;
}

bool storages_kills_password(struct storages *storages, const struct command_registry *registry,
                             uint32_t number, struct used_password *used) {
    const struct users *users = storages_users(storages);
    int64_t kill_ms = user_kills_find(users, number, KILL_REMOVED_PASSWORDS).wall_ms;
    if (kill_ms <= used->last_kill_ms || users->changes < used->changes) return false;
    const struct user *user = storages_user(storages, registry, number);
    if (user != NULL && used_password_is_removed(used, user)) return true;
    used->last_kill_ms = kill_ms;
    return false;
}

enum acl_verdict storages_judge(struct storages *storages, const struct command_registry *registry,
                                uint32_t number, const struct acl_request *judged, uint32_t *at) {
    if (LIKELY(!users_may_bind(&storages->users, number)) || number == USER_OPERATOR)
        return VERDICT_ALLOWED;
    const struct user *user = storages_user(storages, registry, number);
    if (user == NULL) return VERDICT_NO_COMMAND;
    storages->work.done += cost_of_judging(storages, storages->users.recent, judged);
    if (user_is_free(user)) return VERDICT_ALLOWED;
    struct acl_request request = with_state(storages, judged);
    return acl_check(user, storages->users.rights, &request, at);
}

bool storages_allows_indirect(struct storages *storages, const struct command_registry *registry,
                              uint32_t number, const struct acl_request *judged,
                              struct acl_indirect keys) {
    if (LIKELY(!users_may_bind(&storages->users, number)) || number == USER_OPERATOR) return true;
    const struct user *user = storages_user(storages, registry, number);
    return user != NULL && acl_check_indirect(user, storages->users.rights, judged, keys);
}

/* --- changes ------------------------------------------------------------------------------------
 */

static bool is_default(struct bytes name) {
    return bytes_equal(name, BYTES("default"));
}

/* Whoever drives the storages looks at its clients when the unit has ended. */
static void note_change(struct storages *storages, struct bytes name, struct bytes text,
                        enum user_change change) {
    storages->users.changes++;
    storages_mix_digest(storages, hash_bytes(name, 0));
    storages_mix_digest(storages, hash_bytes(text, 0));
    outbox_note(&storages->outbox, LETTER_USERS, name, 0, change);
}

/* `text`: user_save() */
static void set_rules(struct storages *storages, struct bytes name, struct bytes text,
                      enum user_change change) {
    struct users *users = &storages->users;
    struct account *account = users_find(users, name);
    if (account == NULL) {
        uint32_t number = is_default(name) ? USER_DEFAULT : ++users->last_number;
        account = users_add(users, name, number, storages->hash_seed);
    }
    account->text.size = 0;
    buffer_append_bytes(&account->text, text);
    user_clear(&account->rules);
    note_change(storages, name, buffer_bytes(&account->text), change);
}

/* What it has now; or begins with. */
static void copy_rules(const struct storages *storages, const struct user_rules *by,
                       struct bytes name, struct user *user) {
    struct account *account = users_find(&storages->users, name);
    if (account != NULL)
        user_copy(user, rules_of(account, by->rights));
    else if (is_default(name))
        user_init_default(user, by);
    else
        user_init(user, by);
}

static bool is_name(struct bytes name, struct buffer *complaint) {
    if (!bytes_have_space(name)) return true;
    buffer_append_bytes(complaint, BYTES("Usernames can't contain spaces or null characters"));
    return false;
}

static enum user_change classify_change(const struct storages *storages,
                                        const struct rights *rights, struct bytes name,
                                        const struct user *after) {
    if (is_default(name) || user_is_free(after)) return USER_CHANGE_ANY;
    struct account *account = users_find(&storages->users, name);
    if (account == NULL) return USER_CHANGE_OTHER;
    const struct user *before = rules_of(account, rights);
    if (user_is_free(before)) return USER_CHANGE_ANY;
    if (user_channels_hash(before) != user_channels_hash(after)) return USER_CHANGE_CHANNELS;
    return user_keys_hash(before) != user_keys_hash(after) ? USER_CHANGE_KEYS : USER_CHANGE_OTHER;
}

bool storages_change_user(struct storages *storages, const struct user_rules *by, struct bytes name,
                          const struct bytes *rules, uint32_t count, struct buffer *complaint) {
    struct user user;
    struct buffer text = {0};
    if (!is_name(name, complaint)) return false;
    copy_rules(storages, by, name, &user);
    bool is_good = user_change(&user, by, rules, count, complaint);
    if (is_good) {
        user_save(&user, &text);
        set_rules(storages, name, buffer_bytes(&text),
                  classify_change(storages, by->rights, name, &user));
    }
    user_clear(&user);
    buffer_clear(&text);
    return is_good;
}

bool storages_delete_user(struct storages *storages, struct bytes name) {
    struct account *account = users_find(&storages->users, name);
    if (account == NULL || is_default(name)) return false;
    users_remove(&storages->users, account);
    note_change(storages, name, (struct bytes){0}, USER_CHANGE_ANY);
    return true;
}

/* --- all at once --------------------------------------------------------------------------------
 */

struct bytes user_line_name(struct bytes line) {
    const char *end = line.size == 0 ? NULL : memchr(line.data, ' ', line.size);
    return end == NULL ? line : bytes_slice(line, 0, (size_t)(end - line.data));
}

/* Up to the next space; what begins with a parenthesis, up to one behind a closing parenthesis. */
bool user_line_next_rule(struct bytes *rest, struct bytes *rule) {
    size_t size = 0;
    while (rest->size > 0 && rest->data[0] == ' ')
        *rest = bytes_slice(*rest, 1, SIZE_MAX);
    if (rest->size == 0) return false;
    bool is_selector = rest->data[0] == '(';
    while (size < rest->size &&
           (rest->data[size] != ' ' || (is_selector && rest->data[size - 1] != ')')))
        size++;
    *rule = bytes_slice(*rest, 0, size);
    *rest = bytes_slice(*rest, size, SIZE_MAX);
    return true;
}

bool user_line_read(struct bytes line, const struct user_rules *by, struct user *user,
                    struct buffer *complaint) {
    struct bytes name = user_line_name(line);
    struct bytes rest = bytes_slice(line, name.size, SIZE_MAX), rule;
    const char *wrong = NULL;
    user_init(user, by);
    if (!is_name(name, complaint)) return false;
    while (wrong == NULL && user_line_next_rule(&rest, &rule)) {
        bool is_unknown;
        wrong = user_add_rule(user, by, rule, &is_unknown);
        if (wrong != NULL && is_unknown) /* others may be a password */
            buffer_append_format(complaint, "Error in applying operation '%.*s': ", (int)rule.size,
                                 rule.data);
        if (wrong != NULL) buffer_append_bytes(complaint, bytes_of_text(wrong));
    }
    return wrong == NULL;
}

/* Appends what the line makes of a new user, as user_save() has it. */
static bool read_line(struct bytes line, const struct user_rules *by, struct buffer *text,
                      struct buffer *complaint) {
    struct user user;
    bool is_good = user_line_read(line, by, &user, complaint);
    if (is_good) user_save(&user, text);
    user_clear(&user);
    return is_good;
}

static bool has_rules(const struct account *account, struct bytes text) {
    return account != NULL && bytes_equal(buffer_bytes(&account->text), text);
}

static void delete_others(struct storages *storages) {
    for (uint32_t i = users_count(&storages->users); i-- > 0;) {
        struct account *account = table_at(storages->users.by_name, i);
        if (account->list == storages->users.lists || account->number == USER_DEFAULT) continue;
        struct buffer name = {0};
        buffer_append_bytes(&name, account_name(account));
        (void)storages_delete_user(storages, buffer_bytes(&name));
        buffer_clear(&name);
    }
}

/* Marks the users that it sets with a new list number. */
static bool set_named(struct storages *storages, const struct user_rules *by,
                      const struct bytes *lines, uint32_t count, struct buffer *complaint) {
    struct buffer texts = {0};
    size_t *ends = memory_allocate(count * sizeof(*ends));
    bool is_good = true;
    for (uint32_t i = 0; is_good && i < count; i++) {
        is_good = read_line(lines[i], by, &texts, complaint);
        ends[i] = texts.size;
    }
    storages->users.lists += is_good;
    for (uint32_t i = 0; is_good && i < count; i++) {
        size_t begin = i == 0 ? 0 : ends[i - 1];
        struct bytes text = bytes_slice(buffer_bytes(&texts), begin, ends[i] - begin);
        struct bytes name = user_line_name(lines[i]);
        if (!has_rules(users_find(&storages->users, name), text))
            set_rules(storages, name, text, USER_CHANGE_ANY);
        users_find(&storages->users, name)->list = storages->users.lists;
    }
    memory_release(ends);
    buffer_clear(&texts);
    return is_good;
}

bool storages_set_users(struct storages *storages, const struct user_rules *by,
                        const struct bytes *lines, uint32_t count, struct buffer *complaint) {
    if (!set_named(storages, by, lines, count, complaint)) return false;
    delete_others(storages);
    return true;
}

bool storages_add_users(struct storages *storages, const struct user_rules *by,
                        const struct bytes *lines, uint32_t count, struct buffer *complaint) {
    if (!set_named(storages, by, lines, count, complaint)) return false;
    note_change(storages, BYTES("default"), (struct bytes){0}, USER_CHANGE_ANY);
    return true;
}

void storages_replace_users(struct storages *storages, const struct bytes *pairs, uint32_t count) {
    struct users *users = &storages->users;
    users->lists++;
    for (const struct bytes *pair = pairs; pair < pairs + 2 * (size_t)count; pair += 2) {
        if (!has_rules(users_find(users, pair[0]), pair[1]))
            set_rules(storages, pair[0], pair[1], USER_CHANGE_ANY);
        users_find(users, pair[0])->list = users->lists;
    }
    delete_others(storages);
}

bool storages_restore_users(struct storages *storages, struct bytes text) {
    if (!users_load(&storages->users, text, storages->hash_seed)) return false;
    storages->users.changes = USERS_RESTORED_CHANGES;
    return true;
}

/* The rule `reset` sets a flag that has no effect. */
static void save_comparable(const struct user *present, struct buffer *text) {
    struct user user;
    user_copy(&user, present);
    user.flags &= ~(uint32_t)(USER_SKIPS_SANITIZING | USER_SANITIZES);
    user_save(&user, text);
    user_clear(&user);
}

static bool is_same_user(const struct user *present, const struct user_rules *by,
                         struct bytes line) {
    struct buffer complaint = {0}, wanted = {0}, got = {0};
    struct user user;
    bool is_good = user_line_read(line, by, &user, &complaint);
    save_comparable(&user, &wanted);
    save_comparable(present, &got);
    is_good = is_good && user_saved_is_equivalent(buffer_bytes(&wanted), buffer_bytes(&got));
    user_clear(&user);
    buffer_clear(&complaint);
    buffer_clear(&wanted);
    buffer_clear(&got);
    return is_good;
}

bool storages_has_users(const struct storages *storages, const struct user_rules *by,
                        const struct user *standard, const struct bytes *lines, uint32_t count) {
    const struct users *users = &storages->users;
    uint32_t others = users_count(users) - (users->standard != NULL), named = 0;
    bool is_same = true;
    for (uint32_t i = 0; is_same && i < count; i++) {
        struct bytes name = user_line_name(lines[i]);
        if (is_default(name)) {
            is_same = is_same_user(standard, by, lines[i]);
            continue;
        }
        struct account *account = users_find(users, name);
        is_same = account != NULL && is_same_user(rules_of(account, by->rights), by, lines[i]);
        named++;
    }
    return is_same && named == others;
}

void storages_keep_search_rights(struct storages *storages, const struct command_registry *registry,
                                 uint32_t level) {
    old_rights_keep_search(&storages->users, registry, level);
}
