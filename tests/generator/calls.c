/* calls.c: see calls.h. The notation of argument trees is described in
 * storages/core/command/command_docs.c. */
#include "tests/generator/calls.h"

#include <stdio.h>

#include "storages/core/command/once_syntax.h"
#include "tests/generator/samples.h"
#include "tests/generator/values.h"

/* Rows that document no arguments, but accept only a particular syntax. */
#define CHANNELS "o:channels(t:all=allchannels t:none=resetchannels) "
static const struct {
    const char *name, *arguments;
} undocumented[] = {
    {"command|getkeys", "s:command k:key i:number*"},
    {"command|getkeysandflags", "s:command k:key i:number*"},
    {"client|setinfo", "o:attribute(s:name=LIB-NAME s:version=LIB-VER)"},
    {"debug", "o:harmless(t:digest=DIGEST t:reload=RELOAD k:key=OBJECT k:key=DIGEST-VALUE*)"},
    {"raft|set", "t:nx=NX? b:pair*(s:setting i:number)"},
    {"raft|evict", "s:victims"},
    /* Following would make the later commands of a run fail. test_source.c covers it. */
    {"raft|replicaof", "t:no=NO t:one=ONE t:force=FORCE?"},
    {"raft|slaveof", "t:no=NO t:one=ONE t:force=FORCE?"},
    {"raft|user", "s:username " CHANNELS "s:rule?*"},
    {"raft|password", "t:user=default " CHANNELS "t:reset=resetpass t:password=nopass"},
    {"raft|kill", "s:username i:wall-ms i:caller"},
    {"raft|edit", "i:item i:value i:author i:started i:seen t:raft=raft "
                  "o:change(b:set(t:set=set s:setting i:number) "
                  "b:user(t:user=user s:username " CHANNELS "s:rule?*))"},
    {"raft|users", "o:which(t:all=all t:first=first) " CHANNELS "s:user-line*"},
};

/* Valid forms that a row's tree does not produce. Every third call of the command has this form. */
#define TRIANGLE "t:polygon=BYPOLYGON t:count=3 " VERTEX VERTEX VERTEX "i:count=COUNT? "
#define VERTEX "d:longitude d:latitude "
static const struct {
    const char *name, *arguments;
} other_forms[] = {
    {"bitcount", "k:key i:start"},
    {"geosearch", "k:key " TRIANGLE "t:withdist=WITHDIST?"},
    {"geosearchstore", "k:destination k:source " TRIANGLE "t:storedist=STOREDIST?"},
};

/* Rows whose trees seldom produce a valid call. Three of four calls have this form. */
#define NEW_INDEX "s:new-index s:definition"
#define NEW_FIELD "s:index t:schema=SCHEMA t:add=ADD s:new-field"
static const struct {
    const char *name, *arguments;
} usual_forms[] = {
    {"ft.search", "s:index s:query s:search-option?* s:parameters"},
    {"ft.aggregate", "s:index s:query s:pipeline s:parameters"},
    {"ft.hybrid", "s:index s:query=SEARCH s:vsim s:fusion? s:pipeline? s:vector"},
    {"ft.explain", "s:index s:query s:search-option?* s:parameters"},
    {"ft.explaincli", "s:index s:query s:parameters"},
    {"ft.profile", "s:index o:type(b:search(t:search=SEARCH t:limited=LIMITED? s:query=QUERY "
                   "s:search-option?*) b:aggregate(t:aggregate=AGGREGATE s:query=QUERY "
                   "s:pipeline)) s:parameters"},
    {"vadd", "k:key s:addition t:cas=CAS? i:build-exploration-factor=EF? s:attributes=SETATTR?"},
    {"vsim", "k:key s:target s:similarity-option?*"},
    {"ft.create", NEW_INDEX},
    {"ft._createifnx", NEW_INDEX},
    {"_ft._createifnx", NEW_INDEX},
    {"ft.alter", NEW_FIELD},
    {"ft._alterifnx", NEW_FIELD},
    {"_ft._alterifnx", NEW_FIELD},
};

struct argument {
    char type;
    struct bytes name, token;
    bool is_optional, is_multiple, repeats_token;
    const char *children; /* of a block or a choice */
};

struct walk {
    struct generator *generator;
    const struct command *command;
    struct words *words;
    bool is_extreme;
    uint32_t key_count;   /* that numkeys or a list of keys has fixed; 0: none yet */
    uint32_t field_count; /* that numfields has fixed for the next list; 0: none */
    uint32_t keys_seen;
    uint32_t sample_at; /* the position of the key that becomes the sample */
};

