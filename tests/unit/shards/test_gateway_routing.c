/* test_gateway_routing.c: what the gateway of shard A does when another shard returns a command,
 * sends a malformed answer, does not answer, or leaves the cluster. */
#include "src/replica/gateway/gateway.h"
#include "src/replica/remote/protocol.h"
#include "tests/unit/shards/gateway_fixture.h"

#define UNKNOWN(reason) "-UNKNOWN " reason ": this command may or may not have been executed"
#define MALFORMED UNKNOWN("its shard sent a malformed reply")
#define NO_ANSWER                                                                                  \
    "-CLUSTERDOWN the shard of this key does not answer: this attempt was not executed"
#define NOT_SERVED "-CLUSTERDOWN Hash slot not served"
#define POPPED "*2 $1 b $1 x"
#define SHA "e0e1f9fabfc9d4800c877a703b823ac0578ff8db" /* return 1 */

enum { WAIT_US = 500 * MS, NONCE_END = 9, READ_RESULTS_HEAD = 25 };

/* --- the fixture: a network that edits the messages from B to A ------------------------------- */

/* Where the test's results go. EDIT_UNITS keeps the RESULT_BATCH of the real ones. */
enum edit { EDIT_ALL, EDIT_UNITS, EDIT_BEFORE, EDIT_AFTER };

static struct {
    struct buffer results, last; /* `last`: a message from B, up to its nonce */
    enum edit edit;
    uint32_t edits_left, malformed;
    uint8_t flags;                       /* added to each status */
    uint64_t lost_through, origin_shift; /* likewise */
    bool drops_batches, drops_reports;
} network;

static struct replica *gateway; /* A's only node */

static enum error deliver(uint32_t group, struct bytes message) {
    struct replica_moment moment = replica_box_moment(&box.groups[group], 1);
    enum error error = replica_shard_message(box.groups[group].replicas[1], message, moment);
    replica_turn_end(box.groups[group].replicas[1], moment);
    return error;
}

static void put_results(struct buffer *out, struct bytes real) {
    if (network.edit == EDIT_AFTER) buffer_append_bytes(out, real);
    if (network.edit == EDIT_UNITS && real.data[0] == RESULT_BATCH)
        buffer_append(out, real.data, RESULT_HEAD + sizeof(uint64_t));
    buffer_append_bytes(out, buffer_bytes(&network.results));
    if (network.edit == EDIT_BEFORE) buffer_append_bytes(out, real);
    network.edits_left--;
}

static void put_status(struct buffer *out, struct remote_status status) {
    status.flags |= network.flags;
    status.origin += network.origin_shift;
    if (network.lost_through != 0) status.through = network.lost_through;
    remote_status_put(&status, out);
    struct wire blocks = {.rest = status.blocks};
    if (network.edits_left > 0 && blocks.rest.size > 0) {
        buffer_append_u64(out, wire_u64(&blocks));
        size_t mark = out->size;
        buffer_append_u32(out, 0);
        put_results(out, wire_sized(&blocks));
        store_u32(out->data + mark, (uint32_t)(out->size - mark - sizeof(uint32_t)));
    }
    buffer_append_bytes(out, blocks.rest);
}

static void edit_and_deliver(struct bytes message) {
    struct bytes body = body_of(message);
    struct buffer out = {0};
    struct remote_status status;
    buffer_append(&out, message.data, message.size - body.size);
    network.last.size = 0;
    buffer_append(&network.last, message.data, out.size + NONCE_END);
    if (body.data[0] == REMOTE_STATUS && remote_status_read(body, &status)) {
        put_status(&out, status);
    } else if (network.edits_left > 0) {
        buffer_append(&out, body.data, READ_RESULTS_HEAD);
        put_results(&out, bytes_slice(body, READ_RESULTS_HEAD, SIZE_MAX));
    } else {
        buffer_append_bytes(&out, body);
    }
    network.malformed += deliver(A, buffer_bytes(&out)) != ERROR_NONE;
    buffer_clear(&out);
}

