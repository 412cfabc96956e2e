/* content_digest.h: the digest of DEBUG DIGEST-VALUE, computed as Redis computes it. */
#pragma once

#include "base/sha1.h"

/* Redis's numbers for the types of values. */
enum content_type {
    CONTENT_STRING = 0,
    CONTENT_LIST = 1,
    CONTENT_SET = 2,
    CONTENT_SORTED_SET = 3,
    CONTENT_HASH = 4,
    CONTENT_MODULE = 5,
    CONTENT_STREAM = 6,
};

struct content_digest { /* zeroed at first */
    char bytes[SHA1_SIZE];
};

/* Adds an element whose position matters. */
void content_digest_chain(struct content_digest *digest, struct bytes element);
/* Adds an element of an unordered collection. */
void content_digest_combine(struct content_digest *digest, struct bytes element);
/* The same for an element that consists of a name and a value. */
void content_digest_combine_pair(struct content_digest *digest, struct bytes name,
                                 struct bytes value, bool expires);
