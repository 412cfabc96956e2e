/* test_copy.c: the decisions of `hamok follow` and `hamok cut-over`. A later line wins. */
#include <criterion/criterion.h>

#include "src/admin/core/copy.h"
#include "src/admin/terminal.h"

#define KEYS "db3:keys=1\n"
#define MOVED KEYS "master_host:former\n"
#define HEIR "master_replid:B\nmaster_replid2:A\n"

static struct bytes ours(const char *lines) {
    return bytes_of_text(formatted("source_state:streaming\nmaster_host:old\nmaster_port:6379\n"
                                   "master_replid:A\nslave_repl_offset:100\n%s",
                                   lines));
}

static struct bytes theirs(const char *lines) {
    return bytes_of_text(formatted(
        "redis_version:7.0.15\nrole:master\nmaster_replid:A\nmaster_repl_offset:100\n%s", lines));
}

Test(admin_copy, judges_the_copy) {
    static const struct {
        const char *ours, *theirs;
        enum copy_state state;
        bool needs_discard;
    } cases[] = {
        {"source_state:none", "", COPY_NONE, false},
        {KEYS "source_state:none", "", COPY_NONE, true},
        {KEYS "source_state:connecting", "", COPY_SYNCING, false},
        {MOVED "source_state:loading", "master_replid:B", COPY_SYNCING, false},
        {KEYS "source_state:taking-over", "", COPY_SYNCING, false},
        {KEYS, "", COPY_COMPLETE, false},
        {KEYS, "master_repl_offset:101", COPY_BEHIND, false},
        {KEYS, "master_repl_offset:", COPY_BEHIND, false},
        {KEYS "source_state:stopped", "", COPY_STOPPED, false},
        {KEYS "source_state:stopped\nsource_error:has another history", "master_replid:B",
         COPY_ONLY, true},
        {MOVED, "", COPY_COMPLETE, false},
        {MOVED, "master_repl_offset:99", COPY_COMPLETE, true},
        {MOVED, "master_replid:B", COPY_OTHER_ID, true},
        {MOVED, HEIR "second_repl_offset:101", COPY_OTHER_ID, false},
        {MOVED, HEIR "second_repl_offset:100", COPY_OTHER_ID, true},
    };
    const struct address old = {"old", 6379};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct bytes here = ours(cases[i].ours), there = theirs(cases[i].theirs);
        cr_expect_eq(copy_state(here, there), cases[i].state, "case %zu", i);
        cr_expect_eq(copy_needs_discard(here, there, &old), cases[i].needs_discard, "case %zu", i);
    }
}

Test(admin_copy, judges_the_source) {
    static const struct {
        const char *theirs, *cause;
        bool has_fence;
    } cases[] = {
        {"master_failover_state:no-failover\ncluster_enabled:0", NULL, true},
        {"redis_version:255.255.255", NULL, true},
        {"redis_version:6.2.7", NULL, true},
        {"redis_version:6.2.6", NULL, false},
        {"redis_version:6.0.20", "older", false},
        {"redis_version:", "older", false},
        {"hamok_version:0.24.0", "Hamok", true},
        {"cluster_enabled:1", "Redis Cluster", true},
        {"role:slave", "replica", true},
        {"role:slave\nmaster_failover_state:failover-in-progress", "FAILOVER", true},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        const char *cause = copy_source_obstacle(theirs(cases[i].theirs)).cause;
        cr_expect(cases[i].cause == NULL ? cause == NULL
                                         : cause != NULL && strstr(cause, cases[i].cause) != NULL,
                  "%s", cases[i].theirs);
        cr_expect_eq(copy_source_has_fence(theirs(cases[i].theirs)), cases[i].has_fence);
    }
}

Test(admin_copy, judges_a_listed_replica) {
    static const struct {
        const char *other;
        enum relative relative;
    } cases[] = {
        {"", RELATIVE_UNKNOWN},
        {"role:slave\nmaster_replid:A", RELATIVE_REPLICA},
        {"role:slave\nmaster_replid:B", RELATIVE_UNKNOWN},
        {"role:master\nmaster_replid:A", RELATIVE_UNKNOWN},
        {"role:master\n" HEIR, RELATIVE_MASTER},
        {"hamok_version:0.24.0\nrole:slave\nmaster_replid:A", RELATIVE_UNKNOWN},
        {"hamok_version:0.24.0\nrole:master\n" HEIR, RELATIVE_UNKNOWN},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        cr_expect_eq(copy_relative(theirs(""), bytes_of_text(cases[i].other)), cases[i].relative,
                     "case %zu", i);
}

Test(admin_copy, finds_the_master_of_a_sentinel) {
    const char *one = "sentinel_masters:1\r\nmaster0:name=a,status=ok,address=h:1,slaves=1\r\n",
               *more = "sentinel_masters:3\nmaster0:name=a,address=h:1\n"
                       "master1:name=b,address=fd09::5:2\nmaster2:name=c,address=\n";
    const struct {
        const char *info, *name, *address;
    } cases[] = {
        {one, NULL, "h:1"},         {one, "b", ""},  {more, NULL, ""},
        {more, "b", "[fd09::5]:2"}, {more, "c", ""},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct address address;
        bool is_found = copy_find_master(bytes_of_text(cases[i].info), cases[i].name, &address);
        cr_expect_str_eq(is_found ? formatted("%s", address_text(&address).text) : "",
                         cases[i].address);
    }
}

Test(admin_copy, compares_settings) {
    static const struct {
        const char *name, *theirs, *ours;
        bool differs;
    } cases[] = {
        {"notify-keyspace-events", "xE", "Ex", false},
        {"notify-keyspace-events", "eK", "EK", true},
        {"notify-keyspace-events", "", "xE", true},
        {"ts-duplicate-policy", "BLOCK", "block", false},
        {"maxclients", "10000", "992", false},
        {"maxclients", "20000", "10000", true},
        {"databases", "1", "16", false},
        {"databases", "32", "16", true},
        {"client-output-buffer-limit", "pubsub 1 2 3", "normal 0 0 0 pubsub 1 2 3", false},
        {"client-output-buffer-limit", "pubsub 0 0 0", "normal 0 0 0 pubsub 1 2 3", true},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        cr_expect_eq(copy_setting_differs(cases[i].name, cases[i].theirs, cases[i].ours),
                     cases[i].differs, "%s %s", cases[i].name, cases[i].theirs);
}
