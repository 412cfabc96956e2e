/* Prefetching for reads: how far a scan goes, and that it changes no reply. */
#include <criterion/criterion.h>

#include "base/memory.h"
#include "src/replica/session/prefetch.h"
#include "tests/unit/fixtures/replica_box.h"

#define GET_A "*2\r\n$3\r\nGET\r\n$1\r\na\r\n"
#define GET_B "*2\r\n$3\r\nget\r\n$1\r\nb\r\n"
#define SET_A "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n2\r\n"
#define HGET "*3\r\n$4\r\nHGET\r\n$1\r\nh\r\n$1\r\nf\r\n"
#define DBSIZE "*1\r\n$6\r\nDBSIZE\r\n"

static struct replica_box box;

static const struct {
    const char *name, *scanned, *rest;
} scan_cases[] = {
    {"reads", GET_A GET_B HGET, ""},
    {"a command without a key", GET_A DBSIZE GET_B, ""},
    {"a write ends it", GET_A SET_A, GET_B},
    {"an unknown command", "*1\r\n$0\r\n\r\n" GET_A, ""},
    {"too few arguments", "*1\r\n$3\r\nGET\r\n*2\r\n$4\r\nHGET\r\n$1\r\nh\r\n" GET_A, ""},
    {"an inline command", GET_A, "GET b\r\n" GET_B},
    {"an empty array", GET_A, "*0\r\n" GET_B},
    {"a negative length", GET_A, "*1\r\n$-1\r\n" GET_B},
    {"a huge length", GET_A, "*1\r\n$999999999999999999\r\n" GET_B},
    {"a huge count", GET_A, "*999999999999999999\r\n$1\r\na\r\n"},
    {"not a bulk string", GET_A, "*1\r\n:1\r\n" GET_B},
};

/* In a block of exactly that size, for the sanitizers. */
static size_t scan(const struct box_client *client, struct bytes input) {
    char *block = memory_allocate(input.size);
    memcpy(block, input.data, input.size);
    size_t scanned =
        prefetch_pipeline(box.replicas[client->node], client->session, bytes_of(block, input.size));
    memory_release(block);
    return scanned;
}

Test(prefetch, scans_complete_commands_up_to_a_write) {
    struct box_client *client = replica_box_client(&box, replica_box_begin(&box, 1));
    for (size_t i = 0; i < COUNT_OF(scan_cases); i++) {
        struct buffer input = {0};
        buffer_append_format(&input, "%s%s", scan_cases[i].scanned, scan_cases[i].rest);
        cr_expect_eq(scan(client, buffer_bytes(&input)), strlen(scan_cases[i].scanned), "%s",
                     scan_cases[i].name);
        buffer_clear(&input);
    }
    box_client_close(&box, client);
    replica_box_clear(&box);
}

Test(prefetch, scan_stops_at_a_partial_command_and_at_its_limits) {
    struct box_client *client = replica_box_client(&box, replica_box_begin(&box, 1));
    struct buffer input = {0};
    for (int i = 0; i < PREFETCH_COMMANDS_MAX + 2; i++)
        buffer_append_bytes(&input, BYTES(HGET));
    for (size_t size = 1; size <= input.size; size++) {
        size_t commands = size / strlen(HGET);
        if (commands > PREFETCH_COMMANDS_MAX) commands = PREFETCH_COMMANDS_MAX;
        cr_assert_eq(scan(client, bytes_of(input.data, size)), commands * strlen(HGET), "%zu",
                     size);
    }
    input.size = 0;
    buffer_append_format(&input, GET_A "*2\r\n$3\r\nGET\r\n$%d\r\n%*s\r\n", PREFETCH_BYTES_MAX,
                         PREFETCH_BYTES_MAX, "");
    cr_expect_eq(scan(client, buffer_bytes(&input)), strlen(GET_A));
    buffer_clear(&input);
    box_client_close(&box, client);
    replica_box_clear(&box);
}

static void send_bytes(struct box_client *client, struct bytes bytes) {
    struct buffer text = {0};
    buffer_append_bytes(&text, bytes);
    buffer_append_byte(&text, '\0');
    box_client_send(&box, client, text.data);
    buffer_clear(&text);
}

/* The leader runs the first reads at once, and a follower queues them. */
Test(prefetch, changes_no_reply_wherever_the_input_is_split) {
    static const char requests[] = GET_A HGET DBSIZE GET_B SET_A GET_A
        "MULTI\r\n" GET_B "EXEC\r\n" HGET "SET a 1\r\n" GET_A GET_B;
    static const char replies[] = "$1\r\n1\r\n$1\r\nv\r\n:2\r\n$-1\r\n+OK\r\n$1\r\n2\r\n"
                                  "+OK\r\n+QUEUED\r\n*1\r\n$-1\r\n$1\r\nv\r\n"
                                  "+OK\r\n$1\r\n1\r\n$-1\r\n";
    uint32_t leader = replica_box_begin(&box, 3);
    const uint32_t nodes[] = {leader, leader % 3 + 1};
    for (size_t i = 0; i < COUNT_OF(nodes); i++) {
        struct box_client *client = replica_box_client(&box, nodes[i]);
        box_client_send(&box, client, "FLUSHALL\r\nSET a 1\r\nHSET h f v\r\n");
        cr_assert(box_client_expect(&box, client, "+OK\r\n+OK\r\n:1\r\n"));
        struct bytes input = bytes_of_text(requests);
        for (size_t split = 1; split < input.size; split++) {
            send_bytes(client, bytes_slice(input, 0, split));
            send_bytes(client, bytes_slice(input, split, SIZE_MAX));
            cr_assert(box_client_expect(&box, client, replies), "split at %zu", split);
        }
        box_client_close(&box, client);
    }
    replica_box_clear(&box);
}

