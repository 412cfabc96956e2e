/* password.c: `hamok password`. Every data node gets the change, which ensures that it has applied
 * it before it writes its files. */
#include <stdio.h>
#include <unistd.h>

#include "src/admin/client/request.h"
#include "src/admin/commands.h"
#include "src/admin/core/password_step.h"
#include "src/admin/core/text.h"
#include "src/admin/files.h"
#include "src/admin/rewrite.h"
#include "src/admin/secrets.h"
#include "src/admin/setup.h"
#include "src/admin/survey.h"
#include "src/admin/terminal.h"

/* %s is the user. */
static const struct {
    const char *cause, *next;
} refusals[] = {
    [PASSWORD_NO_USER] = {"there is no user %s", "name a user that ACL USERS shows"},
    [PASSWORD_DISABLED] = {"the user %s is disabled",
                           "name another user, or enable it with ACL SETUSER"},
    [PASSWORD_SEVERAL] = {"%s already has several passwords",
                          "keep one of them with --finish, or add another with --stdin"},
    [PASSWORD_NOT_ADDED] = {"the new password has not been added to %s",
                            "run the command without --finish first"},
    [PASSWORD_UNKNOWN] = {"the newest password of %s is not known here",
                          "add --stdin, and give the password to keep on standard input"},
};

struct job {
    struct target target;
    struct view view;
    const char *absent; /* the names of the nodes that were taken out of the view, or NULL */
    const char *user, *password;
    const char *items[3];            /* for rewrite.h */
    const char *path, *pending_path; /* NULL without a set-up */
    struct password_facts facts;
    const char *hashes; /* the user's, before the change */
    bool is_default;
};

/* A list in the reply to ACL GETUSER, with a space before and after each item. NULL if the node
 * has no such user. */
static const char *user_list(const struct job *job, const struct node *node, const char *name) {
    const redisReply *reply = request(&job->target, node, WORDS("ACL", "GETUSER", job->user));
    const char *list = reply->elements == 0 ? NULL : " ";
    for (size_t i = 0; i + 1 < reply->elements; i += 2) {
        const redisReply *key = reply->element[i], *items = reply->element[i + 1];
        for (size_t j = 0; text_is(bytes_of(key->str, key->len), name) && j < items->elements; j++)
            list = formatted("%s%s ", list, items->element[j]->str);
    }
    return list;
}

static void find_password(struct job *job, bool reads_input) {
    const char *known[] = {[PASSWORD_NONE] = NULL, [PASSWORD_GIVEN] = NULL};
    if (job->target.setup != NULL) {
        if (strchr(job->user, '/') != NULL)
            misuse("connect with --url", "the set-up cannot have a file for the user %s",
                   job->user);
        job->path = formatted("%s/%s-password", job->target.setup, job->user);
        job->pending_path = formatted("%s.next", job->path);
        known[PASSWORD_STORED] = secret_read_file(job->path);
        known[PASSWORD_PENDING] = secret_read_file(job->pending_path);
    }
    if (reads_input ||
        (job->facts.wants_finish && known[PASSWORD_STORED] == NULL && isatty(STDIN_FILENO)))
        known[PASSWORD_GIVEN] = secret_read("the new password");
    for (enum password_source source = PASSWORD_STORED; source <= PASSWORD_GIVEN; source++) {
        if (known[source] == NULL) continue;
        job->password = known[source];
        job->facts.source = source;
    }
}

static void read_user(struct job *job) {
    const struct node *node = view_data_node(&job->view);
    const char *flags = user_list(job, node, "flags");
    job->hashes = user_list(job, node, "passwords");
    if (flags == NULL || job->hashes == NULL) return;
    job->facts.exists = true;
    job->facts.is_enabled = strstr(flags, " on ") != NULL;
    job->facts.is_open = strstr(flags, " nopass ") != NULL;
    for (struct bytes rest = bytes_of_text(job->hashes + 1), hash; text_split(&rest, ' ', &hash);) {
        job->facts.count++;
        if (job->password != NULL && text_is(hash, secret_hash(job->password)))
            job->facts.position = job->facts.count;
    }
}

/* If it is our own user, each node may have either password during the change. */
static void allow_new_login(struct job *job) {
    if (strcmp(job->user, job->target.user == NULL ? "default" : job->target.user) != 0) return;
    job->target.spare_password = job->password;
    if (job->facts.is_open && job->target.socket == NULL) job->target.password = job->password;
}

