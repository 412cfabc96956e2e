/* Clients that cache what they have read, on nodes that come and go. */
#include "src/replica/session/tracking.h"

#include <criterion/criterion.h>
#include <stdio.h>

#include "base/memory.h"
#include "src/replica/session/session_internal.h"
#include "storages/core/acl/users.h"
#include "tests/unit/fixtures/replica_box.h"

static struct replica_box box;
static uint32_t leader;
static struct box_client *reader, *writer; /* on the two followers */

static void turn_on(struct box_client *client, uint8_t flags) {
    client->session->protocol = 3;
    session_track(box.replicas[client->node], client->session,
                  &(struct tracking_wish){.flags = flags});
}

static void begin(void) {
    if (box.count == 0) replica_box_init(&box, 3);
    leader = replica_box_start(&box);
    reader = replica_box_client(&box, leader % 3 + 1);
    writer = replica_box_client(&box, (leader + 1) % 3 + 1);
    turn_on(reader, 0);
    replica_box_run(&box, 1000 * 1000);
}

static void end(void) {
    box_client_close(&box, reader);
    box_client_close(&box, writer);
    replica_box_clear(&box);
}

static void exchange(struct box_client *client, const char *request, const char *expected) {
    box_client_send(&box, client, request);
    cr_expect(box_client_expect(&box, client, expected), "%s", request);
}

static void expect_silence(struct box_client *client, uint64_t us) {
    replica_box_run(&box, us);
    cr_expect_eq(client->replies.size, 0, "%.*s", (int)client->replies.size, client->replies.data);
    client->replies.size = 0;
}

#define PUSH ">2\r\n$10\r\ninvalidate\r\n"
#define K_IS_INVALID PUSH "*1\r\n$1\r\nk\r\n"
#define ALL_IS_INVALID PUSH "_\r\n"
#define CHANNEL "*3\r\n$7\r\nmessage\r\n$20\r\n__redis__:invalidate\r\n"

/* --- messages -----------------------------------------------------------------------------------
 */

/* Longer than all disks take, far shorter than until the next heartbeat. */
static void run_a_little(void) {
    for (int i = 0; i < 30; i++)
        replica_box_run(&box, 100);
}

Test(tracking, an_idle_node_hears_of_changes_at_once, .init = begin, .fini = end) {
    for (int i = 0; i < 20; i++) {
        exchange(reader, "GET k\r\n", i == 0 ? "_\r\n" : "$1\r\n1\r\n");
        replica_box_run(&box, 100 * 1000 + (uint64_t)i * 2500);
        box_client_send(&box, writer, "SET k 1\r\n");
        run_a_little();
        cr_assert_gt(reader->replies.size, 0, "attempt %d", i);
        exchange(reader, "", K_IS_INVALID);
        exchange(writer, "SET k 1\r\n", "+OK\r\n+OK\r\n");
        expect_silence(reader, 100 * 1000);
    }
    cr_expect_eq(replica_tracking_figures(box.replicas[reader->node]).keys, 0);
}

/* Reads that wait for their index are shown what is there when they run, and that is noted. */
Test(tracking, a_reply_leaves_before_its_key_is_invalid, .init = begin, .fini = end) {
    exchange(reader, "SET k 0\r\nGET k\r\nSET k 1\r\nGET k\r\nGET k\r\n",
             "+OK\r\n$1\r\n0\r\n+OK\r\n" K_IS_INVALID "$1\r\n1\r\n$1\r\n1\r\n");
    exchange(writer, "SET k 2\r\n", "+OK\r\n");
    exchange(reader, "", K_IS_INVALID);
}

/* The same of a command that had to wait. */
Test(tracking, an_answer_leaves_before_its_key_is_invalid, .init = begin, .fini = end) {
    exchange(reader, "LRANGE k 0 -1\r\n", "*0\r\n");
    box_client_send(&box, reader, "BLMOVE source k LEFT LEFT 0\r\n");
    expect_silence(reader, 100 * 1000);
    exchange(writer, "RPUSH source a\r\n", ":1\r\n");
    exchange(reader, "", "$1\r\na\r\n" K_IS_INVALID);
}

