/* rdb_input.c: see rdb_input.h. */
#include "storages/core/rdb/rdb_input.h"

#include "base/lzf.h"
#include "base/memory.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/core/rdb/rdb_output.h"

enum { KEPT_BUFFER = RDB_LONG }; /* bytes; larger ones are given back when their string is done */

static const char is_corrupt[] = "a compressed string is corrupt";

bool rdb_parse_digest(struct bytes text, uint64_t *digest) {
    *digest = 0;
    for (size_t i = 0; i < text.size; i++) {
        char c = text.data[i];
        bool is_digit = c >= '0' && c <= '9', is_letter = c >= 'a' && c <= 'f';
        if (!is_digit && !is_letter) return false;
        *digest = *digest << 4 | (uint64_t)(is_digit ? c - '0' : c - 'a' + 10);
    }
    return text.size == 16;
}

void rdb_trim(struct buffer *buffer) {
    if (buffer->capacity > KEPT_BUFFER) buffer_clear(buffer);
}

void rdb_input_trim(struct rdb_input *input) {
    rdb_trim(&input->gathered);
    rdb_trim(&input->unpacked);
}

void rdb_input_clear(struct rdb_input *input) {
    buffer_clear(&input->gathered);
    buffer_clear(&input->unpacked);
}

static enum rdb_progress fail(struct rdb_input *input, enum error error, const char *what) {
    input->error = error;
    input->complaint = what;
    return RDB_FAILED;
}

enum rdb_progress rdb_malformed(struct rdb_input *input, const char *what) {
    return fail(input, ERROR_MALFORMED, what);
}

enum rdb_progress rdb_not_supported(struct rdb_input *input, const char *what) {
    return fail(input, ERROR_VERSION, what);
}

/* --- lengths ---------------------------------------------------------------------------------- */

uint64_t rdb_look_fixed(struct rdb_look *look, unsigned bytes) {
    uint64_t value = 0;
    if (look->short_of || look->end - look->at < (ptrdiff_t)bytes) {
        look->short_of = true;
        return 0;
    }
    for (unsigned i = 0; i < bytes; i++)
        value |= (uint64_t)look->at[i] << 8 * i;
    look->at += bytes;
    return value;
}

static uint64_t look_big_endian(struct rdb_look *look, unsigned bytes) {
    return __builtin_bswap64(rdb_look_fixed(look, bytes)) >> (64 - 8 * bytes);
}

/* A length; or a special form of string, whose number it gives and *special says so. False if it is
 * neither. */
static bool look_length(struct rdb_look *look, uint64_t *length, bool *special) {
    uint64_t first = rdb_look_fixed(look, 1);
    *special = first >> 6 == RDB_LENGTH_SPECIAL;
    *length = first & 0x3f;
    switch (first >> 6) {
    case RDB_LENGTH_14:
        *length = *length << 8 | rdb_look_fixed(look, 1);
        return true;
    case RDB_LENGTH_LONG:
        if (first == RDB_LENGTH_32_BYTE)
            *length = look_big_endian(look, 4);
        else
            *length = look_big_endian(look, 8);
        return first <= RDB_LENGTH_64_BYTE;
    default:
        return true;
    }
}

bool rdb_look_length(struct rdb_look *look, uint64_t *length) {
    bool special;
    return look_length(look, length, &special) && !special;
}

/* --- strings ---------------------------------------------------------------------------------- */

bool rdb_look_string(struct rdb_look *look, struct rdb_string_head *head) {
    static const unsigned widths[] = {
        [RDB_STRING_INT8] = 1, [RDB_STRING_INT16] = 2, [RDB_STRING_INT32] = 4};
    bool special;
    *head = (struct rdb_string_head){0};
    if (!look_length(look, &head->size, &special)) return false;
    if (!special || look->short_of) return true;
    uint64_t form = head->size;
    head->size = 0;
    if (form == RDB_STRING_LZF) {
        head->is_compressed = true;
        return rdb_look_length(look, &head->size) && rdb_look_length(look, &head->unpacked);
    }
    if (form > RDB_STRING_LZF) return false;
    head->is_integer = true;
    unsigned unused = 64 - 8 * widths[form];
    head->integer = (int64_t)(rdb_look_fixed(look, widths[form]) << unused) >> unused;
    return true;
}

