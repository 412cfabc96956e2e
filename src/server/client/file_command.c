/* file_command.c: see file_command.h. */
#include "src/server/client/file_command.h"

#include <errno.h>

#include "base/memory.h"
#include "src/server/os/file_job.h"

/* In the server's list from its start until its client takes the result. Only the first one of the
 * list can be running. */
struct file_command {
    struct file_command *next;
    struct server *server;
    const struct session *client; /* NULL: gone */
    bool (*run)(struct file_work *work);
    struct file_work *work;
    struct file_job job;
};

static struct file_work *prepare(struct file_steps steps, const void *context) {
    struct file_work *work = memory_allocate_zeroed(sizeof(*work));
    config_init(&work->config);
    steps.prepare(work, context);
    return work;
}

void file_work_destroy(struct file_work *work) {
    if (work == NULL) return;
    config_clear(&work->config);
    buffer_clear(&work->path);
    buffer_clear(&work->text);
    buffer_clear(&work->error);
    credentials_clear(&work->contexts);
    memory_release(work);
}

static void run_work(void *context) {
    struct file_command *command = context;
    command->work->has_succeeded = command->run(command->work);
    command->work->error_number = errno;
}

static struct file_command **find(struct server *server, const struct session *client) {
    struct file_command **link = &server->file_commands;
    while (*link != NULL && (*link)->client != client)
        link = &(*link)->next;
    return link;
}

static struct file_work *take(struct file_command **link) {
    struct file_command *command = *link;
    struct file_work *work = command->work;
    *link = command->next;
    memory_release(command);
    return work;
}

static void on_done(void *context) {
    struct file_command *command = context;
    if (command->client == NULL) file_work_destroy(take(&command->server->file_commands));
}

static void start(struct session *client, struct file_steps steps, const void *context) {
    struct server *server = client->server;
    struct file_command *command = memory_allocate(sizeof(*command));
    *command = (struct file_command){
        .next = server->file_commands,
        .server = server,
        .client = client,
        .run = steps.run,
        .work = prepare(steps, context),
        .job = {.work = run_work, .done = on_done, .context = command},
    };
    server->file_commands = command;
    file_job_start(&command->job, server->loop);
}

struct file_work *file_command_run(struct command_call *call, struct file_steps steps,
                                   const void *context) {
    struct session *session = call->session;
    struct server *server = session->server;
    if (call->in_group || call->in_script) {
        file_commands_finish(server);
        struct file_command command = {.run = steps.run, .work = prepare(steps, context)};
        run_work(&command);
        return command.work;
    }
    /* An earlier command may have ended with an error before it took its result. */
    if (session->wait_number == 0) file_commands_forget(server, session);
    struct file_command **own = find(server, session);
    if (*own != NULL && !(*own)->job.is_running) return take(own);
    if (server->file_commands == NULL || !server->file_commands->job.is_running) {
        start(session, steps, context);
        session->wait_number = 1;
    }
    call->later = true;
    return NULL;
}

void file_commands_forget(struct server *server, const struct session *client) {
    struct file_command **link = find(server, client);
    if (*link == NULL) return;
    if ((*link)->job.is_running)
        (*link)->client = NULL;
    else
        file_work_destroy(take(link));
}

void file_commands_finish(struct server *server) {
    if (server->file_commands != NULL) file_job_finish(&server->file_commands->job);
}
