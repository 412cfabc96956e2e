/* shard_box.c: see shard_box.h. A node's address is its group's letter and its id. */
#include "tests/unit/shard_box.h"

#include <stdio.h>

#include "src/replica/replay.h"
#include "storages/keyspace/storages.h"

enum { STEP_US = 1000, PATIENCE_STEPS = 20 * 1000, DELAY_US_MAX = 300 * 1000 };

struct delayed_message {
    struct shard_message *message;
    uint64_t due_us;
};

/* replica_box.configure has no context. */
static struct shard_box *present;

static struct shard_address address_of(uint32_t group, uint32_t node) {
    if (present->addresses[group].port != 0) return present->addresses[group];
    return (struct shard_address){.port = (uint16_t)node, .host = {(char)('a' + group)}};
}

static void list_members(void *context, struct shard_members *members) {
    const struct replica_box *group = context;
    members->count = group->count;
    for (uint32_t node = 1; node <= group->count; node++) {
        struct shard_member *member = &members->at[node - 1];
        *member = (struct shard_member){
            .is_voter = true,
            .is_leader = node == replica_box_leader(group),
            .port = (uint16_t)node,
            .address = address_of((uint32_t)(group - present->groups), node),
        };
        member->host[0] = member->address.host[0];
        memcpy(member->uuid, replica_box_member(group, node).uuid, sizeof(member->uuid));
    }
}

static void configure(struct replica_config *config) {
    for (uint32_t group = 0; group < present->count; group++) {
        if (config->registry != present->groups[group].registry) continue;
        memset(config->cluster, (int)('A' + group), sizeof(config->cluster));
        config->shards.list_members = list_members;
        config->shards.context = &present->groups[group];
    }
}

static struct replica_box *init_group(struct shard_box *box, uint32_t group, uint32_t nodes) {
    struct replica_box *own = &box->groups[group];
    replica_box_init(own, nodes);
    own->configure = configure;
    own->segment_size = 64 << 10;
    own->boots = 100 * (uint64_t)group;
    own->founders = (struct members){0};
    for (uint32_t node = 1; node <= nodes; node++) {
        own->uuids[node] += 1000 * (uint64_t)group;
        struct member member = replica_box_member(own, node);
        member.flags = MEMBER_VOTER;
        CHECK(members_put(&own->founders, &member));
    }
    return own;
}

void shard_box_begin(struct shard_box *box, uint32_t groups, uint32_t nodes) {
    shard_box_begin_older(box, groups, nodes, SHARD_BOX_GROUPS_MAX);
}

void shard_box_begin_older(struct shard_box *box, uint32_t groups, uint32_t nodes, uint32_t older) {
    *box = (struct shard_box){.count = groups};
    present = box;
    random_init(&box->random, 1);
    for (uint32_t group = 0; group < groups; group++) {
        struct replica_box *own = init_group(box, group, nodes);
        if (group == older) own->protocol = LEVEL_OF_SHARDS;
        (void)replica_box_start(own);
        replica_box_run(own, 100 * 1000);
    }
    for (uint32_t group = 0; group < groups; group++) {
        const char *reply = SHARD_BOX_CALL(box, group, BYTES("RAFT"), BYTES("SET"),
                                           BYTES("cluster-enabled"), BYTES("1"));
        CHECK(strcmp(reply, "+OK") == 0);
    }
}

static void check_group(struct replica_box *group) {
    CHECK(replica_box_settle(group));
    replica_box_run(group, 200 * 1000);
    const struct storages *leader = replica_storages(group->replicas[replica_box_leader(group)]);
    for (uint32_t node = 1; node <= group->count; node++) {
        if (group->replicas[node] == NULL || group->cut[node]) continue;
        struct storages *storages = replica_storages(group->replicas[node]);
        storages_check(storages);
        CHECK(storages_digest(storages) == storages_digest(leader));
        CHECK(storages_rolling_digest(storages) == storages_rolling_digest(leader));
    }
}

