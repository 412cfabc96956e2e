/* test_volume.c: servers with default settings on small volumes. Each node gets a tmpfs of its own
 * in a private mount namespace; the tests are skipped where this user cannot mount. */
#include <criterion/criterion.h>
#include <errno.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/random.h"
#include "tests/harness/harness.h"

/* pytest marks of this file: no_sanitizers, full */

enum { VALUE_SIZE = 16 * 1024, PIPELINE = 64, MB = 1000 * 1000 };
_Static_assert(VALUE_SIZE *PIPELINE >= MB, "a pipeline writes a megabyte");

static struct cluster *cluster;
static uint64_t writes; /* so far; selects the next key */
static char refusal[128];

static void mount_volume(int node, uint64_t bytes, unsigned long flags) {
    char options[64];
    snprintf(options, sizeof(options), "size=%llu", (unsigned long long)bytes);
    cr_assert_eq(mount("none", cluster->nodes[node].directory, "tmpfs", flags, options), 0, "%s",
                 strerror(errno));
}

static void begin(int nodes, uint64_t volume_mb) {
    if (unshare(CLONE_NEWNS) != 0 || mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0)
        cr_skip_test("cannot mount: %s", strerror(errno));
    cluster = cluster_create(nodes, NULL);
    for (int node = 0; node < nodes; node++) {
        cr_assert_eq(mkdir(cluster->nodes[node].directory, 0755), 0);
        mount_volume(node, volume_mb * MB, 0);
    }
    cluster_start(cluster);
    cluster_await_serving(cluster);
}

static void end(void) {
    for (int node = 0; cluster != NULL && node < cluster->count; node++) {
        if (cluster->nodes[node].pid != 0) (void)node_signal(cluster, node, SIGKILL);
        (void)umount(cluster->nodes[node].directory);
    }
    cluster_destroy(cluster);
}

TestSuite(volume, .fini = end);

/* Overwrites a megabyte of a data set of data_mb. False if a write failed: see `refusal`. */
static bool write_megabyte(redisContext *client, uint64_t data_mb) {
    static uint64_t value[VALUE_SIZE / sizeof(uint64_t)];
    for (size_t i = 0; i < COUNT_OF(value); i++)
        value[i] = random_mix(writes + i); /* incompressible */
    for (int i = 0; i < PIPELINE; i++)
        redisAppendCommand(client, "SET key:%d %b", (int)(writes++ % (data_mb * MB / VALUE_SIZE)),
                           value, sizeof(value));
    bool is_written = true;
    for (int i = 0; i < PIPELINE; i++) {
        redisReply *reply;
        cr_assert_eq(redisGetReply(client, (void **)&reply), REDIS_OK, "%s", client->errstr);
        if (reply->type == REDIS_REPLY_ERROR) {
            snprintf(refusal, sizeof(refusal), "%s", reply->str);
            is_written = false;
        }
        freeReplyObject(reply);
    }
    return is_written;
}

static void write_megabytes(int node, uint64_t data_mb, int count) {
    redisContext *client = node_connect(cluster, node);
    for (int i = 0; i < count; i++)
        cr_assert(write_megabyte(client, data_mb), "after %d MB: %s", i, refusal);
    redisFree(client);
}

static bool has_persistence(int node, const char *field, const char *expected) {
    char text[32];
    node_info_text(cluster, node, "persistence", field, text, sizeof(text));
    return strcmp(text, expected) == 0;
}

static void save_while_writing(int node, uint64_t data_mb) {
    redisContext *client = node_connect(cluster, node);
    freeReplyObject(ask(client, "BGSAVE SCHEDULE"));
    redisFree(client);
    write_megabytes(node, data_mb, 60);
    AWAIT(has_persistence(node, "rdb_bgsave_in_progress", "0"));
    cr_expect(has_persistence(node, "rdb_last_bgsave_status", "ok"));
    cr_expect(node_logged(cluster, node, "Saved the snapshot as dump.rdb"));
}

/* pytest marks: long */
Test(volume, four_times_the_data_plus_100_mb_takes_all_writes_and_saves) {
    enum { DATA_MB = 30 };
    begin(1, 4 * DATA_MB + 100);
    write_megabytes(0, DATA_MB, 200);
    save_while_writing(0, DATA_MB);
    save_while_writing(0, DATA_MB);
    cr_expect_not(node_logged(cluster, 0, "No space left"));
}

