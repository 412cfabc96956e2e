/* discovery.c: SENTINEL's subcommands, INFO and ROLE. The fields and their order are Redis's. */
#include "base/glob.h"
#include "src/sentinel/session_internal.h"

static const char no_master[] = "CLUSTERDOWN no master is known to this node";

static const struct sentinel_tracker *tracker_of(const struct sentinel_call *call) {
    return call->service->tracker;
}

static struct sentinel_endpoint endpoint_of(const struct sentinel_call *call,
                                            const struct sentinel_address *address) {
    return sentinel_endpoint_for(address, &call->session->viewpoint);
}

static struct sentinel_endpoint master_of(const struct sentinel_call *call) {
    return endpoint_of(call, &tracker_of(call)->master);
}

static bool has_master(const struct sentinel_call *call) {
    return tracker_of(call)->state == SENTINEL_MASTER_UP && master_of(call).port != 0;
}

/* False after an error reply. */
static bool require_master(const struct sentinel_call *call) {
    if (has_master(call)) return true;
    if (tracker_of(call)->state != SENTINEL_MASTER_UP)
        reply_error(call->reply, no_master);
    else if (call->session->viewpoint.is_tls)
        reply_error(call->reply,
                    "CLUSTERDOWN the master has no known tls-port: set it on all nodes");
    else
        reply_error(call->reply, "CLUSTERDOWN the master accepts only TLS: use sentinel-tls-port");
    return false;
}

static bool is_replica(const struct sentinel_call *call, const struct sentinel_node *node) {
    return !node->is_witness && node->id != tracker_of(call)->master_id &&
           endpoint_of(call, &node->data).port != 0;
}

static bool is_other_sentinel(const struct sentinel_call *call, const struct sentinel_node *node) {
    return !node->is_self && endpoint_of(call, &node->sentinel).port != 0;
}

static bool is_reachable_voter(const struct sentinel_call *call, const struct sentinel_node *node) {
    return node->is_voter && node->is_connected && !tracker_of(call)->health[node->id].is_down;
}

static bool may_take_over(const struct sentinel_call *call, const struct sentinel_node *node) {
    return node->id != tracker_of(call)->master_id && is_reachable_voter(call, node) &&
           sentinel_tracker_is_usable(tracker_of(call), node);
}

static uint32_t count_nodes(const struct sentinel_call *call,
                            bool (*matches)(const struct sentinel_call *call,
                                            const struct sentinel_node *node)) {
    const struct sentinel_topology *topology = &tracker_of(call)->topology;
    uint32_t count = 0;
    for (uint32_t i = 0; i < topology->count; i++)
        count += matches(call, &topology->nodes[i]);
    return count;
}

static uint32_t count_names(const struct sentinel_call *call) {
    struct bytes rest = bytes_of_text(call->service->master_names), name;
    uint32_t count = 0;
    while (sentinel_next_name(&rest, &name))
        count++;
    return count;
}

/* --- one master, replica or Sentinel --------------------------------------------------------- */

struct fields {
    struct reply *reply;
    size_t mark;
    uint32_t count;
};

static void put_bytes(struct fields *fields, const char *name, struct bytes value) {
    reply_bulk_text(fields->reply, name);
    reply_bulk(fields->reply, value);
    fields->count++;
}

static void put_text(struct fields *fields, const char *name, const char *value) {
    put_bytes(fields, name, bytes_of_text(value));
}

static void put_number(struct fields *fields, const char *name, uint64_t value) {
    reply_bulk_text(fields->reply, name);
    reply_bulk_integer(fields->reply, (int64_t)value);
    fields->count++;
}

static void end_fields(const struct fields *fields) {
    reply_deferred_map(fields->reply, fields->mark, fields->count);
}

struct instance {
    const char *role, *run_id;
    struct bytes name;
    struct sentinel_endpoint endpoint;
    bool is_down, is_connected;
    uint64_t silent_ms;
};

static uint64_t ms_since(const struct sentinel_call *call, uint64_t then_us) {
    uint64_t now_us = tracker_of(call)->topology.now_us;
    return now_us > then_us ? (now_us - then_us) / 1000 : 0;
}

