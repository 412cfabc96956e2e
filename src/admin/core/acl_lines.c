/* acl_lines.c: see acl_lines.h. */
#include "src/admin/core/acl_lines.h"

#include "src/admin/core/text.h"

struct bytes acl_take_name(struct bytes *line) {
    struct bytes name = {0};
    if (text_skip(line, "user ")) text_split(line, ' ', &name);
    return name;
}

static bool begins_with(struct bytes word, const char *characters) {
    return word.size > 0 && memchr(characters, word.data[0], strlen(characters)) != NULL;
}

/* A pattern may end with a parenthesis too, but a selector ends with a rule for commands. */
bool acl_next_rule(struct bytes *rules, struct bytes *rule) {
    if (!text_split(rules, ' ', rule)) return false;
    if (!begins_with(*rule, "(")) return true;
    for (struct bytes word = bytes_slice(*rule, 1, SIZE_MAX);
         !(begins_with(word, "+-") && word.data[word.size - 1] == ')') &&
         text_split(rules, ' ', &word);)
        rule->size += 1 + word.size;
    return true;
}

/* A denial moves the closing parenthesis of a selector to another word. */
static struct bytes without_parenthesis(struct bytes word) {
    return bytes_slice(word, 0,
                       word.size - (begins_with(word, "+-") && word.data[word.size - 1] == ')'));
}

static bool has_word(struct bytes rules, struct bytes wanted) {
    for (struct bytes word; text_split(&rules, ' ', &word);)
        if (bytes_equal(without_parenthesis(word), without_parenthesis(wanted))) return true;
    return false;
}

static bool has(struct bytes rules, const char *word) {
    return has_word(rules, bytes_of_text(word));
}

bool acl_find_rules(struct bytes list, struct bytes name, struct bytes *rules) {
    while (text_split(&list, '\n', rules))
        if (bytes_equal(acl_take_name(rules), name)) return true;
    return false;
}

static bool is_passwordless(struct bytes rules) {
    return has(rules, "on") && has(rules, "nopass");
}

bool acl_is_open(struct bytes list) {
    struct bytes rules;
    return acl_find_rules(list, BYTES("default"), &rules) && is_passwordless(rules) &&
           text_contains(rules, " ~* &* +@all") && !text_contains(rules, " -");
}

static bool serves_replication(struct bytes rules) {
    return !text_contains(rules, "~") && !has(rules, "+@all") &&
           (has(rules, "+psync") || has(rules, "+slaveof") || has(rules, "+replicaof"));
}

static bool accepts_logins(struct bytes ours, struct bytes theirs) {
    if (!has(theirs, "on") || is_passwordless(ours)) return true;
    for (struct bytes word; text_split(&theirs, ' ', &word);)
        if ((begins_with(word, "#") || text_is(word, "nopass")) &&
            !(has(ours, "on") && has_word(ours, word)))
            return false;
    return true;
}

static bool has_all_words(struct bytes rules, struct bytes wanted, struct bytes optional) {
    const char *by_version = "sanitize-payload skip-sanitize-payload resetchannels alldbs";
    for (struct bytes word; text_split(&wanted, ' ', &word);)
        if (!has_word(rules, word) && !has_word(optional, word) &&
            !has_word(bytes_of_text(by_version), word))
            return false;
    return true;
}

enum acl_match acl_compare(struct bytes line, struct bytes list, struct bytes denials) {
    struct bytes name = acl_take_name(&line), ours;
    if (!acl_find_rules(list, name, &ours)) {
        if (serves_replication(line)) return ACL_REPLICATION;
        return is_passwordless(line) && !acl_is_open(list) ? ACL_PASSWORDLESS : ACL_MISSING;
    }
    if (!accepts_logins(ours, line)) return ACL_OTHER_LOGIN;
    return has_all_words(ours, line, BYTES("")) && has_all_words(line, ours, denials)
               ? ACL_SAME
               : ACL_OTHER_RULES;
}

/* An unknown category could include commands that Hamok has. */
bool acl_may_omit(struct bytes rule, struct bytes error) {
    struct bytes named;
    return text_skip(&error, "ERR Error in ACL SETUSER modifier '") &&
           text_split(&error, '\'', &named) && bytes_equal(named, rule) &&
           text_skip(&error, ": Unknown command") && begins_with(rule, "+-") &&
           !text_skip(&rule, "-@");
}
