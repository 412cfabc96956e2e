/* startup_check.c: see startup_check.h. */
#include "src/server/startup_check.h"

bool startup_check_ports(const struct config *config, bool has_peers, struct buffer *error) {
    bool http_follows_bind =
        CONFIG_STRING(config, HTTP_BIND)[0] == '\0' ||
        strcmp(CONFIG_STRING(config, HTTP_BIND), CONFIG_STRING(config, BIND)) == 0;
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
