/* json_loader.h: builds a large document from text that arrives in pieces, with fixed memory beyond
 * the document and a few times its longest name. The text is not trusted.
 *
 * It handles the compact text that servers save. For anything else, such as white space or a
 * repeated name in a large value, or an error, it collects a text for json_parse() instead. */
#pragma once

#include "storages/json/json_document.h"

/* Bytes of text that are parsed at a time. */
enum { JSON_LOADER_CHUNK = 32 * JSON_PAGE_FILL };

struct json_loader;

struct json_loader *json_loader_create(uint64_t hash_seed);
void json_loader_destroy(struct json_loader *loader);

void json_loader_feed(struct json_loader *loader, struct bytes piece);
/* The document, which is the caller's. Or NULL: then json_parse() makes the same of *text as of all
 * pieces together. It is lent until the loader is destroyed. */
struct json_document *json_loader_end(struct json_loader *loader, struct bytes *text);
