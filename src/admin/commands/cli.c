/* cli.c: `hamok cli`. It logs in once itself, because redis-cli does not check that a certificate
 * has the host's name, and goes on after a failed login. */
#include <stdlib.h>

#include "base/memory.h"
#include "src/admin/commands.h"
#include "src/admin/core/text.h"
#include "src/admin/programs.h"
#include "src/admin/survey.h"
#include "src/admin/terminal.h"

enum { OWN_WORDS_MAX = 24 };

/* The options of redis-cli that take a value. */
static const char with_value[] =
    " -h -p -s -a -u -r -i -n -d -D -X -t --pass --sni --cacertdir --tls-ciphers --tls-ciphersuites"
    " --rdb --functions-rdb --pipe-timeout --pattern --quoted-pattern --count --eval --lru-test"
    " --memkeys-samples --intrinsic-latency --show-pushes ";

static const char **add_option(const char **at, const char *name, const char *value) {
    if (value == NULL) return at;
    *at++ = name;
    *at++ = value;
    return at;
}

/* Removes one of redis-cli's options from the words, and returns its value or NULL. The options end
 * where the Redis command begins. */
static const char *take_option(const char **words, const char *name) {
    const char *value = NULL;
    while (words[0] != NULL && words[0][0] == '-' && words[1] != NULL) {
        if (strcmp(words[0], name) != 0) {
            words += strstr(with_value, formatted(" %s ", words[0])) != NULL ? 2 : 1;
            continue;
        }
        value = words[1];
        for (size_t i = 0; (words[i] = words[i + 2]) != NULL;)
            i++;
    }
    return value;
}

static struct address choose_node(const struct target *target, const char **words) {
    const char *host = take_option(words, "-h"), *port = take_option(words, "-p");
    if (take_option(words, "-s") != NULL || take_option(words, "-u") != NULL)
        misuse("use --socket or --url", "-s and -u would send the password to another server");
    struct address address = target->seeds[0];
    if (host == NULL && port == NULL) return survey_data_node(target, SURVEY_ANY, NULL);
    if (target->socket != NULL) {
        if (port != NULL && strcmp(port, "0") == 0) return address; /* from hamok backup */
        misuse("use --setup or --url",
               "a socket reaches only its own node, so -h and -p do not work");
    }
    for (size_t i = 0; i < target->seed_count && host != NULL; i++)
        if (strcmp(target->seeds[i].host, host) == 0) address = target->seeds[i];
    struct address named;
    if (!address_parse(&named, bytes_of_text(host != NULL ? host : address.host), address.port) ||
        !address_make(&address, bytes_of_text(named.host),
                      port != NULL ? text_number(bytes_of_text(port)) : named.port))
        misuse("write it like: hamok cli -h a.example -p 6379", "the host or port is invalid");
    return address;
}

static int run(const struct invocation *invocation) {
    target_default_to_localhost(invocation);
    const struct target *target = target_open(invocation);
    struct address address = choose_node(target, invocation->arguments);
    const char *password = target_endpoint(target, &address).password;
    struct connection *connection = target_connect(target, &address);
    if (password == NULL || connection_needs_no_password(connection))
        unsetenv("REDISCLI_AUTH");
    else
        setenv("REDISCLI_AUTH", password, 1);
    unsetenv("VALKEYCLI_AUTH");
    connection_close(connection);

    static const char **words; /* reachable for a leak checker */
    const char **at = words =
        memory_allocate_zeroed((OWN_WORDS_MAX + invocation->count) * sizeof(*words));
    *at++ = "redis-cli";
    at = add_option(at, "-s", target->socket);
    if (target->socket == NULL) {
        *at++ = "-c";
        at = add_option(at, "-h", address.host);
        at = add_option(at, "-p", formatted("%u", address.port));
    }
    if (target->tls != NULL) *at++ = "--tls";
    at = add_option(at, "--user", target->user);
    at = add_option(at, "--cacert", target->files.ca);
    at = add_option(at, "--cert", target->files.certificate);
    at = add_option(at, "--key", target->files.key);
    for (size_t i = 0; invocation->arguments[i] != NULL; i++)
        *at++ = invocation->arguments[i];
    program_replace(words);
}

const struct command cli_command = {
    .name = "cli",
    .arguments = "[ARGUMENT...]",
    .summary = "run redis-cli with the connection settings",
    .details =
        "Runs redis-cli with these arguments on the node that the URL names, or on a data node\n"
        "that serves. -h HOST and -p PORT choose another node. After --, no argument is taken\n"
        "for an option of hamok.\n",
    .arguments_max = SIZE_MAX,
    .passes_options = true,
    .run = run,
};
