/* stream_commands.h: what the files of commands on streams share: entries (stream_commands.c),
 * reading on (stream_reads.c), groups (stream_group_commands.c), XINFO (stream_info.c). */
#pragma once

#include "storages/keyspace/storages.h"
#include "storages/stream/stream.h"
#include "storages/stream/stream_groups.h"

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
/* A new one at args[at], which is absent. */
struct stream *stream_create_at(struct command_call *call, uint32_t at);
/* The group's consumer of this name, which comes to be if need be. */
struct stream_consumer *stream_consumer_open(struct command_call *call, struct bytes key,
                                             struct stream_group *group, struct bytes name);
/* Entries came, or the group went: who waits for them may be served. */
void stream_note_news(struct command_call *call, struct bytes key);

/* --- replies and times --------------------------------------------------------------------------
 */

/* "ms-sequence", printed into scratch. */
enum { STREAM_ID_TEXT_MAX = 2 * 24 + 1 };
struct bytes stream_print_id(char scratch[static STREAM_ID_TEXT_MAX], struct stream_id id);
void stream_reply_id(struct reply *reply, struct stream_id id);
/* [ID, [name, value, …]] */
void stream_reply_entry(struct reply *reply, const struct stream_entry *entry);
/* How long ago a moment of log time was, in ms, at least 0. */
int64_t stream_idle_ms(const struct command_call *call, int64_t moment_ms);
/* Between log time and time since 1970. */
int64_t stream_wall_ms(const struct command_call *call, int64_t log_ms);

extern const struct command_family stream_family;
extern const struct command_family stream_read_family;
extern const struct command_family stream_group_family;
extern const struct command_family stream_info_family;
