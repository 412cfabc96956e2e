/* hash.c: xxHash, inlined for speed. */
#include "base/hash.h"

#include "base/memory.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

uint64_t hash_bytes(struct bytes bytes, uint64_t seed) {
    enum { SHORT_MAX = 240 }; /* XXH3 uses vector instructions only above this size. */
    if (UNLIKELY(bytes.size > SHORT_MAX)) return hash_long_bytes(bytes, seed);
    return XXH3_64bits_withSeed(bytes.data, bytes.size, seed);
}

uint64_t hash_bytes_baseline(struct bytes bytes, uint64_t seed) {
    return XXH3_64bits_withSeed(bytes.data, bytes.size, seed);
}

__attribute__((weak)) uint64_t hash_long_bytes(struct bytes bytes, uint64_t seed) {
    return hash_bytes_baseline(bytes, seed);
}

/* xxHash wants its state at an address that the allocator does not promise. */
enum { ALIGNMENT = 64 };
struct hash_stream {
    XXH3_state_t *state;
    char room[sizeof(XXH3_state_t) + ALIGNMENT];
};

struct hash_stream *hash_stream_begin(uint64_t seed) {
    struct hash_stream *stream = memory_allocate(sizeof(*stream));
    uintptr_t at = ((uintptr_t)stream->room + ALIGNMENT - 1) & ~(uintptr_t)(ALIGNMENT - 1);
    stream->state = (XXH3_state_t *)at;
    memset(stream->state, 0, sizeof(*stream->state));
    XXH3_64bits_reset_withSeed(stream->state, seed);
    return stream;
}

void hash_stream_add(struct hash_stream *stream, struct bytes bytes) {
    XXH3_64bits_update(stream->state, bytes.data, bytes.size);
}

uint64_t hash_stream_end(struct hash_stream *stream) {
    uint64_t digest = XXH3_64bits_digest(stream->state);
    memory_release(stream);
    return digest;
}
