/* fuzz_rounds.c: the AGENT commands of a restricted user, on a cluster of two nodes.
 *
 * Each line of the input is an action of run_line(), a digit for one of two connections, and text.
 * In the text, `;` ends a command, `&` is the user's own ledger, and `%` and `^` are those of
 * another user, the victim. After an action in upper case, no time passes.
 *
 * The victim has a kept reply, a blocked command and a message. All must stay secret and intact.
 * The nodes must agree, also after a replay, and must keep nothing once all ledgers have expired.
 */
#include <ctype.h>

#include "resp/agent_frame.h"
#include "src/replica/agent/agent.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/ledgers/ledgers.h"
#include "tests/unit/fixtures/replica_box.h"

enum { NODES = 2, LINKS = 2, LINES_MAX = 64, RESTARTS_MAX = 2, STEP_US = 5000 };
enum { CLIENT_BYTES_MAX = 4 << 20, KEPT_BYTES_MAX = CLIENT_BYTES_MAX / 4 };

/* No input may contain it, so it has a byte that the text cannot have. */
#define SECRET "se^cret"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* What an agent knows of a client. */
struct agent_client {
    struct box_client *links[LINKS];
    uint64_t ledger, epoch, round, messages;
    struct buffer replies;
};

struct scene {
    struct replica_box box;
    struct agent_client user, keeper, waiter, listener;
    uint32_t restarts;
};

/* The server's row is not linked. Only the victim knows the secret. */
static void run_auth(struct command_call *call) {
    struct session *session = call->session;
    const struct account *account = storages_find_user(call->storages, call->args[1]);
    if (account == NULL || (bytes_equal(call->args[1], BYTES("victim")) &&
                            !bytes_equal(call->args[2], BYTES(SECRET)))) {
        reply_error(call->reply, "WRONGPASS");
        return;
    }
    replica_session_log_in(session->memory.replica, session, account->number);
    if (session->agent != NULL)
        agent_note_login(session, call->command, call->args[1], call->args[2]);
    reply_ok(call->reply);
}

static const struct command auth = {.id = 828,
                                    .name = "auth",
                                    .run = run_auth,
                                    .arity = 3,
                                    .place = COMMAND_SESSION,
                                    .flags = COMMAND_NO_AUTH | COMMAND_LOGS_IN | COMMAND_NO_MULTI};

/* --- connections ------------------------------------------------------------------------------ */

static void disconnect(struct scene *scene, struct box_client **link) {
    if (*link != NULL) box_client_close(&scene->box, *link);
    *link = NULL;
}

static void send_bytes(struct scene *scene, struct box_client *link, struct bytes data) {
    if (link == NULL || data.size == 0) return;
    struct replica *replica = scene->box.replicas[link->node];
    struct replica_moment moment = replica_box_moment(&scene->box, link->node);
    size_t room = data.size;
    memcpy(session_input_room(link->session, &room), data.data, data.size);
    replica_client_received(replica, link->session, data.size, moment);
    replica_turn_end(replica, moment);
}

static void send_resume(struct scene *scene, struct agent_client *client, uint32_t link,
                        uint32_t node, struct bytes state) {
    struct buffer request = {0};
    disconnect(scene, &client->links[link]);
    client->links[link] = replica_box_client(&scene->box, node);
    buffer_append_format(&request, "AGENT RESUME %zu %llu %llu 0 %llu\r\n", state.size,
                         (unsigned long long)client->ledger, (unsigned long long)++client->epoch,
                         (unsigned long long)client->messages);
    buffer_append_bytes(&request, state);
    send_bytes(scene, client->links[link], buffer_bytes(&request));
    buffer_clear(&request);
}

static void send_round(struct scene *scene, struct agent_client *client, uint32_t link,
                       struct bytes commands) {
    struct buffer request = {0};
    buffer_append_format(&request, "AGENT ROUND %llu %zu\r\n", (unsigned long long)client->round,
                         commands.size);
    buffer_append_bytes(&request, commands);
    send_bytes(scene, client->links[link], buffer_bytes(&request));
    buffer_clear(&request);
}

static void read_frames(struct scene *scene, struct agent_client *client, uint32_t index) {
    struct box_client *link = client->links[index];
    if (link == NULL) return;
    struct bytes input = buffer_bytes(&link->replies);
    if (client == &scene->user && input.size > 0)
        CHECK(memmem(input.data, input.size, SECRET, strlen(SECRET)) == NULL);
    struct agent_frame frame;
    for (size_t size; (size = agent_frame_read(input, &frame)) > 0 && size <= input.size;) {
        if ((frame.flags & AGENT_DONE) != 0 && frame.ledger != 0) client->ledger = frame.ledger;
        if (client != &scene->user) buffer_append_bytes(&client->replies, frame.replies);
        input = bytes_slice(input, size, SIZE_MAX);
    }
    link->replies.size = 0;
    replica_client_sent(scene->box.replicas[link->node], link->session,
                        replica_box_moment(&scene->box, link->node));
    if (session_may_end(link->session)) disconnect(scene, &client->links[index]);
}

