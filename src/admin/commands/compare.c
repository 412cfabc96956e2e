/* compare.c: `hamok compare`, which is also a step of `follow`, `cut-over` and hamok-move-in. */
#include "src/admin/commands/compare.h"

#include "base/glob.h"
#include "base/hash.h"
#include "src/admin/commands.h"
#include "src/admin/commands/set.h"
#include "src/admin/core/acl_lines.h"
#include "src/admin/files.h"
#include "src/admin/redis_url.h"
#include "src/admin/rewrite.h"
#include "src/admin/terminal.h"

static struct buffer stored_items; /* of texts, for rewrite.h */

static void add_word(struct buffer *words, const char *word) {
    buffer_append(words, &word, sizeof(word));
}

static const char *const *words_of(const struct buffer *words) {
    return (const void *)words->data;
}

static bool is_given(const struct invocation *invocation, const char *option) {
    return invocation != NULL && invocation_option(invocation, option) != NULL;
}

/* --yes agrees only to the loss of data, so it declines these offers. */
static bool should_copy(const struct invocation *invocation, const char *option, const char *what) {
    if (is_given(invocation, option)) return true;
    if (invocation != NULL && !is_given(invocation, "--yes") && offer(formatted("Copy %s?", what)))
        return true;
    progress("To copy %s, run follow or compare with %s.", what, option);
    return false;
}

/* --- Users ------------------------------------------------------------------------------------ */

/* `data` is NULL on failure. */
static struct bytes read_users(struct remote *server) {
    const redisReply *reply = remote_call(server, WORDS("ACL", "LIST"));
    if (reply == NULL) return (struct bytes){0};
    struct buffer lines = {0};
    for (size_t i = 0; i < reply->elements; i++)
        buffer_append_format(&lines, "%.*s\n", (int)reply->element[i]->len, reply->element[i]->str);
    const char *list = formatted("%.*s", SPAN(lines));
    buffer_clear(&lines);
    return bytes_of_text(list);
}

/* Rules, each after a space, for the commands that Redis hides with rename-command. Without them, a
 * user with +@all would gain those commands. ACL CAT lists them, but COMMAND INFO does not. NULL on
 * failure. */
static const char *read_denials(struct remote *redis) {
    struct buffer list = {0};
    const redisReply *reply = NULL;
    add_word(&list, "COMMAND");
    add_word(&list, "INFO");
    for (const char *const *category = WORDS("fast", "slow"); *category != NULL; category++) {
        if ((reply = remote_call(redis, WORDS("ACL", "CAT", *category))) == NULL) break;
        for (size_t i = 0; i < reply->elements; i++)
            if (reply->element[i]->str != NULL && strchr(reply->element[i]->str, '|') == NULL)
                add_word(&list, formatted("%s", reply->element[i]->str));
    }
    add_word(&list, NULL);
    const char *const *words = words_of(&list);
    if (reply != NULL) reply = remote_call(redis, words);
    const char *denials = reply == NULL ? NULL : "";
    for (size_t i = 0; reply != NULL && i < reply->elements && words[2 + i] != NULL; i++)
        if (reply->element[i]->type == REDIS_REPLY_NIL)
            denials = formatted("%s -%s", denials, words[2 + i]);
    buffer_clear(&list);
    return denials;
}

/* Omits the rule that `error` rejects from now on. False if it must not be omitted. */
static bool omit_rule(struct buffer *words, const char *error) {
    const char **word = (void *)words->data;
    for (word += 3; *word != NULL; word++) {
        if (!acl_may_omit(bytes_of_text(*word), bytes_of_text(error))) continue;
        *word = "";
        return true;
    }
    return false;
}

