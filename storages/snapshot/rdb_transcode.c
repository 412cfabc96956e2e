/* rdb_transcode.c: see rdb_transcode.h. The pass_…() functions read one part of the file and copy
 * it to the output, unless `drops` is set. After an error they do nothing and return 0. */
#include "storages/snapshot/rdb_transcode.h"

#include "storages/core/command/levels.h"
#include "storages/core/rdb/rdb_codec.h"
#include "storages/core/rdb/rdb_dump.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/core/rdb/rdb_module.h"
#include "storages/snapshot/rdb_file.h"
#include "storages/snapshot/rdb_outline.h"
#include "storages/vector_set/vector_export.h"

enum { STREAM_ID_SIZE = 16, TIME_SIZE = 8, SCORE_SIZE = 8 };
enum { LOADING_STEPS_PER_FIELD = 1 << 16, COPIES_OF_STRING = 3 };

struct transcoder {
    const struct rdb_pipe *pipe;
    struct bytes unread;  /* of the present piece */
    const char *unsummed; /* where the bytes that were read and are not in `crc` begin */
    struct crc64 crc;     /* of the input */
    struct rdb_output *output;
    struct buffer out;
    bool drops;
    enum error error;

    const struct rdb_linking *linking; /* NULL for Valkey */
    /* The beginning of a key that may be a vector set. AUX fields have to precede it. */
    struct buffer held;
    bool holds;
};

/* --- bytes ------------------------------------------------------------------------------------ */

static bool is_good(const struct transcoder *coder) {
    return coder->error == ERROR_NONE;
}

static void fail(struct transcoder *coder, enum error error) {
    if (is_good(coder)) coder->error = error;
}

static void sum_input(struct transcoder *coder) {
    if (coder->unsummed == coder->unread.data) return;
    crc64_add(&coder->crc,
              bytes_of(coder->unsummed, (size_t)(coder->unread.data - coder->unsummed)));
    coder->unsummed = coder->unread.data;
}

static void flush(struct transcoder *coder) {
    rdb_end_piece(coder->output);
    if (is_good(coder) && !coder->pipe->write(coder->pipe->context, buffer_bytes(&coder->out)))
        fail(coder, ERROR_IO);
    coder->out.size = 0;
    rdb_begin_piece(coder->output, &coder->out);
}

static void read_piece(struct transcoder *coder) {
    sum_input(coder);
    flush(coder);
    if (is_good(coder) && !coder->pipe->read(coder->pipe->context, &coder->unread))
        fail(coder, ERROR_IO);
    coder->unsummed = coder->unread.data;
}

static struct buffer *destination(struct transcoder *coder) {
    return coder->holds ? &coder->held : &coder->out;
}

static void release_held(struct transcoder *coder) {
    if (coder->held.size > 0) buffer_append_bytes(&coder->out, buffer_bytes(&coder->held));
    coder->held.size = 0;
    coder->holds = false;
}

/* Also copies them to `into`, unless that is NULL. */
static void pass_bytes(struct transcoder *coder, uint64_t size, uint8_t *into) {
    for (uint64_t done = 0; done < size;) {
        if (coder->unread.size == 0) read_piece(coder);
        if (!is_good(coder)) return;
        struct bytes part = bytes_slice(coder->unread, 0, size - done);
        coder->unread = bytes_slice(coder->unread, part.size, SIZE_MAX);
        if (into != NULL) memcpy(into + done, part.data, part.size);
        if (!coder->drops) buffer_append_bytes(destination(coder), part);
        done += part.size;
    }
}

/* Little-endian. */
static uint64_t pass_fixed(struct transcoder *coder, unsigned size) {
    uint8_t bytes[sizeof(uint64_t)] = {0};
    pass_bytes(coder, size, bytes);
    return load_u64((const char *)bytes);
}

/* --- lengths and strings ---------------------------------------------------------------------- */

