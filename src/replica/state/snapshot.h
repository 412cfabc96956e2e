/* snapshot.h: what a snapshot says beside the keyspace, and the bytes of its file.
 *
 * A snapshot is a Redis RDB file (storages/snapshot/rdb_write.h). Where it stands in the log, whose
 * it is, who belongs to the cluster and which batches it contains stand in AUX fields of its own,
 * at the head of the file; Redis skips them:
 *
 *   raft-index, raft-term, raft-hash   of the last entry applied: decimal; the hash in hex
 *   raft-digest                        the rolling digest of all replicated state there, in hex
 *   raft-cluster, raft-node            the cluster's id and the writer's uuid, in hex
 *   raft-members                       the configuration in force there (raft/types/members.h)
 *   raft-origins                       the open origins: 44 bytes each, little-endian: id, uuid,
 *                                      nonce, last number, node
 *   raft-skips                         only if there are any: the skipped commands whose decision
 *                                      comes after the snapshot (skips.h)
 *
 * Pure: bytes go into the caller's buffer. */
#pragma once

#include "raft/journal/journal.h"
#include "raft/types/members.h"
#include "src/replica/state/origins.h"
#include "src/replica/state/skips.h"
#include "storages/snapshot/rdb_read.h"
#include "storages/snapshot/view.h"

#define SNAPSHOT_NAME "snapshot.rdb"
#define SNAPSHOT_SET_ASIDE "damaged-snapshot.rdb"
/* The data of a node whose rollback could not read its files. */
#define RESCUE_NAME "rescued-data.rdb"
#define SNAPSHOT_CLUSTER_FIELD "raft-cluster" /* An export has this one too. */

struct snapshot_head {
    struct raft_position position; /* of the last applied entry */
    uint64_t digest;               /* replica_digest() there */
    char cluster[JOURNAL_ID_SIZE];
    uint64_t node_uuid[2]; /* whose snapshot it is */
    struct members members;
    struct origins origins; /* owned */
    struct skips skips;     /* owned */
    /* Only snapshot_head_peek() sets these: the state's feature level and log time. */
    uint32_t level;
    int64_t now_ms;
};
void snapshot_head_clear(struct snapshot_head *head);

/* Takes the fields out of a file whose head has been read. ERROR_FOREIGN: no snapshot of ours (a
 * dump.rdb); MALFORMED, RANGE, VERSION. On an error there is nothing to clear. */
enum error snapshot_head_read(const struct rdb_reader *reader, struct snapshot_head *head) MUST_USE;
/* The same from the first bytes of a file. ERROR_TRUNCATED: more of them are needed. */
enum { SNAPSHOT_HEAD_SIZE = 64 << 10 }; /* enough */
enum error snapshot_head_peek(struct bytes bytes, struct snapshot_head *head) MUST_USE;
/* Gives a witness's empty keyspace the level and the time of a head that was peeked at. */
void snapshot_head_set_facts(const struct snapshot_head *head, struct storages *storages);

/* What the pure half does not know. */
struct snapshot_options {
    struct bytes redis_version;
    int64_t created_s;    /* seconds since 1970 */
    uint64_t used_memory; /* bytes */
    bool compress;
};

struct snapshot_writer; /* Opaque. */

/* The state as it is now, read while it goes on changing (storages/snapshot/view.h). One at a time
 * for the same storages. Head and options are copied. */
struct snapshot_writer *snapshot_writer_create(struct storages *storages,
                                               const struct snapshot_head *head,
                                               const struct snapshot_options *options);
void snapshot_writer_destroy(struct snapshot_writer *writer); /* NULL is allowed. */
/* The state has been read, or nobody wants to go on: it is not held any more. Figures and digest
 * stay. */
void snapshot_writer_close(struct snapshot_writer *writer);
/* The storages are gone, or are another state's: there will be no file. */
bool snapshot_writer_is_lost(const struct snapshot_writer *writer);

/* Two ways to the file. Either all pieces go to an encoder (rdb_encoder.h), which may belong to
 * another thread: view_take(). Or this does it: it appends the next bytes, about bytes_max, and is
 * true when they were the last. */
bool snapshot_writer_take(struct snapshot_writer *writer, size_t bytes_max, struct buffer *piece);
bool snapshot_writer_next(struct snapshot_writer *writer, struct buffer *out, size_t bytes_max);

struct view_figures snapshot_writer_figures(const struct snapshot_writer *writer);
/* replica_full_digest() of that state, from the digest that the encoder has at the file's end; or,
 * when snapshot_writer_next() was that, from its own. */
uint64_t snapshot_writer_digest(const struct snapshot_writer *writer, uint64_t digest);
uint64_t snapshot_writer_own_digest(const struct snapshot_writer *writer);

/* The name under which a snapshot is written until it is whole and checked; and whether a name is
 * such a one (what a crash left behind). */
void snapshot_temporary_name(char name[DISK_NAME_SIZE], const uint64_t node_uuid[2],
                             uint64_t index);
bool snapshot_is_temporary_name(const char *name);
/* The same for another node's file, while it comes. */
void snapshot_received_name(char name[DISK_NAME_SIZE], uint64_t index, uint64_t check);
/* The same for a replaced snapshot that another node is still fetching. */
void snapshot_sent_name(char name[DISK_NAME_SIZE], uint64_t index, uint64_t check);
/* Of a received file's receipts (snapshot_resume.c); whether a name is such a one, and then the
 * file's that they are of, and where that snapshot ends. */
void snapshot_receipts_name(char name[DISK_NAME_SIZE], uint64_t index, uint64_t check);
bool snapshot_receipts_are_of(const char *name, char file[DISK_NAME_SIZE], uint64_t *index);
