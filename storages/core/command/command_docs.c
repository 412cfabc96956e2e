/* command_docs.c: COMMAND, COMMAND INFO, DOCS, LIST, GETKEYS: replies built from the rows, in the
 * shapes of Redis 7.0.
 *
 * A row's `arguments` is the argument tree of COMMAND DOCS in a compact form, an argument after
 * the other, separated by spaces:
 *
 *     type:name[#key spec][=TOKEN][@since][!deprecated since][?][*][+][(arguments within)]
 *
 * type: s string, i integer, d double, k key, p pattern, u unix-time, t pure-token, o oneof,
 * b block. "?" is optional, "*" multiple, "+" multiple_token; "_" in a token is a space, and '""'
 * the empty token. So SET's value is "s:value" and its condition
 * "o:condition@2.6.12?(t:nx=NX t:xx=XX)".
 *
 * For a command of Redis 7.0, arguments of later versions are shown only under
 * `redis-compatibility 8`. */
#include "storages/core/command/command_docs.h"

#include "base/glob.h"
#include "base/number.h"
#include "storages/core/command/comparison.h"
#include "storages/core/command/module_table.h"
#include "storages/core/command/once_syntax.h"
#include "storages/core/command/reply_cache.h"

/* --- names ------------------------------------------------------------------------------------ */

/* In the order in which Redis lists them. */
static const struct {
    uint64_t flag;
    const char *name;
} flag_names[] = {
    {COMMAND_WRITE, "write"},
    {COMMAND_READONLY, "readonly"},
    {COMMAND_DENYOOM, "denyoom"},
    {COMMAND_ADMIN, "admin"},
    {COMMAND_PUBSUB, "pubsub"},
    {COMMAND_NOSCRIPT, "noscript"},
    {COMMAND_BLOCKING, "blocking"},
    {COMMAND_LOADING, "loading"},
    {COMMAND_STALE, "stale"},
    {COMMAND_SKIP_MONITOR, "skip_monitor"},
    {COMMAND_SKIP_SLOWLOG, "skip_slowlog"},
    {COMMAND_ASKING, "asking"},
    {COMMAND_FAST, "fast"},
    {COMMAND_NO_AUTH, "no_auth"},
    {COMMAND_NO_MANDATORY_KEYS, "no_mandatory_keys"},
    {COMMAND_NO_ASYNC_LOADING, "no_async_loading"},
    {COMMAND_NO_MULTI, "no_multi"},
    {COMMAND_MOVABLEKEYS, "movablekeys"},
    {COMMAND_ALLOW_BUSY, "allow_busy"},
};

/* In the order in which Redis lists them, with the flag that implies each. */
static const struct {
    uint64_t implied_by;
    const char *name;
    uint8_t module;
} category_names[] = {
    {0, "keyspace", 0},
    {COMMAND_READONLY, "read", 0},
    {COMMAND_WRITE, "write", 0},
    {0, "set", 0},
    {0, "sortedset", 0},
    {0, "list", 0},
    {0, "hash", 0},
    {0, "string", 0},
    {0, "bitmap", 0},
    {0, "hyperloglog", 0},
    {0, "geo", 0},
    {0, "stream", 0},
    {COMMAND_PUBSUB, "pubsub", 0},
    {COMMAND_ADMIN, "admin", 0},
    {COMMAND_FAST, "fast", 0},
    {0, "slow", 0}, /* all that are not fast */
    {COMMAND_BLOCKING, "blocking", 0},
    {COMMAND_ADMIN, "dangerous", 0},
    {0, "connection", 0},
    {0, "transaction", 0},
    {0, "scripting", 0},
    {0, "json", MODULE_JSON},
    {0, "bloom", MODULE_BLOOM},
    {0, "cuckoo", MODULE_BLOOM},
    {0, "cms", MODULE_BLOOM},
    {0, "topk", MODULE_BLOOM},
    {0, "tdigest", MODULE_BLOOM},
    {0, "search", MODULE_SEARCH},
    {0, "timeseries", MODULE_TIME_SERIES},
};
_Static_assert(COUNT_OF(category_names) <= COMMAND_CATEGORIES_MAX, "they fit");

/* Takes the next word, up to `separator`, off the text; false at its end. */
static bool take_word(const char **text, char separator, struct bytes *word) {
    const char *at = *text;
    if (at == NULL) return false;
    while (*at == ' ')
        at++;
    if (*at == 0) return false;
    const char *end = at;
    while (*end != 0 && *end != separator)
        end++;
    *word = bytes_of(at, (size_t)(end - at));
    *text = *end == 0 ? end : end + 1;
    return true;
}

static uint32_t count_words(const char *text, char separator) {
    uint32_t count = 0;
    for (struct bytes word; take_word(&text, separator, &word); count++)
        continue;
    return count;
}

