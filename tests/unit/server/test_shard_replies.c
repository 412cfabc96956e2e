/* test_shard_replies.c: the replies about the topology, for maps that a running cluster rarely or
 * never has. */
#include <criterion/criterion.h>

#include "src/server/shards/shard_replies.h"

static const struct slot_range own_ranges[] = {{0, 99}, {101, 101}};
static const struct slot_range other_ranges[] = {{100, 100}, {102, 16383}};

static struct shard shards[2];
static struct shard_map map;

static void set_up(void) {
    shards[0] = (struct shard){
        .epoch = 4,
        .ranges = own_ranges,
        .range_count = COUNT_OF(own_ranges),
        .master = &shards[0].nodes[1],
        .node_count = 4,
        .nodes = {
            {.id = "a",
             .host = "::1",
             .port = 1,
             .tls_port = 11,
             .peer_port = 21,
             .is_self = true,
             .is_voter = true,
             .is_connected = true},
            {.id = "b",
             .host = "hb",
             .hostname = "nb",
             .tls_port = 12,
             .peer_port = 22,
             .is_voter = true,
             .last_packet_ms = 9,
             .is_connected = true,
             .connected_ms = 5,
             .queued_bytes = 6},
            {.id = "c",
             .host = "hc",
             .port = 3,
             .peer_port = 23,
             .health = SHARD_NODE_FAILED,
             .is_voter = true},
            {.id = "d", .host = "hd", .port = 4, .peer_port = 24, .health = SHARD_NODE_LOADING},
        }};
    shards[1] = (struct shard){
        .epoch = 7,
        .ranges = other_ranges,
        .range_count = COUNT_OF(other_ranges),
        .master = &shards[1].nodes[0],
        .node_count = 1,
        .nodes = {{.id = "e", .host = "he", .port = 5, .peer_port = 25, .is_voter = true}}};
    map = (struct shard_map){
        .shards = shards, .count = COUNT_OF(shards), .needs_full_coverage = true};
}

TestSuite(shard_replies, .init = set_up);

/* Compares with the reply in RESP2, without the lengths of strings and with spaces for CRLF. */
static void expect_part(void (*generate)(const struct shard_map *map, struct reply *reply),
                        const char *part) {
    struct buffer out = {0}, text = {0};
    generate(&map, &(struct reply){.out = &out, .protocol = 2});
    buffer_append_byte(&out, '\0');
    for (const char *line = out.data, *end; (end = strstr(line, "\r\n")) != NULL; line = end + 2)
        if (line[0] != '$') buffer_append_format(&text, "%.*s ", (int)(end - line), line);
    buffer_append_byte(&text, '\0');
    cr_expect_not_null(strstr(text.data, part), "%s\nlacks\n%s", text.data, part);
    buffer_clear(&out);
    buffer_clear(&text);
}

Test(shard_replies, nodes_have_flags_masters_and_ranges) {
    expect_part(shards_reply_nodes, "a ::1:1@21 myself,slave b 0 0 4 connected\n"
                                    "b hb:12@22,nb master - 0 9 4 connected 0-99 101\n"
                                    "c hc:3@23 slave,fail b 0 0 4 disconnected\n"
                                    "d hd:4@24 slave,nofailover b 0 0 4 disconnected\n"
                                    "e he:5@25 master - 0 0 7 disconnected 100 102-16383\n");
    expect_part(shards_reply_links, "*1 *12 direction to node b create-time :5 events rw "
                                    "send-buffer-allocated :6 send-buffer-used :6 ");
}

Test(shard_replies, slots_list_only_usable_replicas) {
    expect_part(shards_reply_slots,
                "*4 *4 :0 :99 *4 hb :12 b *2 hostname nb *4 ::1 :1 a *0 *3 :100");
    expect_part(shards_reply_slots, "*3 :102 :16383 *4 he :5 e *0 ");
    shards[0].nodes[0].is_stopping = true;
    expect_part(shards_reply_slots, "*4 *3 :0 :99 *4 hb :12 b *2 hostname nb *3 :100");
}

Test(shard_replies, addresses_follow_the_connection_and_the_endpoint_type) {
    map.is_tls = true;
    map.endpoint = SHARD_ENDPOINT_HOSTNAME;
    expect_part(shards_reply_slots, "*4 nb :12 b *2 ip hb *4 ::1 :11 a *2 ip ::1 ");
    expect_part(shards_reply_slots, "*4 he :5 e ");
    expect_part(shards_reply_nodes, "a ::1:11@21 ");
}

Test(shard_replies, shards_begin_with_the_master) {
    expect_part(shards_reply_shards,
                "*2 *4 slots *4 :0 :99 :101 :101 nodes *4 *16 id b tls-port :12 ip hb endpoint hb "
                "hostname nb role master replication-offset :0 health online *16 id a port :1 "
                "tls-port :11 ");
    expect_part(shards_reply_shards, "health fail *14 id d ");
    expect_part(shards_reply_shards, "health loading *4 slots ");
}

Test(shard_replies, a_shard_without_a_master_fails_its_slots) {
    expect_part(shards_reply_info, "cluster_state:ok cluster_slots_assigned:16384 ");
    expect_part(shards_reply_info,
                "cluster_known_nodes:5 cluster_size:2 cluster_current_epoch:7 cluster_my_epoch:4 ");
    shards[0].master = NULL;
    expect_part(shards_reply_info,
                "cluster_state:fail cluster_slots_assigned:16384 "
                "cluster_slots_ok:16283 cluster_slots_pfail:0 cluster_slots_fail:101 ");
    expect_part(shards_reply_nodes, "b hb:12@22,nb slave - 0 9 4 connected\n");
    expect_part(shards_reply_slots, "-CLUSTERDOWN ");
    expect_part(shards_reply_shards, "-CLUSTERDOWN ");
}

static void replicas_of_replica(const struct shard_map *all, struct reply *reply) {
    shards_reply_replicas(all, BYTES("a"), reply);
}

Test(shard_replies, only_a_master_has_replicas) {
    expect_part(replicas_of_replica, "-ERR The specified node is not a master");
}

Test(shard_replies, slots_are_in_ascending_order) {
    expect_part(shards_reply_slots, "*3 :100 :100 *4 he :5 e *0 *4 :101 :101 *4 hb ");
    expect_part(shards_reply_slots, "*4 ::1 :1 a *0 *3 :102 :16383 ");
}

Test(shard_replies, an_unreachable_shard_keeps_its_slots) {
    shards[1].nodes[0].health = SHARD_NODE_FAILED;
    expect_part(shards_reply_info, "cluster_state:fail cluster_slots_assigned:16384 "
                                   "cluster_slots_ok:101 cluster_slots_pfail:0 ");
    expect_part(shards_reply_nodes, "e he:5@25 master,fail - 0 0 7 disconnected 100 102-16383\n");
    expect_part(shards_reply_slots, "*3 :102 :16383 *4 he :5 e *0 ");
    map.needs_full_coverage = false;
    expect_part(shards_reply_info, "cluster_state:ok ");
    shards[0].master = NULL;
    expect_part(shards_reply_info, "cluster_state:fail ");
}

Test(shard_replies, a_forgotten_shard_is_not_ok) {
    map.is_forgotten = true;
    expect_part(shards_reply_info, "cluster_state:fail cluster_slots_assigned:16384 ");
}
