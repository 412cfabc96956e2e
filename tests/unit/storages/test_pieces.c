/* test_pieces.c: saving and loading need fixed memory beyond the data, whatever its shape.
 *
 * A command stays within its room.
 *
 * A smaller shape would fit into the fixed memory, so the small size is each test's first shape.
 *
 * The linker routes malloc through this file, which counts blocks as jemalloc rounds them. A block
 * that grows into another size class counts twice while it moves. */
/* pytest marks of this file: heavy */
#include <criterion/criterion.h>
#include <stdio.h>
#include <unistd.h>

#include "base/memory.h"
#include "base/random.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/generic/enabled_modules.h"
#include "storages/snapshot/rdb_encoder.h"
#include "storages/snapshot/rdb_read.h"
#include "storages/snapshot/rdb_write.h"
#include "storages/snapshot/view.h"
#include "tests/unit/fixtures/sized.h"

enum {
    MB = 1 << 20,
    LONG = 5 * MB, /* bytes of a long argument */
    PIECE = 128 << 10,
    SPILL_MEMORY = 256 << 10,
    SAVE_MEMORY = 3 * MB, /* without the server's ring and file buffer */
    LOAD_MEMORY = MB,
};

/* --- the allocator ---------------------------------------------------------------------------- */

static size_t used, peak, largest; /* bytes */

enum { HEADER = 16 }; /* has the size */

// NOLINTBEGIN(bugprone-reserved-identifier): the linker's names
void *__real_realloc(void *memory, size_t size);
void __real_free(void *memory);
void *__wrap_malloc(size_t size);
void *__wrap_calloc(size_t count, size_t size);
void *__wrap_realloc(void *memory, size_t size);
void __wrap_free(void *memory);
size_t __wrap_malloc_usable_size(void *memory);

size_t __wrap_malloc_usable_size(void *memory) {
    return memory == NULL ? 0 : load_u64((char *)memory - HEADER);
}

void *__wrap_realloc(void *memory, size_t size) {
    size_t old = memory_round_up(__wrap_malloc_usable_size(memory)), new = memory_round_up(size);
    if (new > old && used + new > peak) peak = used + new;
    if (new > old &&new > largest) largest = new;
    used += new - old;
    char *block = __real_realloc(memory == NULL ? NULL : (char *)memory - HEADER, HEADER + size);
    store_u64(block, size);
    return block + HEADER;
}

void *__wrap_malloc(size_t size) {
    return __wrap_realloc(NULL, size);
}

void *__wrap_calloc(size_t count, size_t size) {
    return memset(__wrap_realloc(NULL, count * size), 0, count * size);
}

void __wrap_free(void *memory) {
    used -= memory_round_up(__wrap_malloc_usable_size(memory));
    if (memory != NULL) __real_free((char *)memory - HEADER);
}
// NOLINTEND(bugprone-reserved-identifier)

/* --- commands --------------------------------------------------------------------------------- */

static struct command_registry *registry;
static struct storages *storages;
static char noise[LONG + 64], quoted[LONG + 2], escaped[LONG], filter[MB - 1];

static bool has_raised_limits;

static void raise_limits(struct storages_settings *settings) {
    settings->hash_max_listpack_entries = settings->hash_max_listpack_value = INT32_MAX;
    settings->zset_max_listpack_entries = settings->zset_max_listpack_value = INT32_MAX;
    settings->set_max_intset_entries = settings->list_max_listpack_size = INT32_MAX;
    settings->stream_node_max_bytes = settings->stream_node_max_entries = 0;
}

static struct storages *create_storages(void) {
    struct storages *created = storages_create(1);
    storages_raise_level(created, LEVEL_NEWEST);
    storages_set_modules(created, MODULES_ALL);
    storages_settings(created)->redis_compatibility = COMPATIBILITY_REDIS_8;
    storages_set_now(created, 1000);
    if (has_raised_limits) raise_limits(storages_settings(created));
    return created;
}

/* "L7" is the seventh long string, "M7" one of 300 KB, "S7" one of 10 KB, and "Q" a long JSON
 * string. "E" is an object whose long string has an escape sequence, and "F" a long FILTER. */
static struct bytes expand(struct bytes word) {
    if (bytes_equal(word, BYTES("Q"))) return bytes_of(quoted, sizeof(quoted));
    if (bytes_equal(word, BYTES("E"))) return bytes_of(escaped, sizeof(escaped));
    if (bytes_equal(word, BYTES("F"))) return bytes_of(filter, sizeof(filter));
    if (word.size != 2 || strchr("LMS", word.data[0]) == NULL) return word;
    size_t size = word.data[0] == 'L' ? LONG : word.data[0] == 'M' ? 300000 : 10000;
    return bytes_of(noise + word.data[1] - '0', size);
}