static void copy_user(struct remote *node, struct bytes line, const char *denials) {
    const char *name =
        formatted("%.*s", SPAN(acl_take_name(&(struct bytes){line.data, line.size})));
    struct buffer words = {0};
    for (const char *const *word = WORDS("ACL", "SETUSER", name, "reset", "resetchannels");
         *word != NULL; word++)
        add_word(&words, *word);
    acl_take_name(&line);
    for (struct bytes rule; acl_next_rule(&line, &rule);)
        add_word(&words, text_contains(bytes_slice(rule, 0, 1), "(")
                             ? formatted("%.*s%s)", (int)rule.size - 1, rule.data, denials)
                             : formatted("%.*s", SPAN(rule)));
    for (struct bytes rest = bytes_of_text(denials), rule; text_split(&rest, ' ', &rule);)
        add_word(&words, formatted("%.*s", SPAN(rule)));
    add_word(&words, NULL);
    while (remote_call(node, words_of(&words)) == NULL && omit_rule(&words, node->error))
        continue;
    if (node->reply != NULL && node->reply->type != REDIS_REPLY_ERROR)
        progress("Copied the user %s", name);
    else
        progress("Note: cannot copy the user %s: %s", name, node->error);
    buffer_clear(&words);
}

struct users {
    struct bytes theirs, ours;
    const char *denials;
    const char *names[ACL_MATCHES]; /* each after a space, without `default` */
    enum acl_match of_default;
};

/* Returns why it could not, or NULL. */
static const char *match_users(struct move *move, struct users *users) {
    struct remote *server = &move->redis;
    users->theirs = read_users(server);
    if (users->theirs.data != NULL) users->ours = read_users(server = move->node);
    if (users->theirs.data == NULL || users->ours.data == NULL)
        return formatted("cannot compare the users, which needs ACL LIST on %s: %s",
                         remote_name(server), server->error);
    for (size_t i = 0; i < ACL_MATCHES; i++)
        users->names[i] = "";
    for (struct bytes rest = users->theirs, line; text_split(&rest, '\n', &line);) {
        enum acl_match match = acl_compare(line, users->ours, bytes_of_text(users->denials));
        struct bytes name = acl_take_name(&line);
        if (text_is(name, "default"))
            users->of_default = match;
        else
            users->names[match] = formatted("%s %.*s", users->names[match], SPAN(name));
    }
    return NULL;
}

/* The record has a line "name fingerprint" for each user, and so no hash of a password. */
static const char *fingerprint(struct bytes rules) {
    return formatted("%08x", (uint32_t)hash_bytes(rules, 0));
}

/* `data` is NULL if there is none. */
static struct bytes read_record(const struct move *move) {
    const char *path = move_record_path(move, "copied");
    return path == NULL ? (struct bytes){0} : file_read(path);
}

void compare_begin_record(const struct move *move) {
    const char *path = move_record_path(move, "copied");
    if (path != NULL && read_record(move).data == NULL && !move_has_begun(move))
        file_replace(path, BYTES(""));
}

/* A second record would hide its users from a cut-over that finds the first. */
static void record_copy(const struct move *move, struct bytes line) {
    const char *path = move_record_path(move, "copied");
    if (path == NULL) return;
    struct bytes record = file_read(path), name = acl_take_name(&line);
    if (record.data == NULL && move_has_begun(move))
        fail("run this command where hamok follow ran, or create the user with ACL SETUSER",
             "cannot copy the user %.*s without the list %s", SPAN(name), path);
    file_replace(path, bytes_of_text(formatted("%.*s%.*s %s\n", SPAN(record), SPAN(name),
                                               fingerprint(line))));
}

static bool is_outdated(const struct users *users, const char *name, struct bytes their_rules) {
    return acl_compare(bytes_of_text(formatted("user %s %.*s", name, SPAN(their_rules))),
                       users->ours, bytes_of_text(users->denials)) == ACL_OTHER_RULES;
}

/* The copied users, each after a space, that Redis has changed or deleted and the cluster has not.
 */
