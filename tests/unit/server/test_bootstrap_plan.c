/* How the plans of a new cluster's nodes are merged, and which texts are plans. */
#include "src/server/config/bootstrap_plan.h"

#include <criterion/criterion.h>

#define NO_USERS "users 0 0 0 0 0 0\n"
#define WITNESS NO_USERS "witness 2 1 0\n"

static const struct {
    const char *name, *plans[3];
    const char *merged; /* NULL: no plan is needed */
} merges[] = {
    {"defaults", {NO_USERS, NO_USERS, NO_USERS}, NULL},
    {"equal files",
     {"users 2 7 0 1 0 0\nlfu-decay-time 2 4 0\n", "users 2 7 0 1 0 0\nlfu-decay-time 2 4 0\n",
      "users 2 7 0 1 0 0\nlfu-decay-time 2 4 0\n"},
     NULL},
    {"equal files beside a witness",
     {WITNESS, "users 2 7 0 1 0 0\nlfu-decay-time 2 4 0\n",
      "users 2 7 0 1 0 0\nlfu-decay-time 2 4 0\n"},
     NULL},
    {"a witness keeps its id", {WITNESS, NO_USERS, "users 2 7 0 1 0 0\n"}, "users 2 7 3 1 1 0\n"},
    {"users on one node", {NO_USERS, NO_USERS, "users 2 -7 0 1 0 0\n"}, "users 2 -7 3 1 1 0\n"},
    {"users before a password, then the lowest id",
     {"users 1 5 0 1 0 0\n", "users 2 6 0 0 0 0\n", "users 2 7 0 1 0 0\n"},
     "users 2 6 2 0 1 0\n"},
    {"a file before a backup, then the lowest id",
     {"users 0 0 0 0 0 1\nlfu-log-factor 1 3 0\nlfu-decay-time 1 4 0\n",
      NO_USERS "lfu-decay-time 2 5 0\n", NO_USERS "lfu-decay-time 2 6 0\n"},
     "users 0 0 0 0 0 1\nlfu-log-factor 1 3 1\nlfu-decay-time 2 5 2\n"},
    {"the same backup everywhere",
     {NO_USERS "lfu-decay-time 1 4 0\n", NO_USERS "lfu-decay-time 1 4 0\n",
      NO_USERS "lfu-decay-time 1 4 0\n"},
     NO_USERS "lfu-decay-time 1 4 1\n"},
    {"the largest number of databases above the default",
     {NO_USERS "databases 2 8 0\n", NO_USERS "databases 2 64 0\n", NO_USERS "databases 2 32 0\n"},
     NO_USERS "databases 2 64 2\n"},
    {"release 0.24 precedes the modules with a line of fewer",
     {NO_USERS, NO_USERS "enabled-modules 2 1 0\nenabled-modules 2 17 0\n", NO_USERS},
     NO_USERS "enabled-modules 2 17 2\n"},
    {"settings that this version does not accept",
     {NO_USERS "future 2 1 0\nport 2 1 0\nmaxmemory-policy 2 99 0\nraft-election-timeout 1 0 0\n",
      NO_USERS, NO_USERS},
     NULL},
};

Test(bootstrap_plan, merges_by_source_and_then_by_node) {
    for (size_t i = 0; i < COUNT_OF(merges); i++) {
        struct bootstrap_plan plans[3], merged;
        struct buffer text = {0};
        for (size_t k = 0; k < COUNT_OF(plans); k++)
            cr_assert(bootstrap_plan_decode(bytes_of_text(merges[i].plans[k]), &plans[k]));
        bool is_needed = bootstrap_plan_merge(plans, COUNT_OF(plans), &merged);
        cr_expect_eq(is_needed, merges[i].merged != NULL, "%s", merges[i].name);
        bootstrap_plan_encode(&merged, &text);
        buffer_append_byte(&text, '\0');
        if (merges[i].merged != NULL) cr_expect_str_eq(text.data, merges[i].merged);
        buffer_clear(&text);
    }
}

Test(bootstrap_plan, refuses_malformed_text) {
    static const char *const texts[] = {
        "",
        "users 0 0 0 0 0\n",
        "others 0 0 0 0 0 0\n",
        "users 3 0 0 0 0 0\n",
        "users 0 x 0 0 0 0\n",
        "users 0 0 100000 0 0 0\n",
        (NO_USERS "lfu-decay-time 0 1 0\n"),
        (NO_USERS "lfu-decay-time 2 1\n"),
        (NO_USERS "\"\n"),
    };
    struct bootstrap_plan plan;
    for (size_t i = 0; i < COUNT_OF(texts); i++)
        cr_expect_not(bootstrap_plan_decode(bytes_of_text(texts[i]), &plan), "%s", texts[i]);
}
