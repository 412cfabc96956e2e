/* profile_command.c: FT.PROFILE runs another command's function, and adds what profile.h has
 * measured. The names in the reply are those of Redis 8.0. */
#include "base/memory.h"
#include "storages/core/keyspace/state.h"
#include "storages/search/inspection/inspection_commands.h"
#include "storages/search/query/definition_commands.h"
#include "storages/search/query/profile.h"

static const struct {
    const char *word, *command;
} profiled_commands[] = {
    {"SEARCH", "ft.search"},
    {"AGGREGATE", "ft.aggregate"},
    {"HYBRID", "ft.hybrid"},
};

/* --- the profile's reply ---------------------------------------------------------------------- */

struct writer {
    struct reply *reply;
    const struct query_profile *profile;
    const struct profiled_iterator *next;
    bool is_limited;
};

static void write_text(struct reply *reply, const char *name, const char *text) {
    reply_simple(reply, name);
    reply_simple(reply, text);
}

static void write_count(struct reply *reply, const char *name, uint64_t count) {
    reply_simple(reply, name);
    reply_integer(reply, (int64_t)count);
}

static void write_time(struct reply *reply, const char *name, uint64_t time_us) {
    reply_simple(reply, name);
    reply_shortest_double(reply, (double)time_us / 1000);
}

/* The children are the last value. In RESP2 they follow their name without an array of their own.
 */
static void begin_iterator(struct reply *reply, uint64_t pairs, size_t child_count) {
    if (child_count > 0 && reply->protocol == 2)
        reply_array(reply, 2 * pairs + 1 + child_count);
    else
        reply_map(reply, pairs + (child_count > 0));
}

static void write_iterator(struct writer *writer);

static void write_children(struct writer *writer, size_t count) {
    if (count == 0) return;
    reply_simple(writer->reply, "Child iterators");
    if (writer->reply->protocol != 2) reply_array(writer->reply, count);
    for (size_t i = 0; i < count; i++)
        write_iterator(writer);
}

static void write_iterator(struct writer *writer) {
    struct reply *reply = writer->reply;
    const struct profiled_iterator *iterator = writer->next++;
    bool is_shortened = writer->is_limited && iterator->is_union_of_terms;
    size_t listed = is_shortened ? 0 : iterator->child_count;
    begin_iterator(reply, 3U + 2U * iterator->has_term + is_shortened, listed);
    write_text(reply, "Type", iterator->type);
    if (iterator->has_term) {
        reply_simple(reply, "Term");
        reply_bulk(reply,
                   bytes_of(writer->profile->terms.data + iterator->term_at, iterator->term_size));
    }
    write_time(reply, "Time", iterator->time_us);
    write_count(reply, "Counter", iterator->probes);
    if (iterator->has_term) write_count(reply, "Size", iterator->estimate);
    if (is_shortened) {
        write_count(reply, "Number of child iterators", iterator->child_count);
        writer->next += iterator->child_count;
    }
    write_children(writer, listed);
}

static void write_roots(struct writer *writer) {
    if (writer->profile->root_count == 1) {
        write_iterator(writer);
        return;
    }
    begin_iterator(writer->reply, 2, writer->profile->root_count);
    write_text(writer->reply, "Type", "SUBQUERIES");
    write_time(writer->reply, "Time", writer->profile->matching_us);
    write_children(writer, writer->profile->root_count);
}

static void write_step(struct reply *reply, struct profiled_step step) {
    reply_map(reply, 3);
    write_text(reply, "Type", step.type);
    write_time(reply, "Time", step.time_us);
    write_count(reply, "Counter", step.rows);
}

