/* machine.c: see machine.h. A new data node gets no password from its file. It learns the current
 * users from the cluster, so it never accepts one that was revoked. */
#include "src/admin/machine.h"

#include "base/config/config_edit.h"
#include "src/admin/client/request.h"
#include "src/admin/core/directives.h"
#include "src/admin/files.h"
#include "src/admin/programs.h"
#include "src/admin/secrets.h"
#include "src/admin/setup.h"
#include "src/admin/terminal.h"

enum { PEER_PORT_OFFSET = 10000, SETTINGS_MAX = 1024 };

static const char *read_secret(const struct membership *cluster, const struct node *model) {
    const struct view *view = &cluster->view;
    const char *secret = membership_setting(cluster, model, "raft-secret");
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++)
        if (node->serves && strcmp(membership_setting(cluster, node, "raft-secret"), secret) != 0)
            fail("run: hamok rotate-secret", "raft-secret differs between %s and %s", model->name,
                 node->name);
    return secret;
}

/* An existing folder keeps its key, because the machine may have these files already, and
 * hamok-init --renew signs that key. */
static void write_folder(const char *setup, const char *host, bool is_witness, const char *secret,
                         const char *list) {
    if (setup_is_witness(setup, host) != is_witness) setup_set_aside(setup, host);
    if (!is_witness) setup_drop_users(setup, host);
    if (secret[0] != '\0') setup_set_line(setup, NULL, "raft-secret", secret);
    const char *const *words = WORDS(program_sibling("hamok-init"), "--add", "--quiet",
                                     formatted("--dir=%s%s", setup[0] == '-' ? "./" : "", setup),
                                     is_witness ? "--witness" : "--", host);
    if (setup_read_copy(setup, host).size == 0 && program_run(words, NULL) != 0)
        fail("remove that cause, and repeat the command", "hamok-init has not written the folder");
    if (secret[0] != '\0') setup_set_line(setup, host, "raft-secret", secret);
    setup_set_line(setup, host, "cluster", list);
}

enum { OWN_MACHINE = 1, DATA_NODE = 2, WITH_TLS = 4 };

/* What a node needs before it joins, or cannot get through CONFIG SET. */
static const struct {
    const char *name;
    int flags;
} first_settings[] = {
    {"protected-mode"},
    {"raft-secret"},
    {"raft-read-mode"},
    {"admin-socket"},
    {"dir", OWN_MACHINE},
    {"http-port", OWN_MACHINE},
    {"sentinel-port", OWN_MACHINE},
    {"sentinel-tls-port", OWN_MACHINE},
    {"sentinel-master-name"},
    {"sentinel-requirepass"},
    {"standalone-port", OWN_MACHINE | DATA_NODE},
    {"standalone-tls-port", OWN_MACHINE | DATA_NODE},
    {"maxmemory", DATA_NODE},
    {"tls-replication", WITH_TLS},
    {"tls-auth-clients", WITH_TLS},
    {"tls-ca-cert-file", WITH_TLS},
    {"tls-ca-cert-dir", WITH_TLS},
    {"tls-cert-file", WITH_TLS},
    {"tls-key-file", WITH_TLS},
    {"tls-key-file-pass", WITH_TLS},
};

/* Another machine's addresses are of no use, but a restriction must not become all addresses. */
static const char *own_bind(const char *bind, const char *host) {
    bool is_general = bind[0] == '*' || strncmp(bind, "0.0.0.0", strlen("0.0.0.0")) == 0;
    return is_general ? bind : host;
}

