/* libraries.h: libraries of functions, as the texts that FUNCTION LOAD was given, by name: part of
 * the replicated state. Which functions there are is found by running the texts (src/lua), which
 * gives the same on every node; so that is not kept here.
 *
 * Pure; owned by struct storages. */
#pragma once

#include "base/buffer.h"

struct storages;
struct table;

struct library {
    uint64_t size; /* of the text */
    uint32_t name_size;
    char name_and_text[];
};

struct libraries {         /* zeroed: none */
    struct buffer list;    /* of struct library *, in the order in which their names came */
    struct table *by_name; /* the same libraries; NULL until the first one */
    uint64_t size;         /* bytes of all texts */
    uint64_t changes; /* node-local: grows with each, for whoever keeps what follows from them */
};

static inline struct bytes library_name(const struct library *library) {
    return bytes_of(library->name_and_text, library->name_size);
}

static inline struct bytes library_text(const struct library *library) {
    return bytes_of(library->name_and_text + library->name_size, library->size);
}

/* What a text's first line, "#!lua name=x", says: the name is appended. False after a complaint in
 * Redis's words, without "ERR". */
bool library_read_name(struct bytes text, struct buffer *name, struct buffer *complaint) MUST_USE;

void libraries_clear(struct libraries *libraries);
uint32_t libraries_count(const struct libraries *libraries);
const struct library *libraries_at(const struct libraries *libraries, uint32_t position);
const struct library *libraries_find(const struct libraries *libraries, struct bytes name);
/* Without any it is the chain as it was. */
uint64_t libraries_digest(const struct libraries *libraries, uint64_t chain);
/* In the place of the one with this name, if there is one; else behind all others. */
void libraries_put(struct libraries *libraries, struct bytes name, struct bytes text);
bool libraries_remove(struct libraries *libraries, struct bytes name); /* False: there is none. */

/* --- for commands -------------------------------------------------------------------------------
 */

const struct libraries *storages_libraries(const struct storages *storages);
/* By a log entry only. */
void storages_put_library(struct storages *storages, struct bytes name, struct bytes text);
bool storages_remove_library(struct storages *storages, struct bytes name);
void storages_flush_libraries(struct storages *storages);
/* For files: notes nothing in the rolling digest. False: the text has no name, or it is there. */
bool storages_load_library(struct storages *storages, struct bytes text);
