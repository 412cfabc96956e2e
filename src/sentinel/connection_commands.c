/* connection_commands.c: the commands of the Sentinel ports that do not depend on the cluster. */
#include "base/glob.h"
#include "base/number.h"
#include "src/sentinel/session_internal.h"

void sentinel_run_ping(struct sentinel_call *call) {
    if (call->count > 2) {
        reply_error(call->reply, "ERR wrong number of arguments for 'ping' command");
    } else if (call->session->subscription_count > 0 && !call->session->uses_resp3) {
        reply_array(call->reply, 2);
        reply_bulk_text(call->reply, "pong");
        reply_bulk(call->reply, call->count == 2 ? call->args[1] : BYTES(""));
    } else if (call->count == 2) {
        reply_bulk(call->reply, call->args[1]);
    } else {
        reply_simple(call->reply, "PONG");
    }
}

void sentinel_run_quit(struct sentinel_call *call) {
    reply_ok(call->reply);
    call->session->is_ending = true;
}

/* --- CLIENT ---------------------------------------------------------------------------------- */

/* False after an error reply, which begins with `subject`. */
static bool check_label(struct sentinel_call *call, struct bytes text, const char *subject) {
    for (size_t i = 0; i < text.size; i++) {
        if (text.data[i] > ' ' && text.data[i] <= '~') continue;
        reply_error_format(
            call->reply, "ERR %s cannot contain spaces, newlines or special characters.", subject);
        return false;
    }
    return true;
}

/* A long label is truncated: refusing it would fail the client's handshake. */
static void set_label(struct buffer *label, struct bytes text) {
    label->size = 0;
    buffer_append_bytes(label, bytes_slice(text, 0, SENTINEL_NAME_MAX));
}

void sentinel_run_client_getname(struct sentinel_call *call) {
    if (call->session->name.size == 0)
        reply_null(call->reply);
    else
        reply_bulk(call->reply, buffer_bytes(&call->session->name));
}

void sentinel_run_client_setname(struct sentinel_call *call) {
    if (!check_label(call, call->args[2], "Client names")) return;
    set_label(&call->session->name, call->args[2]);
    reply_ok(call->reply);
}

void sentinel_run_client_setinfo(struct sentinel_call *call) {
    bool is_name = sentinel_is_option(call, 2, "lib-name");
    if (!is_name && !sentinel_is_option(call, 2, "lib-ver")) {
        reply_error_format(call->reply, "ERR Unrecognized option '%.*s'",
                           sentinel_shown_size(call->args[2]), call->args[2].data);
        return;
    }
    if (!check_label(call, call->args[3], is_name ? "lib-name" : "lib-ver")) return;
    struct sentinel_session *session = call->session;
    set_label(is_name ? &session->library_name : &session->library_version, call->args[3]);
    reply_ok(call->reply);
}

void sentinel_run_client_id(struct sentinel_call *call) {
    reply_integer(call->reply, (int64_t)call->session->id);
}

/* maxmemory-clients never evicts a connection of this port, so there is nothing to remember. */
void sentinel_run_client_no_evict(struct sentinel_call *call) {
    if (sentinel_is_option(call, 2, "on") || sentinel_is_option(call, 2, "off"))
        reply_ok(call->reply);
    else
        reply_error(call->reply, "ERR syntax error");
}

void sentinel_run_client_reply(struct sentinel_call *call) {
    struct sentinel_session *session = call->session;
    if (sentinel_is_option(call, 2, "on")) {
        session->reply_mode = SENTINEL_REPLY_ON;
        call->reply->out = &session->output;
        reply_ok(call->reply);
    } else if (sentinel_is_option(call, 2, "off")) {
        session->reply_mode = SENTINEL_REPLY_OFF;
    } else if (!sentinel_is_option(call, 2, "skip")) {
        reply_error(call->reply, "ERR syntax error");
    } else if (session->reply_mode != SENTINEL_REPLY_OFF) {
        session->reply_mode = SENTINEL_REPLY_SKIP;
    }
}

/* --- AUTH and HELLO -------------------------------------------------------------------------- */

/* False after an error reply. */
static bool authenticate(struct sentinel_call *call,
                         const struct sentinel_credentials *credentials) {
    const char *error = call->service->authenticate(call->session, credentials);
    if (error != NULL) {
        reply_error(call->reply, error);
        return false;
    }
    call->session->is_authenticated = true;
    set_label(&call->session->user, credentials->user);
    return true;
}