static void write_profile(struct reply *reply, const struct query_profile *profile,
                          bool is_limited) {
    reply_map(reply, 2);
    reply_simple(reply, "Shards");
    reply_array(reply, 1);
    reply_map(reply, 6);
    write_time(reply, "Total profile time", profile->total_us);
    write_time(reply, "Parsing time", profile->parsing_us);
    write_time(reply, "Pipeline creation time", profile->planning_us);
    write_text(reply, "Warning", "None");
    reply_simple(reply, "Iterators profile");
    write_roots(
        &(struct writer){reply, profile, (const void *)profile->iterators.data, is_limited});

    const struct profiled_step *steps = (const void *)profile->steps.data;
    size_t count = profile->steps.size / sizeof(*steps);
    reply_simple(reply, "Result processors profile");
    reply_array(reply, 1 + count);
    write_step(reply, (struct profiled_step){"Index", profile->matches, profile->matching_us});
    for (size_t i = 0; i < count; i++)
        write_step(reply, steps[i]);
    reply_simple(reply, "Coordinator");
    reply_map(reply, 0);
}

/* --- the command ------------------------------------------------------------------------------ */

static const struct command *find_row(const struct storages_catalog *catalog, const char *name) {
    for (size_t i = catalog->family_count; i-- > 0;)
        for (uint32_t k = 0; k < catalog->families[i]->count; k++)
            if (strcmp(catalog->families[i]->commands[k].name, name) == 0)
                return &catalog->families[i]->commands[k];
    return NULL;
}

static const struct command *find_profiled(const struct command_call *call) {
    for (size_t i = 0; i < COUNT_OF(profiled_commands); i++)
        if (command_option(call, 2, profiled_commands[i].word))
            return find_row(call->storages->catalog, profiled_commands[i].command);
    return NULL;
}

/* Runs the command on the index and the arguments from `first` on. */
static void run_measured(struct command_call *call, const struct command *command, uint32_t first,
                         struct query_profile *profile) {
    const struct bytes *given = call->args;
    uint32_t given_count = call->count, rest = given_count - first;
    struct bytes *args = memory_allocate((2 + (size_t)rest) * sizeof(*args));
    memcpy(args, given, 2 * sizeof(*args));
    memcpy(args + 2, given + first, rest * sizeof(*args));
    call->args = args;
    call->count = 2 + rest;
    call->storages->query_profile = profile;
    command->run(call);
    call->storages->query_profile = NULL;
    call->args = given;
    call->count = given_count;
    memory_release(args);
}

static void remove_header(struct reply *reply, size_t mark, size_t size) {
    struct buffer *out = reply->out;
    if (out == NULL) return;
    memmove(out->data + mark, out->data + mark + size, out->size - mark - size);
    out->size -= size;
}

static void run_profile(struct command_call *call) {
    struct reply *reply = call->reply;
    const struct command *command = find_profiled(call);
    bool is_limited = command_option(call, 3, "LIMITED");
    uint32_t first = 4U + is_limited;
    if (command == NULL || !command_option(call, first - 1, "QUERY") ||
        !command_arity_fits(command, 2 + call->count - first)) {
        reply_error(reply,
                    "ERR syntax error: use FT.PROFILE index SEARCH|AGGREGATE|HYBRID [LIMITED] "
                    "QUERY query...");
        return;
    }
    struct bytes header = reply->protocol == 2 ? BYTES("*2\r\n") : BYTES("%2\r\n+Results\r\n");
    size_t mark = reply_deferred_open(reply);
    uint32_t errors = reply->errors;
    reply_raw(reply, header);
    struct query_profile profile = {0};
    run_measured(call, command, first, &profile);
    if (call->has_failed || reply->errors != errors) {
        remove_header(reply, mark, header.size);
    } else if (!reply_is_discarded(reply)) {
        if (reply->protocol != 2) reply_simple(reply, "Profile");
        write_profile(reply, &profile, is_limited);
    }
    query_profile_clear(&profile);
}

static const struct command commands[] = {
    {SEARCH_ROW(1137, "ft.profile", run_profile, -5), .scope = SCOPE_REFUSED, .place = COMMAND_READ,
     .flags = COMMAND_READONLY | COMMAND_READS_INDEX, .is_of_node = true,
     .key_prefixes = prefixes_of_named_index, .categories = "= read search", .since = "2.2.0",
     .complexity = "That of the query", .summary = "Run a query and measure its steps",
     .arguments = "s:index o:type(t:search=SEARCH t:aggregate=AGGREGATE t:hybrid=HYBRID) "
                  "t:limited=LIMITED? s:query=QUERY"},
};

const struct command_family profile_family = {commands, COUNT_OF(commands)};
