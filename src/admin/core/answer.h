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
    FAILURE_STARTING, /* it does not know the users yet */
    FAILURE_PERMISSION,
    FAILURE_LOGIN,
};

enum { ERROR_TEXT_SIZE = 320, FINDING_END = '\f' };

struct answer {
    struct address address; /* port 0 for a Unix socket */
    bool has_tls;
    bool is_seed; /* the target names it */
    enum failure failure;
    bool awaits_bootstrap, awaits_admission; /* with FAILURE_STARTING */
    char error[ERROR_TEXT_SIZE];
    struct buffer info;
    struct buffer status;        /* RAFT STATUS */
    struct buffer settings;      /* some of CONFIG GET, as lines "name:value" */
    struct buffer health;        /* RAFT HEALTH: such lines, and FINDING_END, for each finding */
    struct buffer keyspace;      /* INFO keyspace, without other shards */
    struct buffer cluster_nodes; /* CLUSTER NODES, with several shards */
    struct buffer rebalance;     /* CLUSTER REBALANCE STATUS of a shard's leader, as such lines */
};

void answer_clear(struct answer *answer);
struct bytes answer_field(const struct answer *answer, const char *name);
int64_t answer_number(const struct answer *answer, const char *name); /* -1 if absent */
bool answer_has(const struct answer *answer, const char *name, const char *value);
/* The N of its version 0.N, which is the highest feature level that it supports, or -1. */
int64_t answer_release(const struct answer *answer);
/* The ID of its Raft group, or its replication ID if the user may not run RAFT STATUS. Empty before
 * the bootstrap. */
struct bytes answer_group(const struct answer *answer);

/* The address in a line raft_nodeN or shardN of INFO. */
bool answer_line_address(struct bytes line, struct address *address) MUST_USE;
/* The address under which the other members know this node, or else the one that we have asked. */
struct address answer_own_address(const struct answer *answer);
/* Advances the part `addresses` of a line shardN, which 0.24 lacks, to the next data node. */
bool answer_next_address(struct bytes *list, struct address *address);
/* Advances `lines` of CLUSTER NODES to the next node. `master` is the same for all of a shard. */
bool answer_next_cluster_node(struct bytes *lines, struct address *address, struct bytes *master);

/* Changes an address that this answer names into the one to connect to. False if it must not get
 * our password: it is a loopback address of another machine, or we use a Unix socket. */
bool answer_route(const struct answer *answer, struct address *address) MUST_USE;
/* Appends a `struct address` for each node that the answer names and that may be asked. */
void answer_list_routes(const struct answer *answer, struct buffer *addresses);

enum failure failure_of_error_reply(struct bytes reply);
const char *failure_advice(enum failure failure);