/* A script that reads shows the keys that it is given: in the log, as a read, in a group. */
Test(tracking, what_a_script_reads_is_noted, .init = begin, .fini = end) {
#define SCRIPT " \"return redis.call('get', 'other')\" 1 k\r\n"
    static const struct {
        const char *request, *before, *after; /* around the value */
    } cases[] = {
        {"EVAL" SCRIPT, "", ""},
        {"EVAL_RO" SCRIPT, "", ""},
        {"MULTI\r\nEVAL_RO" SCRIPT "EXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n", ""},
        {"MULTI\r\nEVAL" SCRIPT "SET k 1\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n",
         "+OK\r\n" K_IS_INVALID},
    };
    exchange(writer, "SET other 1\r\n", "+OK\r\n");
    exchange(reader, "EVAL \"return redis.call('set', 'x', '1')\" 1 k\r\n", "+OK\r\n");
    exchange(writer, "SET k 1\r\n", "+OK\r\n");
    expect_silence(reader, 100 * 1000);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        char expected[200];
        snprintf(expected, sizeof(expected), "%s$1\r\n1\r\n%s", cases[i].before, cases[i].after);
        exchange(reader, cases[i].request, expected);
        exchange(writer, "MSET other 1 k 1\r\n", "+OK\r\n");
        if (cases[i].after[0] == '\0') exchange(reader, "", K_IS_INVALID);
        expect_silence(reader, 100 * 1000);
    }
}

/* CLIENT CACHING YES; GET a; GET b */
Test(tracking, a_choice_travels_with_its_command, .init = begin, .fini = end) {
    turn_on(reader, TRACKING_OPTIN);
    exchange(reader, "GET k\r\n", "_\r\n");
    exchange(writer, "SET k 1\r\n", "+OK\r\n");
    expect_silence(reader, 100 * 1000);
    reader->session->tracking |= TRACKING_CHOSEN;
    exchange(reader, "GET k\r\nGET other\r\n", "$1\r\n1\r\n_\r\n");
    cr_expect_eq(replica_tracking_figures(box.replicas[reader->node]).keys, 1);
    exchange(writer, "MSET other 1 k 2\r\n", "+OK\r\n");
    exchange(reader, "", K_IS_INVALID);
}

Test(tracking, keys_expire, .init = begin, .fini = end) {
    exchange(writer, "SET k 1 PX 300\r\n", "+OK\r\n");
    exchange(reader, "GET k\r\n", "$1\r\n1\r\n");
    exchange(reader, "", K_IS_INVALID);
    exchange(reader, "GET k\r\n", "_\r\n");
    expect_silence(reader, 500 * 1000);
}

static void move_slots(struct slot_range range) {
    struct letter letter = {.kind = LETTER_SLOTS, .channel = bytes_of(&range, sizeof(range))};
    replica_take_news(box.replicas[reader->node], &letter);
}

Test(tracking, absent_keys_are_invalid_when_their_slot_moves, .init = begin, .fini = end) {
    uint16_t slot = key_slot(BYTES("k"));
    exchange(reader, "MGET k a b\r\n", "*3\r\n_\r\n_\r\n_\r\n");
    for (int round = 0; round < 2; round++) { /* The second time, the keys are indexed already. */
        move_slots((struct slot_range){slot + 1, slot + 100});
        expect_silence(reader, 100 * 1000);
        move_slots((struct slot_range){slot - 100, slot});
        exchange(reader, "", K_IS_INVALID);
        cr_expect_eq(replica_tracking_figures(box.replicas[reader->node]).keys, 2);
        exchange(reader, "GET k\r\n", "_\r\n");
    }
    exchange(writer, "SET k 1\r\n", "+OK\r\n");
    exchange(reader, "", K_IS_INVALID);
}

Test(tracking, too_many_moved_keys_invalidate_everything, .init = begin, .fini = end) {
    struct tracked_keys *keys = &box.replicas[reader->node]->tracking.keys;
    for (uint32_t i = 0; i < 70000; i++)
        tracked_keys_add(keys, bytes_of(&i, sizeof(i)), UINT32_MAX); /* for a client that is gone */
    move_slots((struct slot_range){0, 99});
    expect_silence(reader, 100 * 1000);
    cr_expect_eq(tracked_keys_count_slots(keys, (struct slot_range){0, 99}), 0);
    cr_expect_gt(tracked_keys_count(keys), 69000);
    move_slots((struct slot_range){0, SLOT_COUNT - 1});
    exchange(reader, "", ALL_IS_INVALID);
    cr_expect_eq(tracked_keys_count(keys), 0);
}