static void intercept(uint32_t from, struct replica *replica) {
    for (struct shard_message *message; (message = replica_next_shard_message(replica)) != NULL;) {
        struct bytes bytes = buffer_bytes(&message->body);
        uint32_t to = (uint32_t)(message->to.host[0] - 'a');
        bool is_remote = bytes.data[1] == MESSAGE_REMOTE;
        bool is_dropped =
            (box.unreachable[from] >> to & 1) != 0 ||
            (network.drops_reports && to == A && bytes.data[1] == MESSAGE_REPORT) ||
            (network.drops_batches && is_remote && body_of(bytes).data[0] == REMOTE_BATCH);
        if (!is_dropped && is_remote && from == B && to == A)
            edit_and_deliver(bytes);
        else if (!is_dropped)
            cr_assert_eq(deliver(to, bytes), ERROR_NONE);
        shard_message_destroy(message);
    }
}

static void edit_next(enum edit edit, uint32_t count) {
    network.edit = edit;
    network.edits_left = count;
    network.results.size = network.malformed = 0;
}

/* RETURN_NOT_OWNED names a shard that does not exist as the owner of all slots. */
static void add_return(uint8_t reason) {
    struct unit_return returned = {.reason = reason, .range = {0, SLOT_COUNT - 1}, .epoch = 1000};
    size_t mark = result_begin(&network.results, RESULT_RETURNED);
    unit_return_put(&returned, &network.results);
    result_end(&network.results, mark);
}

/* `words` are separated by spaces. A LETTER_MOVED has no time-out. */
static void add_letter(struct letter letter, const char *words, size_t missing_bytes) {
    struct buffer text = {0};
    if (letter.kind == LETTER_MOVED) buffer_append_u64(&text, UINT64_MAX);
    for (size_t size; *words != '\0'; words += size + (words[size] == ' ')) {
        size = strcspn(words, " ");
        wire_put_sized(&text, bytes_of(words, size));
    }
    text.size -= missing_bytes;
    letter.text = buffer_bytes(&text);
    size_t mark = result_begin(&network.results, RESULT_LETTER);
    letter_put(&letter, &network.results);
    result_end(&network.results, mark);
    buffer_clear(&text);
}

static void start(void) {
    begin(1);
    box.drive = intercept;
    gateway = shard_box_replica(&box, A);
    gateway->config.unsealed_wait_us = WAIT_US;
    gateway->config.give_up_wait_us = 4 * WAIT_US;
}

static void stop(void) {
    end();
    buffer_clear(&network.results);
    buffer_clear(&network.last);
}

TestSuite(routing, .init = start, .fini = stop);

/* Replaces the newest client. */
static struct client *reconnect(void) {
    if (client_count > 0) leave(&clients[--client_count]);
    return connect_to(A, true);
}

static uint64_t batches(void) {
    return replica_gateway_figures(gateway).batches;
}

/* --- edited answers --------------------------------------------------------------------------- */

Test(routing, malformed_results_fail_their_commands) {
    static const char read_error[] = "-ERR the shard of this key sent a malformed reply";
    static const struct {
        const char *command, *reply;
        enum edit edit;
        uint8_t kind; /* of a result that precedes a valid reply; 0: there is neither */
        struct bytes body;
        size_t missing_bytes;
    } cases[] = {
        {"SET b 1\r\n", MALFORMED, EDIT_UNITS, 0, BYTES(""), 0},
        {"SET b 1\r\n", MALFORMED, EDIT_UNITS, RESULT_BATCH, BYTES("\1\0\0\0\0\0\0\0"), 0},
        {"SET b 1\r\n", MALFORMED, EDIT_ALL, RESULT_BATCH, BYTES("\1"), 0},
        {"SET b 1\r\n", MALFORMED, EDIT_ALL, RESULT_BATCH, BYTES("\2\0\0\0\0\0\0\0"), 0},
        {"SET b 1\r\n", MALFORMED, EDIT_ALL, RESULT_PART, BYTES(""), 0},
        {"SET b 1\r\n", MALFORMED, EDIT_UNITS, RESULT_BLOCKED, BYTES(""), 0},
        {"SET b 1\r\n", MALFORMED, EDIT_UNITS, RESULT_RETURNED, BYTES(""), 0},
        {"SET b 1\r\n", MALFORMED, EDIT_UNITS, RESULT_LETTER, BYTES("\0"), 0},
        {"SET b 1\r\n", MALFORMED, EDIT_UNITS, 99, BYTES(""), 0},
        {"SET b 1\r\n", MALFORMED, EDIT_UNITS, RESULT_NOTICE, BYTES(""), 1},
        {"GET b\r\n", read_error, EDIT_ALL, 0, BYTES(""), 0},
        {"GET b\r\n", read_error, EDIT_ALL, RESULT_WATCHED, BYTES(""), 0},
        {"GET b\r\n", "$1 1", EDIT_ALL, RESULT_REPLY, BYTES("$1\r\n1\r\n"), 0},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct client *client = reconnect();
        edit_next(cases[i].edit, 1);
        if (cases[i].kind != 0) {
            result_put(&network.results, cases[i].kind, cases[i].body);
            result_put(&network.results, RESULT_REPLY, BYTES("+OK\r\n"));
        }
        network.results.size -= cases[i].missing_bytes;
        cr_expect_str_eq(ask(client, cases[i].command), cases[i].reply, "case %zu", i);
        cr_expect_eq(network.malformed, 1, "case %zu", i);
        cr_expect_eq(is_ending(client), cases[i].command[0] == 'S', "case %zu", i);
    }
    struct client *client = block(reconnect(), "BLPOP {b}list 0\r\n");
    edit_next(EDIT_BEFORE, 1);
    result_put(&network.results, RESULT_BATCH, BYTES("\2\0\0\0\0\0\0\0"));
    EXPECT(call(B, "RPUSH", "{b}list", "x"), ":1");
    EXPECT(next(client), MALFORMED);
}

