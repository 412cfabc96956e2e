/* command.c: the registry of rows, and what every command's arguments have in common.
 *
 * Names stand in an open-addressing hash of row numbers, twice as large as the number of rows, each
 * beside its letters as one number: so most names are found with one comparison, in any case. A
 * subcommand is found by its whole name, "client|list". */
#include "storages/core/command/command.h"

#include <stdio.h>

#include "base/hash.h"
#include "base/memory.h"
#include "base/number.h"
#include "storages/core/command/once_syntax.h"
#include "storages/core/command/reply_cache.h"

/* Of a row; and what an operator may call a command. */
enum { NAME_MAX_SIZE = 64, CALLED_MAX_SIZE = 128 };

enum { CACHED_REPLIES = 2 * CACHED_KINDS };

enum row_kind { ROW_PLAIN, ROW_CONTAINER, ROW_SUBCOMMAND };

struct name {
    uint64_t letters; /* of name_letters() */
    uint16_t row;     /* its number + 1, or 0: free */
    uint8_t size;     /* bytes */
};

struct command_registry {
    const struct command **rows;
    uint8_t *kinds;       /* enum row_kind, parallel to rows */
    struct bytes *called; /* the names that are found, parallel to rows; empty: none is */
    char **given;         /* owned: those that are not the rows' own, else NULL; parallel, too */
    uint32_t count, capacity;
    struct name *names;
    uint32_t names_mask;
    uint16_t ids[COMMAND_IDS];        /* row number + 1, or 0 */
    struct command_registry *renamed; /* the same rows, as clients find them; NULL: as here */
    const struct record_kernels *kernels;
    struct cached_reply *replies; /* CACHED_REPLIES of them */
    struct command once;          /* a copy of that row, whose address leads once_unwrap() here */
};

struct command_registry *command_registry_create(void) {
    struct command_registry *registry = memory_allocate_zeroed(sizeof(*registry));
    registry->replies = memory_allocate_zeroed(CACHED_REPLIES * sizeof(*registry->replies));
    return registry;
}

struct cached_reply *command_cached_reply(const struct command_registry *registry,
                                          enum cached_kind kind, uint8_t protocol) {
    return &registry->replies[2 * kind + (protocol == 3)];
}

static void forget_replies(struct command_registry *registry) {
    for (size_t i = 0; i < CACHED_REPLIES; i++)
        buffer_clear(&registry->replies[i].encoded);
}

void command_set_kernels(struct command_registry *registry, const struct record_kernels *kernels) {
    registry->kernels = kernels;
}

const struct record_kernels *command_kernels(const struct command_registry *registry) {
    return registry->kernels;
}

void command_registry_destroy(struct command_registry *registry) {
    if (registry == NULL) return;
    command_registry_destroy(registry->renamed);
    for (uint32_t i = 0; i < registry->count; i++)
        memory_release(registry->given[i]);
    forget_replies(registry);
    memory_release(registry->replies);
    memory_release(registry->given);
    memory_release(registry->called);
    memory_release(registry->rows);
    memory_release(registry->kinds);
    memory_release(registry->names);
    memory_release(registry);
}

/* --- names ---------------------------------------------------------------------------------- */

/* Up to eight bytes as a number: with their count it says which they are. */
static uint64_t load_few(const char *at, size_t size) {
    if (size >= 4) return load_u32(at) | (uint64_t)load_u32(at + size - 4) << 32;
    if (size == 0) return 0;
    return (uint8_t)at[0] | (uint64_t)(uint8_t)at[size / 2] << 8 |
           (uint64_t)(uint8_t)at[size - 1] << 16;
}

/* As byte_lower(), of eight bytes at once. In the upper bit of each: whether it is a capital. */
static uint64_t lower_eight(uint64_t bytes) {
    const uint64_t each = 0x0101010101010101, upper_bits = 0x80 * each;
    uint64_t low = bytes & ~upper_bits;
    uint64_t from_a = low + (0x80 - 'A') * each, behind_z = low + (0x7f - 'Z') * each;
    uint64_t is_capital = (from_a ^ behind_z) & ~bytes & upper_bits;
    return bytes | is_capital >> 2;
}