/* A line "user default" would override later edits of requirepass, so the first step adds none. */
static bool must_store(const struct job *job) {
    const struct node *node = view_data_node(&job->view);
    return job->facts.wants_finish || job->facts.is_open || !job->is_default ||
           !request_has(&job->target, node, "requirepass") ||
           request_has(&job->target, node, "aclfile");
}

static void check_files(const struct job *job) {
    const struct view *view = &job->view;
    bool stores = must_store(job);
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++)
        if (stores || rewrite_is_supported(node))
            rewrite_check_node(&job->target, node, job->items);
}

static void store(const char *path, const char *password) {
    if (path != NULL) file_replace(path, bytes_of_text(formatted("%s\n", password)));
}

/* A witness has its own users. Whether it accepts a login that the data nodes are about to lose. */
static bool shares_old_login(const struct job *job, const struct node *witness) {
    const char *hashes = user_list(job, witness, "passwords");
    if (hashes == NULL) return false;
    if (job->facts.is_open) return strstr(user_list(job, witness, "flags"), " nopass ") != NULL;
    for (struct bytes rest = bytes_of_text(hashes + 1), hash; text_split(&rest, ' ', &hash);)
        if (!text_is(hash, secret_hash(job->password)) &&
            strstr(job->hashes, formatted("%.*s", SPAN(hash))) != NULL)
            return true;
    return false;
}

/* They come first, because afterwards the data nodes no longer show which passwords are old. */
static void change_witnesses(const struct job *job) {
    const struct view *view = &job->view;
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++) {
        if (!node->is_witness || !shares_old_login(job, node)) continue;
        if (!job->is_default || request_has(&job->target, node, "requirepass-file"))
            fail("put the new password into its configuration, restart it, and repeat the command",
                 "the witness %s would still accept the old login of %s", node->name, job->user);
        request(&job->target, node, WORDS("CONFIG", "SET", "requirepass", job->password));
    }
}

/* -INCOMPLETE means that only a shard that is down lacks the change. request() reports other
 * errors. */
static void change(const struct job *job, const struct node *node, const char *const *words) {
    const char *error = job->absent == NULL ? "" : request_try(&job->target, node, words).error;
    if (error != NULL && strstr(error, "INCOMPLETE ") != error) request(&job->target, node, words);
}

static void keep_only(const struct job *job) {
    const struct target *target = &job->target;
    const struct view *view = &job->view;
    const char *hash = secret_hash(job->password);
    if (!job->facts.is_open) store(job->path, job->password);
    change_witnesses(job);
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++) {
        if (node->is_witness) continue;
        /* With ACL SETUSER, the old requirepass would stay in the file. */
        if (job->is_default && (job->facts.is_open || request_has(target, node, "requirepass")))
            change(job, node, WORDS("CONFIG", "SET", "requirepass", job->password));
        else
            change(job, node,
                   WORDS("ACL", "SETUSER", job->user, "resetpass", formatted("#%s", hash)));
        if (job->is_default && request_has(target, node, "requirepass-file"))
            progress("Warning: put the new password into the requirepass-file of %s.", node->name);
    }
    rewrite_all(target, view, NULL, job->items);
}

static void add(const struct job *job) {
    const struct view *view = &job->view;
    const char *rule = formatted("#%s", secret_hash(job->password));
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++)
        if (!node->is_witness)
            request(&job->target, node, WORDS("ACL", "SETUSER", job->user, rule));
    if (must_store(job))
        rewrite_all(&job->target, view, NULL, job->items);
    else if (view->nodes[0].is_memory_only)
        progress("Warning: with raft-log no, a restart before --finish removes the new password.");
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++)
        if (node->is_witness && shares_old_login(job, node))
            progress(
                "The witness %s accepts only the old password until --finish, so keep that one "
                "for hamok.",
                node->name);
}

/* The operator has the password before any node does. */
static void hand_over(struct job *job, bool generates) {
    if (generates) job->password = secret_generate();
    store(job->pending_path, job->password);
    if (!generates || job->path != NULL) return;
    progress("The new password of %s: %s", job->user, job->password);
    if (ferror(stdout)) fail("repeat the command", "cannot print the new password");
}

/* Removing a leaked password cannot wait for a data node, which gets the change from the log. A
 * witness would never get it. */
