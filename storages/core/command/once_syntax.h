/* once_syntax.h: the arguments of ONCE token [EX seconds] command [argument ...].
 *
 * src/lua/once.c runs it. The checks of keys, slots and permissions find its command here. The
 * functions are in command.c, because resolving ONCE and listing its keys need the registry. */
#pragma once

#include "resp/reply.h"

struct command;
struct command_registry;

enum { COMMAND_ID_ONCE = 868 };

/* The command inside a ONCE. Its arguments are lent from those of ONCE. */
struct once_inner {
    const struct command *command;
    const struct bytes *args; /* its name first */
    uint32_t count;
    uint32_t at; /* the position of its name in ONCE */
};

/* The position of the command's name, given the argument after the token. */
static inline uint32_t once_name_position(struct bytes after_token) {
    return bytes_equal_ignoring_case(after_token, BYTES("ex")) ? 4 : 2;
}

/* `once` is the row from a registry. False if the arguments name no command or have a wrong arity.
 */
bool once_unwrap(const struct command *once, const struct bytes *args, uint32_t count,
                 struct once_inner *inner);
/* The command that this argument belongs to: for ONCE after its token, the one inside. */
const struct command *command_of_argument(const struct command *command, const struct bytes *args,
                                          uint32_t count, uint32_t at);
/* Makes all checks that depend only on the arguments. False after an error reply. */
bool once_parse(const struct command_registry *names, const struct bytes *args, uint32_t count,
                struct once_inner *inner, struct reply *reply);
/* Replaces a name from rename-command with the original, which all nodes know. It writes to `args`,
 * so call it only once for each parsed request. */
void once_restore_name(const struct command_registry *names, const struct bytes *args,
                       uint32_t count);

/* Whether XREAD or XREADGROUP has the option BLOCK. False for other commands. */
bool command_has_block_option(const struct command *command, const struct bytes *args,
                              uint32_t count);
