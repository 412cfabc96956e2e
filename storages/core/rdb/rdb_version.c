/* rdb_version.c: see rdb_version.h. */
#include "storages/core/rdb/rdb_version.h"

#include "storages/core/command/levels.h"
#include "storages/core/rdb/rdb_format.h"

bool rdb_source_is_valkey(struct rdb_source source) {
    return source.version >= RDB_VERSION_VALKEY;
}

bool rdb_source_is_supported(struct rdb_source source) {
    if (source.level < LEVEL_OF_REDIS_8) return source.version <= RDB_VERSION_FIELD_EXPIRY;
    return source.is_relaxed || source.version <= RDB_VERSION_NEWEST ||
           source.version == RDB_VERSION_VALKEY;
}

unsigned rdb_version_of_type(uint8_t type) {
    switch (type) {
    case RDB_HASH_DEADLINES:
        return RDB_VERSION_FIELD_EXPIRY;
    case RDB_STREAM_3:
        return RDB_VERSION_ACTIVE_TIME;
    case RDB_STREAM_4:
        return RDB_VERSION_IDMP;
    case RDB_STREAM_5:
        return RDB_VERSION_NACK;
    default:
        return RDB_VERSION;
    }
}
