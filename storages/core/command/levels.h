/* levels.h: the feature levels, and the features that each one enables. */
#pragma once

/* What entries, commands and effects may be, as a number in the log: the version of the peer
 * protocol that all members speak. It rises, never falls. A new one: its name here, what it brings
 * in docs/internals/versioning.md. */
enum storages_level {
    LEVEL_RELEASED = 3,    /* of the first release, and of each log that says none */
    LEVEL_OF_DATES = 4,    /* log time is elapsed time; dates follow wall time */
    LEVEL_OF_TOUCHES = 4,  /* changed keys are remembered: WATCH */
    LEVEL_OF_MESSAGES = 4, /* sharded channels; keyspace events */
    LEVEL_OF_DATA = 4,     /* bitmaps, HyperLogLog, SORT, geo */
    LEVEL_OF_PAUSES = 4,   /* CLIENT PAUSE */
    LEVEL_OF_WAITERS = 4,  /* clients wait for keys: BLPOP and its kin */
    LEVEL_OF_EVICTION = 4, /* RAFT EVICT */
    LEVEL_OF_SCRIPTS = 4,  /* texts are remembered, and run on every node */
    LEVEL_OF_LISTS = 5,    /* what programs pay for keys that share a list (src/lua/vm/costs.c) */
    LEVEL_OF_USERS = 5,    /* users and their rules; records are judged by them */
    LEVEL_OF_ASKING = 5,   /* RESTORE-ASKING */
    LEVEL_OF_CELLS = 6,    /* the log's files are used again (raft/journal/sector_stamps.h) */
    LEVEL_OF_LIMITS = 7,   /* the memory and the work of each entry are limited */
    LEVEL_OF_SKIPS = 7,    /* a command that crashes the apply can be skipped */
    LEVEL_OF_PARITY = 8,   /* scripts, databases and commands accept what Redis 7.0 accepts */
    LEVEL_OF_REDIS_8 = 9,  /* commands and options of Redis 7.2 to 8.8 and Valkey 9 */
    LEVEL_OF_REPLICATION = 10,     /* replication to and from Redis; change feeds */
    LEVEL_OF_SLOTS = 11,           /* cluster-enabled: the rules of Redis Cluster */
    LEVEL_OF_PAUSE_ORDER = 11,     /* batches behind one that CLIENT PAUSE skips are skipped too */
    LEVEL_OF_SHARDS = 12,          /* several shards, and the migration of slots */
    LEVEL_OF_MEMORY = 13,          /* the memory of the smallest member limits every entry */
    LEVEL_OF_INDIRECT_ACCESS = 13, /* ACL rules apply to the data that RAFT and CLUSTER reach */
    LEVEL_OF_CANONICAL_EFFECTS = 13, /* effects have only arguments that every replica parses */
    LEVEL_OF_VALKEY_SOURCE = 13,     /* a source is recognized by `valkey-ver` too */
    LEVEL_OF_PORTIONS = 13,       /* slots are given and taken in portions; a flush ends imports */
    LEVEL_OF_FOREIGN_FILES = 14,  /* rdb-version-check; empty module records in a full sync */
    LEVEL_OF_LEAVING = 14,        /* RAFT SHARDS LEAVE */
    LEVEL_OF_LOCAL_COUNTS = 14,   /* the setting that chooses whose subscribers NUMSUB counts */
    LEVEL_OF_GIVEN_RULES = 14,    /* ACL rules for commands are also stored as they were given */
    LEVEL_OF_SENTINEL_RULES = 14, /* ACL rules may name SENTINEL */
    LEVEL_OF_SLOT_QUERIES = 14,   /* scripts may count and list the keys of a slot */
    LEVEL_OF_CATCH_UP = 15,       /* members report the progress of a catch-up */
    LEVEL_OF_DISK_STATE = 15,     /* members report whether their disks respond */
    LEVEL_OF_RECOVERY = 15,       /* a shard that was recovered from one node */
    LEVEL_OF_SOURCE_LAG = 16,     /* a RUN without commands reports the source's offset */
    LEVEL_OF_VALKEY_GROUPS = 16,  /* a Valkey source's ENTRIESREAD is stored as it is given */
    LEVEL_OF_WITNESSES = 16,      /* voters that store the log and load no data */
    LEVEL_OF_SPECULATION = 16,    /* a command that blocks skips its client's next records */
    LEVEL_OF_MODULES = 17,        /* JSON, Bloom and Cuckoo filters, count-min sketches */
    LEVEL_OF_LEX_RANGES = 17,     /* lexicographical ranges do not depend on the tree's shape */
    LEVEL_OF_SEARCH = 18,         /* search indexes and FT.SEARCH */
    LEVEL_OF_AGGREGATION = 19,    /* FT.AGGREGATE and FT.CURSOR */
    LEVEL_OF_SHARD_STATUS = 19,   /* shards log each other's status */
    LEVEL_OF_CLAIMS = 19,         /* vacant slots; a group joins with its keys */
    LEVEL_OF_CATALOG = 19,        /* shards share users, functions and settings */
    LEVEL_OF_CUTS = 19,           /* CLUSTER BACKUP */
    LEVEL_OF_BALANCING = 19,      /* CLUSTER REBALANCE and DRAIN */
    LEVEL_OF_REMOTE_ORIGINS = 20, /* nodes of other shards send batches: the standalone port */
    LEVEL_OF_WHOLE_DATABASES =
        20,                       /* in cluster mode, the owner of slot 0 has the other databases */
    LEVEL_OF_CLUSTER_FLUSH = 20,  /* a flush of all shards through the catalog */
    LEVEL_OF_INVITATIONS = 20,    /* the catalog names the shards that may have adopted it */
    LEVEL_OF_LIMITED_COPIES = 20, /* memory limits cover copies of JSON, filters and effects */
    LEVEL_OF_HOME_STATUS = 21,    /* a logged status says whether its shard owned slot 0 */
    LEVEL_OF_INVITED_HOME = 21,   /* the first version of a catalog invites its own home */
    LEVEL_OF_CONFIG_EDITS = 22,   /* edited configuration files change settings and users */
    LEVEL_OF_REDIS_VERSION = 22,  /* the reported version is a setting of its own */
    LEVEL_OF_STACK_RULES = 22,    /* ACL rules may name all commands of Redis Stack */
    LEVEL_OF_LUA_DENIALS = 22,    /* settings that hide FLUSHALL, FLUSHDB and KEYS from scripts */
    LEVEL_OF_REGEX_ERRORS = 22,   /* an unsupported regular expression in JSON is an error */
    LEVEL_OF_MEMORY_GATE = 22,    /* every batch carries the free memory of the fullest member */
    LEVEL_OF_SHARD_NOTE = 22,     /* a shard's files tell Redis that they are partial */
    LEVEL_OF_DB_FIGURES = 22,     /* a gateway may ask a shard for the figures of INFO keyspace */
    LEVEL_OF_PADDING = 22,        /* log files may contain PAD records */
    LEVEL_OF_WHOLE_SCRIPTS = 22,  /* maxmemory does not stop a script that has written */
    LEVEL_OF_STRICT_SCRIPTS = 22, /* the setting standalone-strict-scripts */
    LEVEL_OF_SCOPES = 22,         /* FT.CONFIG SET does not change one shard of several */
    LEVEL_OF_REMOVED_RELAY = 22,  /* PUBLISH in a forgotten shard reaches the others, or fails */
    LEVEL_OF_SHARD_IDS = 22,      /* RAFT SHARDS may name a shard by its own id */
    LEVEL_OF_EVICT_OPTION = 22,   /* moving slots evicts keys only with EVICT, and counts them */
    LEVEL_OF_LRM = 22,            /* the eviction policies allkeys-lrm and volatile-lrm */
    LEVEL_OF_HYBRID = 22,         /* FT.HYBRID, FT.EXPLAIN, FT.PROFILE and FT.GET */
    LEVEL_OF_SUGGESTIONS = 22,    /* FT.SUGADD and its type of key */
    LEVEL_OF_SKETCHES = 22,       /* top-k and t-digest */
    LEVEL_OF_INDEX_STATE = 22,    /* synonyms, temporary indexes, and keys that an index skips */
    LEVEL_OF_SEARCH_RIGHTS = 22,  /* the search commands have the ACL categories of Redis */
    LEVEL_OF_SCRIPT_QUERIES = 22, /* a script without flags may query if it writes nothing */
    LEVEL_OF_LONG_QUERIES = 22,   /* peers wait for a query that takes up to a minute */
    LEVEL_OF_SOURCE_LSET = 22,    /* a source's LSET may have an index that it has truncated */
    LEVEL_OF_TIME_SERIES = 22,    /* the module timeseries */
    LEVEL_OF_AGREED_REMOVALS = 23, /* a removed line applies once no data member has it */
    LEVEL_OF_IMPLIED_RIGHTS = 23,  /* a command needs the permissions for what it causes */
    LEVEL_OF_PACKED_SIZES = 23,    /* snapshots state the size of large packed values */
    LEVEL_OF_STREAM_NODES = 23,    /* a node of a stream ends at 1 MiB, whatever the settings */
    LEVEL_OF_RESTORE_WORK = 23,    /* command-budget applies to RESTORE */
    LEVEL_OF_USER_KILLS = 23,      /* CLIENT KILL USER reaches all nodes */
    LEVEL_OF_SCRIPT_NAMES = 23,    /* scripts follow rename-command */
    LEVEL_OF_DELIVERIES = 23,      /* replies with removed data count against the memory gate */
    LEVEL_NEWEST = LEVEL_OF_AGREED_REMOVALS,
};