/* Who finds out that a key has expired hears that first. */
Test(tracking, a_read_that_waits_for_expiry_is_answered_first, .init = begin, .fini = end) {
    struct box_client *client = replica_box_client(&box, leader);
    turn_on(client, 0);
    replica_expire_lazily(box.replicas[leader], true);
    exchange(writer, "SET k 1 PX 300\r\n", "+OK\r\n");
    exchange(client, "GET k\r\n", "$1\r\n1\r\n");
    expect_silence(client, 500 * 1000);
    exchange(client, "MGET k other\r\n", "*2\r\n_\r\n_\r\n" K_IS_INVALID);
    box_client_close(&box, client);
}

Test(tracking, an_expiry_is_not_queued_behind_a_read_that_blocks, .init = begin, .fini = end) {
    struct box_client *client = replica_box_client(&box, leader);
    turn_on(client, 0);
    replica_expire_lazily(box.replicas[leader], true);
    exchange(writer, "SET k 1 PX 300\r\n", "+OK\r\n");
    exchange(client, "GET k\r\n", "$1\r\n1\r\n");
    expect_silence(client, 500 * 1000);
    exchange(client, "XREAD BLOCK 10 STREAMS k 0\r\n", K_IS_INVALID "_\r\n");
    box_client_close(&box, client);
}

/* --- in another one's place ---------------------------------------------------------------------
 */

Test(tracking, a_target_hears_once_it_has_subscribed, .init = begin, .fini = end) {
    struct box_client *target = replica_box_client(&box, reader->node);
    session_track(box.replicas[reader->node], reader->session,
                  &(struct tracking_wish){.target = target->session->id});
    exchange(reader, "GET k\r\n", "_\r\n");
    /* It is planned, and not applied: it would hear before it is confirmed. */
    box.cut[reader->node] = true;
    box_client_send(&box, target, "SUBSCRIBE a\r\n");
    cr_expect_eq(target->session->subscriptions, 1);
    struct letter letter = {.kind = LETTER_CHANGED, .channel = BYTES("k")};
    replica_take_news(box.replicas[reader->node], &letter);
    cr_expect_eq(target->session->output.size, 0);
    box.cut[reader->node] = false;
    exchange(target, "", "*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n");
    exchange(reader, "GET k\r\n", "_\r\n");
    exchange(writer, "SET k 1\r\n", "+OK\r\n");
    exchange(target, "", CHANNEL "*1\r\n$1\r\nk\r\n");
    exchange(writer, "FLUSHALL\r\n", "+OK\r\n");
    exchange(target, "", CHANNEL "$-1\r\n");
    exchange(reader, "GET k\r\n", "_\r\n");
    uint64_t id = target->session->id;
    box_client_close(&box, target);
    exchange(writer, "SET k 1\r\n", "+OK\r\n");
    char expected[100];
    snprintf(expected, sizeof(expected), ">2\r\n$21\r\ntracking-redir-broken\r\n:%llu\r\n",
             (unsigned long long)id);
    exchange(reader, "", expected);
    cr_expect(reader->session->tracking & TRACKING_BROKEN);
}

/* --- nodes that come and go ---------------------------------------------------------------------
 */

Test(tracking, another_leader_changes_nothing, .init = begin, .fini = end) {
    replica_box_kill(&box, leader);
    cr_assert(replica_box_settle(&box));
    reader->replies.size = 0; /* It may have been told to forget everything. */
    exchange(reader, "GET k\r\n", "_\r\n");
    exchange(writer, "SET k 1\r\n", "+OK\r\n");
    exchange(reader, "", K_IS_INVALID);
}

static uint64_t election_us(void) {
    return replica_timing(box.replicas[reader->node]).election_us;
}

static void cut_off(bool is_cut) {
    box.cut[reader->node] = is_cut;
    for (uint32_t node = 1; node <= 3; node++)
        if (node != reader->node && !is_cut)
            replica_peer_link(box.replicas[reader->node], node, true,
                              replica_box_moment(&box, reader->node));
}