static struct buffer replies;
static bool may_be_refused;
static size_t argument_bytes; /* of all commands so far */

/* Runs the commands, which are separated by ";". Each "#" is the number, "@" the same with
 * leading zeros, and "%" a scrambled one. */
static void run(const char *lines, unsigned number) {
    char text[4000], *put = text;
    for (const char *at = lines; *at != '\0'; at++)
        if (*at == '@')
            put += sprintf(put, "%08u", number);
        else if (*at == '#' || *at == '%')
            put += sprintf(put, "%u", *at == '#' ? number : number * 7919 % 100003);
        else
            *put++ = *at;
    *put = '\0';
    for (char *rest = text; rest != NULL;) {
        struct bytes args[300];
        uint32_t count = 0;
        for (char *line = strsep(&rest, ";"); line != NULL;)
            args[count++] = expand(bytes_of_text(strsep(&line, " ")));
        for (uint32_t i = 0; i < count; i++)
            argument_bytes += memory_round_up(args[i].size + 1);
        replies.size = 0;
        storages_run(
            &(struct command_call){.command = command_lookup(registry, args, count),
                                   .storages = storages,
                                   .args = args,
                                   .count = count,
                                   .now_ms = 1000,
                                   .present_ms = 1000,
                                   .origin = 1,
                                   .client = 1,
                                   .reply = &(struct reply){.out = &replies, .protocol = 2}});
        if (replies.data[0] == '-' && !(may_be_refused && memcmp(replies.data, "-OOM", 4) == 0))
            cr_assert_fail("%s: %.*s", lines, (int)replies.size, replies.data);
        (void)storages_free_some(storages, UINT64_MAX);
    }
}

/* --- files ------------------------------------------------------------------------------------ */

static bool write_spill(void *file, uint64_t offset, struct bytes bytes) {
    return pwrite(fileno(file), bytes.data, bytes.size, (off_t)offset) == (ssize_t)bytes.size;
}

static bool read_spill(void *file, uint64_t offset, char *into, size_t size) {
    return pread(fileno(file), into, size, (off_t)offset) == (ssize_t)size;
}

struct shape {
    const char *name;
    const char *first; /* commands that run once */
    const char *fill;  /* and `count` times, from 1 */
    unsigned count;
    const char *change; /* as often during a save, from `count` down. It adds no data. */
};

static const struct rdb_write_options options = {.compress = true};

/* Returns the file's checksum. */
static uint64_t write_plainly(void) {
    struct rdb_writer *writer = rdb_writer_create(storages, &options);
    struct buffer out = {0};
    while (!rdb_writer_next(writer, &out, PIECE))
        out.size = 0;
    uint64_t sum = load_u64(out.data + out.size - sizeof(sum));
    buffer_clear(&out);
    rdb_writer_destroy(writer);
    return sum;
}

static unsigned late_pieces = 1;

/* As the server does, it lets changes go on while few copies are waiting. `late_pieces` come
 * before them if `is_late`, so that they meet an element that is partly read. */
static uint64_t save(FILE *file, const char *change, unsigned count, bool is_late) {
    FILE *spilled = tmpfile();
    struct rdb_spill spill = {write_spill, read_spill, spilled, SPILL_MEMORY};
    struct rdb_encoder *encoder = rdb_encoder_create(true, &spill);
    struct view *view = view_begin(storages, &options);
    view_limit_copies(storages, MB);
    cr_assert(change == NULL || !view_figures(view).reads_head);
    struct buffer piece = {0}, out = {0};
    uint64_t sum = 0;
    unsigned pieces = 0;
    for (bool is_last = false; !is_last; is_late &= ++pieces < late_pieces) {
        for (; !is_late && count > 0 && view_figures(view).waiting_bytes < PIECE; count--)
            run(change, count);
        cr_assert_not(view_is_lost(view));
        is_last = view_take(view, count > 0 && (!is_late || pieces > 0) ? 1 : PIECE, &piece);
        rdb_encoder_feed(encoder, buffer_bytes(&piece));
        for (bool has_more = true; has_more; out.size = 0) {
            has_more = rdb_encoder_next(encoder, &out, PIECE);
            if (out.size >= sizeof(sum)) sum = load_u64(out.data + out.size - sizeof(sum));
            if (file != NULL && out.size > 0) fwrite(out.data, 1, out.size, file);
        }
        if (piece.capacity > 4 * PIECE) buffer_clear(&piece);
    }
    buffer_clear(&piece);
    buffer_clear(&out);
    view_end(view);
    rdb_encoder_destroy(encoder);
    fclose(spilled);
    return sum;
}

