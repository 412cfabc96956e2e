/* aof_rewrite.h: translates commands that only an AOF contains into commands that clients may send.
 *
 * Redis logs some commands in a form that it refuses from clients, and newer servers log options
 * that Redis 7.0 lacks. The importer translates them, so that replies to clients stay as they are.
 * A logged command has succeeded, so its conditions need not be checked again.
 *
 * Pure. */
#pragma once

#include "base/bytes.h"

/* Edits the array in place and returns the new count, which is at least 1 and at most `count`.
 * A command that needs no translation, or has none, is left unchanged. */
uint32_t aof_rewrite(struct bytes *args, uint32_t count);