Test(tracking, a_node_that_is_cut_off_says_so_once, .init = begin, .fini = end) {
    exchange(reader, "GET k\r\n", "_\r\n");
    cut_off(true);
    expect_silence(reader, election_us() / 2);
    replica_box_run(&box, election_us());
    exchange(reader, "", ALL_IS_INVALID);
    expect_silence(reader, 5 * election_us());
    cut_off(false);
    cr_assert(replica_box_settle(&box));
    exchange(reader, "GET k\r\n", "_\r\n");
    exchange(writer, "SET k 1\r\n", "+OK\r\n");
    exchange(reader, "", K_IS_INVALID);
    cut_off(true);
    replica_box_run(&box, 3 * election_us());
    exchange(reader, "", ALL_IS_INVALID);
}

/* The leader too, though nobody is silent whom it would have to hear. */
Test(tracking, a_leader_that_is_cut_off_says_so, .init = begin, .fini = end) {
    struct box_client *client = replica_box_client(&box, leader);
    turn_on(client, 0);
    exchange(client, "GET k\r\n", "_\r\n");
    expect_silence(client, 5 * election_us());
    box.cut[leader] = true;
    replica_box_run(&box, 3 * election_us());
    exchange(client, "", ALL_IS_INVALID);
    box_client_close(&box, client);
}

/* It hears the leader, and yet nothing of what changes. */
Test(tracking, a_node_that_lags_says_so, .init = begin, .fini = end) {
    exchange(reader, "GET k\r\n", "_\r\n");
    box.starved[reader->node] = true;
    exchange(writer, "SET k 1\r\n", "+OK\r\n");
    expect_silence(reader, election_us() / 2);
    replica_box_run(&box, election_us());
    exchange(reader, "", ALL_IS_INVALID);
    box.starved[reader->node] = false;
    exchange(reader, "GET k\r\n", "$1\r\n1\r\n");
    exchange(writer, "SET k 2\r\n", "+OK\r\n");
    exchange(reader, "", K_IS_INVALID);
}

Test(tracking, a_node_that_takes_no_part_says_so, .init = begin, .fini = end) {
    exchange(reader, "GET k\r\n", "_\r\n");
    replica_fail(box.replicas[reader->node], "it was told to fail");
    exchange(reader, "", ALL_IS_INVALID);
}

static void read_locally(struct replica_config *config) {
    config->read_mode = REPLICA_READ_LOCAL;
}

static void begin_with_local_reads(void) {
    replica_box_init(&box, 3);
    box.configure = read_locally;
    begin();
}

/* It still answers, and nobody is to keep that. */
Test(tracking, what_a_node_shows_while_cut_off_is_invalid, .init = begin_with_local_reads,
     .fini = end) {
    struct box_client *listener = replica_box_client(&box, reader->node);
    listener->session->protocol = 3;
    struct bytes prefix = BYTES("x");
    session_track(box.replicas[reader->node], listener->session,
                  &(struct tracking_wish){
                      .flags = TRACKING_BROADCAST, .prefixes = &prefix, .prefix_count = 1});
    exchange(reader, "GET k\r\n", "_\r\n");
    cut_off(true);
    replica_box_run(&box, 3 * election_us());
    exchange(reader, "", ALL_IS_INVALID);
    exchange(writer, "SET k 1\r\n", "+OK\r\n");
    exchange(reader, "GET k\r\n", "_\r\n" K_IS_INVALID);
    exchange(listener, "MGET k x1\r\n",
             ALL_IS_INVALID "*2\r\n_\r\n_\r\n" PUSH "*1\r\n$2\r\nx1\r\n");
    cut_off(false);
    cr_assert(replica_box_settle(&box));
    replica_box_run(&box, 500 * 1000);
    exchange(reader, "GET k\r\n", "$1\r\n1\r\n");
    exchange(writer, "SET k 2\r\n", "+OK\r\n");
    exchange(reader, "", K_IS_INVALID);
    box_client_close(&box, listener);
}

static void begin_with_small_logs(void) {
    replica_box_init(&box, 3);
    box.segment_size = 4096;
    begin();
}

