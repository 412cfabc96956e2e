/* A slow command makes clients wait, but causes no error or disconnect (SAFETY 16), and commands
 * that wait for a leader send few packets. */
#include <criterion/criterion.h>

#include "base/memory.h"
#include "src/replica/state/replica_internal.h"
#include "tests/unit/fixtures/replica_box.h"

enum { NODES = 3, QUEUED_MAX = 1 << 15 };
static const uint64_t second = 1000L * 1000, heartbeat_us = 50L * 1000;

static struct replica_box box;
static uint32_t nodes[NODES]; /* the leader first */

/* A busy node is outside the box, and its packets wait as in a socket. */
static struct replica *busy[NODES + 1];
static uint64_t busy_since_us;
static struct {
    uint32_t from;
    struct replica_packet *packet;
} queued[QUEUED_MAX];
static uint32_t queued_count;

static bool queue_for_busy_node(uint32_t from, struct replica_packet *packet) {
    if (busy[packet->to] == NULL) return false;
    cr_assert_lt(queued_count, QUEUED_MAX);
    queued[queued_count].from = from;
    queued[queued_count++].packet = packet;
    return true;
}

static void begin(void (*configure)(struct replica_config *config)) {
    replica_box_init(&box, NODES);
    box.configure = configure;
    box.delays = queue_for_busy_node;
    box.rounds_max = 20;
    uint32_t leader = replica_box_start(&box);
    for (uint32_t i = 0; i < NODES; i++)
        nodes[i] = (leader + i - 1) % NODES + 1;
    replica_box_run(&box, second);
}

/* `places` has a bit for each index of `nodes`. */
static void become_busy(uint32_t places) {
    busy_since_us = box.now_us;
    for (uint32_t i = 0; i < NODES; i++) {
        if ((places & 1u << i) == 0) continue;
        busy[nodes[i]] = box.replicas[nodes[i]];
        box.replicas[nodes[i]] = NULL;
    }
}

static void send_busy(uint32_t from, bool keeps_lead) {
    uint64_t busy_us = box.now_us - busy_since_us;
    struct replica_presence presence = replica_presence(busy[from]);
    presence.works = busy_us >= 2 * second;
    presence.leads &= keeps_lead || busy_us <= RAFT_BUSY_MAX_US;
    for (uint32_t to = 1; to <= NODES; to++) {
        if (to == from) continue;
        struct replica_packet *packet = memory_allocate_zeroed(sizeof(*packet));
        packet->to = to;
        replica_write_busy(&packet->head, &presence, to, presence.works ? 0 : busy_us);
        packet->size = packet->head.size;
        if (!queue_for_busy_node(from, packet)) replica_box_deliver(&box, from, packet);
    }
}

static void stay_busy(uint64_t us, bool keeps_lead) {
    for (uint64_t end_us = box.now_us + us; box.now_us < end_us;) {
        replica_box_run(&box, heartbeat_us);
        for (uint32_t node = 1; node <= NODES; node++)
            if (busy[node] != NULL) send_busy(node, keeps_lead);
    }
}

/* As in the server, the long iteration ends before the sockets are read. */
static void end_busy(void) {
    for (uint32_t node = 1; node <= NODES; node++) {
        if (busy[node] == NULL) continue;
        box.replicas[node] = busy[node];
        busy[node] = NULL;
        replica_turn_end(box.replicas[node], replica_box_moment(&box, node));
    }
    for (uint32_t i = 0; i < queued_count; i++)
        replica_box_deliver(&box, queued[i].from, queued[i].packet);
    queued_count = 0;
}

static struct box_client *client_with(uint32_t node, const char *request) {
    struct box_client *client = replica_box_client(&box, node);
    box_client_send(&box, client, request);
    return client;
}

static void expect_and_close(struct box_client *client, const char *reply, const char *name) {
    cr_expect(box_client_expect(&box, client, reply), "%s: node %u", name, client->node);
    cr_expect_eq(client->session->ending, SESSION_STAYS, "%s: node %u", name, client->node);
    box_client_close(&box, client);
}

enum { LEADER = 1, FIRST_FOLLOWER = 2, SECOND_FOLLOWER = 4 };

static const struct slow_case {
    const char *name;
    uint32_t places;
    uint32_t seconds;
    bool is_last_down;
    bool hands_over;
} slow_cases[] = {
    {"the leader", LEADER, 12, false, false},
    {"the leader, beyond every limit", LEADER, 70, false, false},
    {"the leader, which hands over", LEADER, 25, false, true},
    {"a follower", FIRST_FOLLOWER, 12, false, false},
    {"both followers", FIRST_FOLLOWER | SECOND_FOLLOWER, 70, false, false},
    {"the only other node", FIRST_FOLLOWER, 12, true, false},
    {"all nodes", LEADER | FIRST_FOLLOWER | SECOND_FOLLOWER, 70, false, false},
};

struct clients {
    struct box_client *subscriber, *worker, *writer, *reader;
};

