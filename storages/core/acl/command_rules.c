/* command_rules.c: see command_rules.h.
 *
 * A rule covers commands: all of a category, or one. What covers a container covers its
 * subcommands. For each command the last rule that covers it counts. */
#include "storages/core/acl/command_rules.h"

#include "base/memory.h"
#include "storages/core/command/levels.h"
#include "storages/core/command/module_table.h"

struct rule {
    struct bytes text;
    bool allows;
    bool is_for_all;       /* @all */
    uint32_t categories;   /* one bit, or: */
    uint16_t number;       /* of one command */
    struct bytes argument; /* its first one has to be this; no data: any */
};

/* --- reading ------------------------------------------------------------------------------------
 */

/* Up to the last such byte; all of it if there is none. */
static struct bytes until_last(struct bytes text, char byte) {
    size_t size = text.size;
    while (size > 0 && text.data[size - 1] != byte)
        size--;
    return bytes_slice(text, 0, size == 0 ? text.size : size - 1);
}

/* "+config|get" names a command; "+select|0" one with an argument. */
static enum rule_error read_argument(const struct rights *rights, struct bytes name,
                                     struct rule *rule) {
    struct bytes command = until_last(name, '|');
    struct bytes argument = bytes_slice(name, command.size + 1, SIZE_MAX);
    uint16_t number = rights_find(rights, command);
    if (number == 0) return RULE_NAMES_NOTHING;
    if (rights->of[number].container != 0) return RULE_HAS_SECOND_ARGUMENT;
    if (argument.size == 0) return RULE_IS_MALFORMED;
    rule->number = rights_find(rights, name);
    if (rule->number != 0) return RULE_IS_GOOD;
    for (uint32_t i = 1; i < RIGHTS_NUMBERS; i++)
        if (rights->of[i].container == number) return RULE_NAMES_NOTHING;
    /* Rules are separated by spaces. */
    if (bytes_have_space(argument)) return RULE_IS_MALFORMED;
    rule->number = number;
    rule->argument = argument;
    return RULE_IS_GOOD;
}

static enum rule_error read_rule(const struct rights *rights, struct bytes text,
                                 struct rule *rule) {
    CHECK(text.size > 0 && (text.data[0] == '+' || text.data[0] == '-'));
    struct bytes name = bytes_slice(text, 1, SIZE_MAX);
    *rule = (struct rule){.text = text, .allows = text.data[0] == '+'};
    if (name.size > 0 && name.data[0] == '@') {
        name = bytes_slice(name, 1, SIZE_MAX);
        rule->is_for_all = bytes_equal_ignoring_case(name, BYTES("all"));
        rule->categories = rights_find_category(rights, name);
        return rule->is_for_all || rule->categories != 0 ? RULE_IS_GOOD : RULE_NAMES_NOTHING;
    }
    if (rule->allows && name.size > 0 && memchr(name.data, '|', name.size) != NULL)
        return read_argument(rights, name, rule);
    rule->number = rights_find(rights, name);
    return rule->number != 0 ? RULE_IS_GOOD : RULE_NAMES_NOTHING;
}

static struct bytes take_text(struct bytes *rest) {
    const char *space = memchr(rest->data, ' ', rest->size);
    size_t size = space == NULL ? rest->size : (size_t)(space - rest->data);
    struct bytes text = bytes_slice(*rest, 0, size);
    *rest = bytes_slice(*rest, space == NULL ? size : size + 1, SIZE_MAX);
    return text;
}

static void append_text(struct buffer *text, struct bytes rule) {
    if (text->size > 0) buffer_append_byte(text, ' ');
    for (size_t i = 0; i < rule.size; i++)
        buffer_append_byte(text, byte_lower(rule.data[i]));
}

/* The next rule of the text. One that is not understood covers nothing: it was taken from a file.
 */
static bool next_rule(const struct rights *rights, struct bytes *rest, struct rule *rule) {
    if (rest->size == 0) return false;
    struct bytes text = take_text(rest);
    if (read_rule(rights, text, rule) != RULE_IS_GOOD) *rule = (struct rule){.text = text};
    return true;
}

/* --- which commands -----------------------------------------------------------------------------
 */