static uint64_t silent_ms(const struct sentinel_call *call, const struct sentinel_node *node) {
    return ms_since(call, tracker_of(call)->health[node->id].alive_us);
}

static uint64_t election_ms(const struct sentinel_call *call) {
    return tracker_of(call)->topology.election_us / 1000;
}

static struct fields begin_instance(const struct sentinel_call *call,
                                    const struct instance *instance) {
    struct fields fields = {.reply = call->reply, .mark = reply_deferred_open(call->reply)};
    uint64_t down_after_ms = SENTINEL_DOWN_ELECTIONS * election_ms(call);
    put_bytes(&fields, "name", instance->name);
    put_text(&fields, "ip", instance->endpoint.host);
    put_number(&fields, "port", instance->endpoint.port);
    put_text(&fields, "runid", instance->run_id);
    struct buffer flags = {0};
    buffer_append_format(&flags, "%s%s%s", instance->is_down ? "s_down," : "", instance->role,
                         instance->is_connected ? "" : ",disconnected");
    put_bytes(&fields, "flags", buffer_bytes(&flags));
    buffer_clear(&flags);
    put_number(&fields, "link-pending-commands", 0);
    put_number(&fields, "link-refcount", 1);
    put_number(&fields, "last-ping-sent", 0);
    put_number(&fields, "last-ok-ping-reply", instance->silent_ms);
    put_number(&fields, "last-ping-reply", instance->silent_ms);
    if (instance->is_down)
        put_number(&fields, "s-down-time",
                   instance->silent_ms > down_after_ms ? instance->silent_ms - down_after_ms : 0);
    put_number(&fields, "down-after-milliseconds", down_after_ms);
    return fields;
}

static void put_role(struct fields *fields, const struct sentinel_call *call,
                     const struct instance *instance) {
    put_number(fields, "info-refresh", instance->silent_ms);
    put_text(fields, "role-reported", instance->role);
    put_number(fields, "role-reported-time", ms_since(call, tracker_of(call)->master_since_us));
}

static void reply_master(const struct sentinel_call *call, struct bytes name) {
    const struct sentinel_tracker *tracker = tracker_of(call);
    const struct sentinel_node *node = sentinel_find_node(&tracker->topology, tracker->master_id);
    struct instance instance = {.role = "master",
                                .run_id = node != NULL ? node->run_id : "",
                                .name = name,
                                .endpoint = master_of(call),
                                .is_down = !has_master(call),
                                .is_connected = has_master(call),
                                .silent_ms = node != NULL ? silent_ms(call, node) : 0};
    struct fields fields = begin_instance(call, &instance);
    put_role(&fields, call, &instance);
    put_number(&fields, "config-epoch", tracker->topology.term);
    put_number(&fields, "num-slaves", count_nodes(call, is_replica));
    put_number(&fields, "num-other-sentinels", count_nodes(call, is_other_sentinel));
    put_number(&fields, "quorum", sentinel_quorum(&tracker->topology));
    put_number(&fields, "failover-timeout", SENTINEL_HOLD_ELECTIONS * election_ms(call));
    put_number(&fields, "parallel-syncs", 1);
    end_fields(&fields);
}

/* A member that loads its data or shuts down is s_down too: most clients check nothing else. */
static void reply_replica(const struct sentinel_call *call, const struct sentinel_node *node) {
    struct buffer name = {0};
    sentinel_append_endpoint(&name, endpoint_of(call, &node->data));
    struct instance instance = {.role = "slave",
                                .run_id = node->run_id,
                                .name = buffer_bytes(&name),
                                .endpoint = endpoint_of(call, &node->data),
                                .is_down = !sentinel_tracker_is_usable(tracker_of(call), node),
                                .is_connected = node->is_connected,
                                .silent_ms = silent_ms(call, node)};
    struct fields fields = begin_instance(call, &instance);
    put_role(&fields, call, &instance);
    put_number(&fields, "master-link-down-time", instance.is_down ? instance.silent_ms : 0);
    put_text(&fields, "master-link-status", instance.is_down ? "err" : "ok");
    put_text(&fields, "master-host", master_of(call).host);
    put_number(&fields, "master-port", master_of(call).port);
    put_number(&fields, "slave-priority", node->is_voter ? node->priority : 0);
    put_number(&fields, "slave-repl-offset", node->applied_index);
    put_number(&fields, "replica-announced", 1);
    end_fields(&fields);
    buffer_clear(&name);
}

