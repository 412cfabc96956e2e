/* rdb_output.c: see rdb_output.h. */
#include "storages/core/rdb/rdb_output.h"

#include <stdio.h>

#include "base/hash.h"
#include "base/integers.h"
#include "base/memory.h"
#include "base/number.h"
#include "base/packed.h"
#include "storages/core/keyspace/item.h"
#include "storages/core/rdb/listpack.h"
#include "storages/core/rdb/rdb_format.h"

enum {
    INTEGERS_PIECE = 8 << 10, /* integers */
};

/* Trying in vain costs half of a snapshot's processor time. A string that did not become smaller
 * takes a credit, one that did brings some; without any only samples are tried. */
enum {
    CREDITS_MAX = 64,
    CREDITS_OF_SUCCESS = 8,
    SAMPLE = 16,         /* one string of so many */
    LARGE = 4096,        /* bytes: of each of these a part is tried, since much may be saved */
    LARGE_SAMPLE = 1024, /* bytes: in its middle, and they have to lose a sixteenth */
};

struct rdb_output *rdb_output_create(bool compress) {
    struct rdb_output *output = memory_allocate(sizeof(*output));
    memset(output, 0, offsetof(struct rdb_output, lzf));
    lzf_init(&output->lzf);
    output->compress = compress;
    output->compress_max = RDB_LONG;
    output->credits = CREDITS_MAX;
    crc64_init(&output->crc);
    return output;
}

struct rdb_output *rdb_output_create_payload(struct buffer *out) {
    struct rdb_output *output = rdb_output_create(true);
    output->out = out;
    output->is_payload = true;
    output->compress_max = RDB_PAYLOAD_COMPRESS_MAX;
    return output;
}

void rdb_output_destroy(struct rdb_output *output) {
    if (output == NULL) return;
    rdb_loans_clear(&output->loans);
    buffer_clear(&output->forms);
    buffer_clear(&output->joined);
    buffer_clear(&output->zipped);
    buffer_clear(&output->text);
    buffer_clear(&output->extra);
    if (output->text_hash != NULL) (void)hash_stream_end(output->text_hash);
    buffer_clear(&output->compressed);
    buffer_clear(&output->scratch);
    memory_release(output);
}

/* --- loans ------------------------------------------------------------------------------------ */

struct rdb_loan {
    struct rdb_loan *next;
    rdb_loan_step *step;
    struct bytes bytes;
    struct buffer behind; /* what was put out between this loan and the next */
    uint64_t cursor[];
};

static struct buffer *target(struct rdb_output *output) {
    return UNLIKELY(output->loans.last != NULL) ? &output->loans.last->behind : output->out;
}

static void append_loans(struct rdb_loans *loans, struct rdb_loans more) {
    if (more.first == NULL) return;
    *(loans->last == NULL ? &loans->first : &loans->last->next) = more.first;
    loans->last = more.last;
}

static void drop_first_loan(struct rdb_loans *loans) {
    struct rdb_loan *loan = loans->first;
    loans->first = loan->next;
    if (loans->first == NULL) loans->last = NULL;
    buffer_clear(&loan->behind);
    memory_release(loan);
}

void rdb_lend(struct rdb_output *output, rdb_loan_step *step, struct bytes bytes,
              size_t cursor_size) {
    size_t copied = bytes.size <= RDB_LONG ? bytes.size : 0;
    size_t words = (cursor_size + 7) / 8;
    struct rdb_loan *loan = memory_allocate_zeroed(sizeof(*loan) + 8 * words + copied);
    if (copied > 0) bytes.data = memcpy(loan->cursor + words, bytes.data, copied);
    loan->step = step;
    loan->bytes = bytes;
    append_loans(&output->loans, (struct rdb_loans){loan, loan});
}

/* A step may lend something itself, which then comes first. */
bool rdb_output_rest(struct rdb_output *output) {
    struct rdb_loans waiting = output->loans;
    struct rdb_loan *loan = waiting.first;
    if (LIKELY(loan == NULL)) return false;
    output->loans = (struct rdb_loans){0};
    if (loan->step(output, loan->bytes, loan->cursor)) {
        buffer_append_bytes(target(output), buffer_bytes(&loan->behind));
        drop_first_loan(&waiting);
    }
    append_loans(&output->loans, waiting);
    return true;
}

