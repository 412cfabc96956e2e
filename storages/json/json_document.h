/* json_document.h: the value of a JSON key.
 *
 * A small document is its canonical text in one block, and a large one is a tree (json_tree.h). */
#pragma once

#include "storages/core/keyspace/keyspace.h"
#include "storages/json/json_value.h"

struct json_document;
struct rdb_codec;

extern const struct item_class json_class;
extern const struct rdb_codec json_codec;

/* Copies canonical text. */
struct json_document *json_document_create(struct bytes text, uint64_t hash_seed);
/* Takes over a tree whose text is too long for one block. */
struct json_document *json_document_of_tree(struct json_tree tree);
struct json_value json_document_root(const struct json_document *document);

/* The logical size (item_class.logical_size) is this, plus the *overhead* of a tree's nodes. */
uint64_t json_logical_size(uint64_t text_size);
uint64_t json_document_overhead(const struct json_document *document);
/* The overhead of a document with this canonical text. It takes linear time. */
uint64_t json_overhead_of(struct bytes text);
/* The most overhead that a number of splices add, if they insert so many bytes in total. */
uint64_t json_most_overhead(uint64_t old_size, uint64_t size, uint64_t splices, uint64_t inserted);

/* Whether `count` splices that lead to this size can change the document in place. */
bool json_document_takes_splices(const struct json_document *document, size_t count, size_t size);
/* Returns the document, which may have moved. */
struct json_document *json_document_splice(struct json_document *document,
                                           struct json_splice splice) MUST_USE;
