/* entry_room.c: see entry_room.h. */
#include "src/server/state/entry_room.h"

#include "src/server/os/memory_usage.h"
#include "src/server/peer/peers.h"
#include "src/server/state/process_memory.h"
#include "src/server/state/server_state.h"
#include "storages/core/structures/memory_gate.h"

/* Half of the reserve stays free for buffers. The admission of a request leaves all of it, so an
 * admitted entry fits here too. */
static uint64_t measure(struct server *server) {
    process_memory_measure(server);
    if (server->free_memory <= 0) return 0;
    uint64_t free_bytes = (uint64_t)server->free_memory;
    uint64_t reserve = memory_reserve(server->process_memory);
    return free_bytes - (free_bytes < reserve ? free_bytes : reserve) / 2;
}

uint64_t server_measure_room(void *driver, uint64_t bytes) {
    uint64_t room = measure(driver);
    if (room / 3 >= bytes) return room;
    memory_give_back();
    return measure(driver);
}

void server_note_dropped_writes(void *driver, size_t bytes) {
    struct server *server = driver;
    if (server->peers != NULL) peers_discard_large_queues(server->peers);
    log_line(&server->log, LOG_LEVEL_WARNING,
             "Aborting %zu MB of pending writes, because this node needs their memory to catch up",
             bytes >> 20);
}
