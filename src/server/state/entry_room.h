/* entry_room.h: the memory for large log entries. */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* replica_config.measure_room */
uint64_t server_measure_room(void *driver, uint64_t bytes);
/* replica_config.dropped_writes */
void server_note_dropped_writes(void *driver, size_t bytes);
