/* aof_rewrite.h: translates commands that only an AOF contains into commands that clients may send.
 *
 * Redis logs XADD and XTRIM in a form that it refuses from clients. The importer translates them,
 * so that replies to clients stay as they are. All other commands run as they were logged.
 *
 * Pure. */
#pragma once

#include "base/bytes.h"

/* Edits the array in place and returns the new count, which is at least 1 and at most `count`.
 * A command that needs no translation, or has none, is left unchanged. */
uint32_t aof_rewrite(struct bytes *args, uint32_t count);
