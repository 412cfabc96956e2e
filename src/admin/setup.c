/* setup.c: see setup.h. */
#include "src/admin/setup.h"

#include <errno.h>
#include <fnmatch.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/config/config_edit.h"
#include "src/admin/core/members.h"
#include "src/admin/core/text.h"
#include "src/admin/files.h"
#include "src/admin/secrets.h"
#include "src/admin/terminal.h"

static const char *copy_path(const char *setup, const char *host) {
    return formatted("%s/%s/hamok.conf", setup, host);
}

static const char *common_path(const char *setup) {
    const char *path = formatted("%s/common.conf", setup);
    if (file_read(path).data == NULL)
        misuse("give --setup the directory that hamok-init has written",
               "there is no set-up in %s: common.conf is missing", setup);
    return path;
}

/* Empty if the file does not exist. */
static struct bytes read_text(const char *path) {
    struct bytes stored = file_read(path), text;
    struct buffer file = {.data = (char *)stored.data, .size = stored.size};
    if (!config_begin_text(&file, &text))
        misuse("save it as UTF-8", "%s is saved as UTF-16 or UTF-32", path);
    return text;
}

static void check_text(const char *path) {
    static struct buffer error; /* reachable for a leak checker */
    if (!config_check_text(read_text(path), &error))
        misuse("correct that line, and repeat the command", "%s, %.*s", path, SPAN(error));
}

/* NULL without a line for this key of config_edit.h. */
static const char *lookup(const char *path, const char *key) {
    struct buffer value = {0};
    const char *text =
        config_lookup(read_text(path), key, &value) ? formatted("%.*s", SPAN(value)) : NULL;
    buffer_clear(&value);
    return text;
}

static struct bytes value_of(const char *path, const char *name) {
    const char *value = lookup(path, name);
    return bytes_of_text(value == NULL ? "" : value);
}

/* The files of a machine's folder that can hold directives, and then NULL. They include the files
 * that its hamok.conf may name with `include` or `aclfile`. Valid like a result of file_list(). */
static const char *const *list_files(const char *setup, const char *host) {
    return file_list(formatted("%s/%s", setup, host), "*.@(conf|acl)");
}

/* The names of the machines' folders, and then NULL. Valid until the next call. */
static const char *const *list_hosts(const char *setup) {
    static struct buffer hosts;
    if (access(setup, R_OK) != 0)
        misuse("run hamok as its owner", "cannot read %s: %s", setup, strerror(errno));
    hosts.size = 0;
    for (const char *const *path = file_list(setup, "[!.]*"); *path != NULL; path++) {
        const char *host = strrchr(*path, '/') + 1;
        if (access(copy_path(setup, host), F_OK) == 0) buffer_append(&hosts, &host, sizeof(host));
    }
    buffer_append(&hosts, &(const char *){NULL}, sizeof(const char *));
    return (const char *const *)hosts.data;
}

size_t setup_list_machines(const char *setup, struct address machines[static URL_HOSTS_MAX]) {
    const char *port_name = setup_has_tls(setup) ? "tls-port" : "port";
    size_t count = 0;
    for (const char *const *host = list_hosts(setup); *host != NULL && count < URL_HOSTS_MAX;
         host++) {
        int64_t port = text_number(value_of(copy_path(setup, *host), port_name));
        count +=
            address_make(&machines[count], bytes_of_text(*host), port < 0 ? DEFAULT_PORT : port);
    }
    if (count == 0)
        misuse("restore the folders, or use --url", "%s has no folder of a machine", setup);
    return count;
}

struct bytes setup_read_copy(const char *setup, const char *host) {
    return file_read(copy_path(setup, host));
}

bool setup_is_witness(const char *setup, const char *host) {
    return bytes_equal_ignoring_case(value_of(copy_path(setup, host), "raft-role"),
                                     BYTES("witness"));
}

