/* Users as replicated state: made, changed and deleted by entries of the log, and the same in
 * files. What their rules mean: test_users.c. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "storages/core/acl/user_change.h"
#include "storages/core/acl/users.h"
#include "tests/unit/fixtures/storages_fixture.h"

#define DIGEST "#1111111111111111111111111111111111111111111111111111111111111111"

Test(accounts, are_made_and_changed) {
    static const struct fixture_case cases[] = {
        {"%level 5", NULL},
        {"RAFT USER alice resetchannels on ~a +get", "+OK"},
        {"RAFT USER alice resetchannels +set", "+OK"},
        {"RAFT USER bob allchannels", "+OK"},
        {"RAFT USER default resetchannels resetpass", "+OK"},
        {"RAFT USER carol maybe on", "-ERR syntax error"},
        {"RAFT USER carol resetchannels on +nosuch",
         "-ERR Error in ACL SETUSER modifier '+nosuch': Unknown command or category name in ACL"},
        {"RAFT USER \"a b\" resetchannels",
         "-ERR Usernames can't contain spaces or null characters"},
    };
    RUN_CASES(cases);
}

/* What stands in the log for CONFIG SET says nothing else. */
Test(accounts, get_one_password_by_settings) {
    static const struct fixture_case cases[] = {
        {"%level 5", NULL},
        {"RAFT PASSWORD default allchannels resetpass nopass", "+OK"},
        {"RAFT PASSWORD default allchannels resetpass " DIGEST, "+OK"},
        {"RAFT PASSWORD default allchannels resetpass #1",
         "-ERR Error in ACL SETUSER modifier '#1': The password hash must be exactly 64 characters "
         "and contain only lowercase hexadecimal characters"},
        {"RAFT PASSWORD tuner allchannels resetpass nopass", "-ERR syntax error"},
        {"RAFT PASSWORD default allchannels ~* nopass", "-ERR syntax error"},
        {"RAFT PASSWORD default allchannels resetpass +@all", "-ERR syntax error"},
        {"RAFT PASSWORD default allchannels resetpass \"\"", "-ERR syntax error"},
        {"RAFT PASSWORD default allchannels:acl resetpass nopass", "-ERR syntax error"},
        {"RAFT PASSWORD default maybe resetpass nopass", "-ERR syntax error"},
        {"RAFT PASSWORD default allchannels resetpass nopass +@all",
         "-ERR wrong number of arguments for 'raft|password' command"},
    };
    RUN_CASES(cases);
}

static bool is_open_after(uint32_t level, const char *const *lines) {
    struct fixture *fixture = fixture_create();
    char raise[16];
    snprintf(raise, sizeof(raise), "%%level %u", level);
    (void)fixture_run(fixture, raise);
    for (; *lines != NULL; lines++)
        cr_expect_eq(fixture_run(fixture, *lines)[0], '+', "%s", *lines);
    cr_expect_str_eq(fixture_run(fixture, "RAFT PASSWORD default allchannels resetpass nopass"),
                     "+OK");
    const struct user *user =
        storages_user(fixture_storages(fixture), fixture_registry(fixture), USER_DEFAULT);
    bool is_open = (user->flags & USER_NEEDS_NO_PASSWORD) != 0;
    fixture_destroy(fixture);
    return is_open;
}

#define BY_ACL "RAFT USER default allchannels " DIGEST
#define BY_CONFIG "RAFT PASSWORD default allchannels resetpass " DIGEST