/* A rule with an argument covers none: it forbids nothing, and allows no command as such. */
static struct command_set covered(const struct rights *rights, const struct rule *rule) {
    struct command_set set = {0};
    if (rule->argument.data != NULL) return set;
    if (rule->categories != 0) return rights->of_category[__builtin_ctz(rule->categories)];
    if (rule->number == 0) return set;
    command_set_add(&set, rule->number);
    for (uint32_t i = 1; rights->of[rule->number].has_parts && i < RIGHTS_NUMBERS; i++)
        if (rights->of[i].container == rule->number) command_set_add(&set, i);
    return set;
}

static void set_bits(struct command_rules *rules, const struct command_set *set, bool allows) {
    for (uint32_t i = 0; i < RIGHTS_WORDS; i++)
        rules->allowed[i] =
            allows ? rules->allowed[i] | set->words[i] : rules->allowed[i] & ~set->words[i];
}

static void forget_notes(struct command_rules *rules) {
    memory_release(rules->notes);
    rules->notes = NULL;
    rules->note_count = 0;
}

static void compile_text(struct command_rules *rules, const struct rights *rights) {
    struct bytes rest = buffer_bytes(&rules->text);
    forget_notes(rules);
    rules->has_arguments = false;
    memset(rules->allowed, 0, sizeof(rules->allowed));
    if (rules->allows_all) set_bits(rules, &rights->all, true);
    for (struct rule rule; next_rule(rights, &rest, &rule); rules->texts_read++) {
        struct command_set set = covered(rights, &rule);
        rules->has_arguments |= rule.argument.data != NULL;
        set_bits(rules, &set, rule.allows);
    }
}

static uint8_t module_of_rule(const struct rights *rights, struct bytes rule) {
    if (rule.size < 2) return 0;
    if (rule.data[1] == '@') {
        uint32_t category = rights_category(bytes_slice(rule, 2, SIZE_MAX));
        if (category == 0) return 0;
        /* A module can gain a category at a later level than its own. */
        uint32_t index = (uint32_t)__builtin_ctz(category);
        const struct command_set none = {0};
        bool is_empty = memcmp(&rights->of_category[index], &none, sizeof(none)) == 0;
        return is_empty ? 0 : command_category_module(index);
    }
    /* The commands of the first modules could not be named before they existed. */
    const struct command *command = command_find(rights->registry, bytes_slice(rule, 1, SIZE_MAX));
    return command != NULL && rights->of[command->id].level > LEVEL_OF_MODULES ? command->module
                                                                               : 0;
}

static bool names_module(const struct rights *rights, struct bytes text) {
    while (text.size > 0)
        if (module_of_rule(rights, take_text(&text)) & modules_of_level(rights->level)) return true;
    return false;
}

static bool differ_in(const struct command_rules *one, const struct command_rules *other,
                      const struct command_set *commands) {
    for (uint32_t i = 0; i < RIGHTS_WORDS; i++)
        if ((one->allowed[i] ^ other->allowed[i]) & commands->words[i]) return true;
    return false;
}

/* The given rules are loaded unchecked, so this leaves out those that command_rules_load() would
 * not append. */
static void make_given_effective(struct command_rules *rules, const struct rights *rights) {
    rules->text.size = 0;
    for (struct bytes rest = buffer_bytes(&rules->given); rest.size > 0;) {
        struct rule rule;
        if (read_rule(rights, take_text(&rest), &rule) == RULE_IS_GOOD && !rule.is_for_all)
            append_text(&rules->text, rule.text);
    }
    compile_text(rules, rights);
}

static bool names_command(const struct rights *rights, struct bytes text, uint16_t number) {
    const struct command_rights *row = &rights->of[number];
    while (text.size > 0) {
        struct bytes rule = take_text(&text), name = bytes_slice(rule, 1, SIZE_MAX);
        if (rule.size > 0 && rule.data[0] == '+' &&
            (bytes_equal(name, bytes_of_text(row->name)) ||
             bytes_equal(name, bytes_of_text(rights->of[row->container].name))))
            return true;
    }
    return false;
}

bool command_rules_allow_equivalents(const struct command_rules *rules, const struct rights *rights,
                                     uint16_t number) {
    const struct implied_rights *implied = rights->of[number].implied;
    for (size_t i = 0; i < COUNT_OF(implied->equivalents) && implied->equivalents[i] != NULL; i++)
        if (!command_rules_have(rules, rights_find(rights, bytes_of_text(implied->equivalents[i]))))
            return names_command(rights, buffer_bytes(&rules->text), number);
    return true;
}

