/* unit_progress.h: the data behind whole_unit.h. */
#pragma once

#include "storages/core/structures/stopped_units.h"

/* Part of struct storages. Between units, it is not open and has no stop. */
struct unit_progress {
    bool is_open;
    /* Equal on all nodes: */
    enum unit_stop stop;
    bool has_changed;   /* it has changed the state, so only a rollback can take it back */
    bool has_messages;  /* it has sent something that a stop must take back */
    bool has_program;   /* the running command has started a script, which reports its own limits */
    bool has_error;     /* the reply of that script already names the limit */
    bool has_expiry;    /* a key or field has expired since it began */
    uint64_t publishes; /* the held messages for the relay */
    /* Node-local: */
    uint64_t first_letters, first_offset; /* of the outbox and of the replication stream */
    struct buffer messages;               /* for other shards */
};
