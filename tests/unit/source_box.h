/* source_box.h: a single node and its source link, whose source is a test's script. */
#pragma once

#include "src/replica/source/source_link.h"
#include "tests/unit/replica_box.h"

#define SOURCE_BOX_ID "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
/* The replies to the handshake of a node without a password, up to PSYNC. */
#define SOURCE_BOX_GREETING "+PONG\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n"
#define SOURCE_BOX_EMPTY_RDB "REDIS0009\xff\0\0\0\0\0\0\0\0"

struct source_box {
    struct replica_box replicas;
    struct source_link *link;
    struct source_settings settings;
    struct box_client *client;
};

void source_box_begin(struct source_box *box);
/* The same with several nodes. Node 1 leads, and has the link and the client. */
void source_box_begin_cluster(struct source_box *box, uint32_t count);
/* A single node that supports no higher feature level. */
void source_box_begin_at_level(struct source_box *box, uint32_t level);
void source_box_clear(struct source_box *box);
/* Kills the node and starts it again. */
void source_box_restart(struct source_box *box);

void source_box_run(struct source_box *box, uint64_t us);
/* Delivers bytes from the source, and runs until they are applied. Without a connection they are
 * dropped. */
void source_box_receive(struct source_box *box, enum source_channel channel, struct bytes bytes);
/* Sends an inline command, and returns its reply, which is lent until the next call. */
const char *source_box_ask(struct source_box *box, const char *command);
const struct source_state *source_box_state(const struct source_box *box);