Test(accounts, keep_passwords_of_acl_if_requirepass_is_empty) {
    static const struct {
        const char *lines[4];
        uint32_t level;
        bool opens;
    } cases[] = {
        {{BY_ACL}, 22, true},
        {{BY_ACL, "%level 23"}, 22, true},
        {{BY_CONFIG, "%level 23", BY_ACL}, 22, true},
        {{BY_ACL}, 23, false},
        {{BY_ACL, "RAFT USERS all allchannels \"default on " DIGEST " +@all\""}, 23, false},
        {{BY_ACL, BY_CONFIG}, 23, true},
        {{BY_CONFIG, "RAFT USER default allchannels reset on +@all"}, 23, true},
        {{BY_CONFIG, "RAFT USER default allchannels:acl " DIGEST}, 23, false},
        {{BY_ACL, "RAFT USER default allchannels:requirepass " DIGEST}, 23, true},
        {{"RAFT USERS first allchannels:requirepass \"default on " DIGEST " +@all\""}, 23, true},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        cr_expect_eq(is_open_after(cases[i].level, cases[i].lines), cases[i].opens, "case %zu", i);
}

Test(accounts, a_kill_needs_a_valid_time) {
    static const struct fixture_case cases[] = {
        {"%level 23", NULL},
        {"RAFT KILL default 1 1", "+OK"},
        {"RAFT KILL absent 1 1", "+OK"},
        {"RAFT KILL default 1152921504606846976 1", "+OK"},
        {"RAFT KILL default 0 -1", "+OK"},
        {"RAFT KILL default 9223372036854775807 1", "-ERR value is not an integer or out of range"},
        {"RAFT KILL default -1 1", "-ERR value is not an integer or out of range"},
    };
    RUN_CASES(cases);
}

/* One entry for all of them: who stays keeps its number. */
Test(accounts, are_replaced_all_at_once) {
    static const struct fixture_case cases[] = {
        {"%level 5", NULL},
        {"RAFT USERS last resetchannels a", "-ERR syntax error"},
        {"RAFT USERS all maybe a", "-ERR syntax error"},
        {"RAFT USERS first resetchannels \"a on +get\" \"b on (+get ~a) +set\"", "+OK"},
        {"RAFT USERS first resetchannels \"c on\"", "+OK"}, /* too late */
        {"RAFT USERS all resetchannels \"c on\" \"a on +nosuch\"",
         "-ERR Error in applying operation '+nosuch': Unknown command or category name in ACL"},
        {"RAFT USERS all resetchannels \"c on\" \"a secret\"", "-ERR Syntax error"},
    };
    RUN_CASES(cases);
}

static struct storages *begin(struct fixture *fixture) {
    (void)fixture_run(fixture, "%level 5");
    return fixture_storages(fixture);
}

static enum acl_verdict judge(struct fixture *fixture, uint32_t number, const char *name,
                              const char *key) {
    struct bytes args[] = {bytes_of_text(name), bytes_of_text(key)};
    struct acl_request judged = {
        .command = command_lookup(fixture_registry(fixture), args, 2), .args = args, .count = 2};
    return storages_judge(fixture_storages(fixture), fixture_registry(fixture), number, &judged,
                          NULL);
}

static uint32_t number_of(struct fixture *fixture, const char *name) {
    const struct account *account =
        storages_find_user(fixture_storages(fixture), bytes_of_text(name));
    cr_assert_not_null(account, "%s", name);
    return account->number;
}

Test(accounts, bind_from_the_entry_that_changes_them) {
    struct fixture *fixture = fixture_create();
    (void)begin(fixture);
    cr_expect_eq(judge(fixture, USER_DEFAULT, "get", "b"), VERDICT_ALLOWED);
    cr_expect_eq(judge(fixture, 1, "get", "a"), VERDICT_NO_COMMAND); /* there is no such user */
    (void)fixture_run(fixture, "RAFT USER alice resetchannels on ~a +get");
    uint32_t alice = number_of(fixture, "alice");
    cr_expect_eq(judge(fixture, alice, "get", "a"), VERDICT_ALLOWED);
    cr_expect_eq(judge(fixture, alice, "get", "b"), VERDICT_NO_KEY);
    cr_expect_eq(judge(fixture, alice, "del", "a"), VERDICT_NO_COMMAND);
    (void)fixture_run(fixture, "RAFT USER alice resetchannels resetkeys ~b");
    cr_expect_eq(judge(fixture, alice, "get", "a"), VERDICT_NO_KEY);
    cr_expect_eq(judge(fixture, alice, "get", "b"), VERDICT_ALLOWED);
    (void)fixture_run(fixture, "RAFT USER default resetchannels -get");
    cr_expect_eq(judge(fixture, USER_DEFAULT, "get", "b"), VERDICT_NO_COMMAND);
    cr_expect_eq(judge(fixture, USER_DEFAULT, "del", "b"), VERDICT_ALLOWED);
    cr_expect_eq(judge(fixture, USER_OPERATOR, "get", "b"), VERDICT_ALLOWED);
    fixture_destroy(fixture);
}

Test(accounts, get_database_rules_from_level_9_on) {
    static const struct fixture_case cases[] = {
        {"%level 8", NULL},
        {"RAFT USER a resetchannels db=1",
         "-ERR Error in ACL SETUSER modifier 'db=1': Syntax error"},
        {"RAFT USER a resetchannels (alldbs)",
         "-ERR Error in ACL SETUSER modifier '(alldbs)': Syntax error"},
        {"RAFT USERS all resetchannels \"a resetdbs\"", "-ERR Syntax error"},
        {"%level 9", NULL},
        {"RAFT USER a resetchannels db=1 (alldbs)", "+OK"},
        {"RAFT USERS all resetchannels \"a resetdbs\"", "+OK"},
    };
    RUN_CASES(cases);
}

/* The text is replicated state, and enters the digest. */
Test(accounts, store_database_rules_only_if_they_restrict) {
    static const struct {
        const char *rules, *text;
    } cases[] = {
        {"db=255,3,256,3", "off db=3,255 -@all "},
        {"db=1 db=2", "off db=2 -@all "},
        {"db=256", "off resetdbs -@all "},
        {"(db=1) alldbs", "off -@all ( db=1 -@all ) "},
        {"db=1 reset", "off sanitize-payload -@all "},
    };
    struct fixture *fixture = fixture_create();
    (void)fixture_run(fixture, "%level 9");
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        char line[100];
        (void)snprintf(line, sizeof(line), "RAFT USER a resetchannels %s", cases[i].rules);
        (void)fixture_run(fixture, line);
        const struct account *account = storages_find_user(fixture_storages(fixture), BYTES("a"));
        cr_expect(bytes_equal(buffer_bytes(&account->text), bytes_of_text(cases[i].text)),
                  "%s: %.*s", cases[i].rules, (int)account->text.size, account->text.data);
    }
    fixture_destroy(fixture);
}