void rdb_output_drain(struct rdb_output *output) {
    while (rdb_output_rest(output))
        continue;
}

void rdb_loans_clear(struct rdb_loans *loans) {
    while (loans->first != NULL)
        drop_first_loan(loans);
}

/* --- parts ------------------------------------------------------------------------------------ */

enum { LARGE_PART = 1 << 20, PART_SPARE = 64 << 10 }; /* bytes */

struct recorded {
    rdb_part *part;
    uint64_t size; /* of the bytes that follow, without what fills them up to eight */
};

static void record_two(struct rdb_output *output, rdb_part *part, struct bytes first,
                       struct bytes second) {
    struct recorded recorded = {part, first.size + second.size};
    size_t size = sizeof(recorded) + ((recorded.size + 7) & ~(size_t)7);
    /* With spare room, the small parts after a large one do not double the buffer. */
    struct buffer *out = target(output);
    char *at = buffer_reserve(out, UNLIKELY(size > LARGE_PART) ? size + PART_SPARE : size);
    memcpy(at, &recorded, sizeof(recorded));
    if (first.size > 0) memcpy(at + sizeof(recorded), first.data, first.size);
    if (second.size > 0) memcpy(at + sizeof(recorded) + first.size, second.data, second.size);
    out->size += size;
}

static void record(struct rdb_output *output, rdb_part *part, struct bytes bytes) {
    record_two(output, part, bytes, (struct bytes){0});
}

void rdb_put_two(struct rdb_output *output, rdb_part *part, struct bytes first,
                 struct bytes second) {
    if (output->records) {
        record_two(output, part, first, second);
        return;
    }
    struct buffer *joined = &output->joined;
    joined->size = 0;
    buffer_append_bytes(joined, first);
    buffer_append_bytes(joined, second);
    part(output, buffer_bytes(joined), &(uint64_t){0});
}

bool rdb_put_part(struct rdb_output *output, rdb_part *part, struct bytes bytes, uint64_t *at) {
    if (!output->records) return part(output, bytes, at);
    record(output, part, bytes);
    return true;
}

bool rdb_replay(struct rdb_output *output, struct rdb_replay *replay) {
    if (rdb_output_rest(output)) return true;
    if (replay->parts.size == 0) return false;
    struct recorded recorded;
    memcpy(&recorded, replay->parts.data, sizeof(recorded));
    struct bytes bytes = bytes_of(replay->parts.data + sizeof(recorded), recorded.size);
    if (!recorded.part(output, bytes, &replay->at)) return true;
    size_t size = sizeof(recorded) + ((recorded.size + 7) & ~(size_t)7);
    *replay = (struct rdb_replay){.parts = bytes_slice(replay->parts, size, SIZE_MAX)};
    return true;
}

/* For the functions below: true if it was recorded. */
static inline bool is_recorded(struct rdb_output *output, rdb_part *part, const void *data,
                               size_t size) {
    if (LIKELY(!output->records)) return false;
    record(output, part, bytes_of(data, size));
    return true;
}

static bool raw_part(struct rdb_output *output, struct bytes bytes, uint64_t *at) {
    (void)at;
    rdb_put_raw(output, bytes.data, bytes.size);
    return true;
}

static bool length_part(struct rdb_output *output, struct bytes bytes, uint64_t *at) {
    (void)at;
    rdb_put_length(output, load_u64(bytes.data));
    return true;
}

static bool string_part(struct rdb_output *output, struct bytes bytes, uint64_t *at) {
    (void)at;
    rdb_put_string(output, bytes);
    return true;
}

static bool blob_part(struct rdb_output *output, struct bytes bytes, uint64_t *at) {
    (void)at;
    rdb_put_blob(output, bytes);
    return true;
}

static bool number_part(struct rdb_output *output, struct bytes bytes, uint64_t *at) {
    (void)at;
    rdb_put_number(output, (int64_t)load_u64(bytes.data));
    return true;
}

