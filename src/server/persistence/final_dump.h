/* final_dump.h: the dump at shutdown. The Raft log has all data, but an operator who stops the
 * server and copies its dump expects every acknowledged write in it. */
#pragma once

#include "src/server/state/server_state.h"

/* Starts zeroed. */
struct final_dump {
    uint64_t saves_finished; /* the value in saver_figures that it waits for; 0: not begun */
    uint64_t active_us;      /* when a file was last seen being written */
    bool has_failed;
};

/* Without SAVE or NOSAVE. False for a member of a cluster: its snapshot would prolong a rolling
 * restart, and discard the log that a point-in-time restore needs from a stopped follower. */
bool final_dump_is_default(const struct server *server);
/* Whether the dump is the only copy of the data. The data of an unfinished restore or full sync is
 * not worth saving. */
bool final_dump_is_essential(const struct server *server);
/* In each event-loop iteration after the last client write. True when it is done or has failed. */
bool final_dump_tend(struct final_dump *dump, struct server *server);