static uint64_t pass_rest_of_length(struct transcoder *coder, uint64_t first) {
    if (first >> 6 == RDB_LENGTH_6) return first;
    if (first >> 6 == RDB_LENGTH_14) return (first & 0x3f) << 8 | pass_fixed(coder, 1);
    if (first == RDB_LENGTH_32_BYTE) return __builtin_bswap32((uint32_t)pass_fixed(coder, 4));
    if (first == RDB_LENGTH_64_BYTE) return __builtin_bswap64(pass_fixed(coder, 8));
    fail(coder, ERROR_MALFORMED);
    return 0;
}

static uint64_t pass_length(struct transcoder *coder) {
    return pass_rest_of_length(coder, pass_fixed(coder, 1));
}

static void pass_lengths(struct transcoder *coder, unsigned count) {
    for (unsigned i = 0; i < count; i++)
        pass_length(coder);
}

static void pass_string(struct transcoder *coder) {
    uint64_t first = pass_fixed(coder, 1), form = first & 0x3f, size;
    if (first >> 6 != RDB_LENGTH_SPECIAL || form > RDB_STRING_LZF) {
        size = pass_rest_of_length(coder, first);
    } else if (form == RDB_STRING_LZF) {
        size = pass_length(coder);
        pass_length(coder); /* uncompressed */
    } else {
        size = 1u << form; /* an integer */
    }
    pass_bytes(coder, size, NULL);
}

/* --- vector sets ------------------------------------------------------------------------------ */

static void keep_alive(struct transcoder *coder) {
    rdb_put_aux(coder->output, BYTES("hamok-linking"), BYTES(""));
    flush(coder);
}

/* Gives the loader the bytes that it has left in `window`, and the rest of a piece. */
static void refill(struct transcoder *coder, struct rdb_input *input, struct buffer *window) {
    window->size = (size_t)(input->end - input->at);
    if (window->size > 0) memmove(window->data, input->at, window->size);
    if (coder->unread.size == 0) read_piece(coder);
    if (!is_good(coder)) return;
    buffer_append_bytes(window, coder->unread);
    coder->unread = bytes_of(coder->unread.data + coder->unread.size, 0);
    input->at = window->data;
    input->end = window->data + window->size;
}

static void load_set(struct transcoder *coder, struct rdb_loader *loader) {
    struct rdb_input *input = loader->input;
    struct buffer window = {0};
    enum rdb_progress progress = RDB_NEED_MORE;
    for (uint64_t steps = 1; progress != RDB_DONE && is_good(coder);) {
        if (progress == RDB_NEED_MORE) refill(coder, input, &window);
        uint64_t size = loader->value == NULL ? 0 : vector_export_memory(loader->value);
        uint64_t max = coder->linking->memory_max;
        input->unpack_room = size > max ? 0 : (max - size) / COPIES_OF_STRING;
        if (size > max || (input->in_string && input->string.size > input->unpack_room))
            fail(coder, ERROR_FULL);
        if (!is_good(coder)) break;
        progress = loader->step(loader);
        if (progress == RDB_FAILED)
            fail(coder, input->error == ERROR_FULL ? ERROR_FULL : ERROR_MALFORMED);
        if (progress == RDB_GO_ON && steps++ % LOADING_STEPS_PER_FIELD == 0) keep_alive(coder);
    }
    if (is_good(coder) && rdb_loader_is_empty(loader)) fail(coder, ERROR_MALFORMED);
    if (is_good(coder)) {
        size_t unused = (size_t)(input->end - input->at);
        coder->unread = bytes_of(coder->unread.data - unused, unused);
    }
    buffer_clear(&window);
}

static void put_set(struct transcoder *coder, struct vector_set *set) {
    struct vector_export export = {set, coder->linking->kernels};
    do
        keep_alive(coder);
    while (is_good(coder) && !vector_export_link_some(&export));
    release_held(coder);
    while (is_good(coder) && !vector_export_put_some(&export, coder->output))
        if (coder->out.size >= RDB_PIECE) flush(coder);
    vector_export_clear(&export);
}

