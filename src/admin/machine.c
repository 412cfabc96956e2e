/* machine.c: see machine.h. A new data node gets no password from its file. It learns the current
 * users from the cluster, so it never accepts one that was revoked. */
#include "src/admin/machine.h"

#include "base/config/config_edit.h"
#include "src/admin/client/request.h"
#include "src/admin/files.h"
#include "src/admin/node_settings.h"
#include "src/admin/programs.h"
#include "src/admin/secrets.h"
#include "src/admin/setup.h"
#include "src/admin/terminal.h"

enum { PEER_PORT_OFFSET = 10000 };

static const char *read_secret(const struct membership *cluster, const struct node *model) {
    const struct view *view = &cluster->view;
    const char *secret = membership_setting(cluster, model, "raft-secret");
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++)
        if (node->serves && strcmp(membership_setting(cluster, node, "raft-secret"), secret) != 0)
            fail(formatted("run: %s", HAMOK("rotate-secret")),
                 "raft-secret differs between %s and %s", model->name, node->name);
    return secret;
}

/* What the new machines have in common. */
struct plan {
    const struct membership *cluster;
    const struct machine *machines;
    size_t count;
    bool is_new_shard;
    struct exports exports;
    const char *secret, *list;
    const char *meet; /* NULL without shards */
};

static void set_line(struct buffer *text, const char *name, const char *value) {
    struct buffer old = *text;
    *text = (struct buffer){0};
    if (value == NULL)
        config_drop(buffer_bytes(&old), name, text);
    else
        config_replace(buffer_bytes(&old), name, value, text);
    buffer_clear(&old);
}

/* Without `cluster-slots`, an empty group can never claim slots. */
static void set_peers(const struct plan *plan, bool is_witness, struct buffer *text) {
    if (plan->meet != NULL) {
        set_line(text, "cluster-enabled", "yes");
        set_line(text, "cluster-meet", is_witness ? NULL : plan->meet);
        set_line(text, "cluster-slots", NULL);
    }
    set_line(text, "cluster", plan->list);
}

/* An existing folder keeps its key, because the machine may have these files already, and
 * hamok-init --renew signs that key. */
static void write_folder(const struct plan *plan, const char *host, bool is_witness) {
    const char *setup = plan->cluster->target.setup, *secret = plan->secret;
    if (setup_is_witness(setup, host) != is_witness) setup_set_aside(setup, host);
    if (!is_witness) setup_drop_users(setup, host);
    if (secret[0] != '\0') setup_set_line(setup, NULL, "raft-secret", secret);
    const char *const *words =
        WORDS(program_sibling("hamok-init"), "--add", "--quiet",
              formatted("--dir=%s%s", setup[0] == '-' ? "./" : "", setup),
              formatted("--cluster=%s", plan->list), is_witness ? "--witness" : "--", host);
    if (setup_read_copy(setup, host).size == 0 && program_run(words, NULL) != 0)
        fail("remove that cause, and repeat the command", "hamok-init has not written the folder");
    struct buffer text = {0};
    buffer_append_bytes(&text, setup_read_lines(setup, host));
    node_settings_apply(plan->cluster, &plan->exports,
                        (struct new_node){is_witness, .has_own_paths = true}, &text);
    if (secret[0] != '\0') set_line(&text, "raft-secret", secret);
    set_peers(plan, is_witness, &text);
    setup_write_copy(setup, host, buffer_bytes(&text));
    buffer_clear(&text);
}

/* Another machine's addresses are of no use, but a restriction must not become all addresses. */
static const char *own_bind(const char *bind, const char *host) {
    bool is_general = bind[0] == '*' || strncmp(bind, "0.0.0.0", strlen("0.0.0.0")) == 0;
    return is_general ? bind : host;
}

static bool is_neighbor(const struct address *a, const struct address *b) {
    return strcmp(a->host, b->host) == 0 && a->port != b->port;
}

static bool shares_machine(const struct plan *plan, const struct address *address) {
    const struct view *view = &plan->cluster->view;
    bool shares = address_is_loopback(address);
    for (size_t i = 0; i < view->node_count; i++)
        shares |= is_neighbor(view_address(&view->nodes[i]), address);
    for (size_t i = 0; i < plan->count; i++)
        shares |= is_neighbor(&plan->machines[i].address, address);
    return shares;
}

