/* Users: what rules come to, and whom they let do what. Against redis-server's answers in
 * tests/data/users (made by ask-redis there), with all commands that there are. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/glob.h"
#include "base/hash.h"
#include "base/random.h"
#include "src/server/commands/registry.h"
#include "storages/core/acl/acl_check.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/old_logs/old_rights.h"

static struct command_registry *registry;
static struct rights *rights;
static struct user_rules by;

static void begin(void) {
    registry = command_registry_create();
    registry_fill(registry);
    rights = rights_create(registry);
    by = (struct user_rules){.rights = rights};
}

static void end(void) {
    rights_destroy(rights);
    command_registry_destroy(registry);
}

TestSuite(users, .init = begin, .fini = end);

/* --- texts --------------------------------------------------------------------------------------
 */

enum { WORDS_MAX = 400 };

static uint32_t split(const char *text, char separator, struct bytes words[WORDS_MAX]) {
    uint32_t count = 0;
    for (const char *end = text; end != NULL; text = end + 1) {
        end = strchr(text, separator);
        cr_assert_lt(count, WORDS_MAX);
        words[count++] = end == NULL ? bytes_of_text(text) : bytes_of(text, (size_t)(end - text));
    }
    return count;
}

/* A new user by these rules; false after a complaint. */
static bool make(struct user *user, const char *rules, struct buffer *complaint) {
    struct bytes words[WORDS_MAX];
    user_init(user, &by);
    return user_change(user, &by, words, split(rules, ' ', words), complaint);
}

/* What was shown or saved makes the same user. */
static void check_texts(const struct user *user) {
    struct buffer shown = {0}, saved = {0}, again = {0};
    struct user loaded, made;
    user_save(user, &saved);
    cr_assert(user_load(&loaded, rights, buffer_bytes(&saved)), "%.*s", (int)saved.size,
              saved.data);
    user_save(&loaded, &again);
    cr_expect(bytes_equal(buffer_bytes(&saved), buffer_bytes(&again)));
    for (uint32_t i = 0; i < user->selector_count; i++)
        cr_expect(memcmp(user->selectors[i].commands.allowed, loaded.selectors[i].commands.allowed,
                         sizeof(user->selectors[i].commands.allowed)) == 0);
    user_print(user, &shown);
    buffer_append_byte(&shown, '\0');
    again.size = 0;
    cr_assert(make(&made, shown.data, &again), "%s: %.*s", shown.data, (int)again.size, again.data);
    user_print(&made, &again);
    buffer_append_byte(&again, '\0');
    cr_expect_str_eq(shown.data, again.data);
    user_clear(&made);
    user_clear(&loaded);
    buffer_clear(&shown);
    buffer_clear(&saved);
    buffer_clear(&again);
}

/* --- by themselves ------------------------------------------------------------------------------
 */

