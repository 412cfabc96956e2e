/* backup_catalog.h: the names, descriptions and manifests of backups, and whose backups they are.
 */
#pragma once

#include "base/buffer.h"
#include "src/admin/core/dump_scan.h"

/* A text that is unknown is empty, and a number -1. The texts may come from any file, so print them
 * only through base/printable.h. */
struct backup_description {
    struct bytes ids;       /* of the Raft groups, as in RAFT STATUS, separated by spaces */
    struct bytes addresses; /* of the members, separated by spaces */
    int64_t time_ms;        /* Unix time */
    int64_t keys;
};

void backup_description_write(const struct backup_description *description, struct buffer *out);
/* The result points into the text. */
struct backup_description backup_description_parse(struct bytes text);

/* How a node was reached. */
struct backup_route {
    struct address address;
    const char *socket;  /* its absolute path, or NULL */
    const char *machine; /* a word that tells this machine from others */
    bool has_tls;
};

/* The sum of a backup's files. Begin with zeros. */
struct backup_contents {
    struct buffer ids, addresses;
    struct dump_head first;
    int64_t keys, size;
    size_t file_count;
};

/* Adds a file whose head, or more, was scanned. Returns NULL, or words that complete "the file
 * ...". If `route` is NULL, loopback addresses are omitted, because every machine has them. */
const char *backup_contents_add(struct backup_contents *contents, const struct dump_scan *scan,
                                const struct backup_route *route);
/* It points into the contents, and has the time of their first file. */
struct backup_description backup_contents_describe(const struct backup_contents *contents);
void backup_contents_clear(struct backup_contents *contents);

/* Appends a `struct address` for each way to a member that may get our password. */
void backup_list_members(const struct dump_head *head, const struct backup_route *route,
                         struct buffer *addresses);
/* HOST:PORT, where an IPv6 address need not be in brackets. */
bool backup_parse_node(struct address *address, struct bytes text) MUST_USE;
/* Whether --keep must spare `old` after it has written `own`. */
bool backup_is_foreign(const struct backup_description *old, const struct backup_description *own);

/* backup-TIME-NUMBER-HEX */
#define BACKUP_NAME_PATTERN "backup-????????T??????Z-*-????????"
/* Orders such names from the oldest to the newest. */
int backup_compare_names(const char *a, const char *b);

/* Checks that the lines name shard-0.rdb, shard-1.rdb and so on, and each slot once. Returns NULL,
 * or words that complete "the manifest ...". */
const char *backup_check_manifest(struct bytes text, size_t *file_count);
