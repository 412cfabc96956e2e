/* test_restore.c: going back to a backup: what a start says of a dump that it does not load, and
 * restore.rdb, which it does. */
#include <criterion/criterion.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/harness/harness.h"

static struct cluster *cluster;

static void end(void) {
    if (cluster != NULL) cluster_destroy(cluster);
    cluster = NULL;
}

static bool has_file(int node, const char *name) {
    char path[512];
    struct stat status;
    snprintf(path, sizeof(path), "%s/%s", cluster->nodes[node].directory, name);
    return lstat(path, &status) == 0;
}

/* In the node's directory, as a person does it. */
static void run_there(int node, const char *command) {
    char line[1024];
    snprintf(line, sizeof(line), "cd %s && %s", cluster->nodes[node].directory, command);
    cr_assert_eq(system(line), 0, "%s", command); /* NOLINT(concurrency-mt-unsafe) */
}

static void tell(int node, const char *command) {
    redisContext *client = node_connect(cluster, node);
    cr_expect(ask_is(client, "OK", command));
    redisFree(client);
}

static void expect_value(int node, const char *value) {
    redisContext *client = node_connect(cluster, node);
    cr_expect(ask_is(client, value, "GET k"));
    redisFree(client);
}

static void restart(int node) {
    node_signal(cluster, node, SIGTERM);
    node_start(cluster, node);
    node_await_serving(cluster, node);
}

/* The value "old" is in the file `backup`, and "new" in the node. */
static void begin(int nodes) {
    cluster = cluster_create_running(nodes, NULL);
    tell(0, "SET k old");
    tell(0, "SAVE");
    run_there(0, "cp -p dump.rdb ../backup");
    tell(0, "SET k new");
}

/* pytest marks: smoke */
Test(restore, a_dump_that_is_not_loaded_is_told_of_with_the_way, .fini = end) {
    static const char said[] = "dump.rdb (of 2";
    begin(1);
    restart(0);
    cr_expect_not(node_logged(cluster, 0, said), "its own dump is not worth a word");
    node_signal(cluster, 0, SIGTERM);
    run_there(0, "cp -p ../backup dump.rdb"); /* The very bytes and times that were there. */
    for (int round = 1; round <= 2; round++) {
        node_start(cluster, 0);
        node_expect_refused(cluster, 0, "To restore it, rename it to restore.rdb");
        cr_expect_eq(node_count_logged(cluster, 0, said), round);
    }
    /* Done so, it is; what was there is kept, and opens again. */
    run_there(0, "mv dump.rdb restore.rdb");
    node_start(cluster, 0);
    node_await_serving(cluster, 0);
    expect_value(0, "old");
    cr_expect_not(has_file(0, "restore.rdb"));
    cr_expect(has_file(0, "dump.rdb"));
    cr_expect(has_file(0, "before-restore-1/node"));
    tell(0, "SET k later");
    restart(0);
    expect_value(0, "later");
    cr_expect_eq(node_count_logged(cluster, 0, said), 2, "nothing was put there since");
    node_signal(cluster, 0, SIGTERM);
    run_there(0, "mkdir ../undone && mv * ../undone && mv ../undone/before-restore-1/* .");
    node_start(cluster, 0);
    node_await_serving(cluster, 0);
    expect_value(0, "new");
}

Test(restore, a_redis_log_that_is_not_loaded_is_told_of, .fini = end) {
    begin(1);
    run_there(0, "mkdir appendonlydir");
    restart(0);
    node_await_log(cluster, 0, "appendonlydir (of 2");
    expect_value(0, "new");
}

Test(restore, what_can_not_be_loaded_changes_nothing, .fini = end) {
    begin(1);
    node_signal(cluster, 0, SIGTERM);
    run_there(0, "head -c 500 ../backup > restore.rdb");
    run_there(0, "ls -l --time-style=full-iso > ../before");
    node_start(cluster, 0);
    node_expect_refused(cluster, 0, "restore.rdb can't be imported: ");
    run_there(0, "ls -l --time-style=full-iso | diff ../before -");
    run_there(0, "mv restore.rdb ..");
    node_start(cluster, 0);
    node_await_serving(cluster, 0);
    expect_value(0, "new");
}

/* Whatever it was doing when it was killed: the next start has either all of the old state, and the
 * wish, or all of the backup. */
Test(restore, it_may_be_killed_at_any_moment, .fini = end) {
    begin(1);
    node_signal(cluster, 0, SIGKILL);
    run_there(0, "cp ../backup restore.rdb");
    for (int round = 0; round < 14; round++) {
        node_start(cluster, 0);
        usleep((useconds_t)(round * 5000)); /* any moment will do */
        node_signal(cluster, 0, SIGKILL);
    }
    node_start(cluster, 0);
    node_await_serving(cluster, 0);
    expect_value(0, "old");
    cr_expect(has_file(0, "before-restore-1/node"));
    cr_expect_not(has_file(0, "before-restore-2") || has_file(0, "restore.rdb.part"));
}

Test(restore, files_that_were_on_their_way_come_back, .fini = end) {
    begin(1);
    node_signal(cluster, 0, SIGTERM);
    run_there(0, "mkdir before-restore.part && mv vote log-* before-restore.part");
    node_start(cluster, 0);
    node_await_serving(cluster, 0);
    expect_value(0, "new");
    cr_expect_not(has_file(0, "before-restore.part"));
}

/* Between two of its steps a power cut may leave these. */
Test(restore, it_goes_on_from_any_step, .fini = end) {
    static const char *const names[] = {"restore.rdb", "restore.rdb.part"};
    begin(1);
    for (size_t i = 0; i < COUNT_OF(names); i++) {
        char command[128];
        snprintf(command, sizeof(command), "mkdir -p ../aside-%zu && mv * ../aside-%zu", i, i);
        node_signal(cluster, 0, SIGTERM);
        run_there(0, command);
        snprintf(command, sizeof(command), "cp ../backup %s", names[i]);
        run_there(0, command);
        node_start(cluster, 0);
        node_await_serving(cluster, 0);
        expect_value(0, "old");
        cr_expect(has_file(0, "dump.rdb"));
        cr_expect_not(has_file(0, names[i]));
    }
}

Test(restore, a_member_is_told_why_not, .fini = end) {
    begin(3);
    node_signal(cluster, 0, SIGTERM);
    run_there(0, "cp ../backup restore.rdb");
    node_start(cluster, 0);
    node_expect_refused(cluster, 0, "loaded on one of the 3 nodes of a cluster");
    run_there(0, "rm restore.rdb && cp -p ../backup dump.rdb");
    node_start(cluster, 0);
    node_await_serving(cluster, 0);
    node_await_log(cluster, 0, "To restore it, bootstrap a new cluster");
    expect_value(0, "new");
    /* That way: */
    for (int node = 0; node < 3; node++)
        node_signal(cluster, node, SIGTERM);
    for (int node = 0; node < 3; node++)
        run_there(node, "rm -r *");
    run_there(0, "cp ../backup dump.rdb");
    cluster_start(cluster);
    cluster_await_serving(cluster);
    for (int node = 0; node < 3; node++)
        expect_value(node, "old");
}
