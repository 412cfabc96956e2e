/* answer.h: the replies of one address to a survey, and the further addresses that they name. */
#pragma once

#include "base/buffer.h"
#include "src/admin/core/address.h"

enum failure {
    FAILURE_NONE,
    FAILURE_NOT_ASKED,
    FAILURE_NETWORK,
    FAILURE_TIMEOUT,
    FAILURE_TLS,
    FAILURE_FOREIGN, /* no Hamok node, or a node of another cluster */
    /* After these, the node is known to run. */
    FAILURE_REFUSED,
    FAILURE_PERMISSION,
    FAILURE_LOGIN,
};

enum { ERROR_TEXT_SIZE = 320 };

struct answer {
    struct address address; /* port 0 for a Unix socket */
    bool has_tls;
    enum failure failure;
    char error[ERROR_TEXT_SIZE];
    struct buffer info;
    struct buffer status;        /* RAFT STATUS */
    struct buffer settings;      /* some of CONFIG GET, as lines "name:value" */
    struct buffer cluster_nodes; /* CLUSTER NODES, with several shards */
};

void answer_clear(struct answer *answer);
struct bytes answer_field(const struct answer *answer, const char *name);
int64_t answer_number(const struct answer *answer, const char *name); /* -1 if absent */
/* The ID of its Raft group. Empty before the bootstrap. */
struct bytes answer_group(const struct answer *answer);

/* The address in a line raft_nodeN or shardN of INFO. */
bool answer_line_address(struct bytes line, struct address *address) MUST_USE;
/* Advances `lines` of CLUSTER NODES to the next node. `master` is the same for all of a shard. */
bool answer_next_cluster_node(struct bytes *lines, struct address *address, struct bytes *master);

/* Changes an address that this answer names into the one to connect to. False if it must not get
 * our password: it is a loopback address of another machine, or we use a Unix socket. */
bool answer_route(const struct answer *answer, struct address *address) MUST_USE;
/* Appends a `struct address` for each node that the answer names and that may be asked. */
void answer_list_routes(const struct answer *answer, struct buffer *addresses);

enum failure failure_of_error_reply(struct bytes reply);
const char *failure_advice(enum failure failure);