void shard_box_end(struct shard_box *box) {
    for (uint32_t group = 0; group < box->count; group++)
        if (!box->is_lost[group]) check_group(&box->groups[group]);
    for (uint32_t group = 0; group < box->count; group++)
        replica_box_clear(&box->groups[group]);
    struct delayed_message delayed;
    for (size_t at = 0; at < box->delayed.size; at += sizeof(delayed)) {
        memcpy(&delayed, box->delayed.data + at, sizeof(delayed));
        shard_message_destroy(delayed.message);
    }
    buffer_clear(&box->delayed);
    buffer_clear(&box->text);
    present = NULL;
}

/* --- the network ------------------------------------------------------------------------------ */

static uint32_t group_of(const struct shard_message *message) {
    for (uint32_t group = present->count; group-- > 0;)
        if (shard_address_equal(&present->addresses[group], &message->to)) return group;
    return (uint32_t)(message->to.host[0] - 'a');
}

static void deliver(struct shard_box *box, const struct shard_message *message) {
    struct replica_box *group = &box->groups[group_of(message)];
    uint32_t node = box->addresses[group_of(message)].port != 0 ? 1 : message->to.port;
    if (box->is_cut[group_of(message)] || group->replicas[node] == NULL || group->cut[node]) return;
    if (box->observe != NULL) box->observe(group_of(message), buffer_bytes(&message->body));
    enum error error = replica_shard_message(group->replicas[node], buffer_bytes(&message->body),
                                             replica_box_moment(group, node));
    CHECK(error == ERROR_NONE);
    replica_turn_end(group->replicas[node], replica_box_moment(group, node));
}

static bool happens(struct shard_box *box, uint32_t percent) {
    return random_next(&box->random) % 100 < percent;
}

static void send_messages(struct shard_box *box, uint32_t group, uint32_t node) {
    struct replica *replica = box->groups[group].replicas[node];
    struct shard_message *message;
    if (replica != NULL && box->drive != NULL) box->drive(group, replica);
    while (replica != NULL && (message = replica_next_shard_message(replica)) != NULL) {
        bool leaves = !box->is_cut[group] && !box->groups[group].cut[node] &&
                      group_of(message) < box->count && message->to.port <= BOX_NODES_MAX;
        leaves = leaves && (box->unreachable[group] >> group_of(message) & 1) == 0;
        if (leaves) box->bytes_to[group_of(message)] += message->body.size;
        if (leaves && !happens(box, box->lost_percent)) deliver(box, message);
        if (leaves && happens(box, box->repeated_percent)) {
            struct delayed_message delayed = {
                message, box->groups[0].now_us + random_next(&box->random) % DELAY_US_MAX};
            buffer_append(&box->delayed, &delayed, sizeof(delayed));
        } else {
            shard_message_destroy(message);
        }
    }
}

static void send_delayed(struct shard_box *box) {
    struct delayed_message delayed;
    for (size_t at = box->delayed.size; at > 0; at -= sizeof(delayed)) {
        char *place = box->delayed.data + at - sizeof(delayed);
        memcpy(&delayed, place, sizeof(delayed));
        if (delayed.due_us > box->groups[0].now_us) continue;
        deliver(box, delayed.message);
        shard_message_destroy(delayed.message);
        box->delayed.size -= sizeof(delayed);
        memmove(place, box->delayed.data + box->delayed.size, sizeof(delayed));
    }
}

void shard_box_run(struct shard_box *box, uint64_t us) {
    for (uint64_t passed = 0; passed < us; passed += STEP_US) {
        for (uint32_t group = 0; group < box->count; group++) {
            replica_box_run(&box->groups[group], STEP_US);
            for (uint32_t node = 1; node <= box->groups[group].count; node++)
                send_messages(box, group, node);
        }
        send_delayed(box);
    }
}

/* --- clients ---------------------------------------------------------------------------------- */

uint32_t shard_box_leader(struct shard_box *box, uint32_t group) {
    for (uint32_t step = 0; replica_box_leader(&box->groups[group]) == 0; step++) {
        CHECK(step < PATIENCE_STEPS);
        shard_box_run(box, STEP_US);
    }
    return replica_box_leader(&box->groups[group]);
}

struct replica *shard_box_replica(struct shard_box *box, uint32_t group) {
    return box->groups[group].replicas[shard_box_leader(box, group)];
}

