/* old_rights.c: see old_rights.h. */
#include "storages/core/old_logs/old_rights.h"

#include "base/table.h"
#include "storages/core/old_logs/first_levels.h"

static void restore_row(struct command *row, uint32_t level) {
    row->level = (uint8_t)first_level_of_command(row);
    /* The flags of a search command implied its categories. */
    if (row->module == MODULE_SEARCH && level < LEVEL_OF_SEARCH_RIGHTS)
        row->categories = command_has_category(row, "dangerous") ? "search dangerous" : "search";
}

struct rights *old_rights_create(const struct command_registry *registry, uint32_t level) {
    return rights_create_at(registry, level, restore_row);
}

/* A subcommand, such as FT.CURSOR READ, follows its container's number. */
static bool is_search_command(const struct rights *rights, uint16_t number) {
    const struct command_rights *row = &rights->of[number];
    uint16_t id = row->container != 0 ? row->container : number;
    return row->name != NULL && row->counts_as == 0 && id < COMMAND_IDS &&
           command_by_id(rights->registry, id)->module == MODULE_SEARCH;
}

/* Returns whether it has added a rule. A list of rules that is full stays as it is. */
static bool keep_rules(struct command_rules *rules, const struct rights *rights,
                       const struct command_rules *before, const struct rights *old) {
    bool has_added = false;
    for (uint16_t number = 1; number < (uint16_t)RIGHTS_NUMBERS; number++) {
        if (!is_search_command(old, number)) continue;
        const char *name = old->of[number].name;
        bool allows = command_rules_have(before, number);
        if (allows == command_rules_have(rules, rights_find(rights, bytes_of_text(name)))) continue;
        struct buffer rule = {0};
        buffer_append_format(&rule, "%c%s", allows ? '+' : '-', name);
        has_added |= command_rules_add(rules, rights, buffer_bytes(&rule)) == RULE_IS_GOOD;
        buffer_clear(&rule);
    }
    return has_added;
}

void old_rights_keep_search(struct users *users, const struct command_registry *registry,
                            uint32_t level) {
    if (level < LEVEL_OF_SEARCH || level >= LEVEL_OF_SEARCH_RIGHTS) return;
    struct rights *old = old_rights_create(registry, level);
    struct rights *rights = old_rights_create(registry, LEVEL_OF_SEARCH_RIGHTS);
    for (uint32_t i = 0; i < users_count(users); i++) {
        struct account *account = table_at(users->by_name, i);
        struct user before = {0}, user = {0};
        bool has_added = false;
        if (user_load(&before, old, buffer_bytes(&account->text)) &&
            user_load(&user, rights, buffer_bytes(&account->text)))
            for (uint32_t k = 0; k < user.selector_count; k++)
                has_added |= keep_rules(&user.selectors[k].commands, rights,
                                        &before.selectors[k].commands, old);
        if (has_added) {
            account->text.size = 0;
            user_save(&user, &account->text);
            user_clear(&account->rules);
        }
        user_clear(&before);
        user_clear(&user);
    }
    rights_destroy(old);
    rights_destroy(rights);
}
