/* rdb_format.h: the numbers of the RDB format.
 *
 * A file is "REDIS" and four digits of version, or "VALKEY" and three (rdb_version.h), then opcodes
 * and keys, each introduced by a byte, then RDB_EOF and a CRC64 of all bytes before it. Numbers are
 * little-endian, lengths big-endian.
 *
 * A length is 1, 2, 5 or 9 bytes: the upper two bits of the first say which: 00 the other six are
 * the length; 01 they and the next byte; 10 with 0x80 or 0x81 as the first byte: four or eight
 * bytes follow; 11 no length but a string in a special form, RDB_STRING_…, where a string is
 * expected. A string is a length and its bytes.
 *
 * hamok-forms: "T0 R5 R17 …" names keys by their distance from the first key that follows, with
 * ascending distances below RDB_FORMS_KEYS: T is a record that is text though it looks like an
 * integer, R one that OBJECT ENCODING calls "raw" whatever its size. Others are as their bytes
 * say. D is a key whose deadline is a date (struct deadline), t and r are the same with T and R.
 *
 * All deadlines stand there in wall time, for Redis: those in log time with hamok-offset-ms added,
 * modulo 2^64. A file whose level is LEVEL_RELEASED has neither that nor hamok-level. */
#pragma once

enum rdb_opcode {
    RDB_OPCODE_MIN = 128,   /* New types are numbered upwards, and new opcodes downwards. */
    RDB_KEY_METADATA = 243, /* Redis: module data for the next key. Valkey: a slot import */
    RDB_SLOT = 244,         /* number, keys, keys with a deadline: of a Redis Cluster's slot, 7.4 */
    RDB_FUNCTION_LIBRARY = 245,
    RDB_FUNCTION_OLD = 246, /* of a release candidate of 7.0 */
    RDB_MODULE_AUX = 247,
    RDB_IDLE = 248,
    RDB_FREQUENCY = 249,
    RDB_AUX = 250,
    RDB_RESIZE = 251,
    RDB_DEADLINE_MS = 252,
    RDB_DEADLINE_S = 253,
    RDB_SELECT = 254,
    RDB_EOF = 255,
};

enum rdb_type {
    RDB_RECORD = 0,
    RDB_LIST = 1,
    RDB_SET = 2,
    RDB_ZSET_TEXT = 3, /* scores as text */
    RDB_HASH = 4,
    RDB_ZSET = 5, /* scores as doubles */
    RDB_MODULE = 6,
    RDB_MODULE_2 = 7,
    RDB_HASH_ZIPMAP = 9,
    RDB_LIST_ZIPLIST = 10,
    RDB_SET_INTSET = 11,
    RDB_ZSET_ZIPLIST = 12,
    RDB_HASH_ZIPLIST = 13,
    RDB_LIST_QUICKLIST = 14, /* of ziplists */
    RDB_STREAM = 15,
    RDB_HASH_LISTPACK = 16,
    RDB_ZSET_LISTPACK = 17,
    RDB_LIST_QUICKLIST_2 = 18, /* of listpacks and plain nodes */
    RDB_STREAM_2 = 19,
    RDB_SET_LISTPACK = 20, /* 7.2 */
    RDB_STREAM_3 = 21,
    /* 7.4: maps whose fields may have deadlines; the first two are of its release candidates. The
     * field's deadline, 0 for none, stands before the field, or behind its value in the listpack.
     */
    RDB_HASH_DEADLINES_OLD = 22,
    RDB_HASH_LISTPACK_DEADLINES_OLD = 23,
    RDB_HASH_DEADLINES = 24, /* these two begin with the first deadline, in 8 bytes */
    RDB_HASH_LISTPACK_DEADLINES = 25,
    RDB_STREAM_4 = 26, /* 8.6: RDB_STREAM_3, then the IDMP records */
    RDB_STREAM_5 = 27, /* 8.8: each group also lists its NACKed IDs */
    RDB_ARRAY = 28,    /* 8.8 */

    /* From this number on, Valkey's types differ from Redis's. */
    RDB_FIRST_DIVERGING_TYPE = 22,
    /* A count, then for each field its name, its value and 8 bytes of expiry (-1: none). */
    RDB_VALKEY_HASH_DEADLINES = 22,
};

