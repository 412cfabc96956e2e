/* test_backups.c: what scripts that were written for Redis do: BGSAVE, wait for another LASTSAVE,
 * copy the file that `dir` and `dbfilename` name; and what else may stand under that name. */
#include <criterion/criterion.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/harness/harness.h"

/* pytest marks of this file: threaded */

static struct cluster *cluster;
static redisContext *client; /* of node 0 */

static void begin(int nodes, const char *const *options) {
    cluster = cluster_create_running(nodes, options);
    client = node_connect(cluster, 0);
}

static void end(void) {
    if (client != NULL) redisFree(client);
    if (cluster != NULL) cluster_destroy(cluster);
    client = NULL;
    cluster = NULL;
}

/* --- files --------------------------------------------------------------------------------------
 */

struct path {
    char text[CLUSTER_PATH_MAX + 64];
};

static struct path path_of(int node, const char *name) {
    struct path path;
    snprintf(path.text, sizeof(path.text), "%s/%s", cluster->nodes[node].directory, name);
    return path;
}

static bool has_file(int node, const char *name) {
    struct stat status;
    return lstat(path_of(node, name).text, &status) == 0;
}

static size_t read_file(const char *path, char *text, size_t size) {
    FILE *file = fopen(path, "rb");
    cr_assert_not_null(file, "%s", path);
    size_t count = fread(text, 1, size, file);
    fclose(file);
    return count;
}

/* As `cp` does it: what is there keeps its place on the disk, and gets other bytes. */
static void write_into(const char *path, const char *text, size_t size) {
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
    cr_assert_geq(fd, 0, "%s", path);
    cr_assert_eq(write(fd, text, size), (ssize_t)size);
    close(fd);
}

static bool file_is(int node, const char *name, const char *text) {
    char found[64] = "";
    size_t size = read_file(path_of(node, name).text, found, sizeof(found) - 1);
    return size == strlen(text) && strcmp(found, text) == 0;
}

/* --- the usual backup ----------------------------------------------------------------------------
 */

/* What CONFIG GET says. */
static void get_directive(redisContext *node, const char *name, char *value, size_t size) {
    redisReply *reply = ask(node, "CONFIG GET %s", name);
    cr_assert_eq(reply->elements, 2);
    snprintf(value, size, "%s", reply->element[1]->str);
    freeReplyObject(reply);
}

struct backup {
    size_t size;
    char bytes[1 << 16];
};

static void back_up(redisContext *node, struct backup *backup) {
    char directory[CLUSTER_PATH_MAX], name[64];
    struct path path;
    struct stat status;
    get_directive(node, "dir", directory, sizeof(directory));
    get_directive(node, "dbfilename", name, sizeof(name));
    cr_assert_eq(directory[0], '/', "%s: for who works elsewhere", directory);
    snprintf(path.text, sizeof(path.text), "%s/%s", directory, name);
    long long before = ask_integer(node, "LASTSAVE");
    cr_assert(ask_is(node, "Background saving started", "BGSAVE"));
    AWAIT(ask_integer(node, "LASTSAVE") != before);
    long long after = ask_integer(node, "LASTSAVE");
    cr_assert_eq(stat(path.text, &status), 0);
    cr_expect_geq((long long)status.st_mtime, after, "as new as LASTSAVE");
    cr_expect_gt(after, before);
    backup->size = read_file(path.text, backup->bytes, sizeof(backup->bytes));
}

/* Redis has to take it, and to find this in it. */
static void expect_in_backup(const struct backup *backup, const char *key, const char *value) {
    if (access("/usr/bin/redis-server", X_OK) != 0) cr_skip_test("redis-server is not installed");
    struct path directory;
    struct redis redis;
    snprintf(directory.text, sizeof(directory.text), "%s/restored-XXXXXX", cluster->root);
    cr_assert_not_null(mkdtemp(directory.text));
    char dump[sizeof(directory.text) + 16];
    snprintf(dump, sizeof(dump), "%s/dump.rdb", directory.text);
    write_into(dump, backup->bytes, backup->size);
    redis_start(&redis, directory.text, "dump.rdb");
    cr_expect(ask_is(redis.client, value, "GET %s", key));
    redis_end(&redis);
}

