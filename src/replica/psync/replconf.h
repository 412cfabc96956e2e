/* replconf.h: what a Redis replica or redis-cli declares with REPLCONF, and the parser for it. */
#pragma once

#include "resp/reply.h"

enum { REPLCONF_HOST_SIZE = 256 };

/* A Hamok that follows a source declares with this capability that it has JSON and the filters. */
#define REPLCONF_CAPA_MODULES "hamok-json-bloom"
/* With this one, it declares that it has search indexes. */
#define REPLCONF_CAPA_SEARCH "hamok-search"
#define REPLCONF_CAPA_TIME_SERIES "hamok-timeseries"
#define REPLCONF_CAPA_VECTOR_SETS "hamok-vectorset" /* in our form, without links */

/* The contents of the RDB file (rdb-filter-only). */
enum replconf_filter { FILTER_NONE, FILTER_FUNCTIONS, FILTER_EMPTY };

struct replconf {                  /* zeroed: nothing was declared */
    char host[REPLCONF_HOST_SIZE]; /* ip-address; "": use the connection's */
    uint16_t port;                 /* listening-port */
    bool has_port;                 /* it has sent listening-port, which redis-cli does not */
    bool accepts_eof_mark;         /* capa eof */
    bool accepts_new_id;           /* capa psync2 */
    bool is_redis_8;               /* capa rdb-channel-repl */
    bool has_modules;              /* capa REPLCONF_CAPA_MODULES */
    bool has_search;               /* capa REPLCONF_CAPA_SEARCH */
    bool has_time_series;          /* capa REPLCONF_CAPA_TIME_SERIES */
    bool has_vector_sets;          /* capa REPLCONF_CAPA_VECTOR_SETS */
    uint32_t valkey_major;         /* version, which only Valkey sends; otherwise 0 */
    bool is_rdb_only;
    enum replconf_filter filter;
    bool is_check;           /* hamok-check: PSYNC only replies whether it would be refused */
    int64_t checked_modules; /* its value, which replaces replica-modules */
};

enum replconf_result {
    REPLCONF_STORED,
    REPLCONF_ACK,     /* *offset is set. The command has no reply */
    REPLCONF_IGNORED, /* GETACK, or an ACK without a valid offset. No reply either */
    REPLCONF_INVALID, /* the error is in `reply`, and nothing has changed */
};

/* `args` are those after the command's name. */
enum replconf_result replconf_parse(struct replconf *replconf, const struct bytes *args,
                                    uint32_t count, uint64_t *offset, struct reply *reply);

/* False for a tool that only reads the stream, such as redis-cli or RedisShake. */
bool replconf_is_server(const struct replconf *replconf);

/* The effects that the handshake shows the replica to support, as a mask of 1 << enum effects_need.
 * Redis and Valkey do not declare their modules, but vector sets are a part of Redis 8. */
unsigned replconf_supported_needs(const struct replconf *replconf);
