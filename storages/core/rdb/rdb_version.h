/* rdb_version.h: which RDB versions we read, and which one we write.
 *
 * Redis and Valkey share the versions up to 11. Redis continued with 12 to 15. Valkey 9 jumped
 * to 80 and changed the magic, so a version number also identifies the server, in a file as in a
 * DUMP payload. We write the lowest version that holds the data, so that as many servers as
 * possible can load it. */
#pragma once

#include "base/bytes.h"

/* The format of a value that is being read. */
struct rdb_source {
    unsigned version; /* of the file or payload */
    /* The feature level whose data may be loaded. Below LEVEL_OF_REDIS_8, a codec must treat each
     * payload exactly as the releases did. Files are always read at LEVEL_NEWEST. */
    uint32_t level;
    /* `rdb-version-check relaxed`: a newer version is read as the newest known one of its server.
     * Unknown types and opcodes remain errors. */
    bool is_relaxed;
    /* A payload that was cut from one of our files. It may have extra fields, and name other keys.
     */
    bool is_of_file;
};

bool rdb_source_is_valkey(struct rdb_source source);
/* Whether the version is supported at the source's feature level. */
bool rdb_source_is_supported(struct rdb_source source);
/* Whether only `is_relaxed` lets the newest feature level read this version. */
bool rdb_version_is_unknown(unsigned version);
/* A warning. Its arguments are the name of a file and such a version. */
#define RDB_UNKNOWN_VERSION_FORMAT                                                                 \
    "%s uses RDB version %u, which is newer than Hamok knows. All its types are known, but their " \
    "meaning may have changed: compare the data with the source"

/* The lowest version for a value of this enum rdb_type, among the types that we write. */
unsigned rdb_version_of_type(uint8_t type);
