/* fuzz_users: rules of ACL SETUSER, a line each; behind an empty line a command that the user is
 * judged by. What was taken is shown and saved, and both make the same user. */
#include "base/memory.h"
#include "storages/core/acl/acl_check.h"
#include "storages/core/keyspace/storages.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { WORDS_MAX = 64 };

static bool take_line(struct bytes *rest, struct bytes *line) {
    if (rest->size == 0) return false;
    const char *end = memchr(rest->data, '\n', rest->size);
    size_t size = end == NULL ? rest->size : (size_t)(end - rest->data);
    *line = bytes_slice(*rest, 0, size);
    *rest = bytes_slice(*rest, end == NULL ? size : size + 1, SIZE_MAX);
    return size > 0;
}

static uint32_t take_lines(struct bytes *rest, struct bytes lines[WORDS_MAX]) {
    uint32_t count = 0;
    while (count < WORDS_MAX && take_line(rest, &lines[count]))
        count++;
    return count;
}

static void check_saved(const struct user *user, const struct rights *rights) {
    struct buffer saved = {0}, again = {0};
    struct user loaded;
    user_save(user, &saved);
    bool is_loaded = user_load(&loaded, rights, buffer_bytes(&saved));
    CHECK(is_loaded);
    user_save(&loaded, &again);
    CHECK(bytes_equal(buffer_bytes(&saved), buffer_bytes(&again)));
    for (uint32_t i = 0; i < user->selector_count; i++)
        CHECK(memcmp(user->selectors[i].commands.allowed, loaded.selectors[i].commands.allowed,
                     sizeof(loaded.selectors[i].commands.allowed)) == 0);
    again.size = 0;
    user_print(user, &again);
    user_clear(&loaded);
    buffer_clear(&saved);
    buffer_clear(&again);
}

static void judge(const struct user *user, const struct rights *rights, const struct bytes *args,
                  uint32_t count) {
    struct acl_request judged = {
        .command = command_lookup(rights->registry, args, count), .args = args, .count = count};
    uint32_t at = 0;
    if (judged.command == NULL || !command_arity_fits(judged.command, count)) return;
    enum acl_verdict verdict = acl_check(user, rights, &judged, &at);
    CHECK(at < count && (verdict < VERDICT_NO_KEY || at > 0));
    CHECK(!acl_check_indirect(user, rights, &judged, (struct acl_indirect){.reads_all = true}) ||
          verdict == VERDICT_ALLOWED);
    (void)user_may_hear(user, args[count - 1], true);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    static struct command_registry *registry;
    static struct rights *rights;
    if (registry == NULL) {
        registry = command_registry_create();
        storages_register(registry);
        rights = rights_create(registry);
    }
    struct user_rules by = {.rights = rights, .all_channels = size % 2 == 1};
    struct bytes rest = bytes_of(data, size), lines[WORDS_MAX];
    struct buffer complaint = {0};
    struct user user;
    if (size % 3 == 0)
        user_init_default(&user, &by);
    else
        user_init(&user, &by);
    bool is_changed = user_change(&user, &by, lines, take_lines(&rest, lines), &complaint);
    CHECK(is_changed == (complaint.size == 0));
    check_saved(&user, rights);
    uint32_t count = take_lines(&rest, lines);
    if (count > 0) judge(&user, rights, lines, count);
    user_clear(&user);
    if (user_load(&user, rights, bytes_of(data, size))) {
        check_saved(&user, rights);
        user_clear(&user);
    }
    buffer_clear(&complaint);
    return 0;
}
