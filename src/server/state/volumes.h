/* volumes.h: the free space of the data directory, and whether the configuration file can be
 * replaced. A thread measures both once a second, because a hung volume may block the calls. */
#pragma once

#include "src/server/state/server_state.h"

struct volume_space {
    uint64_t free_bytes, size_bytes; /* size 0: unknown */
};

struct volume_facts {
    struct volume_space data;
    bool is_config_writable;
};

/* Takes the first measurement itself. */
struct volumes *volumes_create(const struct server *server);
void volumes_destroy(struct volumes *volumes); /* NULL is allowed. */
struct volume_facts volumes_facts(const struct volumes *volumes);
