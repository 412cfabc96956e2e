/* rdb_input.h: lengths and strings out of the bytes of an RDB file, which come in pieces of any
 * size.
 *
 * Each function takes one thing from the bytes at hand, or nothing if it is not all there yet. What
 * is left over of a piece is LZF_STEP_MAX bytes or a few numbers at most: a string that ends in a
 * later piece is gathered as it comes. Nothing is trusted: unless the file is known to be large
 * enough, a string takes at most RDB_RESERVE_RATIO times the memory of what has arrived of it. */
#pragma once

#include "base/buffer.h"
#include "base/error.h"
#include "base/number.h"
#include "storages/core/structures/growth_watch.h"

enum { RDB_RESERVE_RATIO = 64 };

enum rdb_progress {
    RDB_GO_ON,
    RDB_NEED_MORE, /* bytes */
    RDB_DONE,      /* the value is complete */
    RDB_FAILED,
};

/* How the next string stands in the file. */
struct rdb_string_head {
    uint64_t size;     /* bytes in the file */
    uint64_t unpacked; /* bytes it stands for, if compressed */
    bool is_compressed, is_integer;
    int64_t integer;
};

struct rdb_input {
    const char *at, *end; /* the bytes at hand; those before `at` have been taken */

    /* A string that is not all there yet; and where strings are put together. */
    bool in_string;
    struct rdb_string_head string;
    uint64_t bytes_left;    /* of it in the file */
    uint64_t unpacked_left; /* if it is decompressed in pieces; `unpacked` then has the last ones */
    bool unpacks, is_corrupt;
    struct buffer gathered, unpacked;
    struct buffer *owner; /* of the string read last: `gathered`, `unpacked` or NULL */
    char number[NUMBER_TEXT_MAX];
    bool has_string_tag; /* rdb_module.h: the tag of a string is taken, but not yet the string */

    uint64_t file_size; /* if it is known, else 0 */

    /* With `is_limited`: how many more bytes compressed strings may expand to. Beyond that the
     * error is ERROR_FULL. */
    bool is_limited;
    uint64_t unpack_room;
    struct growth_watch *watch; /* lent; may be NULL */
    uint64_t expansion;         /* for `watch`: bytes of memory for each decompressed byte */

    enum error error; /* after RDB_FAILED: ERROR_MALFORMED, or ERROR_VERSION */
    const char *complaint;
};

void rdb_input_clear(struct rdb_input *input);
/* Gives back what a large string took; and so for another buffer of strings. */
void rdb_input_trim(struct rdb_input *input);
void rdb_trim(struct buffer *buffer);

/* RDB_FAILED. What is complained about is a text that stays. */
enum rdb_progress rdb_malformed(struct rdb_input *input, const char *what);
enum rdb_progress rdb_not_supported(struct rdb_input *input, const char *what);

/* The next string, lent until the next one is read. */
enum rdb_progress rdb_read_string(struct rdb_input *input, struct bytes *string);
/* The same. If it is long, its memory is allocated with `spare` more bytes, so that it can become
 * an element's own block without being copied. */
enum rdb_progress rdb_read_string_with(struct rdb_input *input, size_t spare, struct bytes *string);
/* If the buffer has more than RDB_LONG bytes, returns its memory, which is the caller's now.
 * Otherwise NULL. The buffer may be NULL, as `input->owner` may. */
char *rdb_take_long(struct buffer *buffer);
/* Makes the last string the contents of this buffer. */
void rdb_keep_string(struct rdb_input *input, struct bytes string, struct buffer *buffer);
enum rdb_progress rdb_read_length(struct rdb_input *input, uint64_t *length);
/* A little-endian number of 1 to 8 bytes. */
enum rdb_progress rdb_read_fixed(struct rdb_input *input, unsigned bytes, uint64_t *value);

/* Parses the value that rdb_put_aux_digest() writes. Returns false if it is malformed. */
bool rdb_parse_digest(struct bytes text, uint64_t *digest);

/* --- looking ahead ---------------------------------------------------------------------------- */

/* Moves its own place and leaves the input's until all that belongs together has been seen. */
struct rdb_look {
    const uint8_t *at, *end;
    bool short_of; /* something was not there */
};
static inline struct rdb_look rdb_look_ahead(const struct rdb_input *input) {
    return (struct rdb_look){(const uint8_t *)input->at, (const uint8_t *)input->end, false};
}
static inline void rdb_take(struct rdb_input *input, const struct rdb_look *look) {
    input->at = (const char *)look->at;
}
uint64_t rdb_look_fixed(struct rdb_look *look, unsigned bytes);
/* False if it is no length. */
bool rdb_look_length(struct rdb_look *look, uint64_t *length);
/* False if it is no string. */
bool rdb_look_string(struct rdb_look *look, struct rdb_string_head *head);

/* --- a string in pieces ----------------------------------------------------------------------- */

static inline uint64_t rdb_string_size(const struct rdb_string_head *head) {
    return head->is_compressed ? head->unpacked : head->size;
}
/* After its head has been taken. It must not be an integer. `unpack_room` does not apply. */
void rdb_begin_pieces(struct rdb_input *input, const struct rdb_string_head *head);
/* RDB_GO_ON with its next bytes, which are lent until the next call; RDB_DONE after the last. */
enum rdb_progress rdb_read_piece(struct rdb_input *input, struct bytes *piece);