static const char *arguments_of(struct generator *generator, const struct command *command) {
    for (size_t i = 0; i < COUNT_OF(other_forms); i++)
        if (strcmp(command->name, other_forms[i].name) == 0 && generator_one_in(generator, 3))
            return other_forms[i].arguments;
    for (size_t i = 0; i < COUNT_OF(usual_forms); i++)
        if (strcmp(command->name, usual_forms[i].name) == 0 && !generator_one_in(generator, 4))
            return usual_forms[i].arguments;
    for (size_t i = 0; command->arguments == NULL && i < COUNT_OF(undocumented); i++)
        if (strcmp(command->name, undocumented[i].name) == 0) return undocumented[i].arguments;
    return command->arguments;
}

/* --- reading the tree ------------------------------------------------------------------------- */

static struct bytes take_part(const char **text, char mark) {
    if (**text != mark) return (struct bytes){0};
    const char *start = *text + 1;
    size_t size = 1 + strcspn(start + 1, "#=@!?*+() "); /* A token may begin with a mark. */
    *text = start + size;
    return bytes_of(start, size);
}

/* False at the end of a list of arguments. */
static bool take_argument(const char **text, struct argument *argument) {
    *text += strspn(*text, " ");
    if (**text == 0 || **text == ')') return false;
    *argument = (struct argument){.type = *(*text)++};
    argument->name = take_part(text, ':');
    take_part(text, '#');
    argument->token = take_part(text, '=');
    take_part(text, '@');
    take_part(text, '!');
    for (; **text == '?' || **text == '*' || **text == '+'; (*text)++) {
        argument->is_optional |= **text == '?';
        argument->is_multiple |= **text == '*';
        argument->repeats_token |= **text == '+';
    }
    if (**text != '(') return true;
    argument->children = ++*text;
    for (struct argument child; take_argument(text, &child);)
        continue;
    CHECK(**text == ')');
    (*text)++;
    return true;
}

/* --- walking it ------------------------------------------------------------------------------- */

static bool is_named(const struct argument *argument, const char *name) {
    return bytes_equal(argument->name, bytes_of_text(name));
}

static bool goes_to_extremes(struct walk *walk) {
    return walk->is_extreme && generator_one_in(walk->generator, 3);
}

static void add_key(struct walk *walk) {
    struct generator *generator = walk->generator;
    if (generator_one_in(generator, ++walk->keys_seen)) walk->sample_at = words_count(walk->words);
    if (goes_to_extremes(walk)) {
        template_words(generator, "{key}|{key}|{key}|{empty}|{huge}|{binary}", walk->words);
        return;
    }
    uint32_t sample = generator->sample;
    generator->sample = sample_for_group(generator, walk->command->group);
    template_words(generator, "{key}|{key}|{key}|{key}|k0|{anykey}", walk->words);
    generator->sample = sample;
}

static uint32_t choose_count(struct walk *walk) {
    bool is_large = walk->is_extreme && generator_one_in(walk->generator, 10);
    return 1 + generator_below(walk->generator, is_large ? 140 : 3);
}

static uint32_t count_repetitions(struct walk *walk, const struct argument *argument) {
    if (!argument->is_multiple) return 1;
    uint32_t field_count = walk->field_count;
    walk->field_count = 0;
    if (field_count > 0) return field_count;
    bool follows_keys = is_named(argument, "id") || is_named(argument, "data");
    bool is_per_key = argument->type == 'k' || is_named(argument, "weight") ||
                      (follows_keys && walk->key_count > 0);
    if (!is_per_key) return choose_count(walk);
    if (walk->key_count == 0) walk->key_count = choose_count(walk);
    return walk->key_count;
}

static void add_argument(struct walk *walk, const struct argument *argument);

static void add_all(struct walk *walk, const char *text) {
    for (struct argument argument; take_argument(&text, &argument);)
        add_argument(walk, &argument);
}

static void add_one_of(struct walk *walk, const char *text) {
    struct argument chosen = {0};
    uint32_t seen = 0;
    for (struct argument argument; take_argument(&text, &argument);)
        if (generator_one_in(walk->generator, ++seen)) chosen = argument;
    add_argument(walk, &chosen);
}

static void add_value(struct walk *walk, const struct argument *argument) {
    struct argument_name name = {walk->command, argument->type, argument->name};
    if (argument->type == 'b') {
        add_all(walk, argument->children);
    } else if (argument->type == 'o') {
        add_one_of(walk, argument->children);
    } else if (argument->type == 'k') {
        add_key(walk);
    } else if ((is_named(argument, "numkeys") || is_named(argument, "numids")) &&
               !goes_to_extremes(walk)) {
        walk->key_count = choose_count(walk);
        words_add_integer(walk->words, walk->key_count);
    } else if (is_named(argument, "numfields") && !goes_to_extremes(walk)) {
        walk->field_count = choose_count(walk);
        words_add_integer(walk->words, walk->field_count);
    } else if (argument->type != 't') {
        value_add(walk->generator, &name, goes_to_extremes(walk), walk->words);
    }
}

