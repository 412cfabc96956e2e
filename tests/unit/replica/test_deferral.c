/* Commands that find their batch's allowance used up are proposed again, in order and once. */
#include <criterion/criterion.h>

#include "src/replica/consensus/consensus_internal.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/storages.h"
#include "tests/unit/fixtures/replica_box.h"

#define FULL "-" REPLY_NO_MEMORY "\r\n"
#define GROW(key) "SETRANGE " key " 999999 x\r\n"
#define GROWN ":1000000\r\n"

enum { MS = 1000, OVERSHOOT = 3 << 20 };

static struct replica_box box;

static void report(uint32_t node, int64_t room_bytes, bool evicts) {
    struct replica_memory memory = {room_bytes, OVERSHOOT, evicts, .has_eviction = true};
    replica_report_memory(box.replicas[node], &memory);
}

/* Returns a client of a follower whose node has room for one GROW. */
static struct box_client *begin(void) {
    uint32_t node = replica_box_begin(&box, 3) % 3 + 1;
    replica_box_run(&box, 1000 * MS);
    cr_assert_geq(storages_level(replica_storages(box.replicas[node])), LEVEL_OF_LIMITS);
    report(node, 1000, false);
    return replica_box_client(&box, node);
}

static void end(struct box_client *client) {
    box_client_close(&box, client);
    replica_box_run(&box, 500 * MS);
    uint64_t digest = storages_digest(replica_storages(box.replicas[1]));
    for (uint32_t node = 1; node <= 3; node++) {
        replica_check(box.replicas[node]);
        cr_expect_eq(storages_digest(replica_storages(box.replicas[node])), digest);
    }
    replica_box_clear(&box);
}

static const struct {
    const char *requests; /* behind one GROW */
    const char *if_full;  /* their replies if the node then cannot make room */
    const char *if_free;  /* and if it has room again */
} cases[] = {
    {"SET k 1\r\nGET k\r\nDEL none\r\n", FULL "$-1\r\n:0\r\n", "+OK\r\n$1\r\n1\r\n:0\r\n"},
    {"SET k 1\r\nDEL a\r\nSET k 2\r\n", FULL ":1\r\n+OK\r\n", "+OK\r\n:1\r\n+OK\r\n"},
    {"BLMOVE none l LEFT LEFT 0.01\r\n", FULL, "*-1\r\n"},
    {"EVAL \"return redis.pcall('INCR', 'n')\" 0\r\n", FULL, ":1\r\n"},
    {"EVAL \"redis.call('DEL', 'none') return redis.call('INCR', 'n')\" 0\r\n", ":1\r\n", ":1\r\n"},
};

Test(deferral, retries_or_refuses_by_the_next_report) {
    for (size_t i = 0; i < 2 * COUNT_OF(cases); i++) {
        bool is_full = i % 2 == 0;
        struct box_client *client = begin();
        box_client_send(&box, client, GROW("a"));
        box_client_send(&box, client, cases[i / 2].requests);
        replica_box_run(&box, 100 * MS);
        cr_expect(box_client_expect(&box, client, GROWN), "case %zu", i / 2);
        report(client->node, is_full ? -1000 : 1000, false);
        cr_expect(
            box_client_expect(&box, client, is_full ? cases[i / 2].if_full : cases[i / 2].if_free),
            "case %zu", i / 2);
        end(client);
    }
}

Test(deferral, refuses_a_transaction_as_a_whole) {
    struct box_client *client = begin();
    box_client_send(&box, client, GROW("a") "MULTI\r\nDEL a\r\nSET k 1\r\nEXEC\r\nEXISTS a\r\n");
    replica_box_run(&box, 100 * MS);
    report(client->node, -1000, false);
    cr_expect(box_client_expect(&box, client,
                                GROWN "+OK\r\n+QUEUED\r\n+QUEUED\r\n-EXECABORT Transaction "
                                      "discarded because of: " REPLY_NO_MEMORY "\r\n:1\r\n"));
    end(client);
}