static bool has_word(const char *text, const char *wanted) {
    for (struct bytes word; take_word(&text, ' ', &word);) {
        if (bytes_equal_ignoring_case(word, bytes_of_text(wanted))) return true;
    }
    return false;
}

/* 0 for any other word. Every start looks up the categories of all commands. */
static uint32_t category_bit(struct bytes word) {
    for (size_t i = 0; i < COUNT_OF(category_names); i++) {
        const char *name = category_names[i].name;
        if (word.data[0] == name[0] && bytes_equal(word, bytes_of_text(name))) return 1U << i;
    }
    return 0;
}

static uint32_t category_bits(const struct command *command) {
    uint32_t listed = 0, implied = 0;
    const char *text = command->categories;
    for (struct bytes word; take_word(&text, ' ', &word);)
        listed |= category_bit(word);
    if (has_word(command->categories, "=")) return listed;
    for (size_t i = 0; i < COUNT_OF(category_names); i++)
        if ((command->flags & category_names[i].implied_by) != 0) implied |= 1U << i;
    if (!(command->flags & COMMAND_FAST)) implied |= category_bit(BYTES("slow"));
    /* EVAL_RO and its like are no reads to ACLs, as in Redis. */
    uint32_t read = implied & category_bit(BYTES("read"));
    if (read != 0 && has_word(command->categories, "scripting")) return (listed | implied) & ~read;
    return listed | implied;
}

uint32_t command_categories(const struct command *command,
                            const char *categories[COMMAND_CATEGORIES_MAX]) {
    uint32_t count = 0;
    for (uint32_t bits = category_bits(command); bits != 0; bits &= bits - 1)
        categories[count++] = category_names[__builtin_ctz(bits)].name;
    return count;
}

bool command_has_category(const struct command *command, const char *category) {
    return (category_bits(command) & category_bit(bytes_of_text(category))) != 0;
}

uint32_t command_category_names(const char *names[COMMAND_CATEGORIES_MAX]) {
    _Static_assert(COUNT_OF(category_names) <= COMMAND_CATEGORIES_MAX, "they fit");
    for (size_t i = 0; i < COUNT_OF(category_names); i++)
        names[i] = category_names[i].name;
    return COUNT_OF(category_names);
}

uint8_t command_category_module(uint32_t index) {
    CHECK(index < COUNT_OF(category_names));
    return category_names[index].module;
}

/* --- COMMAND INFO ------------------------------------------------------------------------------
 */

static void reply_flags(struct reply *reply, const struct command *command) {
    uint32_t count = 0;
    for (size_t i = 0; i < COUNT_OF(flag_names); i++)
        count += (command->flags & flag_names[i].flag) != 0;
    reply_set(reply, count);
    for (size_t i = 0; i < COUNT_OF(flag_names); i++) {
        if (command->flags & flag_names[i].flag) reply_simple(reply, flag_names[i].name);
    }
}

static void reply_categories(struct reply *reply, const struct command *command) {
    const char *categories[COMMAND_CATEGORIES_MAX];
    uint32_t count = command_categories(command, categories);
    reply_set(reply, count);
    for (uint32_t i = 0; i < count; i++) {
        char name[32];
        size_t size = strlen(categories[i]);
        CHECK(size + 2 <= sizeof(name));
        name[0] = '@';
        memcpy(name + 1, categories[i], size + 1);
        reply_simple(reply, name);
    }
}

static void reply_tips(struct reply *reply, const struct command *command) {
    reply_set(reply, count_words(command->tips, ' '));
    const char *tips = command->tips;
    for (struct bytes tip; take_word(&tips, ' ', &tip);)
        reply_bulk(reply, tip);
}

/* One key spec: which arguments are keys, and what is done to them. */
struct key_spec {
    struct bytes flags;
    int begin;         /* the index where the search begins */
    bool counted;      /* a count stands there, the keys follow it */
    int last, step;    /* of those not counted: relative, or negative from the end */
    int limit;         /* 2: only the first half */
    struct bytes word; /* behind which the key stands, from `begin` on; no data: none */
    bool is_unknown;
};

/* What a spec may begin with: "STORE@6" or "?". */
static void take_search(const struct command *command, struct key_spec *spec) {
    spec->is_unknown = spec->flags.data[0] == '?';
    const char *at = memchr(spec->flags.data, '@', spec->flags.size);
    if (at != NULL) {
        spec->word = bytes_of(spec->flags.data, (size_t)(at - spec->flags.data));
        spec->begin = at[1] == '-' ? '0' - at[2] : at[1] - '0';
        if (spec->limit == 0 && command->keys.all_behind == NULL) spec->last = 0; /* one key */
    }
    if (at == NULL && !spec->is_unknown) return;
    const char *space = memchr(spec->flags.data, ' ', spec->flags.size);
    CHECK(space != NULL);
    spec->flags = bytes_slice(spec->flags, (size_t)(space + 1 - spec->flags.data), SIZE_MAX);
}

