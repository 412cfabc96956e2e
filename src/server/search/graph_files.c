/* graph_files.c: see graph_files.h.
 *
 * The event loop encodes and decodes in slices. It takes turns with a job that moves one piece of
 * the file, so the two never use the data at the same time. */
#include "src/server/search/graph_files.h"

#include <errno.h>

#include "base/hash.h"
#include "base/memory.h"
#include "base/printable.h"
#include "src/replica/search/search.h"
#include "src/server/disk/own_files.h"
#include "src/server/os/clock.h"
#include "src/server/os/file_access.h"
#include "src/server/os/file_job.h"
#include "src/server/search/graph_io.h"
#include "storages/search/index/graphs.h"

enum {
    STEP_UNITS = 100 * GUARD_UNITS_PER_US,
    SAVE_SLICE_US = 500,
    RESTORE_SLICE_US = 2000,
    WRITE_PIECE = 512 << 10,
    LOOK_INTERVAL_US = 1000 * 1000,
    REST_FACTOR = 20, /* after a save, of the time that it took */
    RETRY_US = 60 * 1000 * 1000,
    NAME_SHOWN_BYTES = 128,
};

struct graph_files {
    struct server *server;
    struct file_job job;
    void (*call)(struct graph_io *io); /* of the job */
    struct graph_io io;

    struct graph_transfer *transfer; /* or NULL */
    size_t used;                     /* the bytes of io.data that a restore has taken */
    uint64_t began_us, next_look_us, next_save_us;
    bool has_cleaned;
    enum { ERASE_NOTHING, ERASE_WANTED, ERASE_RUNNING } erase;
    uint64_t kept_hash; /* of the list of files that the last cleaning kept */
};

static void work(void *context) {
    struct graph_files *files = context;
    files->call(&files->io);
}

/* The end of this iteration continues. */
static void on_done(void *context) {
    (void)context;
}

static void start_job(struct graph_files *files, void (*call)(struct graph_io *)) {
    files->call = call;
    file_job_start(&files->job, files->server->loop);
}

struct graph_files *graph_files_create(struct server *server) {
    struct graph_files *files = memory_allocate(sizeof(*files));
    *files = (struct graph_files){.server = server,
                                  .job = {.work = work, .done = on_done, .context = files},
                                  .io = {.disk = server->disk}};
    server->indexes.awaits_graphs = !config_is_memory_only(&server->config);
    return files;
}

void graph_files_destroy(struct graph_files *files) {
    if (files == NULL) return;
    file_job_finish(&files->job);
    if (files->transfer != NULL) graph_transfer_end(files->transfer, false);
    graph_io_close(&files->io);
    buffer_clear(&files->io.data);
    memory_release(files);
}

/* --- one transfer ----------------------------------------------------------------------------- */

static void log_end(const struct graph_files *files, enum graph_file_status status) {
    const struct graph_transfer *transfer = files->transfer;
    const struct log *log = &files->server->log;
    struct buffer text = {0};
    if (transfer->schema != NULL) {
        buffer_append_bytes(&text, BYTES("the search index '"));
        printable_append(&text, bytes_slice(transfer->schema->name, 0, NAME_SHOWN_BYTES));
        buffer_append_byte(&text, '\'');
    } else {
        buffer_append_format(&text, "a vector set (file %016llx)",
                             (unsigned long long)transfer->file);
    }
    buffer_append_byte(&text, '\0');
    const char *name = text.data;
    int error = errno = files->io.error;
    struct file_error reason = node_file_error(GRAPHS_DIRECTORY, NULL);
    unsigned long long vectors = transfer->linked_vectors;
    unsigned long long took_ms = (clock_us() - files->began_us) / 1000;
    if (status == GRAPH_FILE_DONE && transfer->is_saving)
        log_line(log, LOG_LEVEL_VERBOSE, "Saved a vector graph of %s: %llu vectors in %llu ms",
                 name, vectors, took_ms);
    else if (status == GRAPH_FILE_DONE)
        log_line(log, LOG_LEVEL_NOTICE, "Restored a vector graph of %s: %llu vectors in %llu ms",
                 name, vectors, took_ms);
    else if (transfer->is_saving && error != 0)
        log_line(log, LOG_LEVEL_WARNING,
                 "Can't save a vector graph of %s: %s; a restart would have to "
                 "link its vectors again",
                 name, reason.text);
    else if (!transfer->is_saving && error != ENOENT)
        log_line(log, LOG_LEVEL_NOTICE,
                 "Not using the saved vector graph of %s: %s; its vectors are "
                 "linked again",
                 name,
                 error != 0                      ? reason.text
                 : status == GRAPH_FILE_OUTDATED ? "it is outdated"
                                                 : "it is corrupt");
    buffer_clear(&text);
}

static void end_transfer(struct graph_files *files, enum graph_file_status status) {
    log_end(files, status);
    uint64_t now_us = clock_us();
    if (files->transfer->is_saving)
        files->next_save_us =
            now_us + (files->io.error != 0 ? RETRY_US : REST_FACTOR * (now_us - files->began_us));
    graph_transfer_end(files->transfer, status == GRAPH_FILE_DONE);
    files->transfer = NULL;
    files->next_look_us = 0;
    buffer_clear(&files->io.data);
    start_job(files, graph_io_close);
}