enum { SHORT_NAME = 8 }; /* bytes: its letters say which it is */

/* In any case the same. */
static uint64_t name_letters(struct bytes name) {
    uint64_t letters = 0;
    for (; name.size > SHORT_NAME; name = bytes_slice(name, SHORT_NAME, SIZE_MAX))
        letters = hash_chain(letters, lower_eight(load_u64(name.data)));
    return letters ^ lower_eight(load_few(name.data, name.size));
}

/* The place of the name, or the free one where it would stand. */
static struct name *name_place(const struct command_registry *registry, struct bytes name) {
    uint64_t letters = name_letters(name);
    for (uint32_t i = (uint32_t)hash_chain(letters, name.size);; i++) {
        struct name *place = &registry->names[i & registry->names_mask];
        if (place->row == 0) return place;
        if (place->letters != letters || place->size != name.size) continue;
        if (LIKELY(name.size <= SHORT_NAME) ||
            bytes_equal_ignoring_case(registry->called[place->row - 1], name))
            return place;
    }
}

static void put_name(struct command_registry *registry, struct bytes name, uint32_t number) {
    struct name *place = name_place(registry, name);
    CHECK(place->row == 0);
    *place = (struct name){name_letters(name), (uint16_t)(number + 1), (uint8_t)name.size};
}

static void put_names(struct command_registry *registry) {
    memory_release(registry->names);
    registry->names_mask = 2 * registry->capacity - 1;
    registry->names = memory_allocate_zeroed(2 * registry->capacity * sizeof(*registry->names));
    for (uint32_t i = 0; i < registry->count; i++)
        if (registry->called[i].size > 0) put_name(registry, registry->called[i], i);
}

static void names_grow(struct command_registry *registry) {
    uint32_t capacity = registry->capacity == 0 ? 64 : registry->capacity * 2;
    registry->capacity = capacity;
    registry->rows = memory_resize(registry->rows, capacity * sizeof(*registry->rows));
    registry->kinds = memory_resize(registry->kinds, capacity);
    registry->called = memory_resize(registry->called, capacity * sizeof(*registry->called));
    registry->given = memory_resize(registry->given, capacity * sizeof(*registry->given));
    put_names(registry);
}

static struct bytes container_name(const struct command *command) {
    const char *bar = strchr(command->name, '|');
    if (bar == NULL) return (struct bytes){0};
    return bytes_of(command->name, (size_t)(bar - command->name));
}

static void add_row(struct command_registry *registry, const struct command *command) {
    if (registry->count == registry->capacity) names_grow(registry);
    struct bytes name = bytes_of_text(command->name);
    CHECK(name.size > 0 && name.size <= NAME_MAX_SIZE);
    CHECK(command->id > 0 && command->id < COMMAND_IDS && registry->ids[command->id] == 0);
    CHECK(command->place != COMMAND_LOG || command->effect != EFFECT_UNDECLARED);
    uint32_t number = registry->count++;
    registry->rows[number] = command;
    registry->called[number] = name;
    registry->given[number] = NULL;
    registry->ids[command->id] = (uint16_t)(number + 1);
    put_name(registry, name, number);
    struct bytes container = container_name(command);
    registry->kinds[number] = container.size == 0 ? ROW_PLAIN : ROW_SUBCOMMAND;
    if (container.size == 0) return;
    const struct name *container_place = name_place(registry, container);
    CHECK(container_place->row != 0);
    registry->kinds[container_place->row - 1] = ROW_CONTAINER;
}

void command_registry_add(struct command_registry *registry, const struct command_family *family) {
    forget_replies(registry);
    for (uint32_t i = 0; i < family->count; i++) {
        const struct command *command = &family->commands[i];
        if (command->id == COMMAND_ID_ONCE) registry->once = *command;
        add_row(registry, command->id == COMMAND_ID_ONCE ? &registry->once : command);
    }
}

const struct command *command_find(const struct command_registry *registry, struct bytes name) {
    if (registry->count == 0) return NULL;
    uint16_t row = name_place(registry, name)->row;
    return row == 0 ? NULL : registry->rows[row - 1];
}

