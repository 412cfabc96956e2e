/* request.c: see request.h. */
#include "src/admin/client/request.h"

#include <unistd.h>

#include "src/admin/terminal.h"

enum { TIMEOUT_MS = 30 * 1000, ATTEMPTS_MAX = 20, PAUSE_US = 250 * 1000 };

static bool is_temporary(const char *error) {
    static const char *const codes[] = {"LOADING ", "CLUSTERDOWN ", "TRYAGAIN ", "UNKNOWN "};
    for (size_t i = 0; i < COUNT_OF(codes); i++)
        if (strncmp(error, codes[i], strlen(codes[i])) == 0) return true;
    return false;
}

struct outcome request_try(const struct target *target, const struct node *node,
                           const char *const *words) {
    static struct connection *connection; /* owns the reply */
    struct endpoint endpoint = target_endpoint(target, &node->answer->address);
    connection_close(connection);
    connection = connection_open(&endpoint, TIMEOUT_MS);
    for (int attempt = 1;; attempt++) {
        const redisReply *reply = connection_call(connection, TIMEOUT_MS, words);
        if (reply == NULL)
            return (struct outcome){NULL, formatted("%s", connection_error(connection))};
        if (reply->type != REDIS_REPLY_ERROR) return (struct outcome){reply, NULL};
        if (attempt == ATTEMPTS_MAX || !is_temporary(reply->str))
            return (struct outcome){reply, formatted("%s", reply->str)};
        usleep(PAUSE_US);
    }
}

const redisReply *request(const struct target *target, const struct node *node,
                          const char *const *words) {
    struct outcome outcome = request_try(target, node, words);
    if (outcome.error == NULL) return outcome.reply;
    bool is_denied = failure_of_error_reply(bytes_of_text(outcome.error)) == FAILURE_PERMISSION;
    fail(is_denied ? failure_advice(FAILURE_PERMISSION)
                   : "remove the cause, which hamok status may show, and repeat the command",
         "%s %s failed on %s: %s", words[0], words[1] == NULL ? "" : words[1], node->name,
         outcome.error);
}

const char *request_setting(const struct target *target, const struct node *node,
                            const char *name) {
    const redisReply *reply = request(target, node, WORDS("CONFIG", "GET", name));
    return reply->elements == 2 ? formatted("%s", reply->element[1]->str) : NULL;
}

bool request_has(const struct target *target, const struct node *node, const char *name) {
    const char *value = request_setting(target, node, name);
    return value != NULL && value[0] != '\0';
}