/* Below LEVEL_OF_IMPLIED_RIGHTS, "+raft" after "+@all" was stored only among the given rules. */
static bool lacks_given_name(const struct command_rules *rules, const struct rights *rights) {
    for (uint16_t number = 1; number < (uint16_t)COMMAND_IDS; number++)
        if (command_set_has(&rights->with_equivalents, number) &&
            command_rules_have(rules, number) &&
            !command_rules_allow_equivalents(rules, rights, number) &&
            names_command(rights, buffer_bytes(&rules->given), number))
            return true;
    return false;
}

/* Below its module's level, a rule such as "-@json" or "-ft.search" may have had no effect, and was
 * then stored only among the given rules. From that level on it applies. For the commands of
 * search, so does a rule for another category, such as "-@dangerous". */
void command_rules_compile(struct command_rules *rules, const struct rights *rights) {
    compile_text(rules, rights);
    struct bytes given = buffer_bytes(&rules->given);
    if (rights->level < LEVEL_OF_MODULES || given.size == 0) return;
    if (lacks_given_name(rules, rights)) make_given_effective(rules, rights);
    const struct command_set *commands = &rights->all;
    if (!names_module(rights, given)) {
        if (rights->level < LEVEL_OF_SEARCH) return;
        commands = &rights->of_category[__builtin_ctz(rights_category(BYTES("search")))];
    }
    struct command_rules as_given = {.allows_all = rules->allows_all, .text = rules->given};
    compile_text(&as_given, rights);
    if (differ_in(&as_given, rules, commands)) make_given_effective(rules, rights);
}

bool command_rules_allow_argument(const struct command_rules *rules, const struct rights *rights,
                                  uint16_t number, struct bytes argument) {
    if (LIKELY(!rules->has_arguments)) return false;
    struct bytes rest = buffer_bytes(&rules->text);
    for (struct rule rule; next_rule(rights, &rest, &rule);) {
        bool is_this = rule.argument.data != NULL && rule.number == number;
        if (is_this && bytes_equal_ignoring_case(rule.argument, argument)) return true;
    }
    return false;
}

/* --- changing -----------------------------------------------------------------------------------
 */

/* So that nobody can make adding one more take long. */
enum { TEXT_SIZE_MAX = 16384 };

struct rule_note {
    uint32_t size;          /* of its text */
    uint32_t argument_size; /* at the end of that; 0: it has none */
    uint16_t number;
    bool allows;
    struct command_set covers;
    struct command_set decides; /* those that no later one covers */
};

static struct rule_note make_note(const struct rights *rights, const struct rule *rule) {
    struct command_set covers = covered(rights, rule);
    return (struct rule_note){.size = (uint32_t)rule->text.size,
                              .argument_size = (uint32_t)rule->argument.size,
                              .number = rule->number,
                              .allows = rule->allows,
                              .covers = covers,
                              .decides = covers};
}

static void add_note(struct command_rules *rules, const struct rule_note *note) {
    uint32_t count = rules->note_count++;
    bool is_full = (count & (count - 1)) == 0; /* there is room for a power of two */
    if (is_full)
        rules->notes = memory_resize(rules->notes, (size_t)2 * (count + 1) * sizeof(*note));
    CHECK(rules->notes != NULL);
    rules->notes[count] = *note;
}

/* What is left of *set without the other; false: nothing. */
static bool take_away(struct command_set *set, const struct command_set *other) {
    uint64_t left = 0;
    for (uint32_t i = 0; i < RIGHTS_WORDS; i++)
        left |= set->words[i] &= ~other->words[i];
    return left != 0;
}

/* From the last rule back to the first, each decides what is still open; leaves the rest. */
static void decide(struct command_rules *rules, struct command_set *open) {
    CHECK(rules->notes != NULL || rules->note_count == 0);
    for (uint32_t i = rules->note_count; i-- > 0;) {
        struct rule_note *note = &rules->notes[i];
        for (uint32_t word = 0; word < RIGHTS_WORDS; word++)
            note->decides.words[word] |= note->covers.words[word] & open->words[word];
        (void)take_away(open, &note->covers);
    }
}

