/* test_acl_lines.c: which users of Redis are missing, and what a copy may leave out. */
#include <criterion/criterion.h>

#include "src/admin/core/acl_lines.h"
#include "src/admin/terminal.h"

#define OPEN "user default on nopass sanitize-payload ~* &* +@all\n"

Test(admin_acl_lines, compares_a_user) {
    static const struct {
        const char *theirs, *ours;
        enum acl_match match;
    } cases[] = {
        {"on #1 ~* +@all", "user app2 on #1 ~* +@all\n", ACL_MISSING},
        {"on #1 ~* alldbs +@all", "user app on sanitize-payload #1 ~* resetchannels +@all",
         ACL_SAME},
        {"on #1 ~* +@all", "user app on #1 ~* +@all -flushall", ACL_SAME},
        {"on #1 -@all (~a +@all)", "user app on #1 -@all (~a +@all -flushall)", ACL_SAME},
        {"on #1 ~* +@all -keys", "user app on #1 ~* +@all", ACL_OTHER_RULES},
        {"on #1 ~* +@all", "user app on #1 #2 ~* +@all", ACL_OTHER_RULES},
        {"on #1 ~* +@all", "user app on nopass ~* +@all", ACL_OTHER_RULES},
        {"off #1 ~* +@all", "user app on #2 ~* +@all", ACL_OTHER_RULES},
        {"on #1 ~* +@all", "user app on #12 ~* +@all", ACL_OTHER_LOGIN},
        {"on #1 #2 ~* +@all", "user app on #1 ~* +@all", ACL_OTHER_LOGIN},
        {"on #1 ~* +@all", "user app off #1 ~* +@all", ACL_OTHER_LOGIN},
        {"on nopass ~* +@all", "user app on #1 ~* +@all", ACL_OTHER_LOGIN},
        {"on nopass ~* +@all", OPEN, ACL_MISSING},
        {"on nopass ~* +@all", "user default on nopass ~* &* +@all -@write", ACL_PASSWORDLESS},
        {"on nopass ~* +@all", "user default off nopass ~* &* +@all", ACL_PASSWORDLESS},
        {"on nopass ~* +@all", "user default on #1 ~* &* +@all", ACL_PASSWORDLESS},
        {"off nopass ~* +@all", "", ACL_MISSING},
        {"on #1 -@all +psync +replconf +ping", "", ACL_REPLICATION},
        {"on #1 &* -@all +multi +slaveof +exec", "", ACL_REPLICATION},
        {"on #1 -@all +psync (%R~a -@all +get)", "", ACL_MISSING},
        {"on #1 -@all +info", "", ACL_MISSING},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        cr_expect_eq(acl_compare(bytes_of_text(formatted("user app %s", cases[i].theirs)),
                                 bytes_of_text(cases[i].ours), BYTES(" -flushall")),
                     cases[i].match, "%s / %s", cases[i].theirs, cases[i].ours);
}

Test(admin_acl_lines, keeps_a_selector_together) {
    struct bytes rules = BYTES("~(a) (~b) ~c -@all +get) (-@all) (~open"), rule;
    for (const char *const *wanted = WORDS("~(a)", "(~b) ~c -@all +get)", "(-@all)", "(~open");
         *wanted != NULL; wanted++)
        cr_expect(acl_next_rule(&rules, &rule) && text_is(rule, *wanted), "%s", *wanted);
    cr_expect_not(acl_next_rule(&rules, &rule));
}

Test(admin_acl_lines, omits_only_harmless_rules) {
    static const struct {
        const char *rule, *named, *complaint;
        bool may_omit;
    } cases[] = {
        {"+stralgo", "+stralgo", "Unknown command or category", true},
        {"-post", "-post", "Unknown command or category", true},
        {"+@gears", "+@gears", "Unknown command or category", true},
        {"-@gears", "-@gears", "Unknown command or category", false},
        {"-keys", "-keys2", "Unknown command or category", false},
        {"-keys", "-keys", "Too many rules on commands", false},
        {"(+a +b)", "(+a +b)", "Unknown command or category", false},
        {"", "", "Unknown command or category", false},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        const char *error = formatted("ERR Error in ACL SETUSER modifier '%s': %s", cases[i].named,
                                      cases[i].complaint);
        cr_expect_eq(acl_may_omit(bytes_of_text(cases[i].rule), bytes_of_text(error)),
                     cases[i].may_omit, "%s", cases[i].rule);
    }
}