static void load(FILE *file, enum rdb_mode mode) {
    static char piece[PIECE];
    fseek(file, 0, SEEK_END);
    storages = mode == RDB_LITERAL ? storages_create(1) : create_storages();
    struct rdb_reader *reader = rdb_reader_create(&(struct rdb_read_options){
        .storages = storages, .mode = mode, .bytes_total = (uint64_t)ftell(file)});
    rewind(file);
    for (size_t size; (size = fread(piece, 1, sizeof(piece), file)) > 0;)
        if (rdb_reader_feed(reader, bytes_of(piece, size)) != ERROR_NONE) break;
    cr_assert_eq(rdb_reader_end(reader), ERROR_NONE, "%s", rdb_reader_error(reader));
    rdb_reader_destroy(reader);
}

/* --- shapes ----------------------------------------------------------------------------------- */

static void fill(const struct shape *shape) {
    storages = create_storages();
    if (shape->first != NULL) run(shape->first, 0);
    for (unsigned i = 1; shape->fill != NULL && i <= shape->count; i++)
        run(shape->fill, i);
}

static void expect_peak(const struct shape *shape, const char *action, size_t data, size_t most) {
    cr_log_info("%s, %s: %+zd KB beyond %zu KB, largest %zu KB", shape->name, action,
                (ssize_t)(peak - data) / 1024, data / 1024, largest / 1024);
    cr_expect_leq(peak, data + most, "%s, %s: %zu KB beyond the data", shape->name, action,
                  (peak - data) / 1024);
    peak = used;
    largest = 0;
}

static void check_shape(const struct shape *shape) {
    peak = used;
    fill(shape);
    size_t data = used;
    expect_peak(shape, "commands", data, SIZE_MAX / 2);

    FILE *file = tmpfile();
    uint64_t sum = write_plainly();
    expect_peak(shape, "export", data, SAVE_MEMORY);
    cr_expect_eq(save(file, NULL, 0, false), sum, "%s", shape->name);
    expect_peak(shape, "save", data, SAVE_MEMORY);

    /* A real import has the default limits. */
    for (int is_late = 0; is_late <= !has_raised_limits; is_late++) {
        if (shape->change != NULL) {
            cr_expect_eq(save(NULL, shape->change, shape->count, is_late), sum, "%s", shape->name);
            expect_peak(shape, "save with changes", data, SAVE_MEMORY);
        }
        storages_destroy(storages);
        peak = used;
        load(file, is_late ? RDB_IMPORT : RDB_LITERAL);
        expect_peak(shape, is_late ? "import" : "load", data, LOAD_MEMORY);
        if (shape->count < 100) storages_check(storages);
        cr_expect_leq(used, data + data / 50, "%s: larger after loading", shape->name);
        if (!is_late) sum = write_plainly();
        peak = used;
    }
    storages_destroy(storages);
    fclose(file);
}

static void begin(void) {
    struct random random;
    random_init(&random, 1);
    for (size_t i = 0; i < sizeof(noise); i++)
        noise[i] = (char)('a' + random_below(&random, 4));
    memcpy(quoted + 1, noise, LONG);
    quoted[0] = quoted[LONG + 1] = '"';
    memcpy(escaped, noise, LONG);
    memcpy(escaped, "{\"s\":\"\\n", 8);
    memcpy(escaped + LONG - 2, "\"}", 2);
    for (size_t i = 0; i < sizeof(filter); i++)
        filter[i] = "1+"[i % 2];
    storages_register(registry = command_registry_create());
}

static void end(void) {
    command_registry_destroy(registry);
}

TestSuite(pieces, .init = begin, .fini = end);

#define TEN(x) x "0 " x "1 " x "2 " x "3 " x "4 " x "5 " x "6 " x "7 " x "8 " x "9"
#define HUNDRED(x)                                                                                 \
    TEN(x "0")                                                                                     \
    " " TEN(x "1") " " TEN(x "2") " " TEN(x "3") " " TEN(x "4") " " TEN(x "5") " " TEN(            \
        x "6") " " TEN(x "7") " " TEN(x "8") " " TEN(x "9")
#define GROUP "XGROUP CREATE k g 0 MKSTREAM"

