/* member_status.h: the condition of each member as this node sees it, on a leader or a follower. */
#pragma once

#include "src/replica/memory/member_memory.h"
#include "src/server/cluster/node_figures.h"

enum member_condition {
    MEMBER_UP,
    MEMBER_NOT_SERVING, /* reachable, but loading, halted or stopping; this node also without a
                           leader */
    MEMBER_STALLED,     /* reachable, but its disk is stalled */
    MEMBER_UNREACHABLE,
};

struct member_status {
    struct node_figures figures;
    enum member_condition condition;
    char name[MEMBER_HOST_MAX + sizeof("[]:65535")]; /* its host; with the port if that is shared */
    struct member_usage memory;                      /* zeroed: unknown */
    char version[32];                                /* empty: unknown */
    uint16_t http_port;                              /* 0: none, or unknown */
    bool has_lag, is_lagging;
    bool has_exact_lag; /* this node leads and has found the member's position in the log */
    uint64_t lag_entries;
    uint64_t applied_index; /* or scanned, as it last reported; 0: unknown */
    uint64_t silent_ms;     /* since its last packet; 0: this node, or there has been none */
};

struct member_statuses {
    struct member_status at[RAFT_NODES_MAX]; /* in the order of their ids */
    uint32_t count;
    uint32_t voters, voters_available;
    uint32_t data_voters_serving; /* available, no witness, and with their data loaded */
};

void member_statuses_gather(const struct server *server, struct member_statuses *members);