/* A small piece of a file can expand to much data. A limited input reports only what it permits. */
static void announce(struct rdb_input *input, uint64_t bytes) {
    if (input->watch != NULL && !input->is_limited) growth_watch_expect(input->watch, bytes);
}

/* The string whose bytes in the file these are. */
static enum rdb_progress give_string(struct rdb_input *input, struct bytes bytes,
                                     struct buffer *owner, struct bytes *string) {
    input->owner = owner;
    *string = bytes;
    if (!input->string.is_compressed) return RDB_GO_ON;
    uint64_t size = input->string.unpacked;
    input->unpacked.size = 0;
    if (input->is_limited && size / LZF_RATIO_MAX <= bytes.size) {
        if (size > input->unpack_room)
            return fail(input, ERROR_FULL, "a compressed string is too large");
        input->unpack_room -= size;
        if (input->watch != NULL) growth_watch_expect(input->watch, size * input->expansion);
    }
    if (size == 0 || size / LZF_RATIO_MAX > bytes.size ||
        !lzf_decompress(bytes, buffer_reserve(&input->unpacked, size), size))
        return rdb_malformed(input, is_corrupt);
    input->unpacked.size = size;
    input->owner = &input->unpacked;
    *string = buffer_bytes(&input->unpacked);
    return RDB_GO_ON;
}

void rdb_begin_pieces(struct rdb_input *input, const struct rdb_string_head *head) {
    input->bytes_left = head->size;
    input->unpacks = head->is_compressed;
    input->unpacked_left = head->unpacked;
    input->unpacked.size = 0;
    input->is_corrupt = head->unpacked / LZF_RATIO_MAX > head->size;
}

/* Decompresses some of `bytes`, and advances it. */
static struct bytes unpack_piece(struct rdb_input *input, struct bytes *bytes) {
    struct buffer *window = &input->unpacked;
    if (window->size > RDB_PIECE) buffer_consume(window, window->size - LZF_DISTANCE_MAX);
    size_t before = window->size;
    size_t room = input->unpacked_left < RDB_PIECE ? input->unpacked_left : RDB_PIECE;
    (void)buffer_reserve(window, room + 1);
    bool is_good = lzf_decompress_some(bytes, window->data, &window->size, before + room);
    bool has_step = bytes->size >= LZF_STEP_MAX || bytes->size == input->bytes_left;
    input->is_corrupt = !is_good || (window->size == before && has_step);
    input->unpacked_left -= window->size - before;
    return bytes_slice(buffer_bytes(window), before, SIZE_MAX);
}

/* Corruption is reported at the string's end. The error of a full sync is replicated state, and
 * older versions find it there. */
enum rdb_progress rdb_read_piece(struct rdb_input *input, struct bytes *piece) {
    struct bytes at_hand = bytes_of(input->at, (size_t)(input->end - input->at));
    struct bytes rest = at_hand = bytes_slice(at_hand, 0, input->bytes_left);
    *piece = at_hand;
    if (input->unpacks && !input->is_corrupt && rest.size > 0) *piece = unpack_piece(input, &rest);
    size_t taken = at_hand.size - (input->unpacks && !input->is_corrupt ? rest.size : 0);
    input->at += taken;
    input->bytes_left -= taken;
    if (!input->in_string) announce(input, piece->size);
    if (piece->size > 0 && !input->is_corrupt) return RDB_GO_ON;
    if (input->bytes_left > 0) return RDB_NEED_MORE;
    bool is_whole = !input->is_corrupt && input->unpacked_left == 0;
    return is_whole ? RDB_DONE : rdb_malformed(input, is_corrupt);
}

/* Doubling would need up to three times the string's size, which a full node does not have. The
 * declared size may be corrupt, so it is allocated only if the file can hold the string, or after a
 * part of it has arrived, and a refusal is not an error. */
