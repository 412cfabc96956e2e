/* verifier.h: the full digest of RAFT VERIFY, computed by a thread from the state as it was at that
 * entry (snapshot_thread.h), while the loop goes on. */
#pragma once

#include "src/server/state/server_state.h"

struct verifier *verifier_create(struct server *server);
void verifier_destroy(struct verifier *verifier); /* NULL is allowed. */
/* At the end of a turn: begins what is due, goes on with what was begun. */
void verifier_tend(struct verifier *verifier);
/* snapshot_thread_is_behind() */
bool verifier_is_behind(const struct verifier *verifier);
/* See struct snapshot_thread_progress. */
uint64_t verifier_ring_bytes(const struct verifier *verifier);
