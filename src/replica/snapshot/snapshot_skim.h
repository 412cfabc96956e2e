/* snapshot_skim.h: verifies a snapshot file's checksum and reads its head, without loading it.
 *
 * Pure. Its memory does not depend on the file. */
#pragma once

#include "src/replica/state/snapshot.h"

struct snapshot_skim;

struct snapshot_skim *snapshot_skim_create(uint64_t file_size);
void snapshot_skim_destroy(struct snapshot_skim *skim); /* NULL is allowed. */

/* Takes the next bytes of the file. */
void snapshot_skim_feed(struct snapshot_skim *skim, struct bytes piece);
/* After the last piece: whether the checksum matches. */
bool snapshot_skim_is_intact(const struct snapshot_skim *skim);
/* After the last piece: as snapshot_head_peek(). */
enum error snapshot_skim_head(const struct snapshot_skim *skim,
                              struct snapshot_head *head) MUST_USE;
