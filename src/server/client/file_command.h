/* file_command.h: the file system calls of an operator's command, such as CONFIG REWRITE, run on a
 * thread (file_job.h). Only the command's client waits, so its row must have `waits`.
 *
 * One such job runs at a time, because two may replace the same file. A transaction or script
 * cannot be suspended, so there the event loop makes the calls itself. */
#pragma once

#include "src/server/net/credentials.h"
#include "src/server/state/server_state.h"
#include "storages/core/command/command.h"

/* The arguments and results of the calls. Each command uses the fields that it needs. */
struct file_work {
    struct config config; /* a copy */
    struct buffer path;   /* with its zero byte */
    struct buffer text, error;
    struct config_items items;
    struct credentials_contexts contexts;
    bool has_succeeded; /* what `run` has returned */
    int error_number;   /* errno after `run` */
};

struct file_steps {
    /* On the event loop, when no other job runs any more; or NULL. */
    void (*prepare)(struct file_work *work, const struct command_call *call);
    bool (*run)(struct file_work *work); /* on the thread */
    /* On the event loop: replies, or continues the command. The work is lent. */
    void (*finish)(struct file_work *work, struct command_call *call);
};

/* Makes the call wait for the steps. `config`, unless it is NULL, is copied into the work. Work
 * that has begun is completed even if the client disconnects. */
void file_command_run(struct command_call *call, struct file_steps steps,
                      const struct config *config);

/* Waits for the job that is running, if there is one. */
void file_commands_finish(struct server *server);