/* What changed is not told one by one: nobody has seen it here. */
Test(tracking, a_snapshot_makes_everything_invalid, .init = begin_with_small_logs, .fini = end) {
    struct replica *replica = box.replicas[reader->node];
    exchange(reader, "GET k\r\n", "_\r\n");
    cut_off(true);
    replica_box_run(&box, 3 * election_us());
    exchange(reader, "", ALL_IS_INVALID);
    for (int i = 0; i < 100; i++) {
        char text[200];
        snprintf(text, sizeof(text), "SET key:%d %0100d\r\n", i, i);
        exchange(writer, text, "+OK\r\n");
    }
    cr_assert(replica_box_snapshot(&box, replica_box_leader(&box)));
    replica_box_run(&box, 50 * 1000);
    cut_off(false);
    cr_assert(replica_box_settle(&box));
    for (int i = 0; i < 200 && replica_statistics(replica)->snapshots_installed == 0; i++)
        replica_box_run(&box, 10 * 1000);
    cr_assert_eq(replica_statistics(replica)->snapshots_installed, 1);
    exchange(reader, "", ALL_IS_INVALID);
    exchange(reader, "GET k\r\n", "_\r\n");
    exchange(writer, "SET k 2\r\n", "+OK\r\n");
    exchange(reader, "", K_IS_INVALID);
}

/* --- bounds -------------------------------------------------------------------------------------
 */

Test(tracking, beyond_the_limit_some_are_forgotten, .init = begin, .fini = end) {
    struct replica *replica = box.replicas[reader->node];
    replica_set_tracked_keys_max(replica, 2);
    box_client_send(&box, reader, "MGET a b c d e\r\n");
    size_t expected = strlen("*5\r\n_\r\n_\r\n_\r\n_\r\n_\r\n") + 3 * strlen(K_IS_INVALID);
    for (int i = 0; i < 100 && reader->replies.size < expected; i++)
        replica_box_run(&box, 10 * 1000);
    cr_expect_eq(reader->replies.size, expected);
    cr_expect_eq(replica_tracking_figures(replica).keys, 2);
    cr_expect_eq(replica_tracking_figures(replica).items, 2);
    replica_set_tracked_keys_max(replica, 0);
}

/* While nobody caches, nothing is noted. */
Test(tracking, the_last_one_leaves_nothing, .init = begin, .fini = end) {
    struct replica *replica = box.replicas[reader->node];
    exchange(reader, "MGET a b\r\n", "*2\r\n_\r\n_\r\n");
    cr_expect_eq(replica_tracking_figures(replica).items, 2);
    session_untrack(replica, reader->session);
    cr_expect_eq(replica_tracking_figures(replica).items, 0);
    exchange(reader, "MGET a b\r\n", "*2\r\n_\r\n_\r\n");
    cr_expect_eq(replica_tracking_figures(replica).items, 0);
    exchange(writer, "MSET a 1 b 1\r\n", "+OK\r\n");
    expect_silence(reader, 100 * 1000);
    turn_on(reader, 0);
}

/* --- the tables ---------------------------------------------------------------------------------
 */

enum { NAMES = 40, CLIENTS = 30, STEPS = 20000 };

/* Against a matrix of bits. */
Test(tracking, tracked_keys_know_who_was_shown_what) {
    static bool shown[NAMES][CLIENTS];
    struct tracked_keys keys = {.hash_seed = 1};
    struct random random;
    random_init(&random, 7);
    for (int step = 0; step < STEPS; step++) {
        char text[16];
        uint64_t name = random_below(&random, NAMES), client = random_below(&random, CLIENTS);
        struct bytes key =
            bytes_of(text, (size_t)snprintf(text, sizeof(text), "%u", (unsigned)name));
        if (random_below(&random, 40) > 0) {
            tracked_keys_add(&keys, key, client + 1);
            shown[name][client] = true;
            continue;
        }
        struct tracked_key *taken = tracked_keys_take(&keys, key);
        uint32_t count = 0;
        for (uint32_t i = 0; i < CLIENTS; i++) {
            if (!shown[name][i]) continue;
            cr_assert(taken != NULL && count < taken->count && taken->clients[count] == i + 1);
            count++;
            shown[name][i] = false;
        }
        cr_assert(taken == NULL ||
                  (taken->count == count && bytes_equal(tracked_key_name(taken), key)));
        memory_release(taken);
    }
    uint64_t items = 0;
    for (uint32_t i = 0; i < NAMES * CLIENTS; i++)
        items += shown[i / CLIENTS][i % CLIENTS];
    cr_expect_eq(keys.items, items);
    tracked_keys_drop(&keys);
    cr_expect_eq(keys.items, 0);
    cr_expect(tracked_keys_free_some(&keys, 3));
    tracked_keys_add(&keys, BYTES("a"), 1);
    tracked_keys_clear(&keys);
}