/* Takes the next of a row's specs; `number` counts them. */
static bool take_key_spec(const struct command *command, const char **flags, uint32_t number,
                          struct key_spec *spec) {
    struct command_keys keys = command->keys;
    *spec = (struct key_spec){.step = 1};
    if (!take_word(flags, ';', &spec->flags)) return false;
    bool is_last = **flags == 0;
    spec->begin = keys.first + (int)number;
    if (keys.numkeys_at != 0 && is_last) {
        spec->counted = true;
        spec->begin = keys.numkeys_at;
        if (keys.step > 0) spec->step = keys.step;
    } else if (keys.list_behind != NULL) {
        spec->last = -1;
        spec->limit = 2;
    } else if (keys.all_behind != NULL) {
        spec->last = is_last ? -1 : 0;
    } else if (is_last) {
        spec->last = keys.last < 0 ? keys.last : keys.last - spec->begin;
        spec->step = keys.step;
    }
    take_search(command, spec);
    return true;
}

/* Redis writes the first kind of flag in capitals and the others small. */
static void reply_spec_flags(struct reply *reply, struct bytes flags) {
    static const char *const capitals[] = {"RW", "RO", "OW", "RM"};
    char text[128], word[32];
    CHECK(flags.size < sizeof(text));
    if (flags.size > 0) memcpy(text, flags.data, flags.size);
    text[flags.size] = 0;
    reply_set(reply, count_words(text, ' '));
    const char *at = text;
    for (struct bytes flag; take_word(&at, ' ', &flag);) {
        CHECK(flag.size < sizeof(word));
        bool is_capital = false;
        for (size_t i = 0; i < COUNT_OF(capitals); i++)
            is_capital = is_capital || bytes_equal(flag, bytes_of_text(capitals[i]));
        for (size_t i = 0; i < flag.size; i++)
            word[i] = is_capital ? flag.data[i] : byte_lower(flag.data[i]);
        word[flag.size] = 0;
        reply_simple(reply, word);
    }
}

static void reply_named_integer(struct reply *reply, const char *name, int64_t value) {
    reply_bulk_text(reply, name);
    reply_integer(reply, value);
}

static void reply_named_text(struct reply *reply, const char *name, const char *text) {
    reply_bulk_text(reply, name);
    reply_bulk_text(reply, text);
}

/* "type" and "spec": the caller writes the `fields` pairs of the spec. */
static void reply_typed_spec(struct reply *reply, const char *name, const char *type,
                             uint32_t fields) {
    reply_bulk_text(reply, name);
    reply_map(reply, 2);
    reply_named_text(reply, "type", type);
    reply_bulk_text(reply, "spec");
    reply_map(reply, fields);
}

/* Where the search for the keys begins. */
static void reply_search(struct reply *reply, const struct key_spec *spec) {
    if (spec->word.data != NULL) {
        reply_typed_spec(reply, "begin_search", "keyword", 2);
        reply_bulk_text(reply, "keyword");
        reply_bulk(reply, spec->word);
        reply_named_integer(reply, "startfrom", spec->begin);
    } else {
        reply_typed_spec(reply, "begin_search", "index", 1);
        reply_named_integer(reply, "index", spec->begin);
    }
}

/* Which arguments are keys from there on. */
static void reply_found(struct reply *reply, const struct key_spec *spec) {
    if (spec->counted) {
        reply_typed_spec(reply, "find_keys", "keynum", 3);
        reply_named_integer(reply, "keynumidx", 0);
        reply_named_integer(reply, "firstkey", 1);
        reply_named_integer(reply, "keystep", spec->step);
    } else {
        reply_typed_spec(reply, "find_keys", "range", 3);
        reply_named_integer(reply, "lastkey", spec->last);
        reply_named_integer(reply, "keystep", spec->step);
        reply_named_integer(reply, "limit", spec->limit);
    }
}

static void reply_key_spec(struct reply *reply, struct bytes note, const struct key_spec *spec) {
    reply_map(reply, note.size > 0 ? 4 : 3);
    if (note.size > 0) {
        reply_bulk_text(reply, "notes");
        reply_bulk(reply, note);
    }
    reply_bulk_text(reply, "flags");
    reply_spec_flags(reply, spec->flags);
    if (spec->is_unknown) {
        reply_typed_spec(reply, "begin_search", "unknown", 0);
        reply_typed_spec(reply, "find_keys", "unknown", 0);
    } else {
        reply_search(reply, spec);
        reply_found(reply, spec);
    }
}

static void reply_key_specs(struct reply *reply, const struct command *command) {
    reply_set(reply, count_words(command->key_flags, ';'));
    const char *flags = command->key_flags, *notes = command->key_notes;
    struct key_spec spec;
    for (uint32_t number = 0; take_key_spec(command, &flags, number, &spec); number++) {
        struct bytes note = {0};
        take_word(&notes, ';', &note);
        reply_key_spec(reply, note, &spec);
    }
}

typedef void reply_row_function(struct command_call *call, const struct command *command);

