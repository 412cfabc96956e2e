/* catalog_scan.h: reads the catalog of the current directory from the headers of its files.
 *
 * There is no index file, so a crash cannot leave one that disagrees with the directory. */
#pragma once

#include "src/server/history/catalog.h"
#include "src/server/peer/identity.h"

enum { HISTORY_PATH_SIZE = 64 };

struct catalog_scan_options {
    const struct identity *identity;
    const struct catalog *previous; /* spares reading the same headers again; may be NULL */
    /* A running node neither reuses nor truncates a file that another process has open. */
    bool keeps_files_open;
};

/* Fills an empty catalog. A file that is both live and retained is listed once, as live. Returns
 * false, with errno and its path in `failed`, if a directory or a file could not be opened; the
 * catalog is incomplete then. A corrupt file is not an error. */
bool catalog_scan(struct catalog *catalog, const struct catalog_scan_options *options,
                  char failed[HISTORY_PATH_SIZE]) MUST_USE;
/* Closes the files that the scan kept open. */
void catalog_close_files(struct catalog *catalog);

/* The path under which the live file `name` is retained. False if it is not worth keeping, or
 * begins at or after `before_index`. */
bool catalog_retained_path(const struct identity *identity, const char *name, uint64_t before_index,
                           char path[HISTORY_PATH_SIZE]) MUST_USE;
/* Whether a file in HISTORY_DIRECTORY with this name belongs to the history. */
bool catalog_is_retained_name(const char *name);