Test(accounts, report_how_far_a_change_reaches) {
    static const struct {
        const char *name, *rule;
        enum user_change change;
    } steps[] = {
        {"a", "on", USER_CHANGE_OTHER},       {"a", DIGEST, USER_CHANGE_OTHER},
        {"a", "+@all", USER_CHANGE_OTHER},    {"a", "%R~key", USER_CHANGE_KEYS},
        {"a", "%W~key", USER_CHANGE_KEYS},    {"a", "db=1", USER_CHANGE_KEYS},
        {"a", "alldbs", USER_CHANGE_KEYS},    {"a", "&news", USER_CHANGE_CHANNELS},
        {"a", "(&x)", USER_CHANGE_CHANNELS},  {"a", "allchannels", USER_CHANGE_CHANNELS},
        {"a", "allkeys", USER_CHANGE_ANY},    {"a", "resetpass", USER_CHANGE_ANY},
        {"a", "-get", USER_CHANGE_ANY},       {"a", "-set", USER_CHANGE_OTHER},
        {"default", "-get", USER_CHANGE_ANY}, {"default", "resetpass", USER_CHANGE_ANY},
    };
    struct fixture *fixture = fixture_create();
    (void)fixture_run(fixture, "%level 9");
    fixture_set_checks(fixture, false); /* Only one of its states is changed. */
    struct storages *storages = fixture_storages(fixture);
    struct user_rules by = {.rights = storages_rights(storages, fixture_registry(fixture))};
    for (size_t i = 0; i < COUNT_OF(steps); i++) {
        struct bytes rule = bytes_of_text(steps[i].rule);
        struct buffer complaint = {0};
        struct letter letter;
        cr_assert(storages_change_user(storages, &by, bytes_of_text(steps[i].name), &rule, 1,
                                       &complaint));
        cr_assert(outbox_take(storages_outbox(storages), &letter));
        cr_expect_eq(letter.client, steps[i].change, "%s", steps[i].rule);
    }
    fixture_destroy(fixture);
}

Test(accounts, never_have_a_number_that_another_one_had) {
    struct fixture *fixture = fixture_create();
    struct storages *storages = begin(fixture);
    struct letter letter;
    fixture_set_checks(fixture, false); /* it is done in one of two */
    (void)fixture_run(fixture, "RAFT USER alice resetchannels ~* +@all");
    uint32_t former = number_of(fixture, "alice");
    cr_expect(storages_delete_user(storages, BYTES("alice")));
    cr_expect(!storages_delete_user(storages, BYTES("alice")));
    while (outbox_take(storages_outbox(storages), &letter))
        cr_expect_eq(letter.kind, LETTER_USERS);
    cr_expect_eq(judge(fixture, former, "ping", "x"), VERDICT_NO_COMMAND);
    (void)fixture_run(fixture, "RAFT USER alice resetchannels ~* +@all");
    cr_expect_neq(number_of(fixture, "alice"), former);
    cr_expect_eq(judge(fixture, former, "get", "a"), VERDICT_NO_COMMAND);
    (void)fixture_run(fixture, "RAFT USER default resetchannels nopass");
    cr_expect(!storages_delete_user(storages, BYTES("default")));
    fixture_destroy(fixture);
}

/* `own`: the digest of the node's own password; empty: it has none. */
static bool node_has_users(struct fixture *fixture, const char *own, const struct bytes *lines,
                           uint32_t count) {
    struct storages *storages = fixture_storages(fixture);
    const struct command_registry *registry = fixture_registry(fixture);
    struct user_rules by = {.rights = storages_rights(storages, registry)};
    const struct user *told = storages_user(storages, registry, USER_DEFAULT);
    struct user standard;
    if (told == NULL)
        user_init_default(&standard, &by);
    else
        user_copy(&standard, told);
    user_settle_own(&standard, bytes_of_text(own));
    bool has = storages_has_users(storages, &by, &standard, lines, count);
    user_clear(&standard);
    return has;
}

