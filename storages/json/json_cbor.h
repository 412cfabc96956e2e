/* json_cbor.h: reads the CBOR in which RedisJSON 8.8 stores a document (RDB encoding 4). */
#pragma once

#include "base/buffer.h"

enum json_cbor_result { JSON_CBOR_DONE, JSON_CBOR_MALFORMED, JSON_CBOR_TOO_LARGE };

/* Appends the document to `out` as JSON text, which may take `size_max` bytes. The text still has
 * to pass the JSON parser, which checks its UTF-8, its depth and its repeated names. After an
 * error, `out` has its previous contents. */
enum json_cbor_result json_cbor_to_text(struct bytes cbor, size_t size_max,
                                        struct buffer *out) MUST_USE;
