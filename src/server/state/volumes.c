/* volumes.c: see volumes.h. */
#include "src/server/state/volumes.h"

#include <limits.h>
#include <stdio.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/memory.h"
#include "src/server/os/file_access.h"
#include "src/server/os/file_job.h"

struct volumes {
    struct ev_loop *loop;
    struct ev_timer timer;
    struct volume_facts facts;

    struct file_job job;
    char config_path[PATH_MAX]; /* absolute; empty: there is no file */
    bool has_data;              /* false with raft-log no: then it measures only once */
    struct volume_facts measured;
};

static void measure(void *context) {
    struct volumes *volumes = context;
    struct statvfs volume;
    if (volumes->has_data && statvfs(".", &volume) == 0)
        volumes->measured.data =
            (struct volume_space){.free_bytes = (uint64_t)volume.f_bavail * volume.f_frsize,
                                  .size_bytes = (uint64_t)volume.f_blocks * volume.f_frsize};
    volumes->measured.is_config_writable =
        volumes->config_path[0] == '/' && file_can_replace(volumes->config_path);
}

/* Without a thread, the previous measurement stays. */
static void skip_measurement(void *context) {
    (void)context;
}

static void take_measurement(void *context) {
    struct volumes *volumes = context;
    volumes->facts = volumes->measured;
}

static void on_timer(struct ev_loop *loop, struct ev_timer *timer, int events) {
    (void)events;
    struct volumes *volumes = timer->data;
    if (!volumes->job.is_running) file_job_start(&volumes->job, loop);
}

struct volumes *volumes_create(const struct server *server) {
    struct volumes *volumes = memory_allocate_zeroed(sizeof(*volumes));
    volumes->loop = server->loop;
    volumes->has_data = !config_is_memory_only(&server->config);
    if (server->config_path.size > 0)
        snprintf(volumes->config_path, sizeof(volumes->config_path), "%s",
                 server->config_path.data);
    volumes->job = (struct file_job){.work = measure,
                                     .done = take_measurement,
                                     .fail = skip_measurement,
                                     .context = volumes,
                                     .name = "hamok-volumes",
                                     .has_small_stack = true};
    measure(volumes);
    take_measurement(volumes);
    ev_timer_init(&volumes->timer, on_timer, 1, 1);
    volumes->timer.data = volumes;
    if (volumes->has_data) ev_timer_start(server->loop, &volumes->timer);
    return volumes;
}

void volumes_destroy(struct volumes *volumes) {
    if (volumes == NULL) return;
    ev_timer_stop(volumes->loop, &volumes->timer);
    file_job_abandon(&volumes->job, memory_release);
}

struct volume_facts volumes_facts(const struct volumes *volumes) {
    return volumes->facts;
}