static const char *find_outdated(const struct move *move, const struct users *users) {
    const char *names = "";
    struct bytes record = read_record(move);
    for (struct bytes rest = users->ours, line, rules; text_split(&rest, '\n', &line);) {
        struct bytes user = acl_take_name(&line);
        const char *name = formatted("%.*s", SPAN(user));
        struct bytes copied = text_directive(record, name);
        if (copied.size == 0) continue;
        if (acl_find_rules(users->theirs, user, &rules) &&
            (text_is(copied, fingerprint(rules)) || !is_outdated(users, name, rules)))
            continue;
        names = formatted("%s %s", names, name);
    }
    return names;
}

/* Without a record, any user may be a copy. These are the enabled ones, each after a space, that
 * Redis lacks or defines differently. */
static const char *find_unlisted(const struct move *move, const struct users *users) {
    const char *names = "";
    if (read_record(move).data != NULL) return names;
    for (struct bytes rest = users->ours, line, rules; text_split(&rest, '\n', &line);) {
        struct bytes user = acl_take_name(&line);
        const char *name = formatted("%.*s", SPAN(user));
        if (text_is(user, "default") || text_is(user, move->target->user ?: "default") ||
            text_skip(&line, "off "))
            continue;
        if (!acl_find_rules(users->theirs, user, &rules) || is_outdated(users, name, rules))
            names = formatted("%s %s", names, name);
    }
    return names;
}

/* Also stores the users that an interrupted run has copied. */
static const char *copy_users(struct move *move, struct users *users) {
    const char *failure = match_users(move, users); /* The question may have taken a while. */
    if (failure != NULL) return failure;
    for (struct bytes rest = users->theirs, line; text_split(&rest, '\n', &line);) {
        enum acl_match match = acl_compare(line, users->ours, bytes_of_text(users->denials));
        if (match == ACL_MISSING) record_copy(move, line);
        if (match == ACL_MISSING) copy_user(move->node, line, users->denials);
        struct bytes name = acl_take_name(&line);
        if (!text_is(name, "default") && (match <= ACL_OTHER_RULES || match == ACL_MISSING))
            add_word(&stored_items, formatted("user:%.*s", SPAN(name)));
    }
    return match_users(move, users);
}

static const char *report_users(const struct move *move, const struct users *users, bool is_final) {
    static const char *const texts[ACL_MATCHES] = {
        [ACL_OTHER_RULES] = "the cluster has other rules or further passwords for",
        [ACL_REPLICATION] = "only Redis's replicas or Sentinels need",
        [ACL_OTHER_LOGIN] = "the cluster does not accept Redis's passwords of",
        [ACL_MISSING] = "the cluster lacks",
        [ACL_PASSWORDLESS] = "they would need no password, so there is no copy of",
    };
    const char *outdated = find_outdated(move, users), *obstacle = NULL;
    if (outdated[0] != '\0')
        obstacle = formatted("Redis has changed or deleted these users since they were copied:%s",
                             outdated);
    const char *unlisted = is_final ? find_unlisted(move, users) : "";
    if (unlisted[0] != '\0')
        obstacle = formatted("the list of copied users is only where hamok follow ran, and these "
                             "users differ from Redis's, so they may be outdated copies:%s",
                             unlisted);
    for (size_t i = ACL_OTHER_RULES; i < ACL_MATCHES; i++) {
        if (users->names[i][0] == '\0') continue;
        const char *text = formatted("%s these users:%s", texts[i], users->names[i]);
        if (i < ACL_OTHER_LOGIN)
            progress("Note: %s", text);
        else
            obstacle = obstacle == NULL ? text : formatted("%s; %s", obstacle, text);
    }
    if (users->of_default == ACL_OTHER_LOGIN)
        progress("Note: clients that use Redis's user default need the cluster's login instead");
    else if (acl_is_open(users->ours) && !text_contains(users->theirs, "user default on nopass"))
        progress("Note: unlike Redis, the cluster needs no password. Set one with: %s",
                 HAMOK("password", "default", "--stdin"));
    return obstacle;
}