static void reply_sentinel(const struct sentinel_call *call, const struct sentinel_node *node) {
    struct instance instance = {.role = "sentinel",
                                .run_id = node->sentinel_id,
                                .name = bytes_of_text(node->sentinel_id),
                                .endpoint = endpoint_of(call, &node->sentinel),
                                .is_down = tracker_of(call)->health[node->id].is_down,
                                .is_connected = node->is_connected,
                                .silent_ms = silent_ms(call, node)};
    struct fields fields = begin_instance(call, &instance);
    put_number(&fields, "last-hello-message", instance.silent_ms);
    put_text(&fields, "voted-leader", "?");
    put_number(&fields, "voted-leader-epoch", 0);
    end_fields(&fields);
}

/* --- SENTINEL -------------------------------------------------------------------------------- */

/* Without a master, each reply is the one that makes its clients try the next Sentinel: a null
 * here, the flag s_down in MASTERS, and an error elsewhere. */
void sentinel_run_master_address(struct sentinel_call *call) {
    if (!sentinel_has_name(call->service, call->args[2]) || !has_master(call)) {
        reply_null_array(call->reply);
        return;
    }
    reply_array(call->reply, 2);
    reply_bulk_text(call->reply, master_of(call).host);
    reply_bulk_integer(call->reply, master_of(call).port);
}

void sentinel_run_masters(struct sentinel_call *call) {
    reply_array(call->reply, count_names(call));
    struct bytes rest = bytes_of_text(call->service->master_names), name;
    while (sentinel_next_name(&rest, &name))
        reply_master(call, name);
}

void sentinel_run_master(struct sentinel_call *call) {
    if (require_master(call)) reply_master(call, call->args[2]);
}

void sentinel_run_replicas(struct sentinel_call *call) {
    if (!require_master(call)) return;
    const struct sentinel_topology *topology = &tracker_of(call)->topology;
    reply_array(call->reply, count_nodes(call, is_replica));
    for (uint32_t i = 0; i < topology->count; i++)
        if (is_replica(call, &topology->nodes[i])) reply_replica(call, &topology->nodes[i]);
}

void sentinel_run_sentinels(struct sentinel_call *call) {
    if (!require_master(call)) return;
    const struct sentinel_topology *topology = &tracker_of(call)->topology;
    reply_array(call->reply, count_nodes(call, is_other_sentinel));
    for (uint32_t i = 0; i < topology->count; i++)
        if (is_other_sentinel(call, &topology->nodes[i])) reply_sentinel(call, &topology->nodes[i]);
}

void sentinel_run_ckquorum(struct sentinel_call *call) {
    uint32_t reachable = count_nodes(call, is_reachable_voter);
    uint32_t quorum = sentinel_quorum(&tracker_of(call)->topology);
    if (reachable < quorum) {
        reply_error_format(call->reply, "NOQUORUM %u usable Sentinels. An election needs %u voters",
                           reachable, quorum);
        return;
    }
    struct buffer text = {0};
    buffer_append_format(
        &text, "OK %u usable Sentinels. Quorum and failover authorization can be reached%c",
        reachable, '\0');
    reply_simple(call->reply, text.data);
    buffer_clear(&text);
}

static const char *why_no_failover(const struct sentinel_call *call) {
    const char *error = call->service->authorize_failover(call->session);
    if (error != NULL) return error;
    if (tracker_of(call)->state == SENTINEL_MASTER_AWAITED)
        return "INPROG Failover already in progress";
    if (tracker_of(call)->state == SENTINEL_MASTER_DOWN) return no_master;
    if (tracker_of(call)->master_id == 0)
        return "ERR the cluster follows a Redis: run FAILOVER TO on that Redis instead";
    return count_nodes(call, may_take_over) == 0 ? "NOGOODSLAVE No suitable replica to promote"
                                                 : NULL;
}

