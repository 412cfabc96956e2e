/* state.c: a connection's state as commands, which the agent replays on the next node.
 *
 * They are ordinary commands, so they are checked as the client's own were. AGENT STATE adds what
 * no command can restore. Its flags grant nothing, because they affect only their own session. */
#include <stdio.h>

#include "src/replica/agent/agent_internal.h"
#include "src/replica/session/provisional_login.h"
#include "src/replica/session/reply_mode.h"
#include "src/replica/session/tracking.h"

enum state_flag {
    STATE_AUTHENTICATED = 1 << 0,
    STATE_WATCHES = 1 << 1,
    STATE_MULTI_FAILED = 1 << 2,
    STATE_REPLY_OFF = 1 << 3,
    STATE_REPLY_SKIP = 1 << 4,
    STATE_CACHING = 1 << 5,
    STATE_PINNED = 1 << 6,
};

enum { MEMBERS_INTERVAL_US = 1000 * 1000 };

/* --- writing commands ------------------------------------------------------------------------- */

struct writer {
    const struct command_registry *registry;
    struct reply reply;
};

/* Clients of this node may know the command by another name. */
static struct bytes name_of(const struct writer *writer, const char *name) {
    const struct command *command = command_find(writer->registry, bytes_of_text(name));
    return command == NULL ? BYTES("") : command_called(writer->registry, command);
}

static void write_command(struct writer *writer, struct bytes name, const struct bytes *args,
                          size_t count) {
    reply_array(&writer->reply, count + 1);
    reply_bulk(&writer->reply, name);
    for (size_t i = 0; i < count; i++)
        reply_bulk(&writer->reply, args[i]);
}

#define WRITE(writer, name, ...)                                                                   \
    write_command(writer, name_of(writer, name), (struct bytes[]){__VA_ARGS__},                    \
                  sizeof((struct bytes[]){__VA_ARGS__}) / sizeof(struct bytes))

struct digits {
    char text[12];
};

static struct bytes print_number(struct digits *digits, uint32_t number) {
    return bytes_of(digits->text,
                    (size_t)snprintf(digits->text, sizeof(digits->text), "%u", number));
}

/* --- the parts -------------------------------------------------------------------------------- */

void agent_note_login(struct session *session, const struct command *command, struct bytes user,
                      struct bytes password) {
    struct agent_link *link = session->agent;
    struct writer writer = {session->memory.replica->config.registry,
                            {.out = &link->login, .protocol = 2}};
    link->login.size = 0;
    link->request.replaced |= 1 << AGENT_LOGIN;
    if (command != NULL && strcmp(command->name, "hello") == 0)
        WRITE(&writer, "hello", BYTES("2"), BYTES("AUTH"), user, password);
    else if (command != NULL)
        WRITE(&writer, "auth", user, password);
}

/* Invalidations are not kept. A subscriber that has switched users has no ledger until it writes.
 */
static bool is_pinned(const struct session *session) {
    if (session->tracking != 0 && session->tracking_target != 0) return true;
    return session->subscriptions > 0 &&
           (session->ledger.id == 0 ||
            session_has_planned(session, TOPIC_CHANNEL, BYTES("__redis__:invalidate")));
}

static uint32_t flags_of(const struct session *session) {
    return (session->authenticated ? STATE_AUTHENTICATED : 0) |
           (session_watches(session) ? STATE_WATCHES : 0) |
           (session->multi_failed ? STATE_MULTI_FAILED : 0) |
           (session->reply_mode == SESSION_REPLY_OFF ? STATE_REPLY_OFF : 0) |
           (session->reply_mode == SESSION_REPLY_SKIP ? STATE_REPLY_SKIP : 0) |
           ((session->tracking & TRACKING_CHOSEN) != 0 ? STATE_CACHING : 0) |
           (is_pinned(session) ? STATE_PINNED : 0);
}