void sentinel_run_auth(struct sentinel_call *call) {
    if (call->count > 3) {
        reply_error(call->reply, "ERR syntax error");
        return;
    }
    struct sentinel_credentials credentials = {
        .has_user = call->count == 3,
        .user = call->count == 3 ? call->args[1] : BYTES("default"),
        .password = call->args[call->count - 1],
    };
    if (authenticate(call, &credentials)) reply_ok(call->reply);
}

struct hello {
    int64_t protocol;
    struct sentinel_credentials credentials; /* if has_user */
    const struct bytes *name;
};

/* False after an error reply. */
static bool parse_hello(struct sentinel_call *call, struct hello *hello) {
    if (call->count > 1 && !number_parse_i64(call->args[1], &hello->protocol)) {
        reply_error(call->reply, "ERR Protocol version is not an integer or out of range");
        return false;
    }
    if (hello->protocol != 2 && hello->protocol != 3) {
        reply_error(call->reply, "NOPROTO unsupported protocol version");
        return false;
    }
    for (uint32_t i = 2; i < call->count; i++) {
        if (sentinel_is_option(call, i, "auth") && i + 2 < call->count) {
            hello->credentials = (struct sentinel_credentials){
                .has_user = true, .user = call->args[i + 1], .password = call->args[i + 2]};
            i += 2;
        } else if (sentinel_is_option(call, i, "setname") && i + 1 < call->count) {
            hello->name = &call->args[++i];
            if (!check_label(call, *hello->name, "Client names")) return false;
        } else {
            reply_error_format(call->reply, "ERR Syntax error in HELLO option '%.*s'",
                               sentinel_shown_size(call->args[i]), call->args[i].data);
            return false;
        }
    }
    return true;
}

void sentinel_run_hello(struct sentinel_call *call) {
    struct sentinel_session *session = call->session;
    struct reply *reply = call->reply;
    struct hello hello = {.protocol = reply->protocol};
    if (!parse_hello(call, &hello)) return;
    if (hello.credentials.has_user && !authenticate(call, &hello.credentials)) return;
    if (!session->is_authenticated) {
        reply_error(reply, "NOAUTH HELLO must be called with the client already authenticated, "
                           "otherwise the HELLO AUTH <user> <pass> option can be used to "
                           "authenticate the client and select the RESP protocol version at the "
                           "same time");
        return;
    }
    if (hello.name != NULL) set_label(&session->name, *hello.name);
    session->uses_resp3 = hello.protocol == 3;
    reply->protocol = (uint8_t)hello.protocol;
    reply_map(reply, 6);
    reply_bulk_text(reply, "server");
    reply_bulk_text(reply, "redis");
    reply_bulk_text(reply, "version");
    reply_bulk_text(reply, call->service->redis_version);
    reply_bulk_text(reply, "proto");
    reply_integer(reply, hello.protocol);
    reply_bulk_text(reply, "id");
    reply_integer(reply, (int64_t)session->id);
    reply_bulk_text(reply, "mode");
    reply_bulk_text(reply, "sentinel");
    reply_bulk_text(reply, "modules");
    reply_array(reply, 0);
}

/* --- COMMAND and HELP ------------------------------------------------------------------------ */

/* The commands that the arguments name, each once, or else all top-level ones. An unknown name
 * gives NULL. `found` has room for SENTINEL_ARGUMENTS_MAX. */
static uint32_t select_commands(const struct sentinel_call *call,
                                const struct sentinel_command **found) {
    uint32_t count = 0;
    for (uint32_t i = 2; i < call->count; i++) {
        const struct sentinel_command *command = sentinel_find_command(call->args[i]);
        for (uint32_t earlier = 0; earlier < count; earlier++)
            if (found[earlier] == command) command = NULL; /* which limits the reply's size */
        found[count++] = command;
    }
    if (count > 0) return count;
    struct sentinel_commands all = sentinel_commands();
    for (uint32_t i = 0; i < all.count; i += 1 + sentinel_subcommand_count(&all.at[i]))
        found[count++] = &all.at[i];
    return count;
}

void sentinel_run_command_count(struct sentinel_call *call) {
    const struct sentinel_command *found[SENTINEL_ARGUMENTS_MAX];
    reply_integer(call->reply, select_commands(call, found));
}