static bool is_part_of(const struct command *command, const struct command *container) {
    size_t size = strlen(container->name);
    return strncmp(command->name, container->name, size) == 0 && command->name[size] == '|';
}

static uint32_t count_subcommands(const struct command_registry *registry,
                                  const struct command *container) {
    uint32_t count = 0;
    if (container->id == 0 || !command_is_container(registry, container))
        return container->part_count;
    for (uint32_t i = 0; i < command_registry_count(registry); i++)
        count += is_part_of(command_registry_at(registry, i), container);
    return count;
}

static void reply_subcommands(struct command_call *call, const struct command *container,
                              reply_row_function *reply_row) {
    const struct command_registry *registry = call->registry;
    for (uint32_t i = 0; i < command_registry_count(registry); i++) {
        const struct command *command = command_registry_at(registry, i);
        if (is_part_of(command, container)) reply_row(call, command);
    }
    for (uint32_t i = 0; i < container->part_count; i++)
        reply_row(call, &container->parts[i]);
}

static void reply_info(struct command_call *call, const struct command *command) {
    struct reply *reply = call->reply;
    const struct command_registry *registry = call->registry;
    struct command_keys keys = command->keys;
    bool has_range = keys.first > 0;
    reply_array(reply, 10);
    reply_bulk_text(reply, command->name);
    bool is_open_ended = command->newer_arguments > 0 && call->replies_as_redis_8;
    reply_integer(reply, is_open_ended ? -command->arity : command->arity);
    reply_flags(reply, command);
    reply_integer(reply, keys.first);
    reply_integer(reply, has_range ? keys.last : 0);
    reply_integer(reply, has_range ? keys.step : 0);
    reply_categories(reply, command);
    reply_tips(reply, command);
    reply_key_specs(reply, command);
    uint32_t subcommands = count_subcommands(registry, command);
    if (subcommands == 0) {
        reply_set(reply, 0);
        return;
    }
    reply_array(reply, subcommands);
    reply_subcommands(call, command, reply_info);
}

/* Whether clients find it: it is not disabled by rename-command or enabled-modules. */
static bool is_visible(const struct command_call *call, const struct command *command) {
    return (command->module & call->hidden_modules) == 0 &&
           command_called(call->registry, command).size > 0;
}

static bool is_top_level(const struct command_call *call, const struct command *command) {
    return command_parent(call->registry, command) == NULL && is_visible(call, command);
}

static uint32_t count_top_level(const struct command_call *call) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < command_registry_count(call->registry); i++)
        count += is_top_level(call, command_registry_at(call->registry, i));
    return count;
}

static void reply_all(struct command_call *call, reply_row_function *reply_row) {
    for (uint32_t i = 0; i < command_registry_count(call->registry); i++) {
        const struct command *command = command_registry_at(call->registry, i);
        if (is_top_level(call, command)) reply_row(call, command);
    }
}

/* `build` gets only the fields of the call that the cache compares, so it cannot depend on others.
 */
static void reply_cached(struct command_call *call, enum cached_kind kind,
                         command_function *build) {
    struct cached_reply *cached = command_cached_reply(call->registry, kind, call->reply->protocol);
    if (cached->encoded.size == 0 || cached->replies_as_redis_8 != call->replies_as_redis_8 ||
        cached->hidden_modules != call->hidden_modules) {
        cached->encoded.size = 0;
        cached->replies_as_redis_8 = call->replies_as_redis_8;
        cached->hidden_modules = call->hidden_modules;
        struct reply reply = {.out = &cached->encoded, .protocol = call->reply->protocol};
        build(&(struct command_call){.registry = call->registry,
                                     .reply = &reply,
                                     .replies_as_redis_8 = call->replies_as_redis_8,
                                     .hidden_modules = call->hidden_modules});
        buffer_resize(&cached->encoded, cached->encoded.size, false);
    }
    reply_raw(call->reply, buffer_bytes(&cached->encoded));
}

static void build_all_info(struct command_call *call) {
    reply_array(call->reply, count_top_level(call));
    reply_all(call, reply_info);
}

static void run_command(struct command_call *call) {
    reply_cached(call, CACHED_INFO, build_all_info);
}

/* By the name that clients use, such as "get" or "cluster|info". NULL if there is none. */
static const struct command *find_described(const struct command_call *call, struct bytes name) {
    const struct command_registry *names = command_names(call->registry);
    const struct command *command = command_find(names, name);
    if (command != NULL && !is_visible(call, command)) return NULL;
    const char *bar = name.size == 0 ? NULL : memchr(name.data, '|', name.size);
    if (command != NULL || bar == NULL) return command;
    size_t size = (size_t)(bar - name.data);
    command = command_find(names, bytes_slice(name, 0, size));
    return command == NULL ? NULL
                           : command_find_part(command, bytes_slice(name, size + 1, SIZE_MAX));
}