Test(users, show_their_rules_as_they_were_given) {
    static const struct {
        const char *rules, *shown;
    } cases[] = {
        {"+set +get", "off resetchannels -@all +set +get"},
        {"+get +GET", "off resetchannels -@all +get"},
        {"+@read +@write", "off resetchannels -@all +@read +@write"},
        {"+@read +get", "off resetchannels -@all +@read"},
        {"+get +@read", "off resetchannels -@all +@read"},
        {"+get +set +@read", "off resetchannels -@all +set +@read"},
        {"+get -get", "off resetchannels -@all"},
        {"+@read -get +get", "off resetchannels -@all +@read"},
        {"+@read -get +@string", "off resetchannels -@all +@read +@string"},
        {"+@all -config +config|get", "off resetchannels +@all -config +config|get"},
        {"+@all -config +config|get -config", "off resetchannels +@all -config"},
        {"-@all -get", "off resetchannels -@all"},
        {"+select|0 +select|1 -select", "off resetchannels -@all"},
        {"+select|0 +@connection", "off resetchannels -@all +@connection"},
        {"~a on +get &c ~b", "on ~a ~b resetchannels &c -@all +get"},
        {"+raft|status", "off resetchannels -@all +raft|status"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct buffer shown = {0};
        struct user user;
        cr_assert(make(&user, cases[i].rules, &shown), "%s", cases[i].rules);
        user_print(&user, &shown);
        buffer_append_byte(&shown, '\0');
        cr_expect_str_eq(shown.data, cases[i].shown, "%s: %s", cases[i].rules, shown.data);
        check_texts(&user);
        user_clear(&user);
        buffer_clear(&shown);
    }
}

Test(users, change_by_all_rules_or_none) {
    struct buffer before = {0}, after = {0}, complaint = {0};
    struct user user;
    cr_assert(make(&user, "on ~a +get (~b +set)", &complaint));
    user_print(&user, &before);
    const struct bytes rules[] = {BYTES("~c"), BYTES("clearselectors"), BYTES("+nosuch")};
    cr_expect(!user_change(&user, &by, rules, COUNT_OF(rules), &complaint));
    user_print(&user, &after);
    cr_expect(bytes_equal(buffer_bytes(&before), buffer_bytes(&after)));
    user_clear(&user);
    buffer_clear(&before);
    buffer_clear(&after);
    buffer_clear(&complaint);
}

Test(users, log_in_by_any_of_their_passwords) {
    char one[PASSWORD_SIZE + 1], two[PASSWORD_SIZE + 1], rules[200];
    memset(one, '1', PASSWORD_SIZE);
    memset(two, 'a', PASSWORD_SIZE);
    one[PASSWORD_SIZE] = two[PASSWORD_SIZE] = 0;
    static const struct {
        const char *rules;
        bool accepts_one, accepts_two;
    } cases[] = {
        {"on #%s", true, false},
        {"on #%s #%s", true, true},
        {"#%s", false, false},
        {"on #%s nopass", true, true},
        {"on", false, false},
        {"nopass", false, false},
        {"on #%s #%s resetpass", false, false},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct user user;
        struct buffer complaint = {0};
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
        snprintf(rules, sizeof(rules), cases[i].rules, one, two);
#pragma GCC diagnostic pop
        cr_assert(make(&user, rules, &complaint));
        cr_expect_eq(user_accepts(&user, bytes_of_text(one)), cases[i].accepts_one, "%s", rules);
        cr_expect_eq(user_accepts(&user, bytes_of_text(two)), cases[i].accepts_two, "%s", rules);
        user_clear(&user);
    }
}

/* However many there are: an ACL file holds up every node that applies it. */
Test(users, read_each_rule_on_commands_once) {
    static const struct {
        const char *first, *sign;
    } cases[] = {{"-@all", "+"}, {"+@all", "-"}, {"+@dangerous", "-"}, {"+select|0", "+"}};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct user user;
        struct buffer rule = {0};
        bool is_unknown;
        uint32_t count = 1;
        user_init(&user, &by);
        cr_assert_null(user_add_rule(&user, &by, bytes_of_text(cases[i].first), &is_unknown));
        for (uint32_t at = 0; at < command_registry_count(registry); at++, count++) {
            rule.size = 0;
            buffer_append_format(&rule, "%s%s", cases[i].sign,
                                 command_registry_at(registry, at)->name);
            cr_assert_null(user_add_rule(&user, &by, buffer_bytes(&rule), &is_unknown));
        }
        cr_expect_gt(count, 200);
        cr_expect_eq(user.selectors[0].commands.texts_read, count, "%s", cases[i].first);
        user_clear(&user);
        buffer_clear(&rule);
    }
}

#define ONE "#1111111111111111111111111111111111111111111111111111111111111111"
#define TWO "#2222222222222222222222222222222222222222222222222222222222222222"
#define REMOVE_ONE "!1111111111111111111111111111111111111111111111111111111111111111"

#define TELL_ONE "<1111111111111111111111111111111111111111111111111111111111111111"

