/* profiles.h: exchanges profiles (peer/profile.h) with the other members, and keeps theirs.
 *
 * A node sends its profile when a link comes up, when it starts or stops serving, and once a
 * second. In cluster mode, or if a member has a Sentinel port, it gets the profile twice per
 * election timeout, because followers send each other nothing else by which to detect a failure. */
#pragma once

#include "src/server/peer/profile.h"
#include "src/server/state/server_state.h"

struct profiles *profiles_create(void);
void profiles_destroy(struct profiles *profiles); /* NULL is allowed. */

/* Fills in the profile of a member, which may be this node. Returns false if the member has sent
 * none since this node started: *profile is then zero except for `host`, the member's own. */
bool profiles_find(const struct server *server, const struct member *member,
                   struct profile *profile);
/* That part of another member's profile. Zeroed if the member has been silent for seconds. */
struct profile_failover profiles_failover(const struct server *server, uint32_t id);
/* The members that are heard and report a `breakage`, as bits 1 << id. */
uint32_t profiles_breaking_nodes(const struct server *server);
/* shard_config.objects_to_shards, from those. */
bool profiles_object_to_shards(void *context, char *reason, size_t size);
/* Whether clients may know the member by that port: from ROLE, INFO or a Sentinel port. */
bool profiles_has_port(const struct server *server, const struct member *member, int64_t port);
void profiles_describe_self(const struct server *server, struct profile *profile);
/* The slave-priority of INFO and of the Sentinel ports. */
uint32_t profiles_own_priority(const struct config *config);
/* Whether a directive such as cluster-announce-ip has a value that cannot be announced. */
bool profiles_ignores_host(const struct config *config, enum config_id id);
extern const char profiles_host_rule[]; /* for messages: what such a value has to be */

/* When the last packet of any kind arrived from another node (clock_us()); 0: never. */
uint64_t profiles_last_packet_us(const struct server *server, uint32_t id);
/* This node's applied index when another node's last profile arrived, to compare with the one in
 * it. */
uint64_t profiles_applied_at_arrival(const struct server *server, uint32_t id);

/* Whether another node reports not to have applied what this one applied that long ago. */
enum { PROFILES_LAGGING_MS = 10 * 1000 };
bool profiles_is_lagging(const struct server *server, uint32_t id);

/* Call for every packet from a peer. Returns true if it was a profile, and then sets *error. */
bool profiles_receive(struct server *server, uint32_t from, struct bytes packet, enum error *error);
/* Call when the link to this peer has come up. */
void profiles_send(struct server *server, uint32_t peer);
/* Sets that part of this node's profile, and sends a change at once. */
void profiles_set_failover(struct server *server, struct profile_failover failover);
/* The same for its Redis replicas, and their sum over all members that are not silent. */
void profiles_set_redis_replicas(struct server *server, uint32_t count);
uint32_t profiles_redis_replicas(const struct server *server);
/* At the end of each event-loop iteration: sends the profiles that are due. */
void profiles_tend(struct server *server);
