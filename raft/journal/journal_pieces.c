/* journal_pieces.c: an entry out of its pieces, for the recovery and for fetches.
 *
 * A node may have less free memory now than when it accepted a large entry. So readers assemble
 * only the entries whose bodies are needed, and skim the others. */
#include "base/hash.h"
#include "raft/journal/journal_parts.h"

bool pieces_begin_large(const struct journal *journal, const struct record *record) {
    return record->type == RECORD_FIRST && entry_type(record->payload.data) == ENTRY_DATA &&
           entry_size(record->payload.data) > journal->config.fragment_size;
}

static size_t capacity_for(const char *header, size_t needed) {
    enum { GROWTH = 16 };
    size_t capacity = entry_size(header);
    while (capacity / GROWTH >= needed)
        capacity /= GROWTH;
    return capacity;
}

void pieces_begin(struct journal_pieces *pieces, struct bytes first, struct log_place place,
                  enum pieces_mode mode) {
    pieces_clear(pieces);
    pieces->place = place;
    if (mode == PIECES_RESERVE) {
        pieces->chunk = chunk_create(entry_size(first.data));
        memcpy(pieces->chunk->data, first.data, ENTRY_HEADER_SIZE);
        return;
    }
    pieces->chunk = entry_create_stub(first.data).chunk;
    if (mode == PIECES_SKIM) pieces->skimmed = hash_stream_begin(0);
}

bool pieces_add(struct journal_pieces *pieces, struct bytes piece) {
    struct chunk *old = pieces->chunk;
    size_t at = pieces->size;
    pieces->size += piece.size;
    if (pieces->size > entry_size(old->data)) return false;
    if (pieces->skimmed != NULL) {
        hash_stream_add(pieces->skimmed,
                        bytes_slice(piece, at == 0 ? ENTRY_HEADER_SIZE : 0, SIZE_MAX));
        return true;
    }
    if (pieces->size > old->capacity) {
        pieces->chunk = chunk_create(capacity_for(old->data, pieces->size));
        memcpy(pieces->chunk->data, old->data, at);
        chunk_release(old);
    }
    memcpy(pieces->chunk->data + at, piece.data, piece.size);
    pieces->chunk->used = pieces->size;
    return true;
}

enum error pieces_end(struct journal_pieces *pieces) {
    const char *image = pieces->chunk->data;
    if (pieces->skimmed == NULL) return entry_validate(bytes_of(image, pieces->size));
    uint64_t body_hash = hash_stream_end(pieces->skimmed);
    pieces->skimmed = NULL;
    return entry_validate_header(image, pieces->size, body_hash);
}

void pieces_clear(struct journal_pieces *pieces) {
    if (pieces->skimmed != NULL) (void)hash_stream_end(pieces->skimmed);
    chunk_release(pieces->chunk);
    *pieces = (struct journal_pieces){0};
}

struct entry journal_store(struct chunk **store, const struct journal_pieces *pieces,
                           const char *image) {
    if (pieces->chunk != NULL)
        return (struct entry){.chunk = chunk_hold(pieces->chunk), .image = pieces->chunk->data};
    size_t size = entry_size(image);
    if (*store == NULL || (*store)->capacity - (*store)->used < size) {
        chunk_release(*store);
        *store = chunk_create(size > CHUNK_CAPACITY ? size : CHUNK_CAPACITY);
    }
    char *at = (*store)->data + (*store)->used;
    memcpy(at, image, size);
    (*store)->used += size;
    return (struct entry){.chunk = chunk_hold(*store), .image = at};
}
