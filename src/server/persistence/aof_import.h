/* aof_import.h: the append-only files of a Redis in a directory that is nobody's yet: whether they
 * are the first state (import.h), and what they consist of.
 *
 * An imported AOF is never updated. So that no server loads it by mistake, it is *retired*: its
 * manifest, or the single file of an older Redis, gets the suffix AOF_RETIRED_SUFFIX, and a stub
 * takes its name. Redis and Valkey refuse to load the stub, and print the remedy that it contains.
 * Without any AOF they would start empty. */
#pragma once

#include "base/buffer.h"

#define AOF_RETIRED_SUFFIX ".imported"

struct server;

/* Decides what server->redis_log is: the manifest, or the one file that older versions have; NULL
 * if there is none, or a dump counts. With "appendonly yes" in the configuration the log counts,
 * with "no" the dump; if it says neither, and there are both, false: one of them is old. */
bool aof_import_choose(struct server *server, struct buffer *error) MUST_USE;

/* The log's files as struct aof_part, each with its path; and how large they are together. False,
 * with what is wrong. */
bool aof_import_parts(const char *name, struct buffer *parts, uint64_t *size,
                      struct buffer *wrong) MUST_USE;

/* False, with the remedy, if a Redis is certainly still writing to one of these parts, and this
 * node is not configured to get the later writes as a replica. */
bool aof_import_check_writers(const struct server *server, const struct buffer *parts,
                              struct buffer *error) MUST_USE;

/* For last_run_retire_aof(). An AOF that a running Redis may have open is left alone, because that
 * server has the later writes. A failure is only logged. */
void aof_import_retire(const struct server *server);
/* Whether a Redis would meet a stub in the data directory. */
bool aof_import_is_retired(const struct server *server);
