/* Bytes from a client and from nodes, between ticks and failures. Each piece of the input is an
 * action, a size, and that many bytes. In the end the agent must be able to stop. */
#include "tests/unit/fixtures/agent_box.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* The first bytes are the header's fields, and the rest is the replies and every part. */
static struct agent_frame frame_of(struct bytes piece) {
    char header[5] = {0};
    memcpy(header, piece.data, piece.size < sizeof(header) ? piece.size : sizeof(header));
    struct bytes rest = bytes_slice(piece, piece.size < sizeof(header) ? 0 : sizeof(header), 256);
    return (struct agent_frame){.flags = load_u16(header),
                                .consumed = (uint8_t)header[2],
                                .ledger = (uint8_t)header[3],
                                .replaced = (uint8_t)header[4],
                                .replies = rest,
                                .parts = {rest, rest, rest, rest}};
}

static void act(struct agent_box *box, char action, struct bytes piece) {
    uint8_t first = piece.size > 0 ? (uint8_t)piece.data[0] : 0;
    struct agent_box_node *node = &box->nodes[first % AGENT_BOX_NODES];
    struct agent_channel *channel = box->channels[first % 8].channel;
    if (action == 'c')
        agent_box_send(box, piece);
    else if (action == 'f' && box->link != NULL)
        agent_box_answer(box, frame_of(piece));
    else if (action == 'n' && channel != NULL)
        agent_received(box->agent, channel, bytes_slice(piece, piece.size > 0, SIZE_MAX));
    else if (action == 'x' && channel != NULL)
        agent_box_close(box, channel);
    else if (action == 'e' && box->client != NULL)
        agent_input_ended(box->agent, box->client);
    else if (action == 'l' && box->client != NULL)
        agent_box_close(box, box->client);
    else if (action == 'k')
        agent_box_kill(box, (char)('a' + first % AGENT_BOX_NODES));
    else if (action == 'z')
        node->ping = NULL;
    else if (action == 's')
        box->is_client_stuck = !box->is_client_stuck;
    else if (action == 't')
        agent_box_pass(box, first * AGENT_TICK_MS);
    agent_box_serve(box);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    enum { ACTIONS_MAX = 50 };
    static struct agent_box box;
    agent_box_init(&box);
    box.resumed.command_max = 200;
    struct bytes input = bytes_of(data, size);
    for (int i = 0; i < ACTIONS_MAX && input.size >= 2; i++) {
        struct bytes piece = bytes_slice(input, 2, (uint8_t)input.data[1]);
        act(&box, input.data[0], piece);
        input = bytes_slice(input, 2 + piece.size, SIZE_MAX);
    }
    if (box.client != NULL) agent_box_close(&box, box.client);
    for (int i = 0; i < AGENT_BOX_NODES; i++)
        agent_box_kill(&box, (char)('a' + i));
    agent_stop(box.agent);
    for (int seconds = 0; !agent_has_stopped(box.agent); seconds++) {
        CHECK(seconds <= 60 + 120); /* for a round in doubt, and then for its END */
        agent_box_pass(&box, 1000);
    }
    agent_box_clear(&box);
    return 0;
}