/* --- broadcasts and options ------------------------------------------------------------------- */

static void listen_to(struct box_client *client, uint8_t flags, const struct bytes *prefixes,
                      uint32_t count) {
    client->session->protocol = 3;
    session_track(box.replicas[client->node], client->session,
                  &(struct tracking_wish){TRACKING_BROADCAST | flags, 0, prefixes, count});
}

Test(tracking, a_broadcast_has_the_sorted_keys_of_one_prefix, .init = begin, .fini = end) {
    static const struct bytes prefixes[] = {BYTES("m"), BYTES("z"), BYTES("b"), BYTES("m")};
    struct replica *replica = box.replicas[reader->node];
    struct box_client *other = replica_box_client(&box, reader->node);
    exchange(reader, "GET k\r\n", "_\r\n");
    listen_to(reader, 0, prefixes, COUNT_OF(prefixes));
    listen_to(other, 0, prefixes, 1);
    struct buffer list = {0};
    cr_expect_eq(session_prefixes(replica, reader->session, &list), 3);
    cr_expect_eq(session_prefixes(replica, other->session, &list), 1);
    buffer_clear(&list);

    exchange(reader, "GET b1\r\n", "_\r\n");
    exchange(writer, "MSET m2 1 k 1 b1 1 m1 1 m2 2\r\n", "+OK\r\n");
    exchange(reader, "", PUSH "*1\r\n$2\r\nb1\r\n" PUSH "*2\r\n$2\r\nm1\r\n$2\r\nm2\r\n");
    exchange(other, "", PUSH "*2\r\n$2\r\nm1\r\n$2\r\nm2\r\n");

    session_track(replica, reader->session, NULL);
    exchange(writer, "MSET b1 1 m1 1\r\n", "+OK\r\n");
    exchange(other, "", PUSH "*1\r\n$2\r\nm1\r\n");
    expect_silence(reader, 100 * 1000);
    box_client_close(&box, other);
}

Test(tracking, noloop_omits_keys_that_only_this_client_changed, .init = begin, .fini = end) {
    struct replica *replica = box.replicas[reader->node];
    turn_on(reader, TRACKING_NOLOOP);
    exchange(reader, "GET k\r\nSET k 1\r\nGET k\r\n", "_\r\n+OK\r\n$1\r\n1\r\n");
    exchange(writer, "SET k 2\r\n", "+OK\r\n");
    exchange(reader, "", K_IS_INVALID);

    listen_to(reader, TRACKING_NOLOOP, NULL, 0);
    exchange(reader, "SET \"\" 1\r\n", "+OK\r\n");
    expect_silence(reader, 100 * 1000);
    replica_hold(replica, true); /* Both writes are applied in one iteration. */
    box_client_send(&box, reader, "MSET own 1 k 1\r\n");
    exchange(writer, "SET k 2\r\n", "+OK\r\n");
    replica_box_run(&box, 100 * 1000);
    replica_hold(replica, false);
    exchange(reader, "", "+OK\r\n" K_IS_INVALID);
}