/* "default", where each node has a password of its own, or none. */
Test(users, keep_their_nodes_own_password_until_somebody_says_otherwise) {
    static const struct {
        const char *rules, *own, *login;
    } cases[] = {
        {"", "", "on nopass"},
        {"", ONE, "on " ONE},
        {"-debug", ONE, "on " ONE},
        {"off", ONE, "off " ONE},
        {TWO, ONE, "on " TWO " " ONE},
        {TWO, TWO, "on " TWO},
        {TWO, "", "on " TWO},
        {"nopass", ONE, "on nopass"},
        {"resetpass", ONE, "on"},
        {"resetpass " TWO, ONE, "on " TWO},
        {"reset", ONE, "off sanitize-payload"},
        {TELL_ONE, ONE, "on " ONE},
        {TELL_ONE " " TWO " " REMOVE_ONE, ONE, "on " TWO},
        {TELL_ONE " " REMOVE_ONE, ONE, "on"},
        {"nopass " TELL_ONE, ONE, "on nopass"},
        {"resetpass " TELL_ONE, ONE, "on"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct bytes words[WORDS_MAX];
        struct buffer saved = {0}, shown = {0}, complaint = {0};
        struct user told, user;
        user_init_default(&told, &by);
        uint32_t count = split(cases[i].rules, ' ', words);
        cr_assert(user_change(&told, &by, words, count, &complaint), "%s", cases[i].rules);
        user_save(&told, &saved);
        cr_assert(user_load(&user, rights, buffer_bytes(&saved)), "%s", cases[i].rules);
        const char *own = cases[i].own;
        user_settle_own(&user, bytes_of_text(own[0] == '#' ? own + 1 : own));
        user_print(&user, &shown);
        struct bytes login = bytes_of_text(cases[i].login);
        cr_expect(bytes_equal(bytes_slice(buffer_bytes(&shown), 0, login.size), login) &&
                      strchr("~r", shown.data[login.size + 1]) != NULL,
                  "%s: %.*s", cases[i].rules, (int)shown.size, shown.data);
        user_clear(&told);
        user_clear(&user);
        buffer_clear(&saved);
        buffer_clear(&shown);
    }
}

/* As Redis has it, also where a node has a password of its own. */
Test(users, lose_only_passwords_that_they_have) {
    static const char *const cases[] = {"!own",
                                        "!",
                                        "<own",
                                        REMOVE_ONE,
                                        "resetpass " REMOVE_ONE,
                                        "resetpass " TELL_ONE " " REMOVE_ONE};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct bytes words[WORDS_MAX];
        struct buffer complaint = {0}, before = {0}, saved = {0};
        struct user user;
        user_init_default(&user, &by);
        user_save(&user, &before);
        uint32_t count = split(cases[i], ' ', words);
        cr_expect(!user_change(&user, &by, words, count, &complaint), "%s", cases[i]);
        user_save(&user, &saved);
        cr_expect(bytes_equal(buffer_bytes(&saved), buffer_bytes(&before)), "%s", cases[i]);
        user_clear(&user);
        buffer_clear(&complaint);
        buffer_clear(&before);
        buffer_clear(&saved);
    }
}

/* What rules in a log mean rests on this: what a released level knew of its commands stays. */
Test(users, mean_the_same_for_ever) {
    uint64_t chain = 0;
    struct rights *released = old_rights_create(registry, LEVEL_OF_USERS);
    for (uint32_t i = 1; i < RIGHTS_NUMBERS; i++) {
        struct command_rights *row = &released->of[i];
        if (row->name == NULL) continue;
        const uint64_t facts[] = {hash_bytes(bytes_of_text(row->name), 0),
                                  row->categories,
                                  row->first_key,
                                  row->other_keys,
                                  row->searched_keys,
                                  row->key_varies,
                                  row->is_open,
                                  row->channels};
        /* Foreign commands have numbers by their place in a list: so the order does not count. */
        chain += hash_bytes(bytes_of(facts, sizeof(facts)), 0);
    }
    cr_expect_eq(chain, UINT64_C(0x2d9fba27777db843),
                 "commands of this level mean something else: %llx", (unsigned long long)chain);
    rights_destroy(released);
}

Test(users, name_what_only_newer_servers_have_from_level_9_on) {
    static const char *const cases[] = {
        "+arget",       "+@all -@array",        "+@json",
        "+@all -vadd",  "+@all -hotkeys|get",   "+cluster|slot-stats",
        "+clusterscan", "+client|import-source"};
    struct rights *of_parity = old_rights_create(registry, LEVEL_OF_PARITY);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        for (uint32_t level = LEVEL_OF_PARITY; level <= LEVEL_OF_REDIS_8; level++) {
            struct buffer complaint = {0};
            struct user user;
            by.rights = level == LEVEL_OF_PARITY ? of_parity : rights;
            cr_expect_eq(make(&user, cases[i], &complaint), level == LEVEL_OF_REDIS_8,
                         "%s at level %u", cases[i], level);
            user_clear(&user);
            buffer_clear(&complaint);
        }
    }
    rights_destroy(of_parity);
}