const struct command *command_by_id(const struct command_registry *registry, uint16_t id) {
    if (id >= COMMAND_IDS || registry->ids[id] == 0) return NULL;
    return registry->rows[registry->ids[id] - 1];
}

uint32_t command_registry_count(const struct command_registry *registry) {
    return registry->count;
}

const struct command *command_registry_at(const struct command_registry *registry, uint32_t index) {
    CHECK(index < registry->count);
    return registry->rows[index];
}

const struct command *command_parent(const struct command_registry *registry,
                                     const struct command *command) {
    if (registry->kinds[registry->ids[command->id] - 1] != ROW_SUBCOMMAND) return NULL;
    return command_find(registry, container_name(command));
}

bool command_is_container(const struct command_registry *registry, const struct command *command) {
    return registry->kinds[registry->ids[command->id] - 1] == ROW_CONTAINER;
}

static const struct command *find_subcommand(const struct command_registry *registry,
                                             struct bytes container, struct bytes name) {
    char whole[CALLED_MAX_SIZE + NAME_MAX_SIZE];
    size_t size = container.size;
    if (name.size > NAME_MAX_SIZE - 1) return NULL;
    memcpy(whole, container.data, size);
    whole[size++] = '|';
    if (name.size > 0) memcpy(whole + size, name.data, name.size);
    return command_find(registry, bytes_of(whole, size + name.size));
}

const struct command *command_lookup(const struct command_registry *registry,
                                     const struct bytes *args, uint32_t count) {
    if (registry->count == 0) return NULL;
    uint16_t row = name_place(registry, args[0])->row;
    if (row == 0 || registry->kinds[row - 1] == ROW_SUBCOMMAND) return NULL;
    const struct command *command = registry->rows[row - 1];
    if (LIKELY(registry->kinds[row - 1] == ROW_PLAIN) || count == 1) return command;
    return find_subcommand(registry, registry->called[row - 1], args[1]);
}

const struct command *command_find_part(const struct command *command, struct bytes name) {
    for (uint32_t i = 0; i < command->part_count; i++) {
        const struct command *part = &command->parts[i];
        if (bytes_equal_ignoring_case(name, bytes_of_text(strchr(part->name, '|') + 1)))
            return part;
    }
    return NULL;
}

/* --- other names --------------------------------------------------------------------------------
 */

const struct command_registry *command_names(const struct command_registry *registry) {
    return registry->renamed == NULL ? registry : registry->renamed;
}

struct bytes command_called(const struct command_registry *registry,
                            const struct command *command) {
    const struct command_registry *names = command_names(registry);
    const struct command *container = command_parent(registry, command);
    return names->called[names->ids[container == NULL ? command->id : container->id] - 1];
}

/* "config|get" becomes "other|get"; without a name nothing is found. */
static void call_row(struct command_registry *names, uint32_t number, struct bytes name) {
    const char *own = names->rows[number]->name, *bar = strchr(own, '|');
    struct bytes rest = bar == NULL || name.size == 0 ? BYTES("") : bytes_of_text(bar);
    char *text = memory_allocate(name.size + rest.size + 1);
    if (name.size > 0) memcpy(text, name.data, name.size);
    if (rest.size > 0) memcpy(text + name.size, rest.data, rest.size);
    memory_release(names->given[number]);
    names->given[number] = text;
    names->called[number] = bytes_of(text, name.size + rest.size);
}

const char *command_rename(struct command_registry *registry, struct bytes old, struct bytes name) {
    forget_replies(registry);
    if (registry->renamed == NULL) {
        registry->renamed = command_registry_create();
        for (uint32_t i = 0; i < registry->count; i++)
            add_row(registry->renamed, registry->rows[i]);
    }
    struct command_registry *names = registry->renamed;
    const struct command *command = command_lookup(names, &old, 1);
    if (command == NULL) return "No such command in rename-command";
    if (name.size > CALLED_MAX_SIZE) return "The new name is longer than 128 bytes";
    if (name.size > 0 && memchr(name.data, '|', name.size) != NULL)
        return "The new name holds a '|', which stands before subcommands";
    const struct command *other = name.size == 0 ? NULL : command_find(names, name);
    if (other != NULL && other != command) return "Target command name already exists";
    for (uint32_t i = 0; i < names->count; i++)
        if (names->rows[i] == command || command_parent(registry, names->rows[i]) == command)
            call_row(names, i, name);
    put_names(names);
    return NULL;
}

