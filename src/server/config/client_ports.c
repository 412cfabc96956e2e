/* client_ports.c: see client_ports.h. */
#include "src/server/config/client_ports.h"

const struct client_port client_ports[CLIENT_PORT_COUNT] = {
    {CONFIG_PORT_ROW, PORT_MAIN, false, "", NULL},
    {CONFIG_TLS_PORT_ROW, PORT_MAIN, true, " for TLS", NULL},
    {CONFIG_STANDALONE_PORT_ROW, PORT_STANDALONE, false, " (standalone-port)", "standalone-"},
    {CONFIG_STANDALONE_TLS_PORT_ROW, PORT_STANDALONE, true, " (standalone-tls-port)",
     "standalone-tls-"},
    {CONFIG_CLUSTER_CLIENT_PORT_ROW, PORT_CLUSTER, false, " (cluster-client-port)",
     "cluster-client-"},
    {CONFIG_CLUSTER_CLIENT_TLS_PORT_ROW, PORT_CLUSTER, true, " (cluster-client-tls-port)",
     "cluster-client-tls-"},
};

struct port_pair client_ports_of(const struct config *config, enum port_purpose purpose) {
    struct port_pair pair = {0};
    for (size_t i = 0; i < CLIENT_PORT_COUNT; i++) {
        const struct client_port *port = &client_ports[i];
        if (port->purpose != purpose) continue;
        *(port->is_tls ? &pair.tls : &pair.plain) = (uint16_t)config->values[port->row].number;
    }
    return pair;
}

bool client_ports_use(const struct config *config, bool is_tls) {
    for (size_t i = 0; i < CLIENT_PORT_COUNT; i++)
        if (client_ports[i].is_tls == is_tls && config->values[client_ports[i].row].number != 0)
            return true;
    return false;
}

int64_t client_ports_to_own(const struct config *config, int64_t number) {
    for (size_t i = 0; i < CLIENT_PORT_COUNT && number != 0 && config_own_port(config) != 0; i++) {
        const struct client_port *port = &client_ports[i];
        if (port->purpose != PORT_MAIN && config->values[port->row].number == number)
            return config_own_port(config);
    }
    return number;
}

bool client_ports_are_standalone(const struct config *config, enum port_purpose purpose) {
    return purpose == PORT_MAIN ? CONFIG_NUMBER(config, PORT_MODE) == CONFIG_PORT_MODE_STANDALONE
                                : purpose == PORT_STANDALONE;
}

bool client_ports_have_standalone(const struct config *config) {
    return client_ports_are_standalone(config, PORT_MAIN) ||
           port_pair_is_set(client_ports_of(config, PORT_STANDALONE));
}
