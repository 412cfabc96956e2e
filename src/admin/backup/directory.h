/* directory.h: a directory of backups. A backup is written in a hidden folder, and is moved to one
 * before it is deleted, so whatever has a backup's name is whole.
 *
 * A function that returns a text returns NULL, or its error. */
#pragma once

#include "src/admin/core/backup_catalog.h"

/* It is hidden so that the globs and listings of scripts do not meet it. */
#define BACKUP_DESCRIPTION ".description"

/* Creates the directory if necessary, deletes what killed runs have left, and makes a folder. */
const char *directory_begin(const char *directory, const char **folder);
/* Writes a small file of the folder, and syncs it. */
const char *directory_write(const char *folder, const char *name, struct bytes text);
/* Gives the folder its final path, durably. */
const char *directory_publish(const char *directory, const char *folder, const char *path);
/* Deletes a file or a tree, and follows no link. A signal handler may call it. False with errno. */
bool directory_remove(const char *path);

/* The paths of the backups from the oldest to the newest, and then NULL. `with_files` puts the
 * directory's own RDB files first. Valid until the next call. */
const char *const *directory_list(const char *directory, bool with_files);
/* Deletes all but the newest `keep` backups of this cluster, and never the one at `own_path`. */
const char *directory_prune(const char *directory, int64_t keep, const char *own_path,
                            const struct backup_description *own);

/* Reads the head of an RDB file, and with `is_whole` also the rest. */
struct dump_scan directory_scan(const char *path, bool is_whole);
/* False unless the backup has a readable description. */
bool directory_read_description(const char *backup, struct backup_description *description);
/* `path` is a backup's directory, or any RDB file. Where no description was recorded, it has what
 * the head of the file reveals. Its texts are valid until the program ends. */
struct backup_description backup_describe(const char *path);
/* A copy that is valid until the program ends. */
struct backup_description directory_keep_description(struct backup_description description);
