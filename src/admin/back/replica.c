/* replica.c: see replica.h. */
#include "src/admin/back/replica.h"

#include <unistd.h>

#include "src/admin/programs.h"
#include "src/admin/terminal.h"

#define FILES "/etc/redis/hamok"

enum { COPY_MS = 600 * 1000, POLL_US = 500 * 1000 };
enum { USER, PASSWORD, HOST, PORT, TLS, CERTIFICATE, KEY, CA, SETTING_COUNT };

static const struct {
    const char *name, *usual, *file;
} settings[] = {
    [USER] = {"masteruser", ""},
    [PASSWORD] = {"masterauth", ""},
    [HOST] = {"replica-announce-ip", ""},
    [PORT] = {"replica-announce-port", "0"},
    [TLS] = {"tls-replication", "no"},
    [CERTIFICATE] = {"tls-cert-file", "", FILES "/redis.crt"},
    [KEY] = {"tls-key-file", "", FILES "/redis.key"},
    [CA] = {"tls-ca-cert-file", "", FILES "/ca.crt"},
};

/* NULL for a setting that this Redis lacks. */
static const char *old[SETTING_COUNT], *wanted[SETTING_COUNT];

static bool set_from(struct remote *redis, size_t first, const char *const *values) {
    const char *words[2 * SETTING_COUNT + 3] = {"CONFIG", "SET"}, **word = words + 2;
    for (size_t i = first; i < SETTING_COUNT && old[i] != NULL; i++) {
        *word++ = settings[i].name;
        *word++ = values[i];
    }
    return remote_call(redis, words) != NULL;
}

bool replica_read(struct move *move) {
    struct remote *redis = &move->redis;
    for (size_t i = 0; i < SETTING_COUNT; i++)
        if ((old[i] = remote_setting(redis, settings[i].name)) == NULL &&
            (i < TLS || redis->failure != FAILURE_REFUSED))
            fail(remote_advice(redis), "%s: %s", remote_name(redis), redis->error);
    bool is_repeated = strcmp(old[USER], BACK_USER) == 0, has_tls = move->target->tls != NULL;
    for (size_t i = 0; i < SETTING_COUNT && old[i] != NULL; i++) {
        const char *file = settings[i].file;
        if (is_repeated && (file == NULL || strcmp(old[i], file) == 0)) old[i] = settings[i].usual;
        wanted[i] = file != NULL && has_tls && old[i][0] == '\0' ? file : old[i];
    }
    if (is_repeated && old[TLS] != NULL && redis->endpoint.tls != NULL) old[TLS] = "yes";
    const char *directory = old[TLS] == NULL ? NULL : remote_setting(redis, "tls-ca-cert-dir");
    if (directory != NULL && directory[0] != '\0') wanted[CA] = old[CA];
    wanted[USER] = BACK_USER;
    wanted[HOST] = redis->endpoint.address.host;
    wanted[PORT] = formatted("%u", redis->endpoint.address.port);
    wanted[TLS] = has_tls ? "yes" : "no";
    return is_repeated;
}

/* Redis loads the files at once, and changes nothing if that fails. */
static bool has_files(struct remote *redis) {
    if (set_from(redis, TLS, wanted) && set_from(redis, TLS, old)) return true;
    if (strstr(redis->error, "TLS") == NULL || redis->reply == NULL)
        fail(remote_advice(redis), "%s: %s", remote_name(redis), redis->error);
    return false;
}

void replica_check_tls(struct move *move, bool is_dry) {
    struct remote *redis = &move->redis;
    const char *setup = move->target->setup, *host = redis->endpoint.address.host;
    if (move->target->tls == NULL) return;
    if (old[TLS] == NULL)
        fail("use a build with TLS, or name a port of the cluster without TLS",
             "%s does not support TLS", remote_name(redis));
    if (has_files(redis)) return;
    if (setup == NULL)
        fail("put any certificate that the nodes accept, its key and the cluster's CA into " FILES
             " on its machine, as redis.crt, redis.key and ca.crt",
             "%s needs files for TLS, which its user can read", remote_name(redis));
    progress("Redis needs a certificate and the cluster's CA.%s",
             is_dry ? " Without --dry-run, this command issues it." : "");
    if (is_dry) return;
    const char *directory = formatted("%s%s", setup[0] == '-' ? "./" : "", setup);
    if (program_run(
            WORDS(program_sibling("hamok-certificates"), directory, formatted("redis=%s", host)),
            NULL) != 0)
        fail("remove that cause, and repeat the command", "no certificate was issued");
    progress("Copy them in another terminal:");
    progress(
        "  tar -cC %s --owner=redis redis.crt redis.key ca.crt | ssh root@%s tar -xC /etc/redis "
        "--one-top=hamok",
        shell_word(directory), host);
    progress("Waiting until Redis can read the files in " FILES);
    for (int64_t deadline_ms = connection_now_ms() + COPY_MS; !has_files(redis); usleep(POLL_US))
        if (!request_pause(deadline_ms))
            fail("copy the files, and repeat the command", "%s", redis->error);
}

void replica_attach(struct move *move, const char *password) {
    struct remote *redis = &move->redis;
    const struct address *node = &move->node->endpoint.address;
    wanted[PASSWORD] = password;
    if (!set_from(redis, USER, wanted) ||
        remote_call(redis, WORDS("REPLICAOF", node->host, formatted("%u", node->port))) == NULL)
        fail(remote_advice(redis), "%s: %s", remote_name(redis), redis->error);
}

bool replica_reset(struct move *move) {
    return set_from(&move->redis, USER, old);
}
