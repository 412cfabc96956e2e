/* mirror.h: keeps the digest of every key from the announcements alone, as an index would keep its
 * documents. It reads a key only after an announcement has named it or its database. */
#pragma once

#include "base/buffer.h"

struct mirror;
struct storages;

struct mirror *mirror_create(void);
/* The observed storages must not announce anything afterwards. */
void mirror_destroy(struct mirror *mirror);

/* Becomes the observer of the storages, and forgets all keys that it had. */
void mirror_attach(struct mirror *mirror, struct storages *storages);

/* Reads the announced keys again, then compares all keys. Returns NULL, or a description of a
 * difference that is valid until the next call. Not inside a command or transaction. */
const char *mirror_compare(struct mirror *mirror, const struct storages *storages);
