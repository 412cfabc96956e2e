/* file_command.h: the file system calls of an operator's command, such as CONFIG REWRITE, run on a
 * thread (file_job.h). Only the command's client waits, so its row must have `waits`.
 *
 * One such job runs at a time, because two may replace the same file. A transaction or script
 * cannot be suspended, so there the event loop makes the calls itself. */
#pragma once

#include "src/server/net/credentials.h"
#include "src/server/state/server_state.h"
#include "storages/command/command.h"

/* The arguments and results of the calls. Each command uses the fields that it needs. */
struct file_work {
    struct config config; /* a copy */
    struct buffer path;   /* with its zero byte */
    struct buffer text, error;
    struct credentials_contexts contexts;
    bool has_succeeded; /* what `run` has returned */
    int error_number;   /* errno after `run` */
};

struct file_steps {
    void (*prepare)(struct file_work *work, const void *context); /* on the event loop */
    bool (*run)(struct file_work *work);                          /* on the thread */
};

/* Returns the finished work, which the caller destroys, or NULL and sets call->later. Work that has
 * begun is completed even if the client disconnects. */
struct file_work *file_command_run(struct command_call *call, struct file_steps steps,
                                   const void *context);
void file_work_destroy(struct file_work *work); /* NULL is allowed. */

/* The client is gone. */
void file_commands_forget(struct server *server, const struct session *client);
/* After all clients are gone: waits for the job that still runs. */
void file_commands_finish(struct server *server);