static bool mix_part(struct rdb_output *output, struct bytes bytes, uint64_t *at) {
    (void)at;
    rdb_mix(output, load_u64(bytes.data));
    return true;
}

static bool set_digest_part(struct rdb_output *output, struct bytes bytes, uint64_t *at) {
    (void)at;
    output->digest = load_u64(bytes.data);
    return true;
}

static bool element_part(struct rdb_output *output, struct bytes bytes, uint64_t *at) {
    (void)at;
    rdb_put_element(output, bytes);
    return true;
}

/* --- bytes ------------------------------------------------------------------------------------ */

void rdb_put_byte(struct rdb_output *output, unsigned byte) {
    char raw = (char)byte;
    if (is_recorded(output, raw_part, &raw, 1)) return;
    buffer_append_byte(target(output), (char)byte);
}

void rdb_put_raw(struct rdb_output *output, const void *data, size_t size) {
    if (is_recorded(output, raw_part, data, size)) return;
    buffer_append(target(output), data, size);
}

static void put_big_endian(struct rdb_output *output, uint64_t value, unsigned bytes) {
    for (unsigned i = bytes; i-- > 0;)
        rdb_put_byte(output, (uint8_t)(value >> 8 * i));
}

/* --- lengths, strings, numbers ---------------------------------------------------------------- */

void rdb_put_length(struct rdb_output *output, uint64_t length) {
    if (is_recorded(output, length_part, &length, sizeof(length))) return;
    if (length < 64) {
        rdb_put_byte(output, RDB_LENGTH_6 << 6 | (unsigned)length);
    } else if (length < 16384) {
        put_big_endian(output, RDB_LENGTH_14 << 14 | length, 2);
    } else if (length <= UINT32_MAX) {
        rdb_put_byte(output, RDB_LENGTH_32_BYTE);
        put_big_endian(output, length, 4);
    } else {
        rdb_put_byte(output, RDB_LENGTH_64_BYTE);
        put_big_endian(output, length, 8);
    }
}

/* False if the value needs more than 32 bits. */
static bool put_integer(struct rdb_output *output, int64_t value) {
    static const unsigned widths[] = {1, 2, 4}; /* of RDB_STRING_INT8, _INT16, _INT32 */
    for (unsigned i = 0; i < COUNT_OF(widths); i++) {
        int64_t limit = (int64_t)1 << (8 * widths[i] - 1);
        if (value < -limit || value >= limit) continue;
        rdb_put_byte(output, RDB_LENGTH_SPECIAL << 6 | i);
        rdb_put_raw(output, &value, widths[i]);
        return true;
    }
    return false;
}

static bool sample_shrinks(struct rdb_output *output, struct bytes bytes) {
    char compressed[LARGE_SAMPLE - LARGE_SAMPLE / 16];
    struct bytes sample = bytes_slice(bytes, (bytes.size - LARGE_SAMPLE) / 2, LARGE_SAMPLE);
    return lzf_compress(&output->lzf, sample, compressed, sizeof(compressed)) > 0;
}

static bool may_compress(struct rdb_output *output, struct bytes bytes) {
    if (!output->compress || bytes.size < RDB_COMPRESS_MIN || bytes.size > output->compress_max)
        return false;
    if (output->credits > 0 || (bytes.size >= LARGE && sample_shrinks(output, bytes))) return true;
    return ++output->not_tried % SAMPLE == 0;
}

static void note_compression(struct rdb_output *output, bool succeeded) {
    if (succeeded) {
        output->credits += CREDITS_OF_SUCCESS;
        if (output->credits > CREDITS_MAX) output->credits = CREDITS_MAX;
    } else if (output->credits > 0) {
        output->credits--;
    }
}

/* False if that saves nothing, or is not expected to. */
static bool put_compressed(struct rdb_output *output, struct bytes bytes) {
    if (!may_compress(output, bytes)) return false;
    size_t max = bytes.size - 4; /* less is not worth it, says Redis */
    char *at = buffer_reserve(&output->compressed, max);
    size_t size = lzf_compress(&output->lzf, bytes, at, max);
    note_compression(output, size > 0);
    if (size == 0) return false;
    rdb_put_byte(output, RDB_LENGTH_SPECIAL << 6 | RDB_STRING_LZF);
    rdb_put_length(output, size);
    rdb_put_length(output, bytes.size);
    rdb_put_raw(output, at, size);
    return true;
}

