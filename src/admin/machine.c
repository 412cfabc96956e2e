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

/* An existing folder keeps its key, because the machine may have these files already, and
 * hamok-init --renew signs that key. */
static void write_folder(const struct membership *cluster, const struct exports *exports,
                         const char *host, bool is_witness, const char *secret, const char *list) {
    const char *setup = cluster->target.setup;
    if (setup_is_witness(setup, host) != is_witness) setup_set_aside(setup, host);
    if (!is_witness) setup_drop_users(setup, host);
    if (secret[0] != '\0') setup_set_line(setup, NULL, "raft-secret", secret);
    const char *const *words = WORDS(program_sibling("hamok-init"), "--add", "--quiet",
                                     formatted("--dir=%s%s", setup[0] == '-' ? "./" : "", setup),
                                     is_witness ? "--witness" : "--", host);
    if (setup_read_copy(setup, host).size == 0 && program_run(words, NULL) != 0)
        fail("remove that cause, and repeat the command", "hamok-init has not written the folder");
    struct buffer text = {0};
    buffer_append_bytes(&text, setup_read_lines(setup, host));
    node_settings_apply(cluster, exports, (struct new_node){is_witness, .has_own_paths = true},
                        &text);
    setup_write_copy(setup, host, buffer_bytes(&text));
    buffer_clear(&text);
    if (secret[0] != '\0') setup_set_line(setup, host, "raft-secret", secret);
    setup_set_line(setup, host, "cluster", list);
}

/* Another machine's addresses are of no use, but a restriction must not become all addresses. */
static const char *own_bind(const char *bind, const char *host) {
    bool is_general = bind[0] == '*' || strncmp(bind, "0.0.0.0", strlen("0.0.0.0")) == 0;
    return is_general ? bind : host;
}

static bool shares_machine(const struct view *view, const struct address *address) {
    for (size_t i = 0; i < view->node_count; i++) {
        const struct address *other = view_address(&view->nodes[i]);
        if (strcmp(other->host, address->host) == 0 && other->port != address->port) return true;
    }
    return address_is_loopback(address);
}

static void set_line(struct buffer *text, const char *name, const char *value) {
    struct buffer old = *text;
    *text = (struct buffer){0};
    config_replace(buffer_bytes(&old), name, value, text);
    buffer_clear(&old);
}

static void set_addresses(const struct membership *cluster, const struct address *address,
                          bool is_shared, struct buffer *text) {
    const struct node *model = view_data_node(&cluster->view);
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

static void write_file(const struct membership *cluster, const struct exports *exports,
                       const struct address *address, bool is_witness, const char *list) {
    bool is_shared = shares_machine(&cluster->view, address);
    struct buffer text = {0};
    buffer_append_format(&text,
                         "# Written by hamok add. For all directives, see: man hamok.conf\n");
    node_settings_apply(cluster, exports, (struct new_node){is_witness, is_shared}, &text);
    set_addresses(cluster, address, is_shared, &text);
    set_line(&text, "cluster", list);
    if (is_witness) buffer_append_format(&text, "raft-role witness\n");
    if (is_witness) add_witness_login(&cluster->target, &text);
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

void machine_prepare(const struct membership *cluster, const struct address *address,
                     bool is_witness) {
    const struct node *model = view_data_node(&cluster->view);
    const char *setup = cluster->target.setup, *host = address->host;
    const char *secret = read_secret(cluster, model);
    check_reach(cluster, model, address, secret);
    const char *list = membership_list(&cluster->view, address, NULL);
    struct exports exports = node_settings_read(cluster, NULL);
    if (exports.error != NULL)
        fail(strstr(exports.error, "NOPERM ") != NULL ? failure_advice(FAILURE_PERMISSION)
                                                      : "remove the cause, and repeat the command",
             "%s", exports.error);
    if (setup != NULL) write_folder(cluster, &exports, host, is_witness, secret, list);
    if (exports.count == 0) explain_missing_export(setup, list);
    if (members_find(&cluster->view, address) != NULL)
        progress("If the old node still runs, stop it, and move the contents of its data directory "
                 "away.");
    if (!address_is_loopback(address))
        progress("Install hamok-server on %s. Open ports %u and %u between the machines.", host,
                 address->port, address->port + PEER_PORT_OFFSET);
    if (setup == NULL) {
        if (exports.count > 0) write_file(cluster, &exports, address, is_witness, list);
        return;
    }
    bool is_ipv6 = strchr(host, ':') != NULL;
    progress("Copy its files, and start the %s with an empty data directory:",
             is_witness ? "witness" : "data node");
    progress("  scp %s/* 'root@%s%s%s:/etc/hamok/'", shell_word(formatted("%s/%s", setup, host)),
             is_ipv6 ? "[" : "", host, is_ipv6 ? "]" : "");
    progress("  ssh root@%s systemctl enable --now --no-block hamok-server", host);
}
