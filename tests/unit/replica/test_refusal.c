/* "OOM" is said of the present state only: after all that was sent before, on any node, and after
 * what that deleted is freed. */
#include <criterion/criterion.h>
#include <string.h>

#include "src/replica/state/replica_internal.h"
#include "storages/core/keyspace/storages.h"
#include "tests/unit/fixtures/replica_box.h"

static struct replica_box box;

/* A driver whose memory is full while there is a key. It looks when it is told to. */
static bool is_over[BOX_NODES_MAX + 1];
static int looks;

static uint32_t node_of(const struct session *session) {
    return ((const struct box_client *)session->owner)->node;
}

static struct verdict admit(struct session *session, const struct command *command) {
    bool refuses = is_over[node_of(session)] && (command->flags & COMMAND_DENYOOM) != 0;
    return refuses ? verdict_refuse(REASON_OUT_OF_MEMORY, "OOM no room") : verdict_run();
}

static void look(const struct session *session) {
    struct storages *storages = replica_storages(box.replicas[node_of(session)]);
    is_over[node_of(session)] = storages_db_size(storages, 0) > 0;
    looks++;
}

static void configure(struct replica_config *config) {
    config->admit = admit;
    config->look_at_memory = look;
}

static uint32_t begin(uint32_t count) {
    memset(is_over, 0, sizeof(is_over));
    looks = 0;
    replica_box_init(&box, count);
    box.configure = configure;
    return replica_box_start(&box);
}

static void end(void) {
    replica_box_clear(&box);
}

static void fill(struct box_client *client) {
    is_over[client->node] = false;
    box_client_send(&box, client, "SET k 1\r\n");
    cr_assert(box_client_expect(&box, client, "+OK\r\n"));
    replica_box_run(&box, 100 * 1000);
    for (uint32_t node = 1; node <= box.count; node++)
        is_over[node] = true;
}

/* What stands in one pipeline, while k fills the memory. */
static const struct {
    const char *requests, *replies;
} pipelines[] = {
    {"SET a 1\r\nSET a 2\r\n", "-OOM no room\r\n-OOM no room\r\n"},
    {"FLUSHALL\r\nSET a 1\r\n", "+OK\r\n+OK\r\n"},
    {"DEL k\r\nSET a 1\r\nSET b 1\r\n", ":1\r\n+OK\r\n+OK\r\n"},
    {"EXPIRE k -1\r\nGET k\r\nSET a 1\r\n", ":1\r\n$-1\r\n+OK\r\n"},
    {"SET a 1\r\nUNLINK k\r\nSET a 1\r\n", "-OOM no room\r\n:1\r\n+OK\r\n"},
    {"DEL x\r\nSET a 1\r\n", ":0\r\n-OOM no room\r\n"},
    {"MULTI\r\nDEL k\r\nEXEC\r\nSET a 1\r\n", "+OK\r\n+QUEUED\r\n*1\r\n:1\r\n+OK\r\n"},
    {"DEL k\r\nMULTI\r\nSET a 1\r\nEXEC\r\n", ":1\r\n+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n"},
    {"MULTI\r\nSET a 1\r\nEXEC\r\n",
     "+OK\r\n-OOM no room\r\n-EXECABORT Transaction discarded because of previous errors.\r\n"},
};

static void ask_all(uint32_t node) {
    struct box_client *client = replica_box_client(&box, node);
    for (size_t i = 0; i < COUNT_OF(pipelines); i++) {
        fill(client);
        box_client_send(&box, client, pipelines[i].requests);
        cr_expect(box_client_expect(&box, client, pipelines[i].replies), "%s",
                  pipelines[i].requests);
        is_over[node] = false;
        box_client_send(&box, client, "FLUSHALL\r\n");
        cr_expect(box_client_expect(&box, client, "+OK\r\n"));
    }
    box_client_close(&box, client);
}

Test(refusal, what_a_pipeline_frees_is_there_for_what_follows, .fini = end) {
    ask_all(begin(1));
}

Test(refusal, so_it_is_on_a_follower, .fini = end) {
    uint32_t leader = begin(3);
    ask_all(leader % 3 + 1);
}

/* The node that refuses may not have heard yet of what another one has confirmed. */
Test(refusal, what_was_freed_through_another_node_is_there, .fini = end) {
    uint32_t leader = begin(3);
    struct box_client *first = replica_box_client(&box, leader),
                      *second = replica_box_client(&box, leader % 3 + 1);
    for (int i = 0; i < 10; i++) {
        fill(first);
        box_client_send(&box, first, "FLUSHALL\r\n");
        cr_expect(box_client_expect(&box, first, "+OK\r\n"));
        box_client_send(&box, second, "SET a 1\r\n");
        cr_expect(box_client_expect(&box, second, "+OK\r\n"), "round %d", i);
    }
    box_client_close(&box, first);
    box_client_close(&box, second);
}

/* One question to the leader and one look serve a whole pipeline. */
Test(refusal, a_flood_is_refused_with_one_look, .fini = end) {
    uint32_t leader = begin(3);
    struct box_client *client = replica_box_client(&box, leader % 3 + 1);
    fill(client);
    looks = 0;
    for (int i = 0; i < 100; i++)
        box_client_send(&box, client, "SET a 1\r\n");
    replica_box_run(&box, 1000 * 1000);
    cr_expect_eq(client->replies.size, 100 * strlen("-OOM no room\r\n"));
    cr_expect_eq(looks, 1);
    box_client_close(&box, client);
}

/* Without a leader nobody can tell more: it is refused in time. */
Test(refusal, does_not_wait_for_ever_for_a_leader, .fini = end) {
    uint32_t leader = begin(3), node = leader % 3 + 1;
    struct box_client *client = replica_box_client(&box, node);
    fill(client);
    box.cut[node] = true;
    box_client_send(&box, client, "SET a 1\r\n");
    replica_box_run(&box, 6 * 1000 * 1000);
    cr_expect(box_client_expect(&box, client, "-OOM no room\r\n"));
    box.cut[node] = false;
    box_client_close(&box, client);
}
