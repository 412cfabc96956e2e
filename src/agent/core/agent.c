/* agent.c: passes the driver's events to the owners of the channels. */
#include <stdio.h>

#include "base/memory.h"
#include "src/agent/core/agent_internal.h"

/* A client that half-closes does so right after its last command. */
enum { HALF_CLOSE_MS = 500 };
/* A node too runs the commands that it has read before it notices a reset. */
enum { LAST_COMMANDS_BYTES_MAX = 64 * 1024 };

struct agent *agent_create(const struct agent_config *config) {
    struct agent *agent = memory_allocate(sizeof(*agent));
    *agent = (struct agent){.config = *config};
    for (size_t i = 0; i < config->seed_count; i++)
        names_add(agent, &config->seeds[i], true);
    return agent;
}

void agent_destroy(struct agent *agent) {
    if (agent == NULL) return;
    while (agent->sessions != NULL)
        session_destroy(agent, agent->sessions);
    while (agent->channels != NULL)
        channel_destroy(agent, agent->channels);
    CHECK(channel_take_changed(agent) == NULL);
    for (size_t i = 0; i < NODES_MAX; i++) {
        memory_release(agent->names[i]);
        memory_release(agent->nodes[i]);
    }
    buffer_clear(&agent->senders);
    memory_release(agent);
}

void agent_log(struct agent *agent, bool is_warning, const char *format, ...) {
    if (agent->config.log == NULL) return;
    char text[2 * PROBLEM_SIZE];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    agent->config.log(agent->config.context, is_warning, text);
}

void agent_tick(struct agent *agent) {
    names_tick(agent);
    nodes_tick(agent);
    order_release(agent);
    for (struct session *session = agent->sessions, *next; session != NULL; session = next) {
        next = session->next;
        session_tick(agent, session);
    }
}

struct agent_channel *agent_accept(struct agent *agent) {
    return &session_create(agent)->client->public;
}

char *agent_input_room(struct agent_channel *public, size_t *size) {
    struct channel *channel = (struct channel *)public;
    struct buffer *input = &channel->input.buffer;
    if (channel->kind != CHANNEL_LINK || queue_bytes(&channel->input).size < LARGE_BYTES)
        return NULL;
    char *room = buffer_reserve(input, LARGE_BYTES);
    *size = input->capacity - input->size;
    if (*size > AGENT_ROUND_BYTES) *size = AGENT_ROUND_BYTES;
    return room;
}

void agent_received(struct agent *agent, struct agent_channel *public, struct bytes data) {
    struct channel *channel = (struct channel *)public;
    struct session *session = channel->session;
    if (channel->is_released) return;
    struct buffer *input = &channel->input.buffer;
    if (input->size < input->capacity && data.data == input->data + input->size)
        input->size += data.size;
    else
        buffer_append_bytes(input, data);
    if (channel->kind == CHANNEL_PROBE) {
        probe_received(agent, channel);
        return;
    }
    if (channel->kind == CHANNEL_LINK) {
        link_received(agent, session);
    } else {
        session->quiet_ms = 0;
        session->is_parsed = false;
        order_note_input(agent, session);
    }
    session_advance(agent, session);
}

void agent_sent(struct agent *agent, struct agent_channel *public, size_t size) {
    struct channel *channel = (struct channel *)public;
    bool was_backed_up = channel_unsent(channel) > WINDOW_BYTES;
    CHECK(size <= channel_unsent(channel));
    queue_consume(&channel->output, size);
    if (channel->kind == CHANNEL_CLIENT && channel->session != NULL) {
        size_t *unread = &channel->session->unread_bytes;
        *unread -= size < *unread ? size : *unread;
    }
    bool is_drained = channel_unsent(channel) == 0;
    if (channel->is_released && is_drained)
        channel_release(agent, channel, false);
    else if (channel->session != NULL && channel->kind == CHANNEL_LINK && is_drained)
        link_continue_round(agent, channel->session);
    else if (channel->session != NULL && (was_backed_up || channel->public.has_pop))
        session_advance(agent, channel->session);
}

void agent_input_ended(struct agent *agent, struct agent_channel *public) {
    struct channel *channel = (struct channel *)public;
    struct session *session = channel->session;
    channel_pause(agent, channel, true);
    if (session == NULL) return;
    session->has_input_ended = true;
    session->may_have_timed_out = session->quiet_ms >= HALF_CLOSE_MS;
    session_advance(agent, session);
}

static void close_client(struct agent *agent, struct session *session) {
    session->client->is_closed = true;
    channel_mark_changed(agent, session->client);
    session->may_have_timed_out |= !session->has_input_ended && session->quiet_ms >= HALF_CLOSE_MS;
    session->has_input_ended = true;
    if (session->may_have_timed_out ||
        queue_bytes(&session->client->input).size > LAST_COMMANDS_BYTES_MAX)
        session_close_client(agent, session);
    session_advance(agent, session);
}

void agent_closed(struct agent *agent, struct agent_channel *public, const char *reason) {
    struct channel *channel = (struct channel *)public;
    struct session *session = channel->session;
    if (session != NULL && channel->kind == CHANNEL_CLIENT) {
        close_client(agent, session);
        return;
    }
    if (session != NULL) {
        link_lose(agent, session);
        session_advance(agent, session);
    } else if (!channel->is_released) {
        probe_closed(agent, channel, reason);
    }
    channel_destroy(agent, channel);
}

void agent_stop(struct agent *agent) {
    agent->is_stopping = true;
    for (struct session *session = agent->sessions; session != NULL; session = session->next)
        session->has_input_ended = true;
    sessions_advance(agent);
}

/* Messages go last, so that the earlier rounds of other clients are written before them. */
struct agent_channel *agent_take_changed(struct agent *agent) {
    struct agent_channel *channel = channel_take_changed(agent);
    if (channel != NULL || !agent->has_held) return channel;
    order_release(agent);
    return channel_take_changed(agent);
}

bool agent_has_started(const struct agent *agent) {
    return agent->has_started;
}

bool agent_has_stopped(const struct agent *agent) {
    return agent->is_stopping && agent->sessions == NULL && agent->busy_channels == 0;
}

const struct agent_refusal *agent_refusal(const struct agent *agent) {
    return agent->refusal.cause != NULL ? &agent->refusal : NULL;
}

const struct agent_statistics *agent_statistics(const struct agent *agent) {
    return &agent->statistics;
}