/* --- arity and unknown commands ------------------------------------------------------------- */

bool command_arity_fits(const struct command *command, uint32_t count) {
    if (command->arity < 0) return count >= (uint32_t)-command->arity;
    uint32_t least = (uint32_t)command->arity;
    return count >= least &&
           (count <= least + command->newer_arguments || command->takes_conditions);
}

static bool is_listed(const char *words, struct bytes wanted) {
    while (*words != 0) {
        size_t size = strcspn(words, " ");
        if (bytes_equal_ignoring_case(bytes_of(words, size), wanted)) return true;
        words += size + (words[size] != 0);
    }
    return false;
}

/* A key or value that looks like such a word costs an entry of the log, nothing else. */
static bool has_word(const char *words, const struct bytes *args, uint32_t count) {
    for (uint32_t i = 1; i < count; i++)
        if (is_listed(words, args[i])) return true;
    return false;
}

bool command_may_block(const struct command *command, const struct bytes *args, uint32_t count) {
    return command->waits_with == NULL || has_word(command->waits_with, args, count);
}

static bool may_write(const struct command *command, const struct storages *storages,
                      const struct bytes *args, uint32_t count) {
    if (command->may_write != NULL) return command->may_write(storages, args, count);
    return has_word(command->writes_with, args, count);
}

enum command_place command_place_of(const struct command *command, const struct storages *storages,
                                    const struct bytes *args, uint32_t count) {
    if (LIKELY(command->writes_with == NULL) || may_write(command, storages, args, count))
        return command->place;
    return COMMAND_READ;
}

/* As C's "%.<max>s" would print the argument: cut at its first zero byte. */
static struct bytes as_printed(struct bytes argument, size_t max) {
    struct bytes cut = bytes_slice(argument, 0, max);
    const char *zero = cut.size == 0 ? NULL : memchr(cut.data, 0, cut.size);
    if (zero != NULL) cut.size = (size_t)(zero - cut.data);
    return cut;
}

enum { PREVIEW_MAX = 128 };

static void reply_unknown_subcommand(const struct bytes *args, struct reply *reply) {
    char container[CALLED_MAX_SIZE + 1];
    size_t size = args[0].size;
    CHECK(size <= CALLED_MAX_SIZE);
    for (size_t i = 0; i < size; i++) {
        char c = args[0].data[i];
        container[i] = c >= 'a' && c <= 'z' ? (char)(c - 32) : c;
    }
    struct bytes name = as_printed(args[1], PREVIEW_MAX);
    reply_error_format(reply, "ERR unknown subcommand '%.*s'. Try %.*s HELP.", (int)name.size,
                       name.data, (int)size, container);
}

static void reply_unknown_command(const struct bytes *args, uint32_t count, struct reply *reply) {
    struct buffer preview = {0};
    for (uint32_t i = 1; i < count && preview.size < PREVIEW_MAX; i++) {
        struct bytes shown = as_printed(args[i], PREVIEW_MAX - preview.size);
        buffer_append_byte(&preview, '\'');
        buffer_append_bytes(&preview, shown);
        buffer_append(&preview, "' ", 2);
    }
    struct bytes name = as_printed(args[0], PREVIEW_MAX);
    reply_error_format(reply, "ERR unknown command '%.*s', with args beginning with: %.*s",
                       (int)name.size, name.data, (int)preview.size,
                       preview.data == NULL ? "" : preview.data);
    buffer_clear(&preview);
}

void command_reply_unknown_name(struct bytes name, struct reply *reply) {
    struct bytes shown = as_printed(name, PREVIEW_MAX);
    reply_error_format(reply, "ERR unknown command '%.*s'", (int)shown.size, shown.data);
}

void command_reply_wrong_arity(const struct command *command, struct reply *reply) {
    /* Redis registers the commands of vector sets in upper case. Their names have only letters. */
    char upper[16] = "";
    bool is_upper = command->module == MODULE_VECTOR_SETS;
    for (size_t i = 0; is_upper && i + 1 < sizeof(upper) && command->name[i] != '\0'; i++)
        upper[i] = (char)(command->name[i] - 'a' + 'A');
    reply_error_format(reply, "ERR wrong number of arguments for '%s' command",
                       is_upper ? upper : command->name);
}

