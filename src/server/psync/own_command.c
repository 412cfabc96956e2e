/* own_command.c: see own_command.h. */
#include "src/server/psync/own_command.h"

#include <stdio.h>

static void note_reply(void *context, struct bytes reply) {
    struct own_command *command = context;
    bool has_failed = reply.data[0] == '-';
    int size = has_failed ? (int)reply.size - 1 : 0;
    (void)snprintf(command->error, sizeof(command->error), "%.*s", size, reply.data + 1);
    command->status = has_failed ? OWN_COMMAND_FAILED : OWN_COMMAND_SUCCEEDED;
    command->submission = NULL;
}

void own_command_send(struct server *server, struct own_command *command, const char *format, ...) {
    CHECK(!command->is_open);
    struct buffer text = {0};
    va_list arguments;
    va_start(arguments, format);
    buffer_append_format_list(&text, format, arguments);
    va_end(arguments);
    buffer_append_bytes(&text, BYTES("\r\n"));
    command->is_open = true;
    command->status = OWN_COMMAND_RUNNING;
    command->submission = server_submit_request(server, buffer_bytes(&text), note_reply, command);
    buffer_clear(&text);
}

enum own_command_status own_command_poll(struct own_command *command) {
    CHECK(command->is_open);
    command->is_open = command->status == OWN_COMMAND_RUNNING;
    return command->status;
}

void own_command_cancel(struct own_command *command) {
    submission_cancel(command->submission);
    command->submission = NULL;
    command->is_open = false;
}
