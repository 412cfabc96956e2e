/* places.h: where a standalone client's command has to run. A *place* is a slot, or one of these.
 */
#pragma once

#include "src/replica/session/session_internal.h"
#include "storages/slots/key_slot.h"

enum {
    PLACE_DATABASES = SLOT_COUNT, /* those above 0, which are on the owner of slot 0 */
    PLACE_FANOUT,                 /* several shards: fanout.h */
    PLACE_SHARD,                  /* the shard that the unit names, whichever slots it has */
    PLACE_LOCAL,                  /* this node's ordinary path */
};

/* In place of check_slots(). Sets session->place. */
struct verdict gateway_admit(struct replica *replica, struct session *session,
                             const struct request *request);
