/* answer.c: see answer.h. */
#include "src/admin/core/answer.h"

#include "src/admin/core/text.h"

void answer_clear(struct answer *answer) {
    buffer_clear(&answer->info);
    buffer_clear(&answer->status);
    buffer_clear(&answer->settings);
    buffer_clear(&answer->health);
    buffer_clear(&answer->keyspace);
    buffer_clear(&answer->cluster_nodes);
    buffer_clear(&answer->rebalance);
}

struct bytes answer_field(const struct answer *answer, const char *name) {
    return text_field(buffer_bytes(&answer->info), name);
}

int64_t answer_number(const struct answer *answer, const char *name) {
    return text_number(answer_field(answer, name));
}

bool answer_has(const struct answer *answer, const char *name, const char *value) {
    return text_is(answer_field(answer, name), value);
}

struct bytes answer_group(const struct answer *answer) {
    struct bytes id = answer->status.size == 0
                          ? answer_field(answer, "master_replid")
                          : text_directive(buffer_bytes(&answer->status), "cluster");
    for (size_t i = 0; i < id.size; i++)
        if (id.data[i] != '0') return id;
    return BYTES("");
}

bool answer_line_address(struct bytes line, struct address *address) {
    struct bytes host = text_part(line, "addr");
    if (host.size == 0) host = text_part(line, "ip");
    return address_make(address, host, text_number(text_part(line, "port")));
}

bool answer_next_address(struct bytes *list, struct address *address) {
    for (struct bytes item; text_split(list, ' ', &item);)
        if (address_parse(address, item, DEFAULT_PORT)) return true;
    return false;
}

bool answer_next_cluster_node(struct bytes *lines, struct address *address, struct bytes *master) {
    struct bytes line, id, ports, endpoint, flags;
    while (text_split(lines, '\n', &line)) {
        if (!text_split(&line, ' ', &id) || !text_split(&line, ' ', &ports) ||
            !text_split(&line, ' ', &flags) || !text_split(&line, ' ', master) ||
            !text_split(&ports, '@', &endpoint))
            continue;
        if (text_is(*master, "-")) *master = id;
        const char *colon = memrchr(endpoint.data, ':', endpoint.size);
        if (colon == NULL) continue;
        struct bytes host = bytes_of(endpoint.data, (size_t)(colon - endpoint.data));
        int64_t port = text_number(bytes_slice(endpoint, host.size + 1, SIZE_MAX));
        if (address_make(address, host, port)) return true;
    }
    return false;
}

int64_t answer_release(const struct answer *answer) {
    struct bytes rest = answer_field(answer, "hamok_version"), minor;
    return text_skip(&rest, "0.") && text_split(&rest, '.', &minor) ? text_number(minor) : -1;
}

static struct bytes own_line(const struct answer *answer) {
    struct bytes info = buffer_bytes(&answer->info), id = answer_field(answer, "raft_node_id"),
                 line;
    while (text_next_numbered(&info, "raft_node", &line))
        if (bytes_equal(text_part(line, "id"), id)) return line;
    return BYTES("");
}

struct address answer_own_address(const struct answer *answer) {
    struct address address;
    return answer_line_address(own_line(answer), &address) ? address : answer->address;
}

bool answer_route(const struct answer *answer, struct address *address) {
    uint16_t port = answer->address.port;
    if (port == 0) return false;
    int64_t tls_port = text_number(text_part(answer_field(answer, "listener2"), "port"));
    int64_t own_port = text_number(text_part(own_line(answer), "port"));
    bool is_tls_port = answer->has_tls && tls_port == port;
    /* With both port and tls-port, the members may be listed with the one without TLS. */
    if (is_tls_port && address->port == own_port) address->port = port;
    if (!address_is_loopback(address)) return true;
    /* If we have used a port that the node does not have, a tunnel leads to it. */
    bool is_direct = is_tls_port || own_port == port || answer_number(answer, "tcp_port") == port;
    return is_direct && address_is_loopback(&answer->address);
}

static void add_route(const struct answer *answer, struct address address, struct buffer *out) {
    if (answer_route(answer, &address)) buffer_append(out, &address, sizeof(address));
}

void answer_list_routes(const struct answer *answer, struct buffer *addresses) {
    struct address address;
    struct bytes rest = buffer_bytes(&answer->info), line;
    bool has_peers = answer_number(answer, "raft_num_nodes") > 1;
    while (has_peers && text_next_numbered(&rest, "raft_node", &line))
        if (answer_line_address(line, &address)) add_route(answer, address, addresses);
    rest = buffer_bytes(&answer->info);
    while (text_next_numbered(&rest, "shard", &line)) {
        if (answer_line_address(line, &address)) add_route(answer, address, addresses);
        for (struct bytes list = text_part(line, "addresses");
             answer_next_address(&list, &address);)
            add_route(answer, address, addresses);
    }
    rest = buffer_bytes(&answer->cluster_nodes);
    while (answer_next_cluster_node(&rest, &address, &line))
        add_route(answer, address, addresses);
}

enum failure failure_of_error_reply(struct bytes reply) {
    if (text_skip(&reply, "NOAUTH") || text_skip(&reply, "WRONGPASS")) return FAILURE_LOGIN;
    return text_skip(&reply, "NOPERM") ? FAILURE_PERMISSION : FAILURE_REFUSED;
}

const char *failure_advice(enum failure failure) {
    static const char *const advice[] = {
        [FAILURE_NONE] = "",
        [FAILURE_NOT_ASKED] = "to ask every node, use --setup, or --url with a member's address",
        [FAILURE_NETWORK] =
            "check that the node runs, and its address. A TLS port needs rediss:// or --tls",
        [FAILURE_TIMEOUT] = "check the machine, its firewall, and whether the port uses TLS. A "
                            "slow link needs --connect-timeout",
        [FAILURE_TLS] = "check --cacert, --cert, --sni and the certificate's names and expiry. "
                        "hamok-init --renew extends its certificates",
        [FAILURE_FOREIGN] = "check which server listens at that address",
        [FAILURE_REFUSED] = "try again. If this lasts, read the node's server log",
        [FAILURE_STARTING] = "start all nodes, and wait until they have loaded their data. If this "
                             "lasts, read their server logs",
        [FAILURE_PERMISSION] = "name an administrator with --user",
        [FAILURE_LOGIN] = "check the user, and the password in the set-up directory, "
                          "--password-file or REDISCLI_AUTH. A witness has its own password",
    };
    return advice[failure];
}
