/* catalog_content.h: the users, functions and settings that shards share, as bytes and as hashes.
 *
 *   size  field
 *      4  the number of settings; each has a name with a size (4), and a value (8)
 *      4  the number of users; each has a name and a user_save() text, both with a size (4)
 *      4  the number of libraries; each has its source with a size (4)
 *
 * The edit history has the form of a setting, because older shards skip unknown ones. Its name is
 * "edits:" followed by the edits, and its value is their count. Likewise, "kills:" is followed by
 * user_kills_save(), "renamed:" by the entries of struct renamed_commands, and "removals:" by the
 * history's pending removals.
 *
 * User numbers are not part of it: each shard keeps its own. */
#pragma once

#include "storages/core/cluster/wire.h"
#include "storages/core/command/command.h"

void catalog_content_write(struct storages *storages, const struct command_registry *registry,
                           struct buffer *out);
bool catalog_content_is_valid(struct bytes content) MUST_USE;
/* In the apply. Requires a valid content. A shard enables a module by itself when a key needs it,
 * and keeps it unless `replaces_modules`. */
void catalog_content_adopt(const struct command_call *call, struct bytes content,
                           bool replaces_modules);

/* Changes whenever the content does, but may differ between shards with an equal one. */
uint64_t catalog_content_fingerprint(struct storages *storages);

/* These are equal on shards with an equal content, in whatever order it was made. The first two are
 * compared with those of older releases. The last one is never 0. */
uint64_t catalog_hash_of_users(struct storages *storages, const struct command_registry *registry);
uint64_t catalog_hash_of_libraries(const struct storages *storages);
uint64_t catalog_content_hash(struct storages *storages, const struct command_registry *registry);
