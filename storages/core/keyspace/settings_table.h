/* settings_table.h: access to the cluster settings (structures/setting_rows.h) by name or index. */
#pragma once

#include <stddef.h>

#include "storages/core/structures/settings.h"

struct setting {
    const char *name;
    size_t offset;
    int64_t minimum, maximum;
    uint32_t protocol; /* it came with, where the log may leave it open; 0: as old as all */
    int64_t usual;     /* the default, which applies until the log sets a value */
};

struct storages_settings settings_defaults(void);

/* NULL if no setting has this name. */
const struct setting *settings_find(struct bytes name);
int64_t *settings_field_of(struct storages_settings *all, const struct setting *setting);

/* The field with a directive's name ("hash-max-listpack-entries"); NULL if none has it. */
int64_t *settings_field(struct storages_settings *all, struct bytes name);

/* Whether the log has said which value it has; of most the default counts until then. */
bool settings_is_told(const struct storages_settings *all, struct bytes name);

/* The version of the peer protocol that it came with, if the log may leave it open: nodes that
 * speak an older one know nothing of it. Else 0. */
uint32_t settings_protocol(struct bytes name);

/* Every setting, for files. NULL behind the last. */
const char *settings_name(uint32_t index);
/* Files that are without it say the same, and older versions understand them. */
bool settings_is_left_out(const struct storages_settings *all, uint32_t index);
int64_t settings_value(const struct storages_settings *all, uint32_t index);
/* Continues `digest` with the settings. */
uint64_t settings_digest(const struct storages_settings *all, uint64_t digest);
/* The hash that shards compare when they meet. It omits the settings of Raft, which concern only
 * one group, and those that the joining group adopts, such as `enabled-modules`. A new
 * setting changes it only when set, so shards of different versions agree. */
uint64_t settings_shard_hash(const struct storages_settings *all);
/* False if it may not have this value. */
bool settings_put(struct storages_settings *all, uint32_t index, int64_t value) MUST_USE;

/* The feature level from which `databases` may have this value. */
uint32_t settings_level_of_databases(int64_t databases);
/* The largest value at this feature level. */
int64_t settings_maximum(const struct setting *setting, uint32_t level);