static bool raw_step(struct rdb_output *output, struct bytes bytes, void *cursor) {
    size_t *done = cursor;
    struct bytes piece = bytes_slice(bytes, *done, RDB_PIECE);
    rdb_put_raw(output, piece.data, piece.size);
    *done += piece.size;
    return *done == bytes.size;
}

static void put_long(struct rdb_output *output, struct bytes bytes) {
    if (output->records) {
        rdb_begin_blob(output, bytes.size);
        rdb_put_text(output, bytes);
    } else if (!put_compressed(output, bytes)) {
        rdb_put_length(output, bytes.size);
        rdb_lend(output, raw_step, bytes, sizeof(size_t));
    }
}

void rdb_put_blob(struct rdb_output *output, struct bytes bytes) {
    if (UNLIKELY(bytes.size > RDB_LONG)) {
        put_long(output, bytes);
        return;
    }
    if (is_recorded(output, blob_part, bytes.data, bytes.size)) return;
    if (put_compressed(output, bytes)) return;
    rdb_put_length(output, bytes.size);
    buffer_append_bytes(target(output), bytes);
}

void rdb_put_string(struct rdb_output *output, struct bytes bytes) {
    if (bytes.size <= RDB_LONG && is_recorded(output, string_part, bytes.data, bytes.size)) return;
    int64_t integer;
    if (bytes.size <= RDB_INTEGER_TEXT_MAX && number_parse_i64(bytes, &integer) &&
        put_integer(output, integer))
        return;
    rdb_put_blob(output, bytes);
}

void rdb_put_number(struct rdb_output *output, int64_t value) {
    if (is_recorded(output, number_part, &value, sizeof(value))) return;
    char text[NUMBER_TEXT_MAX];
    if (!put_integer(output, value))
        rdb_put_blob(output, bytes_of(text, number_print_i64(text, value)));
}

void rdb_put_aux(struct rdb_output *output, struct bytes name, struct bytes value) {
    rdb_put_byte(output, RDB_AUX);
    rdb_put_string(output, name);
    rdb_put_string(output, value);
}

void rdb_put_extra(struct rdb_output *output, struct bytes extra) {
    if (!output->is_payload) rdb_put_aux(output, BYTES(RDB_AUX_EXTRA), extra);
}

void rdb_put_aux_number(struct rdb_output *output, const char *name, int64_t value) {
    rdb_put_byte(output, RDB_AUX);
    rdb_put_string(output, bytes_of_text(name));
    rdb_put_number(output, value);
}

void rdb_put_aux_digest(struct rdb_output *output, const char *name, uint64_t digest) {
    char text[17];
    int size = snprintf(text, sizeof(text), "%016llx", (unsigned long long)digest);
    CHECK(size == 16);
    rdb_put_aux(output, bytes_of_text(name), bytes_of(text, 16));
}

/* --- elements --------------------------------------------------------------------------------- */

void rdb_mix(struct rdb_output *output, uint64_t value) {
    if (is_recorded(output, mix_part, &value, sizeof(value))) return;
    output->digest = hash_chain(output->digest, value);
}

void rdb_set_digest(struct rdb_output *output, uint64_t digest) {
    rdb_put_part(output, set_digest_part, bytes_of(&digest, sizeof(digest)), &(uint64_t){0});
}

void rdb_put_element(struct rdb_output *output, struct bytes bytes) {
    if (UNLIKELY(bytes.size > RDB_LONG) && output->records) {
        rdb_begin_element(output, bytes.size);
        rdb_put_text(output, bytes);
        return;
    }
    if (is_recorded(output, element_part, bytes.data, bytes.size)) return;
    rdb_mix(output, hash_bytes(bytes, 0));
    rdb_put_string(output, bytes);
}

