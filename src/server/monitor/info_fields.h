/* info_fields.h: INFO's sections and fields as tables, one row per field.
 *
 * To read them, call info_gather() once, and the `gather` of each wanted section. Then pass the
 * result to the functions of the rows.
 * info.c renders them as INFO's text; other formats can use the same tables. */
#pragma once

#include <sys/resource.h>
#include <sys/utsname.h>

#include "src/replica/gateway/gateway.h"
#include "src/server/client/totals.h"
#include "src/server/os/memory_usage.h"
#include "src/server/shards/shard_summary.h"
#include "src/server/state/server_state.h"

/* What is looked up once for all fields of one INFO. */
struct info_facts {
    struct server *server;
    const struct client *client; /* the one that asks, or NULL */
    const struct config *config;
    struct raft *raft; /* NULL while the log is read */
    const struct replica_statistics *replica;
    const struct storages_statistics *storages;
    const struct member *leader;   /* NULL: none known, or this node */
    const struct members *members; /* in force; before the log is read, those last seen */
    struct members seen;
    struct memory_usage memory;
    struct rusage usage, thread_usage, children_usage;
    struct utsname system;
    const struct shard_state *shard_state; /* NULL: the group has met no other */
    struct shard_summary shards;           /* only with shard_state */
    struct keyspace_figures keyspace;
    struct witness_status witness;
    struct gateway_figures gateway;
    uint64_t now_us;
    struct client_totals clients;
    bool leads, is_witness, has_clients;
};

typedef uint64_t info_number_function(const struct info_facts *facts);
typedef void info_text_function(const struct info_facts *facts, struct buffer *out);

struct info_fields {
    const struct info_field *at;
    size_t count;
};

struct info_field {
    const char *name;
    const char *constant;         /* the value itself, or */
    info_number_function *number; /* a number, or */
    info_text_function *text;     /* anything; with name NULL it writes whole lines */
    const char *why;              /* why the value never changes, or no test sees it change */
    /* Instead of a value: the fields that appear here in the node's current state. */
    struct info_fields (*choose)(const struct info_facts *facts);
};

struct info_section {
    const char *name;
    struct info_fields fields;
    void (*gather)(struct info_facts *facts); /* the costly facts that it needs; or NULL */
    bool is_default;
    bool needs_io_threads; /* left out without them */
    bool needs_hotkeys;    /* only from HOTKEYS START to HOTKEYS RESET */
    bool needs_agent;      /* only for a client of `hamok agent` */
};

/* In INFO's order. */
extern const struct info_section info_sections[];
extern const size_t info_section_count;

/* The result is valid until the server's state changes. It points into itself: do not copy it. */
void info_gather(struct server *server, struct info_facts *facts);
