/* aof_import.h: the append-only files of a Redis in a directory that is nobody's yet: whether they
 * are the first state (import.h), and what they consist of. */
#pragma once

#include "base/buffer.h"

struct server;

/* Decides what server->redis_log is: the manifest, or the one file that older versions have; NULL
 * if there is none, or a dump counts. With "appendonly yes" in the configuration the log counts,
 * with "no" the dump; if it says neither, and there are both, false: one of them is old. */
bool aof_import_choose(struct server *server, struct buffer *error) MUST_USE;

/* The log's files as struct aof_part, each with its path; and how large they are together. False,
 * with what is wrong. */
bool aof_import_parts(const char *name, struct buffer *parts, uint64_t *size,
                      struct buffer *wrong) MUST_USE;