void rdb_put_double(struct rdb_output *output, double value) {
    uint64_t bits;
    memcpy(&bits, &value, sizeof(bits));
    rdb_mix(output, bits);
    rdb_put_raw(output, &bits, sizeof(bits));
}

/* No entry becomes three times as long: a double grows most, from 10 bytes to its text's 27. */
_Static_assert(3ull * PACKED_SIZE_MAX < UINT32_MAX, "every packed list fits a listpack");

/* A small one in one piece, which may be compressed, else entry by entry: then *at is the next
 * one's offset. */
static bool packed_part(struct rdb_output *output, struct bytes bytes, uint64_t *at) {
    const struct packed *packed = (const struct packed *)(const void *)bytes.data;
    if (*at != 0) {
        struct packed_value value = packed_get(packed, (uint32_t)*at);
        listpack_append(output->out, &value);
        *at = packed_next(packed, (uint32_t)*at);
        if (*at == PACKED_END) rdb_put_byte(output, LISTPACK_END);
        return *at == PACKED_END;
    }
    if (!output->is_payload) output->digest = packed_digest(packed);
    struct buffer *scratch = &output->scratch;
    scratch->size = 0;
    buffer_reserve(scratch, LISTPACK_HEADER_SIZE);
    scratch->size = LISTPACK_HEADER_SIZE;
    uint64_t size = 0;
    for (uint32_t next = packed_first(packed); next != PACKED_END;
         next = packed_next(packed, next)) {
        struct bytes same = packed_take_short(packed, &next);
        size += same.size;
        if (size <= RDB_PIECE) buffer_append_bytes(scratch, same);
        if (next == PACKED_END) break;
        struct packed_value value = packed_get(packed, next);
        size += listpack_value_size(&value);
        if (size <= RDB_PIECE) listpack_append(scratch, &value);
    }
    listpack_write_header(scratch->data, size, packed_count(packed));
    if (size <= RDB_PIECE) {
        buffer_append_byte(scratch, (char)LISTPACK_END);
        rdb_put_blob(output, buffer_bytes(scratch));
        return true;
    }
    rdb_put_length(output, LISTPACK_HEADER_SIZE + size + 1);
    rdb_put_raw(output, scratch->data, LISTPACK_HEADER_SIZE);
    *at = packed_first(packed);
    return false;
}

bool rdb_put_packed(struct rdb_output *output, const struct packed *packed, uint64_t *at) {
    return rdb_put_part(output, packed_part, bytes_of(packed, packed_size(packed)), at);
}

static bool zipped_part(struct rdb_output *output, struct bytes both, uint64_t *at) {
    const struct packed *packed = packed_zip(&output->zipped, both);
    while (!packed_part(output, bytes_of(packed, packed_size(packed)), at))
        continue;
    return true;
}

void rdb_put_zipped(struct rdb_output *output, const struct packed *first,
                    const struct packed *second) {
    rdb_put_two(output, zipped_part, bytes_of(first, packed_size(first)),
                bytes_of(second, packed_size(second)));
}

static uint32_t integers_width(const struct integers *integers) {
    int64_t first = integers_at(integers, 0);
    int64_t last = integers_at(integers, integers_count(integers) - 1);
    if (first == (int16_t)first && last == (int16_t)last) return 2;
    return first == (int32_t)first && last == (int32_t)last ? 4 : 8;
}

/* Redis's intset: the width of its values and their number (u32), then the values, ascending. *at
 * is 1 + how many of a long one have been written. */
static bool integers_part(struct rdb_output *output, struct bytes bytes, uint64_t *at) {
    const struct integers *integers = (const struct integers *)(const void *)bytes.data;
    uint32_t count = integers_count(integers), width = integers_width(integers);
    bool is_short = count <= INTEGERS_PIECE;
    struct buffer *out = &output->scratch;
    out->size = 0;
    if (*at == 0) {
        rdb_set_digest(output, integers_digest(integers));
        if (!is_short) rdb_put_length(output, 8 + (uint64_t)count * width);
        buffer_append_u32(out, width);
        buffer_append_u32(out, count);
        *at = 1;
    }
    uint32_t from = (uint32_t)*at - 1;
    uint32_t end = count - from <= INTEGERS_PIECE ? count : from + INTEGERS_PIECE;
    for (uint32_t i = from; i < end; i++) {
        int64_t value = integers_at(integers, i);
        buffer_append(out, &value, width);
    }
    *at = end + 1ull;
    if (is_short)
        rdb_put_blob(output, buffer_bytes(out));
    else
        rdb_put_raw(output, out->data, out->size);
    return end == count;
}

