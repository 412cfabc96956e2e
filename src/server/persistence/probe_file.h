/* probe_file.h: the file `lua-probe`, which records how the build that last used this directory
 * computes in Lua (src/lua/probe.h). Releases that predate the file ignore it. It is text:
 *
 *     node 5f0c…                  the node's UUID; a file of another node is ignored
 *     foreign-script-index 0      see struct replica_config
 *     level 8 1a2b3c4d            the probe at one feature level; one line for each */
#pragma once

#include "src/server/disk/own_files.h"
#include "src/server/peer/identity.h"
#include "storages/core/keyspace/storages.h"

struct probe_record {
    uint64_t foreign_script_index;
    uint32_t probes[LEVEL_NEWEST + 1]; /* by level; 0: not known */
};

/* From the working directory. ERROR_NOT_FOUND: there is no file of this node. ERROR_IO: errno says
 * why. ERROR_MALFORMED: it is corrupt. After an error the record is zeroed. */
enum error probe_file_read(const struct identity *identity, struct probe_record *record) MUST_USE;
/* Replaces the file durably. False: errno says why. */
bool probe_file_write(const struct identity *identity, const struct probe_record *record) MUST_USE;
