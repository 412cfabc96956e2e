/* test_clocks.c: real nodes whose machines' wall clocks are put on, or back. */
#include <criterion/criterion.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "tests/harness/harness.h"

/* pytest marks of this file: no_sanitizers */

enum { HOUR = 3600 };
static const long long YEAR = 365ll * 24 * HOUR;

static struct cluster *cluster;
static char clock_file[CLUSTER_PATH_MAX];

static void step_clocks(long long seconds) {
    char written[CLUSTER_PATH_MAX + 8];
    snprintf(written, sizeof(written), "%s.new", clock_file);
    FILE *file = fopen(written, "w");
    cr_assert_not_null(file);
    cr_assert_gt(fprintf(file, "%lld", seconds * 1000), 0);
    cr_assert_eq(fclose(file), 0);
    cr_assert_eq(rename(written, clock_file), 0);
}

static void begin(int nodes) {
    snprintf(clock_file, sizeof(clock_file), "/tmp/hamok-clock-XXXXXX");
    int fd = mkstemp(clock_file);
    cr_assert_geq(fd, 0);
    close(fd);
    step_clocks(0);
    cr_assert_eq(setenv("HAMOK_CLOCK_FILE", clock_file, 1), 0);
    /* The plain build also where the other tests use a sanitizer's, which must be loaded first. */
    unsetenv("HAMOK_SERVER");
    preload("libshifted_clock.so");
    cluster = cluster_create_running(nodes, NULL);
}

static void end(void) {
    cluster_destroy(cluster);
    unlink(clock_file);
}

static long long time_left(int node, const char *key) {
    redisContext *client = node_connect(cluster, node);
    long long left = ask_integer(client, "TTL %s", key);
    redisFree(client);
    return left;
}

static long long shown_time(redisContext *client) {
    redisReply *reply = redisCommand(client, "TIME");
    cr_assert(reply != NULL && reply->elements == 2);
    long long seconds = strtoll(reply->element[0]->str, NULL, 10);
    freeReplyObject(reply);
    return seconds;
}

static bool is_about(long long value, long long wanted) {
    return value <= wanted + 5 && value >= wanted - 60; /* a busy machine takes its time */
}

/* Each step as on a machine whose clock was wrong and is put right; then all nodes start again. */
static void expect_right_times(int nodes) {
    static const long long steps[] = {-HOUR, HOUR, -YEAR, 0};
    begin(nodes);
    redisContext *client = node_connect(cluster, nodes - 1);
    long long now = time(NULL);
    cr_expect(ask_is(client, "OK", "SET span v EX %d", 2 * HOUR));
    cr_expect(ask_is(client, "OK", "SET date v EXAT %lld", now + 10 * HOUR));
    for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
        step_clocks(steps[i]);
        AWAIT(is_about(time_left(0, "date"), 10 * HOUR - steps[i]));
        for (int node = 0; node < nodes; node++)
            cr_expect(is_about(time_left(node, "span"), 2 * HOUR), "%lld s",
                      time_left(node, "span"));
        if (steps[i] != 0) node_await_log(cluster, 0, "Wall time has moved");
    }
    redisFree(client);
    /* A clock that is back when all start again: nothing stays for longer than it was given. */
    for (int node = 0; node < nodes; node++)
        (void)node_signal(cluster, node, SIGTERM);
    step_clocks(-YEAR);
    cluster_start(cluster);
    cluster_await_serving(cluster);
    cr_expect(is_about(time_left(0, "span"), 2 * HOUR), "%lld s", time_left(0, "span"));
    step_clocks(0);
    AWAIT(is_about(time_left(0, "date"), 10 * HOUR));
    cluster_expect_equal(cluster);
}

/* pytest marks: smoke */
Test(clocks, one_nodes_are_put_right, .fini = end) {
    expect_right_times(1);
}

Test(clocks, a_single_node_follows_its_clock_at_once, .fini = end) {
    begin(1);
    redisContext *client = node_connect(cluster, 0);
    for (long long step = -HOUR; step >= -3 * HOUR; step -= HOUR) {
        cr_expect(ask_is(client, "OK", "SET key v"));
        step_clocks(step);
        long long now = time(NULL) + step;
        AWAIT(is_about(shown_time(client), now + 5));
        cr_expect_eq(ask_integer(client, "EXPIREAT key %lld", now + 1000), 1);
        cr_expect(is_about(time_left(0, "key"), 1000), "%lld s", time_left(0, "key"));
    }
    redisFree(client);
}

/* The machine seems to have booted after the dump was written, as after a power failure. */
Test(clocks, a_dump_from_before_the_boot_is_no_restore, .fini = end) {
    begin(1);
    node_signal(cluster, 0, SIGKILL);
    char path[2 * CLUSTER_PATH_MAX];
    snprintf(path, sizeof(path), "%s/dump.rdb", cluster->nodes[0].directory);
    FILE *file = fopen(path, "w");
    cr_assert_not_null(file);
    cr_assert_gt(fprintf(file, "the output of a backup job"), 0);
    cr_assert_eq(fclose(file), 0);
    step_clocks(10 * YEAR);
    node_start(cluster, 0);
    node_await_serving(cluster, 0);
    node_await_log(cluster, 0, "dump.rdb (of ");
}

Test(clocks, three_nodes_are_put_right, .fini = end) {
    expect_right_times(3);
}

/* While nobody writes; then the key goes, in time. */
Test(clocks, time_left_counts_down, .fini = end) {
    begin(3);
    redisContext *client = node_connect(cluster, 1);
    cr_expect(ask_is(client, "OK", "SET key v PX 3000"));
    for (int node = 0; node < 3; node++) {
        redisContext *other = node_connect(cluster, node);
        long long first = ask_integer(other, "PTTL key");
        AWAIT(ask_integer(other, "PTTL key") < first);
        redisFree(other);
    }
    AWAIT(ask_integer(client, "PTTL key") == -2);
    redisFree(client);
}
