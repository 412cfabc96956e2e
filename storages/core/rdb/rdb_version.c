/* rdb_version.c: see rdb_version.h. */
#include "storages/core/rdb/rdb_version.h"

#include "storages/core/command/levels.h"
#include "storages/core/rdb/rdb_format.h"

bool rdb_source_is_valkey(struct rdb_source source) {
    return source.version >= RDB_VERSION_VALKEY;
}

bool rdb_source_is_supported(struct rdb_source source) {
    if (source.level < LEVEL_OF_REDIS_8) return source.version <= RDB_VERSION_FIELD_EXPIRY;
    if (source.is_relaxed) return true;
    if (source.level >= LEVEL_OF_NEWER_DUMPS) return !rdb_version_is_unknown(source.version);
    return source.version <= RDB_VERSION_NACK || source.version == RDB_VERSION_VALKEY;
}

bool rdb_version_is_unknown(unsigned version) {
    return version >
           (version < RDB_VERSION_VALKEY ? RDB_VERSION_NEWEST : RDB_VERSION_VALKEY_NEWEST);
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