static const char *compare_users(const struct invocation *invocation, struct move *move) {
    const char *denials = read_denials(&move->redis);
    struct users users = {.denials = denials == NULL ? "" : denials};
    const char *failure = match_users(move, &users);
    if (failure != NULL) return failure;
    const char *missing = users.names[ACL_MISSING];
    if (denials != NULL && (missing[0] != '\0' || is_given(invocation, "--copy-users")) &&
        should_copy(invocation, "--copy-users", formatted("the users%s", missing)))
        failure = copy_users(move, &users);
    return failure != NULL ? failure : report_users(move, &users, invocation == NULL);
}

/* --- Settings --------------------------------------------------------------------------------- */

static bool is_seen_by_applications(const char *name) {
    struct bytes patterns =
        BYTES("notify-keyspace-events maxmemory-policy maxmemory-samples lfu-* timeout databases "
              "maxclients proto-max-bulk-len client-query-buffer-limit client-output-buffer-limit "
              "busy-reply-threshold tracking-table-max-keys cluster-require-full-coverage "
              "*-max-listpack-* set-max-intset-entries hll-sparse-max-bytes stream-* bf-* cf-* "
              "ts-duplicate-policy ts-retention-policy ts-ignore-max-* search-default-dialect "
              "search-max-search-results search-min-prefix");
    for (struct bytes pattern; text_split(&patterns, ' ', &pattern);)
        if (glob_match(pattern, bytes_of_text(name), false)) return true;
    return false;
}

/* A value of a data node that Redis's would change, or NULL. */
static const char *find_other_value(struct move *move, const char *name, const char *theirs) {
    for (size_t i = 0; i < move->node_count; i++) {
        const char *ours = remote_setting(&move->nodes[i], name);
        if (ours != NULL && copy_setting_differs(name, theirs, ours)) return ours;
    }
    return NULL;
}

/* A cluster that begins to follow has no modules, and gets only those whose keys arrive. */
static void compare_modules(struct move *move, struct buffer *pairs) {
    const char *ours = remote_setting(move->node, "enabled-modules"), *lacking = "";
    for (struct bytes rest = move->redis.info, name; copy_next_module(&rest, &name);) {
        const char *module = copy_module_name(name);
        if (ours != NULL && module != NULL && strstr(ours, module) == NULL)
            lacking = formatted("%s %s", lacking, module);
    }
    if (lacking[0] == '\0') return;
    progress("Redis has modules that are off here (enabled-modules):%s", lacking);
    add_word(pairs, "enabled-modules");
    add_word(pairs, formatted("%s%s", ours, lacking));
}

static void compare_setting(struct move *move, const char *name, const char *value,
                            struct buffer *pairs) {
    /* The limit for replicas concerns only Redis. */
    if (strcmp(name, "client-output-buffer-limit") == 0 && strstr(value, "pubsub") != NULL)
        value = strstr(value, "pubsub");
    const char *ours = find_other_value(move, name, value);
    if (ours == NULL) return;
    progress("%s is %s on Redis, but %s here", name, shell_word(value), shell_word(ours));
    if (strcmp(name, "databases") == 0) {
        progress("For more databases, run: %s", HAMOK("cli", "RAFT", "SET", name, value));
    } else if (pairs->size < (SET_PAIRS_MAX - 1) * 2 * sizeof(name)) {
        add_word(pairs, name);
        add_word(pairs, value);
    }
}

