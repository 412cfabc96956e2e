/* own_command.c: see own_command.h. */
#include "src/server/psync/own_command.h"

#include <stdio.h>

#define SESSION_NAME "psync"

void own_command_send(struct server *server, struct own_command *command, const char *format, ...) {
    CHECK(command->session == NULL);
    struct buffer text = {0};
    va_list arguments;
    va_start(arguments, format);
    buffer_append_format_list(&text, format, arguments);
    va_end(arguments);
    buffer_append_bytes(&text, BYTES("\r\n"));
    command->session = server_open_session(server);
    buffer_append_bytes(&command->session->name, BYTES(SESSION_NAME));
    server_ask(server, command->session, buffer_bytes(&text));
    buffer_clear(&text);
}

enum own_command_status own_command_poll(struct server *server, struct own_command *command) {
    struct bytes reply = buffer_bytes(&command->session->output);
    if (reply.size == 0 && command->session->ending == SESSION_STAYS) return OWN_COMMAND_RUNNING;
    if (reply.size < strlen("-\r\n")) reply = BYTES("-ERR the command was interrupted\r\n");
    bool has_failed = reply.data[0] == '-';
    int size = has_failed ? (int)(reply.size - strlen("-\r\n")) : 0;
    (void)snprintf(command->error, sizeof(command->error), "%.*s", size, reply.data + 1);
    own_command_cancel(server, command);
    return has_failed ? OWN_COMMAND_FAILED : OWN_COMMAND_SUCCEEDED;
}

void own_command_cancel(struct server *server, struct own_command *command) {
    if (command->session != NULL) replica_client_close(server->replica, command->session);
    command->session = NULL;
}

bool own_command_has_session(const struct session *session) {
    return session->owner == NULL && bytes_equal(buffer_bytes(&session->name), BYTES(SESSION_NAME));
}
