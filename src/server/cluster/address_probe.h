/* address_probe.h: connects to an address and returns the UUID of the node that answers.
 *
 * A node has several addresses, and names for them that not every machine knows alike. So whether
 * two of them mean the same node is not judged by their text, nor by what a name resolves to here,
 * but by the uuid that answers, which has proved to know the raft-secret. It is asked as a node
 * that founds asks: a node that waits to be let in answers too. */
#pragma once

#include "src/server/peer/founding.h"
#include "src/server/state/server_state.h"

/* Further addresses of a host name are not probed. */
enum { ADDRESS_PROBE_ANSWERS_MAX = 8 };

struct address_probe_answer {
    char uuid[IDENTITY_ID_SIZE], cluster[IDENTITY_ID_SIZE];
    uint32_t id; /* 0: it belongs to no cluster */
};

struct address_probe {
    uint64_t began_us;
    struct address_probe_answer answers[ADDRESS_PROBE_ANSWERS_MAX];
    uint32_t count;
    bool is_near;      /* all addresses that the host has are this machine's */
    bool is_closed;    /* a connection was refused */
    bool is_unclear;   /* somebody is there, and has not said who: busy, perhaps */
    char trouble[256]; /* what a person has to mend where somebody is; else empty */
};

struct address_probes;
struct address_probes *address_probes_create(void);
void address_probes_destroy(struct address_probes *probes); /* NULL is allowed. */

/* The result of the last probe, or NULL if none has finished. The address is probed repeatedly for
 * as long as this is called. */
const struct address_probe *address_probes_look(struct address_probes *probes,
                                                const struct server *server,
                                                const struct founding_address *address);
