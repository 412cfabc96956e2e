/* status.h: this node's role and state, as INFO, ROLE, HELLO and RAFT STATUS report them. */
#pragma once

#include "src/replica/state/availability.h"
#include "src/server/state/server_state.h"

/* Whether this node considers itself the leader. */
bool status_is_leader(const struct server *server);
/* Whether clients see the role "master": on the leader, or with announce-as-master. */
bool status_is_master(const struct server *server);
/* Whether this node knows a leader and has no outage. */
bool status_is_serving(const struct server *server);

const char *status_disk_name(struct disk_report disk);
const char *status_state_name(const struct server *server);
const char *status_role_name(const struct server *server);
const char *status_snapshot_phase(enum replica_snapshot_phase phase);
