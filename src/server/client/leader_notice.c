/* leader_notice.c: see leader_notice.h. */
#include "src/server/client/leader_notice.h"

/* The library drops the message while it is reading the roles already. It starts to do so when a
 * connection breaks, and waits for up to 5 s for the node that is gone. Hence the repetitions. */
static const uint64_t delays_ms[] = {0, 500, 1000, 2000, 3000, 4000, 5000, 6000, 8000, 12000};

void leader_notice_tend(struct leader_notice *notice, struct server *server) {
    const struct raft *raft = replica_raft(server->replica);
    if (raft == NULL || raft_role(raft) != RAFT_LEADER) return;
    uint64_t now_us = server->turn_began_us;
    if (notice->term != raft_term(raft)) {
        *notice = (struct leader_notice){.term = raft_term(raft), .elected_us = now_us};
        /* The only member has replaced no other leader. */
        if (raft_members(raft)->count < 2) notice->sent = COUNT_OF(delays_ms);
    }
    if (notice->sent == COUNT_OF(delays_ms) ||
        now_us - notice->elected_us < delays_ms[notice->sent] * 1000)
        return;
    notice->sent++;
    /* "*" is what the library itself publishes when no particular node is meant. */
    replica_publish_locally(server->replica, BYTES("__Booksleeve_MasterChanged"), BYTES("*"),
                            server_moment(server));
}