/* A line that is misread must not make us send the password unencrypted. */
bool setup_has_tls(const char *setup) {
    const char *common = common_path(setup);
    if (text_number(value_of(common, "tls-port")) > 0) return true;
    if (access(formatted("%s/ca.crt", setup), F_OK) != 0) return false;
    check_text(common);
    if (lookup(common, "tls-port") == NULL && lookup(common, "include") != NULL)
        misuse("put that line into common.conf, or \"tls-port 0\" if the nodes have no TLS",
               "%s has no tls-port, and an included file is not read here", common);
    return false;
}

const char *setup_user_password(const char *setup, const char *user) {
    return secret_read_file(formatted("%s/%s-password", setup, user));
}

const char *setup_witness_password(const char *setup, const char *host) {
    if (!setup_is_witness(setup, host)) return NULL;
    struct config_words words = {0};
    const char *password = NULL;
    for (struct bytes rest = read_text(copy_path(setup, host));
         config_next_with_key(&rest, "user admin", &words);)
        for (uint32_t i = 2; i < words.count; i++)
            if (text_skip(&words.at[i], ">")) password = formatted("%.*s", SPAN(words.at[i]));
    config_words_clear(&words);
    return password;
}

/* Whether a `user` line has hashes, but not that of the user's password file. */
static bool has_old_password(const char *setup, const char *path) {
    struct config_words words = {0};
    bool is_old = false;
    for (struct bytes rest = read_text(path);
         !is_old && config_next_with_key(&rest, "user", &words);) {
        const char *password =
            words.count < 3 ? NULL
                            : setup_user_password(setup, formatted("%.*s", SPAN(words.at[1])));
        bool has_hash = false, has_own = false;
        for (uint32_t i = 2; i < words.count && password != NULL; i++) {
            if (!text_skip(&words.at[i], "#")) continue;
            has_hash = true;
            has_own |= text_is(words.at[i], secret_hash(password));
        }
        is_old = has_hash && !has_own;
    }
    config_words_clear(&words);
    return is_old;
}

/* How often a list, with commas or spaces, has the address. NULL stands for any. */
static size_t count_listed(struct bytes list, const struct address *address) {
    size_t count = 0;
    struct address item;
    for (struct bytes word, text; text_split(&list, ' ', &word);)
        while (text_split(&word, ',', &text))
            count += address == NULL ||
                     (address_parse(&item, text, DEFAULT_PORT) && address_equal(&item, address));
    return count;
}

const struct node *setup_find_peer(const char *setup, const struct view *view, const char *host) {
    struct bytes list = value_of(copy_path(setup, host), "cluster");
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++)
        if (count_listed(list, view_address(node)) > 0) return node;
    return NULL;
}

static bool has_old_members(const struct view *view, const struct shard *shard, struct bytes list) {
    size_t listed = count_listed(list, NULL), found = 0;
    for (size_t i = shard->first; i < shard->first + shard->count; i++)
        found += count_listed(list, view_address(&view->nodes[i]));
    return shard->serves && shard->reporter != NULL && listed > 0 &&
           (found != listed || listed != shard->count);
}

/* With such a file and an empty directory, its shard would not find the others. */
static bool has_old_meet(const struct view *view, const struct node *node, struct bytes list) {
    for (const struct node *other = view->nodes; other < view->nodes + view->node_count; other++)
        if (other->shard != node->shard && count_listed(list, view_address(other)) > 0)
            return false;
    return view->shard_count > 1 && !node->is_witness && !members_are_incomplete(view);
}

void setup_find_outdated(const char *setup, struct view *view) {
    struct bytes secret = value_of(common_path(setup), "raft-secret");
    for (struct node *node = view->nodes; node < view->nodes + view->node_count; node++) {
        const char *copy = copy_path(setup, view_address(node)->host);
        if (access(copy, F_OK) != 0) continue;
        if (has_old_password(setup, copy))
            node->outdated_copy = "an old password";
        else if (!bytes_equal(value_of(copy, "raft-secret"), secret))
            node->outdated_copy = "an old raft-secret";
        else if (has_old_members(view, &view->shards[node->shard], value_of(copy, "cluster")))
            node->outdated_copy = "an old list of members";
        else if (has_old_meet(view, node, value_of(copy, "cluster-meet")))
            node->outdated_copy = "no other shard in cluster-meet";
    }
}

