/* command_rights.c: see command_rights.h. */
#include "storages/core/acl/command_rights.h"

#include "base/buffer.h"
#include "base/memory.h"
#include "storages/core/command/levels.h"

/* --- what texts of rows say --------------------------------------------------------------------
 */

uint32_t rights_category(struct bytes name) {
    const char *names[COMMAND_CATEGORIES_MAX];
    uint32_t count = command_category_names(names);
    for (uint32_t i = 0; i < count; i++)
        if (bytes_equal_ignoring_case(name, bytes_of_text(names[i]))) return UINT32_C(1) << i;
    return 0;
}

uint32_t rights_find_category(const struct rights *rights, struct bytes name) {
    uint32_t category = rights_category(name);
    if (category == 0) return foreign_category(name, rights->level);
    /* Before its commands exist, a module's category is known like a foreign one, and is empty. */
    bool is_of_module = command_category_module((uint32_t)__builtin_ctz(category)) != 0;
    return is_of_module && rights->level < LEVEL_OF_REDIS_8 ? 0 : category;
}

static bool take_word(struct bytes *text, char separator, struct bytes *word) {
    while (text->size > 0 && *text->data == ' ')
        *text = bytes_slice(*text, 1, SIZE_MAX);
    if (text->size == 0) return false;
    const char *end = memchr(text->data, separator, text->size);
    size_t size = end == NULL ? text->size : (size_t)(end - text->data);
    *word = bytes_slice(*text, 0, size);
    *text = bytes_slice(*text, end == NULL ? size : size + 1, SIZE_MAX);
    return true;
}

static uint32_t read_categories(const struct rights *rights, struct bytes text) {
    uint32_t categories = 0;
    for (struct bytes word; take_word(&text, ' ', &word);)
        categories |= rights_find_category(rights, word);
    return categories;
}

uint8_t rights_access(struct bytes flags) {
    uint8_t access = 0;
    for (struct bytes word; take_word(&flags, ' ', &word);) {
        if (bytes_equal(word, BYTES("ACCESS"))) access |= KEY_READ;
        if (bytes_equal(word, BYTES("INSERT")) || bytes_equal(word, BYTES("DELETE")) ||
            bytes_equal(word, BYTES("UPDATE")))
            access |= KEY_WRITE;
    }
    return access;
}

static void note_keys(struct command_rights *rights, const struct command *command) {
    if (command->key_flags == NULL || strcmp(command->key_flags, "NOT_KEY") == 0) return;
    struct bytes text = bytes_of_text(command->key_flags), spec;
    rights->has_keys = true;
    rights->key_varies = strstr(command->key_flags, "VARIABLE_FLAGS") != NULL;
    for (uint32_t number = 0; take_word(&text, ';', &spec); number++) {
        bool is_searched = command->keys.behind != NULL && number > 0;
        uint8_t access = rights_access(spec);
        if (is_searched)
            rights->searched_keys = access; /* SORT: the last is STORE's */
        else
            rights->other_keys = access;
        if (number == 0) rights->first_key = access;
    }
}

static enum command_channels channels_of(const char *name) {
    static const struct {
        const char *name;
        enum command_channels channels;
    } rows[] = {
        {"publish", CHANNELS_FIRST},
        {"spublish", CHANNELS_FIRST},
        {"subscribe", CHANNELS_EACH},
        {"ssubscribe", CHANNELS_EACH},
        {"psubscribe", CHANNELS_PATTERNS},
        {"pubsub|setmeta", CHANNELS_SECOND},
        {"pubsub|subscribers", CHANNELS_SECOND},
    };
    for (size_t i = 0; i < COUNT_OF(rows); i++)
        if (strcmp(rows[i].name, name) == 0) return rows[i].channels;
    return CHANNELS_NONE;
}

/* Requires the row's keys and categories. */
static enum command_databases databases_of(const struct command_rights *row,
                                           const struct command *command) {
    static const struct {
        const char *name;
        enum command_databases databases;
    } special[] = {
        {"select", DATABASES_NAMED}, {"swapdb", DATABASES_NAMED}, {"move", DATABASES_OF_MOVE},
        {"copy", DATABASES_OF_COPY}, {"flushall", DATABASES_ALL}, {"exec", DATABASES_OF_EXEC},
    };
    for (size_t i = 0; i < COUNT_OF(special); i++)
        if (strcmp(special[i].name, command->name) == 0) return special[i].databases;
    if (command->module == MODULE_SEARCH && !row->has_keys)
        return command->flags & COMMAND_ADMIN ? DATABASES_NONE : DATABASES_ZERO;
    if (row->has_keys) return DATABASES_SELECTED;
    uint32_t on_data = rights_category(BYTES("keyspace")) | rights_category(BYTES("read")) |
                       rights_category(BYTES("write"));
    return (row->categories & on_data) != 0 ? DATABASES_SELECTED : DATABASES_NONE;
}

/* --- the array ----------------------------------------------------------------------------------
 */

