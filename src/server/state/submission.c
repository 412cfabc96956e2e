/* submission.c: see submission.h. */
#include "src/server/state/submission.h"

#include "base/memory.h"

struct submission {
    struct submission *next;
    struct server *server;
    struct session *session;
    bool is_dialog;
    submission_done *callback;
    void (*release)(void *context); /* or NULL */
    void *context;
};

static struct submission *create(struct server *server, submission_done *callback, void *context) {
    struct submission *submission = memory_allocate(sizeof(*submission));
    *submission = (struct submission){
        .next = server->submissions,
        .server = server,
        .session = replica_client_open(server->replica, NULL, server_moment(server)),
        .callback = callback,
        .context = context,
    };
    submission->session->server = server;
    server->submissions = submission;
    return submission;
}

struct submission *server_submit(struct server *server, const struct bytes *args, uint32_t count,
                                 submission_done *done, void *context) {
    struct buffer request = {0};
    buffer_append_format(&request, "*%u\r\n", count);
    for (uint32_t i = 0; i < count; i++) {
        buffer_append_format(&request, "$%zu\r\n", args[i].size);
        buffer_append_bytes(&request, args[i]);
        buffer_append_bytes(&request, BYTES("\r\n"));
    }
    struct submission *submission =
        server_submit_request(server, buffer_bytes(&request), done, context);
    buffer_clear(&request);
    return submission;
}

struct submission *server_submit_request(struct server *server, struct bytes request,
                                         submission_done *done, void *context) {
    struct submission *submission = create(server, done, context);
    submission_send(submission, request);
    return submission;
}

struct submission *server_open_dialog(struct server *server, uint8_t db,
                                      void (*receive)(void *context, struct bytes replies),
                                      void *context) {
    struct submission *dialog = create(server, receive, context);
    dialog->is_dialog = true;
    dialog->session->db = db;
    return dialog;
}

void submission_make_standalone(struct submission *dialog) {
    dialog->session->is_standalone = true;
}

void submission_send(struct submission *dialog, struct bytes requests) {
    size_t size = requests.size;
    memcpy(session_input_room(dialog->session, &size), requests.data, requests.size);
    replica_client_received(dialog->server->replica, dialog->session, requests.size,
                            server_moment(dialog->server));
}

bool submission_has_failed(struct bytes reply) {
    const struct bytes incomplete = BYTES("-INCOMPLETE ");
    return reply.data[0] == '-' && !bytes_equal(bytes_slice(reply, 0, incomplete.size), incomplete);
}

enum session_ending submission_ending(const struct submission *submission) {
    return (enum session_ending)submission->session->ending;
}

void submission_on_abandon(struct submission *submission, void (*release)(void *context)) {
    submission->release = release;
}

void submission_cancel(struct submission *submission) {
    if (submission == NULL) return;
    struct submission **link = &submission->server->submissions;
    while (*link != submission)
        link = &(*link)->next;
    *link = submission->next;
    replica_client_close(submission->server->replica, submission->session);
    memory_release(submission);
}

void submissions_deliver(struct server *server, struct session *session) {
    struct bytes output = buffer_bytes(&session->output);
    /* A long iteration may have put the command off until the next one. */
    if (output.size == 0 && session->ending == SESSION_STAYS) return;
    struct submission *submission = server->submissions;
    while (submission != NULL && submission->session != session)
        submission = submission->next;
    CHECK(submission != NULL);
    if (submission->is_dialog) {
        submission->callback(submission->context, output);
        session->output.size = 0;
        return;
    }
    if (output.size <= strlen("\r\n"))
        output = BYTES("-UNKNOWN the command was interrupted and may have been executed\r\n");
    submission->callback(submission->context, bytes_slice(output, 0, output.size - strlen("\r\n")));
    submission_cancel(submission);
}

void submissions_close(struct server *server) {
    struct submission *next;
    for (struct submission *open = server->submissions; open != NULL; open = next) {
        next = open->next;
        if (open->release != NULL) open->release(open->context);
        submission_cancel(open);
    }
}