static void set_addresses(const struct membership *cluster, const struct address *address,
                          bool is_shared, struct buffer *text) {
    const struct node *model = view_data_node(&cluster->group);
    const char *http_bind = membership_setting(cluster, model, "http-bind");
    bool has_plain_port = strcmp(membership_setting(cluster, model, "port"), "0") != 0;
    set_line(text, "announce", address_text(address).text);
    set_line(text, "bind", own_bind(membership_setting(cluster, model, "bind"), address->host));
    if (!has_plain_port) set_line(text, "port", "0");
    set_line(text, has_plain_port ? "port" : "tls-port", formatted("%u", address->port));
    if (is_shared) set_line(text, "dir", formatted("hamok-%u", address->port));
    if (http_bind[0] != '\0') set_line(text, "http-bind", own_bind(http_bind, "127.0.0.1"));
}

/* A witness does not learn the users, and without our login no later command could reach it. */
static void add_witness_login(const struct target *target, struct buffer *text) {
    const char *user = target->user == NULL ? "default" : target->user;
    if (strcmp(user, "default") != 0)
        buffer_append_format(text, "user default off\nuser %s on #%s ~* &* +@all\n", user,
                             secret_hash(target->password));
    else if (target->password != NULL && target->password[0] != '\0')
        config_replace(BYTES(""), "requirepass", target->password, text); /* can be changed later */
    else
        return;
    progress("The witness has only the user %s, with your password. ACL commands do not reach it.",
             user);
}

static void note_named_files(struct bytes text) {
    struct config_words words = {0};
    const char *names = "";
    for (struct bytes line; config_next_line(&text, &line);)
        if (config_split(line, &words) && words.count == 2 && text_contains(words.at[0], "-file") &&
            !text_contains(words.at[0], "-file-"))
            names = formatted("%s %.*s", names, SPAN(words.at[1]));
    config_words_clear(&words);
    if (names[0] != '\0') progress("The node also needs these files:%s", names);
}

/* A new shard runs on its own until it joins, and may not be more open than the cluster. */
static void set_role(const struct plan *plan, bool is_witness, struct buffer *text) {
    const struct target *target = &plan->cluster->target;
    if (is_witness) {
        buffer_append_format(text, "raft-role witness\n");
        add_witness_login(target, text);
    } else if (plan->is_new_shard && target->password != NULL && target->password[0] != '\0') {
        buffer_append_format(text, "user default off\n");
    }
}

static void write_file(const struct plan *plan, const struct address *address, bool is_witness) {
    const struct membership *cluster = plan->cluster;
    bool is_shared = shares_machine(plan, address);
    struct buffer text = {0};
    buffer_append_format(&text,
                         "# Written by hamok add. For all directives, see: man hamok.conf\n");
    node_settings_apply(cluster, &plan->exports, (struct new_node){is_witness, is_shared}, &text);
    set_addresses(cluster, address, is_shared, &text);
    set_peers(plan, is_witness, &text);
    set_role(plan, is_witness, &text);
    const char *path = formatted("./hamok-%s-%u.conf", address->host, address->port);
    struct bytes old = file_read(path); /* It may have the user's edits, or an old password. */
    if (old.size > 0 && !bytes_equal(old, buffer_bytes(&text))) {
        file_replace(formatted("%s.old", path), old);
        progress("Saved the earlier file as %s.old", path);
    }
    file_replace(path, buffer_bytes(&text));
    progress("Wrote %s. It may have the cluster's secrets, so keep it private.", path);
    note_named_files(buffer_bytes(&text));
    buffer_clear(&text);
    progress("Start the node with an empty data directory:");
    if (is_shared) {
        const char *program =
            address_is_loopback(address) ? program_sibling("hamok-server") : "hamok-server";
        progress("  mkdir -p hamok-%u && %s %s", address->port, shell_word(program),
                 shell_word(path));
        return;
    }
    progress("  ssh root@%s 'cat >/etc/hamok/hamok.conf' <%s", address->host, shell_word(path));
    progress("  ssh root@%s systemctl enable --now --no-block hamok-server", address->host);
}

/* Release 0.24 does not show all settings, and a file without them could open access. */
static void explain_missing_export(const char *setup, const char *list) {
    if (setup != NULL)
        progress("The data nodes run 0.24, so changes by hand, such as rename-command, cannot be "
                 "read. Add them to the new hamok.conf.");
    else
        progress("The data nodes run 0.24, so their settings cannot be read. Start the node with "
                 "an empty data directory, and with the old member's file, or a copy of another's "
                 "with its own addresses and the line: cluster %s",
                 list);
}