/* No command here belongs to a module or has ACL categories. */
void sentinel_run_command_list(struct sentinel_call *call) {
    bool has_filter = call->count == 5 && sentinel_is_option(call, 2, "filterby");
    bool by_pattern = has_filter && sentinel_is_option(call, 3, "pattern");
    bool lists_none = has_filter && (sentinel_is_option(call, 3, "module") ||
                                     sentinel_is_option(call, 3, "aclcat"));
    if (call->count > 2 && !by_pattern && !lists_none) {
        reply_error(call->reply, "ERR syntax error");
        return;
    }
    struct sentinel_commands all = sentinel_commands();
    struct bytes pattern = by_pattern ? call->args[4] : BYTES("*");
    size_t mark = reply_deferred_open(call->reply);
    uint32_t count = 0;
    for (uint32_t i = 0; i < all.count && !lists_none; i++) {
        if (!glob_match(pattern, bytes_of_text(all.at[i].name), true)) continue;
        reply_bulk_text(call->reply, all.at[i].name);
        count++;
    }
    reply_deferred_array(call->reply, mark, count);
}

void sentinel_run_command_getkeys(struct sentinel_call *call) {
    reply_error(call->reply, sentinel_find_command(call->args[2]) == NULL
                                 ? "ERR Invalid command specified"
                                 : "ERR The command has no key arguments");
}

/* All of COMMAND's row but the subcommands. No command has keys, ACL categories or tips. */
static void begin_command_row(struct reply *reply, const struct sentinel_command *command) {
    reply_array(reply, 10);
    reply_bulk_text(reply, command->name);
    reply_integer(reply, command->arity);
    bool is_open = (command->flags & SENTINEL_NO_AUTH) != 0;
    reply_set(reply, is_open);
    if (is_open) reply_simple(reply, "no_auth");
    for (int i = 0; i < 3; i++)
        reply_integer(reply, 0);
    for (int i = 0; i < 3; i++)
        reply_set(reply, 0);
}

void sentinel_run_command_info(struct sentinel_call *call) {
    const struct sentinel_command *found[SENTINEL_ARGUMENTS_MAX];
    uint32_t count = select_commands(call, found);
    reply_array(call->reply, count);
    for (uint32_t i = 0; i < count; i++) {
        if (found[i] == NULL) {
            reply_null(call->reply);
            continue;
        }
        begin_command_row(call->reply, found[i]);
        uint32_t subcommands = sentinel_subcommand_count(found[i]);
        reply_array(call->reply, subcommands);
        for (uint32_t k = 1; k <= subcommands; k++) {
            begin_command_row(call->reply, &found[i][k]);
            reply_array(call->reply, 0);
        }
    }
}

void sentinel_run_command_docs(struct sentinel_call *call) {
    const struct sentinel_command *found[SENTINEL_ARGUMENTS_MAX];
    uint32_t count = select_commands(call, found), known = 0;
    size_t mark = reply_deferred_open(call->reply);
    for (uint32_t i = 0; i < count; i++) {
        if (found[i] == NULL) continue;
        known++;
        reply_bulk_text(call->reply, found[i]->name);
        reply_map(call->reply, 2);
        reply_bulk_text(call->reply, "summary");
        reply_bulk_text(call->reply, found[i]->summary);
        reply_bulk_text(call->reply, "group");
        reply_bulk_text(call->reply, "sentinel");
    }
    reply_deferred_map(call->reply, mark, known);
}

/* As it is typed: "SENTINEL MASTER". */
static void append_upper_name(struct buffer *out, const struct sentinel_command *command) {
    for (const char *c = command->name; *c != '\0'; c++) {
        char upper = *c >= 'a' && *c <= 'z' ? (char)(*c - 'a' + 'A') : *c;
        buffer_append_byte(out, upper == '|' ? (char)' ' : upper);
    }
}

void sentinel_run_help(struct sentinel_call *call) {
    const struct sentinel_command *container = sentinel_find_command(call->args[0]);
    size_t mark = reply_deferred_open(call->reply);
    uint32_t lines = 0;
    struct buffer line = {0};
    for (uint32_t i = 1; i <= sentinel_subcommand_count(container); i++) {
        if (container[i].run == sentinel_run_refused) continue;
        line.size = 0;
        append_upper_name(&line, &container[i]);
        buffer_append_format(&line, "%s%c", container[i].usage, '\0');
        reply_simple(call->reply, line.data);
        line.size = 0;
        buffer_append_format(&line, "    %s%c", container[i].summary, '\0');
        reply_simple(call->reply, line.data);
        lines += 2;
    }
    buffer_clear(&line);
    reply_deferred_array(call->reply, mark, lines);
}

void sentinel_run_refused(struct sentinel_call *call) {
    struct buffer name = {0};
    append_upper_name(&name, call->command);
    reply_error_format(call->reply, "ERR %.*s is not supported: %s", (int)name.size, name.data,
                       call->command->summary);
    buffer_clear(&name);
}