static void run_info(struct command_call *call) {
    if (call->count == 2) {
        run_command(call);
        return;
    }
    reply_array(call->reply, call->count - 2);
    for (uint32_t i = 2; i < call->count; i++) {
        const struct command *command = find_described(call, call->args[i]);
        if (command == NULL)
            reply_null(call->reply);
        else
            reply_info(call, command);
    }
}

static void build_count(struct command_call *call) {
    reply_integer(call->reply, count_top_level(call));
}

static void run_count(struct command_call *call) {
    reply_cached(call, CACHED_COUNT, build_count);
}

/* --- COMMAND DOCS ------------------------------------------------------------------------------
 */

static const struct {
    char letter;
    const char *name;
} argument_types[] = {
    {'s', "string"},    {'i', "integer"},    {'d', "double"}, {'k', "key"},   {'p', "pattern"},
    {'u', "unix-time"}, {'t', "pure-token"}, {'o', "oneof"},  {'b', "block"},
};

static const struct {
    char mark;
    const char *name;
} argument_flags[] = {{'?', "optional"}, {'*', "multiple"}, {'+', "multiple_token"}};

static const char *argument_type(char letter) {
    for (size_t i = 0; i < COUNT_OF(argument_types); i++) {
        if (argument_types[i].letter == letter) return argument_types[i].name;
    }
    CHECK(!"a known type of argument");
    return NULL;
}

/* Takes what stands between `mark` and the next mark; false if this is not the next mark. */
static bool take_part(const char **text, char mark, struct bytes *part) {
    if (**text != mark) return false;
    const char *start = *text + 1;
    /* A token may be a mark itself, as its first byte. */
    size_t size = *start == 0 ? 0 : 1 + strcspn(start + 1, "#=@!?*+() ");
    *part = bytes_of(start, size);
    *text = start + size;
    return true;
}

static void reply_token(struct reply *reply, struct bytes token) {
    char text[64];
    if (bytes_equal(token, BYTES("\"\""))) token.size = 0;
    CHECK(token.size < sizeof(text));
    for (size_t i = 0; i < token.size; i++)
        text[i] = token.data[i] == '_' ? ' ' : token.data[i];
    reply_bulk(reply, bytes_of(text, token.size));
}

static void reply_argument_flags(struct reply *reply, struct bytes marks) {
    reply_bulk_text(reply, "flags");
    reply_set(reply, marks.size);
    for (size_t m = 0; m < marks.size; m++) {
        for (size_t i = 0; i < COUNT_OF(argument_flags); i++) {
            if (argument_flags[i].mark == marks.data[m])
                reply_simple(reply, argument_flags[i].name);
        }
    }
}

static void reply_arguments(struct reply *reply, const char **text, bool shows_newer);

/* Whether the argument that `text` begins with has such a version after its "@". */
static bool is_newer_than_7_0(const char *text) {
    const char *since = text + strcspn(text, "@() ");
    return since[0] == '@' && strncmp(since + 1, "7.0.", 4) > 0;
}

/* One argument; *text is moved behind it. */
static void reply_argument(struct reply *reply, const char **text, bool shows_newer) {
    const char *type = argument_type(**text);
    struct bytes part;
    size_t mark = reply_deferred_open(reply);
    uint64_t pairs = 2;
    *text += 1;
    bool named = take_part(text, ':', &part);
    CHECK(named);
    reply_bulk_text(reply, "name");
    reply_bulk(reply, part);
    reply_named_text(reply, "type", type);
    if (take_part(text, '#', &part)) {
        int64_t number = 0;
        bool valid = number_parse_i64(part, &number);
        CHECK(valid);
        reply_named_integer(reply, "key_spec_index", number);
        pairs++;
    }
    if (take_part(text, '=', &part)) {
        reply_bulk_text(reply, "token");
        reply_token(reply, part);
        pairs++;
    }
    if (take_part(text, '@', &part)) {
        reply_bulk_text(reply, "since");
        reply_bulk(reply, part);
        pairs++;
    }
    if (take_part(text, '!', &part)) {
        reply_bulk_text(reply, "deprecated_since");
        reply_bulk(reply, part);
        pairs++;
    }
    struct bytes marks = bytes_of(*text, strspn(*text, "?*+"));
    *text += marks.size;
    if (marks.size > 0) {
        reply_argument_flags(reply, marks);
        pairs++;
    }
    if (**text == '(') {
        *text += 1;
        reply_bulk_text(reply, "arguments");
        reply_arguments(reply, text, shows_newer);
        CHECK(**text == ')');
        *text += 1;
        pairs++;
    }
    reply_deferred_map(reply, mark, pairs);
}

static void reply_arguments(struct reply *reply, const char **text, bool shows_newer) {
    size_t mark = reply_deferred_open(reply);
    uint64_t count = 0;
    while (**text != 0 && **text != ')') {
        struct reply nowhere = {.protocol = reply->protocol};
        bool is_shown = shows_newer || !is_newer_than_7_0(*text);
        reply_argument(is_shown ? reply : &nowhere, text, shows_newer);
        count += is_shown;
        if (**text == ' ') *text += 1;
    }
    reply_deferred_array(reply, mark, count);
}