void setup_check_writable(const char *setup) {
    if (setup == NULL) return;
    if (access(setup, W_OK) != 0)
        fail("run hamok as its owner", "cannot write to %s: %s", setup, strerror(errno));
    check_text(common_path(setup));
    for (const char *const *host = list_hosts(setup); *host != NULL; host++)
        for (const char *const *path = list_files(setup, *host); *path != NULL; path++)
            check_text(*path);
}

static void store(const char *path, struct buffer *text) {
    file_replace(path, buffer_bytes(text));
    buffer_clear(text);
}

static void set_line(const char *path, const char *name, const char *value) {
    struct buffer text = {0};
    config_replace(read_text(path), name, value, &text);
    store(path, &text);
}

void setup_set(const char *setup, const char *name, const char *value, bool skips_witnesses) {
    set_line(common_path(setup), name, value);
    for (const char *const *host = list_hosts(setup); *host != NULL; host++)
        if (!skips_witnesses || !setup_is_witness(setup, *host))
            set_line(copy_path(setup, *host), name, value);
}

static void drop_lines(const char *path, const char *name) {
    if (lookup(path, name) == NULL) return;
    struct buffer text = {0};
    config_drop(read_text(path), name, &text);
    store(path, &text);
}

void setup_unset(const char *setup, const char *name) {
    drop_lines(common_path(setup), name);
    for (const char *const *host = list_hosts(setup); *host != NULL; host++)
        drop_lines(copy_path(setup, *host), name);
    for (const char *const *path = file_list(formatted("%s/removed_machines", setup), "*");
         *path != NULL; path++)
        drop_lines(fnmatch("*.conf.+([0-9])", *path, FNM_EXTMATCH) == 0
                       ? *path
                       : formatted("%s/hamok.conf", *path),
                   name);
}

struct bytes setup_read_lines(const char *setup, const char *host) {
    return read_text(copy_path(setup, host));
}

void setup_write_copy(const char *setup, const char *host, struct bytes text) {
    file_replace(copy_path(setup, host), text);
}

/* Returns whether the file has a line for the user. */
static bool set_password(const char *path, const char *user, const char *password) {
    if (strcmp(user, "default") == 0 && lookup(path, "requirepass") != NULL)
        set_line(path, "requirepass", password);
    struct buffer text = {0};
    bool is_found = config_replace_password(read_text(path), user, secret_hash(password), &text);
    if (is_found) file_replace(path, buffer_bytes(&text));
    buffer_clear(&text);
    return is_found;
}

/* The first data nodes have lines for both of hamok-init's users, and added ones have neither. */
const char *setup_set_password(const char *setup, const char *user, const char *password) {
    const char *incomplete = NULL, *including = NULL;
    bool is_common = set_password(common_path(setup), user, password), is_anywhere = false;
    for (const char *const *host = list_hosts(setup); *host != NULL; host++) {
        if (setup_is_witness(setup, *host)) continue;
        bool is_found = false;
        for (const char *const *path = list_files(setup, *host); *path != NULL; path++)
            is_found |= set_password(*path, user, password);
        is_anywhere |= is_found;
        const char *copy = copy_path(setup, *host);
        if (!is_found && (lookup(copy, "user admin") != NULL || lookup(copy, "user app") != NULL))
            incomplete = copy;
        if (lookup(copy, "include") != NULL || lookup(copy, "aclfile") != NULL) including = copy;
    }
    if (is_common || (strcmp(user, "admin") != 0 && strcmp(user, "app") != 0)) return NULL;
    return incomplete != NULL || is_anywhere ? incomplete : including;
}

void setup_set_line(const char *setup, const char *host, const char *name, const char *value) {
    const char *path = host == NULL ? common_path(setup) : copy_path(setup, host);
    if (access(path, F_OK) == 0) set_line(path, name, value);
}