void sentinel_run_failover(struct sentinel_call *call) {
    struct sentinel_session *session = call->session;
    const char *error = session->awaits_failover ? NULL : why_no_failover(call);
    if (error == NULL) error = call->service->fail_over(session);
    session->is_held = session->awaits_failover = error == sentinel_in_progress;
    if (error == NULL)
        reply_ok(call->reply);
    else if (!session->is_held)
        reply_error(call->reply, error);
}

void sentinel_run_myid(struct sentinel_call *call) {
    reply_bulk_text(call->reply, call->service->sentinel_id);
}

void sentinel_run_pending_scripts(struct sentinel_call *call) {
    reply_array(call->reply, 0);
}

void sentinel_run_reset(struct sentinel_call *call) {
    uint64_t steps = 100000; /* far more than a reasonable pattern takes */
    int64_t matches = 0;
    struct bytes rest = bytes_of_text(call->service->master_names), name;
    while (sentinel_next_name(&rest, &name))
        matches += glob_match_within(call->args[2], name, false, &steps);
    reply_integer(call->reply, matches);
}

/* --- ROLE and INFO --------------------------------------------------------------------------- */

void sentinel_run_role(struct sentinel_call *call) {
    reply_array(call->reply, 2);
    reply_bulk_text(call->reply, "sentinel");
    reply_array(call->reply, count_names(call));
    struct bytes rest = bytes_of_text(call->service->master_names), name;
    while (sentinel_next_name(&rest, &name))
        reply_bulk(call->reply, name);
}

/* False if the section was not asked for. */
static bool begin_section(const struct sentinel_call *call, const char *title, struct buffer *out) {
    const char *const names[] = {title, "all", "default", "everything"};
    bool is_wanted = call->count == 1;
    for (uint32_t i = 1; i < call->count; i++)
        for (size_t k = 0; k < COUNT_OF(names); k++)
            is_wanted |= bytes_equal_ignoring_case(call->args[i], bytes_of_text(names[k]));
    if (is_wanted) buffer_append_format(out, "%s# %s\r\n", out->size > 0 ? "\r\n" : "", title);
    return is_wanted;
}

static void describe_masters(const struct sentinel_call *call, struct buffer *out) {
    buffer_append_format(out,
                         "sentinel_masters:%u\r\nsentinel_tilt:0\r\n"
                         "sentinel_tilt_since_seconds:-1\r\nsentinel_running_scripts:0\r\n"
                         "sentinel_scripts_queue_length:0\r\nsentinel_simulate_failure_flags:0\r\n",
                         count_names(call));
    struct sentinel_endpoint master = master_of(call);
    struct bytes rest = bytes_of_text(call->service->master_names), name;
    for (uint32_t i = 0; sentinel_next_name(&rest, &name); i++)
        buffer_append_format(
            out, "master%u:name=%.*s,status=%s,address=%s:%u,slaves=%u,sentinels=%u\r\n", i,
            (int)name.size, name.data, has_master(call) ? "ok" : "sdown", master.host, master.port,
            count_nodes(call, is_replica), count_nodes(call, is_other_sentinel) + 1);
}

void sentinel_run_info(struct sentinel_call *call) {
    struct buffer text = {0};
    if (begin_section(call, "Server", &text)) {
        buffer_append_format(&text, "redis_version:%s\r\nredis_mode:sentinel\r\n",
                             call->service->redis_version);
        call->service->describe_server(call->session, &text);
    }
    if (begin_section(call, "Clients", &text))
        call->service->describe_clients(call->session, &text);
    if (begin_section(call, "Sentinel", &text)) describe_masters(call, &text);
    reply_bulk(call->reply, buffer_bytes(&text)); /* also in RESP3, unlike on a data port */
    buffer_clear(&text);
}