static uint64_t reply_text_if_any(struct reply *reply, const char *name, const char *text) {
    if (text == NULL) return 0;
    reply_named_text(reply, name, text);
    return 1;
}

static void reply_docs(struct command_call *call, const struct command *command) {
    struct reply *reply = call->reply;
    const struct command_registry *registry = call->registry;
    reply_bulk_text(reply, command->name);
    size_t mark = reply_deferred_open(reply);
    uint64_t pairs = reply_text_if_any(reply, "summary", command->summary);
    pairs += reply_text_if_any(reply, "since", command->since);
    pairs += reply_text_if_any(reply, "group", command->group);
    pairs += reply_text_if_any(reply, "complexity", command->complexity);
    if (command->deprecated_since != NULL || command->flags & COMMAND_INTERNAL) {
        reply_bulk_text(reply, "doc_flags");
        reply_set(reply, 1);
        reply_simple(reply, command->deprecated_since != NULL ? "deprecated" : "syscmd");
        pairs++;
    }
    pairs += reply_text_if_any(reply, "deprecated_since", command->deprecated_since);
    pairs += reply_text_if_any(reply, "replaced_by", command->replaced_by);
    if (command->arguments != NULL) {
        const char *text = command->arguments;
        reply_bulk_text(reply, "arguments");
        bool is_newer = command->module != 0 || strncmp(command->since, "7.0.", 4) > 0;
        reply_arguments(reply, &text, is_newer || call->replies_as_redis_8);
        CHECK(*text == 0);
        pairs++;
    }
    uint32_t subcommands = count_subcommands(registry, command);
    if (subcommands > 0) {
        reply_bulk_text(reply, "subcommands");
        reply_map(reply, subcommands);
        reply_subcommands(call, command, reply_docs);
        pairs++;
    }
    reply_deferred_map(reply, mark, pairs);
}

static void build_all_docs(struct command_call *call) {
    reply_map(call->reply, count_top_level(call));
    reply_all(call, reply_docs);
}

static void run_docs(struct command_call *call) {
    if (call->count == 2) {
        reply_cached(call, CACHED_DOCS, build_all_docs);
        return;
    }
    size_t mark = reply_deferred_open(call->reply);
    uint64_t found = 0;
    for (uint32_t i = 2; i < call->count; i++) {
        const struct command *command = find_described(call, call->args[i]);
        if (command == NULL) continue;
        reply_docs(call, command);
        found++;
    }
    reply_deferred_map(call->reply, mark, found);
}

/* --- COMMAND LIST ------------------------------------------------------------------------------
 */

enum list_filter { LIST_ALL, LIST_MODULE, LIST_CATEGORY, LIST_PATTERN };

static bool parse_list_filter(struct command_call *call, enum list_filter *filter) {
    *filter = LIST_ALL;
    if (call->count == 2) return true;
    if (call->count == 5 && command_option(call, 2, "filterby")) {
        if (command_option(call, 3, "module")) *filter = LIST_MODULE;
        if (command_option(call, 3, "aclcat")) *filter = LIST_CATEGORY;
        if (command_option(call, 3, "pattern")) *filter = LIST_PATTERN;
        if (*filter != LIST_ALL) return true;
    }
    reply_error(call->reply, REPLY_SYNTAX_ERROR);
    return false;
}

static bool is_of_module(const struct command *command, struct bytes name) {
    const struct module_row *row;
    for (uint32_t i = 0; (row = module_row_at(i)) != NULL; i++)
        if (row->bit == command->module) return bytes_equal(name, bytes_of_text(row->listed_name));
    return false;
}

static bool list_filter_passes(const struct command *command, enum list_filter filter,
                               struct bytes wanted) {
    if (filter == LIST_MODULE) return is_of_module(command, wanted);
    if (filter == LIST_PATTERN) return glob_match(wanted, bytes_of_text(command->name), true);
    const char *categories[COMMAND_CATEGORIES_MAX];
    uint32_t count = command_categories(command, categories);
    for (uint32_t i = 0; i < count; i++) {
        if (bytes_equal_ignoring_case(wanted, bytes_of_text(categories[i]))) return true;
    }
    return false;
}

static bool reply_if_listed(struct command_call *call, const struct command *command,
                            enum list_filter filter) {
    if (filter != LIST_ALL && !list_filter_passes(command, filter, call->args[4])) return false;
    reply_bulk_text(call->reply, command->name);
    return true;
}