static void check_slow_case(const struct slow_case *row) {
    begin(NULL);
    uint32_t count = NODES - row->is_last_down;
    if (row->is_last_down) replica_box_kill(&box, nodes[NODES - 1]);
    struct clients clients[NODES];
    for (uint32_t i = 0; i < count; i++) {
        clients[i].subscriber = client_with(nodes[i], "SUBSCRIBE c\r\n");
        cr_assert(box_client_expect(&box, clients[i].subscriber,
                                    "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n"));
        clients[i].worker = client_with(nodes[i], "BLPOP k 0\r\n");
    }
    replica_box_run(&box, 3 * second);
    uint64_t term = raft_term(replica_raft(box.replicas[nodes[0]]));

    /* A busy node has read its commands before, and the others read theirs after the lease. */
    for (uint32_t pass = 0; pass < 2; pass++) {
        for (uint32_t i = 0; i < count; i++) {
            if ((row->places >> i & 1) == pass) continue;
            clients[i].writer = client_with(nodes[i], "SET a 1\r\n");
            clients[i].reader = client_with(nodes[i], "GET b\r\n");
            replica_turn_end(box.replicas[nodes[i]], replica_box_moment(&box, nodes[i]));
        }
        if (pass == 0) become_busy(row->places);
        stay_busy(pass == 0 ? second : (row->seconds - 1) * second, !row->hands_over);
    }
    for (uint32_t i = 1; row->hands_over && i < count; i++)
        cr_expect_gt(clients[i].writer->replies.size, 0, "%s: the others go on", row->name);
    end_busy();
    replica_box_run(&box, second);

    struct box_client *producer = client_with(nodes[0], "PUBLISH c m\r\nRPUSH k x x x\r\n");
    expect_and_close(producer, count == NODES ? ":3\r\n:3\r\n" : ":2\r\n:3\r\n", row->name);
    for (uint32_t i = 0; i < count; i++) {
        expect_and_close(clients[i].subscriber, "*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1\r\nm\r\n",
                         row->name);
        expect_and_close(clients[i].worker, "*2\r\n$1\r\nk\r\n$1\r\nx\r\n", row->name);
        expect_and_close(clients[i].writer, "+OK\r\n", row->name);
        expect_and_close(clients[i].reader, "$-1\r\n", row->name);
        cr_expect_eq(raft_term(replica_raft(box.replicas[nodes[i]])) > term, row->hands_over, "%s",
                     row->name);
    }
    replica_box_clear(&box);
}

Test(delays, cause_no_error_and_no_disconnect) {
    for (size_t i = 0; i < COUNT_OF(slow_cases); i++)
        check_slow_case(&slow_cases[i]);
}

Test(delays, a_time_limit_continues_after_them) {
    begin(NULL);
    become_busy(LEADER);
    struct box_client *reader = client_with(nodes[1], "GET k\r\n");
    stay_busy(20 * second, true);
    box.cut[nodes[1]] = true;
    stay_busy(4 * second, true);
    cr_expect_eq(reader->replies.size, 0);
    stay_busy(second + 4 * heartbeat_us, true);
    cr_expect(bytes_begin_with(buffer_bytes(&reader->replies), BYTES("-CLUSTERDOWN")));
    end_busy();
    box_client_close(&box, reader);
    replica_box_clear(&box);
}

/* The reader's node gets no entries, which has nothing to do with the busy follower. */
Test(delays, a_follower_that_the_quorum_does_not_need_is_none) {
    begin(NULL);
    box.starved[nodes[1]] = true;
    expect_and_close(client_with(nodes[0], "SET k 1\r\n"), "+OK\r\n", "SET");
    become_busy(SECOND_FOLLOWER);
    struct box_client *reader = client_with(nodes[1], "GET k\r\n");
    stay_busy(5 * second + 4 * heartbeat_us, true);
    cr_expect(bytes_begin_with(buffer_bytes(&reader->replies), BYTES("-CLUSTERDOWN")));
    end_busy();
    box_client_close(&box, reader);
    replica_box_clear(&box);
}

static void let_only_the_first_lead(struct replica_config *config) {
    if (config->raft.id != 1) config->raft.unfit = RAFT_UNFIT_PRIORITY;
}

static void let_nobody_lead(struct replica_config *config) {
    config->raft.unfit = RAFT_UNFIT_PRIORITY;
}

Test(delays, a_leader_is_replaceable_if_the_others_can_elect_one) {
    begin(NULL);
    cr_expect(replica_is_replaceable(box.replicas[nodes[0]]));
    cr_expect_not(replica_is_replaceable(box.replicas[nodes[1]]));
    replica_box_kill(&box, nodes[2]);
    replica_box_run(&box, second);
    cr_expect_not(replica_is_replaceable(box.replicas[nodes[0]]), "no quorum without it");
    replica_box_clear(&box);

    begin(let_only_the_first_lead);
    cr_expect_not(replica_is_replaceable(box.replicas[1]), "the others have priority 0");
    replica_box_clear(&box);
}

static uint64_t packets_in_a_second(uint32_t node) {
    uint64_t before = replica_statistics(box.replicas[node])->packets_out;
    for (int i = 0; i < 1000; i++)
        replica_box_run(&box, second / 1000);
    return replica_statistics(box.replicas[node])->packets_out - before;
}

/* No follower campaigns, so they keep asking their former leader, which refuses. */
Test(delays, refused_requests_are_repeated_after_a_pause) {
    static const char *const requests[] = {"GET k\r\n", "SET k 1\r\n", "BLPOP k 0\r\n", NULL};
    for (size_t i = 0; i < COUNT_OF(requests); i++) {
        begin(let_only_the_first_lead);
        replica_box_kill(&box, 1);
        box.configure = let_nobody_lead;
        replica_box_boot(&box, 1);
        replica_box_run(&box, second);
        uint64_t idle = packets_in_a_second(2);
        struct box_client *client = client_with(2, requests[i] == NULL ? "" : requests[i]);
        if (requests[i] == NULL)
            (void)replica_operate(box.replicas[2],
                                  &(struct replica_operation){.kind = REPLICA_TRANSFER});
        cr_expect_leq(packets_in_a_second(2), idle + 20, "case %zu", i);
        box_client_close(&box, client);
        replica_box_clear(&box);
    }
}
