/* mix_clients.h: the connections that carry the generated command mix.
 *
 * Each connection sends a few generated units and QUIT, and is read until the server closes it. So
 * no command needs special handling, whether it blocks, subscribes or turns replies off. A
 * connection that stays open is closed when its slot is needed. */
#pragma once

#include "tests/generator/history.h"
#include "tests/torture/nodes.h"

#define MIX_MAXMEMORY "8mb"

struct mix_figures {
    uint64_t requests, replies, errors; /* errors: replies that are errors */
    uint32_t passes;                    /* how often each command has been the call under test */
};

struct mix_clients;

struct mix_clients *mix_clients_create(struct nodes *nodes, uint64_t seed);
void mix_clients_destroy(struct mix_clients *clients);

/* Opens about this many connections to the running nodes; the last ones stay open. False after a
 * malformed reply. */
bool mix_clients_run(struct mix_clients *clients, uint32_t connections);
void mix_clients_close_all(struct mix_clients *clients);
/* Undoes generated changes to users, scripts and the pause, through a node's admin socket. */
void mix_clients_set_up(struct mix_clients *clients);

struct mix_figures mix_clients_figures(const struct mix_clients *clients);
const struct history *mix_clients_history(const struct mix_clients *clients);