Test(pieces, keys) {
    static const struct shape shapes[] = {
        {"keys with dates", NULL, "SET k# v PXAT 9999999", 100000, "DEL k#"},
        {"strings of 300 KB", NULL, "SET k# M0", 20, "DEL k#"},
        {"a long string", "SET k L0", NULL, 1, "DEL k"},
        {"long names", "SET L0 v PX 99999;SET L1 S0;SADD L2 m;SET k v", NULL, 1, "DEL k"},
    };
    for (size_t i = 0; i < sized(1, COUNT_OF(shapes)); i++)
        check_shape(&shapes[i]);
}

Test(pieces, lists) {
    static const struct shape shapes[] = {
        {"many lists", NULL, "RPUSH k# " TEN("an-item-of-a-list-"), 20000, "LPOP k#"},
        {"a list", NULL, "RPUSH k " HUNDRED("item-"), 6000, "LTRIM k 100 -1"},
        {"long items", "RPUSH k L0 a L1", NULL, 3, "LTRIM k 1 -1"},
        {"items of 300 KB", NULL, "RPUSH k M0", 20, "LSET k 0 x;LTRIM k 1 -1"},
    };
    for (size_t i = 0; i < sized(1, COUNT_OF(shapes)); i++)
        check_shape(&shapes[i]);
}

Test(pieces, hashes) {
    static const struct shape shapes[] = {
        {"many hashes", NULL, "HSET k# " TEN("f"), 50000, "HDEL k# f0"},
        {"a hash", NULL, "HSET k f# v", 100000, "HDEL k f%"},
        {"fields with expiry", NULL,
         "HSETEX k PX 9999# FIELDS 1 f# v;HSETEX k PXAT 9999# FIELDS 1 g# v", 50000, "HDEL k f#"},
        {"long fields and values", "HSET k a L0 L1 b c L2;HPEXPIRE k 99999 FIELDS 1 a", NULL, 1,
         "HSET k a x;HDEL k L1 c"},
    };
    for (size_t i = 0; i < sized(1, COUNT_OF(shapes)); i++)
        check_shape(&shapes[i]);
}

Test(pieces, sets) {
    static const struct shape shapes[] = {
        {"many sets", NULL, "SADD k# " HUNDRED("m") " " HUNDRED("n"), 1000, "SREM k# m00"},
        {"long members", "SADD k L0 a L1", NULL, 1, "SREM k L0 L1"},
    };
    for (size_t i = 0; i < sized(1, COUNT_OF(shapes)); i++)
        check_shape(&shapes[i]);
}

Test(pieces, sorted_sets) {
    static const struct shape shapes[] = {
        {"a sorted set", "ZADD k 0 m", "ZADD k # m#;ZADD k #.5 n#;ZPOPMIN k", 100000, "ZPOPMIN k"},
        {"long sorted members", "ZADD k 1 L0 2 a 3 L1", NULL, 1, "ZINCRBY k 1 L0;ZREM k L0 L1"},
    };
    for (size_t i = 0; i < sized(1, COUNT_OF(shapes)); i++)
        check_shape(&shapes[i]);
}

Test(pieces, streams) {
    static const struct shape shapes[] = {
        {"a stream", NULL, "XADD k #-1 " TEN("a-field-or-a-value-"), 30000, "XDEL k %-1"},
        {"long entries", "XADD k 1-1 f L0;XADD k 2-1 L1 v;XADD k 3-1 " TEN("f M") " g v", NULL, 1,
         "XDEL k 1-1;XTRIM k MAXLEN 0"},
        {"pending entries", GROUP, "XADD k #-1 f v;XREADGROUP GROUP g c STREAMS k >", 60000,
         "XCLAIM k g d 0 %-1 JUSTID;XACK k g %-1"},
        {"NACKed entries", GROUP, "XADD k #-1 f v;XNACK k g FAIL IDS 1 #-1 FORCE", 40000,
         "XACK k g %-1"},
        {"consumers", GROUP, "XGROUP CREATECONSUMER k g c100#", 30000,
         "XGROUP DELCONSUMER k g c100#"},
        {"producers", "XADD k * f v;XCFGSET k IDMP-MAXSIZE 1", "XADD k IDMP p# i * f v", 20000,
         "XADD k MAXLEN ~ 0 IDMP p# j * f v"},
    };
    for (size_t i = 0; i < sized(1, COUNT_OF(shapes)); i++)
        check_shape(&shapes[i]);
}

/* Under ASan, this takes minutes. */
/* pytest marks: no_sanitizers */
Test(pieces, consumers_and_groups) {
    static const struct shape shapes[] = {
        {"many consumers", GROUP, "XGROUP CREATECONSUMER k g @", 164000},
        {"many groups", NULL, "XGROUP CREATE k @ 0 MKSTREAM", 164000},
    };
    for (size_t i = 0; i < sized(1, COUNT_OF(shapes)); i++)
        check_shape(&shapes[i]);
}

