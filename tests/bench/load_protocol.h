/* load_protocol.h: the wire protocols of the load generator (load.c). No I/O happens here. */
#pragma once

#include "base/buffer.h"

struct load_request {
    bool writes;
    struct bytes value; /* to write, or expected from a read */
};

/* One connection; zeroed at first. */
struct load_session {
    struct buffer input, output;
    struct buffer expected; /* RESP: the correct reply */
    uint32_t streams;       /* gRPC: calls started */
    uint32_t results;       /* gRPC: results received whose calls have not ended yet */
    uint32_t window_used;   /* gRPC: bytes received since the last WINDOW_UPDATE */
};

struct load_protocol {
    /* Appends one request to the output. */
    void (*append)(struct load_session *session, const struct load_request *request,
                   struct bytes key);
    /* Consumes the complete replies in the input and returns their number. May append to the
     * output. Ends the program at a wrong reply. */
    uint64_t (*parse)(struct load_session *session, const struct load_request *request);
};

extern const struct load_protocol load_resp; /* SET and GET */
extern const struct load_protocol load_etcd; /* KV.Put and linearizable KV.Range */
