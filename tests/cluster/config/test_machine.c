/* test_machine.c: servers on machines that are not as kind as the one they were built on. */
#include <criterion/criterion.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/harness/harness.h"

/* pytest marks of this file: no_sanitizers */

static struct cluster *cluster;

static void end(void) {
    cluster_destroy(cluster);
    cluster = NULL;
}

/* The plain build also where the other tests use a sanitizer's, which asks for more than these
 * machines give. */
static void start_confined(int count) {
    setenv("HAMOK_CONFINED", HAMOK_SERVER_BUILT, 1);
    setenv("HAMOK_SERVER", HAMOK_CONFINED, 1);
    cluster = cluster_create_running(count, NULL);
}

static void expect_verified(redisContext *client) {
    redisReply *reply = ask(client, "RAFT VERIFY");
    cr_expect_neq(reply->type, REDIS_REPLY_ERROR, "%s", reply->str);
    freeReplyObject(reply);
}

/* Everything for which a thread or child of its own would like another priority. */
static void use_threads_and_children(int node) {
    redisContext *client = node_connect(cluster, node);
    cr_expect(ask_is(client, "OK", "SET key value"));
    cr_expect_gt(ask_integer(client, "RAFT SNAPSHOT"), 0);
    expect_verified(client);
    cr_expect(ask_is(client, "OK", "FLUSHALL"));
    redisFree(client);
}

Test(machine, debians_unit_for_redis_will_do, .fini = end) {
    for (int count = 1; count <= 3; count += 2) {
        start_confined(count);
        use_threads_and_children(count - 1);
        cluster_expect_equal(cluster);
        for (int node = 0; node < count; node++) {
            cr_expect(node_logged(cluster, node, "This process may not change thread priorities"));
            int status = node_signal(cluster, node, SIGTERM);
            cr_expect(WIFEXITED(status) && WEXITSTATUS(status) == 0, "wait status %x", status);
        }
        end();
    }
}

/* --- memory ---------------------------------------------------------------------------------- */

enum { PARTS = 60, PART_BYTES = 1000000 };

static long long resident_bytes(void) {
    char text[32];
    node_info_text(cluster, 0, "memory", "used_memory_rss", text, sizeof(text));
    return atoll(text);
}

static bool has_background_thread(void) {
    char path[64], line[64];
    bool found = false;
    snprintf(path, sizeof(path), "/proc/%d/task", cluster->nodes[0].pid);
    DIR *tasks = opendir(path);
    cr_assert_not_null(tasks);
    const struct dirent *task;
    while (!found && (task = readdir(tasks)) != NULL) {
        snprintf(path, sizeof(path), "/proc/%d/task/%.20s/comm", cluster->nodes[0].pid,
                 task->d_name);
        FILE *name = fopen(path, "re");
        if (name == NULL) continue;
        found = fgets(line, sizeof(line), name) != NULL && strncmp(line, "jemalloc_bg", 11) == 0;
        fclose(name);
    }
    closedir(tasks);
    return found;
}

/* Nothing is asked of it meanwhile but how much it has. */
Test(machine, an_idle_node_gives_its_memory_back, .fini = end) {
    unsetenv("HAMOK_SERVER");                       /* Other allocators give nothing back. */
    setenv("MALLOC_CONF", "dirty_decay_ms:500", 1); /* ten seconds, if nobody says so */
    cluster = cluster_create_running(1, NULL);
    redisContext *client = node_connect(cluster, 0);
    long long before = resident_bytes();
    for (int i = 0; i < PARTS; i++) {
        for (int k = 0; k < PART_BYTES / 1000; k++)
            redisAppendCommand(client, "SET key:%d:%d %01000d", i, k, k);
        for (int k = 0; k < PART_BYTES / 1000; k++) {
            redisReply *reply = NULL;
            cr_assert_eq(redisGetReply(client, (void **)&reply), REDIS_OK);
            freeReplyObject(reply);
        }
    }
    cr_expect_gt(resident_bytes(), before + (long long)PARTS * PART_BYTES);
    cr_expect(ask_is(client, "OK", "FLUSHALL"));
    AWAIT(resident_bytes() < before + PARTS * PART_BYTES / 3);
    cr_expect(has_background_thread());
    cr_expect(ask_is(client, "OK", "CONFIG SET jemalloc-bg-thread no"));
    AWAIT(!has_background_thread());
    redisFree(client);
}