/* More arguments than fit into two groups. The long names make the collections hash tables. */
Test(prefetch, changes_no_reply_of_a_command_with_many_lookups) {
    enum { NAMES = 35 };
    static const struct {
        const char *add, *added, *read, *found, *missing;
    } cases[] = {
        {"APPEND", ":1\r\n", "MGET", "$1\r\n7\r\n", "$-1\r\n"},
        {"HSET h", ":1\r\n", "HMGET h", "$1\r\n7\r\n", "$-1\r\n"},
        {"SADD s", ":1\r\n", "SMISMEMBER s", ":1\r\n", ":0\r\n"},
        {"ZADD z 7", ":1\r\n", "ZMSCORE z", "$1\r\n7\r\n", "$-1\r\n"},
    };
    struct box_client *client = replica_box_client(&box, replica_box_begin(&box, 1));
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct buffer read = {0}, add = {0}, expected = {0};
        buffer_append_format(&read, "%s", cases[i].read);
        buffer_append_format(&expected, "*%d\r\n", NAMES);
        for (int name = 0; name < NAMES; name++) {
            buffer_append_format(&read, " n%0100d", name);
            buffer_append_format(&expected, "%s", name % 2 ? cases[i].missing : cases[i].found);
            if (name % 2) continue;
            add.size = 0;
            buffer_append_format(&add, "%s n%0100d%s\r\n", cases[i].add, name, i < 2 ? " 7" : "");
            send_bytes(client, buffer_bytes(&add));
            cr_assert(box_client_expect(&box, client, cases[i].added));
        }
        buffer_append_format(&read, "\r\n");
        buffer_append_byte(&expected, '\0');
        send_bytes(client, buffer_bytes(&read));
        cr_expect(box_client_expect(&box, client, expected.data), "%s", cases[i].read);
        buffer_clear(&read);
        buffer_clear(&add);
        buffer_clear(&expected);
    }
    box_client_close(&box, client);
    replica_box_clear(&box);
}

static void buffer_input(struct box_client *client, struct bytes input) {
    size_t room = input.size;
    memcpy(session_input_room(client->session, &room), input.data, input.size);
    replica_client_buffered(box.replicas[client->node], client->session, input.size);
}

Test(prefetch, buffered_input_of_several_clients_runs_only_when_it_is_received) {
    enum { CLIENTS = 3 };
    uint32_t node = replica_box_begin(&box, 1);
    struct box_client *clients[CLIENTS];
    struct session *sessions[CLIENTS];
    for (size_t i = 0; i < CLIENTS; i++) {
        clients[i] = replica_box_client(&box, node);
        sessions[i] = clients[i]->session;
    }
    box_client_send(&box, clients[0], "HSET h f v\r\n");
    cr_assert(box_client_expect(&box, clients[0], ":1\r\n"));
    for (size_t split = 1; split < strlen(HGET); split++) {
        buffer_input(clients[0], BYTES(HGET));
        buffer_input(clients[1], bytes_slice(BYTES(HGET), 0, split));
        buffer_input(clients[2], BYTES(GET_B));
        prefetch_sessions(box.replicas[node], sessions, CLIENTS);
        for (size_t i = 0; i < CLIENTS; i++) {
            cr_assert_eq(sessions[i]->output.size, 0);
            replica_client_received(box.replicas[node], sessions[i], 0,
                                    replica_box_moment(&box, node));
        }
        send_bytes(clients[1], bytes_slice(BYTES(HGET), split, SIZE_MAX));
        cr_assert(box_client_expect(&box, clients[0], "$1\r\nv\r\n"));
        cr_assert(box_client_expect(&box, clients[1], "$1\r\nv\r\n"));
        cr_assert(box_client_expect(&box, clients[2], "$-1\r\n"));
    }
    for (size_t i = 0; i < CLIENTS; i++)
        box_client_close(&box, clients[i]);
    replica_box_clear(&box);
}

Test(prefetch, changes_no_reply_of_a_client_that_it_skips) {
    static const struct {
        const char *before, *buffered, *replies;
    } cases[] = {
        {"SET a 1\r\n", GET_A, "+OK\r\n$1\r\n1\r\n"},
        {"MULTI\r\n", GET_A, "+OK\r\n+QUEUED\r\n"},
        {"", "*1\r\n$1\r\nx\r\n", "-ERR unknown command 'x', with args beginning with: \r\n"},
    };
    uint32_t leader = replica_box_begin(&box, 3);
    for (uint32_t node = 1; node <= 3; node++) {
        struct box_client *clients[COUNT_OF(cases)];
        struct session *sessions[COUNT_OF(cases)];
        for (size_t i = 0; i < COUNT_OF(cases); i++) {
            clients[i] = replica_box_client(&box, node);
            sessions[i] = clients[i]->session;
            box_client_send(&box, clients[i], cases[i].before);
            buffer_input(clients[i], bytes_of_text(cases[i].buffered));
        }
        prefetch_sessions(box.replicas[node], sessions, 1);
        prefetch_sessions(box.replicas[node], sessions, COUNT_OF(cases));
        for (size_t i = 0; i < COUNT_OF(cases); i++) {
            box_client_send(&box, clients[i], "");
            cr_expect(box_client_expect(&box, clients[i], cases[i].replies),
                      "row %zu on node %u, leader %u", i, node, leader);
            box_client_close(&box, clients[i]);
        }
    }
    replica_box_clear(&box);
}
