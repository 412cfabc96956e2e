/* rdb_long_packed.c: see rdb_long_packed.h. */
#include "storages/core/rdb/rdb_long_packed.h"

#include "base/memory.h"
#include "storages/core/rdb/listpack.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/core/rdb/rdb_packed.h"

/* --- writing ---------------------------------------------------------------------------------- */

static uint64_t size_as_listpack(const struct packed *packed) {
    uint64_t size = 0;
    for (uint32_t at = packed_first(packed); at != PACKED_END; at = packed_next(packed, at)) {
        struct packed_value value = packed_get(packed, at);
        size += listpack_value_size(&value);
    }
    return size;
}

static void put_listpack_header(struct rdb_output *output, const struct packed *names,
                                const struct packed *packed) {
    uint64_t size = size_as_listpack(packed), count = packed_count(packed);
    if (names != NULL) {
        size += size_as_listpack(names);
        count += packed_count(names);
    }
    char header[LISTPACK_HEADER_SIZE];
    listpack_write_header(header, size, count);
    rdb_set_digest(output,
                   names == NULL ? packed_digest(packed) : packed_zip_digest(names, packed));
    rdb_put_length(output, sizeof(header) + size + 1);
    rdb_put_raw(output, header, sizeof(header));
}

/* walk->at is an offset in `packed`, and walk->index counts the entries of both lists. */
bool rdb_put_long_packed(struct rdb_output *output, const struct packed *names,
                         const struct packed *packed, struct rdb_walk *walk) {
    if (walk->at == 0) {
        put_listpack_header(output, names, packed);
        walk->at = packed_first(packed);
    }
    struct buffer *piece = &output->scratch;
    for (piece->size = 0; piece->size < RDB_PIECE && walk->at != PACKED_END; walk->index++) {
        uint32_t pair = walk->index / 2, at = (uint32_t)walk->at;
        bool is_name = names != NULL && walk->index % 2 == 0 && pair < packed_count(names);
        struct packed_value value =
            is_name ? packed_get(names, packed_seek(names, pair)) : packed_get(packed, at);
        if (!listpack_append_some(piece, &value, &walk->entry_bytes, RDB_PIECE)) break;
        if (!is_name) walk->at = packed_next(packed, at);
    }
    if (walk->at == PACKED_END) buffer_append_byte(piece, (char)LISTPACK_END);
    rdb_put_raw(output, piece->data, piece->size);
    return walk->at == PACKED_END;
}

/* --- the AUX field ---------------------------------------------------------------------------- */

/* The size is allocated before the file's checksum is known, so it comes with its complement. */
static uint64_t with_complement(uint32_t size) {
    return (uint64_t)~size << 32 | size;
}

void rdb_put_packed_size(struct rdb_output *output, uint32_t size) {
    rdb_put_aux_digest(output, RDB_AUX_PACKED, with_complement(size));
}

bool rdb_take_packed_size(struct rdb_loader *loader, struct bytes text) {
    uint64_t field;
    if (!rdb_parse_digest(text, &field)) return false;
    uint32_t size = (uint32_t)field;
    /* A reader that only looks at the start of a file does not know the file's size. */
    if (loader->input->file_size != 0) loader->packed_size = size;
    return field == with_complement(size) && size > RDB_LONG && size <= PACKED_SIZE_MAX;
}

/* --- reading ---------------------------------------------------------------------------------- */

/* Bytes. Only a LISTPACK_BYTES_32 entry is longer than SHORT_ENTRY_MAX. */
enum { SHORT_ENTRY_MAX = 2 + 4095 + 2, LONG_ENTRY_HEAD = 5 };

struct long_listpack {
    struct packed_filler filler;
    struct buffer unparsed;
    char *string; /* where the next `string_left` bytes belong */
    size_t string_left;
    size_t skipped_left; /* the bytes after those: the header or a back length */
};

enum rdb_progress rdb_long_packed_is_corrupt(struct rdb_loader *loader) {
    return rdb_malformed(loader->input, "a large packed value is corrupt");
}

static void destroy_long_listpack(void *state) {
    struct long_listpack *list = state;
    packed_destroy(list->filler.packed);
    buffer_clear(&list->unparsed);
    memory_release(list);
}