/* --- against Redis ------------------------------------------------------------------------------
 */

static FILE *open_data(const char *name) {
    char path[4096];
    const char *directory = getenv("TEST_DATA");
    snprintf(path, sizeof(path), "%s/users/%s", directory == NULL ? "tests/data" : directory, name);
    FILE *file = fopen(path, "r");
    cr_assert_not_null(file, "%s", path);
    return file;
}

/* False at the end. */
static bool next_line(FILE *file, char **line, size_t *room) {
    ssize_t size = getline(line, room, file);
    if (size <= 0) return false;
    (*line)[size - 1] = 0;
    return true;
}

/* To Redis 7.0, whose commands are those of LEVEL_OF_PARITY. */
static bool is_known_to_redis(const char *name) {
    struct rights *of_parity = old_rights_create(registry, LEVEL_OF_PARITY);
    bool is_known = rights_find(of_parity, bytes_of_text(name)) != 0;
    rights_destroy(of_parity);
    return is_known && strncmp(name, "raft", 4) != 0 && strcmp(name, "client|setinfo") != 0;
}

/* Redis finds its own words for the commands of a user: they have to mean the same. */
static void expect_same(const char *rules, const struct user *user, const char *answer) {
    struct buffer complaint = {0};
    struct user wanted;
    cr_assert(make(&wanted, answer, &complaint), "%s: %.*s", answer, (int)complaint.size,
              complaint.data);
    cr_expect_eq(user->flags, wanted.flags, "%s", rules);
    cr_expect(bytes_equal(buffer_bytes(&user->passwords), buffer_bytes(&wanted.passwords)), "%s",
              rules);
    cr_assert_eq(user->selector_count, wanted.selector_count, "%s", rules);
    for (uint32_t i = 0; i < user->selector_count; i++) {
        struct selector *one = &user->selectors[i], *other = &wanted.selectors[i];
        struct buffer keys = {0}, other_keys = {0};
        selector_print_keys(one, &keys);
        selector_print_keys(other, &other_keys);
        selector_print_channels(one, &keys);
        selector_print_channels(other, &other_keys);
        cr_expect(bytes_equal(buffer_bytes(&keys), buffer_bytes(&other_keys)), "%s", rules);
        const char *differs = NULL;
        for (uint32_t n = 0; n < RIGHTS_NUMBERS; n++)
            if (command_rules_have(&one->commands, (uint16_t)n) !=
                    command_rules_have(&other->commands, (uint16_t)n) &&
                is_known_to_redis(rights->of[n].name))
                differs = rights->of[n].name;
        cr_expect_null(differs, "%s: %s", rules, differs);
        buffer_clear(&keys);
        buffer_clear(&other_keys);
    }
    user_clear(&wanted);
    buffer_clear(&complaint);
}

Test(users, rules_mean_what_they_mean_in_redis) {
    FILE *file = open_data("rules.txt");
    char *line = NULL;
    size_t room = 0;
    while (next_line(file, &line, &room)) {
        struct buffer complaint = {0};
        struct user user;
        char *answer = strchr(line, '\t');
        cr_assert_not_null(answer);
        *answer++ = 0;
        if (make(&user, line, &complaint)) {
            cr_expect_neq(answer[0], '-', "%s: %s", line, answer);
            if (answer[0] != '-') expect_same(line, &user, answer);
            check_texts(&user);
        } else {
            buffer_append_byte(&complaint, '\0');
            cr_expect_str_eq(complaint.data, answer + 1, "%s: %s", line, complaint.data);
        }
        user_clear(&user);
        buffer_clear(&complaint);
    }
    free(line);
    fclose(file);
}

/* As ask-redis writes it down. */
static void print_verdict(enum acl_verdict verdict, struct bytes argument, struct buffer *out) {
    static const char marks[] = {[VERDICT_ALLOWED] = '+',
                                 [VERDICT_NO_DATABASE] = 'd',
                                 [VERDICT_NO_COMMAND] = 'c',
                                 [VERDICT_NO_KEY] = 'k',
                                 [VERDICT_NO_CHANNEL] = 'h'};
    buffer_append_byte(out, marks[verdict]);
    if (verdict >= VERDICT_NO_KEY) buffer_append_bytes(out, argument);
}