static void take_notes(struct command_rules *rules, const struct rights *rights) {
    struct bytes rest = buffer_bytes(&rules->text);
    struct command_set open = rights->all;
    if (rules->notes != NULL) return;
    for (struct rule rule; next_rule(rights, &rest, &rule); rules->texts_read++) {
        struct rule_note note = make_note(rights, &rule);
        note.decides = (struct command_set){0};
        add_note(rules, &note);
    }
    decide(rules, &open);
}

/* Drops the rules that the newest leaves nothing to say; false: there were none. */
static bool drop_void_rules(struct command_rules *rules, const struct rule_note *newest) {
    char *text = rules->text.data;
    size_t from = 0, to = 0;
    uint32_t count = rules->note_count;
    rules->note_count = 0;
    rules->has_arguments = false;
    for (uint32_t i = 0; i < count; i++) {
        struct rule_note *note = &rules->notes[i];
        size_t at = from, size = note->size;
        from += size + 1;
        bool has_argument = note->argument_size > 0;
        bool is_needed = has_argument ? !command_set_has(&newest->covers, note->number)
                                      : take_away(&note->decides, &newest->covers);
        if (!is_needed) continue;
        rules->has_arguments |= has_argument;
        if (to > 0) text[to++] = ' ';
        if (to != at) memmove(text + to, text + at, size);
        to += size;
        if (rules->note_count != i) rules->notes[rules->note_count] = *note;
        rules->note_count++;
    }
    rules->text.size = to;
    return rules->note_count < count;
}

/* "+@read -get +get": the last rule has nothing to say once the one before it is gone. */
static bool is_needless(const struct command_rules *rules, const struct rule_note *newest) {
    struct command_set open = newest->covers;
    bool is_open = true;
    for (uint32_t i = rules->note_count; i-- > 0 && is_open;) {
        const struct rule_note *note = &rules->notes[i];
        struct command_set before = open;
        is_open = take_away(&open, &note->covers);
        bool decides = memcmp(&before, &open, sizeof(open)) != 0;
        if (decides && note->allows != newest->allows) return false;
    }
    return !is_open || rules->allows_all == newest->allows;
}

static bool says_something(const struct command_rules *rules, const struct rule_note *newest) {
    for (uint32_t i = 0; i < RIGHTS_WORDS; i++) {
        uint64_t allowed = rules->allowed[i];
        if ((newest->covers.words[i] & (newest->allows ? ~allowed : allowed)) != 0) return true;
    }
    for (uint32_t i = 0; rules->has_arguments && i < rules->note_count; i++) {
        const struct rule_note *note = &rules->notes[i];
        if (note->argument_size > 0 && command_set_has(&newest->covers, note->number)) return true;
    }
    return false;
}

/* Such a rule has an effect even if its commands are allowed already. */
static bool overrides_equivalents(const struct rights *rights, const struct rule_note *note) {
    for (uint32_t i = 0; note->allows && note->number != 0 && i < RIGHTS_WORDS; i++)
        if ((note->covers.words[i] & rights->with_equivalents.words[i]) != 0) return true;
    return false;
}

static void add_plain(struct command_rules *rules, const struct rights *rights, struct bytes text,
                      const struct rule_note *newest) {
    bool overrides = overrides_equivalents(rights, newest);
    if (!overrides && !says_something(rules, newest)) return;
    bool has_dropped = drop_void_rules(rules, newest);
    set_bits(rules, &newest->covers, newest->allows);
    if (!overrides && has_dropped && is_needless(rules, newest)) {
        struct command_set open = newest->covers;
        decide(rules, &open);
    } else {
        append_text(&rules->text, text);
        add_note(rules, newest);
    }
}

static bool has_argument(const struct command_rules *rules, const struct rule *rule) {
    size_t end = 0;
    for (uint32_t i = 0; i < rules->note_count; i++, end++) {
        const struct rule_note *note = &rules->notes[i];
        end += note->size;
        if (note->argument_size == 0 || note->number != rule->number) continue;
        struct bytes text = buffer_bytes(&rules->text);
        struct bytes argument = bytes_slice(text, end - note->argument_size, note->argument_size);
        if (bytes_equal_ignoring_case(argument, rule->argument)) return true;
    }
    return false;
}

/* Whether both rules have the same name, or the earlier one names a part of the later one. */
static bool is_replaced(struct bytes earlier, struct bytes later) {
    if (earlier.size < later.size || (earlier.size > later.size && earlier.data[later.size] != '|'))
        return false;
    return bytes_equal_ignoring_case(bytes_slice(earlier, 1, later.size - 1),
                                     bytes_slice(later, 1, SIZE_MAX));
}