static void skip_absent_nodes(struct job *job) {
    struct view *view = &job->view;
    const struct node *data_node = view_data_node(view);
    if (data_node == NULL || !data_node->serves) return;
    size_t count = 0;
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++) {
        bool is_absent = node->answer != NULL
                             ? !node->serves
                             : node->state == NODE_DOWN && node->failure < FAILURE_TLS;
        if (is_absent && !node->is_witness)
            job->absent = formatted("%s %s", job->absent == NULL ? "" : job->absent, node->name);
        else
            view->nodes[count++] = *node;
    }
    view->node_count = count;
}

/* Each node closes its own at once, and passes the kill on to absent nodes through the log. */
static void close_old_connections(const struct job *job) {
    const struct view *view = &job->view;
    const char *const *kill = WORDS("CLIENT", "KILL", "USER", job->user, "PASSWORD", "removed");
    const char *failure = NULL;
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++) {
        if (node->is_witness && user_list(job, node, "flags") == NULL) continue;
        const char *error = request_try(&job->target, node, kill).error;
        if (error != NULL) failure = formatted("%s: %s", node->name, error);
    }
    if (failure != NULL)
        fail(formatted("upgrade that node if it is older than 0.25, and repeat the command. To "
                       "close all of the user's connections, run: %s",
                       HAMOK("cli", "CLIENT", "KILL", "USER", job->user)),
             "connections that used a removed password are still open on %s", failure);
    progress("The connections that used a removed password are closed.");
}

static int run(const struct invocation *invocation) {
    static struct job job; /* reachable for a leak checker */
    job.target = *target_open(invocation);
    job.user = invocation->arguments[0];
    job.is_default = strcmp(job.user, "default") == 0;
    job.items[0] = formatted("user:%s", job.user);
    job.items[1] = job.is_default ? "requirepass" : NULL;
    job.facts.wants_finish = invocation_option(invocation, "--finish") != NULL;
    find_password(&job, invocation_option(invocation, "--stdin") != NULL);
    allow_new_login(&job);
    job.view = survey(&job.target);
    if (job.facts.wants_finish) skip_absent_nodes(&job);
    rewrite_check(&job.target, &job.view, NULL, NULL);
    setup_check_writable(job.target.setup);
    read_user(&job);
    enum password_step step = password_step(&job.facts);
    if (step >= PASSWORD_NO_USER) fail(refusals[step].next, refusals[step].cause, job.user);
    check_files(&job);
    bool has_yes = invocation_option(invocation, "--yes") != NULL;
    if (step == PASSWORD_KEEP_OLDER)
        confirm(has_yes, "This password is not the newest. Remove the newer ones too?");
    if (job.facts.is_open)
        confirm(has_yes, "The user needs no password now. Refuse logins without one at once?");

    if (!job.facts.wants_finish) hand_over(&job, step == PASSWORD_ADD_NEW);
    allow_new_login(&job);
    bool is_final = job.facts.wants_finish || job.facts.is_open;
    (is_final ? keep_only : add)(&job);
    const char *unchanged = NULL;
    if (job.path != NULL) {
        if (is_final) unchanged = setup_set_password(job.target.setup, job.user, job.password);
        store(job.path, job.password);
        file_remove(job.pending_path);
        progress("The new password is in %s", job.path);
    }
    if (is_final) rewrite_warn(&job.view, job.is_default ? "requirepass" : "user");
    if (is_final)
        progress("%s has only the new password now.", job.user);
    else
        progress("%s accepts the new password too. When all clients have it, run: %s", job.user,
                 HAMOK("password", job.user, "--finish"));
    if (job.facts.wants_finish) close_old_connections(&job);
    if (unchanged != NULL)
        fail("put the user's line back into that file, and repeat the command",
             "%s has no line for the user %s, so a file that it names may keep the old password",
             unchanged, job.user);
    if (job.absent != NULL)
        fail("repeat the command when they are back, to update their files",
             "these nodes will follow only when they catch up:%s", job.absent);
    return 0;
}

static const struct option_row options[] = {
    {"--finish", NULL, "remove the other passwords, and close their connections"},
    {"--stdin", NULL, "read the new password from standard input or the terminal"},
    {0},
};

const struct command password_command = {
    .name = "password",
    .arguments = "USER",
    .summary = "change a user's password in two steps",
    .details =
        "Adds a generated password, and stores it in the set-up's USER-password, or prints it. "
        "When\n"
        "all clients have it, --finish removes the old ones, and closes the connections that used\n"
        "them. Without a set-up, it asks for the new password. With requirepass, the user is "
        "default.\n",
    .options = options,
    .arguments_min = 1,
    .arguments_max = 1,
    .run = run,
};
