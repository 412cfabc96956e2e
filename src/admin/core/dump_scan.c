/* dump_scan.c: see dump_scan.h. storages/core/rdb/rdb_format.h describes the format. After a
 * problem, all functions read nothing and return 0. */
#include "src/admin/core/dump_scan.h"

#include <stdio.h>

#include "base/lzf.h"
#include "src/admin/core/text.h"

enum { OPCODE_FIRST = 128, OPCODE_AUX = 250, OPCODE_END = 255, HEADER_SIZE = 9, CRC_SIZE = 8 };
enum { OPCODE_EXPIRY = 252, OPCODE_DATABASE = 254, PAYLOAD_VERSION = 12 };
enum { FORM_LZF = 3, KEPT_BYTES_MAX = 8192 };

/* What follows an opcode, or a key of this type: s is a string, l a length, a digit that many
 * bytes, m the fields of a module, and (...) a count with that many repetitions. */
static const char *const layouts[256] = {
    [0] = "s",                                 /* string */
    [2] = "(s)",                               /* set */
    [4] = "(ss)",                              /* hash */
    [5] = "(s8)",                              /* sorted set */
    [7] = "lm",                                /* module value */
    [11] = "s",                                /* intset */
    [16] = "s",                                /* small hash */
    [17] = "s",                                /* small sorted set */
    [18] = "(ls)",                             /* list */
    [19] = "(ss)llllllll(slll(888l)(s8(88)))", /* stream */
    [24] = "8(lss)",                           /* hash with field expiry */
    [245] = "s",                               /* function library */
    [247] = "lm",                              /* module data */
    [OPCODE_AUX] = "ss",                       /* name and value */
    [251] = "ll",                              /* sizes of the database */
    [252] = "8",                               /* expiry */
    [254] = "l",                               /* database number */
};
static const char *const module_layouts[] = {"", "l", "l", "4", "8", "s"}; /* by tag */

static void set_problem(struct dump_scan *scan, const char *problem) {
    if (scan->problem == NULL) scan->problem = problem;
    scan->unread.size = 0;
}

static bool read_piece(struct dump_scan *scan) {
    if (scan->problem != NULL || scan->read == NULL || !scan->read(scan->context, &scan->unread)) {
        scan->unread.size = 0;
        return false;
    }
    crc64_add(&scan->crc, scan->unread);
    scan->size += (int64_t)scan->unread.size;
    size_t size = scan->unread.size;
    for (size_t i = size > CRC_SIZE ? size - CRC_SIZE : 0; i < size; i++)
        scan->tail = scan->tail << 8 | (uint8_t)scan->unread.data[i];
    return true;
}

/* `into` may be NULL. */
static void take_bytes(struct dump_scan *scan, uint64_t size, char *into) {
    while (size > 0) {
        if (scan->unread.size == 0 && !read_piece(scan)) {
            set_problem(scan, "is truncated or corrupt");
            return;
        }
        size_t part = size < scan->unread.size ? size : scan->unread.size;
        if (into != NULL) into = (char *)memcpy(into, scan->unread.data, part) + part;
        scan->unread = bytes_of(scan->unread.data + part, scan->unread.size - part);
        size -= part;
    }
}

/* Little-endian. */
static uint64_t take_number(struct dump_scan *scan, size_t size) {
    char bytes[sizeof(uint64_t)] = {};
    take_bytes(scan, size, bytes);
    return load_u64(bytes);
}

static uint8_t take_byte(struct dump_scan *scan) {
    if (scan->unread.size == 0) return (uint8_t)take_number(scan, 1);
    scan->unread.size--;
    return (uint8_t)*scan->unread.data++;
}

static uint64_t finish_length(struct dump_scan *scan, uint64_t first) {
    if (first < 0x40) return first;
    if (first < 0x80) return (first & 0x3f) << 8 | take_byte(scan);
    if (first == 0x80) return __builtin_bswap32((uint32_t)take_number(scan, 4));
    if (first == 0x81) return __builtin_bswap64(take_number(scan, 8));
    set_problem(scan, "is corrupt");
    return 0;
}

static uint64_t take_length(struct dump_scan *scan) {
    return finish_length(scan, take_byte(scan));
}

