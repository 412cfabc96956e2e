/* feed_commands.h: RAFT FEED, and the entries of change feeds (docs/reference/change-feed.md). */
#pragma once

#include "storages/core/command/command.h"

enum { COMMAND_ID_RAFT_FEED = 687 };

/* Loads the feeds of a backup (feeds_save()) into the initial data of a new cluster. False if they
 * are corrupt. */
bool storages_restore_feeds(struct storages *storages, struct bytes saved) MUST_USE;

extern const struct command_family feed_family;

/* feed_entries.c: appends the waiting changes to the streams. For struct storages_catalog. */
void feed_append_changes(struct storages *storages);
