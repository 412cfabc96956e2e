/* transactions.c: EXEC and WATCH through the gateway.
 *
 * WATCH is a read that returns a position in the shard's WATCH ring, and EXEC carries it in its
 * guard. A further WATCH sends the guard so far, which the shard checks, so one position serves all
 * keys. Node-local commands stay in the session, and run when the transaction's reply is written.
 */
#include "base/memory.h"
#include "src/replica/gateway/gateway_internal.h"

static void put_record(struct buffer *out, const struct command_record *fields,
                       const struct bytes *args) {
    size_t size = (fields->flags & RECORD_GROUP) != 0 ? COMMAND_RECORD_SIZE
                                                      : command_record_size(args, fields->count);
    command_record_write(buffer_reserve(out, size), fields, args);
    out->size += size;
}

static struct command_record fields_of(const struct session *session, uint16_t id, uint8_t flags) {
    return (struct command_record){.id = id,
                                   .db = session->db,
                                   .flags = session->protocol | flags,
                                   .client = session->id,
                                   .user = session->user};
}

static void put_guard(struct buffer *out, struct session *session,
                      struct guard_conditions conditions) {
    struct buffer head = {0}, args = {0};
    guard_write_head(client_of(session)->watch_position, conditions, &head);
    struct bytes argument = buffer_bytes(&head);
    buffer_append(&args, &argument, sizeof(argument));
    for (struct wire keys = {.rest = buffer_bytes(&session->remote_watches)}; keys.rest.size > 0;) {
        argument = wire_sized(&keys);
        buffer_append(&args, &argument, sizeof(argument));
    }
    buffer_append(&args, conditions.words, conditions.count * sizeof(argument));
    struct command_record fields = fields_of(session, RECORD_GUARD, RECORD_IN_GROUP);
    fields.count = (uint32_t)(args.size / sizeof(argument));
    put_record(out, &fields, (const struct bytes *)(void *)args.data);
    buffer_clear(&head);
    buffer_clear(&args);
}

/* Frees `records`. */
static struct unit *unit_of_records(const struct replica *replica, const struct session *session,
                                    struct buffer *records) {
    CHECK(records->data != NULL); /* Every caller has put a record. */
    struct unit *unit = unit_create(replica, records->size);
    memcpy(unit_room(unit), records->data, records->size);
    buffer_clear(records);
    unit->client_id = session->id;
    unit->user = session->user;
    return unit;
}

/* --- EXEC ------------------------------------------------------------------------------------- */

bool queued_next(const struct replica *replica, const struct session *session,
                 struct queued_walk *walk) {
    if (walk->request.command != NULL) {
        (void)multi_plan_database(replica, session, &walk->request, &walk->db);
        request_args_clear(&walk->args);
    }
    struct command_record record;
    if (!command_record_take(&walk->rest, &record)) return false;
    walk->request = request_of_record(command_by_id(replica->config.registry, record.id), &record,
                                      request_args_init(&walk->args, &record));
    walk->request.name_case = record.client;
    return true;
}

static void put_queued(struct replica *replica, struct session *session, struct buffer *out) {
    struct queued_walk walk = {.rest = buffer_bytes(&session->multi), .db = session->db};
    struct login_walk logins = login_walk_begin(session);
    while (queued_next(replica, session, &walk)) {
        const struct request *request = &walk.request;
        struct command_record fields = fields_of(session, RECORD_OWN, RECORD_IN_GROUP);
        fields.db = walk.db;
        if (command_is_node_local(request->command)) {
            session_keep_own(session, request, RECORD_OF_NOBODY,
                             login_walk_step(&logins, request->command));
        } else {
            fields.id = request->command->id;
            fields.count = request->count - 1;
            fields.restrictions = record_restrictions(replica, session, request->command);
            if (session->no_touch) fields.flags |= RECORD_NO_TOUCH;
        }
        put_record(out, &fields, request->args + 1);
    }
}

bool transactions_take_exec(struct replica *replica, struct session *session,
                            const struct request *exec) {
    /* The shard cannot check a key that was watched on the ordinary path. */
    session->watch_is_hit |= session->watches != NULL;
    if (session->watch_is_hit || session->watches_open > 0) return false;

    bool is_watched = session->remote_watches.size > 0, is_guarded = is_watched || exec->count > 1;
    struct buffer records = {0};
    struct command_record group =
        fields_of(session, RECORD_EXEC, RECORD_GROUP | (is_guarded ? RECORD_GUARDED : 0));
    group.count = session->multi_count + is_guarded;
    /* The shard gives all records the user of this one. */
    if (session->multi_logins.is_queued) group.user = session->multi_logins.forwarded_user;
    put_record(&records, &group, NULL);
    if (is_guarded)
        put_guard(&records, session, (struct guard_conditions){exec->args + 1, exec->count - 1});
    session_drop_own(session);
    put_queued(replica, session, &records);

    struct unit *unit = unit_of_records(replica, session, &records);
    unit->user = group.user;
    unit->is_logged = true;
    unit->has_watch_guard = is_watched;
    client_take_unit(replica, session, unit, exec);
    if (session->own.size > 0 || session->multi_runs_alone) session_wait_for_last(session);
    session_unwatch(replica, session);
    multi_forget(session);
    return true;
}

/* --- WATCH ------------------------------------------------------------------------------------ */

void transactions_take_watch(struct replica *replica, struct session *session,
                             const struct request *watch) {
    struct buffer records = {0};
    if (session->remote_watches.size > 0)
        put_guard(&records, session, (struct guard_conditions){0});
    struct command_record fields = fields_of(session, ID_WATCH, 0);
    fields.count = watch->count - 1;
    put_record(&records, &fields, watch->args + 1);
    struct unit *unit = unit_of_records(replica, session, &records);
    unit->is_watch = true;
    client_take_unit(replica, session, unit, watch);
    session_wait_for_last(session);
    session->watches_open++;
}

/* It is kept in `cuts` until the reply shows whether the WATCH was allowed. */
bool transactions_note_watched(struct unit *unit, struct bytes body) {
    struct wire wire = {.rest = body};
    (void)wire_take(&wire, sizeof(uint64_t) + 1);
    while (wire.rest.size > 0 && !wire.is_malformed)
        wire_require(&wire, wire_sized(&wire).size >= GUARD_KEY_HEAD);
    if (wire.is_malformed || !unit->is_watch) return false;
    unit->cuts.size = 0;
    buffer_append_bytes(&unit->cuts, body);
    return true;
}

/* A WATCH that has failed stays open, so that EXEC replies nil. One that was denied has no effect,
 * as in Redis. */
void transactions_end_watch(struct unit *unit) {
    struct gateway_client *client = unit->client;
    struct session *session = client->session;
    struct wire wire = {.rest = buffer_bytes(&unit->cuts)};
    uint64_t position = wire_u64(&wire);
    bool is_hit = wire_u8(&wire) != 0;
    if (!wire.is_malformed && bytes_begin_with(buffer_bytes(&unit->reply), BYTES("+"))) {
        bool has_moved = session->remote_watches.size > 0 &&
                         !shard_id_equal(&client->watch_shard, &unit->route->id);
        session->watches_open--;
        session->watch_is_hit |= is_hit || has_moved;
        client->watch_place = unit->place;
        client->watch_shard = unit->route->id;
        client->watch_position = position;
        buffer_append_bytes(&session->remote_watches, wire.rest);
    } else if (bytes_begin_with(buffer_bytes(&unit->reply), BYTES("-NOPERM"))) {
        session->watches_open--;
    }
    unit->cuts.size = 0;
}
