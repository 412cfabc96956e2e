/* secret_reload.c: see secret_reload.h. */
#include "src/server/control/secret_reload.h"

#include <sys/stat.h>

#include "base/memory.h"
#include "src/server/config/secret_files.h"
#include "src/server/os/file_job.h"

struct secret_reload {
    struct server *server;
    struct ev_timer timer;
    struct buffer previous; /* the last result: a secret or an error */
    bool has_warned;

    struct file_job job;
    struct config config; /* the job's copy */
    struct buffer error;
};

static void read_file(void *context) {
    struct secret_reload *reload = context;
    if (!secret_file_read(&reload->config, CONFIG_RAFT_SECRET_ROW, &reload->error))
        CHECK(reload->error.size > 0);
}

static void use_secret(struct server *server, const struct config *config) {
    if (config_is_equal(&server->config, config, CONFIG_RAFT_SECRET_ROW)) return;
    config_copy_value(&server->config, config, CONFIG_RAFT_SECRET_ROW);
    log_line(&server->log, LOG_LEVEL_NOTICE,
             "New connections between nodes use the reloaded secret of %s",
             CONFIG_STRING(config, RAFT_SECRET_FILE));
    secret_file_warn(config, CONFIG_RAFT_SECRET_ROW, &server->log);
}

/* A result counts when it is read twice, because the file may be half written. */
static void take_result(void *context) {
    struct secret_reload *reload = context;
    bool has_failed = reload->error.size > 0;
    struct bytes result =
        has_failed ? buffer_bytes(&reload->error) : CONFIG_BYTES(&reload->config, RAFT_SECRET);
    bool is_stable = bytes_equal(result, buffer_bytes(&reload->previous));
    if (is_stable && !has_failed) use_secret(reload->server, &reload->config);
    if (is_stable && has_failed && !reload->has_warned)
        log_line(&reload->server->log, LOG_LEVEL_WARNING, "Keeping the previous raft-secret: %.*s",
                 (int)result.size, result.data);
    reload->has_warned = is_stable && has_failed;
    reload->previous.size = 0;
    buffer_append_bytes(&reload->previous, result);
    reload->error.size = 0;
}

static void on_timer(struct ev_loop *loop, struct ev_timer *timer, int events) {
    (void)events;
    struct secret_reload *reload = timer->data;
    if (!reload->job.is_running) file_job_start(&reload->job, loop);
}

struct secret_reload *secret_reload_create(struct server *server) {
    struct stat status;
    /* A pipe can be read only once. */
    if (stat(CONFIG_STRING(&server->config, RAFT_SECRET_FILE), &status) != 0 ||
        !S_ISREG(status.st_mode))
        return NULL;
    struct secret_reload *reload = memory_allocate_zeroed(sizeof(*reload));
    reload->server = server;
    reload->job = (struct file_job){
        .work = read_file, .done = take_result, .context = reload, .name = "hamok-secret"};
    config_init(&reload->config);
    config_copy(&reload->config, &server->config);
    ev_timer_init(&reload->timer, on_timer, 1, 1);
    reload->timer.data = reload;
    ev_timer_start(server->loop, &reload->timer);
    return reload;
}

static void release(void *context) {
    struct secret_reload *reload = context;
    config_clear(&reload->config);
    buffer_clear(&reload->previous);
    buffer_clear(&reload->error);
    memory_release(reload);
}

void secret_reload_destroy(struct secret_reload *reload) {
    if (reload == NULL) return;
    ev_timer_stop(reload->server->loop, &reload->timer);
    file_job_abandon(&reload->job, release);
}
