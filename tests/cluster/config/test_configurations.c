/* test_configurations.c: the redis.conf that people bring along: all that Debian's redis-server
 * knows, what its CONFIG REWRITE leaves, and the forms in which files are saved. */
#include <criterion/criterion.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/harness/harness.h"

#define OPTIONS(...) ((const char *const[]){__VA_ARGS__, NULL})

static struct cluster *cluster;
static char path[CLUSTER_PATH_MAX + 32]; /* of the file that a test is about */

static void begin(void) {
    cluster = cluster_create(1, NULL);
    snprintf(path, sizeof(path), "%s/redis.conf", cluster->root);
}

static void end(void) {
    cluster_destroy(cluster);
}

static void write_bytes(const char *to, const char *data, size_t size) {
    FILE *file = fopen(to, "we");
    cr_assert_not_null(file);
    cr_assert_eq(fwrite(data, 1, size, file), size);
    cr_assert_eq(fclose(file), 0);
}

static void write_text(const char *to, const char *text) {
    write_bytes(to, text, strlen(text));
}

static void stop(void) {
    cr_expect_eq(node_signal(cluster, 0, SIGTERM), 0);
}

/* --- what Redis knows and writes ------------------------------------------------------------- */

/* Its socket is there a moment before it listens. */
static bool connects(struct redis *redis) {
    redis->client = redisConnectUnix(redis->socket);
    cr_assert_not_null(redis->client);
    if (redis->client->err == 0) return true;
    redisFree(redis->client);
    return false;
}

/* Redis on the test's file; the password is "foo". */
static void start_redis_on_file(struct redis *redis) {
    char text[3 * CLUSTER_PATH_MAX];
    snprintf(redis->socket, sizeof(redis->socket), "%.200s/redis.sock", cluster->root);
    snprintf(text, sizeof(text),
             "port 0\nunixsocket %s\ndir %s\nrequirepass foo\nlogfile redis.log\n", redis->socket,
             cluster->root);
    write_text(path, text);
    pid_t parent = getpid();
    redis->pid = fork();
    cr_assert_geq(redis->pid, 0);
    if (redis->pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        if (getppid() == parent) execlp("redis-server", "redis-server", path, NULL);
        _exit(1);
    }
    AWAIT(connects(redis));
    AWAIT(answers(redis->client, "OK", "AUTH foo"));
}

/* These are the test's own, whatever the file says. */
#define OWN_PLACES "--unixsocket", "", "--logfile", "", "--pidfile", "", "--daemonize", "no"

static redisContext *start_with_password(const char *password) {
    redisContext *client;
    node_start_with(cluster, 0, NULL, OPTIONS(path, OWN_PLACES));
    AWAIT((client = node_try_connect(cluster, 0)) != NULL);
    AWAIT(answers(client, "OK", "AUTH %s", password));
    return client;
}

/* It ends with a line about the user "default", its password's SHA-256 in it. */
/* pytest marks: smoke */
Test(configurations, takes_the_file_that_redis_has_rewritten, .init = begin, .fini = end) {
    struct redis redis;
    start_redis_on_file(&redis);
    cr_expect(ask_is(redis.client, "OK", "CONFIG SET maxmemory 100mb loglevel verbose"));
    cr_expect(ask_is(redis.client, "OK", "CONFIG REWRITE"));
    redis_end(&redis);
    redisContext *client = start_with_password("foo");
    AWAIT(answers(client, "OK", "SET a b"));
    redisReply *reply = ask(client, "CONFIG GET maxmemory");
    cr_expect_str_eq(reply->element[1]->str, "104857600");
    freeReplyObject(reply);
    /* Another password is in the file that is written now, and nothing that contradicts it. */
    cr_expect(ask_is(client, "OK", "CONFIG SET requirepass bar"));
    cr_expect(ask_is(client, "OK", "CONFIG REWRITE"));
    redisFree(client);
    stop();
    client = start_with_password("bar");
    redisFree(client);
    stop();
    /* The line about the user comes last, as in Redis, and a broken one is named. */
    write_text(path, "requirepass new\nuser default on >secret ~* &* +@nosuch\n");
    node_start_with(cluster, 0, NULL, OPTIONS(path));
    node_expect_refused(cluster, 0,
                        "at line 2 >>> 'user default' Error in user declaration "
                        "'default': Error in applying operation '+@nosuch'");
}

/* Directives that Redis has without showing them, and lines that it takes and forgets. */
static const char *const unshown[] = {"aof-disable-auto-gc",
                                      "key-load-delay",
                                      "loading-process-events-interval-bytes",
                                      "lua-enable-deprecated-api",
                                      "rdb-key-save-delay",
                                      "use-exit-on-panic",
                                      "watchdog-period"};

static void append_directive(FILE *file, redisContext *redis, const char *name) {
    redisReply *reply = ask(redis, "CONFIG GET %s", name);
    cr_assert_eq(reply->elements, 2, "%s", name);
    const char *value = reply->element[1]->str;
    bool is_place = strcmp(name, "dir") == 0 || strcmp(name, "port") == 0;
    /* "replicaof" has no value that a file could have. */
    bool is_left = is_place || (strstr(name, "of") != NULL && value[0] == '\0');
    if (!is_left) fprintf(file, "%s \"%s\"\n", name, value);
    freeReplyObject(reply);
}