static inline const struct command *resolve_row(const struct command_registry *registry,
                                                const struct bytes *args, uint32_t count,
                                                struct reply *reply) {
    const struct command *command = command_lookup(registry, args, count);
    if (command == NULL) {
        const struct command *container = command_find(registry, args[0]);
        if (container != NULL && strchr(container->name, '|') == NULL)
            reply_unknown_subcommand(args, reply);
        else
            reply_unknown_command(args, count, reply);
        return NULL;
    }
    if (LIKELY(command_arity_fits(command, count))) return command;
    command_reply_wrong_arity(command, reply);
    return NULL;
}

const struct command *command_resolve(const struct command_registry *registry,
                                      const struct bytes *args, uint32_t count,
                                      struct reply *reply) {
    const struct command *command = resolve_row(registry, args, count, reply);
    struct once_inner inner;
    if (command != NULL && command->id == COMMAND_ID_ONCE &&
        !once_parse(registry, args, count, &inner, reply))
        return NULL;
    return command;
}

/* --- ONCE ----------------------------------------------------------------------------------- */

static bool find_inner(const struct command_registry *names, const struct bytes *args,
                       uint32_t count, struct once_inner *inner) {
    uint32_t at = count > 2 ? once_name_position(args[2]) : count;
    if (at >= count) return false;
    *inner = (struct once_inner){command_lookup(names, args + at, count - at), args + at,
                                 count - at, at};
    return inner->command != NULL && inner->command->id != COMMAND_ID_ONCE &&
           command_arity_fits(inner->command, inner->count);
}

bool once_unwrap(const struct command *once, const struct bytes *args, uint32_t count,
                 struct once_inner *inner) {
    const char *registry = (const char *)once - offsetof(struct command_registry, once);
    return find_inner((const void *)registry, args, count, inner);
}

const struct command *command_of_argument(const struct command *command, const struct bytes *args,
                                          uint32_t count, uint32_t at) {
    struct once_inner inner;
    bool is_inner =
        command->id == COMMAND_ID_ONCE && at > 1 && once_unwrap(command, args, count, &inner);
    return is_inner ? inner.command : command;
}

bool command_has_block_option(const struct command *command, const struct bytes *args,
                              uint32_t count) {
    if (command->waits_with == NULL) return false;
    for (uint32_t i = strcmp(command->name, "xreadgroup") == 0 ? 4 : 1; i < count; i++) {
        if (bytes_equal_ignoring_case(args[i], BYTES("streams"))) return false;
        if (bytes_equal_ignoring_case(args[i], BYTES("block"))) return true;
    }
    return false;
}

/* Scripts, and those commands of scripts whose reply is the same on every node. */
static bool has_storable_reply(const struct command *command) {
    if ((command->flags & COMMAND_SCRIPTED) != 0) return command->id != COMMAND_ID_ONCE;
    return (command->place == COMMAND_LOG || command->place == COMMAND_READ) &&
           (command->flags & (COMMAND_NOSCRIPT | COMMAND_READS_INDEX)) == 0 &&
           !command->is_of_node && command->changes_catalog == NULL;
}

bool once_parse(const struct command_registry *names, const struct bytes *args, uint32_t count,
                struct once_inner *inner, struct reply *reply) {
    uint32_t at = once_name_position(args[2]);
    if (at >= count) {
        reply_error(reply, REPLY_SYNTAX_ERROR);
        return false;
    }
    int64_t seconds = 1;
    if (at > 2 && (!number_parse_i64(args[3], &seconds) || seconds < 1 || seconds > INT32_MAX)) {
        reply_error(reply, "ERR invalid expire time in 'once' command");
        return false;
    }
    const struct command *command = resolve_row(names, args + at, count - at, reply);
    if (command == NULL) return false;
    *inner = (struct once_inner){command, args + at, count - at, at};
    bool blocks = command->waits_with == NULL
                      ? (command->flags & COMMAND_BLOCKING) != 0
                      : command_has_block_option(command, inner->args, inner->count);
    if (blocks)
        reply_error_format(reply,
                           "ERR ONCE cannot wait in '%s': use the form of the command that does "
                           "not block",
                           command->name);
    else if (!has_storable_reply(command))
        reply_error_format(reply,
                           "ERR ONCE cannot run '%s': it takes scripts and commands on keys or "
                           "channels, except search queries",
                           command->name);
    return !blocks && has_storable_reply(command);
}