const struct shard_state *shard_box_state(struct shard_box *box, uint32_t group) {
    return storages_shards(replica_storages(shard_box_replica(box, group)));
}

struct bytes shard_box_node(struct shard_box *box, uint32_t group) {
    return bytes_of(box->groups[group].founders.at[0].uuid, SHARD_UUID_SIZE);
}

void shard_box_send(struct shard_box *box, uint32_t group, struct box_client *client,
                    const struct bytes *args, uint32_t count) {
    struct buffer request = {0};
    buffer_append_format(&request, "*%u\r\n", count);
    for (uint32_t i = 0; i < count; i++) {
        buffer_append_format(&request, "$%zu\r\n", args[i].size);
        buffer_append_bytes(&request, args[i]);
        buffer_append_bytes(&request, BYTES("\r\n"));
    }
    struct replica *replica = box->groups[group].replicas[client->node];
    struct replica_moment moment = replica_box_moment(&box->groups[group], client->node);
    size_t room = request.size;
    memcpy(session_input_room(client->session, &room), request.data, request.size);
    replica_client_received(replica, client->session, request.size, moment);
    replica_turn_end(replica, moment);
    buffer_clear(&request);
}

const char *shard_box_take(struct shard_box *box, struct box_client *client) {
    box->text.size = 0;
    for (size_t i = 0; i + 2 < client->replies.size; i++) {
        char byte = client->replies.data[i];
        if (byte != '\n') buffer_append_byte(&box->text, (char)(byte == '\r' ? ' ' : byte));
    }
    buffer_append_byte(&box->text, '\0');
    client->replies.size = 0;
    return box->text.data;
}

const char *shard_box_call(struct shard_box *box, uint32_t group, const struct bytes *args,
                           uint32_t count) {
    struct box_client *client =
        replica_box_client(&box->groups[group], shard_box_leader(box, group));
    shard_box_send(box, group, client, args, count);
    for (uint32_t step = 0; step < PATIENCE_STEPS && client->replies.size == 0; step++)
        shard_box_run(box, STEP_US);
    const char *reply = shard_box_take(box, client);
    box_client_close(&box->groups[group], client);
    return reply;
}

/* --- operations ------------------------------------------------------------------------------- */

const char *shard_box_meet(struct shard_box *box, uint32_t group, uint32_t known) {
    struct shard_address address = address_of(known, shard_box_leader(box, known));
    struct replica *replica = shard_box_replica(box, group);
    uint64_t ticket = replica_meet_begin(replica, &address);
    struct bytes answer = BYTES("");
    enum meet_progress progress;
    for (uint32_t step = 0;
         (progress = replica_meet_poll(replica, ticket, &answer)) == MEET_WAITING; step++) {
        CHECK(step < PATIENCE_STEPS);
        shard_box_run(box, STEP_US);
    }
    if (progress == MEET_ANSWERED)
        return SHARD_BOX_CALL(box, group, BYTES("RAFT"), BYTES("SHARDS"), BYTES("JOIN"), answer);
    if (progress == MEET_JOINED) return "+OK";
    box->text.size = 0;
    buffer_append_format(&box->text, "-%.*s%c", (int)answer.size, answer.data, '\0');
    return box->text.data;
}

void shard_box_meet_all(struct shard_box *box) {
    for (uint32_t group = 1; group < box->count; group++)
        CHECK(strcmp(shard_box_meet(box, group, 0), "+OK") == 0);
    for (uint32_t group = 0; group < box->count; group++) {
        for (uint32_t step = 0; shard_box_state(box, group)->record_count < box->count; step++) {
            CHECK(step < PATIENCE_STEPS);
            shard_box_run(box, STEP_US);
        }
    }
    shard_box_run(box, 100 * 1000);
}

const char *shard_box_start_job(struct shard_box *box, uint32_t source, uint32_t target,
                                struct slot_range range) {
    return SHARD_BOX_CALL(box, source, BYTES("RAFT"), BYTES("SHARDS"), BYTES("MIGRATE"),
                          shard_box_node(box, target), bytes_of(&range, sizeof(range)));
}

