/* verifier.c: see verifier.h. */
#include "src/server/persistence/verifier.h"

#include "base/memory.h"
#include "src/server/os/thread.h"
#include "src/server/persistence/saver.h"
#include "src/server/persistence/snapshot_thread.h"
#include "src/server/state/memory_release.h"
#include "src/server/state/process_memory.h"

struct verifier {
    struct server *server;
    struct ev_async watcher;
    struct snapshot_thread *scribe; /* NULL: nothing is computed */
    uint64_t began_us;
};

static void end(struct verifier *verifier, const struct snapshot_thread_report *report) {
    struct server *server = verifier->server;
    snapshot_thread_destroy(verifier->scribe);
    verifier->scribe = NULL;
    if (report->error == ERROR_NONE)
        log_line(&server->log, LOG_LEVEL_NOTICE,
                 "Verifying: the state digest is %016llx (after %llu ms)",
                 (unsigned long long)report->digest,
                 (unsigned long long)(clock_us() - verifier->began_us) / 1000);
    else
        log_line(&server->log, LOG_LEVEL_WARNING, "Verifying: the digest was not computed: %s",
                 error_text(report->error));
    replica_verify_done(server->replica, report->error, report->digest, server_moment(server));
}

static void begin(struct verifier *verifier) {
    struct server *server = verifier->server;
    replica_verify_begin(server->replica);
    verifier->began_us = clock_us();
    if (!saver_yields(server->saver)) {
        end(verifier, &(struct snapshot_thread_report){.error = ERROR_AGAIN});
        return;
    }
    struct snapshot_thread_options options = {
        .memory_max = server_transient_limits(server).snapshot_bytes,
        .memory_files_max = server_memory_for_files(server),
        .loop = server->loop,
        .watcher = &verifier->watcher,
    };
    verifier->scribe = snapshot_thread_start(
        replica_read_state(server->replica, &(struct snapshot_options){0}), &options);
    server_limit_snapshot(server);
    if (verifier->scribe == NULL)
        end(verifier, &(struct snapshot_thread_report){.error = ERROR_IO});
}

void verifier_tend(struct verifier *verifier) {
    struct snapshot_thread_report report;
    if (verifier->scribe != NULL && snapshot_thread_tend(verifier->scribe, &report))
        end(verifier, &report);
    if (replica_verify_is_due(verifier->server->replica)) begin(verifier);
}

bool verifier_is_behind(const struct verifier *verifier) {
    return verifier->scribe != NULL &&
           snapshot_thread_is_behind(verifier->scribe,
                                     server_snapshot_lacks_memory(verifier->server));
}

uint64_t verifier_ring_bytes(const struct verifier *verifier) {
    return verifier->scribe == NULL ? 0 : snapshot_thread_progress(verifier->scribe).ring_bytes;
}

/* That there is a turn is all that is wanted of it. */
static void on_scribe(struct ev_loop *loop, struct ev_async *watcher, int events) {
    (void)loop;
    (void)watcher;
    (void)events;
}

struct verifier *verifier_create(struct server *server) {
    struct verifier *verifier = memory_allocate_zeroed(sizeof(*verifier));
    verifier->server = server;
    ev_async_init(&verifier->watcher, on_scribe);
    ev_async_start(server->loop, &verifier->watcher);
    return verifier;
}

void verifier_destroy(struct verifier *verifier) {
    if (verifier == NULL) return;
    snapshot_thread_destroy(verifier->scribe);
    thread_join_released();
    ev_async_stop(verifier->server->loop, &verifier->watcher);
    memory_release(verifier);
}
