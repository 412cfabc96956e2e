/* status.h: this node's role and state, as INFO, ROLE, HELLO and RAFT STATUS report them. */
#pragma once

#include "src/replica/state/availability.h"
#include "src/server/state/server_state.h"

/* The leader that this node knows; 0: none. A witness that leads counts as none. */
uint32_t status_leader(const struct server *server);
/* The witness that leads until a data node has its log; 0: none. */
uint32_t status_interim_leader(const struct server *server);
/* Whether this node considers itself the leader. Never true on a witness. */
bool status_is_leader(const struct server *server);
/* Whether it refuses writes after REPLICAOF NO ONE: replication/promotion_guard.h. */
bool status_is_promoted(const struct server *server);
/* Whether this node knows a leader and has no outage. A write may still have to wait for a link. */
bool status_takes_writes(const struct server *server);
/* For reports: the same, and its connections to the leader are up. */
bool status_is_serving(const struct server *server);
/* The same for a data node. For a witness, whether it follows a data node and has no outage. */
bool status_participates(const struct server *server);
/* The last entry that this node's data contain. A witness has none, so it returns 0. */
uint64_t status_applied_index(const struct server *server);

/* "data" or "witness", as in raft-role. */
const char *status_node_role_name(bool is_witness);
/* The role in ROLE, INFO and HELLO of a node that is no master: `replica_name` or "witness". */
const char *status_replica_name(const struct server *server, const char *replica_name);
const char *status_disk_name(struct disk_report disk);
const char *status_state_name(const struct server *server);
const char *status_role_name(const struct server *server);
const char *status_snapshot_phase(enum replica_snapshot_phase phase);
