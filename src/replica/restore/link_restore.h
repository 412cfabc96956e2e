/* link_restore.h: the leader's side of RAFT RESTORE. It borrows the idle link to a source, which
 * proposes the file's pieces as fast as the members' memory and disks allow. */
#pragma once

#include "src/replica/source/source_link_internal.h"

/* Whether link->restore is about to begin, or has not ended in the applied state. */
bool link_restore_is_running(const struct source_link *link);
/* Whether the running restore has a barrier, and has loaded its whole file. */
bool link_restore_has_loaded(const struct source_link *link);
/* Proposes BEGIN for the session with the ID `client`. A size of 0 makes it a PAUSE. */
void link_restore_begin(struct source_link *link, uint64_t client, uint64_t size_bytes);
/* Requires link_restore_is_running(). */
void link_restore_receive(struct source_link *link, struct bytes piece);
