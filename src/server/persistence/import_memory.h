/* import_memory.h: ends an import that runs out of memory with an error message and status 1, where
 * the process would otherwise abort or be killed.
 *
 * A file's size does not tell the size of its data, and one key or command can take any amount. So
 * nothing is predicted: the process exits when an allocation fails, or when its pages reach the
 * limit. An import may be interrupted at any moment, so the next start simply repeats it. */
#pragma once

#include "src/server/state/server_state.h"

struct import_files {
    const char *name;
    uint64_t size_bytes;
    const char *temporary_name; /* a constant; this file is deleted at the exit */
};

/* One import at a time. */
void import_memory_begin(const struct server *server, struct import_files files);
/* Notes the progress, and exits if the limit is reached. A thread checks between the calls. */
void import_memory_check(uint64_t read_bytes);
void import_memory_end(void); /* It need not have begun. */
/* Ends when the replica has loaded its first snapshot. That can take more than the import did,
 * which may have left pages untouched. */
void import_memory_end_when_loaded(void);
