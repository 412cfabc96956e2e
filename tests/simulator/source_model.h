/* source_model.h: a model of a Redis master, as far as its replicas can tell.
 *
 * Its data is one counter, the key "n", in each of a few databases. In the last database that key
 * has an expiry in the past, and the model never deletes it. The model remembers its counters at
 * every offset between two commands or transactions. */
#pragma once

#include "base/random.h"
#include "resp/request.h"
#include "storages/core/structures/source_state.h"

enum { MODEL_DATABASES = 3 };

struct model_checkpoint {
    uint64_t offset;
    int64_t counters[MODEL_DATABASES];
};

enum model_role {
    MODEL_MASTER,
    MODEL_PAUSED,       /* FAILOVER: it waits for a replica to acknowledge its offset */
    MODEL_FAILING_OVER, /* it has sent PSYNC … FAILOVER */
    MODEL_REPLICA,
};

struct source_model {
    struct random *random;
    enum model_role role;
    char id[SOURCE_ID_SIZE + 1], previous_id[SOURCE_ID_SIZE + 1];
    uint64_t previous_offset; /* up to which `previous_id` is valid */
    struct buffer stream;     /* from offset 0 on */
    uint64_t backlog_size;
    int selected;              /* in the stream; -1: none */
    struct buffer checkpoints; /* of struct model_checkpoint, ascending */
    uint64_t full_syncs, partial_syncs;
};

struct model_connection { /* zeroed: newly accepted */
    struct buffer input, output;
    struct request_parser parser;
    bool is_replica;
    bool awaits_ack; /* after a file with an end mark, before it sends the stream */
    uint64_t sent_offset, acked_offset;
};

/* `random` must outlive the model. */
void source_model_init(struct source_model *model, struct random *random);
void source_model_clear(struct source_model *model);

/* Appends a random command or transaction to the stream. */
void source_model_write(struct source_model *model);
/* Continues the stream under this ID, or under a new one if it is NULL. */
void source_model_change_id(struct source_model *model, const char *id);
/* NULL if the offset is not between two commands or transactions. */
const struct model_checkpoint *source_model_at(const struct source_model *model, uint64_t offset);

/* Answers the connection's input, and appends the stream to a replica's output. */
void source_model_serve(struct source_model *model, struct model_connection *connection);
void model_connection_clear(struct model_connection *connection);