static void continue_saving(struct graph_files *files) {
    struct graph_io *io = &files->io;
    if (io->is_last || io->error != 0) {
        end_transfer(files, io->error == 0 ? GRAPH_FILE_DONE : GRAPH_FILE_CORRUPT);
        return;
    }
    enum graph_file_status status;
    uint64_t until_us = clock_us() + SAVE_SLICE_US;
    do
        status = graph_transfer_step(files->transfer, STEP_UNITS, NULL, &io->data);
    while (status == GRAPH_FILE_CONTINUES && io->data.size < WRITE_PIECE && clock_us() < until_us);
    io->is_last = status == GRAPH_FILE_DONE;
    if (status == GRAPH_FILE_OUTDATED)
        end_transfer(files, status);
    else if (io->is_last || io->data.size >= WRITE_PIECE)
        start_job(files, graph_io_write);
}

static void continue_restoring(struct graph_files *files) {
    struct graph_io *io = &files->io;
    struct bytes input = bytes_slice(buffer_bytes(&io->data), files->used, SIZE_MAX);
    enum graph_file_status status;
    uint64_t until_us = clock_us() + RESTORE_SLICE_US;
    do
        status = graph_transfer_step(files->transfer, STEP_UNITS, &input, NULL);
    while (status == GRAPH_FILE_CONTINUES && clock_us() < until_us);
    files->used = io->data.size - input.size;
    if (status == GRAPH_FILE_NEEDS_INPUT && !io->is_last && io->error == 0) {
        buffer_consume(&io->data, files->used);
        files->used = 0;
        start_job(files, graph_io_read);
    } else if (status != GRAPH_FILE_CONTINUES) {
        end_transfer(files, status);
    }
}

/* --- choosing the next work ------------------------------------------------------------------- */

static bool begin_transfer(struct graph_files *files, struct graph_transfer *transfer) {
    if (transfer == NULL) return false;
    files->transfer = transfer;
    files->used = 0;
    files->began_us = clock_us();
    buffer_clear(&files->io.data);
    files->io = (struct graph_io){
        .disk = files->io.disk, .file = transfer->file, .expected_size = transfer->size_estimate};
    return true;
}

/* Returns false if the directory has no file that is of no use. */
static bool begin_cleaning(struct graph_files *files, struct storages *storages, bool keeps_any) {
    struct buffer *kept = &files->io.data;
    kept->size = 0;
    if (keeps_any)
        graphs_list_files(storages, kept);
    else
        graphs_forget_files(storages);
    uint64_t hash = hash_bytes(buffer_bytes(kept), 0);
    if (files->has_cleaned && hash == files->kept_hash) return false;
    files->has_cleaned = true;
    files->kept_hash = hash;
    start_job(files, graph_io_clean);
    return true;
}

/* The files may use only the disk space that the log and the snapshots can spare. */
static void look(struct graph_files *files) {
    struct server *server = files->server;
    struct storages *storages = replica_storages(server->replica);
    if (begin_transfer(files, graphs_begin_restore(storages))) return;
    server->indexes.awaits_graphs = false;
    uint64_t spare_bytes = replica_search_spare_disk(server->replica);
    if (begin_cleaning(files, storages, spare_bytes > 0)) return;
    if (server->turn_began_us >= files->next_save_us)
        (void)begin_transfer(files, graphs_begin_save(storages, spare_bytes));
}

void graph_files_erase(struct graph_files *files) {
    files->erase = ERASE_WANTED;
}

bool graph_files_are_erasing(const struct graph_files *files) {
    return files->erase != ERASE_NOTHING;
}

static void erase(struct graph_files *files) {
    if (files->transfer != NULL) {
        end_transfer(files, GRAPH_FILE_OUTDATED);
        return;
    }
    files->erase = ERASE_RUNNING;
    files->has_cleaned = false;
    (void)begin_cleaning(files, replica_storages(files->server->replica), false);
}

bool graph_files_tend(struct graph_files *files) {
    struct server *server = files->server;
    if (config_is_memory_only(&server->config)) return false;
    /* An index that is built from a snapshot may lack the vectors that are still in the log. */
    bool has_data = server->indexes.were_current && replica_search_has_keys(server->replica);
    server->indexes.awaits_graphs |= !server->indexes.were_current;
    if (files->job.is_running || server->stopping) return false;
    if (files->erase == ERASE_RUNNING) files->erase = ERASE_NOTHING;
    if (files->erase == ERASE_WANTED && !replica_is_erasing(server->replica)) {
        erase(files);
        return false;
    }
    if (files->transfer == NULL && has_data &&
        (server->indexes.awaits_graphs || server->turn_began_us >= files->next_look_us)) {
        files->next_look_us = server->turn_began_us + LOOK_INTERVAL_US;
        look(files);
    }
    if (files->transfer == NULL) return false;
    if (!has_data)
        end_transfer(files, GRAPH_FILE_OUTDATED);
    else if (files->transfer->is_saving)
        continue_saving(files);
    else
        continue_restoring(files);
    return !files->job.is_running;
}