static void reserve_whole_string(struct rdb_input *input, size_t more, size_t spare) {
    struct buffer *gathered = &input->gathered;
    uint64_t arrived = gathered->size + more;
    uint64_t declared = input->unpacks ? input->string.unpacked : input->string.size;
    if (arrived <= gathered->capacity || declared <= KEPT_BUFFER ||
        (input->string.size > input->file_size && arrived < declared / RDB_RESERVE_RATIO))
        return;
    /* A Redis may send any size, and the process must live on until the sync is stopped. */
    enum { HEADROOM_BYTES = 8 << 20 };
    void *headroom = input->file_size == 0 ? memory_try_resize(NULL, HEADROOM_BYTES) : NULL;
    if (input->file_size == 0 && headroom == NULL) return;
    char *data = memory_try_resize(gathered->data, declared + spare);
    memory_release(headroom);
    if (data == NULL) return;
    gathered->data = data;
    gathered->capacity = declared + spare;
}

static enum rdb_progress gather(struct rdb_input *input, size_t spare, struct bytes *string) {
    struct bytes piece;
    enum rdb_progress progress;
    while ((progress = rdb_read_piece(input, &piece)) == RDB_GO_ON) {
        reserve_whole_string(input, piece.size, spare);
        buffer_append_bytes(&input->gathered, piece);
    }
    if (progress != RDB_DONE) return progress;
    input->in_string = false;
    if (input->unpacks) input->string.is_compressed = false;
    return give_string(input, buffer_bytes(&input->gathered), &input->gathered, string);
}

enum rdb_progress rdb_read_string(struct rdb_input *input, struct bytes *string) {
    return rdb_read_string_with(input, 0, string);
}

enum rdb_progress rdb_read_string_with(struct rdb_input *input, size_t spare,
                                       struct bytes *string) {
    if (input->in_string) return gather(input, spare, string);
    struct rdb_look look = rdb_look_ahead(input);
    struct rdb_string_head *head = &input->string;
    bool good = rdb_look_string(&look, head);
    if (!good && !look.short_of)
        return rdb_malformed(input, "a string has an unknown length encoding");
    if (look.short_of) return RDB_NEED_MORE;
    if (head->size > (uint64_t)1 << 40) return rdb_malformed(input, "a string of more than 1 TiB");
    rdb_take(input, &look);
    if (head->is_integer) {
        input->owner = NULL;
        *string = bytes_of(input->number, number_print_i64(input->number, head->integer));
        return RDB_GO_ON;
    }
    announce(input, head->is_compressed ? head->unpacked : head->size);
    bool unpacks = head->unpacked > RDB_LONG && !input->is_limited;
    if ((uint64_t)(input->end - input->at) >= head->size && !unpacks) {
        struct bytes bytes = bytes_of(input->at, head->size);
        input->at += head->size;
        return give_string(input, bytes, NULL, string);
    }
    input->in_string = true;
    input->gathered.size = 0;
    rdb_begin_pieces(input, unpacks ? head : &(struct rdb_string_head){.size = head->size});
    return gather(input, spare, string);
}

char *rdb_take_long(struct buffer *buffer) {
    if (buffer == NULL || LIKELY(buffer->size <= RDB_LONG)) return NULL;
    char *block = buffer->data;
    *buffer = (struct buffer){0};
    return block;
}

void rdb_keep_string(struct rdb_input *input, struct bytes string, struct buffer *buffer) {
    buffer->size = 0;
    if (LIKELY(string.size <= RDB_LONG) || input->owner == NULL) {
        buffer_append_bytes(buffer, string);
        return;
    }
    struct buffer old = *buffer;
    *buffer = *input->owner;
    *input->owner = old;
}

enum rdb_progress rdb_read_length(struct rdb_input *input, uint64_t *length) {
    struct rdb_look look = rdb_look_ahead(input);
    bool good = rdb_look_length(&look, length);
    if (look.short_of) return RDB_NEED_MORE;
    if (!good) return rdb_malformed(input, "unknown length encoding");
    rdb_take(input, &look);
    return RDB_GO_ON;
}

enum rdb_progress rdb_read_fixed(struct rdb_input *input, unsigned bytes, uint64_t *value) {
    struct rdb_look look = rdb_look_ahead(input);
    *value = rdb_look_fixed(&look, bytes);
    if (look.short_of) return RDB_NEED_MORE;
    rdb_take(input, &look);
    return RDB_GO_ON;
}