static void note_row(struct rights *rights, const struct command *command) {
    const char *categories[COMMAND_CATEGORIES_MAX], *names[COMMAND_CATEGORIES_MAX];
    struct command_rights *row = &rights->of[command->id];
    row->name = command->name;
    row->level = command->level;
    /* Both lists point to the same names, in the same order. */
    uint32_t count = command_categories(command, categories), all = command_category_names(names);
    for (uint32_t i = 0, found = 0; i < all && found < count; i++) {
        if (names[i] != categories[found]) continue;
        row->categories |= UINT32_C(1) << i;
        found++;
    }
    row->is_open = (command->flags & COMMAND_NO_AUTH) != 0;
    row->channels = (uint8_t)channels_of(command->name);
    note_keys(row, command);
    row->databases = (uint8_t)databases_of(row, command);
    row->comparison_reads = row->key_varies && rights->level >= LEVEL_OF_REDIS_8;
    row->takes_fifeq = strcmp(command->name, "hsetex") == 0; /* HGETDEL always reads. */
}

static void note_containers(struct rights *rights) {
    for (uint32_t i = 1; i < RIGHTS_NUMBERS; i++) {
        const char *name = rights->of[i].name;
        const char *bar = name == NULL ? NULL : strchr(name, '|');
        if (bar == NULL) continue;
        uint16_t container = rights_find(rights, bytes_of(name, (size_t)(bar - name)));
        if (container == 0) continue; /* of a family that is not in this program */
        rights->of[i].container = container;
        rights->of[container].has_parts = true;
        /* CLUSTER: it answers the same to all of them. */
        const struct command *row = command_by_id(rights->registry, container);
        if (row != NULL && !command_is_container(rights->registry, row))
            rights->of[container].splits = true;
    }
}

/* What is said of a container's category is said of its subcommands. */
static void note_categories(struct rights *rights) {
    for (uint32_t i = 1; i < RIGHTS_NUMBERS; i++) {
        const struct command_rights *row = &rights->of[i];
        if (row->name == NULL) continue;
        command_set_add(&rights->all, i);
        uint32_t categories = row->categories;
        if (row->container != 0) categories |= rights->of[row->container].categories;
        for (; categories != 0; categories &= categories - 1)
            command_set_add(&rights->of_category[__builtin_ctz(categories)], i);
    }
}

/* What clients call, and what their node puts into the log in its place. */
static void note_substitutes(struct rights *rights) {
    static const struct {
        const char *name, *called;
    } rows[] = {{"raft|set", "config|set"},      {"raft|user", "acl|setuser"},
                {"raft|password", "config|set"}, {"raft|replicaof", "replicaof"},
                {"raft|slaveof", "slaveof"},     {"raft|users", "acl|load"},
                {"raft|edit", "acl|load"},       {"raft|populate", "debug"}};
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        uint16_t number = rights_find(rights, bytes_of_text(rows[i].name));
        if (number != 0)
            rights->of[number].counts_as = rights_find(rights, bytes_of_text(rows[i].called));
    }
}

/* Node-local commands that need the permission for an older command, so an upgrade gives no user
 * anything. They also run below their level, where no rule can name them. */
static void note_local_commands(struct rights *rights) {
    static const struct {
        const char *name, *older;
    } rows[] = {{"config|check", "config|rewrite"},
                {"config|export", "config|get"},
                {"config|store", "config|rewrite"},
                {"raft|health", "raft|status"}};
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        const struct command *command = command_find(rights->registry, bytes_of_text(rows[i].name));
        if (command != NULL)
            rights->of[command->id].counts_as = rights_find(rights, bytes_of_text(rows[i].older));
    }
}

/* The rules for a search command also decide about the forms in which Redis replicates it, with and
 * without a leading underscore. */
static void note_replicated_forms(struct rights *rights) {
    static const struct {
        const char *name, *original;
    } rows[] = {{"_ft._createifnx", "ft.create"},      {"_ft._alterifnx", "ft.alter"},
                {"_ft._dropindexifx", "ft.dropindex"}, {"_ft._dropifx", "ft.drop"},
                {"_ft._aliasaddifnx", "ft.aliasadd"},  {"_ft._aliasdelifx", "ft.aliasdel"},
                {"_ft.aliasupdate", "ft.aliasupdate"}, {"_ft.synupdate", "ft.synupdate"}};
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        uint16_t original = rights_find(rights, bytes_of_text(rows[i].original));
        for (size_t skipped = 0; skipped <= 1; skipped++) {
            uint16_t number = rights_find(rights, bytes_of_text(rows[i].name + skipped));
            if (number != 0 && number != original) rights->of[number].counts_as = original;
        }
    }
}

/* Commands that reach keys which their rows do not declare. RAFT FEED checks its keys itself. */
static void note_indirect_access(struct rights *rights) {
    static const struct {
        const char *name;
        enum command_databases databases;
        bool writes_any_key;
    } rows[] = {
        {"raft|feed", DATABASES_SELECTED, false},
        {"raft|evict", DATABASES_ALL, true},
        {"raft|restore", DATABASES_ALL, true},
        {"cluster|countkeysinslot", DATABASES_ZERO, false},
        {"cluster|getkeysinslot", DATABASES_ZERO, false},
        {"cluster|migrateslots", DATABASES_ZERO, false},
        {"cluster|cancelslotmigrations", DATABASES_ZERO, false},
        {"cluster|rebalance", DATABASES_ZERO, false},
        {"cluster|drain", DATABASES_ZERO, false},
        {"cluster|backup", DATABASES_ZERO, false},
        {"cluster|claimslots", DATABASES_ZERO, false},
    };
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        uint16_t number = rights_find(rights, bytes_of_text(rows[i].name));
        if (number == 0) continue;
        rights->of[number].databases = (uint8_t)rows[i].databases;
        rights->of[number].writes_any_key = rows[i].writes_any_key;
    }
}