static void reply_list(struct command_call *call, enum list_filter filter) {
    size_t mark = reply_deferred_open(call->reply);
    uint64_t count = 0;
    for (uint32_t i = 0; i < command_registry_count(call->registry); i++) {
        const struct command *command = command_registry_at(call->registry, i);
        if (!is_visible(call, command)) continue;
        count += reply_if_listed(call, command, filter);
        for (uint32_t part = 0; part < command->part_count; part++)
            count += reply_if_listed(call, &command->parts[part], filter);
    }
    reply_deferred_array(call->reply, mark, count);
}

static void build_list(struct command_call *call) {
    reply_list(call, LIST_ALL);
}

static void run_list(struct command_call *call) {
    enum list_filter filter;
    if (!parse_list_filter(call, &filter)) return;
    if (filter == LIST_ALL)
        reply_cached(call, CACHED_LIST, build_list);
    else
        reply_list(call, filter);
}

/* --- COMMAND GETKEYS ---------------------------------------------------------------------------
 */

/* BITFIELD's words behind the key: none but GET, and OVERFLOW, which is for others. */
static bool only_gets_bits(const struct bytes *args, uint32_t count) {
    uint32_t at = 2;
    while (at < count) {
        if (at + 2 < count && bytes_equal_ignoring_case(args[at], BYTES("get")))
            at += 3;
        else if (at + 1 < count && bytes_equal_ignoring_case(args[at], BYTES("overflow")))
            at += 2;
        else
            return false;
    }
    return true;
}

static bool is_delex(const struct command *command) {
    return strcmp(command->name, "delex") == 0;
}

bool command_compares_value(const struct command *command, const struct bytes *args,
                            uint32_t count) {
    for (uint32_t i = is_delex(command) ? 2 : 3; i < count; i++)
        if (comparison_of_word(args[i]) != COMPARISON_NONE) return true;
    return false;
}

struct bytes command_varying_flags(const struct command *command, const struct bytes *args,
                                   uint32_t count) {
    if (command->writes_with != NULL) {
        return only_gets_bits(args, count) ? BYTES("RO ACCESS") : BYTES("RW ACCESS UPDATE");
    }
    bool compares = command_compares_value(command, args, count);
    if (is_delex(command)) return compares ? BYTES("RW DELETE") : BYTES("RM DELETE");
    for (uint32_t i = 3; i < count; i++) {
        if (bytes_equal_ignoring_case(args[i], BYTES("get"))) return BYTES("RW ACCESS UPDATE");
    }
    return compares ? BYTES("RW UPDATE") : BYTES("OW UPDATE");
}

/* The flags of the key at this position. */
static struct bytes flags_of_key(const struct command *command, uint32_t position,
                                 const struct bytes *args, uint32_t count) {
    struct once_inner inner;
    if (command->id == COMMAND_ID_ONCE && position > 1 && once_unwrap(command, args, count, &inner))
        return flags_of_key(inner.command, position - inner.at, inner.args, inner.count);
    if (has_word(command->key_flags, "VARIABLE_FLAGS"))
        return command_varying_flags(command, args, count);
    const char *flags = command->key_flags;
    bool is_behind = command->keys.behind != NULL && (int)position > command->keys.last;
    struct key_spec spec, found = {0};
    for (uint32_t number = 0; take_key_spec(command, &flags, number, &spec); number++) {
        bool is_searched = spec.is_unknown || spec.word.data != NULL;
        if (number == 0 || (is_searched ? is_behind : (int)position >= spec.begin)) found = spec;
    }
    return found.flags;
}

/* PFMERGE with its first key alone is a command, but has not all the keys that it tells of.
 * Redis 7.0 returns an error for that. */
static bool has_every_key(const struct command *command, uint32_t count) {
    const char *flags = command->key_flags;
    struct key_spec spec;
    for (uint32_t number = 0; take_key_spec(command, &flags, number, &spec); number++) {
        bool is_searched = spec.is_unknown || spec.word.data != NULL;
        if (!is_searched && spec.begin >= (int)count) return false;
    }
    return true;
}

static void reply_keys(struct command_call *call, bool with_flags) {
    const struct bytes *args = call->args + 2;
    uint32_t count = call->count - 2;
    const struct command *command = command_lookup(command_names(call->registry), args, count);
    if (command != NULL && command->id == COMMAND_ID_ONCE)
        once_restore_name(command_names(call->registry), args, count);
    const char *error = NULL;
    struct buffer positions = {0};
    if (command == NULL || !is_visible(call, command))
        error = "ERR Invalid command specified";
    else if ((command->keys.first == 0 && command->keys.numkeys_at == 0 &&
              command->keys.list_behind == NULL) ||
             has_word(command->key_flags, "NOT_KEY")) /* It says which shard this is for. */
        error = "ERR The command has no key arguments";
    else if (!command_arity_fits(command, count))
        error = "ERR Invalid number of arguments specified for command";
    else if (((!call->replies_as_redis_8 && !has_every_key(command, count)) ||
              !command_key_positions(command, args, count, &positions) || positions.size == 0) &&
             !(command->flags & COMMAND_NO_MANDATORY_KEYS))
        error = "ERR Invalid arguments specified for command";
    if (error != NULL) {
        reply_error(call->reply, error);
        buffer_clear(&positions);
        return;
    }
    uint64_t keys = positions.size / sizeof(uint32_t);
    reply_array(call->reply, keys);
    for (uint64_t i = 0; i < keys; i++) {
        uint32_t position = load_u32(positions.data + i * sizeof(uint32_t));
        if (with_flags) reply_array(call->reply, 2);
        reply_bulk(call->reply, args[position]);
        if (with_flags) reply_spec_flags(call->reply, flags_of_key(command, position, args, count));
    }
    buffer_clear(&positions);
}