static void check_reach(const struct membership *cluster, const struct node *model,
                        const struct address *address, const char *secret) {
    if (cluster->target.setup != NULL && address->port != DEFAULT_PORT)
        misuse("omit the port", "the machines of a set-up use port %d", DEFAULT_PORT);
    if (address->port > UINT16_MAX - PEER_PORT_OFFSET)
        misuse("choose a lower port", "the node also needs port + %d", PEER_PORT_OFFSET);
    if (address_is_loopback(address) && !address_is_loopback(view_address(model)))
        misuse("use the machine's name in the network", "other machines cannot reach %s",
               address->host);
    if (address_is_loopback(address)) return;
    if (secret[0] == '\0' && strcmp(membership_setting(cluster, model, "tls-cluster"), "yes") != 0)
        fail("give the members a raft-secret and a reachable bind address, and restart them",
             "a cluster on several machines needs raft-secret or tls-cluster");
    if (address_is_loopback(view_address(model)))
        fail(
            "use --url with the name under which the new machine reaches this one. Several members "
            "with loopback addresses can grow only on their own machine",
            "%s cannot reach a member at %s", address->host, model->name);
}

static struct plan make_plan(const struct membership *cluster, const struct machine *machines,
                             size_t count) {
    const struct node *model = view_data_node(&cluster->group);
    struct plan plan = {cluster, machines, count, .secret = read_secret(cluster, model)};
    for (size_t i = 0; i < count; i++)
        check_reach(cluster, model, &machines[i].address, plan.secret);
    plan.exports = node_settings_read(cluster, NULL);
    const char *error = plan.exports.error;
    if (error != NULL)
        fail(strstr(error, "NOPERM ") != NULL ? failure_advice(FAILURE_PERMISSION)
                                              : "remove the cause, and repeat the command",
             "%s", error);
    return plan;
}

static void prepare(const struct plan *plan, const struct machine *machine) {
    const struct address *address = &machine->address;
    const char *setup = plan->cluster->target.setup, *host = address->host;
    if (setup != NULL) write_folder(plan, host, machine->is_witness);
    if (plan->exports.count == 0) explain_missing_export(setup, plan->list);
    if (members_find(&plan->cluster->view, address) != NULL)
        progress("If the old node still runs, stop it, and move the contents of its data directory "
                 "away.");
    if (!address_is_loopback(address))
        progress("Install hamok-server on %s. Open ports %u and %u between the machines.", host,
                 address->port, address->port + PEER_PORT_OFFSET);
    if (setup == NULL) {
        if (plan->exports.count > 0) write_file(plan, address, machine->is_witness);
        return;
    }
    bool is_ipv6 = strchr(host, ':') != NULL;
    progress("Copy its files, and start the %s with an empty data directory:",
             machine->is_witness ? "witness" : "data node");
    progress("  scp %s/* 'root@%s%s%s:/etc/hamok/'", shell_word(formatted("%s/%s", setup, host)),
             is_ipv6 ? "[" : "", host, is_ipv6 ? "]" : "");
    progress("  ssh root@%s systemctl enable --now --no-block hamok-server", host);
}

void machine_prepare(const struct membership *cluster, const struct machine *machine) {
    struct plan plan = make_plan(cluster, machine, 1);
    plan.list = membership_list(&cluster->group, &machine->address, NULL);
    if (membership_has_meet(cluster)) plan.meet = membership_meet(&cluster->view, machine, 1);
    prepare(&plan, machine);
}

static struct plan plan_shard(const struct membership *cluster, const struct machine *machines,
                              size_t count) {
    const char *fault = members_shard_fault(&cluster->view, machines, count);
    if (fault != NULL)
        misuse("name 1, 3 or 5 new machines, including a witness",
               "these machines cannot be a new shard: %s", fault);
    struct plan plan = make_plan(cluster, machines, count);
    if (plan.exports.count == 0)
        fail("finish the upgrade first", "the data nodes run 0.24, and this command needs 0.25");
    plan.is_new_shard = true;
    plan.meet = membership_meet(&cluster->view, machines, count);
    for (size_t i = 0; i < count; i++)
        plan.list = formatted("%s%s%s", i == 0 ? "" : plan.list, i == 0 ? "" : ",",
                              address_text(&machines[i].address).text);
    return plan;
}

void machine_check_shard(const struct membership *cluster, const struct machine *machines,
                         size_t count) {
    (void)plan_shard(cluster, machines, count);
}

void machine_prepare_shard(const struct membership *cluster, const struct machine *machines,
                           size_t count) {
    struct plan plan = plan_shard(cluster, machines, count);
    for (size_t i = 0; i < count; i++)
        prepare(&plan, &machines[i]);
}