/* Commands of Redis, such as REPLICAOF and CONFIG SET maxmemory, need only their own rule. */
static void note_implied_rights(struct rights *rights) {
#define DELETERS "del", "unlink", "expire"
    static const struct implied_rights rows[] = {
        {"raft|add", .equivalents = {"replicaof"}},
        {"raft|promote", .equivalents = {"replicaof"}},
        {"raft|remove", .equivalents = {"replicaof", "shutdown"}},
        {"raft|leave", .equivalents = {"replicaof", "shutdown"}},
        {"raft|transfer", .equivalents = {"failover"}},
        {"raft|crash", .equivalents = {"debug"}},
        {"raft|restore", .required = {"replicaof", "flushall"}},
        {"ft.create", .writers = {DELETERS, "ft.dropindex"}},
        {"raft|feed", .writers = {"xadd"}, .option = "create", .option_at = 2},
        {"cluster|claimslots", .writers = {DELETERS}, .option = "discard", .writes_any_key = true},
        {"cluster|drain", .writers = {DELETERS}, .option = "evict", .writes_any_key = true},
        {"cluster|rebalance", .writers = {DELETERS}, .option = "evict", .writes_any_key = true},
        {"cluster|migrateslots", .writers = {DELETERS}, .option = "evict", .writes_any_key = true},
    };
#undef DELETERS
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        uint16_t number = rights_find(rights, bytes_of_text(rows[i].name));
        if (number == 0) continue;
        rights->of[number].implied = &rows[i];
        if (rows[i].equivalents[0] != NULL) command_set_add(&rights->with_equivalents, number);
    }
}

struct rights *rights_create_at(const struct command_registry *registry, uint32_t level,
                                void (*restore_row)(struct command *row, uint32_t level)) {
    struct rights *rights = memory_allocate_zeroed(sizeof(*rights));
    rights->registry = registry;
    rights->level = level;
    for (uint32_t i = 0; i < command_registry_count(registry); i++) {
        struct command row = *command_registry_at(registry, i);
        if (restore_row != NULL) restore_row(&row, level);
        /* A rule must not name a command that an older member does not know. */
        if (row.level <= level) note_row(rights, &row);
    }
    for (uint32_t i = 0; i < foreign_command_count(level); i++) {
        const struct foreign_command *foreign = foreign_command_at(i);
        if (rights_find(rights, bytes_of_text(foreign->name)) != 0) continue;
        rights->of[COMMAND_IDS + i] = (struct command_rights){
            .name = foreign->name,
            .categories = read_categories(rights, bytes_of_text(foreign->categories)),
        };
    }
    note_containers(rights);
    note_categories(rights);
    note_substitutes(rights);
    note_local_commands(rights);
    if (level >= LEVEL_OF_SEARCH) note_replicated_forms(rights);
    if (level >= LEVEL_OF_INDIRECT_ACCESS) note_indirect_access(rights);
    if (level >= LEVEL_OF_IMPLIED_RIGHTS) note_implied_rights(rights);
    return rights;
}

struct rights *rights_create(const struct command_registry *registry) {
    return rights_create_at(registry, LEVEL_NEWEST, NULL);
}

void rights_destroy(struct rights *rights) {
    memory_release(rights);
}

uint16_t rights_find(const struct rights *rights, struct bytes name) {
    const struct command *command = command_find(rights->registry, name);
    if (command != NULL && rights->of[command->id].name != NULL) return command->id;
    for (uint32_t i = COMMAND_IDS; i < RIGHTS_NUMBERS; i++) {
        const char *foreign = rights->of[i].name;
        if (foreign != NULL && bytes_equal_ignoring_case(name, bytes_of_text(foreign)))
            return (uint16_t)i;
    }
    return 0;
}

uint16_t rights_number(const struct rights *rights, const struct command *command,
                       const struct bytes *args, uint32_t count) {
    const struct command_rights *row = &rights->of[command->id];
    if (UNLIKELY(row->counts_as != 0)) return row->counts_as;
    /* Below its level, rules know a command by its number among the foreign ones. */
    if (UNLIKELY(row->name == NULL)) {
        uint16_t foreign = rights_find(rights, bytes_of_text(command->name));
        if (foreign != 0) return foreign;
    }
    if (LIKELY(!row->splits) || count < 2) return command->id;
    struct buffer name = {0};
    buffer_append_format(&name, "%s|", command->name);
    buffer_append_bytes(&name, args[1]);
    uint16_t number = rights_find(rights, buffer_bytes(&name));
    buffer_clear(&name);
    return number == 0 ? command->id : number;
}