static void write_tracking(struct writer *writer, const struct replica *replica,
                           const struct session *session) {
    static const struct {
        uint8_t flag;
        const char *word;
    } options[] = {{TRACKING_ON, "TRACKING"},   {TRACKING_ON, "ON"},
                   {TRACKING_OPTIN, "OPTIN"},   {TRACKING_OPTOUT, "OPTOUT"},
                   {TRACKING_NOLOOP, "NOLOOP"}, {TRACKING_BROADCAST, "BCAST"}};
    struct buffer args = {0}, prefixes = {0};
    for (size_t i = 0; i < COUNT_OF(options); i++) {
        struct bytes word = bytes_of_text(options[i].word);
        if ((session->tracking & options[i].flag) != 0) buffer_append(&args, &word, sizeof(word));
    }
    for (uint32_t i = session_prefixes(replica, session, &prefixes); i-- > 0;) {
        const struct bytes word = BYTES("PREFIX");
        buffer_append(&args, &word, sizeof(word));
        buffer_append(&args, prefixes.data + i * sizeof(word), sizeof(word));
    }
    write_command(writer, name_of(writer, "client"), (const void *)args.data,
                  args.size / sizeof(struct bytes));
    buffer_clear(&args);
    buffer_clear(&prefixes);
}

/* A user that may not send CLIENT SETNAME can still have a name from HELLO. */
static void write_settings(struct writer *writer, const struct replica *replica,
                           const struct session *session) {
    struct digits digits;
    struct bytes name = buffer_bytes(&session->name);
    struct bytes protocol = print_number(&digits, session->protocol);
    if (name.size > 0 && name_of(writer, "hello").size == 0)
        WRITE(writer, "client", BYTES("SETNAME"), name);
    else if (name.size > 0)
        WRITE(writer, "hello", protocol, BYTES("SETNAME"), name);
    else if (session->protocol != 2)
        WRITE(writer, "hello", protocol);
    if (session->db != 0) WRITE(writer, "select", print_number(&digits, session->db));
    if (session->library_name.size > 0)
        WRITE(writer, "client", BYTES("SETINFO"), BYTES("LIB-NAME"),
              buffer_bytes(&session->library_name));
    if (session->library_version.size > 0)
        WRITE(writer, "client", BYTES("SETINFO"), BYTES("LIB-VER"),
              buffer_bytes(&session->library_version));
    if (session->memory.no_evict) WRITE(writer, "client", BYTES("NO-EVICT"), BYTES("ON"));
    if (session->no_touch) WRITE(writer, "client", BYTES("NO-TOUCH"), BYTES("ON"));
    if (session->tracking != 0) write_tracking(writer, replica, session);
    WRITE(writer, "agent", BYTES("STATE"), print_number(&digits, flags_of(session)));
}

/* Only the commands that the agent lacks, because a long transaction may take many rounds. */
static void write_transaction(struct writer *writer, const struct replica *replica,
                              const struct session *session) {
    const struct agent_link *link = session->agent;
    if (!session->in_multi) return;
    struct bytes rest = buffer_bytes(&session->multi);
    if (link->is_same_transaction)
        rest = bytes_slice(rest, link->transaction_sent, SIZE_MAX);
    else
        write_command(writer, name_of(writer, "multi"), NULL, 0);
    for (struct queued queued; multi_next(replica, session, &rest, &queued);) {
        const struct request *request = &queued.request;
        write_command(writer, command_called(writer->registry, request->command), request->args + 1,
                      request->count - 1);
        request_args_clear(&queued.args);
    }
}

/* --- noticing changes ------------------------------------------------------------------------- */

void state_note_command(struct session *session, const struct command *command) {
    bool may_change = command->id == ID_EXEC
                          ? session->multi_runs_alone || session->multi_selects
                          : command->place == COMMAND_SESSION && !session->in_multi &&
                                !is_multi_command(session, command->id);
    if (may_change || (command->flags & COMMAND_NOT_QUEUED) != 0)
        session->agent->request.replaced |= 1 << AGENT_SETTINGS;
}

void state_note_transaction(struct session *session) {
    session->agent->is_same_transaction &= session->in_multi;
}

static void note_sent(struct session *session) {
    struct agent_link *link = session->agent;
    buffer_clear(&link->login);
    link->sent_flags = flags_of(session);
    link->has_sent_transaction = link->is_same_transaction = session->in_multi;
    link->transaction_sent = session->multi.size;
}

static uint8_t replaced_parts(const struct replica *replica, const struct session *session) {
    const struct agent_link *link = session->agent;
    bool members_are_due =
        session->authenticated &&
        (link->members_us == 0 || replica->now.now_us - link->members_us >= MEMBERS_INTERVAL_US);
    return (uint8_t)(link->request.replaced |
                     (link->sent_flags != flags_of(session)) << AGENT_SETTINGS |
                     (session->in_multi || link->has_sent_transaction) << AGENT_TRANSACTION |
                     members_are_due << AGENT_MEMBERS);
}