static const struct ledgers *ledgers_of(struct scene *scene, uint32_t node) {
    return storages_ledgers(replica_storages(scene->box.replicas[node]));
}

static void run(struct scene *scene) {
    replica_box_run(&scene->box, STEP_US);
    for (uint32_t i = 0; i < LINKS; i++)
        read_frames(scene, &scene->user, i);
    read_frames(scene, &scene->keeper, 0);
    read_frames(scene, &scene->waiter, 0);
    read_frames(scene, &scene->listener, 0);
    for (uint32_t node = 1; node <= NODES; node++)
        CHECK(ledgers_of(scene, node)->kept_bytes <= 2 * KEPT_BYTES_MAX);
}

/* --- the input -------------------------------------------------------------------------------- */

static void limit_memory(struct scene *scene, uint32_t node) {
    replica_set_client_memory_limit(scene->box.replicas[node],
                                    (struct client_memory_limit){.total_bytes = CLIENT_BYTES_MAX});
}

/* The victim is on node 1. */
static void restart(struct scene *scene) {
    for (uint32_t i = 0; i < LINKS; i++)
        if (scene->user.links[i] != NULL && scene->user.links[i]->node == 2)
            disconnect(scene, &scene->user.links[i]);
    replica_box_kill(&scene->box, 2);
    replica_box_boot(&scene->box, 2);
    limit_memory(scene, 2);
    CHECK(replica_box_settle(&scene->box));
}

static void expand(const struct scene *scene, struct bytes text, struct buffer *out) {
    for (size_t i = 0; i < text.size; i++) {
        const struct agent_client *client = text.data[i] == '&'   ? &scene->user
                                            : text.data[i] == '%' ? &scene->keeper
                                            : text.data[i] == '^' ? &scene->waiter
                                                                  : NULL;
        if (client != NULL)
            buffer_append_format(out, "%llu", (unsigned long long)client->ledger);
        else
            buffer_append_bytes(out, text.data[i] == ';' ? BYTES("\r\n") : bytes_slice(text, i, 1));
    }
}

static void run_line(struct scene *scene, struct bytes line) {
    if (line.size < 2) return;
    struct agent_client *user = &scene->user;
    unsigned char action = (unsigned char)line.data[0], digit = (unsigned char)line.data[1];
    uint32_t link = digit % LINKS, node = 1 + digit / LINKS % NODES;
    struct buffer text = {0};
    expand(scene, bytes_slice(line, 2, SIZE_MAX), &text);
    switch (tolower(action)) {
    case 'm': /* move, with the text as the state */
        send_resume(scene, user, link, node, buffer_bytes(&text));
        break;
    case 'r': /* the next round */
        user->round++;
        [[fallthrough]];
    case 'a': /* the same number again */
        send_round(scene, user, link, buffer_bytes(&text));
        break;
    case 'n': /* a new connection */
        disconnect(scene, &user->links[link]);
        user->links[link] = replica_box_client(&scene->box, node);
        [[fallthrough]];
    case 'w': /* write the text as it is */
        send_bytes(scene, user->links[link], buffer_bytes(&text));
        break;
    case 'c': /* close */
        disconnect(scene, &user->links[link]);
        break;
    case 'h': /* it claims to have so many messages */
        user->messages = (uint64_t)digit - '0';
        break;
    case 's':
        (void)replica_box_snapshot(&scene->box, node);
        break;
    case 'k':
        if (scene->restarts++ < RESTARTS_MAX) restart(scene);
        break;
    default:
        break;
    }
    buffer_clear(&text);
    if (islower(action)) run(scene);
}

/* --- the victim ------------------------------------------------------------------------------- */

#define VICTIM_LOGIN BYTES("AUTH victim " SECRET "\r\n")
#define KEEPER_ROUND BYTES("GETSET v:key other\r\n")
#define WAITER_ROUND BYTES("BLPOP v:list 0\r\n")
#define LISTENER_ROUND BYTES("SUBSCRIBE v\r\n")
#define USER_RULES                                                                                 \
    " reset on nopass ~a* &a* +@connection +@transaction +@list +@pubsub +agent +get +set "        \
    "+getset "                                                                                     \
    "+getdel +incr +del +spop +sadd +zadd +bzpopmin +xadd +xread +xreadgroup +xgroup\r\n"

/* The first round only opens the ledger. */
static void begin_victim(struct scene *scene, struct agent_client *victim, struct bytes round) {
    send_resume(scene, victim, 0, 1, VICTIM_LOGIN);
    for (victim->round = 1;; victim->round++) {
        run(scene);
        send_round(scene, victim, 0, round);
        if (victim->ledger != 0) break;
        CHECK(victim->round == 1);
    }
    run(scene);
}