/* --- file systems ------------------------------------------------------------------------------
 */

struct place {
    char path[2 * CLUSTER_PATH_MAX];
};
static struct place place_of(const char *name) {
    struct place place;
    snprintf(place.path, sizeof(place.path), "%s/%s", cluster->root, name);
    return place;
}

/* Mounts are this test's alone, and end with it. */
static void begin_mounting(void) {
    if (unshare(CLONE_NEWNS) != 0 || mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0)
        cr_skip_test("may not mount: %s", strerror(errno));
    unsetenv("HAMOK_SERVER"); /* A sanitizer's build needs more room. */
    cluster = cluster_create(1, NULL);
    cr_assert_eq(mkdir(cluster->nodes[0].directory, 0755), 0);
}

static void end_mounting(void) {
    if (cluster == NULL) return;
    if (cluster->nodes[0].pid != 0) (void)node_signal(cluster, 0, SIGKILL);
    (void)umount(cluster->nodes[0].directory);
    (void)umount(place_of("memory").path);
    end();
}

/* Live systems. Files can be opened for direct I/O there, and can't be read or written then. */
/* pytest marks: smoke */
Test(machine, an_overlay_above_memory_will_do, .fini = end_mounting) {
    static const char *const parts[] = {"memory/lower", "memory/upper", "memory/work"};
    char options[4 * CLUSTER_PATH_MAX];
    begin_mounting();
    struct place memory = place_of("memory");
    cr_assert_eq(mkdir(memory.path, 0755), 0);
    cr_assert_eq(mount("none", memory.path, "ramfs", 0, NULL), 0, "%s", strerror(errno));
    for (size_t i = 0; i < COUNT_OF(parts); i++)
        cr_assert_eq(mkdir(place_of(parts[i]).path, 0755), 0);
    snprintf(options, sizeof(options), "lowerdir=%s/lower,upperdir=%s/upper,workdir=%s/work",
             memory.path, memory.path, memory.path);
    if (mount("overlay", cluster->nodes[0].directory, "overlay", 0, options) != 0)
        cr_skip_test("no overlay above ramfs: %s", strerror(errno));
    for (int life = 1; life <= 2; life++) {
        node_start(cluster, 0);
        node_await_serving(cluster, 0);
        redisContext *client = node_connect(cluster, 0);
        cr_expect_eq(ask_integer(client, "INCR lives"), life);
        redisFree(client);
        cr_expect_eq(node_signal(cluster, 0, SIGTERM), 0);
    }
}

static void fill_disk(void) {
    static const char bytes[1 << 20];
    int fd = open(place_of("node1/ballast").path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    cr_assert_geq(fd, 0);
    for (size_t size = sizeof(bytes); size >= 4096;)
        if (write(fd, bytes, size) <= 0 || fsync(fd) != 0) size /= 2;
    close(fd);
}

/* The log's files have their room, so writes go on for as long as those have. */
Test(machine, a_full_btrfs_takes_what_the_log_has_room_for, .fini = end_mounting) {
    char command[4 * CLUSTER_PATH_MAX];
    if (access("/sbin/mkfs.btrfs", X_OK) != 0) cr_skip_test("no mkfs.btrfs");
    begin_mounting();
    snprintf(command, sizeof(command),
             "truncate -s 256M %s/image && mkfs.btrfs -q %s/image && mount -o loop %s/image %s",
             cluster->root, cluster->root, cluster->root, cluster->nodes[0].directory);
    bool mounted = system(command) == 0; /* NOLINT(concurrency-mt-unsafe) */
    if (!mounted) cr_skip_test("can't mount a btrfs in a file");
    node_start(cluster, 0);
    node_await_serving(cluster, 0);
    redisContext *client = node_connect(cluster, 0);
    AWAIT(access(place_of("node1/log-0000000004").path, F_OK) == 0); /* the last of the reserve */
    fill_disk();
    for (int i = 1; i <= 100; i++)
        cr_assert_eq(ask_integer(client, "INCR counter"), i);
    redisFree(client);
    cr_expect_eq(node_signal(cluster, 0, SIGTERM), 0);
}