/* `held` has the module's id from `id_at` on. Returns false if that is not a vector set's. */
static bool rewrite_vector_set(struct transcoder *coder, size_t id_at) {
    if (!coder->holds || !is_good(coder)) return false;
    struct rdb_input input = {.at = coder->held.data + id_at,
                              .end = coder->held.data + coder->held.size,
                              .is_limited = true};
    struct rdb_loader loader = {.input = &input,
                                .storages = coder->linking->storages,
                                .source = {.version = RDB_VERSION, .level = LEVEL_NEWEST}};
    if (!rdb_loader_begin_type(&loader, RDB_MODULE_2) || loader.codec != &vector_set_codec)
        return false;
    coder->held.size = id_at;
    load_set(coder, &loader);
    rdb_input_clear(&input);
    if (is_good(coder)) put_set(coder, loader.value);
    rdb_loader_clear(&loader);
    return true;
}

/* --- values ----------------------------------------------------------------------------------- */

/* A count, and that many elements. */
static void pass_each(struct transcoder *coder, void (*pass_element)(struct transcoder *)) {
    for (uint64_t left = pass_length(coder); left > 0 && is_good(coder); left--)
        pass_element(coder);
}

static void pass_pair(struct transcoder *coder) {
    pass_string(coder);
    pass_string(coder);
}

static void pass_scored_member(struct transcoder *coder) {
    pass_string(coder);
    pass_bytes(coder, SCORE_SIZE, NULL);
}

static void pass_list_node(struct transcoder *coder) {
    pass_length(coder); /* enum rdb_node */
    pass_string(coder);
}

static void pass_stream_id(struct transcoder *coder) {
    pass_bytes(coder, STREAM_ID_SIZE, NULL);
}

static void pass_pending_entry(struct transcoder *coder) {
    pass_bytes(coder, STREAM_ID_SIZE + TIME_SIZE, NULL);
    pass_length(coder); /* deliveries */
}

static void pass_consumer(struct transcoder *coder) {
    pass_string(coder);
    pass_bytes(coder, TIME_SIZE, NULL);
    pass_each(coder, pass_stream_id);
}

static void pass_group(struct transcoder *coder) {
    pass_string(coder);
    pass_lengths(coder, 3); /* the last delivered ID, entries read */
    pass_each(coder, pass_pending_entry);
    pass_each(coder, pass_consumer);
}

static void pass_stream(struct transcoder *coder) {
    pass_each(coder, pass_pair); /* blocks */
    pass_lengths(coder, 8);      /* length; last, first and highest deleted ID; entries added */
    pass_each(coder, pass_group);
}

/* The fields are tagged, so this works for every module. Our codecs write only these three tags. */
static void pass_module_value(struct transcoder *coder) {
    size_t id_at = coder->held.size;
    pass_length(coder); /* the module's id */
    if (rewrite_vector_set(coder, id_at)) return;
    release_held(coder);
    for (uint64_t tag; (tag = pass_length(coder)) != RDB_TAG_END && is_good(coder);) {
        if (tag == RDB_TAG_UNSIGNED)
            pass_length(coder);
        else if (tag == RDB_TAG_DOUBLE)
            pass_bytes(coder, sizeof(double), NULL);
        else if (tag == RDB_TAG_STRING)
            pass_string(coder);
        else
            fail(coder, ERROR_MALFORMED);
    }
}

static void pass_expiring_field(struct transcoder *coder) {
    pass_length(coder);
    pass_pair(coder);
}

/* Redis has the expiry before a field: 0 for none, else 1 + its distance from the earliest one.
 * Valkey has it after the value: -1 for none. */
static void rewrite_expiring_hash(struct transcoder *coder) {
    if (coder->linking != NULL) {
        pass_bytes(coder, TIME_SIZE, NULL);
        pass_each(coder, pass_expiring_field);
        return;
    }
    coder->drops = true;
    uint64_t earliest_ms = pass_fixed(coder, TIME_SIZE);
    coder->drops = false;
    for (uint64_t left = pass_length(coder); left > 0 && is_good(coder); left--) {
        coder->drops = true;
        uint64_t stored = pass_length(coder);
        coder->drops = false;
        pass_pair(coder);
        int64_t expiry_ms = (int64_t)(earliest_ms + stored - 1);
        if (expiry_ms < 1) expiry_ms = 1;
        buffer_append_u64(&coder->out, stored == 0 ? UINT64_MAX : (uint64_t)expiry_ms);
    }
}