void shard_box_migrate(struct shard_box *box, uint32_t source, uint32_t target,
                       struct slot_range range) {
    CHECK(strcmp(shard_box_start_job(box, source, target, range), "+OK") == 0);
    for (uint32_t step = 0; shard_state_open_job(shard_box_state(box, source)) != NULL; step++) {
        CHECK(step < PATIENCE_STEPS);
        shard_box_run(box, STEP_US);
    }
    const struct shard_state *state = shard_box_state(box, source);
    CHECK(state->jobs[state->job_count - 1].state == JOB_SUCCEEDED);
}

/* --- recovery --------------------------------------------------------------------------------- */

static struct replay *load_snapshot(const struct simulated_disk *disk,
                                    const struct replica_config *config) {
    struct snapshot_load load = {0};
    struct bytes file;
    if (simulated_disk_file(disk, SNAPSHOT_NAME, &file)) {
        snapshot_load_begin(&load, file.size, 1, config->cluster);
        CHECK(snapshot_load_feed(&load, file) == NULL);
    }
    return replay_create(config, &load);
}

static void replay_log(struct replay *replay, const struct simulated_disk *original,
                       const struct journal_config *config) {
    struct simulated_disk *disk = simulated_disk_copy(original);
    struct journal *journal = journal_create(config);
    for (uint64_t now_us = 0; journal_state(journal) == JOURNAL_RECOVERING; now_us += STEP_US) {
        struct entry entry;
        bool is_committed;
        while (journal_recovered(journal, &entry, &is_committed)) {
            if (entry_index(entry.image) <= config->snapshot_index) continue;
            if (!is_committed) replay_keep_slots(replay);
            CHECK(replay_apply(replay, entry.image) == NULL);
        }
        for (const struct disk_request *request; (request = journal_next_request(journal));)
            simulated_disk_submit(disk, request, now_us);
        for (struct disk_completion done; simulated_disk_poll(disk, now_us, &done);)
            journal_completed(journal, &done);
    }
    CHECK(journal_state(journal) == JOURNAL_READY);
    journal_destroy(journal);
    simulated_disk_destroy(disk);
}

static void write_first_snapshot(struct replay *replay, struct replica_box *group, char cluster) {
    struct snapshot_head head = {.members = group->founders};
    memset(head.cluster, cluster, sizeof(head.cluster));
    struct storages *storages = replay_recover(replay, &head);
    struct snapshot_writer *writer = snapshot_writer_create(
        storages, &head, &(struct snapshot_options){.redis_version = BYTES("7.0.15")});
    struct buffer file = {0};
    while (!snapshot_writer_next(writer, &file, 1 << 20))
        continue;
    simulated_disk_put(group->disks[1], SNAPSHOT_NAME, 0, buffer_bytes(&file));
    snapshot_writer_destroy(writer);
    buffer_clear(&file);
}

uint32_t shard_box_recover(struct shard_box *box, uint32_t group, uint32_t node) {
    struct replica_box *old = &box->groups[group];
    if (old->replicas[node] != NULL) replica_box_kill(old, node);
    struct replica_config config = {.registry = old->registry, .protocol = LEVEL_NEWEST};
    configure(&config);
    struct replay *replay = load_snapshot(old->disks[node], &config);
    struct journal_config journal = {.has_log = true,
                                     .snapshot_index = replay_position(replay).index};
    memcpy(journal.cluster, config.cluster, sizeof(journal.cluster));
    memcpy(journal.node, &old->uuids[node], sizeof(old->uuids[node]));
    replay_log(replay, old->disks[node], &journal);

    uint32_t recovered = box->count++;
    CHECK(recovered < SHARD_BOX_GROUPS_MAX);
    struct replica_box *own = init_group(box, recovered, 1);
    own->now_us = old->now_us;
    own->awaits_snapshot = true;
    write_first_snapshot(replay, own, (char)('A' + recovered));
    replay_destroy(replay);
    box->addresses[recovered] = address_of(group, node);
    box->is_lost[group] = box->is_cut[recovered] = true;
    (void)replica_box_start(own);
    return recovered;
}