static void expect_verdict(const struct user *user, const char *rules, const char *command,
                           struct bytes wanted) {
    struct bytes args[WORDS_MAX];
    struct buffer found = {0};
    uint32_t at = 0, count = split(command, ' ', args);
    struct acl_request judged = {
        .command = command_lookup(registry, args, count), .args = args, .count = count};
    cr_assert_not_null(judged.command, "%s", command);
    enum acl_verdict verdict = acl_check(user, rights, &judged, &at);
    print_verdict(verdict, args[at], &found);
    cr_expect(bytes_equal(buffer_bytes(&found), wanted), "%s: %s: %.*s, in Redis %.*s", rules,
              command, (int)found.size, found.data, (int)wanted.size, wanted.data);
    buffer_clear(&found);
}

/* Most are told apart by their first 8 bytes. */
Test(users, patterns_match_whatever_the_size) {
    static const char *const patterns[] = {
        "",         "a",         "a*",         "abc",       "abc*",      "abcdefg",   "abcdefgh",
        "abcdefg*", "abcdefgh*", "abcdefghi*", "abcdefghi", "abcdefg?",  "abcdefgh?", "ab[c]*",
        "abc\\*",   "?bc",       "*h",         "abcdXfgh*", "abcdefghX", "abcdefgh*i"};
    static const char *const keys[] = {
        "",          "a",         "ab",       "abc",       "abc*",       "abcdefg", "abcdefgh",
        "abcdefghi", "abcdXfghi", "Abcdefgh", "abcdefghX", "abcdefghii", "xbc"};
    for (size_t i = 0; i < COUNT_OF(patterns); i++) {
        struct bytes rules[] = {BYTES("+get"), BYTES("~other:*"), BYTES(""), BYTES("%W~abc*")};
        struct buffer pattern = {0}, complaint = {0};
        struct user user;
        buffer_append_format(&pattern, "%%R~%s", patterns[i]);
        rules[2] = buffer_bytes(&pattern);
        user_init(&user, &by);
        cr_assert(user_change(&user, &by, rules, COUNT_OF(rules), &complaint));
        for (size_t k = 0; k < COUNT_OF(keys); k++) {
            struct bytes args[] = {BYTES("get"), bytes_of_text(keys[k])};
            struct acl_request judged = {
                .command = command_lookup(registry, args, 2), .args = args, .count = 2};
            bool matches = glob_match(bytes_of_text(patterns[i]), args[1], false);
            cr_expect_eq(acl_check(&user, rights, &judged, NULL),
                         matches ? VERDICT_ALLOWED : VERDICT_NO_KEY, "%s: %s", patterns[i],
                         keys[k]);
        }
        user_clear(&user);
        buffer_clear(&pattern);
    }
}

Test(users, may_do_what_they_may_do_in_redis) {
    FILE *file = open_data("verdicts.txt");
    char *line = NULL, *commands[WORDS_MAX] = {0};
    size_t room = 0;
    uint32_t count = 0;
    while (next_line(file, &line, &room) && line[0] != 0)
        commands[count++] = strdup(line);
    while (next_line(file, &line, &room)) {
        struct bytes verdicts[WORDS_MAX];
        struct buffer complaint = {0};
        struct user user;
        char *answers = strchr(line, '\t');
        *answers++ = 0;
        cr_assert(make(&user, line, &complaint), "%s", line);
        cr_assert_eq(split(answers, ' ', verdicts), count);
        for (uint32_t i = 0; i < count; i++)
            expect_verdict(&user, line, commands[i], verdicts[i]);
        user_clear(&user);
    }
    for (uint32_t i = 0; i < count; i++)
        free(commands[i]);
    free(line);
    fclose(file);
}

/* --- by chance ----------------------------------------------------------------------------------
 */

static const char *chance_rule(struct random *random, char room[64]) {
    static const char *const rules[] = {
        "on",       "off",       "nopass",        "~*",           "~a",       "~a*",
        "%R~a",     "%W~b",      "%R~*",          "%RW~b*",       "~[ab]",    "~(",
        "&a",       "&*",        "&a*",           "resetkeys",    "+@all",    "-@all",
        "+@read",   "-@write",   "resetchannels", "+select|0",    "+@pubsub", "-@dangerous",
        "(~b +set", "(+@all ~a", "(%R~a +@read",  "(&b +publish", "reset",    "clearselectors",
    };
    const char *rule = rules[random_below(random, COUNT_OF(rules))];
    uint32_t row = (uint32_t)random_below(random, command_registry_count(registry));
    if (random_below(random, 2) == 0)
        snprintf(room, 64, "%c%s", "+-"[random_below(random, 2)],
                 command_registry_at(registry, row) -> name);
    else
        snprintf(room, 64, "%s%s", rule, rule[0] == '(' ? ")" : "");
    return room;
}