static void pass_key(struct transcoder *coder, uint8_t type) {
    pass_string(coder);
    switch (type) {
    case RDB_RECORD:
    case RDB_SET_INTSET:
    case RDB_HASH_LISTPACK:
    case RDB_ZSET_LISTPACK:
        pass_string(coder);
        break;
    case RDB_SET:
        pass_each(coder, pass_string);
        break;
    case RDB_HASH:
        pass_each(coder, pass_pair);
        break;
    case RDB_ZSET:
        pass_each(coder, pass_scored_member);
        break;
    case RDB_LIST_QUICKLIST_2:
        pass_each(coder, pass_list_node);
        break;
    case RDB_STREAM_2:
        pass_stream(coder);
        break;
    case RDB_MODULE_2:
        pass_module_value(coder);
        break;
    case RDB_HASH_DEADLINES:
        rewrite_expiring_hash(coder);
        break;
    default:
        fail(coder, ERROR_MALFORMED);
    }
}

/* --- the file --------------------------------------------------------------------------------- */

/* An opcode with its arguments, or a key with its value. Returns false after the last one. */
static bool pass_next(struct transcoder *coder) {
    coder->drops = true;
    uint8_t opcode = (uint8_t)pass_fixed(coder, 1);
    coder->drops = opcode == RDB_AUX;
    coder->holds = coder->linking != NULL && (opcode == RDB_DEADLINE_MS || opcode == RDB_MODULE_2);
    if (!coder->holds) release_held(coder);
    bool is_renumbered = opcode == RDB_HASH_DEADLINES && coder->linking == NULL;
    if (!coder->drops)
        buffer_append_byte(destination(coder),
                           (char)(is_renumbered ? RDB_VALKEY_HASH_DEADLINES : opcode));
    switch (opcode) {
    case RDB_EOF:
        return false;
    case RDB_AUX:
        pass_pair(coder);
        break;
    case RDB_FUNCTION_LIBRARY:
        pass_string(coder);
        break;
    case RDB_MODULE_AUX:
        pass_module_value(coder);
        break;
    case RDB_SELECT:
        pass_length(coder);
        break;
    case RDB_RESIZE:
        pass_lengths(coder, 2);
        break;
    case RDB_DEADLINE_MS:
        pass_bytes(coder, TIME_SIZE, NULL);
        break;
    default:
        pass_key(coder, opcode);
    }
    return is_good(coder);
}

static void replace_checksum(struct transcoder *coder) {
    sum_input(coder);
    uint64_t expected = coder->crc.sum;
    coder->drops = true;
    if (pass_fixed(coder, RDB_CRC_SIZE) != expected) fail(coder, ERROR_CHECKSUM);
    flush(coder);
    buffer_append_u64(&coder->out, coder->output->crc.sum);
    flush(coder);
}

static enum error transcode(struct transcoder coder, unsigned version,
                            const struct effects_state *effects) {
    coder.output = rdb_output_create(false);
    coder.drops = true;
    crc64_init(&coder.crc);
    rdb_begin_piece(coder.output, &coder.out);
    rdb_put_header(coder.output, version);
    rdb_put_stream_position(coder.output, effects);
    pass_bytes(&coder, RDB_HEADER_SIZE, NULL);
    while (pass_next(&coder))
        continue;
    replace_checksum(&coder);
    rdb_output_destroy(coder.output);
    buffer_clear(&coder.out);
    buffer_clear(&coder.held);
    return coder.error;
}

enum error rdb_transcode_for_valkey(const struct rdb_pipe *pipe,
                                    const struct effects_state *effects) {
    return transcode((struct transcoder){.pipe = pipe}, RDB_VERSION_VALKEY, effects);
}

enum error rdb_transcode_for_redis(const struct rdb_pipe *pipe, const struct rdb_outline *outline,
                                   const struct rdb_linking *linking) {
    return transcode((struct transcoder){.pipe = pipe, .linking = linking}, outline->version,
                     &outline->effects);
}