void once_restore_name(const struct command_registry *names, const struct bytes *args,
                       uint32_t count) {
    struct once_inner inner;
    if (!find_inner(names, args, count, &inner)) return;
    const char *name = inner.command->name;
    struct bytes original = bytes_of(name, strcspn(name, "|"));
    if (!bytes_equal_ignoring_case(original, inner.args[0]))
        *(struct bytes *)(uintptr_t)inner.args = original;
}

/* The token, and the keys of the command if it has any. */
static void add_once_keys(const struct command *once, const struct bytes *args, uint32_t count,
                          struct buffer *positions) {
    struct once_inner inner;
    if (count > 1) buffer_append_u32(positions, 1);
    size_t first = positions->size;
    if (!once_unwrap(once, args, count, &inner)) return;
    if (!command_key_positions(inner.command, inner.args, inner.count, positions))
        positions->size = first;
    for (size_t at = first; at < positions->size; at += sizeof(uint32_t))
        store_u32(positions->data + at, load_u32(positions->data + at) + inner.at);
}

/* --- keys ----------------------------------------------------------------------------------- */

/* How many arguments behind this one are its values. */
static uint32_t values_of(const struct command_keys *keys, struct bytes word) {
    uint32_t values = 0;
    for (const char *rest = keys->valued; rest != NULL && *rest != 0;) {
        size_t size = strcspn(rest, " ");
        values += bytes_equal_ignoring_case(bytes_of(rest, size), word);
        rest += size + (rest[size] != 0);
    }
    return values;
}

/* Where a word stands twice the last one counts, as for the commands that have such words. */
static void add_keys_behind(const struct command_keys *keys, const struct bytes *args,
                            uint32_t count, struct buffer *positions) {
    for (const char *words = keys->behind; words != NULL && *words != 0;) {
        struct bytes word = bytes_of(words, strcspn(words, " "));
        words += word.size + (words[word.size] != 0);
        uint32_t found = 0;
        for (uint32_t at = (uint32_t)keys->list_from; at + 1 < count;) {
            bool is_word = bytes_equal_ignoring_case(args[at], word);
            if (is_word) found = at + 1;
            at += is_word ? 2 : 1 + values_of(keys, args[at]);
        }
        if (found > 0) buffer_append_u32(positions, found);
    }
}

/* Keys, then as many other things. */
static bool add_listed_keys(const struct command_keys *keys, const struct bytes *args,
                            uint32_t count, struct buffer *positions) {
    struct bytes word = bytes_of_text(keys->list_behind);
    uint32_t at = (uint32_t)keys->list_from;
    while (at < count && !bytes_equal_ignoring_case(args[at], word))
        at++;
    if (at + 1 >= count) return false;
    for (uint32_t i = 0; i < (count - at - 1) / 2; i++)
        buffer_append_u32(positions, at + 1 + i);
    return true;
}

/* Where the word stands behind which all keys are; `count`: nowhere. */
static uint32_t find_all(const struct command_keys *keys, const struct bytes *args,
                         uint32_t count) {
    struct bytes word = bytes_of_text(keys->all_behind);
    for (uint32_t at = (uint32_t)keys->list_from; at < count; at += 1 + values_of(keys, args[at]))
        if (bytes_equal_ignoring_case(args[at], word)) return at;
    return count;
}

