/* startup_check.c: see startup_check.h. */
#include "src/server/startup_check.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "src/server/cluster/placement.h"
#include "src/server/commands/registry.h"
#include "src/server/config/secret_files.h"
#include "src/server/control/startup_driver.h"
#include "src/server/http/http_server.h"
#include "src/server/net/credentials.h"

static bool can_create(const char *path) {
    size_t size = strlen(path);
    while (size > 0 && path[size - 1] == '/')
        size--;
    while (size > 0 && path[size - 1] != '/')
        size--;
    char parent[PATH_MAX];
    snprintf(parent, sizeof(parent), "%.*s.", (int)size, path);
    return access(parent, W_OK | X_OK) == 0;
}

/* A start would create a missing directory. Relative paths count from it. */
static bool check_directory(const struct config *config, bool *exists, struct buffer *error) {
    const char *dir = CONFIG_STRING(config, DIR);
    *exists = chdir(dir) == 0;
    if (*exists ? access(".", W_OK | X_OK) == 0 : errno == ENOENT && can_create(dir)) return true;
    buffer_append_format(error,
                         "can't use the data directory '%s': %s: make sure that it exists and is "
                         "writable by this user, or choose another --dir",
                         dir, strerror(errno));
    return false;
}

static bool check_log_file(const struct config *config, bool has_directory, struct buffer *error) {
    const char *path = CONFIG_STRING(config, LOGFILE);
    if (path[0] == '\0' || (!has_directory && path[0] != '/')) return true;
    if (access(path, W_OK) == 0 || (errno == ENOENT && can_create(path))) return true;
    buffer_append_format(error, "can't open the log file '%s': %s: correct the logfile directive",
                         path, strerror(errno));
    return false;
}

static bool check_certificates(const struct config *config, struct buffer *error) {
    struct credentials_contexts contexts;
    if (!credentials_read(config, &contexts, error)) return false;
    credentials_clear(&contexts);
    error->size = 0; /* about files that nothing uses */
    return true;
}

/* A start finds this out when it opens the second one. */
static bool check_ports(const struct config *config, struct buffer *error) {
    bool has_peers = placement_lists_peers(config) || CONFIG_STRING(config, JOIN)[0] != '\0';
    bool http_follows_bind = CONFIG_STRING(config, HTTP_BIND)[0] == '\0';
    const struct {
        const char *name;
        int64_t number;
    } ports[] = {
        {"port", CONFIG_NUMBER(config, PORT)},
        {"tls-port", CONFIG_NUMBER(config, TLS_PORT)},
        {"standalone-port", CONFIG_NUMBER(config, STANDALONE_PORT)},
        {"standalone-tls-port", CONFIG_NUMBER(config, STANDALONE_TLS_PORT)},
        {"cluster-client-port", CONFIG_NUMBER(config, CLUSTER_CLIENT_PORT)},
        {"cluster-client-tls-port", CONFIG_NUMBER(config, CLUSTER_CLIENT_TLS_PORT)},
        {"the peer port", has_peers ? config_own_port(config) + PEER_PORT_OFFSET : 0},
        {"sentinel-port", CONFIG_NUMBER(config, SENTINEL_PORT)},
        {"sentinel-tls-port", CONFIG_NUMBER(config, SENTINEL_TLS_PORT)},
        {"http-port", http_follows_bind ? CONFIG_NUMBER(config, HTTP_PORT) : 0},
    };
    for (size_t i = 0; i < COUNT_OF(ports); i++) {
        for (size_t k = 0; k < i; k++) {
            if (ports[i].number == 0 || ports[i].number != ports[k].number) continue;
            buffer_append_format(error, "%s and %s are both %lld: choose different ports",
                                 ports[k].name, ports[i].name, (long long)ports[i].number);
            return false;
        }
    }
    return true;
}

bool startup_check_config(struct server *server, struct buffer *error) {
    struct config *config = &server->config;
    bool has_directory;
    if (!check_ports(config, error)) return false;
    if (CONFIG_NUMBER(config, HTTP_PORT) != 0 && !http_server_is_supported(error)) return false;
    if (!check_directory(config, &has_directory, error)) return false;
    if (!check_log_file(config, has_directory, error)) return false;
    if (!secret_files_read(config, error)) return false;
    server->registry = command_registry_create();
    registry_fill(server->registry);
    return registry_rename(server->registry, config, error) && startup_driver_open(server, error) &&
           check_certificates(config, error) && placement_check_directives(config, error);
}