Test(pieces, raised_limits) {
    static const struct shape shapes[] = {
        {"a packed hash", "HSET j a 1;HSET k a L0", "HSET k # S0 f# -#", 99},
        {"a packed hash with expiry", "HSET k a M0", "HSETEX k PX 9# FIELDS 1 f# S0", 400},
        {"a packed sorted set", "ZADD k -inf L0 inf M0", "ZADD k #.1 m# # #", 99},
        {"an intset", NULL, "SADD k " HUNDRED("1@"), 4000},
        {"a list", NULL, "RPUSH k " HUNDRED("item-"), 6000},
        {"a stream block", NULL, "XADD k #-1 " TEN("a-field-or-a-value-"), 50000},
        {"a stream block of numbers", NULL, "XADD k #-1 " TEN(""), 200000},
    };
    has_raised_limits = true;
    for (size_t i = 0; i < sized(4, COUNT_OF(shapes)); i++)
        check_shape(&shapes[i]);
}

Test(pieces, stream_nodes_are_limited_from_their_level) {
    for (uint32_t level = LEVEL_OF_STREAM_NODES - 1; level <= LEVEL_OF_STREAM_NODES; level++) {
        storages = storages_create(1);
        storages_raise_level(storages, level);
        raise_limits(storages_settings(storages));
        for (unsigned i = 1; i <= 4; i++)
            run("XADD k #-1 f M0", i);
        run("XTRIM k MAXLEN ~ 1", 0);
        cr_expect_eq(replies.data[1], level < LEVEL_OF_STREAM_NODES ? '0' : '3');
        storages_destroy(storages);
    }
}

/* The second key changes before its turn, and the first one after each of its pieces. */
static void check_packed_changes(const struct shape *shape) {
    fill(shape);
    run("COPY k l", 0);
    FILE *file = tmpfile();
    uint64_t sum = save(file, NULL, 0, false);
    for (late_pieces = 1; late_pieces < 12; late_pieces++) {
        cr_expect_eq(save(NULL, shape->change, 1, true), sum, "%s, after %u pieces", shape->name,
                     late_pieces);
        storages_destroy(storages);
        load(file, RDB_LITERAL);
        sum = write_plainly();
    }
    storages_destroy(storages);
    fclose(file);
}

Test(pieces, packed_values_change_during_a_save) {
    static const struct shape shapes[] = {
        {"a hash", "HSET j a 1;HSET k a M0", "HSET k f# #", 9, "HDEL l a;HSET k a x"},
        {"a flushed hash", "HSET k a M0", NULL, 0, "FLUSHALL"},
        {"expiring fields", "HSET k a M0", "HSETEX k PX 9# FIELDS 1 f# S0", 9, "DEL l;HDEL k a"},
        {"a sorted set", "ZADD k 0 M0", "ZADD k #.1 m#", 999, "ZPOPMIN l;DEL k"},
        {"an intset", NULL, "SADD k " HUNDRED("1@"), 350, "SADD l 1;SADD k 1"},
    };
    has_raised_limits = true;
    for (size_t i = 0; i < COUNT_OF(shapes); i++)
        check_packed_changes(&shapes[i]);
}

/* Flips bits from the AUX field with the size on. */
Test(pieces, corrupt_packed_values_are_refused) {
    static const char *const lines[] = {"HSET k a 300 b M0", "ZADD k 0.5 a 1 M0",
                                        "HSETEX k PX 99 FIELDS 2 a 300 b M0"};
    has_raised_limits = true;
    for (size_t i = 0; i < COUNT_OF(lines); i++) {
        fill(&(struct shape){.first = lines[i]});
        struct rdb_writer *writer = rdb_writer_create(storages, &options);
        struct buffer file = {0};
        cr_assert(rdb_writer_next(writer, &file, SIZE_MAX));
        rdb_writer_destroy(writer);
        storages_destroy(storages);
        char *field = memmem(file.data, file.size, RDB_AUX_PACKED, strlen(RDB_AUX_PACKED));
        cr_assert_not_null(field);
        for (unsigned bit = 8 * strlen(RDB_AUX_PACKED); bit < 8 * 64; bit++) {
            field[bit / 8] ^= (char)(1 << bit % 8);
            storages = storages_create(1);
            struct rdb_reader *reader = rdb_reader_create(&(struct rdb_read_options){
                .storages = storages, .mode = RDB_LITERAL, .bytes_total = file.size});
            cr_expect(rdb_reader_feed(reader, buffer_bytes(&file)) != ERROR_NONE ||
                          rdb_reader_end(reader) != ERROR_NONE,
                      "%s, bit %u", lines[i], bit);
            rdb_reader_destroy(reader);
            storages_destroy(storages);
            field[bit / 8] ^= (char)(1 << bit % 8);
        }
        buffer_clear(&file);
    }
}

