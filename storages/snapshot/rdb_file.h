/* rdb_file.h: what an RDB file of ours has beside values: its head, databases, keys and end, with
 * the full digest over all of it. Put out by the walk of rdb_write.h, and recorded by view.h's. */
#pragma once

#include "storages/core/keyspace/item.h"
#include "storages/core/rdb/rdb_output.h"
#include "storages/snapshot/rdb_options.h"

/* --- the head: all that is not in a database -------------------------------------------------- */

/* The magic and the version, with which a head begins. */
void rdb_put_header(struct rdb_output *output, unsigned version);

struct rdb_head; /* Opaque. */

/* Storages and options are lent until rdb_head_destroy(). */
struct rdb_head *rdb_head_create(const struct storages *storages,
                                 const struct rdb_write_options *options);
void rdb_head_destroy(struct rdb_head *head); /* NULL is allowed. */
/* Puts the next fields; false if there are no more. */
bool rdb_head_next(struct rdb_head *head, struct rdb_output *output);

/* --- databases -------------------------------------------------------------------------------- */

/* One without keys counts in the digest only. */
void rdb_put_database(struct rdb_output *output, uint8_t db, uint32_t keys, uint64_t with_deadline);

/* What the next RDB_FORMS_KEYS keys' bytes don't say (rdb_format.h): a letter, or 0, for each,
 * which goes into a text that stands before them. */
char rdb_form_letter(const struct item *item);
void rdb_add_form(struct rdb_output *output, char letter, uint32_t distance);
void rdb_put_forms(struct rdb_output *output);

/* All in front of the item's value, which is to follow. */
void rdb_put_key(const struct storages *storages, struct rdb_output *output,
                 const struct item *item);

/* --- the end ---------------------------------------------------------------------------------- */

/* What comes last in the full digest. */
struct rdb_tail {
    uint64_t waiters, emitter;
};
struct rdb_tail rdb_tail(const struct storages *storages);
void rdb_put_end(struct rdb_output *output, struct rdb_tail tail);

/* --- pieces ----------------------------------------------------------------------------------- */

/* Around what is appended to the caller's buffer at a time, by an output that writes: its bytes
 * enter the file's checksum. */
void rdb_begin_piece(struct rdb_output *output, struct buffer *out);
void rdb_end_piece(struct rdb_output *output);