Test(routing, truncated_messages_are_rejected_and_unknown_ones_ignored) {
    static const struct {
        uint8_t type;
        size_t missing_bytes; /* of the type and the nonce */
        enum error error;
    } cases[] = {
        {REMOTE_STATUS, 9, ERROR_MALFORMED},   {REMOTE_STATUS, 1, ERROR_MALFORMED},
        {REMOTE_STATUS, 0, ERROR_MALFORMED},   {REMOTE_READ_RESULTS, 0, ERROR_MALFORMED},
        {REMOTE_REDIRECT, 0, ERROR_MALFORMED}, {99, 0, ERROR_NONE},
    };
    struct client *client = block(reconnect(), "BLPOP b 0\r\n");
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        network.last.data[network.last.size - NONCE_END] = (char)cases[i].type;
        size_t size = network.last.size - cases[i].missing_bytes;
        cr_expect_eq(deliver(A, bytes_of(network.last.data, size)), cases[i].error, "case %zu", i);
    }
    EXPECT(call(B, "RPUSH", "b", "x"), ":1");
    EXPECT(next(client), POPPED);
}

Test(routing, invalid_letters_do_not_change_a_blocked_clients_reply) {
    static const struct {
        enum edit edit;
        enum letter_kind kind;
        size_t channel_size;
        const char *words;
        size_t missing_bytes;
    } cases[] = {
        {EDIT_BEFORE, LETTER_MOVED, 1, "", 1},
        {EDIT_BEFORE, LETTER_MOVED, 0, "blpop c 0", 0},
        {EDIT_BEFORE, LETTER_MOVED, 1, "blpop c 100", 1},
        {EDIT_BEFORE, LETTER_MOVED, 1, "blpop", 0},
        {EDIT_BEFORE, LETTER_MOVED, 1, "blpop c", 0},
        {EDIT_BEFORE, LETTER_MOVED, 1, "unknown c 0", 0},
        {EDIT_BEFORE, LETTER_MOVED, 1, "get c", 0},
        {EDIT_BEFORE, LETTER_MOVED, 1, "flushall sync", 0},
        {EDIT_BEFORE, LETTER_MOVED, 1, "set c 1", 0},
        {EDIT_BEFORE, LETTER_LINE, 0, "text", 0},
        {EDIT_AFTER, LETTER_UNDO, 0, "lpush b x", 0},
        {EDIT_AFTER, LETTER_ANSWER, 0, "again", 0},
    };
    struct client *elsewhere = block(connect_to(A, true), "BLPOP c 0\r\n");
    struct client *client = connect_to(A, true);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        block(client, "BLPOP b 0\r\n");
        edit_next(cases[i].edit, 1);
        struct letter letter = {.kind = cases[i].kind,
                                .client = client->box->session->id,
                                .channel = bytes_of("", cases[i].channel_size)};
        add_letter(letter, cases[i].words, cases[i].missing_bytes);
        add_letter((struct letter){.kind = LETTER_ANSWER, .client = elsewhere->box->session->id},
                   "from B", 0);
        cr_expect_str_eq(call(B, "RPUSH", "b", "x"), ":1", "case %zu", i);
        cr_expect_str_eq(next(client), POPPED, "case %zu", i);
    }
    EXPECT(ask(client, "LLEN b\r\n"), ":0");
    EXPECT(after(MS, elsewhere), "");
}

