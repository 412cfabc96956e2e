/* peer_errors.c: what keeps nodes apart is told on both sides: at once, and again while it
 * lasts, but the same line no more often than every ten seconds, and another one not within the
 * same second. */
#include <stdio.h>

#include "src/server/peer/peers_internal.h"

static const double same_line_seconds = 10, other_line_seconds = 0.9;

PRINTF_LIKE(3, 4) static void say(struct peers *peers, bool warning, const char *format, ...) {
    char text[FOUNDING_TEXT_SIZE];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    peers->handlers.log(peers->handlers.context, warning, text);
}

void complain(struct peers *peers, struct complaint *complaint, const char *text) {
    double now = ev_now(peers->config.loop), elapsed = now - complaint->told_at;
    bool same = strcmp(complaint->text, text) == 0;
    if (elapsed >= 0 && elapsed < (same ? same_line_seconds : other_line_seconds)) return;
    snprintf(complaint->text, sizeof(complaint->text), "%s", text);
    complaint->told_at = now;
    say(peers, true, "%s", text);
}

void note_problem(struct link *link, const char *format, ...) {
    struct peer *peer = peer_of(link);
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(peer->problem, sizeof(peer->problem), format, arguments);
    va_end(arguments);
    peer->status.fault = PEER_FAULT_NONE;
    if (link->destination != NULL) link->destination->is_refused = false;
}

void complain_of(struct link *link, const char *problem) {
    struct peer *peer = peer_of(link);
    char text[FOUNDING_TEXT_SIZE];
    note_problem(link, "%s", problem);
    if (link->destination != NULL) { /* shard_link_closed() logs it */
        link->destination->is_refused = true;
        return;
    }
    snprintf(text, sizeof(text), "%s:%u %s", peer->status.host, peer->status.port, problem);
    peer->status.refusals++;
    peer->status.fault = PEER_FAULT_REFUSED;
    complain(link->peers, &peer->complaint, text);
}

void complain_of_accepted(struct link *link, const char *problem) {
    struct peers *peers = link->peers;
    /* All nodes of an older cluster dial every second, and each would get a line of its own. */
    double elapsed = ev_now(peers->config.loop) - peers->incompatible.told_at;
    if (link->is_incompatible && elapsed >= 0 && elapsed < same_line_seconds) return;
    char text[FOUNDING_TEXT_SIZE];
    snprintf(text, sizeof(text), "a node at %s %s", link->address, problem);
    complain(peers, link->is_incompatible ? &peers->incompatible : &peers->refused, text);
}

void complain_of_handshake(struct link *link, const char *failure) {
    const char *host = link->accepted ? NULL : peer_of(link)->status.host;
    struct buffer text = {0};
    if (!link->accepted && strcmp(host, link->address) != 0)
        buffer_append_format(&text, "at %s ", link->address);
    buffer_append_format(&text, "failed the TLS handshake: %s; ", failure);
    tls_describe_names(link->stream.tls, host, &text);
    buffer_append_byte(&text, '\0');
    if (link->accepted) {
        complain_of_accepted(link, text.data);
    } else {
        complain_of(link, text.data);
        peer_of(link)->status.fault = PEER_FAULT_TLS;
    }
    buffer_clear(&text);
}
