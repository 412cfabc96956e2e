/* content_digest.c: see content_digest.h. */
#include "storages/core/structures/content_digest.h"

void content_digest_chain(struct content_digest *digest, struct bytes element) {
    struct content_digest combined = *digest;
    content_digest_combine(&combined, element);
    sha1(bytes_of(combined.bytes, SHA1_SIZE), digest->bytes);
}

void content_digest_combine(struct content_digest *digest, struct bytes element) {
    char other[SHA1_SIZE];
    sha1(element, other);
    for (unsigned i = 0; i < SHA1_SIZE; i++)
        digest->bytes[i] ^= other[i];
}

void content_digest_combine_pair(struct content_digest *digest, struct bytes name,
                                 struct bytes value, bool expires) {
    struct content_digest pair = {0};
    content_digest_chain(&pair, name);
    content_digest_chain(&pair, value);
    if (expires) content_digest_combine(&pair, BYTES("!!hexpire!!"));
    content_digest_combine(digest, bytes_of(pair.bytes, SHA1_SIZE));
}
