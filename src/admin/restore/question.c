/* question.c: see question.h. */
#include "src/admin/restore/question.h"

#include <time.h>

#include "base/config/time_text.h"
#include "src/admin/core/restore_plan.h"
#include "src/admin/terminal.h"

/* --- The file --------------------------------------------------------------------------------- */

static void show_origin(const struct restore_question *question) {
    const struct backup_description *description = &question->parts->description;
    struct bytes redis = text_field(question->parts->at->facts, "redis_version");
    struct bytes valkey = text_field(question->parts->at->facts, "valkey_version");
    if (valkey.size > 0 || redis.size > 0) {
        progress("It comes from %s %.*s.", valkey.size > 0 ? "Valkey" : "Redis",
                 SPAN(valkey.size > 0 ? valkey : redis));
        return;
    }
    switch (restore_find_origin(question->view, description)) {
    case ORIGIN_UNKNOWN:
        progress("It is not known which cluster it comes from.");
        break;
    case ORIGIN_THIS_CLUSTER:
        progress("It comes from this cluster.");
        break;
    case ORIGIN_SAME_ADDRESS:
        progress("It comes from an earlier cluster at %.*s. An offline restore or a recovery "
                 "creates a new one.",
                 SPAN(description->addresses));
        break;
    case ORIGIN_OTHER_CLUSTER:
        progress("Warning: it comes from another cluster (%.*s).",
                 SPAN(description->addresses.size > 0 ? description->addresses : description->ids));
        break;
    }
}

static void show_file(const struct restore_question *question) {
    struct bytes facts = question->parts->at->facts;
    progress("%s has %lld keys, %.*s function libraries and %.*s search indexes.",
             question->parts->path, (long long)parts_total(question->parts, "keys"),
             SPAN(text_field(facts, "functions")), SPAN(text_field(facts, "indexes")));
    int64_t expired = parts_total(question->parts, "expired_keys");
    if (expired > 0) progress("%lld more keys have expired.", (long long)expired);
    int64_t time_ms = question->parts->description.time_ms;
    struct age age = restore_age(time(NULL) - time_ms / 1000);
    if (time_ms > 0)
        progress("Its data is %lld %s old (%s).", age.count, age.unit, time_text_of(time_ms).text);
    else
        progress("It does not record its age.");
    show_origin(question);
}

/* --- The cluster ------------------------------------------------------------------------------ */

/* Each element of the reply is a name, or a list of fields that begins with the name's. */
static bool has_name(const redisReply *reply, struct bytes wanted) {
    for (size_t i = 0; reply != NULL && i < reply->elements; i++) {
        const redisReply *name = reply->element[i];
        if (name->elements > 1) name = name->element[1];
        if (name->type == REDIS_REPLY_STRING && text_is(wanted, name->str)) return true;
    }
    return false;
}

/* Names the file's users or feeds that the reply to `request` lacks. */
static void show_left_out(const struct restore_question *question, const char *kind,
                          const char *const *request) {
    const redisReply *present = remote_try(question->leader, request);
    struct buffer names = {0};
    for (struct bytes facts = question->parts->at->facts, line; text_split(&facts, '\n', &line);)
        if (text_skip(&line, kind) && text_skip(&line, ": ") && !has_name(present, line))
            buffer_append_format(&names, "%s%.*s", names.size > 0 ? ", " : "", SPAN(line));
    if (names.size > 0) progress("These %ss of the file are not restored: %.*s", kind, SPAN(names));
    buffer_clear(&names);
}

static void show_limits(const struct restore_question *question) {
    const struct view *view = question->view;
    for (size_t i = 0; i < view->node_count; i++)
        if (view->nodes[i].answer == NULL)
            progress("The disk of %s was not checked, because that node cannot be asked.",
                     view->nodes[i].name);
    for (size_t i = 0; i < view->shard_count; i++) {
        const struct node *leader = view_leader(view, i);
        int64_t needed = text_number(text_field(question->parts->at[i].facts, "memory_bytes"));
        int64_t maxmemory = answer_number(leader->answer, "maxmemory");
        if (maxmemory > 0 && needed > maxmemory)
            progress("The file's %lld MB for %s exceed maxmemory, so keys will be evicted or "
                     "writes refused.",
                     megabytes(needed), leader->name);
    }
}

/* The figures of several shards are a few seconds old. */
static void show_loss(const struct restore_question *question) {
    const struct view *view = question->view;
    long long present = 0, restored = parts_total(question->parts, "keys");
    for (size_t i = 0; i < view->shard_count; i++)
        if (view_leader(view, i)->keys > 0) present += view_leader(view, i)->keys;
    progress("The cluster's %s%lld keys will be replaced by the file's %lld%s.",
             view->shard_count > 1 ? "approximately " : "", present, restored,
             present > restored
                 ? formatted(", so at least %lld keys will be lost", present - restored)
                 : "");
    progress("Later writes are discarded, so counters and fencing tokens go back.");
}

void question_ask(const struct restore_question *question) {
    const struct node *leader = view_leader(question->view, 0);
    show_file(question);
    progress("The cluster keeps its own users, settings and feeds.");
    show_left_out(question, "user", WORDS("ACL", "USERS"));
    show_left_out(question, "feed", WORDS("RAFT", "FEED", "LIST"));
    show_limits(question);
    show_loss(question);
    remote_disconnect(question->leader);
    confirm(question->has_yes,
            formatted("Replace all data of %s%s?",
                      question->view->node_count > 1 ? "the cluster of " : "", leader->name));
}