bool command_key_positions(const struct command *command, const struct bytes *args, uint32_t count,
                           struct buffer *positions) {
    if (command->id == COMMAND_ID_ONCE) {
        add_once_keys(command, args, count, positions);
        return true;
    }
    struct command_keys keys = command->keys;
    int64_t last = keys.last < 0 ? (int64_t)count + keys.last : keys.last;
    uint32_t all = keys.all_behind == NULL ? count : find_all(&keys, args, count);
    if (all < count) {
        while (++all < count)
            buffer_append_u32(positions, all);
        return args[keys.first].size == 0;
    }
    if (keys.first > 0) {
        for (int64_t i = keys.first; i <= last; i += keys.step) {
            if (i >= count) return false;
            buffer_append_u32(positions, (uint32_t)i);
        }
    }
    if (keys.list_behind != NULL) return add_listed_keys(&keys, args, count, positions);
    add_keys_behind(&keys, args, count, positions);
    if (keys.numkeys_at == 0) return true;
    int64_t key_count, first = keys.numkeys_at + 1;
    if ((uint32_t)keys.numkeys_at >= count) return false;
    if (!number_parse_i64(args[keys.numkeys_at], &key_count)) return false;
    int64_t step = keys.step > 0 ? keys.step : 1;
    if (key_count < 1 || key_count > ((int64_t)count - first) / step) return false;
    for (int64_t i = 0; i < key_count; i++)
        buffer_append_u32(positions, (uint32_t)(first + i * step));
    return true;
}

/* --- arguments ------------------------------------------------------------------------------ */

bool command_integer(struct command_call *call, uint32_t at, int64_t *value) {
    if (LIKELY(number_parse_i64(call->args[at], value))) return true;
    reply_error(call->reply, REPLY_NOT_INTEGER);
    return false;
}

bool command_double(struct command_call *call, uint32_t at, double *value) {
    if (LIKELY(number_parse_double(call->args[at], value))) return true;
    reply_error(call->reply, REPLY_NOT_FLOAT);
    return false;
}

bool command_int(struct command_call *call, uint32_t at, int64_t *value) {
    if (!command_integer(call, at, value)) return false;
    if (*value >= INT32_MIN && *value <= INT32_MAX) return true;
    reply_error(call->reply,
                "ERR value is out of range, value must between -2147483648 and 2147483647");
    return false;
}

/* --- containers ----------------------------------------------------------------------------- */

void command_run_container(struct command_call *call) {
    reply_error_format(call->reply, "ERR wrong number of arguments for '%s' command",
                       call->command->name);
}

void command_reply_help(struct command_call *call, const char *const *lines) {
    char heading[NAME_MAX_SIZE + 64];
    struct bytes name = container_name(call->command);
    CHECK(name.data != NULL); /* only a subcommand's row calls this */
    int size = snprintf(
        heading, sizeof(heading),
        "%.*s <subcommand> [<arg> [value] [opt] ...]. Subcommands are:", (int)name.size, name.data);
    CHECK(size > 0 && (size_t)size < sizeof(heading));
    for (size_t i = 0; i < name.size; i++) {
        if (heading[i] >= 'a' && heading[i] <= 'z') heading[i] = (char)(heading[i] - 32);
    }
    uint32_t count = 0;
    while (lines[count] != NULL)
        count++;
    reply_array(call->reply, count + 3);
    reply_simple(call->reply, heading);
    for (uint32_t i = 0; i < count; i++)
        reply_simple(call->reply, lines[i]);
    reply_simple(call->reply, "HELP");
    /* Scripts can store two of these replies, so a change needs a feature level. */
    reply_simple(call->reply, "    List these subcommands.");
}

void command_refuse_arguments(struct command_call *call) {
    const char *name = call->command->name;
    const char *bar = strchr(name, '|');
    char container[32] = "";
    CHECK(bar != NULL && (size_t)(bar - name) < sizeof(container));
    for (size_t i = 0; name + i < bar; i++)
        container[i] = (char)(name[i] - 32);
    struct bytes typed = bytes_slice(call->args[1], 0, 128);
    reply_error_format(call->reply,
                       "ERR unknown subcommand or wrong number of arguments for '%.*s'. "
                       "Try %s HELP.",
                       (int)typed.size, typed.data, container);
}

bool command_at_least(struct command_call *call, uint32_t at, int64_t min, const char *text,
                      int64_t *value) {
    int64_t parsed;
    if (!number_parse_i64(call->args[at], &parsed) || parsed < min) {
        reply_error(call->reply, text);
        return false;
    }
    *value = parsed;
    return true;
}
