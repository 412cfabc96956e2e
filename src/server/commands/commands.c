/* commands.c: helpers that several command families share; see commands.h. */
#include "src/server/commands/commands.h"

#include <ctype.h>

bool commands_is_plain_name(struct bytes name) {
    for (size_t i = 0; i < name.size; i++)
        if (name.data[i] < '!' || name.data[i] > '~') return false;
    return true;
}

void commands_reply_help(struct command_call *call, const char *const *lines, uint32_t count) {
    struct buffer head = {0};
    struct bytes name = command_called(call->registry, call->command);
    for (size_t i = 0; i < name.size; i++)
        buffer_append_byte(&head, (char)toupper((unsigned char)name.data[i]));
    buffer_append_format(&head, " <subcommand> [<arg> [value] [opt] ...]. Subcommands are:");
    buffer_append_byte(&head, '\0');
    reply_array(call->reply, count + 3);
    reply_simple(call->reply, head.data);
    buffer_clear(&head);
    for (uint32_t i = 0; i < count; i++)
        reply_simple(call->reply, lines[i]);
    reply_simple(call->reply, "HELP");
    reply_simple(call->reply, "    List these subcommands.");
}

bool commands_may_run(const struct command_call *call, const char *name, const char *subcommand,
                      const char *argument) {
    const struct bytes args[] = {bytes_of_text(name), bytes_of_text(subcommand),
                                 bytes_of_text(argument == NULL ? "" : argument)};
    uint32_t count = argument == NULL ? 2 : 3;
    struct acl_request request = {
        .command = command_lookup(call->registry, args, count), .args = args, .count = count};
    return storages_judge(call->storages, call->registry, call_session(call)->user, &request,
                          NULL) == VERDICT_ALLOWED;
}
