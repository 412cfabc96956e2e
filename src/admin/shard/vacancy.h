/* vacancy.h: loads the keys of a lost shard into its slots while they are vacant, and then has them
 * served. RESTORE with VACANT cannot touch a slot that is served, so newer keys are safe. */
#pragma once

#include "src/admin/membership.h"

/* The slots that are vacant now, as in slot_ranges of INFO. */
struct bytes vacancy_ranges(const struct view *view);
/* Chooses the shard that is to take these slots, and says what the backup has of them. It ends the
 * program if they cannot be loaded. `backup` may be NULL. */
void vacancy_prepare(struct membership *cluster, const char *backup, const char *ranges);
/* Returns when all vacant slots are served, with the keys of that backup or without any. */
void vacancy_end(struct membership *cluster);
