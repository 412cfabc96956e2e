/* redis_cli.c: see redis_cli.h. */
#include "src/admin/client/redis_cli.h"

#include <fnmatch.h>
#include <stdlib.h>

#include "src/admin/terminal.h"

const struct target *redis_cli_target(const struct address *node) {
    static struct buffer words;
    char *text = (char *)formatted("%s", getenv("REDIS_CLI") ?: ""), *rest;
    const char *program = strtok_r(text, " \t\r\n", &rest) ?: "redis-cli", *word;
    do {
        word = strtok_r(NULL, " \t\r\n", &rest);
        buffer_append(&words, &word, sizeof(word));
    } while (word != NULL);
    const char *name = strrchr(formatted("/%s", program), '/') + 1;
    if (fnmatch("@(redis|valkey)*([0-9])-cli", name, FNM_EXTMATCH) != 0) return NULL;
    return target_of_redis_cli((const char *const *)words.data, node);
}

const char *redis_cli_advice(enum failure failure, const char *error) {
    if (strstr(error, "wrong version number") != NULL)
        return "This port has no TLS: remove --tls from REDIS_CLI";
    if (failure != FAILURE_TLS && failure != FAILURE_FOREIGN &&
        strstr(error, "closed the connection") == NULL)
        return NULL;
    return "If this is a TLS port, set REDIS_CLI=\"redis-cli --tls --cacert ca.crt\", with "
           "--cert and --key if it requires a client certificate";
}