static bool has_users(struct fixture *fixture, const struct bytes *lines, uint32_t count) {
    return node_has_users(fixture, "", lines, count);
}

/* What CONFIG REWRITE makes of them is no difference. */
Test(accounts, are_known_again_where_the_log_leaves_the_password_open) {
    static const struct bytes open[] = {BYTES("default on nopass ~* &* +@all"), BYTES("a on +get")},
                              closed[] = {BYTES("default on " DIGEST " ~* &* +@all"),
                                          BYTES("a on +get")},
                              bound[] = {BYTES("default on nopass ~* &* +@all -get"),
                                         BYTES("a on +get")};
    struct fixture *fixture = fixture_create();
    (void)begin(fixture);
    (void)fixture_run(fixture, "RAFT USER a resetchannels on +get");
    cr_expect(has_users(fixture, open, 2));
    cr_expect(has_users(fixture, open + 1, 1));
    cr_expect(!has_users(fixture, open, 1));
    cr_expect(!has_users(fixture, closed, 2));
    cr_expect(!has_users(fixture, bound, 2));
    cr_expect(node_has_users(fixture, &DIGEST[1], closed, 2));
    cr_expect(!node_has_users(fixture, &DIGEST[1], open, 2));
    static const struct bytes of_lines[] = {BYTES("default reset on nopass ~* &* +@all"),
                                            BYTES("a on resetchannels -@all +get")};
    cr_expect(has_users(fixture, of_lines, 2));
    (void)fixture_run(fixture, "RAFT USER default resetchannels -get");
    cr_expect(has_users(fixture, bound, 2));
    cr_expect(!has_users(fixture, open, 2));
    fixture_destroy(fixture);
}

Test(accounts, keep_their_numbers_where_a_list_names_them) {
    static const struct bytes lines[] = {BYTES("a on +get"), BYTES("default off")};
    struct fixture *fixture = fixture_create();
    struct storages *storages = begin(fixture);
    (void)fixture_run(fixture, "RAFT USER a resetchannels on +get");
    (void)fixture_run(fixture, "RAFT USER b resetchannels on +get");
    uint32_t a = number_of(fixture, "a");
    cr_expect(!has_users(fixture, lines, 2));
    (void)fixture_run(fixture, "RAFT USERS all resetchannels \"a on +get\" \"default off\"");
    cr_expect(has_users(fixture, lines, 2));
    cr_expect(has_users(fixture, lines, 1)); /* it says nothing of "default" */
    cr_expect(!has_users(fixture, lines + 1, 1));
    cr_expect_eq(number_of(fixture, "a"), a);
    cr_expect_null(storages_find_user(storages, BYTES("b")));
    (void)fixture_run(fixture, "RAFT USERS all resetchannels \"b on\" \"a on +nosuch\"");
    cr_expect(has_users(fixture, lines, 2)); /* all or nothing */
    /* The same list again, then a shorter one. */
    (void)fixture_run(fixture, "RAFT USERS all resetchannels \"a on +get\" \"default off\"");
    (void)fixture_run(fixture, "RAFT USERS all resetchannels \"b on\"");
    cr_expect_null(storages_find_user(storages, BYTES("a")));
    cr_expect(storages_find_user(storages, BYTES("default")) == storages_users(storages)->standard);
    fixture_destroy(fixture);
}

Test(accounts, are_the_same_in_files) {
    static const char *const wrong[] = {
        "",
        "1",
        "1 2",
        "x 2\n",
        "0 0\n",
        "1 2\n3 a \n",
        "1 2\n1 a",
        "1 2\n1 default \n",
        "1 2\n0 a \n",
        "1 2\n1 a \n1 b \n",
        "1 2\n1 a \n2 a \n",
    };
    struct fixture *fixture = fixture_create();
    struct storages *storages = begin(fixture);
    struct buffer saved = {0}, again = {0};
    struct users loaded = {0};
    (void)fixture_run(fixture, "RAFT USER alice resetchannels on ~a +get (~b +set)");
    (void)fixture_run(fixture, "RAFT USER default resetchannels -get");
    users_save(storages_users(storages), &saved);
    cr_expect(users_load(&loaded, buffer_bytes(&saved), 7));
    users_save(&loaded, &again);
    cr_expect(bytes_equal(buffer_bytes(&saved), buffer_bytes(&again)));
    cr_expect_eq(users_digest(&loaded, 5), users_digest(storages_users(storages), 5));
    cr_expect_not_null(loaded.standard);
    users_clear(&loaded);
    for (size_t i = 0; i < COUNT_OF(wrong); i++) {
        cr_expect(!users_load(&loaded, bytes_of_text(wrong[i]), 7), "%s", wrong[i]);
        users_clear(&loaded);
    }
    buffer_clear(&saved);
    buffer_clear(&again);
    fixture_destroy(fixture);
}
