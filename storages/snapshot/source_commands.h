/* source_commands.h: the log commands that start and end the following of a source.
 *
 * Nodes propose them for their clients:
 *
 *     RAFT REPLICAOF host port [DISCARD]   for REPLICAOF; RAFT SLAVEOF differs only in its ACL
 *     RAFT REPLICAOF NO ONE [FORCE]
 *     RAFT REPLICAOF host port INITIAL     for the directive: only if nothing was ever followed
 *     RAFT HANDOVER host port id offset    for FAILOVER TO a Redis that has acknowledged this
 * offset RAFT HANDOVER ABORT                  for FAILOVER ABORT after that */
#pragma once

#include "storages/snapshot/source.h"

enum { COMMAND_ID_RAFT_HANDOVER = 667, COMMAND_ID_RAFT_REPLICAOF, COMMAND_ID_RAFT_SLAVEOF };

extern const struct command_family source_family;

/* The arguments of REPLICAOF. */
struct source_request {
    bool is_no_one;
    struct source_address address; /* lent from the arguments */
    bool has_option;               /* DISCARD, or FORCE after NO ONE */
};
/* Parses the two or three arguments after the name. Returns an error reply's text, or NULL. */
const char *source_parse_request(const struct bytes *args, uint32_t count,
                                 struct source_request *request) MUST_USE;

/* The same for the value "host port" of the directive. False if it names no address. */
bool source_parse_directive(const char *value, struct source_address *address);

/* As the last argument of RAFT REPLICAOF, from LEVEL_OF_MODULES on: the operator has chosen
 * `enabled-modules`, so a first source does not turn them off. */
#define SOURCE_KEEP_MODULES "keep-modules"
