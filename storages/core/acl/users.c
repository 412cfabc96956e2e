/* users.c: see users.h. */
#include "storages/core/acl/users.h"

#include "base/hash.h"
#include "base/memory.h"
#include "base/number.h"
#include "base/table.h"

static struct bytes name_of(const void *entry) {
    return account_name(entry);
}

static struct bytes number_of(const void *entry) {
    const struct account *account = entry;
    return bytes_of(&account->number, sizeof(account->number));
}

/* --- accounts -----------------------------------------------------------------------------------
 */

static struct account *account_create(struct bytes name, uint32_t number) {
    struct account *account = memory_allocate(sizeof(*account) + name.size);
    *account = (struct account){.number = number, .name_size = (uint32_t)name.size};
    if (name.size > 0) memcpy(account->name, name.data, name.size);
    return account;
}

static void account_destroy(struct account *account) {
    buffer_clear(&account->text);
    user_clear(&account->rules);
    memory_release(account);
}

static struct account *account_at(const struct users *users, uint32_t position) {
    return table_at(users->by_name, position);
}

uint32_t users_count(const struct users *users) {
    return users->by_name == NULL ? 0 : table_size(users->by_name);
}

const struct account *users_at(const struct users *users, uint32_t position) {
    return account_at(users, position);
}

struct account *users_find(const struct users *users, struct bytes name) {
    return users->by_name == NULL ? NULL : table_get(users->by_name, name);
}

struct account *users_find_number(const struct users *users, uint32_t number) {
    if (users->by_number == NULL) return NULL;
    return table_get(users->by_number, bytes_of(&number, sizeof(number)));
}

struct account *users_add(struct users *users, struct bytes name, uint32_t number,
                          uint64_t hash_seed) {
    struct account *account = account_create(name, number);
    if (users->by_name == NULL) {
        users->by_name = table_create(name_of, hash_seed);
        users->by_number = table_create(number_of, hash_seed);
    }
    if (account->number == USER_DEFAULT) users->standard = account;
    (void)table_add(users->by_name, account);
    (void)table_add(users->by_number, account);
    return account;
}

void users_remove(struct users *users, struct account *account) {
    if (account == users->recent) users->recent = NULL;
    (void)table_remove(users->by_name, table_find(users->by_name, account_name(account)));
    (void)table_remove(users->by_number, table_find(users->by_number, number_of(account)));
    account_destroy(account);
}

void users_clear(struct users *users) {
    for (uint32_t i = 0; i < users_count(users); i++)
        account_destroy(account_at(users, i));
    table_destroy(users->by_name);
    table_destroy(users->by_number);
    rights_destroy(users->rights);
    *users = (struct users){0};
}

/* --- files and digests --------------------------------------------------------------------------
 *
 * "CHANGES LAST-NUMBER", and a line for each: "NUMBER NAME RULES …". */

uint64_t users_digest(const struct users *users, uint64_t chain) {
    if (users->changes == 0) return chain;
    struct buffer text = {0};
    users_save(users, &text);
    chain = hash_chain(chain, hash_bytes(buffer_bytes(&text), 0));
    buffer_clear(&text);
    return chain;
}

void users_save(const struct users *users, struct buffer *out) {
    buffer_append_format(out, "%llu %u\n", (unsigned long long)users->changes, users->last_number);
    for (uint32_t i = 0; i < users_count(users); i++) {
        const struct account *account = users_at(users, i);
        buffer_append_format(out, "%u ", account->number);
        buffer_append_bytes(out, account_name(account));
        buffer_append_byte(out, ' ');
        buffer_append_bytes(out, buffer_bytes(&account->text));
        buffer_append_byte(out, '\n');
    }
}

/* Takes what stands before the next such byte off the text; false if there is none. */
static bool take_until(struct bytes *text, char byte, struct bytes *part) {
    const char *end = text->size == 0 ? NULL : memchr(text->data, byte, text->size);
    if (end == NULL) return false;
    size_t size = (size_t)(end - text->data);
    *part = bytes_slice(*text, 0, size);
    *text = bytes_slice(*text, size + 1, SIZE_MAX);
    return true;
}

static bool take_number(struct bytes *text, char behind, uint64_t max, uint64_t *number) {
    struct bytes part;
    return take_until(text, behind, &part) && number_parse_u64(part, number) && *number <= max;
}

static bool load_line(struct users *users, struct bytes *text, uint64_t hash_seed) {
    uint64_t number;
    struct bytes name, rules;
    if (!take_number(text, ' ', users->last_number, &number) || !take_until(text, ' ', &name) ||
        !take_until(text, '\n', &rules))
        return false;
    bool is_default = bytes_equal(name, BYTES("default"));
    if (is_default != (number == USER_DEFAULT) || users_find(users, name) != NULL) return false;
    uint32_t key = (uint32_t)number;
    if (users_find_number(users, key) != NULL) return false;
    buffer_append_bytes(&users_add(users, name, key, hash_seed)->text, rules);
    return true;
}

bool users_load(struct users *users, struct bytes text, uint64_t hash_seed) {
    uint64_t last;
    if (!take_number(&text, ' ', UINT64_MAX, &users->changes) ||
        !take_number(&text, '\n', UINT32_MAX, &last) || users->changes == 0)
        return false;
    users->last_number = (uint32_t)last;
    while (text.size > 0)
        if (!load_line(users, &text, hash_seed)) return false;
    return true;
}