Test(routing, a_moved_command_without_keys_gets_its_syntax_error) {
    static const char *const cases[][2] = {
        {"blmpop 0 0 b left", "-ERR numkeys should be greater than 0"},
        {"xreadgroup group g c count 1 noack", "-ERR syntax error"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct client *client = block(reconnect(), "BLPOP b 0\r\n");
        edit_next(EDIT_ALL, 1);
        add_letter((struct letter){.kind = LETTER_MOVED,
                                   .client = client->box->session->id,
                                   .channel = BYTES("\0")},
                   cases[i][0], 0);
        EXPECT(call(B, "RPUSH", "b", "x"), ":1");
        EXPECT(next(client), cases[i][1]);
    }
}

Test(routing, a_returned_command_is_sent_again_or_refused) {
    static const struct {
        const char *command;
        uint8_t reason, flags;
        uint64_t batches;
        const char *reply;
    } cases[] = {
        {"GET b\r\n", RETURN_NO_DISK, 0, 0, "$1 1"},
        {"SET b 1\r\n", RETURN_NO_DISK, 0, 1,
         "-MISCONF Errors writing to the log: no space left on the disks of the shard of this key: "
         "not executed"},
        {"GET b\r\n", RETURN_REASONS, 0, 0,
         "-ERR the shard of this key cannot run this command: not executed"},
        {"MGET a b\r\n", RETURN_NEEDS_LOG, 0, 1, "*2 $-1 $1 1"},
        {"WATCH b\r\n", RETURN_NEEDS_LOG, 0, 0, "+OK"},
        {"GET b\r\n", RETURN_NEEDS_LOG, STATUS_FULL, 0, "$1 1"},
    };
    EXPECT(ask(reconnect(), "SET b 1\r\n"), "+OK");
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        network.flags = cases[i].flags;
        shard_box_run(&box, cases[i].flags == 0 ? 0 : 110 * MS);
        uint64_t before = batches();
        edit_next(EDIT_UNITS, 1);
        add_return(cases[i].reason);
        cr_expect_str_eq(ask(reconnect(), cases[i].command), cases[i].reply, "case %zu", i);
        cr_expect_eq(batches() - before, cases[i].batches, "case %zu", i);
    }
    edit_next(EDIT_UNITS, 1);
    result_put(&network.results, RESULT_REST, bytes_of(&(uint8_t){RETURN_BEHIND}, 1));
    EXPECT(ask(reconnect(), "GET b\r\nSTRLEN b\r\n"), "$1 1 :1");
    cr_expect_eq(network.malformed, 0);
}

Test(routing, a_script_is_searched_for_only_once) {
    edit_next(EDIT_UNITS, 100);
    add_return(RETURN_NO_SCRIPT);
    EXPECT(ask(reconnect(), "EVALSHA " SHA " 1 b\r\n"),
           "-NOSCRIPT No matching script. Please use EVAL.");
    cr_expect_eq(network.edits_left, 97, "EVALSHA, SCRIPT SHOW and EVALSHA");
}

Test(routing, a_hint_that_names_an_unknown_shard_is_ignored) {
    edit_next(EDIT_UNITS, 1);
    add_return(RETURN_NOT_OWNED);
    EXPECT(ask(reconnect(), "GET b\r\n"), "$-1");
    cr_expect_eq(replica_gateway_figures(gateway).returned, 1);
    cr_expect_eq(network.malformed, 0);
}

