/* test_settings.c: the decisions of `hamok set` and `hamok password`, and their edits of files. */
#include <criterion/criterion.h>

#include "src/admin/core/directives.h"
#include "src/admin/core/password_step.h"
#include "src/admin/core/text.h"

static const struct {
    bool wants_finish;
    enum password_source source;
    size_t count, position;
    enum password_step step;
} steps[] = {
    {false, PASSWORD_NONE, 0, 0, PASSWORD_ADD_NEW},
    {false, PASSWORD_STORED, 1, 1, PASSWORD_ADD_NEW},
    {false, PASSWORD_STORED, 2, 2, PASSWORD_ADD},
    {false, PASSWORD_STORED, 2, 1, PASSWORD_SEVERAL},
    {false, PASSWORD_NONE, 2, 0, PASSWORD_SEVERAL},
    {false, PASSWORD_PENDING, 1, 0, PASSWORD_ADD},
    {false, PASSWORD_GIVEN, 2, 0, PASSWORD_ADD},
    {true, PASSWORD_STORED, 2, 2, PASSWORD_KEEP},
    {true, PASSWORD_STORED, 1, 1, PASSWORD_KEEP},
    {true, PASSWORD_STORED, 2, 1, PASSWORD_UNKNOWN},
    {true, PASSWORD_STORED, 1, 0, PASSWORD_UNKNOWN},
    {true, PASSWORD_NONE, 0, 0, PASSWORD_UNKNOWN},
    {true, PASSWORD_PENDING, 2, 2, PASSWORD_NOT_ADDED},
    {true, PASSWORD_GIVEN, 2, 0, PASSWORD_NOT_ADDED},
    {true, PASSWORD_GIVEN, 2, 1, PASSWORD_KEEP_OLDER},
    {true, PASSWORD_GIVEN, 2, 2, PASSWORD_KEEP},
};

Test(admin_settings, chooses_the_step_for_a_password) {
    for (size_t i = 0; i < COUNT_OF(steps); i++) {
        struct password_facts facts = {.wants_finish = steps[i].wants_finish,
                                       .source = steps[i].source,
                                       .count = steps[i].count,
                                       .position = steps[i].position};
        cr_expect_eq(password_step(&facts), PASSWORD_NO_USER, "row %zu", i);
        facts.exists = true;
        cr_expect_eq(password_step(&facts), PASSWORD_DISABLED, "row %zu", i);
        facts.is_enabled = true;
        cr_expect_eq(password_step(&facts), steps[i].step, "row %zu", i);
    }
}

Test(admin_settings, refuses_only_dangerous_directives) {
    static const char *const refused[] = {"RequirePass",     "tls-port",          "tls-cert-file",
                                          "tls-ca-cert-dir", "tls-key-file-pass", "raft-priority"};
    static const char *const allowed[] = {"maxmemory",        "standalone-port", "tls-protocols",
                                          "tls-auth-clients", "cluster-enabled", "masterauth"};
    for (size_t i = 0; i < COUNT_OF(refused); i++)
        cr_expect_not_null(directive_rule(refused[i])->refusal, "%s", refused[i]);
    for (size_t i = 0; i < COUNT_OF(allowed); i++)
        cr_expect_null(directive_rule(allowed[i])->refusal, "%s", allowed[i]);
}
