/* redis_url.c: see redis_url.h. */
#include "src/admin/redis_url.h"

#include <stdlib.h>
#include <unistd.h>

#include "src/admin/secrets.h"
#include "src/admin/terminal.h"

static const char *secret(const char *variable) {
    const char *value = getenv(variable);
    return value == NULL || value[0] == '\0' ? NULL : value;
}

static _Noreturn void fail_on(const struct remote *remote) {
    fail(remote_advice(remote), "%s: %s", remote_name(remote), remote->error);
}

static struct url url;

static void refuse_password(void) {
    if (url.password[0] != '\0')
        misuse("put the password into SOURCE_AUTH, or leave it out to be asked. Name a user with "
               "--source-user",
               "the URL has a password, which other users can see in the list of processes");
}

static void ask_password(struct remote *redis) {
    if (!isatty(STDIN_FILENO)) {
        refuse_password();
        fail("put it into SOURCE_AUTH, or a Sentinel's into SENTINEL_AUTH", "%s needs a password",
             remote_name(redis));
    }
    redis->endpoint.password = secret_read(formatted("the password of %s", remote_name(redis)));
}

/* Only the password can show that the word of WORD@HOST is a user. */
static void log_in(struct remote *redis) {
    struct endpoint *endpoint = &redis->endpoint;
    endpoint->password = secret("SOURCE_AUTH");
    if (endpoint->password == NULL && (endpoint->user != NULL || url.is_ambiguous ||
                                       (!remote_refresh(redis) && redis->failure == FAILURE_LOGIN)))
        ask_password(redis);
    if (url.user[0] == '\0') url_settle(&url, endpoint->user, endpoint->password);
    refuse_password();
    if (endpoint->user == NULL && url.user[0] != '\0') endpoint->user = url.user;
    if (!remote_refresh(redis)) fail_on(redis);
    /* A needless masterauth would break the link. */
    if (connection_needs_no_password(redis->connection)) endpoint->password = NULL;
}

/* The master that a Sentinel names, or else the first host that answers. A Sentinel may have no
 * password, its own, or that of Redis. */
static void find_master(struct remote *redis, const char *name) {
    static struct remote host; /* reachable for a leak checker */
    host.endpoint = redis->endpoint;
    host.endpoint.user = NULL;
    host.endpoint.password = secret("SENTINEL_AUTH");
    for (size_t i = 0;; i++) {
        if (i == url.host_count) fail_on(&host);
        redis->endpoint.address = host.endpoint.address = url.hosts[i];
        if (remote_refresh(&host) || host.failure >= FAILURE_REFUSED) break;
    }
    struct bytes info = host.info;
    if (text_field(info, "sentinel_masters").size == 0) {
        log_in(redis);
        info = redis->info;
        if (text_field(info, "sentinel_masters").size == 0) return;
    }
    if (!copy_find_master(info, name, &redis->endpoint.address))
        fail("choose one of its SENTINEL MASTERS with --master NAME", "the Sentinel at %s %s",
             remote_name(&host), name == NULL ? "has no single master" : "has no such master");
    progress("The Sentinel at %s names the master %s", remote_name(&host), remote_name(redis));
    remote_disconnect(redis);
    log_in(redis);
}

/* The user may believe that they encrypt the connection to Redis. */
static void refuse_tls_options(const struct invocation *invocation) {
    for (const char *const *name = WORDS("--tls", "--source-cacert", "--source-cert");
         *name != NULL; name++)
        if (invocation_option(invocation, *name) != NULL)
            misuse("begin Redis's URL with rediss://. If only the cluster has TLS, name it with "
                   "--setup or --url rediss://HOST instead",
                   "%s is given, but the connection to Redis would not use TLS", *name);
}

struct move *redis_url_open(const struct invocation *invocation, bool takes_cluster_mode) {
    const char *error = url_parse(&url, bytes_of_text(invocation->arguments[0]));
    if (error != NULL) misuse("write it like redis://old.example", "the URL is invalid: %s", error);
    if (!url.is_ambiguous) refuse_password();
    if (!url.has_tls) refuse_tls_options(invocation);
    struct tls_files files = {0};
    options_apply_url(&url, &files, url.has_tls);
    if (url.database > 0) progress("Note: the URL names a database, but all databases are copied");
    struct move *move = move_open(invocation, takes_cluster_mode);
    struct endpoint *source = &move->redis.endpoint;
    source->user = invocation_option(invocation, "--source-user");
    if (source->user == NULL && url.user[0] != '\0') source->user = url.user;
    source->tls = url.has_tls ? move_load_tls(invocation, files) : NULL;
    find_master(&move->redis, invocation_option(invocation, "--master"));
    return move;
}