static void run_getkeys(struct command_call *call) {
    reply_keys(call, false);
}

static void run_getkeysandflags(struct command_call *call) {
    reply_keys(call, true);
}

static void run_help(struct command_call *call) {
    static const char *const lines[] = {
        "(no subcommand)",
        "    The same as INFO without a name.",
        "COUNT",
        "    Count the commands, without their subcommands.",
        "LIST",
        "    Name the commands and subcommands.",
        "INFO [<command-name> ...]",
        "    Show the arity, flags and key positions of these commands, or of all.",
        "DOCS [<command-name> ...]",
        "    Show the purpose and the arguments of these commands, or of all.",
        "GETKEYS <full-command>",
        "    Pick out the arguments of a command line that are keys.",
        "GETKEYSANDFLAGS <full-command>",
        "    The same, and say how the command uses each key.",
        NULL,
    };
    command_reply_help(call, lines);
}

/* --- rows --------------------------------------------------------------------------------------
 */

static const struct command commands[] = {
    {.id = 650,
     .name = "command",
     .run = run_command,
     .arity = -1,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_LOADING | COMMAND_STALE,
     .categories = "connection",
     .tips = "nondeterministic_output_order",
     .group = "server",
     .since = "2.8.13",
     .complexity = "O(N) for N known commands",
     .summary = "Describe every command: its arity, flags and key positions"},
    {.id = 651,
     .name = "command|count",
     .scope = SCOPE_NODE,
     .run = run_count,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_LOADING | COMMAND_STALE,
     .categories = "connection",
     .group = "server",
     .since = "2.8.13",
     .complexity = "O(N) for N known commands",
     .summary = "Count the commands, without their subcommands"},
    {.id = 652,
     .name = "command|list",
     .scope = SCOPE_NODE,
     .run = run_list,
     .arity = -2,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_LOADING | COMMAND_STALE,
     .categories = "connection",
     .tips = "nondeterministic_output_order",
     .group = "server",
     .since = "7.0.0",
     .complexity = "O(N) for N known commands",
     .summary = "Name the commands and subcommands that pass a filter",
     .arguments = "o:filterby=FILTERBY?(s:module-name=MODULE s:category=ACLCAT p:pattern=PATTERN)"},
    {.id = 653,
     .name = "command|info",
     .scope = SCOPE_NODE,
     .run = run_info,
     .arity = -2,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_LOADING | COMMAND_STALE,
     .categories = "connection",
     .tips = "nondeterministic_output_order",
     .group = "server",
     .since = "2.8.13",
     .complexity = "O(N) for N described commands",
     .summary = "Show the arity, flags and key positions of some or all commands",
     .arguments = "s:command-name?*"},
    {.id = 654,
     .name = "command|docs",
     .scope = SCOPE_NODE,
     .run = run_docs,
     .arity = -2,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_LOADING | COMMAND_STALE,
     .categories = "connection",
     .tips = "nondeterministic_output_order",
     .group = "server",
     .since = "7.0.0",
     .complexity = "O(N) for N described commands",
     .summary = "Show the purpose and the arguments of some or all commands",
     .arguments = "s:command-name?*"},
    {.id = 655,
     .name = "command|getkeys",
     .scope = SCOPE_NODE,
     .run = run_getkeys,
     .arity = -4,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_LOADING | COMMAND_STALE,
     .categories = "connection",
     .group = "server",
     .since = "2.8.13",
     .complexity = "O(N) for N arguments",
     .summary = "Pick out the arguments of a command line that are keys"},
    {.id = 656,
     .name = "command|getkeysandflags",
     .scope = SCOPE_NODE,
     .run = run_getkeysandflags,
     .arity = -4,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_LOADING | COMMAND_STALE,
     .categories = "connection",
     .group = "server",
     .since = "7.0.0",
     .complexity = "O(N) for N arguments",
     .summary = "Pick out the keys of a command line, and say how each is used"},
    {.id = 657,
     .name = "command|help",
     .scope = SCOPE_NODE,
     .run = run_help,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_LOADING | COMMAND_STALE,
     .categories = "connection",
     .group = "server",
     .since = "5.0.0",
     .complexity = "O(1)",
     .summary = "List the subcommands of COMMAND"},
};

const struct command_family command_family = {commands, COUNT_OF(commands)};
