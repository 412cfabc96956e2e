/* agent.c: `hamok agent`. It reads the command line; src/agent does the work. */
#include <arpa/inet.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "src/admin/client/target.h"
#include "src/admin/commands.h"
#include "src/admin/terminal.h"
#include "src/agent/service.h"

static const struct target *target;

static struct ssl_ctx_st *reload_tls(void) {
    const char *error;
    return connection_load_tls(&target->files, &error);
}

static const char *tls_name(const char *host) {
    struct address address = {0};
    snprintf(address.host, sizeof(address.host), "%s", host);
    return target_endpoint(target, &address).sni ?: host;
}

static void read_listen(const char *text, struct service_settings *settings) {
    if (strchr(text, '/') != NULL) {
        settings->socket = text;
        return;
    }
    if (text[strspn(text, "0123456789")] == '\0') text = formatted("localhost:%s", text);
    struct address address;
    if (!address_parse(&address, bytes_of_text(text), DEFAULT_PORT))
        misuse("write it like --listen 6379, or --listen ./agent.sock",
               "--listen needs a port, or a path with a slash");
    bool is_localhost = strcmp(address.host, "localhost") == 0;
    if (!is_localhost && !(address_is_numeric(&address) && address_is_loopback(&address)))
        misuse("run an agent on each machine that has applications, and give --listen a port, or a "
               "path with a slash",
               "the agent listens only on loopback, and %s is not on it", address.host);
    settings->addresses = is_localhost ? "127.0.0.1 -::1" : formatted("%s", address.host);
    settings->port = address.port;
}

static bool input_is_pipe_or_socket(void) {
    struct stat status;
    return fstat(STDIN_FILENO, &status) == 0 &&
           (S_ISFIFO(status.st_mode) || S_ISSOCK(status.st_mode));
}

static int run(const struct invocation *invocation) {
    static struct agent_address seeds[URL_HOSTS_MAX];
    static struct service_settings settings = {seeds, .reload_tls = reload_tls,
                                               .tls_name = tls_name};
    read_listen(invocation_option(invocation, "--listen") ?: "6379", &settings);
    settings.exits_with_stdin = invocation_option(invocation, "--exit-with-stdin") != NULL;
    if (settings.exits_with_stdin && !input_is_pipe_or_socket())
        misuse("start the agent with one, and keep its other end open",
               "--exit-with-stdin needs a pipe or a socket as standard input");

    target = target_open_without_login(invocation);
    settings.tls = target->tls;
    settings.seed_count = target->seed_count;
    for (size_t i = 0; i < target->seed_count; i++) {
        snprintf(seeds[i].host, sizeof(seeds[i].host), "%s", target->seeds[i].host);
        seeds[i].port = target->seeds[i].port;
    }
    settings.admits_other_users = invocation_option(invocation, "--shared") != NULL ||
                                  (settings.socket == NULL && target->files.certificate == NULL);

    struct service_failure failure = service_run(&settings);
    if (failure.cause != NULL) fail(failure.remedy, "%s", failure.cause);
    return 0;
}

static const struct option_row options[] = {
    {"--listen", "PORT|PATH", "a loopback port, or the path of a Unix socket; default: 6379"},
    {"--shared", NULL, "let all local users use the socket, or the client certificate"},
    {"--exit-with-stdin", NULL, "stop at the end of standard input"},
    {0},
};

const struct command agent_command = {
    .name = "agent",
    .arguments = "",
    .summary = "serve local applications like one Redis, and hide the failure of a node",
    .details =
        "Runs beside an application, which connects to it as to a single Redis and logs in with\n"
        "its own password. If a node fails, the agent continues on another one, and each command\n"
        "runs once. It needs no password itself, and does not work with cluster mode.\n",
    .options = options,
    .run = run,
};
