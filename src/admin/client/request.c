/* request.c: see request.h. */
#include "src/admin/client/request.h"

#include <unistd.h>

#include "src/admin/terminal.h"

enum { REMOTE_TIMEOUT_MS = 5000, NODE_TIMEOUT_MS = 30 * 1000 };
enum { ATTEMPTS_MAX = 20, RETRY_US = 250 * 1000, PAUSE_US = 50 * 1000 };

bool request_is_temporary(const char *error) {
    static const char *const codes[] = {"LOADING ", "CLUSTERDOWN ", "TRYAGAIN ", "UNKNOWN ",
                                        "ERR max number of clients"};
    for (size_t i = 0; i < COUNT_OF(codes); i++)
        if (strncmp(error, codes[i], strlen(codes[i])) == 0) return true;
    return false;
}

const char *request_advice(void) {
    return formatted("remove the cause, and repeat the command. For the cause, see: %s",
                     HAMOK("status"));
}

bool request_pause(int64_t deadline_ms) {
    if (connection_now_ms() >= deadline_ms) return false;
    usleep(PAUSE_US);
    return true;
}

const char *remote_name(const struct remote *remote) {
    const struct endpoint *endpoint = &remote->endpoint;
    if (endpoint->socket != NULL) return endpoint->socket;
    return formatted("%s", address_text(&endpoint->address).text);
}

const redisReply *remote_call(struct remote *remote, const char *const *words) {
    for (int attempt = 1; remote_try(remote, words) == NULL; attempt++) {
        if (attempt == ATTEMPTS_MAX || !request_is_temporary(remote->error)) return NULL;
        usleep(RETRY_US);
    }
    return remote->reply;
}

const redisReply *remote_try(struct remote *remote, const char *const *words) {
    int timeout_ms = remote->timeout_ms > 0 ? remote->timeout_ms : REMOTE_TIMEOUT_MS;
    if (remote->failure != FAILURE_NONE) remote_disconnect(remote);
    for (bool was_open = remote->connection != NULL;; was_open = false) {
        if (!was_open) remote->connection = connection_open(&remote->endpoint, timeout_ms);
        const redisReply *reply = connection_call(remote->connection, timeout_ms, words);
        remote->reply = reply;
        remote->failure = connection_failure(remote->connection);
        if (reply != NULL && reply->type != REDIS_REPLY_ERROR) return reply;
        const char *error = reply != NULL ? reply->str : connection_error(remote->connection);
        /* The error for an unknown command would repeat its arguments, which may be secrets. */
        const char *echo = strstr(error, ", with args");
        remote->error = formatted("%.*s", echo == NULL ? -1 : (int)(echo - error), error);
        if (reply != NULL) remote->failure = failure_of_error_reply(bytes_of_text(error));
        if (!was_open || remote->failure != FAILURE_NETWORK) return NULL;
        remote_disconnect(remote);
    }
}

bool remote_refresh(struct remote *remote) {
    const redisReply *reply = remote_call(remote, WORDS("INFO"));
    if (reply == NULL) return false;
    buffer_clear(&remote->text);
    buffer_append(&remote->text, reply->str, reply->len);
    remote->info = buffer_bytes(&remote->text);
    return true;
}

static const char *setting_of(const redisReply *reply) {
    if (reply->elements != 2) return NULL;
    return formatted("%.*s", SPAN(bytes_of(reply->element[1]->str, reply->element[1]->len)));
}

const char *remote_setting(struct remote *remote, const char *name) {
    const redisReply *reply = remote_call(remote, WORDS("CONFIG", "GET", name));
    if (reply == NULL) return NULL;
    const char *value = setting_of(reply);
    if (value != NULL) return value;
    remote->failure = FAILURE_REFUSED;
    remote->error = formatted("CONFIG GET does not show %s", name);
    return NULL;
}

void remote_disconnect(struct remote *remote) {
    connection_close(remote->connection);
    remote->connection = NULL;
    remote->reply = NULL;
}

void remote_clear(struct remote *remote) {
    remote_disconnect(remote);
    buffer_clear(&remote->text);
    remote->info = BYTES("");
}

struct outcome request_try(const struct target *target, const struct node *node,
                           const char *const *words) {
    static struct remote remote = {.timeout_ms = NODE_TIMEOUT_MS}; /* owns the reply */
    remote_disconnect(&remote);
    remote.endpoint = target_endpoint(target, &node->answer->address);
    bool is_done = remote_call(&remote, words) != NULL;
    return (struct outcome){remote.reply, is_done ? NULL : remote.error};
}

const redisReply *request(const struct target *target, const struct node *node,
                          const char *const *words) {
    struct outcome outcome = request_try(target, node, words);
    if (outcome.error == NULL) return outcome.reply;
    bool is_denied = failure_of_error_reply(bytes_of_text(outcome.error)) == FAILURE_PERMISSION;
    fail(is_denied ? failure_advice(FAILURE_PERMISSION) : request_advice(),
         "%s %s failed on %s: %s", words[0], words[1] == NULL ? "" : words[1], node->name,
         outcome.error);
}

const char *request_setting(const struct target *target, const struct node *node,
                            const char *name) {
    return setting_of(request(target, node, WORDS("CONFIG", "GET", name)));
}

bool request_has(const struct target *target, const struct node *node, const char *name) {
    const char *value = request_setting(target, node, name);
    return value != NULL && value[0] != '\0';
}

static bool shows_cluster_mode(const redisReply *info) {
    return info != NULL && text_is(text_field(bytes_of(info->str, info->len), "cluster_mode"), "1");
}

bool remote_is_in_cluster_mode(struct remote *remote) {
    return shows_cluster_mode(remote_call(remote, WORDS("INFO", "standalone")));
}

bool request_is_in_cluster_mode(const struct target *target, const struct node *node) {
    return shows_cluster_mode(request(target, node, WORDS("INFO", "standalone")));
}
