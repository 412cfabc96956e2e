/* io_setup.c: see io_setup.h. */
#include "src/server/client/io_setup.h"

#include <stdlib.h>
#include <sys/resource.h>

#include "src/server/io_threads/io_threads.h"

/* The directive counts the event loop's thread too. The variable replaces only its default, so that
 * the test suite can run with threads however a test starts its servers. */
static uint32_t wanted_threads(const struct config *config) {
    int64_t count = CONFIG_NUMBER(config, IO_THREADS);
    const char *text = getenv("HAMOK_TEST_IO_THREADS");
    if (text != NULL && !CONFIG_IS_GIVEN(config, IO_THREADS)) count = strtol(text, NULL, 10);
    if (count < 1 || count > IO_THREADS_MAX) return 0;
    return (uint32_t)count - 1;
}

/* The threads get at most an eighth of the descriptors that the process can have. */
static uint32_t affordable_threads(const struct config *config) {
    uint32_t wanted = wanted_threads(config);
    struct rlimit limit;
    if (wanted == 0 || getrlimit(RLIMIT_NOFILE, &limit) != 0) return wanted;
    rlim_t most = limit.rlim_max / 8 / IO_THREAD_DESCRIPTORS;
    return wanted < most ? wanted : (uint32_t)most;
}

uint64_t io_setup_descriptors(const struct config *config) {
    return (uint64_t)affordable_threads(config) * IO_THREAD_DESCRIPTORS;
}

void io_setup_start(struct server *server) {
    server->io_threads = io_threads_create(server->loop, affordable_threads(&server->config));
    uint32_t started = io_threads_count(server->io_threads);
    uint32_t wanted = wanted_threads(&server->config);
    if (started < wanted)
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "Started only %u of %u I/O threads: raise the limits on threads and open files, "
                 "or lower io-threads",
                 started, wanted);
}