Test(tracking, a_choice_covers_one_command_or_transaction) {
#define QUEUED "+OK\r\n+QUEUED\r\n"
    static const struct {
        const char *request, *reply;
        uint64_t chosen_keys, other_keys; /* read with the choice, and after it has ended */
    } cases[] = {
        {"GET \"\"\r\nMGET a b\r\n", "_\r\n*2\r\n_\r\n_\r\n", 1, 2},
        {"MULTI\r\nGET k\r\nEXEC\r\nMGET a b\r\n", QUEUED "*1\r\n_\r\n*2\r\n_\r\n_\r\n", 1, 2},
        {"MULTI\r\nGET k\r\nDISCARD\r\nGET a\r\n", QUEUED "+OK\r\n_\r\n", 0, 1},
        {"GET\r\nGET a\r\n", "-ERR wrong number of arguments for 'get' command\r\n_\r\n", 0, 1},
        {"SET k 1\r\nGET a\r\n", "+OK\r\n_\r\n", 0, 1},
    };
    for (size_t i = 0; i < 2 * COUNT_OF(cases); i++) {
        bool opts_in = i % 2 == 0;
        replica_box_init(&box, 3);
        begin();
        turn_on(reader, opts_in ? TRACKING_OPTIN : TRACKING_OPTOUT);
        reader->session->tracking |= TRACKING_CHOSEN;
        exchange(reader, cases[i / 2].request, cases[i / 2].reply);
        cr_expect_eq(replica_tracking_figures(box.replicas[reader->node]).keys,
                     opts_in ? cases[i / 2].chosen_keys : cases[i / 2].other_keys, "case %zu", i);
        end();
    }
}

Test(tracking, a_watched_transaction_tracks_only_with_a_choice, .init = begin, .fini = end) {
    turn_on(reader, TRACKING_OPTIN);
    for (uint64_t is_chosen = 0; is_chosen <= 1; is_chosen++) {
        exchange(reader, "WATCH w\r\n", "+OK\r\n");
        if (is_chosen) reader->session->tracking |= TRACKING_CHOSEN;
        exchange(reader, "MULTI\r\nGET k\r\nEXEC\r\n", QUEUED "*1\r\n_\r\n");
        cr_expect_eq(replica_tracking_figures(box.replicas[reader->node]).keys, is_chosen);
    }
}

Test(tracking, a_resp2_client_gets_no_push, .init = begin, .fini = end) {
    reader->session->protocol = 2;
    for (uint64_t target = 0; target <= 1; target++) { /* none, and one that does not exist */
        session_track(box.replicas[reader->node], reader->session,
                      &(struct tracking_wish){.target = target * UINT32_MAX});
        exchange(reader, "EXISTS k\r\n", ":0\r\n");
        exchange(writer, "SET k 1\r\nDEL k\r\n", "+OK\r\n:1\r\n");
        expect_silence(reader, 100 * 1000);
        cr_expect_eq((reader->session->tracking & TRACKING_BROKEN) != 0, target);
    }
}

Test(tracking, a_client_that_turned_it_off_gets_nothing, .init = begin, .fini = end) {
    struct box_client *other = replica_box_client(&box, reader->node);
    turn_on(other, 0);
    exchange(reader, "GET k\r\n", "_\r\n");
    session_track(box.replicas[reader->node], reader->session, NULL);
    exchange(writer, "SET k 1\r\n", "+OK\r\n");
    expect_silence(reader, 100 * 1000);
    box_client_close(&box, other);
}

Test(tracking, many_keys_are_forgotten_over_several_iterations, .init = begin, .fini = end) {
    struct replica *replica = box.replicas[reader->node];
    struct buffer request = {0};
    buffer_append_bytes(&request, BYTES("EXISTS"));
    for (int i = 0; i < 9000; i++)
        buffer_append_format(&request, " %d", i);
    buffer_append(&request, "\r\n", 3);
    replica_set_tracked_keys_max(replica, 0);
    exchange(reader, request.data, ":0\r\n");
    replica_set_tracked_keys_max(replica, 7500);
    cr_expect(replica_tend_tracking(replica));
    cr_expect_eq(replica_tracking_figures(replica).keys, 8000);
    cr_expect_not(replica_tend_tracking(replica));
    cr_expect_eq(replica_tracking_figures(replica).keys, 7500);
    exchange(writer, "FLUSHALL\r\n", "+OK\r\n");
    replica_box_run(&box, 100 * 1000);
    cr_expect_eq(replica_tracking_figures(replica).keys, 0);
    cr_expect_not(replica_tend_tracking(replica));
    buffer_clear(&request);
}

