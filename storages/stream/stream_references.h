/* stream_references.h: what deleting an entry does about the consumer groups that refer to it: the
 * KEEPREF, DELREF and ACKED options of XDELEX, XACKDEL, XADD and XTRIM. */
#pragma once

#include "storages/stream/stream.h"

enum reference_policy {
    REFERENCES_DEFAULT, /* no option was given: like KEEPREF */
    REFERENCES_KEEP,    /* KEEPREF: the entry stays pending */
    REFERENCES_DELETE,  /* DELREF: it is removed from every group's pending entries */
    REFERENCES_ACKED,   /* ACKED: it is deleted only if every group has read and acknowledged it */
};

/* True if args[at] is one of the options and *policy was not set yet; then it is set. */
bool references_parse_policy(const struct command_call *call, uint32_t at,
                             enum reference_policy *policy);

/* Whether the work budget allows the policy to be applied to so many entries. Each of them is
 * looked up in every group, and a command cannot stop halfway. See work_try() for false. */
bool references_can_afford(struct command_call *call, const struct stream *stream,
                           enum reference_policy policy, uint64_t entries) MUST_USE;
/* The same for a trim, which may follow the addition of one entry. */
bool references_can_afford_trim(struct command_call *call, const struct stream *stream,
                                enum reference_policy policy,
                                const struct stream_trim *trim) MUST_USE;

/* The pending entries that DELREF has removed, for its effects. Zeroed: none. */
struct released_references {
    struct buffer *by_group; /* of struct stream_id; owned */
};
/* Applies the policy to an entry that is about to be deleted. False if the entry has to stay. */
bool references_release(struct command_call *call, struct stream *stream,
                        enum reference_policy policy, struct stream_id id,
                        struct released_references *released);
/* Emits an XACK for each group, and frees `released`. */
void references_emit(struct command_call *call, const struct stream *stream,
                     struct released_references *released);

/* Whether the policy is DELREF or ACKED, which Redis 7.0 lacks. */
bool references_look_at_groups(enum reference_policy policy);
/* stream_trim() under the policy. Under those two it emits its own effects. */
uint64_t references_trim(struct command_call *call, struct stream *stream,
                         enum reference_policy policy, const struct stream_trim *trim);