bool rdb_put_integers(struct rdb_output *output, const struct integers *integers, uint64_t *at) {
    if (integers_count(integers) > INTEGERS_PIECE) /* It is recorded piece by piece. */
        return integers_part(output, integers_bytes(integers), at);
    return rdb_put_part(output, integers_part, integers_bytes(integers), at);
}

/* --- a string in pieces ----------------------------------------------------------------------- */

enum text_kind { TEXT_STRING, TEXT_RAW_STRING, TEXT_ELEMENT, TEXT_BLOB };

struct head {
    uint64_t size, kind;
};

static uint64_t hash_seed(const struct rdb_output *output) {
    if (output->text_kind == TEXT_ELEMENT) return 0;
    return item_text_seed(output->text_kind == TEXT_RAW_STRING);
}

/* A string is a whole value, so its hash is the digest. */
static void add_to_digest(struct rdb_output *output, uint64_t hash) {
    if (output->text_kind == TEXT_BLOB) return;
    output->digest = output->text_kind == TEXT_ELEMENT ? hash_chain(output->digest, hash) : hash;
}

static bool begin_part(struct rdb_output *output, struct bytes bytes, uint64_t *at) {
    (void)at;
    struct head head;
    memcpy(&head, bytes.data, sizeof(head));
    output->text.size = 0;
    output->text_size = output->text_left = head.size;
    output->text_kind = (uint8_t)head.kind;
    if (head.size <= output->compress_max) return true;
    rdb_put_length(output, head.size);
    output->text_hash = hash_stream_begin(hash_seed(output));
    return true;
}

static void begin(struct rdb_output *output, struct head head) {
    rdb_put_part(output, begin_part, bytes_of(&head, sizeof(head)), &(uint64_t){0});
}

void rdb_begin_text(struct rdb_output *output, uint64_t size, bool is_raw) {
    begin(output, (struct head){size, is_raw ? TEXT_RAW_STRING : TEXT_STRING});
}

void rdb_begin_element(struct rdb_output *output, uint64_t size) {
    begin(output, (struct head){size, TEXT_ELEMENT});
}

void rdb_begin_blob(struct rdb_output *output, uint64_t size) {
    begin(output, (struct head){size, TEXT_BLOB});
}

static bool piece_part(struct rdb_output *output, struct bytes piece, uint64_t *at) {
    (void)at;
    CHECK(piece.size <= output->text_left);
    output->text_left -= piece.size;
    if (output->text_size > output->compress_max) {
        hash_stream_add(output->text_hash, piece);
        rdb_put_raw(output, piece.data, piece.size);
        if (output->text_left > 0) return true;
        add_to_digest(output, hash_stream_end(output->text_hash));
        output->text_hash = NULL;
        return true;
    }
    buffer_append_bytes(&output->text, piece);
    if (output->text_left > 0) return true;
    add_to_digest(output, hash_bytes(buffer_bytes(&output->text), hash_seed(output)));
    rdb_put_string(output, buffer_bytes(&output->text)); /* lent until the next one begins */
    return true;
}

static bool text_step(struct rdb_output *output, struct bytes text, void *cursor) {
    size_t *done = cursor;
    struct bytes piece = bytes_slice(text, *done, RDB_PIECE);
    rdb_put_text(output, piece);
    *done += piece.size;
    return *done == text.size;
}

void rdb_put_text(struct rdb_output *output, struct bytes piece) {
    if (UNLIKELY(piece.size > RDB_LONG) && output->records)
        rdb_lend(output, text_step, piece, sizeof(size_t));
    else
        rdb_put_part(output, piece_part, piece, &(uint64_t){0});
}
