/* usage_polls.h: asks the other members how recently, or how often, they have seen keys used, for
 * OBJECT IDLETIME and OBJECT FREQ. See docs/internals/writes-and-reads.md#key-usage.
 *
 * A poll belongs to one client, and counts only for commands that had arrived when it was sent. A
 * command that names its key waits for the poll before it is admitted. A script names its keys by
 * running: its reply is then discarded, and it runs again. No later command of its client may have
 * run by then, so a script whose text names these commands is not pipelined. */
#pragma once

#include "src/replica/session/session_internal.h"

struct usage_polls {       /* zeroed: none */
    struct table *polls;   /* of struct usage_poll, by owner; NULL until the first */
    uint32_t unresponsive; /* the members that have not answered in time, as bits 1 << id */
    uint64_t tended_us;
    bool runs_remote_read; /* remote/reads.c sets it meanwhile */
};

void usage_polls_clear(struct usage_polls *polls);
/* Call in each tick. */
void usage_polls_tend(struct replica *replica);

/* For struct usage_peers. */
bool usage_polls_combine(void *replica, const struct command_call *call, uint32_t *figure);
bool usage_polls_is_replaying(const void *replica);

/* For the request that the session has just parsed. */
struct verdict usage_polls_admit(struct replica *replica, struct session *session,
                                 const struct request *request);

/* The same on the leader, for the records of a gateway's unit. `later` has the rest of the request.
 * False if the unit has to wait. */
bool usage_polls_admit_remote(struct replica *replica, struct bytes records, struct bytes later,
                              bool is_logged);

/* Call if script_asked_for_usage(). If the script has lacked a figure, this drops its reply, which
 * begins at `mark`. It then either returns true, and the caller has to run the script again, or
 * replies with an error. */
bool usage_polls_review_script(struct replica *replica, struct reply *reply, size_t mark,
                               bool may_repeat) MUST_USE;

enum error usage_polls_answer(struct replica *replica, uint32_t from, struct bytes body) MUST_USE;
enum error usage_polls_receive(struct replica *replica, uint32_t from, struct bytes body) MUST_USE;
