/* Bytes on a Sentinel port, arriving in pieces while the leader changes. The output must be whole
 * replies, and the buffers must stay within their limits. */
#include "resp/parse_reply.h"
#include "src/sentinel/session.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char *authenticate(struct sentinel_session *session,
                                const struct sentinel_credentials *credentials) {
    (void)session;
    return credentials->password.size % 2 == 0 ? NULL : "WRONGPASS";
}

static const char *authorize_failover(struct sentinel_session *session) {
    (void)session;
    return NULL;
}

static const char *authorize_command(struct sentinel_session *session, const char *name) {
    (void)session;
    (void)name;
    return NULL;
}

/* The only session, whose owner is the service. */
static struct sentinel_session only;

static struct sentinel_session *next_session(const struct sentinel_session *asking,
                                             const struct sentinel_session *previous) {
    (void)asking;
    return previous == NULL ? &only : NULL;
}

/* A longer pause would let the input fill up, and the rest would never be read. */
static void pause_until(struct sentinel_session *asking, uint64_t until_us) {
    struct sentinel_service *service = asking->owner;
    uint64_t limit_us = service->tracker->topology.now_us + 300000;
    service->paused_until_us = until_us < limit_us ? until_us : limit_us;
}

static const char *fail_over(struct sentinel_session *session) {
    return session->awaits_failover ? NULL : sentinel_in_progress;
}

static void describe(const struct sentinel_session *session, struct buffer *out) {
    (void)session;
    buffer_append_bytes(out, BYTES("field:1\r\n"));
}

static void drain_replies(struct buffer *output) {
    CHECK(output->size <= SENTINEL_OUTPUT_MAX);
    for (size_t at = 0, size = 0; at < output->size; at += size) {
        struct reply_value *value;
        struct bytes rest = bytes_slice(buffer_bytes(output), at, SIZE_MAX);
        CHECK(parse_reply(rest, &value, &size) == REPLY_DONE);
        reply_value_destroy(value);
    }
    output->size = 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct sentinel_topology topology = {.election_us = 100000, .count = 2};
    for (uint16_t id = 1; id <= 2; id++)
        topology.nodes[id - 1] = (struct sentinel_node){.id = id,
                                                        .is_self = id == 1,
                                                        .is_voter = true,
                                                        .is_connected = true,
                                                        .serves = true,
                                                        .data = {.host = "a", .port = id},
                                                        .sentinel = {.host = "a", .port = id}};
    struct sentinel_tracker tracker;
    sentinel_tracker_init(&tracker, 0);
    struct sentinel_service service = {.tracker = &tracker,
                                       .master_names = "m n",
                                       .sentinel_id = "id",
                                       .redis_version = "7.0.15",
                                       .requires_password = size % 8 == 0,
                                       .authenticate = authenticate,
                                       .authorize_failover = authorize_failover,
                                       .authorize_command = authorize_command,
                                       .next_session = next_session,
                                       .pause = pause_until,
                                       .fail_over = fail_over,
                                       .describe_server = describe,
                                       .describe_clients = describe};
    struct sentinel_session *session = &only;
    *session = (struct sentinel_session){.id = 1, .owner = &service};
    struct bytes rest = bytes_of(data, size);
    for (uint32_t step = 0; rest.size > 0 && !session->is_ending; step++) {
        static const uint32_t leaders[] = {1, 1, 2, 0};
        topology.now_us += 100000;
        topology.leader = leaders[step / 5 % COUNT_OF(leaders)];
        struct sentinel_changes changes;
        sentinel_tracker_update(&tracker, &topology, &changes);

        size_t room = SENTINEL_INPUT_MAX - session->input.size;
        struct bytes piece = bytes_slice(rest, 0, step + 7 < room ? step + 7 : room);
        buffer_append_bytes(&session->input, piece);
        rest = bytes_slice(rest, piece.size, SIZE_MAX);
        sentinel_session_run(session, &service);
        for (uint32_t i = 0; i < changes.count; i++)
            CHECK(sentinel_session_publish(session, &service, &changes.events[i]));
        drain_replies(&session->output);
    }
    sentinel_session_clear(session);
    return 0;
}