enum rdb_length {
    RDB_LENGTH_6 = 0,
    RDB_LENGTH_14 = 1,
    RDB_LENGTH_LONG = 2,
    RDB_LENGTH_SPECIAL = 3,
    RDB_LENGTH_32_BYTE = 0x80,
    RDB_LENGTH_64_BYTE = 0x81,
};

enum rdb_string {
    RDB_STRING_INT8 = 0,
    RDB_STRING_INT16 = 1,
    RDB_STRING_INT32 = 2,
    RDB_STRING_LZF = 3,
};

enum rdb_node { RDB_NODE_PLAIN = 1, RDB_NODE_PACKED = 2 };

enum {
    RDB_VERSION = 10,              /* Redis 7.0; what we write unless the data needs more */
    RDB_VERSION_ACTIVE_TIME = 11,  /* Redis 7.2 and Valkey 8 */
    RDB_VERSION_FIELD_EXPIRY = 12, /* Redis 7.4 to 8.4 */
    RDB_VERSION_IDMP = 13,         /* Redis 8.6 */
    RDB_VERSION_NACK = 14,         /* Redis 8.8 */
    RDB_VERSION_NEWEST = 15,       /* Redis 8.10: adds hash templates, which we do not read */
    RDB_VERSION_VALKEY = 80,       /* Valkey 9.0 and 9.1 */
    /* Valkey 9.2: adds a type, which we do not read */
    RDB_VERSION_VALKEY_NEWEST = 81,
    RDB_VERSION_WITH_CRC = 5,
    RDB_HEADER_SIZE = 9,
    RDB_CRC_SIZE = 8,
    RDB_INTEGER_TEXT_MAX = 11, /* longer texts are not looked at for integers */
    RDB_COMPRESS_MIN = 21,     /* bytes of a string that may be compressed */
    RDB_FORMS_KEYS = 1024,
};

#define RDB_OUR_PREFIX "hamok-"
#define RDB_AUX_FORMAT "hamok-format"
#define RDB_AUX_TIME "hamok-time-ms"
#define RDB_AUX_LEVEL "hamok-level"
#define RDB_AUX_OFFSET "hamok-offset-ms"
#define RDB_AUX_ROLLING_DIGEST "hamok-rolling-digest"
#define RDB_AUX_SETTING "hamok-setting-"
#define RDB_AUX_PAUSE "hamok-pause"
#define RDB_AUX_GROWTH "hamok-growth"
#define RDB_AUX_DEFERRED "hamok-deferred"
#define RDB_AUX_MEMORY_LIMIT "hamok-memory-limit"
#define RDB_AUX_INTAKE "hamok-intake"
#define RDB_AUX_TOUCHES "hamok-touches"
#define RDB_AUX_USERS "hamok-users"
#define RDB_AUX_KILLS "hamok-kills"
/* The histories of configuration edits: structures/edit_history.h. */
#define RDB_AUX_EDITS "hamok-edits"
#define RDB_AUX_RENAMED "hamok-renamed"
#define RDB_AUX_WAITERS "hamok-waiters"
/* Popped elements that no client has got yet (loans.h). After the waiters. */
#define RDB_AUX_LOANS "hamok-loans"
#define RDB_AUX_LEDGERS "hamok-ledgers"
#define RDB_AUX_EMITTER "hamok-emitter"
#define RDB_AUX_SCRIPT "hamok-script"
#define RDB_AUX_EVAL_SCRIPT "hamok-eval-script"
#define RDB_AUX_SCRIPT_TIME "hamok-script-time-us"
#define RDB_AUX_STOPPED_UNITS "hamok-stopped-units"
#define RDB_AUX_FORMS "hamok-forms"
#define RDB_AUX_EXTRA "hamok-extra"
#define RDB_AUX_PACKED "hamok-packed"
#define RDB_AUX_STAMP "hamok-stamp"
#define RDB_AUX_DB_STAMPS "hamok-db-stamps"
#define RDB_AUX_DIGEST "hamok-digest"
#define RDB_OUR_FORMAT "1"