/* pytest marks: long */
Test(volume, three_nodes_take_all_writes_while_a_follower_receives_a_snapshot) {
    enum { DATA_MB = 10 };
    begin(3, 4 * DATA_MB + 100);
    int leader = cluster_leader(cluster), away = (leader + 1) % 3, other = (leader + 2) % 3;
    write_megabytes(leader, DATA_MB, 20);
    save_while_writing(away, DATA_MB);
    node_signal(cluster, away, SIGKILL);
    write_megabytes(other, DATA_MB, 100);
    node_start(cluster, away);
    AWAIT((write_megabytes(leader, DATA_MB, 5),
           node_info(cluster, away, "raft_snapshots_installed") > 0));
    write_megabytes(other, DATA_MB, 50);
    cluster_expect_equal(cluster);
    for (int node = 0; node < 3; node++)
        cr_expect_not(node_logged(cluster, node, "No space left"));
}

/* The state in which earlier versions got stuck: a log without a snapshot and spares of up to
 * 64 MiB fill the volume, and the snapshot fits only if the spares are given up. */
static void expect_to_compact_a_full_volume(int nodes) {
    enum { DATA_MB = 10 };
    begin(nodes, 4000);
    write_megabytes(0, DATA_MB, 20);
    cr_expect_eq(node_info(cluster, 0, "raft_batches_throttled"), 0);
    for (int node = 0; node < nodes; node++) {
        char last_spare[2 * CLUSTER_PATH_MAX];
        snprintf(last_spare, sizeof(last_spare), "%s/log-0000000008",
                 cluster->nodes[node].directory);
        AWAIT(access(last_spare, F_OK) == 0);
    }
    for (int node = 0; node < nodes; node++) {
        struct statvfs volume;
        node_signal(cluster, node, SIGKILL);
        cr_assert_eq(statvfs(cluster->nodes[node].directory, &volume), 0);
        mount_volume(node, (volume.f_blocks - volume.f_bfree) * volume.f_frsize + MB / 10,
                     MS_REMOUNT);
    }
    cluster_start(cluster);
    cluster_await_serving(cluster);
    write_megabytes(0, DATA_MB, 200);
    cluster_expect_equal(cluster);
}

/* pytest marks: long */
Test(volume, a_full_node_compacts_by_itself) {
    expect_to_compact_a_full_volume(1);
}

/* pytest marks: long */
Test(volume, three_full_nodes_compact_by_themselves) {
    expect_to_compact_a_full_volume(3);
}

Test(volume, a_value_that_is_larger_than_the_volume_is_refused_and_blocks_nothing) {
    static char value[30 * MB];
    begin(1, 25);
    redisContext *client = node_connect(cluster, 0);
    redisReply *reply = ask(client, "SET large %b", value, sizeof(value));
    cr_expect_eq(strncmp(reply->str, "MISCONF", 7), 0, "%s", reply->str);
    freeReplyObject(reply);
    cr_expect(ask_is(client, "OK", "SET small 1"));
    redisFree(client);
}

/* The node may give up spare log files, which makes room again. */
static bool fails_a_snapshot_after_filling(FILE *filler, redisContext *client) {
    static const char block[VALUE_SIZE];
    while (fwrite(block, sizeof(block), 1, filler) == 1)
        continue;
    redisReply *reply = ask(client, "RAFT SNAPSHOT");
    bool has_failed = reply->type == REDIS_REPLY_ERROR;
    freeReplyObject(reply);
    return has_failed;
}

Test(volume, a_failed_snapshot_is_retried_although_the_log_is_short) {
    enum { DATA_MB = 10 };
    begin(1, 400);
    write_megabytes(0, DATA_MB, DATA_MB);
    char filler[2 * CLUSTER_PATH_MAX];
    snprintf(filler, sizeof(filler), "%s/filler", cluster->nodes[0].directory);
    FILE *file = fopen(filler, "w");
    cr_assert_not_null(file);
    redisContext *client = node_connect(cluster, 0);
    AWAIT(fails_a_snapshot_after_filling(file, client));
    cr_expect(has_persistence(0, "rdb_last_bgsave_status", "err"));
    (void)fclose(file);
    cr_assert_eq(unlink(filler), 0);
    AWAIT(has_persistence(0, "rdb_last_bgsave_status", "ok"));
    redisFree(client);
}

/* pytest marks: long */
Test(volume, one_that_is_too_small_refuses_writes_until_it_is_enlarged) {
    enum { DATA_MB = 60 };
    begin(1, 40);
    redisContext *client = node_connect(cluster, 0);
    AWAIT(!write_megabyte(client, DATA_MB));
    cr_expect_eq(strncmp(refusal, "MISCONF", 7), 0, "%s", refusal);
    cr_expect_eq(ask_integer(client, "STRLEN key:0"), VALUE_SIZE);
    mount_volume(0, (4ull * DATA_MB + 100) * MB, MS_REMOUNT);
    AWAIT(write_megabyte(client, DATA_MB));
    redisFree(client);
    write_megabytes(0, DATA_MB, 100);
}