/* With tiny limits, these documents take minutes. test_json_loader.c loads smaller ones. */
/* pytest marks: no_sanitizers */
Test(pieces, json) {
    static const struct shape shapes[] = {
        {"a JSON array", "JSON.SET k $ []", "JSON.ARRAPPEND k $ " HUNDRED("#") " {\"a\":[#]}", 6000,
         "JSON.ARRPOP k $ #"},
        {"a JSON object", "JSON.SET k $ {\"a\":{\"b\":{}}}",
         "JSON.SET k $.a.b.a-name-that-takes-some-dozens-of-bytes-# #", 60000,
         "JSON.DEL k $.a.b.a-name-that-takes-some-dozens-of-bytes-#"},
        {"a JSON string", "JSON.SET k $ [1,2];JSON.SET k $[0] Q", NULL, 1, "JSON.SET k $[1] 3"},
    };
    for (size_t i = 0; i < sized(1, COUNT_OF(shapes)); i++)
        check_shape(&shapes[i]);
}

Test(pieces, vector_sets) {
    static const struct shape shapes[] = {
        {"a vector set", NULL, "VADD k VALUES 2 # % e# SETATTR #", 40000, "VREM k e%"},
        {"many vector sets", NULL, "VADD k# VALUES 1 1 e", 5000, "VREM k# e"},
        {"long vectors", NULL, "VADD k FP32 S0 # NOQUANT", 1000, "VADD k FP32 S1 # NOQUANT"},
        {"long names and attributes", "VADD k VALUES 1 1 L0 SETATTR L1;VADD k VALUES 1 1 L2",
         "VADD k VALUES 1 1 a SETATTR L3", 1, "VADD k VALUES 1 -1 L0;VSETATTR k a x;VREM k L0"},
    };
    for (size_t i = 0; i < sized(1, COUNT_OF(shapes)); i++)
        check_shape(&shapes[i]);
}

Test(pieces, other_state) {
    static const struct shape shapes[] = {
        {"a filter", "BF.RESERVE k 0.01 4000000", "BF.ADD k #", 1000, "BF.ADD k x#"},
        {"a top-k sketch", "TOPK.RESERVE k 1000 200000 4 0.9", "TOPK.ADD k a#", 1000,
         "TOPK.ADD k b#"},
        {"a t-digest", "TDIGEST.CREATE k COMPRESSION 1000", "TDIGEST.ADD k #", 5000, NULL},
        {"a time series", NULL, "TS.ADD k # 0.#", 300000, "TS.ADD k # 1 ON_DUPLICATE SUM"},
        {"subscriptions", NULL, "SUBSCRIBE a-channel-with-a-name-that-is-not-short-#", 60000, NULL},
    };
    for (size_t i = 0; i < sized(1, COUNT_OF(shapes)); i++)
        check_shape(&shapes[i]);
}

/* --- commands on large values ----------------------------------------------------------------- */

static size_t announced; /* bytes */

static void note_announcement(void *driver, uint64_t bytes) {
    (void)driver;
    announced += bytes > GROWTH_WATCH_STEP_BYTES ? bytes : GROWTH_WATCH_STEP_BYTES;
}

/* The apply admits and announces the arguments before a command starts, and a reply claims its own
 * memory. Beyond that, a command stays within its room, and announces what it allocates. */
static void check_command(const struct shape *shape, const char *line, int64_t room) {
    struct meter *meter = storages_meter(storages);
    meter->limit = (struct memory_limit){1, 1000 * MB, 900 * MB, meter->growth + 900 * MB};
    meter->watch.make_room = note_announcement;
    meter->gate = (struct gate_progress){.logged.node = 1, .unit_limit = meter->growth + room};
    allowance_begin(storages, &(struct allowance){ALLOWANCE_BYTES_MAX});
    may_be_refused = room < MB;
    size_t before = peak = used;
    announced = argument_bytes = 0;
    run(line, 1);
    allowance_end(storages);
    size_t most = argument_bytes + (may_be_refused ? 3 * (size_t)room : announced / 2 * 3 + 2 * MB);
    cr_expect_leq(peak, before + most, "%s, %s, with room for %zu KB: %zu KB allocated of %zu KB",
                  shape->name, line, (size_t)room / 1024, (peak - before) / 1024, most / 1024);
}