/* Call before `text` changes. A list that gets too long starts again from the effective rules. */
static void add_given(struct command_rules *rules, struct bytes rule) {
    struct buffer *given = &rules->given;
    if (given->size == 0 || given->size + rule.size > TEXT_SIZE_MAX) {
        given->size = 0;
        buffer_append_bytes(given, buffer_bytes(&rules->text));
    }
    struct bytes rest = buffer_bytes(given);
    given->size = 0;
    while (rest.size > 0) {
        struct bytes earlier = take_text(&rest);
        if (is_replaced(earlier, rule)) continue;
        if (given->size > 0) given->data[given->size++] = ' ';
        memmove(given->data + given->size, earlier.data, earlier.size);
        given->size += earlier.size;
    }
    append_text(given, rule);
}

enum rule_error command_rules_add(struct command_rules *rules, const struct rights *rights,
                                  struct bytes text) {
    struct rule rule;
    enum rule_error error = read_rule(rights, text, &rule);
    rules->texts_read++;
    if (error != RULE_IS_GOOD) return error;
    if (rules->text.size + text.size > TEXT_SIZE_MAX) return RULE_IS_ONE_TOO_MANY;
    if (rule.is_for_all) {
        rules->allows_all = rule.allows;
        rules->text.size = rules->given.size = 0;
        command_rules_compile(rules, rights);
        return RULE_IS_GOOD;
    }
    if (rights->level >= LEVEL_OF_GIVEN_RULES) add_given(rules, text);
    take_notes(rules, rights);
    struct rule_note newest = make_note(rights, &rule);
    if (rule.argument.data == NULL) {
        add_plain(rules, rights, text, &newest);
    } else if (!command_rules_have(rules, rule.number) && !has_argument(rules, &rule)) {
        append_text(&rules->text, text);
        add_note(rules, &newest);
        rules->has_arguments = true;
    }
    return RULE_IS_GOOD;
}

enum rule_error command_rules_load(struct command_rules *rules, const struct rights *rights,
                                   struct bytes text) {
    struct rule rule;
    enum rule_error error = read_rule(rights, text, &rule);
    if (error != RULE_IS_GOOD) return error;
    if (rule.is_for_all) {
        rules->allows_all = rule.allows;
        rules->text.size = 0;
    } else {
        append_text(&rules->text, text);
    }
    return RULE_IS_GOOD;
}

void command_rules_print(const struct command_rules *rules, struct buffer *out) {
    buffer_append_bytes(out, rules->allows_all ? BYTES("+@all") : BYTES("-@all"));
    if (rules->text.size > 0) buffer_append_byte(out, ' ');
    buffer_append_bytes(out, buffer_bytes(&rules->text));
}

void command_rules_show_given(struct command_rules *rules) {
    if (rules->given.size == 0) return;
    buffer_clear(&rules->text);
    rules->text = rules->given;
    rules->given = (struct buffer){0};
}

void command_rules_save_given(const struct command_rules *rules, struct buffer *out) {
    struct bytes rest = buffer_bytes(&rules->given);
    if (bytes_equal(rest, buffer_bytes(&rules->text))) return;
    while (rest.size > 0) {
        buffer_append_byte(out, GIVEN_RULE_MARK);
        buffer_append_bytes(out, take_text(&rest));
        buffer_append_byte(out, ' ');
    }
}

bool command_rules_load_given(struct command_rules *rules, struct bytes word) {
    if (word.size < 3 || (word.data[1] != '+' && word.data[1] != '-')) return false;
    append_text(&rules->given, bytes_slice(word, 1, SIZE_MAX));
    return true;
}

void command_rules_copy(struct command_rules *rules, const struct command_rules *from) {
    *rules = *from;
    rules->notes = NULL;
    rules->note_count = 0;
    rules->text = rules->given = (struct buffer){0};
    buffer_append_bytes(&rules->text, buffer_bytes(&from->text));
    buffer_append_bytes(&rules->given, buffer_bytes(&from->given));
}

void command_rules_clear(struct command_rules *rules) {
    forget_notes(rules);
    buffer_clear(&rules->text);
    buffer_clear(&rules->given);
    *rules = (struct command_rules){0};
}