void state_describe(struct replica *replica, struct session *session, struct agent_frame *frame,
                    struct buffer *text) {
    struct agent_link *link = session->agent;
    struct writer writer = {replica->config.registry, {.out = text, .protocol = 2}};
    state_note_transaction(session);
    frame->replaced = replaced_parts(replica, session);
    if (link->phase == LINK_REPLAY) frame->replaced &= 1 << AGENT_MEMBERS;
    for (uint32_t part = 0; frame->replaced >> part != 0; part++) {
        size_t before = text->size;
        if ((frame->replaced & 1 << part) == 0) continue;
        if (part == AGENT_LOGIN) buffer_append_bytes(text, buffer_bytes(&link->login));
        if (part == AGENT_SETTINGS) write_settings(&writer, replica, session);
        if (part == AGENT_TRANSACTION) write_transaction(&writer, replica, session);
        if (part == AGENT_MEMBERS) agent_append_members(replica, session, text);
        frame->parts[part].size = text->size - before;
    }
    if ((frame->replaced & 1 << AGENT_MEMBERS) != 0) link->members_us = replica->now.now_us;
    if (link->is_same_transaction) frame->flags |= AGENT_APPENDS;
    if (!session->authenticated) frame->flags |= AGENT_NEEDS_LOGIN;
    if (link->was_pinned || (flags_of(session) & STATE_PINNED) != 0) frame->flags |= AGENT_PINNED;
    if (session->subscriptions > 0) frame->flags |= AGENT_SUBSCRIBED;
    if (session->tracking != 0 && session->protocol > 2) frame->flags |= AGENT_CACHES;
    note_sent(session);
    if (link->phase == LINK_REPLAY) link->sent_flags = link->request.state_flags;
}

/* --- after a move ----------------------------------------------------------------------------- */

bool state_end_replay(struct session *session) {
    uint32_t flags = session->agent->request.state_flags;
    /* A WATCH without an answer makes EXEC return nil. */
    if ((flags & STATE_WATCHES) != 0) session->watches_open++;
    session->multi_failed |= session->in_multi && (flags & STATE_MULTI_FAILED) != 0;
    if ((flags & STATE_REPLY_OFF) != 0) session->reply_mode = SESSION_REPLY_OFF;
    if ((flags & STATE_REPLY_SKIP) != 0) session->reply_mode = SESSION_REPLY_SKIP;
    if ((flags & STATE_CACHING) != 0 && session->tracking != 0)
        session->tracking |= TRACKING_CHOSEN;
    session->agent->was_pinned = (flags & STATE_PINNED) != 0;
    return session->authenticated || (flags & STATE_AUTHENTICATED) == 0;
}

/* Subscriptions follow the ledger, but a transaction without a reply keeps no confirmations. */
static bool may_change_connection(const struct command *command, bool is_silent) {
    return (is_silent && (command->flags & COMMAND_SUBSCRIBES) != 0) ||
           (command->place == COMMAND_SESSION && command->id != ID_UNWATCH &&
            (!command->pipelines || strncmp(command->name, "client|", 7) == 0));
}

/* Without a guard, a SELECT has had its effect whatever became of the transaction. The effects of
 * other commands on the connection are not known here. */
static void skip_exec(struct replica *replica, struct session *session, const struct request *exec,
                      bool is_silent) {
    bool is_lost = session->multi_selects && multi_is_guarded(session, exec);
    struct bytes rest = buffer_bytes(&session->multi);
    for (struct command_record record; command_record_take(&rest, &record);)
        is_lost |=
            may_change_connection(command_by_id(replica->config.registry, record.id), is_silent);
    session->agent->request.ends_client |= is_lost;
    if (session->multi_selects) session->db = session->multi_db;
    session_unwatch(replica, session);
    multi_forget(session);
}

void state_skip_command(struct replica *replica, struct session *session,
                        const struct request *request) {
    const struct command *command = request->command;
    bool is_silent = reply_mode_take(session);
    (void)session_choose_tracking(session, command);
    if (command == NULL) {
        session->agent->request.ends_client = true; /* This node has renamed it. */
    } else if (command->id == ID_MULTI) {
        session->in_multi = true;
    } else if (command->id == ID_EXEC) {
        state_note_command(session, command);
        skip_exec(replica, session, request, is_silent);
    } else if (session->in_multi) {
        struct request silent = *request;
        silent.silent = true;
        multi_queue(replica, session, &silent);
    }
}
