/* shards.h: the steps that `hamok shard add` and `hamok shard remove` share. */
#pragma once

#include "src/admin/membership.h"

struct machines {
    struct machine at[URL_HOSTS_MAX];
    size_t count;
};

/* Adds the hosts of a list with commas. A witness may have been named before. */
void shards_read_machines(const struct membership *cluster, const char *list, bool are_witnesses,
                          struct machines *machines);
/* Gives the view a few seconds to show whether a shard has only lost its leader, or is down. */
void shards_await_elections(struct membership *cluster);
/* A node that runs 0.24, or works at its feature level, or NULL. */
const struct node *shards_find_outdated(const struct view *view);
/* Whether an unfinished addition or removal of a shard has left this address, which is no member's,
 * in the set-up or in `cluster-meet`. */
bool shards_have_traces(const struct membership *cluster, const struct address *address);
