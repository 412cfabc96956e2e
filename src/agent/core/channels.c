/* channels.c: the connections as the driver sees them, and the list of those that need it. */
#include "base/memory.h"
#include "src/agent/core/agent_internal.h"

struct channel *channel_create(struct agent *agent, enum channel_kind kind, struct node *node) {
    struct channel *channel =
        memory_allocate(sizeof(*channel) + (node == NULL ? 0 : sizeof(node->address)));
    *channel = (struct channel){.kind = kind, .node = node, .next = agent->channels};
    if (node != NULL) {
        channel->address[0] = node->address;
        channel->public.address = channel->address;
    }
    if (channel->next != NULL) channel->next->previous = channel;
    agent->channels = channel;
    agent->busy_channels += kind != CHANNEL_PROBE;
    return channel;
}

void channel_destroy(struct agent *agent, struct channel *channel) {
    *(channel->previous == NULL ? &agent->channels : &channel->previous->next) = channel->next;
    if (channel->next != NULL) channel->next->previous = channel->previous;
    agent->busy_channels -= channel->kind != CHANNEL_PROBE;
    buffer_clear(&channel->input.buffer);
    buffer_clear(&channel->output.buffer);
    /* channel_take_changed() frees one that is still in its list. */
    channel->is_destroyed = true;
    if (!channel->is_changed) memory_release(channel);
}

void channel_mark_changed(struct agent *agent, struct channel *channel) {
    if (channel->is_changed) return;
    channel->is_changed = true;
    channel->next_changed = NULL;
    *(agent->first_changed == NULL ? &agent->first_changed : &agent->last_changed->next_changed) =
        channel;
    agent->last_changed = channel;
}

struct agent_channel *channel_take_changed(struct agent *agent) {
    for (struct channel *channel; (channel = agent->first_changed) != NULL;) {
        agent->first_changed = channel->next_changed;
        channel->is_changed = false;
        if (channel->is_destroyed)
            memory_release(channel);
        else if (!channel->is_closed)
            return &channel->public;
        else if (channel->is_released)
            channel_destroy(agent, channel);
        else
            queue_consume(&channel->output, channel_unsent(channel));
    }
    return NULL;
}

void channel_write(struct agent *agent, struct channel *channel, struct bytes data) {
    if (data.size == 0) return;
    buffer_append_bytes(&channel->output.buffer, data);
    channel_mark_changed(agent, channel);
}

void channel_forward(struct agent *agent, struct channel *from, struct channel *to,
                     struct bytes data) {
    struct buffer full = from->input.buffer;
    if (data.size < LARGE_BYTES || data.data + data.size != full.data + full.size ||
        to->output.buffer.size > 0) {
        channel_write(agent, to, data);
        return;
    }
    from->input = to->output;
    to->output = (struct queue){full, full.size - data.size};
    from->has_swapped = to->has_swapped = true;
    channel_mark_changed(agent, to);
}

struct bytes agent_output(const struct agent_channel *channel) {
    return queue_bytes(&((const struct channel *)channel)->output);
}

void channel_pause(struct agent *agent, struct channel *channel, bool is_paused) {
    if (channel->public.is_paused == is_paused) return;
    channel->public.is_paused = is_paused;
    channel_mark_changed(agent, channel);
}

/* It is read on, because a client may not read its last replies before it has written all. */
void channel_release(struct agent *agent, struct channel *channel, bool sends_output) {
    channel->session = NULL;
    channel->node = NULL;
    channel->is_released = true;
    channel->public.is_paused = false;
    channel->public.is_over = !sends_output || channel_unsent(channel) == 0;
    channel_mark_changed(agent, channel);
}

/* While large replies keep coming, their buffers stay, because new pages are costly. */
static void trim(struct queue *queue, bool is_in_use) {
    if (is_in_use && queue->buffer.capacity <= (size_t)4 * AGENT_ROUND_BYTES) return;
    if (queue->buffer.size == 0)
        buffer_clear(&queue->buffer);
    else if (queue->buffer.capacity > 4 * (queue->buffer.size + WINDOW_BYTES))
        buffer_trim(&queue->buffer);
}

void channel_trim(struct channel *channel) {
    trim(&channel->input, channel->has_swapped);
    trim(&channel->output, channel->has_swapped);
    channel->has_swapped = false;
}
