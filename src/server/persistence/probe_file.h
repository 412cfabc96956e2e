/* probe_file.h: the file `lua-probe`, which records how the build that last used this directory
 * computes in Lua (src/lua/probe.h), and which architectures applied the log. Releases that predate
 * the file ignore it, and those before 0.22 ignore and drop the last kind of line. It is text:
 *
 *     node 5f0c…                  the node's UUID; a file of another node is ignored
 *     foreign-script-index 0      see struct replica_config
 *     level 8 1a2b3c4d            the probe at one feature level; one line for each
 *     float-model 64 0            a struct probe_period; one line for each, the oldest first */
#pragma once

#include "src/server/disk/own_files.h"
#include "src/server/peer/handshake.h"
#include "storages/core/keyspace/storages.h"

#define ARCHITECTURE_MANUAL_PAGE "docs/reference/platforms.md#change-the-cpu-architecture"

enum { PROBE_PERIODS_MAX = 16 };

/* The entries after this index, up to the next period, were applied with this FLOAT_MODEL. */
struct probe_period {
    uint64_t float_model, after_index;
};

struct probe_record {
    uint64_t foreign_script_index;
    uint32_t probes[LEVEL_NEWEST + 1]; /* by level; 0: not known */
    uint32_t period_count;             /* 0: not known, and taken to be this architecture */
    struct probe_period periods[PROBE_PERIODS_MAX];
};

/* From the working directory. ERROR_NOT_FOUND: there is no file of this node. ERROR_IO: errno says
 * why. ERROR_MALFORMED: it is corrupt. After an error the record is zeroed. */
enum error probe_file_read(const struct identity *identity, struct probe_record *record) MUST_USE;
/* Replaces the file durably. False: errno says why. */
bool probe_file_write(const struct identity *identity, const struct probe_record *record) MUST_USE;

/* The name of the architecture that applied this entry, or NULL if it was this build's. */
const char *probe_record_other_architecture(const struct probe_record *record, uint64_t index);
/* Records that this build's architecture applies the entries after this index. */
void probe_record_begin_period(struct probe_record *record, uint64_t after_index);