static void compare_settings(const struct invocation *invocation, struct move *move) {
    static struct buffer pairs; /* reachable for a leak checker */
    bool is_asked = is_given(invocation, "--copy-settings");
    const redisReply *reply = remote_call(&move->redis, WORDS("CONFIG", "GET", "*"));
    if (reply == NULL) progress("Note: cannot compare the settings: %s", move->redis.error);
    for (size_t i = 0; reply != NULL && i + 1 < reply->elements; i += 2) {
        const redisReply *key = reply->element[i], *value = reply->element[i + 1];
        const char *name = formatted("%.*s", SPAN(bytes_of(key->str, key->len)));
        if (!is_seen_by_applications(name) || remote_setting(move->node, name) == NULL) continue;
        compare_setting(move, name, formatted("%.*s", SPAN(bytes_of(value->str, value->len))),
                        &pairs);
        /* An interrupted run may have set it. A default is not written. */
        if (is_asked) add_word(&stored_items, name);
    }
    compare_modules(move, &pairs);
    size_t count = pairs.size / sizeof(const char *);
    add_word(&pairs, NULL);
    if (count > 0 && should_copy(invocation, "--copy-settings", "these settings"))
        set_everywhere(move->target, words_of(&pairs), count, is_given(invocation, "--yes"));
}

/* --- Both ------------------------------------------------------------------------------------- */

/* A witness has its own users. The barrier ensures that a node has the new ones. */
static void store(const struct move *move) {
    static struct buffer nodes;
    if (stored_items.size == 0) return;
    add_word(&stored_items, NULL);
    for (size_t i = 0; i < move->view.node_count; i++)
        if (!move->view.nodes[i].is_witness)
            buffer_append(&nodes, &move->view.nodes[i], sizeof(struct node));
    struct view view = move->view;
    view.nodes = (void *)nodes.data;
    view.node_count = nodes.size / sizeof(struct node);
    for (size_t i = 0; i < move->node_count; i++)
        remote_call(&move->nodes[i], WORDS("RAFT", "BARRIER", "1000"));
    rewrite_check(move->target, &view, NULL, words_of(&stored_items));
    rewrite_all(move->target, &view, NULL, words_of(&stored_items));
    buffer_clear(&stored_items);
    nodes.size = 0;
}

void compare_check(const struct invocation *invocation, struct move *move) {
    struct remote *redis = &move->redis;
    if (is_given(invocation, "--copy-users") &&
        (read_users(redis).data == NULL || read_denials(redis) == NULL))
        fail("give the user +acl|list +acl|cat +command, or leave out --copy-users",
             "cannot read the users of %s: %s", remote_name(redis), redis->error);
    if (is_given(invocation, "--copy-settings") && remote_setting(redis, "timeout") == NULL)
        fail("give the user +config|get, or leave out --copy-settings",
             "cannot read the settings of %s: %s", remote_name(redis), redis->error);
    if (is_given(invocation, "--copy-settings"))
        rewrite_check(move->target, &move->view, NULL, NULL);
}

const char *compare_with_redis(const struct invocation *invocation, struct move *move) {
    const char *obstacle = compare_users(invocation, move);
    store(move);
    compare_settings(invocation, move);
    store(move);
    return obstacle;
}

const char *compare_advice(void) {
    return formatted("create, change or delete them here, or add a password with `%s`",
                     HAMOK("password", "USER", "--stdin"));
}

static int run(const struct invocation *invocation) {
    struct move *move = redis_url_open(invocation, true);
    compare_check(invocation, move);
    if (is_given(invocation, "--copy-users")) rewrite_check(move->target, &move->view, NULL, NULL);
    const char *obstacle = compare_with_redis(invocation, move);
    if (obstacle != NULL) fail(compare_advice(), "%s", obstacle);
    return 0;
}

static const struct option_row options[] = {COPY_OPTIONS, SOURCE_OPTIONS, {0}};

const struct command compare_command = {
    .name = "compare",
    .arguments = "URL",
    .summary = "compare the users and settings with those of a Redis, or copy them",
    .details =
        "This is the last step of hamok follow, for moves without it. It never changes a user "
        "that\n"
        "exists. The exit status is 1 if a user other than default is missing or outdated here.\n",
    .options = options,
    .arguments_min = 1,
    .arguments_max = 1,
    .run = run,
};