/* Each command of `change` runs without room, and then with it. */
static void check_commands(const struct shape *shapes, size_t count) {
    (void)buffer_reserve(&replies, 8 * LONG);
    for (const struct shape *shape = shapes; shape < shapes + count; shape++) {
        for (int64_t room = 64 << 10; room < 1000 * MB; room *= 4096) {
            fill(shape);
            char lines[2000], *rest = lines;
            snprintf(lines, sizeof(lines), "%s", shape->change);
            while (rest != NULL)
                check_command(shape, strsep(&rest, ";"), room);
            storages_meter(storages)->limit = (struct memory_limit){0};
            storages_destroy(storages);
        }
    }
}

Test(pieces, commands_on_long_elements) {
    static const struct shape shapes[] = {
        {"a string", "SET k L0;SET a S0;SET b S1", NULL, 0,
         "APPEND k M0;SETRANGE k 7000000 x;SETBIT k 70000000 1;EXPIRE k 99;PERSIST k;RENAME k l;"
         "MOVE l 1;SET k L0;GETEX k EX 99;GETSET k x;SET k L0;COPY k l;BITOP NOT m k;DUMP k;"
         "GETRANGE k 1 -2;DIGEST k;SORT none;GETDEL k"},
        {"a common subsequence", "SETRANGE a 2000 x;SETRANGE b 2000 y", NULL, 0, "LCS a b"},
        {"a long name", "SET L0 v", NULL, 0,
         "EXPIRE L0 99;APPEND L0 v;PERSIST L0;KEYS *;SCAN 0;RANDOMKEY;RENAME L0 k"},
        {"long items", "RPUSH k L0;RPUSH l a L0;RPUSH m L0", NULL, 0,
         "RPUSH k a;LPUSH k a;LINSERT k AFTER a b;LREM k 0 a;LPOP k;LMOVE k n LEFT LEFT;"
         "LMOVE m m LEFT LEFT;LMOVE l l RIGHT LEFT;LSET l 0 L1;COPY l o;SORT l ALPHA;DUMP l;"
         "SORT l ALPHA STORE p;BLPOP m 0;LTRIM l 1 0"},
        {"long values", "HSET k a L0 L1 1", NULL, 0,
         "HINCRBY k L1 1;HEXPIRE k 99 FIELDS 1 a;HPERSIST k FIELDS 1 a;HGETEX k EX 9 FIELDS 1 a;"
         "HSCAN k 0;HRANDFIELD k -2;COPY k l;HGETDEL k FIELDS 1 a"},
        {"long members", "SADD k L0 L1;ZADD z 1 L0 2 L1", NULL, 0,
         "SMOVE k l L0;SUNION k l;SUNIONSTORE m k l;SINTERSTORE m k;SDIFFSTORE m k l;SSCAN k 0;"
         "SPOP k 1;SPOP l;ZINCRBY z 5 L0;ZRANGESTORE y z 0 0;ZUNIONSTORE x 1 z;ZINTER 1 z;"
         "ZDIFF 1 z;ZSCAN z 0;ZPOPMIN z;ZREMRANGEBYRANK z 0 0"},
        {"a long entry", "XADD k 1-1 f v;XADD k 2-1 f L0;XGROUP CREATE k g 0", NULL, 0,
         "XADD k 3-1 f v;XREADGROUP GROUP g c STREAMS k >;XDEL k 1-1;XADD k 4-1 f L1;COPY k l;"
         "XREVRANGE k + -;XINFO STREAM k FULL;DUMP k;XACKDEL k g IDS 1 2-1;XTRIM k MAXLEN 0"},
#ifndef HAMOK_TINY_LIMITS /* whose pages of 48 bytes have another overhead, and are too slow */
        {"a JSON string", "JSON.SET k $ {\"a\":1};JSON.SET k $.s Q", NULL, 0,
         "JSON.STRAPPEND k $.s \"x\";JSON.SET k $.a 2;JSON.SET l $ Q;JSON.MERGE k $.t Q;"
         "JSON.GET k;JSON.GET k $.s $.a;JSON.RESP k;JSON.DEL k $.a;COPY k m;JSON.DEL k $.s"},
#endif
    };
    check_commands(shapes, sized(1, COUNT_OF(shapes)));
}