static void add_argument(struct walk *walk, const struct argument *argument) {
    bool is_announced = argument->type == 'k' && walk->key_count > 0;
    if (argument->is_optional && !is_announced && generator_below(walk->generator, 5) < 3) return;
    uint32_t count = count_repetitions(walk, argument);
    for (uint32_t i = 0; i < count; i++) {
        if (argument->token.size > 0 && (i == 0 || argument->repeats_token)) {
            bool is_empty = bytes_equal(argument->token, BYTES("\"\""));
            words_add(walk->words, bytes_slice(argument->token, 0, is_empty ? 0 : SIZE_MAX));
        }
        add_value(walk, argument);
    }
}

/* For a row without a tree. */
static void add_by_arity(struct walk *walk) {
    const struct command *command = walk->command;
    uint32_t count = command->arity > 0
                         ? (uint32_t)command->arity
                         : (uint32_t)-command->arity + generator_below(walk->generator, 3);
    struct command_keys keys = command->keys;
    int last = keys.last < 0 ? (int)count + keys.last : keys.last;
    for (int at = (int)words_count(walk->words); at < (int)count; at++) {
        bool is_key =
            keys.first > 0 && at >= keys.first && at <= last && (at - keys.first) % keys.step == 0;
        add_value(walk, &(struct argument){.type = is_key ? 'k' : 's', .name = BYTES("value")});
    }
}

/* --- calls ------------------------------------------------------------------------------------ */

/* The first `fixed` words name the command and stay. */
static void mangle(struct generator *generator, struct words *words, uint32_t fixed) {
    do {
        uint32_t count = words_count(words);
        if (count == fixed) {
            value_add_any(generator, words);
            continue;
        }
        uint32_t at = fixed + generator_below(generator, count - fixed);
        uint32_t how = generator_below(generator, 4);
        if (how == 0) words_remove(words, at);
        if (how == 1) words_repeat(words, at);
        if (how == 2) words_repeat(words, fixed + generator_below(generator, count - fixed));
        if (how == 3) value_add_any(generator, words);
        if (how >= 2) words_move_last(words, at);
    } while (generator_one_in(generator, 2));
}

enum call_style call_choose_style(struct generator *generator) {
    uint32_t draw = generator_below(generator, 10);
    if (draw < 5) return CALL_PLAUSIBLE;
    return draw < 9 ? CALL_EXTREME : CALL_MANGLED;
}

bool call_takes_keys(const struct command *command) {
    return command->key_flags != NULL && (command->flags & COMMAND_PUBSUB) == 0;
}

void call_begin_once(struct generator *generator, struct words *words) {
    char token[16];
    (void)snprintf(token, sizeof(token), "token%u", generator_below(generator, 5000));
    words_add_text(words, "once");
    if (generator_one_in(generator, 20))
        template_words(generator, "{key}|{anykey}|{empty}", words);
    else
        words_add_text(words, token);
    template_words(generator, "ex 1|ex 1|ex 2|", words);
}

static bool generate_once(struct generator *generator, enum call_style style, struct words *words) {
    const struct command *inner;
    do {
        inner = generator->rows[generator_below(generator, generator->row_count)];
    } while (!call_takes_keys(inner) || inner->id == COMMAND_ID_ONCE || inner->arguments == NULL);
    call_begin_once(generator, words);
    bool names_sample =
        call_generate(generator, inner, style == CALL_MANGLED ? CALL_PLAUSIBLE : style, words);
    if (style == CALL_MANGLED) mangle(generator, words, 1);
    return names_sample && style != CALL_MANGLED;
}

bool call_generate(struct generator *generator, const struct command *command,
                   enum call_style style, struct words *words) {
    if (command->id == COMMAND_ID_ONCE) return generate_once(generator, style, words);
    const char *bar = strchr(command->name, '|');
    words_add(words, bytes_of(command->name, strcspn(command->name, "|")));
    if (bar != NULL) words_add_text(words, bar + 1);
    uint32_t fixed = words_count(words);
    struct walk walk = {generator, command, words, .is_extreme = style == CALL_EXTREME};
    const char *arguments = arguments_of(generator, command);
    if (arguments != NULL)
        add_all(&walk, arguments);
    else
        add_by_arity(&walk);
    if (walk.keys_seen > 0) {
        template_words(generator, "{key}", words);
        words_move_last(words, walk.sample_at);
    }
    if (style != CALL_MANGLED) return walk.keys_seen > 0;
    mangle(generator, words, fixed);
    return false;
}