/* pytest marks: smoke */
Test(backups, the_usual_script_copies_what_is_new, .fini = end) {
    static struct backup backup;
    begin(1, NULL);
    for (int round = 0; round < 3; round++) { /* at once: the second is soon the same */
        char value[16];
        snprintf(value, sizeof(value), "%d", round);
        cr_expect(ask_is(client, "OK", "SET round %s", value));
        back_up(client, &backup);
        if (round != 1) expect_in_backup(&backup, "round", value);
    }
    /* A start tells no later moment than the file's. */
    long long saved = ask_integer(client, "LASTSAVE");
    cr_expect(ask_is(client, "OK", "SET round later"));
    redisFree(client);
    node_signal(cluster, 0, SIGKILL);
    node_start(cluster, 0);
    node_await_serving(cluster, 0);
    client = node_connect(cluster, 0);
    cr_expect(ask_is(client, "later", "GET round"));
    cr_expect_eq(ask_integer(client, "LASTSAVE"), saved);
    cr_expect_not(node_logged(cluster, 0, "is not loaded"), "nobody has put anything there");
}

Test(backups, it_does_so_on_every_node_of_three, .fini = end) {
    static struct backup backup;
    begin(3, NULL);
    cr_expect(ask_is(client, "OK", "SET where everywhere"));
    for (int node = 0; node < 3; node++) {
        redisContext *other = node_connect(cluster, node);
        back_up(other, &backup);
        redisFree(other);
    }
    expect_in_backup(&backup, "where", "everywhere");
}

/* Snapshots for the log's sake come and go, also while a save is asked for. */
Test(backups, what_the_log_needs_is_no_save, .fini = end) {
    static struct backup backup;
    static const char *const options[] = {"--raft-snapshot-log-min", "100kb",
                                          "--raft-snapshot-log-ratio", "1", NULL};
    begin(1, options);
    long long before = ask_integer(client, "LASTSAVE");
    char text[64];
    for (int i = 0; i < 300; i++)
        cr_assert(ask_is(client, "OK", "SET key %02000d", i));
    AWAIT((node_info_text(cluster, 0, "persistence", "rdb_saves", text, sizeof(text)),
           atoi(text) > 0));
    cr_expect_eq(ask_integer(client, "LASTSAVE"), before);
    cr_expect_not(has_file(0, "dump.rdb"));
    for (int i = 0; i < 300; i++)
        redisAppendCommand(client, "SET key %02000d", i);
    for (int i = 0; i < 300; i++) {
        redisReply *reply;
        cr_assert_eq(redisGetReply(client, (void **)&reply), REDIS_OK);
        freeReplyObject(reply);
    }
    cr_expect(ask_is(client, "OK", "SET last written"));
    back_up(client, &backup);
    expect_in_backup(&backup, "last", "written");
}

Test(backups, shutdown_save_leaves_the_last_state, .fini = end) {
    static struct backup backup;
    begin(1, NULL);
    cr_expect(ask_is(client, "OK", "SET last word"));
    struct path dump = path_of(0, "dump.rdb");
    cr_assert_eq(mkdir(dump.text, 0755), 0);
    cr_expect(ask_is(client,
                     "ERR Errors trying to SHUTDOWN. Check logs. (the save failed: input or output "
                     "failed; add FORCE "
                     "or use NOSAVE)",
                     "SHUTDOWN SAVE"));
    cr_assert_eq(rmdir(dump.text), 0);
    redisReply *reply = redisCommand(client, "SHUTDOWN SAVE");
    cr_expect_null(reply);
    node_await_exit(cluster, 0);
    backup.size = read_file(dump.text, backup.bytes, sizeof(backup.bytes));
    expect_in_backup(&backup, "last", "word");
}

/* --- what stands under the name ------------------------------------------------------------------
 */

/* A dump that is being copied is not changed, and one that somebody writes into is not the node's
 * state. */
