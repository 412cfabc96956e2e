/* session.h: one connection to a Sentinel port, from request bytes to reply bytes.
 *
 * The driver appends what it reads to `input`, up to SENTINEL_INPUT_MAX bytes, calls
 * sentinel_session_run(), and sends and consumes `output`. A request that has to wait stays in
 * `input` and runs again at the next call. Pure: the driver's part is in struct sentinel_service.
 */
#pragma once

#include "resp/request.h"
#include "src/sentinel/tracker.h"

enum {
    SENTINEL_INPUT_MAX = 16 * 1024,    /* bytes of one request */
    SENTINEL_OUTPUT_PAUSE = 16 * 1024, /* no request runs while so much is unsent */
    SENTINEL_OUTPUT_MAX = 256 * 1024,  /* a subscriber with more is disconnected */
    SENTINEL_ARGUMENTS_MAX = 128,
    SENTINEL_SUBSCRIPTIONS_MAX = 64,
    SENTINEL_NAME_MAX = 128, /* bytes of a channel, a pattern or a client's name */
    SENTINEL_PEER_SIZE = 64,
};

struct sentinel_subscription {
    bool is_pattern;
    uint8_t size;
    uint8_t events; /* the kinds that it matches, as bits */
    char name[SENTINEL_NAME_MAX];
};

/* Start with a zeroed struct, and set the first four members. */
struct sentinel_session {
    uint64_t id;
    void *owner;
    struct sentinel_viewpoint viewpoint;
    char peer[SENTINEL_PEER_SIZE]; /* the client's address and port */

    struct buffer input, output;
    bool is_authenticated;
    bool is_held;      /* the first request waits for a master or for its failover */
    bool is_ending;    /* close the connection once the output is sent */
    uint64_t commands; /* answered so far */

    bool uses_resp3, awaits_failover;
    struct request_parser parser;
    struct buffer name, library_name, library_version;
    struct sentinel_subscription *subscriptions;
    uint32_t subscription_count;
};

struct sentinel_credentials {
    bool has_user; /* if not, `user` is "default" */
    struct bytes user, password;
};

/* What all sessions of a node share. The callbacks return NULL for success, or an error reply. */
struct sentinel_service {
    const struct sentinel_tracker *tracker;
    const char *master_names; /* separated by single spaces */
    const char *sentinel_id;
    const char *redis_version;
    bool requires_password;

    const char *(*authenticate)(struct sentinel_session *session,
                                const struct sentinel_credentials *credentials);
    const char *(*authorize_failover)(struct sentinel_session *session);
    /* Transfers leadership. While it returns sentinel_in_progress, it is called again, then with
     * session->awaits_failover set. */
    const char *(*fail_over)(struct sentinel_session *session);
    /* Appends the "field:value\r\n" lines that the process contributes to an INFO section. */
    void (*describe_server)(const struct sentinel_session *session, struct buffer *out);
    void (*describe_clients)(const struct sentinel_session *session, struct buffer *out);
};
extern const char sentinel_in_progress[];

/* Runs requests until one is incomplete or held, or the output reaches SENTINEL_OUTPUT_PAUSE. */
void sentinel_session_run(struct sentinel_session *session, const struct sentinel_service *service);
/* Appends a message for each matching subscription and master name. Returns false if the output
 * has reached SENTINEL_OUTPUT_MAX: close the connection without sending the rest. */
bool sentinel_session_publish(struct sentinel_session *session,
                              const struct sentinel_service *service,
                              const struct sentinel_event *event) MUST_USE;
void sentinel_session_clear(struct sentinel_session *session);