static void expect_known(redisContext *client, const char *name) {
    redisReply *reply = ask(client, "CONFIG GET %s", name);
    cr_expect_eq(reply->elements, 2, "CONFIG GET %s", name);
    freeReplyObject(reply);
}

Test(configurations, takes_every_directive_that_redis_has, .init = begin, .fini = end) {
    struct redis redis;
    redis_start(&redis, cluster->root, "none.rdb");
    redisReply *all = ask(redis.client, "CONFIG GET *");
    cr_assert_gt(all->elements, 300);
    FILE *file = fopen(path, "we");
    cr_assert_not_null(file);
    for (size_t i = 0; i < all->elements; i += 2)
        append_directive(file, redis.client, all->element[i]->str);
    for (size_t i = 0; i < COUNT_OF(unshown); i++)
        append_directive(file, redis.client, unshown[i]);
    fputs("list-max-ziplist-entries 512\nlist-max-ziplist-value 64\nlua-replicate-commands yes\n"
          "databases 1000\n",
          file);
    cr_assert_eq(fclose(file), 0);
    redis_end(&redis);
    node_start_with(cluster, 0, NULL, OPTIONS(path, OWN_PLACES));
    node_await_serving(cluster, 0);
    node_await_log(cluster, 0,
                   "Without effect: list-max-ziplist-entries, list-max-ziplist-value (");
    node_await_log(cluster, 0, "databases is limited to 256");
    cr_expect_not(node_logged(cluster, 0, "Without effect: tls-port")); /* 0 is what is so */
    redisContext *client = node_connect(cluster, 0);
    for (size_t i = 0; i < all->elements; i += 2)
        expect_known(client, all->element[i]->str);
    for (size_t i = 0; i < COUNT_OF(unshown); i++)
        expect_known(client, unshown[i]);
    redisReply *shown = ask(client, "CONFIG GET *-delay");
    for (size_t i = 0; i < shown->elements; i += 2)
        cr_expect_str_neq(shown->element[i]->str, "key-load-delay");
    cr_expect(ask_is(client, "OK", "CONFIG SET watchdog-period 0 tls-port 0 tls-cluster no"));
    cr_expect(ask_is(client,
                     "ERR Unknown option or number of arguments for CONFIG SET - "
                     "'lua-replicate-commands'",
                     "CONFIG SET lua-replicate-commands yes"));
    freeReplyObject(shown);
    freeReplyObject(all);
    redisFree(client);
    stop();
}

/* --- how files are saved, found and added to ------------------------------------------------- */

static bool has_value(const char *name, const char *value) {
    redisContext *client = node_connect(cluster, 0);
    redisReply *reply = ask(client, "CONFIG GET %s", name);
    cr_assert_eq(reply->elements, 2, "%s", name);
    bool has_it = strcmp(reply->element[1]->str, value) == 0;
    freeReplyObject(reply);
    redisFree(client);
    return has_it;
}

static void expect_value(const char *name, const char *value) {
    cr_expect(has_value(name, value), "%s", name);
}

Test(configurations, reads_files_as_editors_save_them, .init = begin, .fini = end) {
    write_text(path, "\xef\xbb\xbfhz 11\r\ntimeout 12\r\n");
    node_start_with(cluster, 0, NULL, OPTIONS(path));
    node_await_serving(cluster, 0);
    expect_value("hz", "11");
    redisContext *client = node_connect(cluster, 0);
    cr_expect(ask_is(client, "OK", "CONFIG SET hz 13"));
    cr_expect(ask_is(client, "OK", "CONFIG REWRITE"));
    redisFree(client);
    stop();
    node_start_with(cluster, 0, NULL, OPTIONS(path));
    node_await_serving(cluster, 0);
    expect_value("hz", "13");
    expect_value("timeout", "12");
    stop();
    static const char utf16[] = "\xff\xfeh\0z\0 \0001\0\n";
    write_bytes(path, utf16, sizeof(utf16));
    node_start_with(cluster, 0, NULL, OPTIONS(path));
    node_expect_refused(cluster, 0, "redis.conf' is saved as UTF-16 or UTF-32: save it as UTF-8");
}

/* Relative names count from `dir` as soon as a line has named it; else from where it was started.
 */
Test(configurations, includes_files_as_redis_does, .init = begin, .fini = end) {
    char text[2 * CLUSTER_PATH_MAX], included[CLUSTER_PATH_MAX + 32];
    snprintf(included, sizeof(included), "%s/more", cluster->root);
    cr_assert_eq(mkdir(included, 0755), 0);
    snprintf(included, sizeof(included), "%s/more/own.conf", cluster->root);
    write_text(included, "\xef\xbb\xbftimeout 21\n");
    snprintf(text, sizeof(text), "dir %s/more\ninclude own.conf\ninclude none-*.conf\n",
             cluster->root);
    write_text(path, text);
    /* The first directive behind the file may stand without dashes, and a tab separates too. */
    node_start_with(cluster, 0, NULL, OPTIONS(path, "--hz\t14", "--proto-max-bulk-len", "2mb"));
    node_await_serving(cluster, 0);
    expect_value("timeout", "21");
    expect_value("hz", "14");
    AWAIT(has_value("proto-max-bulk-len", "2097152")); /* It goes through the log. */
    stop();
}