Test(pieces, commands_on_vector_sets) {
    static const struct shape shapes[] = {
        {"long elements", "VADD k VALUES 1 1 L0 SETATTR L1;VADD k VALUES 1 1 a SETATTR E", NULL, 0,
         "VSIM k ELE a FILTER F;VSIM k ELE a FILTER .s;VSIM k ELE a WITHATTRIBS;VRANGE k - +;"
         "VADD k VALUES 1 -1 a;COPY k l;DUMP k;VSETATTR k L0 x;VREM k L0"},
        {"many elements", NULL, "VADD k VALUES 2 # % #", 60000,
         "VSIM k ELE 1 COUNT 99999;VRANDMEMBER k 50000;VRANGE k - +;COPY k l;DUMP k"},
    };
    check_commands(shapes, COUNT_OF(shapes));
}

#define CIRCLE "FROMLONLAT 1 1 BYRADIUS 9 km"

Test(pieces, commands_on_many_elements) {
    static const struct shape shapes[] = {
        {"keys", NULL, "MSET " HUNDRED("#-"), 2000, "KEYS *;SCAN 0 COUNT 999999;FLUSHALL"},
        {"a list", NULL, "RPUSH k " HUNDRED("#"), 1000,
         "LRANGE k 0 -1;LPOS k 100 COUNT 0;SORT k;SORT k BY none STORE l;COPY k m;DUMP k;"
         "LREM k 0 100;LPOP k 40000;LMPOP 1 k LEFT COUNT 40000;LTRIM k 1 1"},
        {"a hash", NULL, "HSET k " HUNDRED("#-"), 2000,
         "HGETALL k;HRANDFIELD k 90000;HRANDFIELD k -90000;HSCAN k 0 COUNT 999999;DUMP k;"
         "HEXPIRE k 99 FIELDS 1 1-00;HRANDFIELD k 90000;COPY k l"},
        {"a set", NULL, "SADD k " HUNDRED("#-"), 1000,
         "SMEMBERS k;SRANDMEMBER k 90000;SRANDMEMBER k -90000;SSCAN k 0 COUNT 999999;SUNION k;"
         "SINTERSTORE l k;SINTERCARD 1 k;ZUNION 1 k;SORT k ALPHA;SPOP k 60000;SPOP k 60000"},
        {"a sorted set", NULL, "ZADD k " HUNDRED("337772#0000000"), 2000,
         "ZRANGE k 0 -1;ZRANDMEMBER k 90000;ZSCAN k 0 COUNT 999999;ZRANGESTORE l k 0 -1;"
         "ZUNIONSTORE l 1 k;ZINTER 1 k;ZDIFFSTORE l 1 k;ZPOPMIN k 30000;"
         "ZMPOP 1 k MAX COUNT 30000;ZREMRANGEBYRANK k 0 30000"},
        {"places", NULL, "GEOADD k 1 1 a# 1 1 b# 1 1 c# 1 1 d#", 10000,
         "GEOSEARCH k " CIRCLE ";GEOSEARCH k " CIRCLE " COUNT 1;GEOSEARCHSTORE l k " CIRCLE},
        {"a stream", GROUP ";XGROUP CREATE k h 0",
         "XADD k #-1 f v;XREADGROUP GROUP g c STREAMS k >", 60000,
         "XRANGE k - +;XREVRANGE k + -;XREAD STREAMS k 0;XPENDING k g - + 99999;"
         "XINFO STREAM k FULL COUNT 0;XREADGROUP GROUP h c STREAMS k >;"
         "XREADGROUP GROUP g c STREAMS k 0;XREADGROUP GROUP g d CLAIM 0 STREAMS k >;"
         "COPY k l;XTRIM k MAXLEN 30000 DELREF;"
         "XGROUP DELCONSUMER k g c;XGROUP DESTROY k h"},
        {"a JSON array", "JSON.SET k $ []", "JSON.ARRAPPEND k $ " HUNDRED("#"), 2000,
         "JSON.GET k $;JSON.ARRINSERT k $ 0 1;JSON.ARRPOP k $ 0;JSON.ARRTRIM k $ 1 -2;"
         "JSON.ARRINDEX k $ 0;JSON.CLEAR k $"},
    };
    check_commands(shapes, sized(1, COUNT_OF(shapes)));
}

/* Every addition is tried, because only a few of them make the index of names grow. */
Test(pieces, commands_on_a_growing_object) {
    static const struct shape shape = {"a JSON object", "JSON.SET k $ {}"};
    fill(&shape);
    for (unsigned i = 0; i < 30000; i++) {
        char line[64];
        snprintf(line, sizeof(line), i % 2 ? "JSON.SET k $.m%u 1" : "JSON.MERGE k $ {\"m%u\":1}",
                 i);
        check_command(&shape, line, 64 << 10);
    }
    storages_destroy(storages);
}