/* Returns how many bytes it has taken, or 0 if they are corrupt. */
static size_t take_listpack_part(struct long_listpack *list, struct bytes bytes, bool is_score) {
    size_t size;
    if (list->string_left > 0) {
        size = bytes_slice(bytes, 0, list->string_left).size;
        memcpy(list->string, bytes.data, size);
        list->string += size;
        list->string_left -= size;
        return size;
    }
    if (list->skipped_left > 0) {
        size = bytes_slice(bytes, 0, list->skipped_left).size;
        list->skipped_left -= size;
        return size;
    }
    if ((uint8_t)bytes.data[0] == LISTPACK_BYTES_32 && bytes.size > LONG_ENTRY_HEAD && !is_score) {
        list->string_left = load_u32(bytes.data + 1);
        list->skipped_left = listpack_back_size(LONG_ENTRY_HEAD + list->string_left);
        list->string = packed_fill_string(&list->filler, list->string_left);
        return list->string == NULL ? 0 : LONG_ENTRY_HEAD;
    }
    struct rdb_packed walk = {RDB_KIND_LISTPACK, bytes, .end = (uint32_t)bytes.size};
    struct packed_value value;
    const char *complaint;
    if (!rdb_packed_next(&walk, &value, &complaint)) return 0;
    if (is_score && value.kind == PACKED_BYTES) {
        double score;
        if (!number_parse_double(value.bytes, &score)) return 0;
        value = packed_value_of_double(score);
    }
    return packed_fill(&list->filler, &value) ? walk.at : 0;
}

/* Parses until at most `rest_max` bytes are left. False if they are corrupt. */
static bool parse_listpack(struct long_listpack *list, bool has_scores, size_t rest_max) {
    struct bytes rest = buffer_bytes(&list->unparsed);
    while (rest.size > rest_max) {
        size_t taken = take_listpack_part(list, rest, has_scores && list->filler.count % 2 == 1);
        if (taken == 0) return false;
        rest = bytes_slice(rest, taken, SIZE_MAX);
    }
    buffer_consume(&list->unparsed, list->unparsed.size - rest.size);
    return true;
}

/* The listpack is never compressed. loader->left[0] counts its bytes to come. */
static enum rdb_progress begin_long_listpack(struct rdb_loader *loader) {
    enum rdb_progress progress = rdb_read_length(loader->input, &loader->left[0]);
    if (progress != RDB_GO_ON) return progress;
    if (loader->left[0] == 0) return rdb_long_packed_is_corrupt(loader);
    struct long_listpack *list = memory_allocate(sizeof(*list));
    *list = (struct long_listpack){.filler = packed_fill_begin(loader->packed_size, 0),
                                   .skipped_left = LISTPACK_HEADER_SIZE};
    loader->state = list;
    loader->destroy_state = destroy_long_listpack;
    return RDB_GO_ON;
}

enum rdb_progress rdb_read_long_packed(struct rdb_loader *loader, bool has_scores,
                                       struct packed **packed) {
    struct long_listpack *list = loader->state;
    if (list == NULL) return begin_long_listpack(loader);
    struct rdb_input *input = loader->input;
    struct bytes piece = bytes_of(input->at, (size_t)(input->end - input->at));
    piece = bytes_slice(bytes_slice(piece, 0, RDB_PIECE), 0, loader->left[0]);
    if (piece.size == 0) return RDB_NEED_MORE;
    buffer_append_bytes(&list->unparsed, piece);
    input->at += piece.size;
    loader->left[0] -= piece.size;

    bool is_last = loader->left[0] == 0;
    if (!parse_listpack(list, has_scores, is_last ? 1 : SHORT_ENTRY_MAX))
        return rdb_long_packed_is_corrupt(loader);
    if (!is_last) return RDB_GO_ON;
    if (list->skipped_left > 0 || list->filler.count % 2 != 0 || !packed_fill_end(&list->filler))
        return rdb_long_packed_is_corrupt(loader);
    *packed = list->filler.packed;
    list->filler.packed = NULL;
    destroy_long_listpack(list);
    loader->state = NULL;
    return RDB_DONE;
}
