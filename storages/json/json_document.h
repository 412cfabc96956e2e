/* json_document.h: the value of a JSON key.
 *
 * A small document is its canonical text in one block, and a large one is a tree (json_tree.h).
 * Which of the two a document of medium size is depends on its history, so that must not show. */
#pragma once

#include "storages/json/json_value.h"
#include "storages/keyspace/keyspace.h"

struct json_document;
struct rdb_codec;

extern const struct item_class json_class;
extern const struct rdb_codec json_codec;

/* Copies canonical text. */
struct json_document *json_document_create(struct bytes text, uint64_t hash_seed);
struct json_value json_document_root(const struct json_document *document);

/* See item_class.logical_size. */
uint64_t json_logical_size(uint64_t text_size);

/* Whether `count` splices that lead to this size can change the document in place. */
bool json_document_takes_splices(const struct json_document *document, size_t count, size_t size);
/* Returns the document, which may have moved. */
struct json_document *json_document_splice(struct json_document *document,
                                           struct json_splice splice) MUST_USE;
