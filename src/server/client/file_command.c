/* file_command.c: see file_command.h. */
#include "src/server/client/file_command.h"

#include <errno.h>

#include "base/memory.h"
#include "src/replica/state/task.h"
#include "src/server/os/file_job.h"

struct file_command {
    struct task task;
    struct server *server;
    struct file_steps steps;
    struct file_work work;
    struct file_job job;
    bool has_started;
    bool is_released; /* while its job was running, so the job's end frees it */
};

static void destroy(struct file_command *command) {
    config_clear(&command->work.config);
    buffer_clear(&command->work.path);
    buffer_clear(&command->work.text);
    buffer_clear(&command->work.error);
    buffer_clear(&command->work.items.users);
    credentials_clear(&command->work.contexts);
    memory_release(command);
}

static void run_work(void *context) {
    struct file_command *command = context;
    command->work.has_succeeded = command->steps.run(&command->work);
    command->work.error_number = errno;
}

static void on_done(void *context) {
    struct file_command *command = context;
    command->server->file_command = NULL;
    if (command->is_released) destroy(command);
}

static void start(struct file_command *command, const struct command_call *call, bool may_wait) {
    command->has_started = true;
    if (command->steps.prepare != NULL) command->steps.prepare(&command->work, call);
    if (may_wait) {
        command->server->file_command = command;
        file_job_start(&command->job, command->server->loop);
    } else {
        run_work(command);
    }
}

static bool poll_command(struct task *task, struct command_call *call) {
    struct file_command *command = (struct file_command *)task;
    bool may_wait = !call->in_group && !call->in_script;
    if (!may_wait) file_commands_finish(command->server);
    if (!command->has_started && command->server->file_command == NULL)
        start(command, call, may_wait);
    if (!command->has_started || command->job.is_running) return false;
    command->steps.finish(&command->work, call);
    return true;
}

static void release_command(struct task *task) {
    struct file_command *command = (struct file_command *)task;
    command->is_released = true;
    if (!command->job.is_running) destroy(command);
}

void file_command_run(struct command_call *call, struct file_steps steps,
                      const struct config *config) {
    const struct session *session = call->session;
    struct file_command *command = memory_allocate(sizeof(*command));
    *command = (struct file_command){
        .task = {.poll = poll_command, .release = release_command},
        .server = session->server,
        .steps = steps,
        .job = {.work = run_work, .done = on_done, .context = command},
    };
    config_init(&command->work.config);
    if (config != NULL) config_copy(&command->work.config, config);
    task_start(call, &command->task);
}

void file_commands_finish(struct server *server) {
    if (server->file_command != NULL) file_job_finish(&server->file_command->job);
}
