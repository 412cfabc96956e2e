/* stream_commands.h: what the files of commands on streams share: entries (stream_commands.c),
 * reading on (stream_reads.c), groups (stream_group_commands.c), XINFO (stream_info.c),
 * XDELEX, XACKDEL and XNACK (stream_ack_commands.c). */
#pragma once

#include "storages/core/keyspace/storages.h"
#include "storages/stream/idmp.h"
#include "storages/stream/stream.h"
#include "storages/stream/stream_groups.h"

struct stream_limits stream_limits_for(struct storages *storages);

/* delivery_take() for an entry that a consumer group hands out. */
bool stream_deliver_entry(struct command_call *call, const struct stream_entry *entry) MUST_USE;

/* Replies with the error, and returns false. */
static inline bool stream_refuse(struct command_call *call, const char *text) {
    reply_error(call->reply, text);
    return false;
}

/* --- IDs as arguments: false after an error reply -----------------------------------------------
 */

struct stream_id_form {
    uint64_t sequence; /* if only ms are given */
    bool may_be_open;  /* "-" and "+" are the first and the last one there can be */
    bool *any;         /* "5-*" is allowed, and said here; or NULL */
};
bool stream_parse_id(struct command_call *call, uint32_t at, struct stream_id_form form,
                     struct stream_id *id);
/* Without a reply. */
bool stream_read_id(struct bytes text, struct stream_id_form form, struct stream_id *id);
/* All arguments from `first` on, in *ids, which is the caller's. */
bool stream_parse_ids(struct command_call *call, uint32_t first, struct stream_id **ids);
/* The ends of a range; "(5-1" leaves out the ID itself. */
bool stream_parse_start(struct command_call *call, uint32_t at, struct stream_id *id);
bool stream_parse_end(struct command_call *call, uint32_t at, struct stream_id *id);
/* False: there is none. */
bool stream_id_step(struct stream_id *id, bool back);

/* --- keys ---------------------------------------------------------------------------------------
 */

/* The stream at args[at], or NULL: it is absent, or of another type, which was answered then. */
struct stream *stream_open(struct command_call *call, uint32_t at, bool *wrong_type);
/* The same, but a missing key is an error too. */
struct stream *stream_open_existing(struct command_call *call, uint32_t at);
/* The group of args[1] that args[2] names; NULL after an error reply. */
struct stream_group *stream_open_group(struct command_call *call, struct stream **stream);
/* Sends the keymiss event of a write command that looks its key up as a read does in Redis. */
void stream_note_lookup(struct command_call *call, uint32_t at);
/* A new one at args[at], which is absent. */
struct stream *stream_create_at(struct command_call *call, uint32_t at);
/* The group's consumer of this name, which comes to be if need be. */
struct stream_consumer *stream_consumer_open(struct command_call *call, struct bytes key,
                                             struct stream_group *group, struct bytes name);
/* Entries came, or the group went: who waits for them may be served. */
void stream_note_news(struct command_call *call, struct bytes key);
/* A pending entry may be claimed sooner than clients that block with CLAIM expect. */
void stream_note_claimable(struct command_call *call, struct bytes key);

/* --- consumers and deliveries ----------------------------------------------------------------- */

/* Whether a read or claim that finds nothing visits its consumer, and a group's lag leaves out
 * trimmed entries. Programs that see version 8 rely on both, whichever replies they get. A command
 * from a Redis or its AOF follows that server's version. */
bool stream_groups_follow_redis_8(const struct command_call *call);
/* stream_consumer_open() for a read or a claim: the consumer is seen now. Under redis-compatibility
 * 7.0 that counts as active too, so that the state has nothing that RDB 10 cannot hold. */
struct stream_consumer *stream_consumer_visit(struct command_call *call, struct bytes key,
                                              struct stream_group *group, struct bytes name);
/* Counts stop at this. Under redis-compatibility 7.0 only XNACK can set a higher one. */
int64_t stream_deliveries_max(const struct storages *storages);
void stream_count_delivery(const struct command_call *call, struct stream_pending *pending);
/* Redis 8's test of whether entries_read is known, with no deleted entry in front of the group.
 * Trimming can make it stale too, which the caller checks. */
bool stream_group_count_is_exact(const struct stream *stream, const struct stream_group *group);
/* stream_entries_until(), which Redis 8 also gives up on in front of a deleted entry. */
int64_t stream_estimate_read(const struct command_call *call, const struct stream *stream,
                             struct stream_id id);

/* --- replies and times --------------------------------------------------------------------------
 */

void stream_reply_id(struct reply *reply, struct stream_id id);
/* [ID, [name, value, …]] */
void stream_reply_entry(struct reply *reply, const struct stream_entry *entry);
/* Its two elements, without the array around them. */
void stream_reply_entry_parts(struct reply *reply, const struct stream_entry *entry);
/* How long ago a moment of log time was, in ms, at least 0. */
int64_t stream_idle_ms(const struct command_call *call, int64_t moment_ms);
/* Between log time and time since 1970. */
int64_t stream_wall_ms(const struct command_call *call, int64_t log_ms);

/* --- idmp_commands.c: XADD's options IDMP and IDMPAUTO ---------------------------------------- */

enum { IDMP_AUTO_IID_SIZE = 16 };

/* XADD's option. Without it the producer is empty. */
struct idmp_option {
    struct idmp_key key;
    bool is_auto;
    char auto_iid[IDMP_AUTO_IID_SIZE];
};

static inline bool idmp_option_is_given(const struct idmp_option *option) {
    return option->key.producer.size > 0;
}

/* Whether args[at] begins the option. */
bool idmp_is_option(const struct command_call *call, uint32_t at);
/* Leaves *at on the option's last argument. False after an error reply. */
bool idmp_parse_option(struct command_call *call, uint32_t *at, struct idmp_option *option);
/* For IDMPAUTO, computes the iid from the names and values, which begin at args[first]. */
void idmp_complete_option(const struct command_call *call, uint32_t first,
                          struct idmp_option *option);

/* If the XADD repeats an earlier one, counts it, replies with that entry's ID and returns true. */
bool idmp_reply_to_duplicate(struct command_call *call, struct stream *stream,
                             const struct idmp_option *option);
/* After each XADD that added an entry: frees expired records, and records the entry if the option
 * is given. */
void idmp_note_entry(struct command_call *call, struct stream *stream,
                     const struct idmp_option *option, struct stream_id id);

/* Gives a new stream the configuration in the stream-idmp-* settings. */
void idmp_apply_settings(struct storages *storages, struct stream *stream);

extern const struct command_family stream_family;
extern const struct command_family stream_read_family;
extern const struct command_family stream_group_family;
extern const struct command_family stream_info_family;
extern const struct command_family stream_ack_family;
extern const struct command_family idmp_family;