Test(tracking, a_broadcast_may_lose_its_last_listener, .init = begin, .fini = end) {
    struct replica *replica = box.replicas[reader->node];
    listen_to(reader, 0, NULL, 0);
    replica_take_news(replica, &(struct letter){.kind = LETTER_CHANGED, .channel = BYTES("k")});
    session_track(replica, reader->session, NULL);
    expect_silence(reader, 100 * 1000);
}

/* --- permissions ------------------------------------------------------------------------------ */

#define NAME(key) PUSH "*1\r\n$1\r\n" key "\r\n"

static void set_rules(const char *rules) {
    char request[200];
    snprintf(request, sizeof(request), "RAFT USER app resetchannels reset on +@all %s\r\n", rules);
    exchange(writer, request, "+OK\r\n");
    replica_box_run(&box, 200 * 1000);
}

static void log_in(uint32_t user) {
    replica_session_log_in(box.replicas[reader->node], reader->session, user);
}

static uint32_t app(void) {
    return storages_find_user(replica_storages(box.replicas[reader->node]), BYTES("app"))->number;
}

static void restart_tracking(uint8_t flags) {
    session_track(box.replicas[reader->node], reader->session, NULL);
    turn_on(reader, flags);
}

static void expect_after_writes(const char *expected) {
    exchange(writer, "MSET a 1 b 1\r\n", "+OK\r\n");
    exchange(reader, "", expected);
    expect_silence(reader, 200 * 1000);
}

Test(tracking, a_broadcast_names_only_readable_keys, .init = begin, .fini = end) {
#define BOTH PUSH "*2\r\n$1\r\na\r\n$1\r\nb\r\n"
    static const struct {
        const char *rules, *expected;
    } cases[] = {
        {"~a", NAME("a")}, {"%W~a %R~b", NAME("b")},
        {"~c", ""},        {"~c \"(~b)\"", NAME("b")},
        {"~*", BOTH},      {"~* db=0", BOTH},
        {"~* db=1", ""},   {"~a db=1 \"(~b db=0,1)\"", NAME("b")},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        set_rules(cases[i].rules);
        log_in(app());
        restart_tracking(TRACKING_BROADCAST | (i % 2 == 0 ? 0 : TRACKING_NOLOOP));
        expect_after_writes(cases[i].expected);
    }
    log_in(USER_OPERATOR);
    expect_after_writes(BOTH);
}

Test(tracking, a_change_of_an_unknown_database_is_named, .init = begin, .fini = end) {
    set_rules("~* db=1");
    log_in(app());
    restart_tracking(TRACKING_BROADCAST);
    reader->session->is_standalone = true;
    replica_take_foreign_change(box.replicas[reader->node], &(struct letter){.channel = BYTES("a")},
                                0);
    exchange(reader, "", NAME("a"));
    reader->session->is_standalone = false;
}

Test(tracking, a_broadcast_follows_changed_permissions, .init = begin, .fini = end) {
    set_rules("~a");
    restart_tracking(TRACKING_BROADCAST);
    log_in(app());
    exchange(writer, "SET a 1\r\n", "+OK\r\n");
    exchange(reader, "", NAME("a"));
    expect_after_writes(ALL_IS_INVALID NAME("a"));
    set_rules("~a &news");
    log_in(app());
    expect_after_writes(NAME("a"));
    set_rules("~*");
    set_rules("~a");
    expect_after_writes(ALL_IS_INVALID NAME("a"));
    set_rules("~b");
    expect_after_writes(ALL_IS_INVALID NAME("b"));
}

Test(tracking, an_unknown_user_gets_no_name, .init = begin, .fini = end) {
    session_await_user(reader->session);
    restart_tracking(TRACKING_BROADCAST);
    expect_after_writes(ALL_IS_INVALID);
    expect_after_writes(ALL_IS_INVALID);
    log_in(1000);
    expect_after_writes(ALL_IS_INVALID);
    expect_after_writes("");
}

Test(tracking, a_key_that_was_read_is_not_named_after_its_denial, .init = begin, .fini = end) {
    exchange(reader, "EXISTS a b\r\n", ":0\r\n");
    set_rules("%W~a");
    log_in(app());
    expect_after_writes(NAME("a") ALL_IS_INVALID);
}
