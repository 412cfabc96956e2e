/* client_ports.h: the directives that open a TCP port for clients, and whom each one serves. A
 * port is identified by the row of its directive. Pure. */
#pragma once

#include "src/server/config/config.h"

enum port_purpose {
    PORT_MAIN,       /* port-mode decides whom it serves */
    PORT_STANDALONE, /* clients that expect a single Redis */
    PORT_CLUSTER,    /* cluster clients */
};

struct client_port {
    enum config_id row;
    enum port_purpose purpose;
    bool is_tls;
    const char *log_suffix;       /* follows the number in messages */
    const char *directive_prefix; /* of the directive that a message recommends, or NULL */
};

enum { CLIENT_PORT_COUNT = 6 };
extern const struct client_port client_ports[CLIENT_PORT_COUNT];

/* The numbers of a plain port and its TLS variant. 0: none. */
struct port_pair {
    uint16_t plain, tls;
};

struct port_pair client_ports_of(const struct config *config, enum port_purpose purpose);
static inline bool port_pair_is_set(struct port_pair pair) {
    return pair.plain != 0 || pair.tls != 0;
}

/* Whether any port with TLS, or any without it, is set. */
bool client_ports_use(const struct config *config, bool is_tls);
/* The port in a node's address, given any of its client ports. It assumes that the node has the
 * same ports as this one, so all numbers but those of the additional ports are unchanged. */
int64_t client_ports_to_own(const struct config *config, int64_t number);
/* Whether any listener serves standalone clients. */
bool client_ports_have_standalone(const struct config *config);
/* Whether a new connection to such a port is that of a standalone client. */
bool client_ports_are_standalone(const struct config *config, enum port_purpose purpose);