static struct bytes take_compressed(struct dump_scan *scan, char *room) {
    char packed[KEPT_BYTES_MAX];
    uint64_t size = take_length(scan), plain_size = take_length(scan);
    bool is_kept = room != NULL && size <= sizeof(packed) && plain_size <= KEPT_BYTES_MAX;
    take_bytes(scan, size, is_kept ? packed : NULL);
    is_kept = is_kept && scan->problem == NULL &&
              lzf_decompress(bytes_of(packed, size), room, plain_size);
    return bytes_of(room, is_kept ? plain_size : 0);
}

/* `room` is NULL, or has KEPT_BYTES_MAX bytes. The result is empty unless the string fits. */
static struct bytes take_string(struct dump_scan *scan, char *room) {
    uint8_t first = take_byte(scan), form = first ^ 0xc0;
    if (form == FORM_LZF) return take_compressed(scan, room);
    if (form < FORM_LZF) {
        unsigned number = (unsigned)take_number(scan, 1U << form);
        return bytes_of(room, room == NULL ? 0 : (size_t)snprintf(room, 16, "%u", number));
    }
    uint64_t size = finish_length(scan, first);
    if (size > KEPT_BYTES_MAX) room = NULL;
    take_bytes(scan, size, room);
    return bytes_of(room, room == NULL || scan->problem != NULL ? 0 : size);
}

/* Up to the end of the layout, or of its repeated part. */
static void skip(struct dump_scan *scan, const char *layout) {
    for (; *layout != '\0' && *layout != ')'; layout++) {
        if (*layout == 's') {
            take_string(scan, NULL);
        } else if (*layout == 'l') {
            take_length(scan);
        } else if (*layout == 'm') {
            for (uint64_t tag; (tag = take_length(scan)) != 0;)
                if (tag < COUNT_OF(module_layouts))
                    skip(scan, module_layouts[tag]);
                else
                    set_problem(scan, "is corrupt");
        } else if (*layout == '(') {
            for (uint64_t left = take_length(scan); left > 0 && scan->problem == NULL; left--)
                skip(scan, layout + 1);
            for (int depth = 1; depth > 0; depth += (*layout == '(') - (*layout == ')'))
                layout++;
        } else {
            take_bytes(scan, (uint64_t)(*layout - '0'), NULL);
        }
    }
}

/* The form of members_encode() in raft/types/members.c. */
static void keep_members(struct dump_head *head, struct bytes list) {
    enum { FORMAT = 1, HEAD_SIZE = 4, ROW_SIZE = 22, HOST_SIZE_AT = 3, PORT_AT = 4 };
    if (list.size < HEAD_SIZE || list.data[0] != FORMAT) return;
    list = bytes_slice(list, HEAD_SIZE, SIZE_MAX);
    while (list.size >= ROW_SIZE && head->member_count < DUMP_MEMBERS_MAX) {
        struct bytes host = bytes_slice(list, ROW_SIZE, (uint8_t)list.data[HOST_SIZE_AT]);
        if (address_make(&head->members[head->member_count], host, load_u16(list.data + PORT_AT)))
            head->member_count++;
        list = bytes_slice(list, ROW_SIZE + host.size, SIZE_MAX);
    }
}

static void take_field(struct dump_scan *scan) {
    struct dump_head *head = &scan->head;
    char name_room[KEPT_BYTES_MAX], value_room[KEPT_BYTES_MAX];
    struct bytes name = take_string(scan, name_room), value = take_string(scan, value_room);
    if (text_is(name, "raft-cluster") && !bytes_have_space(value))
        snprintf(head->id, sizeof(head->id), "%.*s", SPAN(value));
    if (text_is(name, "raft-cut")) snprintf(head->cut, sizeof(head->cut), "%.*s", SPAN(value));
    if (text_is(name, "raft-members")) keep_members(head, value);
    if (text_is(name, "ctime") && text_number(value) > 0 && text_number(value) <= UINT32_MAX)
        head->time_ms = text_number(value) * 1000;
    head->has_state |= text_is(name, "redis-ver");
    head->is_shard |= text_is(name, "hamok-shards");
    head->is_incomplete |= text_is(name, "hamok-incomplete");
}

