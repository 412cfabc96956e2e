/* rdb_output.h: the lengths, strings and numbers that an RDB file is made of, and the digest of
 * what they say.
 *
 * An output writes or records. One that writes appends to the buffer `out`, which is the caller's.
 * One that records appends what it is told to do, with copies of the bytes, and does none of it: no
 * compression, no sums, no digests. rdb_replay() does it later, perhaps in another thread, with an
 * output that writes. So whoever puts something out need not know which of the two it is.
 *
 * Neither copies a long string at once. It is a *loan*: its bytes must stay where they are until
 * rdb_output_rest() has put them out piece by piece, and whatever follows waits behind it. So a
 * caller that empties the buffer between two pieces needs no memory for large values. */
#pragma once

#include "base/buffer.h"
#include "base/crc64.h"
#include "base/lzf.h"

struct integers;
struct packed;

enum {
    RDB_PIECE = 64 << 10, /* bytes of a loan that are put out at a time */
    RDB_LONG = 256 << 10, /* bytes: longer strings are lent, and loaded into their final blocks */
    /* `compress_max` of DUMP. It decides the bytes of a reply, so it must never change. */
    RDB_PAYLOAD_COMPRESS_MAX = 16 << 20,
};

struct rdb_loan;
struct rdb_loans {
    struct rdb_loan *first, *last;
};

struct rdb_output {
    struct buffer *out;
    bool records;
    bool is_payload;   /* a single value for DUMP, not a file */
    bool is_snapshot;  /* large packed values are preceded by their size */
    bool compress;     /* strings of more than 20 bytes, where it helps */
    int64_t offset_ms; /* wall time less log time */

    /* Bytes; RDB_LONG at first. Compressing a string takes up to three times its size. */
    size_t compress_max;

    uint64_t digest; /* of the value being written: rdb_mix() */
    struct rdb_loans loans;
    struct buffer compressed, joined, zipped;
    struct buffer scratch; /* of the functions here that take collections */
    uint32_t credits, not_tried;

    /* The next extra field of the hash or stream being written: rdb_put_extra(). */
    struct buffer extra;
    uint32_t extra_bits;

    /* The string that comes in pieces: rdb_put_text(). */
    struct buffer text;
    uint64_t text_size, text_left;
    uint8_t text_kind;
    struct hash_stream *text_hash;

    /* rdb_file.h: of the whole file. */
    uint64_t file_digest, key_digest;
    bool in_value;
    uint64_t keys, bytes;
    struct buffer forms; /* a letter or 0 for each of the next keys */
    size_t summed;       /* of `out`: what is behind is not in crc */
    struct crc64 crc;

    struct lzf lzf; /* last: what is above is cleared */
};

/* About 33 KiB: too large for the stack. */
struct rdb_output *rdb_output_create(bool compress);
/* For a DUMP payload, which is appended to `out`. */
struct rdb_output *rdb_output_create_payload(struct buffer *out);
void rdb_output_destroy(struct rdb_output *output); /* NULL is allowed. */

/* --- loans ------------------------------------------------------------------------------------ */

/* Puts out about RDB_PIECE bytes; true if they were the last. */
typedef bool rdb_loan_step(struct rdb_output *output, struct bytes bytes, void *cursor);
/* Leaves the steps to rdb_output_rest(). The cursor is zeroed before the first one. If there are no
 * more than RDB_LONG bytes, the steps get a copy of them. */
void rdb_lend(struct rdb_output *output, rdb_loan_step *step, struct bytes bytes,
              size_t cursor_size);

/* Puts out the next piece of the loans; false if there are none. */
bool rdb_output_rest(struct rdb_output *output);
/* Puts out all of them. */
void rdb_output_drain(struct rdb_output *output);
void rdb_loans_clear(struct rdb_loans *loans);

/* --- parts ------------------------------------------------------------------------------------ */

/* Puts something out, of which these bytes tell all: in one piece or, if they are many, in several.
 * *at is 0 at first and then the part's own; true: that was the last one. */
typedef bool rdb_part(struct rdb_output *output, struct bytes bytes, uint64_t *at);

/* Does it, or records it: then it is done at once. */
bool rdb_put_part(struct rdb_output *output, rdb_part *part, struct bytes bytes, uint64_t *at);

/* The same with bytes from two places, for parts of one piece. */
void rdb_put_two(struct rdb_output *output, rdb_part *part, struct bytes first,
                 struct bytes second);

/* What was recorded, and how far it has been done. */
struct rdb_replay {
    struct bytes parts;
    uint64_t at; /* in the first of them */
};
/* A piece of it; false if nothing is left. */
bool rdb_replay(struct rdb_output *output, struct rdb_replay *replay);

/* --- lengths, strings, numbers ---------------------------------------------------------------- */

void rdb_put_byte(struct rdb_output *output, unsigned byte);
void rdb_put_raw(struct rdb_output *output, const void *data, size_t size);
void rdb_put_length(struct rdb_output *output, uint64_t length);
void rdb_put_string(struct rdb_output *output, struct bytes bytes); /* perhaps as an integer */
void rdb_put_blob(struct rdb_output *output, struct bytes bytes);   /* never as one */
void rdb_put_number(struct rdb_output *output, int64_t value);

void rdb_put_aux(struct rdb_output *output, struct bytes name, struct bytes value);
/* State of a value that its RDB type cannot hold, as an AUX field behind the value, which other
 * servers skip. A value may have several, so keep each below RDB_PIECE where possible. The codec's
 * read_extra() gets them in order. A DUMP payload has no AUX fields, so it omits them. */
void rdb_put_extra(struct rdb_output *output, struct bytes extra);
void rdb_put_aux_number(struct rdb_output *output, const char *name, int64_t value);
void rdb_put_aux_digest(struct rdb_output *output, const char *name, uint64_t digest);

/* --- elements: what also enters the digest of their value ------------------------------------- */

/* One more number: hash_chain(). */
void rdb_mix(struct rdb_output *output, uint64_t value);
/* The digest of the whole value. */
void rdb_set_digest(struct rdb_output *output, uint64_t digest);
/* rdb_put_string(), and its hash. */
void rdb_put_element(struct rdb_output *output, struct bytes bytes);
void rdb_put_double(struct rdb_output *output, double value);

/* A whole packed list as a listpack, or integers as an intset: the only content of their value, so
 * the digest is theirs. *at is 0 at first and theirs; true: that was the last piece. */
bool rdb_put_packed(struct rdb_output *output, const struct packed *packed, uint64_t *at);
/* The two lists zipped, as packed_zip() does it, in one piece. */
void rdb_put_zipped(struct rdb_output *output, const struct packed *first,
                    const struct packed *second);
bool rdb_put_integers(struct rdb_output *output, const struct integers *integers, uint64_t *at);

/* --- a string in pieces ----------------------------------------------------------------------- */

/* These put out what rdb_put_string() would of the whole. One that might be compressed is put
 * together first. Longer ones go out as they come. */

/* Followed by all its bytes, in order, in any pieces: the last one completes it. */
void rdb_begin_text(struct rdb_output *output, uint64_t size, bool is_raw);
/* The same for a string within a value, which enters the digest as with rdb_put_element(). Do not
 * call it in the same call of a codec's write() as the last piece of another string. */
void rdb_begin_element(struct rdb_output *output, uint64_t size);
/* The same for one that does not enter the digest. */
void rdb_begin_blob(struct rdb_output *output, uint64_t size);
void rdb_put_text(struct rdb_output *output, struct bytes piece);
