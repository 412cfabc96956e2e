/* session.h: one connection to a Sentinel port, from request bytes to reply bytes.
 *
 * The driver appends what it reads to `input`, up to SENTINEL_INPUT_MAX bytes, calls
 * sentinel_session_run(), and sends and consumes `output`. A request that has to wait stays in
 * `input` and runs again at the next call. Pure: the driver's part is in struct sentinel_service.
 */
#pragma once

#include "resp/request.h"
#include "resp/tracking_options.h"
#include "src/sentinel/tracker.h"

enum {
    SENTINEL_INPUT_MAX = 16 * 1024,    /* bytes of one request */
    SENTINEL_OUTPUT_PAUSE = 16 * 1024, /* no request runs while so much is unsent */
    SENTINEL_OUTPUT_MAX = 256 * 1024,  /* a subscriber with more is disconnected */
    SENTINEL_ARGUMENTS_MAX = 128,
    SENTINEL_SUBSCRIPTIONS_MAX = 64,
    SENTINEL_PREFIXES_MAX = 64,
    SENTINEL_NAME_MAX = 128, /* bytes of a channel, a pattern, a prefix or a client's name */
    SENTINEL_PEER_SIZE = 64,
};

struct sentinel_subscription {
    bool is_pattern;
    uint8_t size;
    uint8_t events; /* the kinds that it matches, as bits */
    char name[SENTINEL_NAME_MAX];
};

enum sentinel_reply_mode { SENTINEL_REPLY_ON, SENTINEL_REPLY_OFF, SENTINEL_REPLY_SKIP };

/* Start with a zeroed struct, and set the members up to the first blank line. */
struct sentinel_session {
    uint64_t id;
    void *owner;
    struct sentinel_viewpoint viewpoint;
    char peer[SENTINEL_PEER_SIZE], local[SENTINEL_PEER_SIZE]; /* address and port of each end */
    uint64_t opened_us;

    struct buffer input, output;
    bool is_authenticated;
    bool is_held;      /* the first request waits for a master, its failover or CLIENT PAUSE */
    bool is_ending;    /* close the connection once the output is sent */
    uint64_t commands; /* answered so far */

    bool uses_resp3, awaits_failover;
    struct request_parser parser;
    struct buffer name, library_name, library_version;
    struct sentinel_subscription *subscriptions;
    uint32_t subscription_count;
    struct buffer user; /* empty: "default" */
    enum sentinel_reply_mode reply_mode;
    struct sentinel_tracking {
        uint8_t flags; /* enum tracking_flag */
        uint64_t target;
        struct buffer prefixes; /* each with its size in one byte before it */
    } tracking;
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
    uint64_t paused_until_us; /* CLIENT PAUSE, on the clock of the tracker's topology */

    const char *(*authenticate)(struct sentinel_session *session,
                                const struct sentinel_credentials *credentials);
    const char *(*authorize_failover)(struct sentinel_session *session);
    /* For a command that affects other connections. `name` is like "client|kill". */
    const char *(*authorize_command)(struct sentinel_session *session, const char *name);
    /* The open sessions one by one: the first for NULL, and NULL after the last. */
    struct sentinel_session *(*next_session)(const struct sentinel_session *asking,
                                             const struct sentinel_session *previous);
    /* Closes another session's connection soon. From now on next_session() skips it. */
    void (*disconnect)(struct sentinel_session *session);
    /* Sets paused_until_us. The driver runs the held sessions when that time has come. */
    void (*pause)(struct sentinel_session *asking, uint64_t until_us);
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