/* Rules that are refused change nothing. */
static void make_by_chance(struct random *random, struct user *user) {
    if (random_below(random, 3) == 0)
        user_init_default(user, &by);
    else
        user_init(user, &by);
    for (uint64_t count = random_below(random, 12); count > 0; count--) {
        char room[64];
        struct bytes rule = bytes_of_text(chance_rule(random, room));
        struct buffer complaint = {0};
        bool is_good = user_change(user, &by, &rule, 1, &complaint);
        cr_assert_eq(is_good, complaint.size == 0);
        buffer_clear(&complaint);
    }
}

static void expect_equal_verdicts(const struct user *user, const struct user *other,
                                  char *const *commands, uint32_t count, const char *text) {
    for (uint32_t i = 0; i < count; i++) {
        struct bytes args[WORDS_MAX];
        uint32_t words = split(commands[i], ' ', args), at = 0, other_at = 0;
        struct acl_request judged = {
            .command = command_lookup(registry, args, words), .args = args, .count = words};
        enum acl_verdict verdict = acl_check(user, rights, &judged, &at);
        cr_assert_eq(acl_check(other, rights, &judged, &other_at), verdict, "%s: %s", text,
                     commands[i]);
        cr_assert_eq(other_at, at, "%s: %s", text, commands[i]);
    }
}

/* What was saved, and what ACL LIST shows, allow the same. (But for "%RW~*", a pattern that Redis
 * shows as "~*": behind that it takes no other.) */
Test(users, may_do_the_same_when_they_come_from_a_text) {
    FILE *file = open_data("verdicts.txt");
    char *line = NULL, *commands[WORDS_MAX] = {0};
    size_t room = 0;
    uint32_t count = 0;
    struct random random;
    random_init(&random, 7);
    while (next_line(file, &line, &room) && line[0] != 0)
        commands[count++] = strdup(line);
    for (int i = 0; i < 1000; i++) {
        struct buffer saved = {0}, shown = {0}, complaint = {0};
        struct user user, loaded, made;
        make_by_chance(&random, &user);
        user_save(&user, &saved);
        user_print(&user, &shown);
        buffer_append_byte(&shown, '\0');
        cr_assert(user_load(&loaded, rights, buffer_bytes(&saved)), "%s", shown.data);
        cr_assert(make(&made, shown.data, &complaint), "%s: %.*s", shown.data, (int)complaint.size,
                  complaint.data);
        expect_equal_verdicts(&user, &loaded, commands, count, shown.data);
        expect_equal_verdicts(&user, &made, commands, count, shown.data);
        user_clear(&user);
        user_clear(&loaded);
        user_clear(&made);
        buffer_clear(&saved);
        buffer_clear(&shown);
        buffer_clear(&complaint);
    }
    for (uint32_t i = 0; i < count; i++)
        free(commands[i]);
    free(line);
    fclose(file);
}

static enum acl_verdict verdict_at_level(uint32_t level, const char *rules, const char *command) {
    struct rights *of_level = old_rights_create(registry, level);
    struct bytes args[WORDS_MAX];
    struct buffer complaint = {0};
    struct user user;
    cr_assert(make(&user, rules, &complaint));
    uint32_t count = split(command, ' ', args);
    struct acl_request judged = {
        .command = command_lookup(registry, args, count), .args = args, .count = count};
    enum acl_verdict verdict = acl_check(&user, of_level, &judged, NULL);
    user_clear(&user);
    rights_destroy(of_level);
    return verdict;
}