Test(backups, the_file_is_a_copy_and_replaced_as_a_whole, .fini = end) {
    static char before[1 << 16], after[1 << 16];
    begin(1, NULL);
    cr_expect(ask_is(client, "OK", "SET k first"));
    cr_expect(ask_is(client, "OK", "SAVE"));
    struct path dump = path_of(0, "dump.rdb");
    size_t size = read_file(dump.text, before, sizeof(before));
    int copied = open(dump.text, O_RDONLY | O_CLOEXEC);
    cr_expect(ask_is(client, "OK", "SET k second"));
    cr_expect(ask_is(client, "OK", "SAVE"));
    cr_expect_eq(read(copied, after, sizeof(after)), (ssize_t)size);
    cr_expect_eq(memcmp(before, after, size), 0);
    close(copied);
    redisFree(client);
    write_into(dump.text, "rubbish", 7);
    node_signal(cluster, 0, SIGTERM);
    node_start(cluster, 0);
    node_await_serving(cluster, 0);
    client = node_connect(cluster, 0);
    cr_expect(ask_is(client, "second", "GET k"));
    cr_expect(ask_is(client, "OK", "SAVE"));
    cr_expect(file_is(0, "dump.rdb.kept-1", "rubbish"));
}

Test(backups, what_others_have_put_there_is_kept, .fini = end) {
    begin(1, NULL);
    struct path dump = path_of(0, "dump.rdb");
    write_into(dump.text, "mine", 4);
    cr_expect(ask_is(client, "OK", "SAVE"));
    node_await_log(cluster, 0,
                   "dump.rdb, which this server did not write, is kept as dump.rdb.kept-1");
    cr_expect(file_is(0, "dump.rdb.kept-1", "mine"));
    cr_expect(ask_is(client, "OK", "SAVE"));
    cr_expect_not(has_file(0, "dump.rdb.kept-2"), "its own is replaced");
    cr_assert_eq(unlink(dump.text), 0);
    cr_assert_eq(symlink("dump.rdb.kept-1", dump.text), 0);
    cr_expect(ask_is(client, "OK", "SAVE"));
    cr_expect(file_is(0, "dump.rdb.kept-1", "mine"), "nothing was written through the link");
    cr_expect(has_file(0, "dump.rdb.kept-2"));
    /* What can't be kept aside is left alone, and the save has failed. */
    long long saved = ask_integer(client, "LASTSAVE");
    cr_assert_eq(unlink(dump.text), 0);
    cr_assert_eq(mkdir(dump.text, 0755), 0);
    cr_expect(ask_is(client, "ERR the dump was not written: input or output failed", "SAVE"));
    node_await_log(cluster, 0, "dump.rdb: Is a directory");
    char status[16];
    node_info_text(cluster, 0, "persistence", "rdb_last_bgsave_status", status, sizeof(status));
    cr_expect_str_eq(status, "err");
    cr_expect_eq(ask_integer(client, "LASTSAVE"), saved);
    cr_assert_eq(rmdir(dump.text), 0);
    cr_expect(ask_is(client, "OK", "SAVE"));
}

static void start_with_name(const char *name) {
    const char *const options[] = {"--dbfilename", name, NULL};
    begin(1, options);
}

Test(backups, dbfilename_may_be_the_snapshots, .fini = end) {
    static struct backup backup;
    start_with_name("snapshot.rdb");
    cr_expect(ask_is(client, "OK", "SET k v"));
    back_up(client, &backup);
    expect_in_backup(&backup, "k", "v");
    cr_expect_not(has_file(0, "dump.rdb"));
}

Test(backups, no_other_file_of_the_nodes_is_written_over, .fini = end) {
    start_with_name("vote");
    cr_expect(ask_is(client, "ERR the dump was not written: input or output failed", "SAVE"));
    node_await_log(cluster, 0, "choose another dbfilename");
    redisFree(client);
    node_signal(cluster, 0, SIGKILL);
    node_start(cluster, 0);
    node_await_serving(cluster, 0);
    client = node_connect(cluster, 0);
}