Test(routing, a_full_disk_or_a_moving_slot_only_delays_the_gateways_own_commands) {
    static const uint8_t reasons[] = {RETURN_NO_DISK, RETURN_FROZEN, RETURN_NOT_OWNED};
    for (size_t i = 0; i < COUNT_OF(reasons); i++) {
        struct client *client = block(connect_to(A, true), "BLPOP b 0\r\n");
        edit_next(EDIT_UNITS, UINT32_MAX);
        add_return(reasons[i]);
        network.results.data[0] = RESULT_REST; /* The first batch has the departure twice. */
        leave(client);
        shard_box_run(&box, 2 * gateway->config.give_up_wait_us);
        uint64_t before = batches();
        network.edits_left = 0;
        AWAIT(!replica_gateway_is_busy(gateway));
        cr_expect_eq(batches() - before, 1, "case %zu: the departure is sent once more", i);
    }
}

Test(routing, the_parts_of_a_reply_are_joined) {
    edit_next(EDIT_UNITS, 1);
    result_put(&network.results, RESULT_PART, BYTES("*1\r\n"));
    result_put(&network.results, RESULT_REPLY, BYTES(":1\r\n"));
    EXPECT(ask(reconnect(), "MULTI\r\nINCR b\r\nEXEC\r\n"), "+OK +QUEUED *1 :1");
}

Test(routing, a_reply_that_is_too_large_ends_the_connection_after_the_earlier_replies) {
    static const char *const cases[][2] = {
        {"GET b\r\nSET a 1\r\n", ""},
        {"MGET b c\r\nSET a 1\r\n", ""},
        {"EVALSHA " SHA " 1 c\r\nGET b\r\nWATCH a\r\n", ":1"},
    };
    EXPECT(call(A, "SCRIPT", "LOAD", "return 1"), "$40 " SHA);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        replica_set_gateway_config(
            gateway, (struct gateway_config){.orders_by_slot = i == 2, .allows_splits = true});
        struct client *client = reconnect();
        edit_next(EDIT_UNITS, 1);
        result_put(&network.results, RESULT_TOO_LARGE, BYTES(""));
        send_text(client, cases[i][0]);
        EXPECT(after(50 * MS, client), cases[i][1]);
        cr_expect_eq(client->box->session->ending, SESSION_ENDS_NOW, "case %zu", i);
    }
    EXPECT(ask(reconnect(), "GET a\r\n"), "$-1");
}

Test(routing, an_element_that_is_too_large_for_a_blocked_client_is_put_back) {
    struct client *client = block(reconnect(), "BLPOP b 0\r\n");
    struct letter letter = {
        .kind = LETTER_UNDO, .client = client->box->session->id, .channel = BYTES("\0")};
    edit_next(EDIT_ALL, 1);
    add_letter(letter, "lpush b x", 0);
    add_letter((struct letter){.kind = LETTER_ANSWER, .client = letter.client}, "", 0);
    EXPECT(call(B, "RPUSH", "b", "x"), ":1");
    EXPECT(after(20 * MS, client), "");
    cr_expect_eq(client->box->session->ending, SESSION_ENDS_NOW);
    EXPECT(ask(reconnect(), "LLEN b\r\n"), ":1");
}

Test(routing, a_status_counts_only_for_its_origin_and_for_missing_results) {
    struct client *client = block(reconnect(), "BLPOP b 0\r\n");
    network.origin_shift = 1;
    EXPECT(call(B, "RPUSH", "b", "x"), ":1");
    EXPECT(after(20 * MS, client), "");
    network.origin_shift = 0;
    EXPECT(next(client), POPPED);

    block(client, "BLPOP b 0\r\n");
    network.flags = STATUS_LOST;
    network.lost_through = 1;
    EXPECT(after(150 * MS, client), "");
    network.lost_through = UINT64_MAX;
    EXPECT(next(client), UNKNOWN("its shard no longer has the reply"));
}

/* --- shards that take no writes, or are gone -------------------------------------------------- */

Test(routing, a_stalled_shard_gets_no_batch) {
    network.flags = STATUS_STALLED;
    EXPECT(ask(reconnect(), "SET b 1\r\nGET c\r\nGET b\r\n"), NO_ANSWER " $-1 $-1");
    cr_expect_eq(batches(), 0);
}