Test(users, need_the_permissions_for_what_a_command_causes) {
    static const struct {
        const char *rules, *command;
        bool is_allowed;
    } cases[] = {
        {"+@all -replicaof -failover -shutdown", "raft remove 2", false},
        {"+@all -replicaof -failover -shutdown", "raft leave", false},
        {"+@all -replicaof -failover -shutdown", "raft transfer", false},
        {"+@all -replicaof -failover -shutdown", "raft add a:1", false},
        {"+@all -replicaof -failover -shutdown", "raft promote 2", false},
        {"+@all -replicaof -failover -shutdown", "raft status", true},
        {"+@all -shutdown", "raft leave", false},
        {"+@all -shutdown", "raft transfer", true},
        {"+@all -failover", "raft remove 2", true},
        {"+@all -debug", "raft crash", false},
        {"+@admin", "raft remove 2", true},
        {"+raft", "raft remove 2", true},
        {"+raft|transfer", "raft transfer", true},
        {"+@all -failover +raft", "raft transfer", true},
        {"+@all +raft -failover", "raft transfer", true},
        {"+@all -raft +raft -failover", "raft transfer", true},
        {"+@all -failover -shutdown +raft|transfer", "raft leave", false},
        {"+@all -failover +raft -raft|transfer", "raft transfer", false},
        {"+raft -@admin", "raft transfer", false},
        {"+raft +@all -failover", "raft transfer", false},
        {"+@all -@write ~*", "raft feed create f match * maxlen 1", false},
        {"+@all -@write ~*", "raft feed drop create", true},
        {"+raft|feed +xadd ~*", "raft feed create f match * maxlen 1", true},
        {"+@all -@write ~*", "cluster drain id evict", false},
        {"+@all -@write ~*", "cluster drain id", true},
        {"+@all -@write ~*", "cluster migrateslots slotsrange 1 2 node id EVICT", false},
        {"+@all -@write ~*", "cluster claimslots discard 1 2", false},
        {"+@all -@write ~*", "cluster claimslots first 1 2", true},
        {"+@all ~a*", "cluster claimslots discard 1 2", false},
        {"+cluster +unlink %W~*", "cluster claimslots discard 1 2", true},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct user user;
        struct buffer complaint = {0};
        cr_assert(make(&user, cases[i].rules, &complaint), "%s", cases[i].rules);
        check_texts(&user);
        expect_verdict(&user, cases[i].rules, cases[i].command,
                       cases[i].is_allowed ? BYTES("+") : BYTES("c"));
        user_clear(&user);
    }
    cr_expect_eq(verdict_at_level(LEVEL_OF_IMPLIED_RIGHTS - 1, "+@all -debug", "raft crash"),
                 VERDICT_ALLOWED);
}

Test(users, keep_a_rule_for_raft_that_had_no_effect_at_an_older_level) {
    struct user user;
    cr_assert(user_load(&user, rights, BYTES("on +@all -failover =-failover =+raft ")));
    expect_verdict(&user, "+raft", "raft transfer", BYTES("+"));
    check_texts(&user);
    user_clear(&user);
}

Test(users, a_comparison_needs_read_permission) {
    static const char *const comparing[] = {"set k v ifeq a", "set k v ex 1 IFDNE a",
                                            "delex k ifne a", "delifeq k a",
                                            "hsetex k fifeq f a fields 1 f b"};
    static const char *const writing[] = {"set k ifeq", "delex k", "msetex 2 k value k other",
                                          "hsetex k fnx fields 1 f a"};
    for (size_t i = 0; i < COUNT_OF(comparing); i++) {
        cr_expect_eq(verdict_at_level(LEVEL_NEWEST, "+@all %W~k", comparing[i]), VERDICT_NO_KEY);
        cr_expect_eq(verdict_at_level(LEVEL_NEWEST, "+@all %R~k", comparing[i]), VERDICT_NO_KEY);
        cr_expect_eq(verdict_at_level(LEVEL_NEWEST, "+@all ~k", comparing[i]), VERDICT_ALLOWED);
    }
    for (size_t i = 0; i < COUNT_OF(writing); i++)
        cr_expect_eq(verdict_at_level(LEVEL_NEWEST, "+@all %W~k", writing[i]), VERDICT_ALLOWED);
    cr_expect_eq(verdict_at_level(LEVEL_NEWEST, "+@all ~k", "msetex 2 k v other v"),
                 VERDICT_NO_KEY);
    /* Older nodes allow the command, which then fails with a syntax error. */
    cr_expect_eq(verdict_at_level(LEVEL_OF_PARITY, "+@all %W~k", comparing[0]), VERDICT_ALLOWED);
}
