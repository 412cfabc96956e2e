/* group_summary.h: what two Raft groups compare at CLUSTER MEET.
 *
 *   size  field
 *      1  enum anonymous_access
 *     24  hashes of the users, the function libraries and the cluster settings */
#pragma once

#include "storages/core/cluster/wire.h"

struct replica;

/* How a client without a password can reach data. The numbers are on the wire. */
enum anonymous_access {
    ANONYMOUS_NONE,
    ANONYMOUS_BY_NAME,    /* by AUTH with the name of a `nopass` user */
    ANONYMOUS_AS_DEFAULT, /* by connecting */
};

/* A difference is a mask of 1 << part. */
enum summary_part { SUMMARY_USERS, SUMMARY_FUNCTIONS, SUMMARY_SETTINGS, SUMMARY_PARTS };

enum { GROUP_SUMMARY_SIZE = 1 + 8 * SUMMARY_PARTS };

struct group_summary {
    uint8_t anonymous; /* enum anonymous_access */
    uint64_t hashes[SUMMARY_PARTS];
};

/* Goes by the log. `default_is_closed` adds that this node asks for a password of its own. */
enum anonymous_access group_anonymous_access(struct replica *replica, bool default_is_closed);
/* The same with this node's own password, if it has one. */
enum anonymous_access group_node_access(struct replica *replica);

void group_summary_write(struct replica *replica, struct buffer *out);
/* False if `bytes` is too short. Bytes that follow are ignored. */
bool group_summary_read(struct bytes bytes, struct group_summary *summary) MUST_USE;

/* The parts in which this group differs from `other`. */
uint8_t group_summary_compare(struct replica *replica, const struct group_summary *other);
/* Appends their names: "users, settings". */
void group_summary_name_parts(uint8_t parts, struct buffer *out);
