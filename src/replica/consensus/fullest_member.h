/* fullest_member.h: exchanges the reports of state/free_memory.h, and makes a batch's gate of them.
 */
#pragma once

#include "base/error.h"
#include "src/replica/state/free_memory.h"

void fullest_member_send_report(struct replica *replica, uint32_t to);
enum error fullest_member_receive_report(struct replica *replica, uint32_t from,
                                         struct bytes body) MUST_USE;

/* Requires a report of this node. */
struct memory_gate fullest_member_gate(const struct replica *replica);
/* What the fullest member has left until it is full; INT64_MAX / 2 if that is unknown. */
int64_t fullest_member_room(const struct replica *replica);
/* This node's own free memory at its last measurement; UINT64_MAX if that is unknown. */
uint64_t fullest_member_own_free(const struct replica *replica);
/* The gateway_room_class() of this node. */
uint8_t fullest_member_own_gateway_class(const struct replica *replica);
/* The leader notes the least one of the gateways that it serves, and tells the other members. */
void fullest_member_note_gateways(struct replica *replica, uint8_t least_class);
/* Whether that member or this node is still releasing memory. False without a gate in the log. */
bool fullest_member_awaits_release(const struct replica *replica);
/* Whether commands that were deferred at `index` may be proposed again, to run or be refused. */
bool fullest_member_permits_retry(const struct replica *replica, uint64_t index);

/* A member that has no room for a request, or zeroed. A witness holds only its entry; a data node
 * needs `peak_bytes` in all. This node has allocated `own_bytes` of that already. */
struct request_need {
    uint64_t entry_bytes, peak_bytes, own_bytes;
};
struct memory_limit fullest_member_lacking(const struct replica *replica, struct request_need need);