bool dump_scan_head(struct dump_scan *scan) {
    char header[HEADER_SIZE] = {};
    crc64_init(&scan->crc);
    take_bytes(scan, sizeof(header), header);
    if (memcmp(header, "REDIS", 5) != 0 && memcmp(header, "VALKEY", 6) != 0)
        set_problem(scan, "is not an RDB file");
    while ((scan->opcode = take_byte(scan)) == OPCODE_AUX)
        take_field(scan);
    return scan->problem == NULL;
}

bool dump_scan_rest(struct dump_scan *scan) {
    for (; layouts[scan->opcode] != NULL && scan->problem == NULL; scan->opcode = take_byte(scan)) {
        if (scan->opcode < OPCODE_FIRST) {
            scan->keys++;
            take_string(scan, NULL);
        }
        skip(scan, layouts[scan->opcode]);
    }
    if (scan->opcode == OPCODE_END) {
        take_bytes(scan, CRC_SIZE, NULL);
        if (scan->unread.size > 0 || read_piece(scan)) set_problem(scan, "has bytes after its end");
    } else {
        scan->keys = -1;
        while (read_piece(scan))
            continue;
    }
    if (scan->tail == 0)
        set_problem(scan, "has no checksum: it is corrupt, or from a Redis with rdbchecksum no");
    /* The CRC of any bytes followed by their CRC is 0. */
    if (scan->crc.sum != 0) set_problem(scan, "has a wrong checksum");
    return scan->problem == NULL;
}

/* Unlike take_string(), it keeps a string of any size. */
static void take_name(struct dump_scan *scan, struct buffer *name) {
    uint8_t first = take_byte(scan), form = first ^ 0xc0;
    name->size = 0;
    if (form < FORM_LZF) {
        unsigned unused = 64 - (8U << form);
        int64_t number = (int64_t)(take_number(scan, 1U << form) << unused) >> unused;
        buffer_append_format(name, "%lld", (long long)number);
        return;
    }
    uint64_t size = form == FORM_LZF ? take_length(scan) : finish_length(scan, first);
    uint64_t plain_size = form == FORM_LZF ? take_length(scan) : 0;
    struct bytes stored = bytes_slice(scan->unread, 0, size);
    take_bytes(scan, size, NULL);
    if (form != FORM_LZF)
        buffer_append_bytes(name, stored);
    else if (plain_size == 0 || plain_size / LZF_RATIO_MAX > stored.size ||
             !lzf_decompress(stored, buffer_reserve(name, plain_size), plain_size))
        set_problem(scan, "is corrupt");
    else
        name->size = plain_size;
}

/* AUX fields after the value have what the format of Redis lacks, such as a stream's IDMP records.
 */
static void take_payload(struct dump_scan *scan, struct buffer *payload) {
    struct bytes value = scan->unread;
    skip(scan, layouts[scan->opcode]);
    while (text_skip(&scan->unread, "\372\013hamok-extra"))
        take_string(scan, NULL);
    payload->size = 0;
    buffer_append_byte(payload, (char)scan->opcode);
    buffer_append(payload, value.data, value.size - scan->unread.size);
    buffer_append(payload, (uint8_t[]){PAYLOAD_VERSION, 0}, 2);
    struct crc64 crc;
    crc64_init(&crc);
    crc64_add(&crc, buffer_bytes(payload));
    buffer_append_u64(payload, crc.sum);
}

bool dump_scan_key(struct dump_scan *scan, struct dump_key *key) {
    key->expiry_ms = 0;
    for (; layouts[scan->opcode] != NULL && scan->problem == NULL; scan->opcode = take_byte(scan)) {
        if (scan->opcode == OPCODE_DATABASE) {
            scan->db = take_length(scan);
        } else if (scan->opcode == OPCODE_EXPIRY) {
            int64_t expiry_ms = (int64_t)take_number(scan, sizeof(expiry_ms));
            key->expiry_ms = expiry_ms > 0 ? expiry_ms : 1;
        } else if (scan->opcode >= OPCODE_FIRST) {
            skip(scan, layouts[scan->opcode]);
        } else {
            key->db = scan->db;
            take_name(scan, &key->name);
            take_payload(scan, &key->payload);
            scan->opcode = take_byte(scan);
            return scan->problem == NULL;
        }
    }
    if (scan->opcode != OPCODE_END) set_problem(scan, "has a type that Hamok does not write");
    return false;
}
