/* rdb_dump.h: parts of an RDB file that travel alone, as DUMP and FUNCTION DUMP answer them: what
 * the file would have, then the format's version and a checksum of it all. */
#pragma once

#include "storages/core/rdb/rdb_input.h"
#include "storages/core/rdb/rdb_version.h"
#include "storages/core/scripts/libraries.h"

#define REPLY_PAYLOAD_VERSION "ERR DUMP payload version or checksum are wrong"
#define REPLY_BAD_PAYLOAD "ERR Bad data format"

/* Puts version and checksum behind what is there. The version is the lowest that has its type. */
void dump_seal(struct buffer *dump);
/* The version of a sealed payload, or 0 if it is too short. */
unsigned dump_version(struct bytes dump);
/* Takes them off and sets source->version. False if the checksum is wrong, or the version is not
 * supported at source->level. */
bool dump_open(struct bytes *dump, struct rdb_source *source) MUST_USE;

/* All libraries; to be sealed. */
void dump_write_libraries(const struct libraries *libraries, struct buffer *dump);

/* Reads what FUNCTION RESTORE is given: {.input = {.at = …, .end = …}} are the bytes of an opened
 * dump. */
struct dump_reader {
    struct rdb_input input;
    const char *wrong; /* in Redis's words, without "ERR"; NULL while nothing is */
};
/* The next library's text, lent until the next call. False at the end, and if something is wrong.
 */
bool dump_next_library(struct dump_reader *reader, struct bytes *text);
void dump_reader_clear(struct dump_reader *reader);