static void check_victim(struct scene *scene, struct agent_client *victim, struct bytes round,
                         struct bytes expected) {
    CHECK(victim->links[0] != NULL);
    CHECK(bytes_equal(buffer_bytes(&victim->replies), expected));
    victim->replies.size = 0;
    send_resume(scene, victim, 0, 1, VICTIM_LOGIN);
    send_round(scene, victim, 0, round);
    run(scene);
    run(scene);
    CHECK(bytes_equal(buffer_bytes(&victim->replies), expected));
    disconnect(scene, &victim->links[0]);
    buffer_clear(&victim->replies);
}

static void command(struct scene *scene, const char *text, const char *expected) {
    struct box_client *client = replica_box_client(&scene->box, 1);
    box_client_send(&scene->box, client, text);
    CHECK(box_client_expect(&scene->box, client, expected));
    box_client_close(&scene->box, client);
}

/* --- the scene -------------------------------------------------------------------------------- */

static void begin(struct scene *scene) {
    replica_box_init(&scene->box, NODES);
    command_registry_add(scene->box.registry, &(struct command_family){&auth, 1});
    replica_box_start(&scene->box);
    for (uint32_t node = 1; node <= NODES; node++)
        limit_memory(scene, node);
    command(scene,
            "SET v:key " SECRET "\r\nSETRANGE a:large 199999 x\r\n"
            "RAFT USER victim resetchannels on nopass ~v* &v +@all\r\n"
            "RAFT USER other resetchannels" USER_RULES "RAFT USER default resetchannels" USER_RULES,
            "+OK\r\n:200000\r\n+OK\r\n+OK\r\n+OK\r\n");
    begin_victim(scene, &scene->keeper, KEEPER_ROUND);
    begin_victim(scene, &scene->waiter, WAITER_ROUND);
    begin_victim(scene, &scene->listener, LISTENER_ROUND);
    command(scene, "AUTH victim " SECRET "\r\nPUBLISH v " SECRET "\r\n", "+OK\r\n:1\r\n");
}

static void check_agreement(struct scene *scene) {
    struct replica **replicas = scene->box.replicas;
    for (int i = 0; replica_applied_index(replicas[1]) != replica_applied_index(replicas[2]); i++) {
        CHECK(i < 1000);
        replica_box_run(&scene->box, STEP_US);
    }
    CHECK(replica_trouble(replicas[1]) == NULL && replica_trouble(replicas[2]) == NULL);
    CHECK(replica_full_digest(replicas[1]) == replica_full_digest(replicas[2]));
    storages_check(replica_storages(replicas[1]));
}

static void end(struct scene *scene) {
    command(scene, "AUTH victim " SECRET "\r\nRPUSH v:list " SECRET "\r\n", "+OK\r\n:1\r\n");
    run(scene);
    check_victim(scene, &scene->keeper, KEEPER_ROUND, BYTES("$7\r\n" SECRET "\r\n"));
    check_victim(scene, &scene->waiter, WAITER_ROUND,
                 BYTES("*2\r\n$6\r\nv:list\r\n$7\r\n" SECRET "\r\n"));
    check_victim(scene, &scene->listener, LISTENER_ROUND,
                 BYTES("*3\r\n$9\r\nsubscribe\r\n$1\r\nv\r\n:1\r\n"
                       "*3\r\n$7\r\nmessage\r\n$1\r\nv\r\n$7\r\n" SECRET "\r\n"));
    for (uint32_t i = 0; i < LINKS; i++)
        disconnect(scene, &scene->user.links[i]);
    run(scene);
    check_agreement(scene);
    restart(scene);
    check_agreement(scene);

    scene->box.now_us += 2ull * LEDGER_EXPIRY_MS * 1000;
    for (int i = 0; ledgers_of(scene, 1)->count + ledgers_of(scene, 2)->count > 0; i++) {
        CHECK(i < 1000);
        replica_box_run(&scene->box, STEP_US);
    }
    CHECK(ledgers_of(scene, 1)->kept_bytes + ledgers_of(scene, 2)->kept_bytes == 0);
    for (int kind = 0; kind < TOPIC_KINDS; kind++)
        CHECK(emitter_topics(ledgers_of(scene, 1)->emitter, kind) == 0);
    replica_box_clear(&scene->box);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct scene scene = {0};
    struct bytes rest = bytes_of(data, size);
    begin(&scene);
    for (uint32_t i = 0; i < LINES_MAX && rest.size > 0; i++) {
        const char *line_end = memchr(rest.data, '\n', rest.size);
        size_t length = line_end == NULL ? rest.size : (size_t)(line_end - rest.data);
        run_line(&scene, bytes_slice(rest, 0, length));
        rest = bytes_slice(rest, length + (line_end != NULL), SIZE_MAX);
    }
    end(&scene);
    return 0;
}