/* DEL needs no memory, so only the skipping of its batch keeps it behind the deferred SET. */
Test(deferral, skips_later_batches_also_after_a_snapshot) {
    struct box_client *client = begin();
    struct replica *replica = box.replicas[client->node];
    box.cut[client->node] = true;
    box_client_send(&box, client, GROW("a") "SET k 1\r\n");
    replica_seal(replica, 0);
    box_client_send(&box, client, "DEL k\r\n");
    replica_seal(replica, 0);
    cr_assert_eq(replica->proposer.inflight_count, 2);
    box.cut[client->node] = false;
    replica_resend(replica, 0);
    cr_expect(box_client_expect(&box, client, GROWN));
    replica_box_run(&box, 200 * MS);

    uint32_t other = 6 - client->node - replica_box_leader(&box);
    cr_assert(replica_box_snapshot(&box, other));
    replica_box_kill(&box, other);
    replica_box_boot(&box, other);
    cr_assert(replica_box_settle(&box));
    cr_expect_eq(storages_meter(replica_storages(box.replicas[other]))->deferred_nodes,
                 1u << client->node);

    report(client->node, 1000, false);
    cr_expect(box_client_expect(&box, client, "+OK\r\n:1\r\n"));
    end(client);
}

Test(deferral, waits_for_eviction_and_lets_it_pass) {
    struct box_client *client = begin(), *evictor = replica_box_client(&box, client->node);
    box_client_send(&box, client, GROW("a") GROW("b"));
    cr_expect(box_client_expect(&box, client, GROWN));
    box_client_send(&box, evictor, "RAFT EVICT \"\"\r\n");
    report(client->node, -1000, true);
    cr_expect(box_client_expect(&box, evictor, ":0\r\n"));
    cr_expect_eq(storages_db_size(replica_storages(box.replicas[client->node]), 0), 1);
    report(client->node, 1000, true);
    cr_expect(box_client_expect(&box, client, GROWN));
    box_client_close(&box, evictor);
    end(client);
}

/* The writes that fill the window are deferred, so they never leave it without the eviction. */
Test(deferral, lets_an_eviction_pass_that_met_a_full_window) {
    struct box_client *client = begin(), *evictor = replica_box_client(&box, client->node);
    struct replica *replica = box.replicas[client->node];
    box_client_send(&box, client, GROW("a") GROW("b"));
    replica->config.inflight_bytes_max = 1;
    box_client_send(&box, evictor, "RAFT EVICT \"\"\r\n");
    cr_expect(box_client_expect(&box, client, GROWN));
    cr_assert(replica->deferral.is_holding);
    report(client->node, -1000, true);
    cr_expect(box_client_expect(&box, evictor, ":0\r\n"));
    report(client->node, 1000, true);
    cr_expect(box_client_expect(&box, client, GROWN));
    box_client_close(&box, evictor);
    end(client);
}

Test(deferral, retries_when_the_limit_is_removed) {
    struct box_client *client = begin();
    box_client_send(&box, client, GROW("a") GROW("b") GROW("c"));
    cr_expect(box_client_expect(&box, client, GROWN));
    replica_report_memory(box.replicas[client->node], NULL);
    cr_expect(box_client_expect(&box, client, GROWN GROWN));
    end(client);
}

Test(deferral, accepts_any_reported_amount) {
    struct box_client *client = begin();
    report(client->node, INT64_MAX, false);
    box_client_send(&box, client, GROW("a") GROW("b"));
    cr_expect(box_client_expect(&box, client, GROWN GROWN));
    report(client->node, INT64_MIN, false);
    box_client_send(&box, client, GROW("c"));
    replica_box_run(&box, 100 * MS);
    report(client->node, INT64_MIN, false);
    cr_expect(box_client_expect(&box, client, FULL));
    end(client);
}

Test(deferral, refuses_a_transaction_that_would_exceed_the_overshoot) {
    struct box_client *client = begin();
    box_client_send(&box, client, "MULTI\r\nGET a\r\nSETRANGE a 9999999 x\r\nEXEC\r\nEXISTS a\r\n");
    cr_expect(box_client_expect(&box, client,
                                "+OK\r\n+QUEUED\r\n+QUEUED\r\n-EXECABORT Transaction "
                                "discarded because of: " REPLY_TOO_LARGE "\r\n:0\r\n"));
    end(client);
}