/* Whether the host has a folder, or has had one. */
static bool is_machine(const char *setup, const char *host) {
    return access(copy_path(setup, host), F_OK) == 0 ||
           *file_list(formatted("%s/removed_machines", setup), formatted("%s.+([0-9])", host)) !=
               NULL;
}

/* Other addresses, such as the client name, stay. */
bool setup_set_agent_nodes(const char *setup, const char *list) {
    const char *path = formatted("%s/agent.conf", setup), *text = file_read(path).data, *start;
    if (text == NULL || (start = strstr(text, "\nHAMOK_URL=")) == NULL ||
        (start = strstr(start, "://")) == NULL)
        return false;
    start += strlen("://");
    const char *end = start + strcspn(start, "/\"' \t\r\n");
    struct address address;
    for (struct bytes rest = bytes_of(start, (size_t)(end - start)), item;
         text_split(&rest, ',', &item);)
        if (address_parse(&address, item, DEFAULT_PORT) && !is_machine(setup, address.host) &&
            count_listed(bytes_of_text(list), &address) == 0)
            list = formatted("%s,%.*s", list, SPAN(item));
    const char *changed = formatted("%.*s%s%s", (int)(start - text), text, list, end);
    if (strcmp(changed, text) == 0) return false;
    file_replace(path, bytes_of_text(changed));
    return true;
}

/* An unused path in removed_machines. */
static const char *place_aside(const char *setup, const char *name) {
    const char *parent = formatted("%s/removed_machines", setup), *place;
    struct stat owner; /* After sudo, the set-up's owner must still be able to use it. */
    if (stat(setup, &owner) != 0 || (mkdir(parent, 0700) != 0 && errno != EEXIST) ||
        (geteuid() == 0 && lchown(parent, owner.st_uid, owner.st_gid) != 0))
        fail("check the permissions, and repeat the command", "cannot create %s: %s", parent,
             strerror(errno));
    int number = 1;
    while (access(place = formatted("%s/%s.%d", parent, name, number), F_OK) == 0)
        number++;
    return place;
}

void setup_set_aside(const char *setup, const char *host) {
    if (access(copy_path(setup, host), F_OK) != 0) return;
    const char *place = place_aside(setup, host);
    if (rename(formatted("%s/%s", setup, host), place) != 0)
        fail("check the permissions, and repeat the command", "cannot move the folder %s to %s: %s",
             host, place, strerror(errno));
    progress("Moved the old folder of %s to %s", host, place);
}

static bool has_member_on(const struct view *view, const char *host) {
    for (size_t i = 0; i < view->node_count; i++)
        if (strcmp(view_address(&view->nodes[i])->host, host) == 0) return true;
    return false;
}

/* The address's own folder goes last, so that a repetition finds the others. */
void setup_set_shard_aside(const char *setup, const struct view *view,
                           const struct address *address) {
    struct bytes own = value_of(copy_path(setup, address->host), "cluster");
    for (const char *const *host = list_hosts(setup); *host != NULL; host++) {
        struct address other;
        if (address_make(&other, bytes_of_text(*host), address->port) &&
            !address_equal(&other, address) && !has_member_on(view, *host) &&
            count_listed(own, &other) > 0 &&
            count_listed(value_of(copy_path(setup, *host), "cluster"), address) > 0)
            setup_set_aside(setup, *host);
    }
    if (!has_member_on(view, address->host)) setup_set_aside(setup, address->host);
}

void setup_drop_users(const char *setup, const char *host) {
    const char *copy = copy_path(setup, host);
    if (lookup(copy, "user admin") == NULL && lookup(copy, "user app") == NULL) return;
    const char *place = place_aside(setup, formatted("%s.conf", host));
    file_replace(place, file_read(copy));
    struct buffer text = {0};
    config_drop(read_text(copy), "user", &text);
    buffer_append_format(&text, "user default off\n");
    store(copy, &text);
    progress("Saved the old hamok.conf of %s as %s", host, place);
}