Test(routing, a_write_behind_eight_unanswered_batches_is_refused) {
    network.drops_batches = true;
    for (uint64_t count = 1; count <= 8; count++) {
        send_text(reconnect(), "INCR b\r\n");
        AWAIT(batches() == count);
    }
    EXPECT(ask(reconnect(), "INCR b\r\n"), NO_ANSWER);
    network.drops_batches = false;
    EXPECT(ask(reconnect(), "INCR b\r\n"), ":9");
}

/* Without C's reports, A cannot take B's slots yet. */
static void lose_b(void) {
    separate(A, B);
    separate(B, C);
    AWAIT(shard_box_state(&box, A)->records[B].is_unreachable);
    network.drops_reports = true;
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("RAFT"), BYTES("SHARDS"), BYTES("FORGET"),
                          shard_box_node(&box, B), BYTES("FORCE")),
           "+OK");
}

Test(routing, the_slots_of_a_lost_shard_are_not_served_until_its_heir_has_them) {
    shard_box_migrate(&box, A, B, (struct slot_range){0, 0});
    struct client *client = connect_to(A, true);
    block(connect_to(A, true), "BLPOP b 0\r\n");
    block(connect_to(A, true), "BLPOP b 0\r\n");
    separate(A, B);
    leave(&clients[1]);
    leave(&clients[2]);
    lose_b();
    EXPECT(ask(client, "GET b\r\nDBSIZE\r\n"), NOT_SERVED " " NOT_SERVED);
    send_text(client, "GET b\r\n");
    EXPECT(after(WAIT_US / 2, client), "");
    EXPECT(ask(client, "SET b 1\r\n"), NOT_SERVED);
    EXPECT(next(client), NOT_SERVED);
    cr_expect(!replica_gateway_is_busy(gateway));
    heal();
    AWAIT(!shard_state_owns(shard_box_state(&box, B), key_slot(BYTES("b"))));
    EXPECT(ask(connect_to(B, true), "GET b\r\n"), NOT_SERVED);
    network.drops_reports = false;
    AWAIT(shard_state_owns(shard_box_state(&box, A), key_slot(BYTES("b"))));
    EXPECT(ask(client, "SET b 1\r\n"), "+OK");
}

Test(routing, the_split_commands_of_a_pipeline_share_one_time_limit) {
    lose_b();
    EXPECT(ask(reconnect(), "MGET a b\r\nMGET a b\r\n"), NOT_SERVED " " NOT_SERVED);
}

/* The gateway learns from B that `b` has moved to C. Then A takes all slots, and the cluster is
 * dissolved and formed again. */
static void form_again(uint32_t first, uint32_t second) {
    gateway->config.silence_us = 2 * WAIT_US;
    struct client *client = reconnect();
    network.drops_reports = true;
    move(B, C, "b");
    EXPECT(ask(client, "SET b 1\r\n"), "+OK");
    network.drops_reports = false;
    move(C, A, "b");
    move(C, A, "c");
    for (uint32_t group = B; group <= C; group++) {
        EXPECT(SHARD_BOX_CALL(&box, A, BYTES("RAFT"), BYTES("SHARDS"), BYTES("FORGET"),
                              shard_box_node(&box, group)),
               "+OK");
        AWAIT(!shard_state_is_listed(shard_box_state(&box, group), SHARD_SELF));
    }
    for (uint32_t group = A; group <= C; group++) {
        set_setting(group, "cluster-enabled", 0);
        set_setting(group, "cluster-enabled", 1);
    }
    shard_box_run(&box, WAIT_US);
    EXPECT(shard_box_meet(&box, first, A), "+OK");
    AWAIT(shard_box_state(&box, A)->record_count == 2);
    EXPECT(ask(client, "GET b\r\n"), "$1 1");
    shard_box_run(&box, 3 * WAIT_US);
    EXPECT(shard_box_meet(&box, second, A), "+OK");
    AWAIT(shard_box_state(&box, A)->record_count == 3);
    move(A, second, "c");
    EXPECT(ask(client, "GET c\r\n"), "$-1");
    EXPECT(ask(client, "GET b\r\n"), "$1 1");
}

Test(routing, works_after_the_cluster_is_formed_again_in_another_order) {
    form_again(C, B);
}

Test(routing, works_after_the_cluster_is_formed_again_in_the_same_order) {
    form_again(B, C);
}
