/* user_comparison.c: see user_comparison.h. */
#include "storages/core/acl/user_comparison.h"

#include "base/hash.h"

/* The comparison takes quadratic time. */
enum { COMPARED_SELECTORS_MAX = 16, COMPARED_PATTERN_BYTES_MAX = 2048 };

uint64_t user_hash_passwords(const struct user *user) {
    uint64_t sum = (user->flags & USER_NEEDS_NO_PASSWORD) != 0 ? hash_bytes(BYTES("nopass"), 0) : 0;
    for (uint32_t i = 0; i < user_password_count(user); i++)
        sum += hash_bytes(user_password_at(user, i), 0);
    return hash_chain(sum, 1);
}

uint64_t user_hash_rules(const struct user *user) {
    struct user rules;
    struct buffer text = {0};
    user_copy(&rules, user);
    rules.flags &= USER_ON;
    rules.passwords.size = 0;
    for (uint32_t i = 0; i < rules.selector_count; i++)
        rules.selectors[i].commands.given.size = 0;
    user_save(&rules, &text);
    uint64_t hash = hash_bytes(buffer_bytes(&text), 0);
    buffer_clear(&text);
    user_clear(&rules);
    return hash;
}

static bool has_pattern(const struct buffer *patterns, struct pattern wanted) {
    struct bytes rest = buffer_bytes(patterns);
    for (struct pattern pattern; pattern_next(&rest, &pattern);)
        if ((wanted.access & ~pattern.access) == 0 && bytes_equal(pattern.text, wanted.text))
            return true;
    return false;
}

static bool patterns_are_within(const struct buffer *narrow, const struct buffer *wide) {
    struct bytes rest = buffer_bytes(narrow);
    if (bytes_equal(rest, buffer_bytes(wide))) return true;
    if (narrow->size > COMPARED_PATTERN_BYTES_MAX || wide->size > COMPARED_PATTERN_BYTES_MAX)
        return false;
    for (struct pattern pattern; pattern_next(&rest, &pattern);)
        if (!has_pattern(wide, pattern)) return false;
    return true;
}

static bool commands_are_within(const struct command_rules *narrow,
                                const struct command_rules *wide, const struct rights *rights) {
    if (narrow->allows_all && !wide->allows_all) return false;
    if (wide->allows_all && wide->text.size == 0) return true;
    for (uint16_t number = 1; number < (uint16_t)COMMAND_IDS; number++)
        if (command_set_has(&rights->with_equivalents, number) &&
            command_rules_have(narrow, number) &&
            command_rules_allow_equivalents(narrow, rights, number) &&
            !command_rules_allow_equivalents(wide, rights, number))
            return false;
    if (narrow->has_arguments)
        return bytes_equal(buffer_bytes(&narrow->text), buffer_bytes(&wide->text));
    for (size_t i = 0; i < COUNT_OF(narrow->allowed); i++)
        if ((narrow->allowed[i] & ~wide->allowed[i]) != 0) return false;
    return true;
}

static bool selector_is_within(const struct selector *narrow, const struct selector *wide,
                               const struct rights *rights) {
    for (unsigned db = 0; db < DATABASE_RULES_IDS; db++)
        if (database_rules_allow(&narrow->databases, (uint8_t)db) &&
            !database_rules_allow(&wide->databases, (uint8_t)db))
            return false;
    return commands_are_within(&narrow->commands, &wide->commands, rights) &&
           (wide->all_keys ||
            (!narrow->all_keys && patterns_are_within(&narrow->keys, &wide->keys))) &&
           (wide->all_channels ||
            (!narrow->all_channels && patterns_are_within(&narrow->channels, &wide->channels)));
}

bool user_rules_are_within(const struct user *narrow, const struct user *wide,
                           const struct rights *rights) {
    if ((narrow->flags & USER_ON) == 0) return true;
    if ((wide->flags & USER_ON) == 0 || narrow->selector_count > COMPARED_SELECTORS_MAX ||
        wide->selector_count > COMPARED_SELECTORS_MAX)
        return false;
    for (uint32_t i = 0; i < narrow->selector_count; i++) {
        bool is_within = false;
        for (uint32_t k = 0; !is_within && k < wide->selector_count; k++)
            is_within = selector_is_within(&narrow->selectors[i], &wide->selectors[k], rights);
        if (!is_within) return false;
    }
    return true;
}
