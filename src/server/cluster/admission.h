/* admission.h: what a member answers to nodes that ask to join (--join).
 *
 * It has the leader bind an id to the node's uuid (src/replica/cluster/changes.c), and gives the
 * node its place once the configuration with it is committed. A lone node, which never had to know
 * how others reach it, sees to its own address first.
 *
 * A node says of itself where it is by a number mostly, while members have names. If one is down it
 * may be this very machine with an empty disk: who answers at its address is found out first, and
 * the node goes by the member's name then. With raft-replace-lost, it also replaces that member
 * (src/replica/cluster/rejoin.h).
 *
 * A node may stop before it is admitted. Its request is then withdrawn. If the leader has already
 * logged it, the member removes the learner, which is safe because the node has no identity yet: it
 * can simply ask again. */
#pragma once

#include "src/server/cluster/address_probe.h"
#include "src/server/peer/joining.h"
#include "src/server/state/server_state.h"

struct admission *admission_create(void);
void admission_destroy(struct admission *admission); /* NULL is allowed. */
/* What is known of who is at this address (address_probe.h). */
const struct address_probe *admission_look(struct server *server,
                                           const struct founding_address *address);
void admission_answer(struct server *server, const struct joining_question *question,
                      struct joining_answer *answer);
/* The node has its identity, so its learner must stay. */
void admission_note_admitted(struct server *server, const char *uuid);
/* In each event-loop iteration of a running node. */
void admission_tend(struct server *server);
/* Whether a node with an empty directory asks to join from this member's address. */
bool admission_has_lost_volume(const struct server *server, uint32_t id);