/* Returns the first_settings flags that hold for the node. */
static int add_addresses(const struct membership *cluster, const struct node *model,
                         const struct address *address, struct buffer *text) {
    int flags = OWN_MACHINE;
    for (size_t i = 0; i < cluster->view.node_count; i++) {
        const struct address *other = view_address(&cluster->view.nodes[i]);
        if (strcmp(other->host, address->host) == 0 && other->port != address->port) flags = 0;
    }
    if (address_is_loopback(address)) flags = 0;
    bool has_plain_port = strcmp(membership_setting(cluster, model, "port"), "0") != 0;
    buffer_append_format(text, "announce %s\nbind %s\n%s %u\n", address_text(address).text,
                         own_bind(membership_setting(cluster, model, "bind"), address->host),
                         has_plain_port ? "port" : "port 0\ntls-port", address->port);
    if (flags == 0) buffer_append_format(text, "dir hamok-%u\n", address->port);
    const char *tls_port = membership_setting(cluster, model, "tls-port"),
               *http_bind = membership_setting(cluster, model, "http-bind");
    if (flags != 0 && has_plain_port) buffer_append_format(text, "tls-port %s\n", tls_port);
    /* A line with the default would keep the links unencrypted after a later change to port 0. */
    const char *tls_cluster = membership_setting(cluster, model, "tls-cluster");
    if (tls_cluster[0] != '\0' && strcmp(tls_cluster, has_plain_port ? "no" : "auto") != 0)
        buffer_append_format(text, "tls-cluster %s\n", tls_cluster);
    if (flags != 0 && http_bind[0] != '\0')
        buffer_append_format(text, "http-bind %s\n", own_bind(http_bind, "127.0.0.1"));
    return membership_setting(cluster, model, "tls-cert-file")[0] == '\0' ? flags
                                                                          : flags | WITH_TLS;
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

static void write_file(const struct membership *cluster, const struct address *address,
                       bool is_witness, const char *list) {
    const struct node *model = view_data_node(&cluster->view);
    struct buffer text = {0};
    buffer_append_format(&text, "cluster %s\n", list);
    int flags = add_addresses(cluster, model, address, &text) | (is_witness ? 0 : DATA_NODE);
    for (size_t i = 0; i < COUNT_OF(first_settings); i++) {
        const char *name = first_settings[i].name;
        const char *value = membership_setting(cluster, model, name);
        if ((first_settings[i].flags & ~flags) == 0 && value[0] != '\0' && strcmp(value, "0") != 0)
            config_replace(BYTES(""), name, value, &text);
    }
    if (is_witness) buffer_append_format(&text, "raft-role witness\n");
    if (is_witness) add_witness_login(&cluster->target, &text);
    const char *path = formatted("./hamok-%s-%u.conf", address->host, address->port);
    struct bytes old = file_read(path); /* It may have the user's edits, or an old password. */
    if (old.size > 0 && !bytes_equal(old, buffer_bytes(&text))) {
        file_replace(formatted("%s.old", path), old);
        progress("Saved the earlier file as %s.old", path);
    }
    file_replace(path, buffer_bytes(&text));
    buffer_clear(&text);
    progress("Wrote %s. It may have the cluster's secrets, so keep it private.", path);
    if ((flags & WITH_TLS) != 0) progress("The node also needs the TLS files that it names.");
    progress("Start the node with an empty data directory:");
    if ((flags & OWN_MACHINE) == 0)
        progress("  mkdir -p hamok-%u && %s %s", address->port,
                 address_is_loopback(address) ? program_sibling("hamok-server") : "hamok-server",
                 path);
    else
        progress("  ssh root@%s 'cat >/etc/hamok/hamok.conf' <%s", address->host, path);
    if ((flags & OWN_MACHINE) != 0)
        progress("  ssh root@%s systemctl enable --now --no-block hamok-server", address->host);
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

void machine_prepare(const struct membership *cluster, const struct address *address,
                     bool is_witness) {
    const struct node *model = view_data_node(&cluster->view);
    const char *setup = cluster->target.setup, *host = address->host;
    const char *secret = read_secret(cluster, model);
    check_reach(cluster, model, address, secret);
    struct buffer text = {0};
    members_list(&cluster->view, address, &text);
    const char *list = formatted("%s", text.data);
    buffer_clear(&text);
    if (setup != NULL) write_folder(setup, host, is_witness, secret, list);
    if (members_find(&cluster->view, address) != NULL)
        progress("If the old node still runs, stop it, and move the contents of its data directory "
                 "away.");
    if (!address_is_loopback(address))
        progress("Install hamok-server on %s. Open ports %u and %u between the machines.", host,
                 address->port, address->port + PEER_PORT_OFFSET);
    if (setup == NULL) {
        write_file(cluster, address, is_witness, list);
        return;
    }
    bool is_ipv6 = strchr(host, ':') != NULL;
    progress("Copy its files, and start the %s with an empty data directory:",
             is_witness ? "witness" : "data node");
    progress("  scp '%s/%s'/* 'root@%s%s%s:/etc/hamok/'", setup, host, is_ipv6 ? "[" : "", host,
             is_ipv6 ? "]" : "");
    progress("  ssh root@%s systemctl enable --now --no-block hamok-server", host);
}

/* The value in a reply to CONFIG GET, or NULL. */
static const char *value_in(const redisReply *reply, const char *name) {
    for (size_t i = 0; i + 1 < reply->elements; i += 2)
        if (strcmp(reply->element[i]->str, name) == 0) return reply->element[i + 1]->str;
    return NULL;
}

struct setting {
    const char *name, *own;
    const char *wanted; /* NULL: no other data node has it, or they disagree */
};

static void copy_setting(const struct membership *cluster, const struct node *added,
                         const struct setting *setting) {
    if (setting->wanted == NULL || strcmp(setting->wanted, setting->own) == 0) return;
    const char *error =
        request_try(&cluster->target, added, WORDS("CONFIG", "SET", setting->name, setting->wanted))
            .error;
    if (error == NULL)
        progress("Copied %s from the other data nodes", setting->name);
    else
        progress("Warning: %s differs on %s. Edit its file, and restart it: %s", setting->name,
                 added->name, error);
}

/* The new node is read first, and after a barrier, so that no cluster setting goes back. */
bool machine_copy_settings(const struct membership *cluster, const struct node *added) {
    const struct target *target = &cluster->target;
    const struct view *view = &cluster->view;
    const char *const *get = WORDS("CONFIG", "GET", "*");
    if (added->answer == NULL) return true;
    if (!added->is_witness && request_try(target, added, WORDS("RAFT", "BARRIER")).reply == NULL)
        return false;
    const redisReply *reply = request(target, added, get);
    struct setting settings[SETTINGS_MAX];
    size_t count = 0, models = 0;
    for (size_t i = 0; i + 1 < reply->elements && count < SETTINGS_MAX; i += 2)
        if (members_share_setting(reply->element[i]->str, added->is_witness))
            settings[count++] = (struct setting){formatted("%s", reply->element[i]->str),
                                                 formatted("%s", reply->element[i + 1]->str)};
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++) {
        if (node == added || !node->serves || !node->is_voter) continue;
        reply = request_try(target, node, get).reply;
        if (reply == NULL) return false;
        for (struct setting *setting = settings; setting < settings + count; setting++) {
            const char *value = value_in(reply, setting->name);
            bool agrees =
                value != NULL &&
                (models == 0 || (setting->wanted != NULL && strcmp(setting->wanted, value) == 0));
            setting->wanted = agrees ? formatted("%s", value) : NULL;
        }
        models++;
    }
    for (size_t i = 0; i < count; i++)
        copy_setting(cluster, added, &settings[i]);
    if (answer_field(added->answer, "config_file").size == 0)
        progress("%s has no configuration file, so a restart undoes copied settings", added->name);
    return true;
}
