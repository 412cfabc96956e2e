/* setup.c: see setup.h. */
#include "src/admin/setup.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "src/admin/core/directives.h"
#include "src/admin/core/text.h"
#include "src/admin/files.h"
#include "src/admin/secrets.h"
#include "src/admin/terminal.h"

static const char *copy_path(const char *setup, const char *host) {
    return formatted("%s/%s/hamok.conf", setup, host);
}

static struct bytes read_common(const char *setup) {
    struct bytes common = file_read(formatted("%s/common.conf", setup));
    if (common.data == NULL)
        misuse("give --setup the directory that hamok-init has written",
               "there is no set-up in %s: common.conf is missing", setup);
    return common;
}

size_t setup_list_machines(const char *setup, struct address machines[static URL_HOSTS_MAX]) {
    const char *port_name = setup_has_tls(setup) ? "tls-port" : "port";
    struct dirent **entries;
    int entry_count = scandir(setup, &entries, NULL, alphasort);
    if (entry_count < 0)
        misuse("run hamok as its owner", "cannot read %s: %s", setup, strerror(errno));
    size_t count = 0;
    for (int i = 0; i < entry_count; i++) {
        const char *host = entries[i]->d_name;
        if (count < URL_HOSTS_MAX && access(copy_path(setup, host), F_OK) == 0) {
            int64_t port = text_number(text_directive(setup_read_copy(setup, host), port_name));
            count +=
                address_make(&machines[count], bytes_of_text(host), port < 0 ? DEFAULT_PORT : port);
        }
        free(entries[i]);
    }
    free(entries);
    if (count == 0)
        misuse("restore the folders, or use --url", "%s has no folder of a machine", setup);
    return count;
}

struct bytes setup_read_copy(const char *setup, const char *host) {
    return file_read(copy_path(setup, host));
}

bool setup_is_witness(const char *setup, const char *host) {
    return text_is(text_directive(setup_read_copy(setup, host), "raft-role"), "witness");
}

bool setup_has_tls(const char *setup) {
    return text_number(text_directive(read_common(setup), "tls-port")) > 0;
}

const char *setup_user_password(const char *setup, const char *user) {
    return secret_read_file(formatted("%s/%s-password", setup, user));
}

const char *setup_witness_password(const char *setup, const char *host) {
    struct bytes copy = setup_read_copy(setup, host), line, word;
    if (!setup_is_witness(setup, host)) return NULL;
    const char *password = NULL;
    while (text_split(&copy, '\n', &line)) {
        if (!text_skip(&line, "user admin ")) continue;
        while (text_split(&line, ' ', &word))
            if (text_skip(&word, ">")) password = formatted("%.*s", SPAN(word));
    }
    return password;
}

/* Whether the copy has hashes for a user, but not that of the user's password file. */
static bool has_old_password(const char *setup, struct bytes copy) {
    struct bytes line, user;
    while (text_split(&copy, '\n', &line)) {
        if (!text_skip(&line, "user ") || !text_split(&line, ' ', &user)) continue;
        const char *password = setup_user_password(setup, formatted("%.*s", SPAN(user)));
        if (password != NULL && text_contains(line, " #") &&
            !text_contains(line, secret_hash(password)))
            return true;
    }
    return false;
}

static bool has_old_members(const struct view *view, const struct shard *shard, struct bytes copy) {
    struct bytes list = text_directive(copy, "cluster"), item;
    size_t listed = 0, found = 0;
    for (struct address address; text_split(&list, ',', &item); listed++) {
        if (!address_parse(&address, item, DEFAULT_PORT)) continue;
        for (size_t i = shard->first; i < shard->first + shard->count; i++)
            found += address_equal(&view->nodes[i].address, &address);
    }
    return shard->serves && listed > 0 && (found != listed || listed != shard->count);
}

void setup_find_outdated(const char *setup, struct view *view) {
    struct bytes secret = text_directive(read_common(setup), "raft-secret");
    for (struct node *node = view->nodes; node < view->nodes + view->node_count; node++) {
        struct bytes copy = setup_read_copy(setup, node->address.host);
        if (copy.size == 0) continue;
        if (has_old_password(setup, copy))
            node->outdated_copy = "an old password";
        else if (!bytes_equal(text_directive(copy, "raft-secret"), secret))
            node->outdated_copy = "an old raft-secret";
        else if (has_old_members(view, &view->shards[node->shard], copy))
            node->outdated_copy = "an old list of members";
    }
}

void setup_check_writable(const char *setup) {
    if (setup != NULL && access(setup, W_OK) != 0)
        fail("run hamok as its owner", "cannot write to %s: %s", setup, strerror(errno));
}

typedef void edit_function(struct bytes text, const char *name, const char *value,
                           struct buffer *out);

static void edit_file(const char *path, edit_function *edit, const char *name, const char *value) {
    struct buffer text = {0};
    edit(file_read(path), name, value, &text);
    file_replace(path, buffer_bytes(&text));
    buffer_clear(&text);
}

static void edit_copies(const char *setup, bool skips_witnesses, edit_function *edit,
                        const char *name, const char *value) {
    struct address machines[URL_HOSTS_MAX];
    for (size_t i = setup_list_machines(setup, machines); i-- > 0;)
        if (!skips_witnesses || !setup_is_witness(setup, machines[i].host))
            edit_file(copy_path(setup, machines[i].host), edit, name, value);
}

void setup_set(const char *setup, const char *name, const char *value) {
    edit_file(formatted("%s/common.conf", setup), directives_set, name, value);
    edit_copies(setup, directive_rule(name)->skips_witnesses, directives_set, name, value);
}

void setup_set_password(const char *setup, const char *user, const char *hash) {
    edit_copies(setup, true, directives_set_password, user, hash);
}

void setup_set_line(const char *setup, const char *host, const char *name, const char *value) {
    const char *path = host == NULL ? formatted("%s/common.conf", setup) : copy_path(setup, host);
    if (access(path, F_OK) == 0) edit_file(path, directives_set, name, value);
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

static void drop_users(struct bytes text, const char *name, const char *value, struct buffer *out) {
    for (struct bytes line; text_split(&text, '\n', &line);)
        if (text_directive(line, "user").size == 0) buffer_append_format(out, "%.*s\n", SPAN(line));
    directives_set(text, name, value, out);
}

void setup_drop_users(const char *setup, const char *host) {
    struct bytes copy = setup_read_copy(setup, host);
    if (!text_contains(copy, "\nuser admin ")) return;
    const char *place = place_aside(setup, formatted("%s.conf", host));
    file_replace(place, copy);
    edit_file(copy_path(setup, host), drop_users, "user default", "off");
    progress("Saved the old hamok.conf of %s as %s", host, place);
}
