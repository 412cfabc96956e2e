/* entry_room.h: measures the memory that a large log entry may take. */
#pragma once

#include <stdint.h>

/* replica_config.measure_room */
uint64_t server_measure_room(void *driver, uint64_t bytes);
