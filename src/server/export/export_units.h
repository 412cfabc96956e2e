/* export_units.h: the commands and transactions in a log entry, as --before and --list number them:
 * by their first record. The entry is a batch of clients, or data from a Redis that is followed. */
#pragma once

#include "src/replica/state/batch.h"

/* Copies the entry without the command or transaction that begins at `ordinal`, and without all
 * later ones. False if none begins there. */
bool export_units_copy_before(const char *image, uint32_t ordinal, struct buffer *copy) MUST_USE;

struct export_unit {
    uint32_t ordinal; /* of its first record */
    bool is_transaction;
};
/* In a SOURCE entry, the unit of the first record from `*next` on that has this command. Moves
 * `*next` past that record. If there is none, the result is the start of the entry. */
struct export_unit export_units_find_in_source(const char *image, uint16_t command, uint32_t *next);
