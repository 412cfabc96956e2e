/* config.c: see config.h. One value per row: numbers for everything that is one, a canonical text
 * for the rest. What a directive takes is checked here only, so a file, an argument and CONFIG SET
 * can never disagree about it. */
#include "src/server/config/config.h"

#include <pthread.h>
#include <stdio.h>
#include <syslog.h>

#include "base/config/config_text.h"
#include "base/config/time_text.h"
#include "base/hash.h"
#include "base/memory.h"
#include "base/number.h"
#include "base/shortest_double.h"
#include "src/server/config/slot_text.h"
#include "src/server/os/log.h"
#include "storages/core/command/module_table.h"
#include "storages/core/structures/event_classes.h"
#include "storages/core/structures/setting_rows.h"

/* --- choices --------------------------------------------------------------------------------- */

#define CONFIG_CHOICES(list) static const struct config_choice config_choices_##list[]

CONFIG_CHOICES(supervised) = {{"upstart", 0}, {"systemd", 1}, {"auto", 2}, {"no", 3}, {NULL, 0}};
CONFIG_CHOICES(log_level) = {{"debug", LOG_LEVEL_DEBUG},     {"verbose", LOG_LEVEL_VERBOSE},
                             {"notice", LOG_LEVEL_NOTICE},   {"warning", LOG_LEVEL_WARNING},
                             {"nothing", LOG_LEVEL_NOTHING}, {NULL, 0}};
CONFIG_CHOICES(syslog_facility) = {{"user", LOG_USER},     {"local0", LOG_LOCAL0},
                                   {"local1", LOG_LOCAL1}, {"local2", LOG_LOCAL2},
                                   {"local3", LOG_LOCAL3}, {"local4", LOG_LOCAL4},
                                   {"local5", LOG_LOCAL5}, {"local6", LOG_LOCAL6},
                                   {"local7", LOG_LOCAL7}, {NULL, 0}};
CONFIG_CHOICES(oom_score) = {{"no", 0}, {"yes", 1}, {"relative", 1}, {"absolute", 2}, {NULL, 0}};
CONFIG_CHOICES(acl_pubsub) = {{"allchannels", 0}, {"resetchannels", 1}, {NULL, 0}};
CONFIG_CHOICES(protection) = {{"no", 0}, {"yes", 1}, {"local", 2}, {NULL, 0}};
CONFIG_CHOICES(compatibility) = {
    {"7.0", COMPATIBILITY_REDIS_7_0}, {"8", COMPATIBILITY_REDIS_8}, {NULL, 0}};
CONFIG_CHOICES(duplicates) = {{"block", DUPLICATES_BLOCK},
                              {"last", DUPLICATES_LAST},
                              {"first", DUPLICATES_FIRST},
                              {"min", DUPLICATES_MIN},
                              {"max", DUPLICATES_MAX},
                              {"sum", DUPLICATES_SUM},
                              {NULL, 0}};
CONFIG_CHOICES(series_encoding) = {{"compressed", 0}, {"uncompressed", 1}, {NULL, 0}};
CONFIG_CHOICES(strictness) = {{"auto", STRICT_SCRIPTS_AUTO},
                              {"yes", STRICT_SCRIPTS_YES},
                              {"no", STRICT_SCRIPTS_NO},
                              {NULL, 0}};
CONFIG_CHOICES(version) = {{"auto", REDIS_VERSION_AUTO},
                           {"7.0.15", REDIS_VERSION_7_0},
                           {"8.6.0", REDIS_VERSION_8_6},
                           {NULL, 0}};
CONFIG_CHOICES(eviction) = {{"volatile-lru", EVICT_VOLATILE_LRU},
                            {"volatile-lfu", EVICT_VOLATILE_LFU},
                            {"volatile-random", EVICT_VOLATILE_RANDOM},
                            {"volatile-ttl", EVICT_VOLATILE_TTL},
                            {"volatile-lrm", EVICT_VOLATILE_LRM},
                            {"allkeys-lru", EVICT_ALL_LRU},
                            {"allkeys-lfu", EVICT_ALL_LFU},
                            {"allkeys-random", EVICT_ALL_RANDOM},
                            {"allkeys-lrm", EVICT_ALL_LRM},
                            {"noeviction", EVICT_NOTHING},
                            {NULL, 0}};
CONFIG_CHOICES(propagation) = {{"ignore", 0}, {"panic", 1}, {"panic-on-replicas", 2}, {NULL, 0}};
CONFIG_CHOICES(append_sync) = {{"everysec", CONFIG_SYNC_EACH_SECOND},
                               {"always", CONFIG_SYNC_ALWAYS},
                               {"no", CONFIG_SYNC_NEVER},
                               {NULL, 0}};
CONFIG_CHOICES(sanitize) = {{"no", 0}, {"yes", 1}, {"clients", 2}, {NULL, 0}};
CONFIG_CHOICES(diskless_load) = {{"disabled", 0}, {"on-empty-db", 1},       {"swapdb", 2},
                                 {"flushdb", 3},  {"flush-before-load", 4}, {NULL, 0}};
CONFIG_CHOICES(endpoint) = {{"ip", 0}, {"hostname", 1}, {"unknown-endpoint", 2}, {NULL, 0}};
CONFIG_CHOICES(rebalance) = {
    {"manual", REBALANCE_MANUAL}, {"on-join", REBALANCE_ON_JOIN}, {NULL, 0}};
CONFIG_CHOICES(port_mode) = {
    {"cluster", CONFIG_PORT_MODE_CLUSTER}, {"standalone", CONFIG_PORT_MODE_STANDALONE}, {NULL, 0}};
CONFIG_CHOICES(pipeline_order) = {
    {"connection", CONFIG_ORDER_CONNECTION}, {"slot", CONFIG_ORDER_SLOT}, {NULL, 0}};
CONFIG_CHOICES(tls_clients) = {{"no", 0}, {"yes", 1}, {"optional", 2}, {NULL, 0}};
CONFIG_CHOICES(tls_links) = {
    {"no", CONFIG_TLS_NO}, {"yes", CONFIG_TLS_YES}, {"auto", CONFIG_TLS_AUTO}, {NULL, 0}};
CONFIG_CHOICES(certified_user) = {{"off", 0}, {"CN", 1}, {NULL, 0}};
CONFIG_CHOICES(log_format) = {{"legacy", 0}, {"logfmt", 1}, {"json", 2}, {NULL, 0}};
CONFIG_CHOICES(timestamp_format) = {{"legacy", 0}, {"iso8601", 1}, {"milliseconds", 2}, {NULL, 0}};
CONFIG_CHOICES(version_check) = {{"strict", 0}, {"relaxed", 1}, {NULL, 0}};
CONFIG_CHOICES(cluster_save) = {{"sync", 0}, {"best-effort", 1}, {NULL, 0}};
CONFIG_CHOICES(role) = {{"data", CONFIG_ROLE_DATA}, {"witness", CONFIG_ROLE_WITNESS}, {NULL, 0}};
CONFIG_CHOICES(read_mode) = {{"lease", CONFIG_READ_LEASE},
                             {"index", CONFIG_READ_INDEX},
                             {"local", CONFIG_READ_LOCAL},
                             {NULL, 0}};

/* --- lists: each checks its arguments and writes the canonical text -------------------------- */

static void append_word(struct buffer *text, struct bytes word) {
    if (text->size > 0) buffer_append_byte(text, ' ');
    buffer_append_bytes(text, word);
}

static void append_words(struct buffer *text, const struct bytes *words, uint32_t count) {
    for (uint32_t i = 0; i < count; i++)
        append_word(text, words[i]);
}

static bool is_nothing(const struct bytes *arguments, uint32_t count) {
    return count == 0 || (count == 1 && arguments[0].size == 0);
}

static const char *config_list_bind(const struct bytes *arguments, uint32_t count,
                                    struct bytes before, struct buffer *text) {
    (void)before;
    enum { ADDRESSES_MAX = 16 };
    if (count > ADDRESSES_MAX) return "Too many bind addresses specified.";
    if (!is_nothing(arguments, count)) append_words(text, arguments, count);
    return NULL;
}

static const char *config_list_master_names(const struct bytes *arguments, uint32_t count,
                                            struct bytes before, struct buffer *text) {
    (void)before;
    enum { NAMES_MAX = 16, NAME_MAX_BYTES = 128 };
    if (count == 0 || count > NAMES_MAX) return "give 1 to 16 names";
    for (uint32_t i = 0; i < count; i++) {
        bool is_valid = arguments[i].size > 0 && arguments[i].size <= NAME_MAX_BYTES;
        for (size_t at = 0; is_valid && at < arguments[i].size; at++) {
            char c = arguments[i].data[at];
            is_valid = c > ' ' && c <= '~' && strchr(",\"'\\", c) == NULL;
        }
        if (!is_valid)
            return "a name must have 1 to 128 ASCII characters, and no space, comma, quote or "
                   "backslash";
    }
    append_words(text, arguments, count);
    return NULL;
}

static const char *config_list_save(const struct bytes *arguments, uint32_t count,
                                    struct bytes before, struct buffer *text) {
    if (is_nothing(arguments, count)) return NULL;
    if (count % 2 != 0) return "Invalid save parameters";
    buffer_append_bytes(text, before);
    for (uint32_t i = 0; i < count; i++) {
        int64_t number;
        int64_t least = i % 2 == 0 ? 1 : 0;
        if (!number_parse_i64(arguments[i], &number) || number < least || number > INT32_MAX)
            return "Invalid save parameters";
        append_word(text, arguments[i]);
    }
    return NULL;
}

static const char *config_list_duration(const struct bytes *arguments, uint32_t count,
                                        struct bytes before, struct buffer *text) {
    (void)before;
    int64_t duration_ms;
    if (count != 1 || !time_text_parse_duration(arguments[0], &duration_ms))
        return "argument must be a duration of at most 3650d, such as 90s, 30m, 24h or 7d";
    append_word(text, arguments[0]);
    return NULL;
}

static const char *config_list_oom_score(const struct bytes *arguments, uint32_t count,
                                         struct bytes before, struct buffer *text) {
    (void)before;
    if (count != 3) return "wrong number of arguments";
    for (uint32_t i = 0; i < count; i++) {
        int64_t number;
        if (!number_parse_i64(arguments[i], &number) || number < -2000 || number > 2000)
            return "Invalid oom-score-adj-values, elements must be between -2000 and 2000.";
        append_word(text, arguments[i]);
    }
    return NULL;
}

static const char *config_list_percentiles(const struct bytes *arguments, uint32_t count,
                                           struct bytes before, struct buffer *text) {
    (void)before;
    if (is_nothing(arguments, count)) return NULL;
    for (uint32_t i = 0; i < count; i++) {
        double number;
        if (!number_parse_double(arguments[i], &number))
            return "Invalid latency-tracking-info-percentiles parameters";
        if (number < 0 || number > 100)
            return "latency-tracking-info-percentiles parameters should sit between [0.0,100.0]";
        char printed[32]; /* "50.0" is 50: INFO calls it p50 */
        int size = snprintf(printed, sizeof(printed), "%f", number);
        while (printed[size - 1] == '0')
            size--;
        append_word(text, bytes_of(printed, (size_t)size - (printed[size - 1] == '.')));
    }
    return NULL;
}

/* Shown in the order of this table, in whichever order they were given. */
static const char *config_list_shutdown(const struct bytes *arguments, uint32_t count,
                                        struct bytes before, struct buffer *text) {
    (void)before;
    static const char *const words[] = {"default", "save", "nosave",  "now",
                                        "force",   "safe", "failover"};
    uint32_t known = 0;
    for (size_t w = 0; w < COUNT_OF(words); w++) {
        bool given = false;
        for (uint32_t i = 0; i < count; i++) {
            if (!bytes_equal_ignoring_case(arguments[i], bytes_of_text(words[w]))) continue;
            given = true;
            known++;
        }
        if (given) append_word(text, bytes_of_text(words[w]));
    }
    if (known == count) return NULL;
    return "argument(s) must be one of the following: default, save, nosave, now, force";
}

static const char *config_list_slot_statistics(const struct bytes *arguments, uint32_t count,
                                               struct bytes before, struct buffer *text) {
    (void)before;
    static const char *const words[] = {"no", "yes", "cpu", "net", "mem"};
    for (uint32_t i = 0; i < count; i++) {
        size_t w = 0;
        while (w < COUNT_OF(words) &&
               !bytes_equal_ignoring_case(arguments[i], bytes_of_text(words[w])))
            w++;
        if (w == COUNT_OF(words))
            return "argument(s) must be one of the following: no, yes, cpu, net, mem";
        append_word(text, bytes_of_text(words[w]));
    }
    return NULL;
}

/* In quotes only where it must be: "#…" is no comment behind the first word. */
static void append_user_word(struct buffer *text, struct bytes word) {
    bool is_plain = word.size > 0;
    for (size_t i = 0; is_plain && i < word.size; i++)
        is_plain = word.data[i] > ' ' && word.data[i] != '"' && word.data[i] != '\'';
    if (is_plain)
        buffer_append_bytes(text, word);
    else
        config_quote(text, word);
}

/* One user's line, its words as a file has them. What they mean: user_lines.c. */
static const char *config_list_user(const struct bytes *arguments, uint32_t count,
                                    struct bytes before, struct buffer *text) {
    (void)before;
    if (is_nothing(arguments, count)) return NULL;
    for (uint32_t i = 0; i < count; i++) {
        if (i > 0) buffer_append_byte(text, ' ');
        append_user_word(text, arguments[i]);
    }
    return NULL;
}

/* Takes a line off the text of the `user` row, with the line feed before it, and returns its first
 * word. A name that contains a space is refused later. */
static struct bytes take_user_name(struct bytes *rest) {
    struct bytes line = bytes_slice(*rest, rest->data[0] == '\n', SIZE_MAX);
    const char *end = memchr(line.data, '\n', line.size);
    if (end != NULL) line.size = (size_t)(end - line.data);
    *rest = bytes_slice(*rest, (size_t)(line.data - rest->data) + line.size, SIZE_MAX);
    const char *space = memchr(line.data, ' ', line.size);
    return space == NULL ? line : bytes_slice(line, 0, (size_t)(space - line.data));
}

static const char *config_list_replicaof(const struct bytes *arguments, uint32_t count,
                                         struct bytes before, struct buffer *text) {
    (void)before;
    if (count == 2 && bytes_equal_ignoring_case(arguments[0], BYTES("no")) &&
        bytes_equal_ignoring_case(arguments[1], BYTES("one")))
        return NULL;
    if (is_nothing(arguments, count)) return NULL;
    uint64_t port;
    if (count != 2 || !number_parse_u64(arguments[1], &port) || port > UINT16_MAX ||
        arguments[0].size == 0 || bytes_have_space(arguments[0]))
        return "give the source's host and port";
    append_words(text, arguments, count);
    return NULL;
}

/* host:port,host:port,… in one argument or several; kept with commas. */
static const char *config_list_cluster(const struct bytes *arguments, uint32_t count,
                                       struct bytes before, struct buffer *text) {
    (void)before;
    for (uint32_t i = 0; i < count; i++) {
        if (arguments[i].size == 0) continue;
        if (text->size > 0 && text->data[text->size - 1] != ',') buffer_append_byte(text, ',');
        buffer_append_bytes(text, arguments[i]);
    }
    struct config_address address;
    struct bytes rest = buffer_bytes(text);
    while (rest.size > 0)
        if (!config_next_address(&rest, &address))
            return "give the same list on every node, as in --cluster "
                   "10.0.0.1:6379,10.0.0.2:6379,10.0.0.3:6379";
    return NULL;
}

static const char *config_list_meet(const struct bytes *arguments, uint32_t count,
                                    struct bytes before, struct buffer *text) {
    if (config_list_cluster(arguments, count, before, text) == NULL) return NULL;
    return "give one or more addresses, as in 10.0.0.1:6379 10.0.1.1:6379";
}

static const char *config_list_slots(const struct bytes *arguments, uint32_t count,
                                     struct bytes before, struct buffer *text) {
    (void)before;
    if (!is_nothing(arguments, count)) append_words(text, arguments, count);
    struct slot_range range;
    for (struct bytes rest = buffer_bytes(text); rest.size > 0;)
        if (!config_next_slots(&rest, &range))
            return "give slots from 0 to 16383 or ranges of them, as in 0-5460 7000";
    return NULL;
}

static const char *const output_class_names[] = {"normal", "slave", "pubsub"};

static bool find_output_class(struct bytes name, enum config_client_class *client_class) {
    for (size_t i = 0; i < COUNT_OF(output_class_names); i++) {
        if (bytes_equal_ignoring_case(name, bytes_of_text(output_class_names[i]))) {
            *client_class = (enum config_client_class)i;
            return true;
        }
    }
    *client_class = CONFIG_CLASS_REPLICA;
    return bytes_equal_ignoring_case(name, BYTES("replica"));
}

/* Reads the canonical text back: "normal 0 0 0 slave … pubsub …". */
static void read_output_limits(struct bytes text, struct config_output_limit limits[3]) {
    memset(limits, 0, 3 * sizeof(limits[0]));
    struct config_words words = {0};
    CHECK(config_split(text, &words));
    for (uint32_t i = 0; i + 3 < words.count; i += 4) {
        enum config_client_class client_class;
        CHECK(find_output_class(words.at[i], &client_class));
        struct config_output_limit *limit = &limits[client_class];
        CHECK(number_parse_u64(words.at[i + 1], &limit->hard_bytes));
        CHECK(number_parse_u64(words.at[i + 2], &limit->soft_bytes));
        CHECK(number_parse_u64(words.at[i + 3], &limit->soft_seconds));
    }
    config_words_clear(&words);
}

static const char *config_list_output_limit(const struct bytes *arguments, uint32_t count,
                                            struct bytes before, struct buffer *text) {
    struct config_output_limit limits[3];
    read_output_limits(before, limits);
    if (count % 4 != 0) return "Wrong number of arguments in buffer limit configuration.";
    for (uint32_t i = 0; i < count; i += 4) {
        enum config_client_class client_class;
        int64_t hard, soft, seconds;
        if (!find_output_class(arguments[i], &client_class))
            return "Invalid client class specified in buffer limit configuration.";
        if (!config_parse_memory(arguments[i + 1], &hard) ||
            !config_parse_memory(arguments[i + 2], &soft) ||
            !number_parse_i64(arguments[i + 3], &seconds) || seconds < 0)
            return "Error in hard, soft or soft_seconds setting in buffer limit configuration.";
        limits[client_class] =
            (struct config_output_limit){(uint64_t)hard, (uint64_t)soft, (uint64_t)seconds};
    }
    for (size_t i = 0; i < COUNT_OF(limits); i++)
        buffer_append_format(text, "%s%s %llu %llu %llu", i > 0 ? " " : "", output_class_names[i],
                             (unsigned long long)limits[i].hard_bytes,
                             (unsigned long long)limits[i].soft_bytes,
                             (unsigned long long)limits[i].soft_seconds);
    return NULL;
}

/* --- the table ---------------------------------------------------------------------------------
 */

#define CONFIG_ROW_ENTRY(symbol, spelling, other, preset, row_flags, reason, ...)                  \
    [CONFIG_##symbol##_ROW] = {.name = spelling,                                                   \
                               .alias = other,                                                     \
                               .standard = preset,                                                 \
                               .flags = row_flags,                                                 \
                               .note = reason,                                                     \
                               __VA_ARGS__},

/* The row of a cluster setting is filled from two lists: config_rows.h and setting_rows.h. The
 * negative values of maxmemory exist only in the log. */
#define SETTING_FLAGS(flags) ((CONFIG_PER_NODE & (flags)) != 0 ? (flags) : CONFIG_CLUSTER | (flags))
#define CONFIG_SETTING_SYNTAX(symbol, other, preset, row_flags, ...)                               \
    [CONFIG_##symbol##_ROW] = {                                                                    \
        .alias = other, .standard = preset, .flags = SETTING_FLAGS(row_flags), __VA_ARGS__},
#define CONFIG_SETTING_VALUES(symbol, field, spelling, preset, low, high, level)                   \
    [CONFIG_##symbol##_ROW].name = spelling, [CONFIG_##symbol##_ROW].setting_default = preset,     \
    [CONFIG_##symbol##_ROW].minimum = CONFIG_##symbol##_ROW == CONFIG_MAXMEMORY_ROW ? 0 : (low),   \
    [CONFIG_##symbol##_ROW].maximum = high,

const struct config_row config_rows[CONFIG_ROW_COUNT] = {
    CONFIG_ROWS(CONFIG_ROW_ENTRY, CONFIG_SETTING_SYNTAX) SETTING_ROWS(CONFIG_SETTING_VALUES)};

#define CONFIG_SKIP(...)
#define CONFIG_COUNT(...) 1 +
_Static_assert(CONFIG_ROWS(CONFIG_SKIP, CONFIG_COUNT) 0 == SETTING_ROW_COUNT,
               "each SETTING() in config_rows.h needs a row in setting_rows.h");

/* --- life ---------------------------------------------------------------------------------------
 */

static void assign_standard(struct config *config, enum config_id id) {
    if (config_rows[id].standard == NULL) {
        config->values[id].number = config_rows[id].setting_default;
        return;
    }
    struct config_words words = {0};
    struct buffer error = {0};
    struct bytes standard = bytes_of_text(config_rows[id].standard);
    bool is_list = config_rows[id].kind == CONFIG_LIST && standard.size > 0;
    CHECK(!is_list || config_split(standard, &words));
    CHECK(config_assign(config, id, CONFIG_FROM_FILE, is_list ? words.at : &standard,
                        is_list ? words.count : 1, &error));
    config->values[id].given = false;
    config_words_clear(&words);
    buffer_clear(&error);
}

void config_init(struct config *config) {
    memset(config, 0, sizeof(*config));
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++) {
        config->values[id].text = memory_allocate_zeroed(1);
        assign_standard(config, id);
    }
}

void config_clear(struct config *config) {
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++)
        memory_release(config->values[id].text);
    buffer_clear(&config->renamings);
    renamed_commands_clear(&config->renamed_commands);
    buffer_clear(&config->overridden_password);
    buffer_clear(&config->module_warnings);
    buffer_clear(&config->included);
    offset_index_clear(&config->user_index);
    memset(config, 0, sizeof(*config));
}

static void set_text(struct config_value *value, struct bytes text) {
    char *copy = memory_allocate(text.size + 1);
    if (text.size > 0) memcpy(copy, text.data, text.size);
    copy[text.size] = '\0';
    memory_release(value->text);
    value->text = copy;
    value->size = text.size;
}

static struct bytes text_of(const struct config *config, enum config_id id) {
    return bytes_of(config->values[id].text, config->values[id].size);
}

static void replace_text(struct config *config, enum config_id id, struct bytes text) {
    set_text(&config->values[id], text);
    if (id != CONFIG_USER_ROW) return;
    offset_index_clear(&config->user_index);
    config->users_of_earlier_files = 0;
}

void config_copy_value(struct config *to, const struct config *from, enum config_id id) {
    to->values[id].number = from->values[id].number;
    to->values[id].given = from->values[id].given;
    to->values[id].is_from_client = from->values[id].is_from_client;
    to->values[id].implied = from->values[id].implied;
    to->values[id].cut = from->values[id].cut;
    to->values[id].percent = from->values[id].percent;
    /* Texts that do not change stay where they are: the log's file name is lent out. */
    if (!bytes_equal(text_of(to, id), text_of(from, id))) replace_text(to, id, text_of(from, id));
}

void config_copy(struct config *to, const struct config *from) {
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++)
        config_copy_value(to, from, id);
}

void config_set_users(struct config *config, struct bytes lines) {
    struct buffer text = {0};
    struct bytes line;
    while (config_next_line(&lines, &line)) {
        size_t at = 0, end = 0;
        for (uint32_t word = 0; at < line.size; word++, at = end + 1) {
            for (end = at; end < line.size && line.data[end] != ' ';)
                end++;
            if (word == 0) continue; /* "user" */
            if (text.size > 0) buffer_append_byte(&text, word == 1 ? '\n' : ' ');
            append_user_word(&text, bytes_slice(line, at, end - at));
        }
    }
    replace_text(config, CONFIG_USER_ROW, buffer_bytes(&text));
    buffer_clear(&text);
}

void config_change_file(struct config *config) {
    config->users_of_earlier_files = config->values[CONFIG_USER_ROW].size;
}

bool config_next_user(const struct config *config, struct offset_index *index, struct bytes *rest,
                      struct bytes *line) {
    struct bytes all = text_of(config, CONFIG_USER_ROW);
    while (rest->size > 0) {
        size_t at = all.size - rest->size;
        struct bytes name = take_user_name(rest);
        *line = config_trimmed(bytes_slice(all, at, all.size - rest->size - at));
        if (offset_index_find(index, all, take_user_name, name) == at) return true;
    }
    return false;
}

void config_set_password(struct config *config, struct bytes password) {
    set_text(&config->values[CONFIG_REQUIREPASS_ROW], password);
}

void config_set_source(struct config *config, struct bytes address) {
    set_text(&config->values[CONFIG_REPLICAOF_ROW], address);
}

enum config_id config_secret_file(const struct config *config, enum config_id id) {
    static const struct {
        enum config_id secret, file;
    } pairs[] = {
        {CONFIG_REQUIREPASS_ROW, CONFIG_REQUIREPASS_FILE_ROW},
        {CONFIG_MASTERAUTH_ROW, CONFIG_MASTERAUTH_FILE_ROW},
        {CONFIG_RAFT_SECRET_ROW, CONFIG_RAFT_SECRET_FILE_ROW},
        {CONFIG_SENTINEL_REQUIREPASS_ROW, CONFIG_SENTINEL_REQUIREPASS_FILE_ROW},
    };
    for (size_t i = 0; i < COUNT_OF(pairs); i++)
        if (pairs[i].secret == id && config->values[pairs[i].file].size > 0) return pairs[i].file;
    return CONFIG_ROW_COUNT;
}

void config_items_add_user(struct config_items *items, struct bytes name) {
    buffer_append_bytes(&items->users, name);
    buffer_append_byte(&items->users, '\n');
}

bool config_items_have_user(const struct config_items *items, struct bytes name) {
    struct bytes rest = buffer_bytes(&items->users);
    for (struct bytes line; config_next_line(&rest, &line);)
        if (bytes_equal(line, name)) return true;
    return items->has_row[CONFIG_USER_ROW];
}

bool config_items_have_users(const struct config_items *items) {
    return items->has_row[CONFIG_USER_ROW] || items->users.size > 0;
}

/* --- finding ------------------------------------------------------------------------------------
 */

/* An open-addressed index of the names and aliases. A slot holds a row's id + 1, or 0. */
enum { NAME_SLOTS = 4 * CONFIG_ROW_COUNT };
static uint16_t name_slots[NAME_SLOTS];

static bool row_has_name(const struct config_row *row, struct bytes name) {
    return bytes_equal_ignoring_case(name, bytes_of_text(row->name)) ||
           (row->alias != NULL && bytes_equal_ignoring_case(name, bytes_of_text(row->alias)));
}

/* The slot of this name, or the free one where it belongs. */
static uint16_t *slot_of_name(struct bytes name) {
    uint32_t at = 0;
    for (size_t i = 0; i < name.size; i++)
        at = 31 * at + (uint8_t)byte_lower(name.data[i]);
    for (at %= NAME_SLOTS;; at = (at + 1) % NAME_SLOTS)
        if (name_slots[at] == 0 || row_has_name(&config_rows[name_slots[at] - 1], name))
            return &name_slots[at];
}

static void index_names(void) {
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++) {
        const struct config_row *row = &config_rows[id];
        *slot_of_name(bytes_of_text(row->name)) = (uint16_t)(id + 1);
        if (row->alias != NULL) *slot_of_name(bytes_of_text(row->alias)) = (uint16_t)(id + 1);
    }
}

enum config_id config_find(struct bytes name) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, index_names);
    uint16_t slot = *slot_of_name(name);
    return slot == 0 ? CONFIG_ROW_COUNT : (enum config_id)(slot - 1);
}

/* Levenshtein's distance, of names only. */
static size_t distance(struct bytes a, struct bytes b) {
    enum { LONGEST = 48 };
    size_t row[LONGEST + 1];
    if (a.size > LONGEST || b.size > LONGEST) return LONGEST;
    for (size_t j = 0; j <= b.size; j++)
        row[j] = j;
    for (size_t i = 1; i <= a.size; i++) {
        size_t diagonal = row[0];
        row[0] = i;
        for (size_t j = 1; j <= b.size; j++) {
            size_t change = diagonal + (byte_lower(a.data[i - 1]) != byte_lower(b.data[j - 1]));
            diagonal = row[j];
            size_t either = (row[j] < row[j - 1] ? row[j] : row[j - 1]) + 1;
            row[j] = change < either ? change : either;
        }
    }
    return row[b.size];
}

const char *config_nearest(struct bytes name) {
    const char *nearest = NULL;
    size_t best = 1 + name.size / 3; /* further away is no misspelling */
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++) {
        size_t far = distance(name, bytes_of_text(config_rows[id].name));
        if ((config_rows[id].flags & (CONFIG_HIDDEN | CONFIG_FILE_ONLY)) != 0) continue;
        if (far > best || (far == best && nearest != NULL)) continue;
        best = far;
        nearest = config_rows[id].name;
    }
    return nearest;
}

/* --- values from text ------------------------------------------------------------------------ */

bool config_parse_memory(struct bytes text, int64_t *value) {
    static const struct {
        const char *name;
        int64_t factor;
    } units[] = {{"", 1},
                 {"b", 1},
                 {"k", 1000},
                 {"kb", 1024},
                 {"m", 1000 * 1000},
                 {"mb", 1024 * 1024},
                 {"g", 1000L * 1000 * 1000},
                 {"gb", 1024L * 1024 * 1024}};
    size_t digits = 0;
    int64_t number = 0;
    bool fits = true;
    for (; digits < text.size && text.data[digits] >= '0' && text.data[digits] <= '9'; digits++)
        fits = fits && !__builtin_mul_overflow(number, 10, &number) &&
               !__builtin_add_overflow(number, text.data[digits] - '0', &number);
    for (size_t i = 0; i < COUNT_OF(units); i++) {
        if (!bytes_equal_ignoring_case(bytes_slice(text, digits, text.size),
                                       bytes_of_text(units[i].name)))
            continue;
        fits = fits && !__builtin_mul_overflow(number, units[i].factor, &number);
        *value = fits ? number : INT64_MAX;
        return true;
    }
    return false;
}

static bool parse_percent(struct bytes text, int64_t *value) {
    if (text.size < 2 || text.data[text.size - 1] != '%') return false;
    return number_parse_i64(bytes_slice(text, 0, text.size - 1), value) && *value >= 0;
}

static bool parse_octal(struct bytes text, int64_t *value) {
    int64_t sum = 0;
    if (text.size > 6) return false;
    for (size_t i = 0; i < text.size; i++) {
        if (text.data[i] < '0' || text.data[i] > '7') return false;
        sum = sum * 8 + (text.data[i] - '0');
    }
    *value = sum;
    return true;
}

static bool refuse(struct buffer *error, const char *text) {
    buffer_append_bytes(error, bytes_of_text(text));
    return false;
}

static bool parse_choice(const struct config_row *row, struct bytes text, int64_t *value,
                         struct buffer *error) {
    for (const struct config_choice *choice = row->choices; choice->name != NULL; choice++) {
        if (!bytes_equal_ignoring_case(text, bytes_of_text(choice->name))) continue;
        *value = choice->value;
        return true;
    }
    buffer_append_format(error, "argument(s) must be one of the following: ");
    for (const struct config_choice *choice = row->choices; choice->name != NULL; choice++)
        buffer_append_format(error, "%s%s", choice == row->choices ? "" : ", ", choice->name);
    return false;
}

static bool parse_real(const struct config_row *row, struct bytes text, int64_t *bits) {
    double real;
    if (!number_parse_double(text, &real)) return false;
    memcpy(bits, &real, sizeof(*bits));
    return *bits >= row->minimum && *bits <= row->maximum;
}

static void append_fraction(struct buffer *out, int64_t bits) {
    double fraction;
    char text[NUMBER_DOUBLE_TEXT_MAX];
    memcpy(&fraction, &bits, sizeof(fraction));
    buffer_append(out, text, shortest_double_print(text, fraction));
}

static bool within_bounds(const struct config_row *row, int64_t value, struct buffer *error) {
    if (value >= row->minimum && value <= row->maximum) return true;
    if (row->kind == CONFIG_OCTAL)
        buffer_append_format(error, "argument must be between %o and %o inclusive",
                             (unsigned)row->minimum, (unsigned)row->maximum);
    else
        buffer_append_format(error, "argument must be between %lld and %lld inclusive",
                             (long long)row->minimum, (long long)row->maximum);
    return false;
}

static bool is_cut(const struct config_row *row, int64_t value) {
    return (row->flags & CONFIG_CUT) != 0 && value > row->maximum && value <= INT32_MAX;
}

static bool parse_number(const struct config_row *row, struct bytes text, int64_t *value,
                         struct buffer *error) {
    switch (row->kind) {
    case CONFIG_INTEGER:
        if (!number_parse_i64(text, value))
            return refuse(error, "argument couldn't be parsed into an integer");
        if (is_cut(row, *value)) *value = row->maximum;
        if (row == &config_rows[CONFIG_RAFT_PEER_PROTOCOL_ROW] && *value < row->minimum) {
            buffer_append_format(error, "versions below %lld are not supported: remove this line",
                                 (long long)row->minimum);
            return false;
        }
        return within_bounds(row, *value, error);
    case CONFIG_MEMORY_OR_PERCENT:
        if (parse_percent(text, value)) {
            if (*value > 100)
                return refuse(error, "percentage argument must be less or equal to 100");
            *value = -*value;
            return true;
        }
        if (!config_parse_memory(text, value))
            return refuse(error, "argument must be a memory or percent value");
        return true;
    case CONFIG_MEMORY:
        if (!config_parse_memory(text, value))
            return refuse(error, "argument must be a memory value");
        return within_bounds(row, *value, error);
    case CONFIG_FRACTION:
        return parse_real(row, text, value) ||
               refuse(error, "argument must be a number above 0 and below 1");
    case CONFIG_REAL:
        return parse_real(row, text, value) ||
               refuse(error, "argument must be a finite number from 0 on");
    case CONFIG_OCTAL:
        if (!parse_octal(text, value))
            return refuse(error, "argument couldn't be parsed as an octal number");
        return within_bounds(row, *value, error);
    case CONFIG_BOOLEAN:
        *value = bytes_equal_ignoring_case(text, BYTES("yes"));
        if (*value == 0 && !bytes_equal_ignoring_case(text, BYTES("no")))
            return refuse(error, "argument must be 'yes' or 'no'");
        return true;
    case CONFIG_CHOICE:
        return parse_choice(row, text, value, error);
    case CONFIG_EVENTS:
        if (!event_classes_parse(text, value))
            return refuse(error, "Invalid event class character. Use 'Ag$lshzxeKEtmdn'.");
        return true;
    case CONFIG_MODULES:
        return modules_parse(text, value, error);
    case CONFIG_TEXT:
    case CONFIG_LIST:
        break;
    }
    CHECK(!"a row has a number or a text");
    return false;
}

/* A list stands as its words with single spaces: none may hold what would end or open a word. */
static bool are_list_words(const struct bytes *arguments, uint32_t count) {
    if (is_nothing(arguments, count)) return true;
    for (uint32_t i = 0; i < count; i++) {
        if (arguments[i].size == 0) return false;
        for (size_t j = 0; j < arguments[i].size; j++)
            if (memchr("\"' \t\n\r\v\f", arguments[i].data[j], 9) != NULL) return false;
    }
    return true;
}

static bool parse_text(const struct config *config, enum config_id id, enum config_source source,
                       const struct bytes *arguments, uint32_t count, struct buffer *text,
                       struct buffer *error) {
    const struct config_row *row = &config_rows[id];
    const struct config_value *value = &config->values[id];
    if (row->list == NULL) {
        bool is_password = id == CONFIG_REQUIREPASS_ROW || id == CONFIG_MASTERAUTH_ROW;
        if (!is_password && memchr(arguments[0].data, '\0', arguments[0].size) != NULL)
            return refuse(error, "argument must not hold a zero byte");
        /* The server writes there: a client that may set it gets no other directory by it. */
        if (id == CONFIG_DBFILENAME_ROW && source == CONFIG_FROM_CLIENT &&
            !bytes_equal(arguments[0], bytes_of_text(value->text)) &&
            memchr(arguments[0].data, '/', arguments[0].size) != NULL)
            return refuse(error, "dbfilename can't be a path, just a filename");
        buffer_append_bytes(text, arguments[0]);
        return true;
    }
    /* Several lines of a file add up; each class of the output limits stands for itself. */
    bool adds =
        id == CONFIG_CLIENT_OUTPUT_BUFFER_LIMIT_ROW || (source == CONFIG_FROM_FILE && value->given);
    const char *wrong =
        row->list(arguments, count, adds ? bytes_of_text(value->text) : BYTES(""), text);
    if (wrong == NULL && row->kind == CONFIG_LIST && id != CONFIG_USER_ROW &&
        !are_list_words(arguments, count))
        wrong = "arguments of a list must not be empty nor hold spaces, quotes or zero bytes";
    return wrong == NULL || refuse(error, wrong);
}

static bool is_refused(enum config_id id) {
    return (config_rows[id].flags & CONFIG_REFUSED) != 0;
}

enum { MEMORY_LIMIT_MIN_BYTES = 32 << 20 };

uint64_t config_system_memory(const struct config *config) {
    uint64_t limit = (uint64_t)CONFIG_NUMBER(config, MEMORY_LIMIT);
    return limit != 0 ? limit : config->system_memory;
}

/* The value is kept in bytes, because that is what clients expect from CONFIG GET. */
static bool assign_share_of_memory(struct config *config, enum config_id id, int64_t percent,
                                   struct buffer *error) {
    if (percent < 1 || percent > 100)
        return refuse(error, "percentage argument must be between 1 and 100");
    config->values[id].number = (int64_t)(config_system_memory(config) * (uint64_t)percent / 100);
    config->values[id].percent = (uint8_t)percent;
    return true;
}

static bool assign_number(struct config *config, enum config_id id, struct bytes argument,
                          struct buffer *error) {
    const struct config_row *row = &config_rows[id];
    int64_t number, standard = row->setting_default;
    if (id == CONFIG_MAXMEMORY_ROW && parse_percent(argument, &number))
        return assign_share_of_memory(config, id, number, error);
    if (!parse_number(row, argument, &number, error)) return false;
    if (id == CONFIG_MEMORY_LIMIT_ROW && number != 0 && number < MEMORY_LIMIT_MIN_BYTES)
        return refuse(error, "argument must be 0 or at least 32mb");
    if (row->standard != NULL)
        CHECK(parse_number(row, bytes_of_text(row->standard), &standard, error));
    if (is_refused(id) && number != standard) return refuse(error, row->note);
    int64_t asked;
    config->values[id].cut = number_parse_i64(argument, &asked) && is_cut(row, asked);
    config->values[id].number = number;
    config->values[id].percent = 0;
    uint8_t percent = config->values[CONFIG_MAXMEMORY_ROW].percent;
    return id != CONFIG_MEMORY_LIMIT_ROW || percent == 0 ||
           assign_share_of_memory(config, CONFIG_MAXMEMORY_ROW, percent, error);
}

static bool assign_modules(struct config *config, enum config_id id, const struct bytes *arguments,
                           uint32_t count, struct buffer *error) {
    struct buffer names = {0};
    append_words(&names, arguments, count);
    bool taken = assign_number(config, id, buffer_bytes(&names), error);
    buffer_clear(&names);
    return taken;
}

/* In place, because a file may have thousands of these lines. */
static bool append_user(struct config *config, struct bytes line, struct buffer *error) {
    struct config_value *value = &config->values[CONFIG_USER_ROW];
    struct bytes rest = line;
    size_t at = offset_index_find(&config->user_index, text_of(config, CONFIG_USER_ROW),
                                  take_user_name, take_user_name(&rest));
    if (at < value->size && at >= config->users_of_earlier_files)
        return refuse(error,
                      "Duplicate user found. A user can only be defined once in config files");
    value->text = memory_resize(value->text, value->size + line.size + 2);
    if (value->size > 0) value->text[value->size++] = '\n';
    memcpy(value->text + value->size, line.data, line.size);
    value->size += line.size;
    value->text[value->size] = '\0';
    return true;
}

static bool assign_text(struct config *config, enum config_id id, enum config_source source,
                        const struct bytes *arguments, uint32_t count, struct buffer *error) {
    struct buffer text = {0};
    bool taken = parse_text(config, id, source, arguments, count, &text, error);
    if (taken && id == CONFIG_USER_ROW && text.size > 0) {
        taken = append_user(config, buffer_bytes(&text), error);
    } else if (taken) {
        struct bytes standard = bytes_of_text(config_rows[id].standard);
        if (is_refused(id) && !bytes_equal(buffer_bytes(&text), standard))
            taken = refuse(error, config_rows[id].note);
        else
            replace_text(config, id, buffer_bytes(&text));
    }
    buffer_clear(&text);
    return taken;
}

/* CONFIG SET gives a list as one argument with spaces; a file may do so too. */
static bool assign_list_text(struct config *config, enum config_id id, enum config_source source,
                             struct bytes argument, struct buffer *error) {
    struct config_words words = {0};
    bool taken = config_split(argument, &words);
    if (!taken)
        buffer_append_format(error, "Unbalanced quotes in configuration value");
    else
        taken = assign_text(config, id, source, words.at, words.count, error);
    config_words_clear(&words);
    return taken;
}

/* What follows from a value that was taken. */
static void settle_value(struct config *config, enum config_id id, enum config_source source) {
    struct config_value *value = &config->values[id];
    value->given = true;
    value->implied = false;
    value->is_from_client = source == CONFIG_FROM_CLIENT;
    if (id == CONFIG_HZ_ROW) /* out of its range it is clamped, as Redis does */
        value->number = value->number < 1 ? 1 : value->number > 500 ? 500 : value->number;
}

static void note_overridden(struct config *config, enum config_id id) {
    struct config_value *value = &config->values[id];
    value->overrides = value->given;
    value->overridden = value->number;
    if (id != CONFIG_REQUIREPASS_ROW) return;
    config->overridden_password.size = 0;
    buffer_append_bytes(&config->overridden_password, text_of(config, id));
}

bool config_assign(struct config *config, enum config_id id, enum config_source source,
                   const struct bytes *arguments, uint32_t count, struct buffer *error) {
    note_overridden(config, id);
    const struct config_row *row = &config_rows[id];
    CHECK(error->size == 0);
    static const struct bytes nothing = {.data = "", .size = 0};
    if (count == 0 && id == CONFIG_SAVE_ROW) { /* a bare "save" says: never, as in Redis */
        arguments = &nothing;
        count = 1;
    }
    if (count == 0 || (row->kind != CONFIG_LIST && row->kind != CONFIG_MODULES && count != 1))
        return refuse(error, "wrong number of arguments");
    bool taken;
    if (row->kind == CONFIG_LIST && count == 1)
        taken = assign_list_text(config, id, source, arguments[0], error);
    else if (row->kind == CONFIG_LIST || row->kind == CONFIG_TEXT)
        taken = assign_text(config, id, source, arguments, count, error);
    else if (row->kind == CONFIG_MODULES)
        taken = assign_modules(config, id, arguments, count, error);
    else
        taken = assign_number(config, id, arguments[0], error);
    if (taken) settle_value(config, id, source);
    /* Of a secret and the name of its file, the later line wins. */
    enum config_id file_id = config_secret_file(config, id);
    if (taken && source == CONFIG_FROM_FILE && file_id != CONFIG_ROW_COUNT)
        replace_text(config, file_id, nothing);
    return taken;
}

/* --- values to text -------------------------------------------------------------------------- */

static const char *choice_name(const struct config_row *row, int64_t value) {
    const struct config_choice *choice = row->choices;
    while (choice->name != NULL && choice->value != value)
        choice++;
    CHECK(choice->name != NULL);
    return choice->name;
}

static void print_value(const struct config_row *row, const struct config_value *value,
                        struct buffer *out) {
    switch (row->kind) {
    case CONFIG_BOOLEAN:
        buffer_append_format(out, "%s", value->number != 0 ? "yes" : "no");
        break;
    case CONFIG_CHOICE:
        buffer_append_format(out, "%s", choice_name(row, value->number));
        break;
    case CONFIG_FRACTION:
    case CONFIG_REAL:
        append_fraction(out, value->number);
        break;
    case CONFIG_OCTAL:
        buffer_append_format(out, "%o", (unsigned)value->number);
        break;
    case CONFIG_EVENTS:
        event_classes_print(value->number, out);
        break;
    case CONFIG_MODULES:
        modules_print(value->number, out);
        break;
    case CONFIG_TEXT:
    case CONFIG_LIST:
        buffer_append_bytes(out, bytes_of(value->text, value->size));
        break;
    case CONFIG_MEMORY_OR_PERCENT:
        if (value->number < 0) {
            buffer_append_format(out, "%lld%%", -(long long)value->number);
            break;
        }
        __attribute__((fallthrough));
    case CONFIG_INTEGER:
    case CONFIG_MEMORY:
        buffer_append_format(out, "%lld", (long long)value->number);
        break;
    }
}

void config_print(const struct config *config, enum config_id id, struct buffer *out) {
    print_value(&config_rows[id], &config->values[id], out);
}

void config_print_number(enum config_id id, int64_t number, struct buffer *out) {
    if (id == CONFIG_MAXMEMORY_ROW && number < 0) {
        buffer_append_format(out, "%d%s", (int)(MAXMEMORY_UNSET - number),
                             number == MAXMEMORY_UNSET ? "" : "%");
        return;
    }
    CHECK(config_rows[id].kind != CONFIG_TEXT && config_rows[id].kind != CONFIG_LIST);
    print_value(&config_rows[id], &(struct config_value){.number = number}, out);
}

void config_print_default(enum config_id id, struct buffer *out) {
    enum { MEGABYTE = 1 << 20 };
    const struct config_row *row = &config_rows[id];
    int64_t number = row->setting_default;
    if (row->standard != NULL)
        buffer_append_bytes(out, bytes_of_text(row->standard));
    else if (row->kind == CONFIG_MEMORY && number > 0 && number % MEGABYTE == 0)
        buffer_append_format(out, "%lldmb", (long long)(number / MEGABYTE));
    else
        config_print_number(id, number, out);
}

bool config_is_equal(const struct config *a, const struct config *b, enum config_id id) {
    return a->values[id].number == b->values[id].number &&
           a->values[id].percent == b->values[id].percent &&
           bytes_equal(text_of(a, id), text_of(b, id));
}

/* The order of the members has no meaning. */
static uint64_t hash_members(struct bytes list) {
    uint64_t hash = 0;
    for (struct config_address address; list.size > 0 && config_next_address(&list, &address);)
        hash += hash_bytes(address.host, address.port);
    return hash;
}

uint64_t config_hash(const struct config *config, enum config_id id) {
    const struct config_value *value = &config->values[id];
    enum config_id file_id = config_secret_file(config, id);
    if (file_id != CONFIG_ROW_COUNT) return ~config_hash(config, file_id);
    if (id == CONFIG_CLUSTER_ROW) return hash_members(text_of(config, id));
    return hash_bytes(text_of(config, id),
                      value->percent != 0 ? ~(uint64_t)value->percent : (uint64_t)value->number);
}

bool config_is_shared(enum config_id id) {
    const struct config_row *row = &config_rows[id];
    const uint32_t excluded = CONFIG_CLUSTER | CONFIG_PER_NODE | CONFIG_SECRET | CONFIG_OWN |
                              CONFIG_UNIQUE | CONFIG_MACHINE | CONFIG_EXCLUSIVE;
    bool may_be_path = row->kind == CONFIG_TEXT && row->list == NULL;
    return (row->flags & excluded) == 0 && row->note == NULL && !may_be_path;
}

/* A witness fetches each snapshot over the network, and serves nothing from its log's tail. */
static const struct {
    enum config_id id;
    int64_t number;
} witness_defaults[] = {
    {CONFIG_RAFT_SNAPSHOT_LOG_RATIO_ROW, 400},
    {CONFIG_RAFT_LOG_MEMORY_ROW, 8 << 20},
};

bool config_is_standard(const struct config *config, enum config_id id) {
    for (size_t i = 0; i < COUNT_OF(witness_defaults) && config_is_witness(config); i++)
        if (witness_defaults[i].id == id)
            return config->values[id].number == witness_defaults[i].number;
    struct config fresh = {0};
    fresh.values[id].text = memory_allocate_zeroed(1);
    assign_standard(&fresh, id);
    bool equal = config_is_equal(config, &fresh, id);
    memory_release(fresh.values[id].text);
    return equal;
}

bool config_is_unenforced(const struct config *config, enum config_id id) {
    return (config_rows[id].flags & CONFIG_RESTRICTS) != 0 && !config_is_standard(config, id);
}

enum config_tls config_link_tls(const struct config *config) {
    if (CONFIG_IS_ON(config, TLS_REPLICATION)) return CONFIG_TLS_YES;
    enum config_tls chosen = (enum config_tls)CONFIG_NUMBER(config, TLS_CLUSTER);
    bool is_tls_only = CONFIG_NUMBER(config, PORT) == 0 && CONFIG_NUMBER(config, TLS_PORT) != 0;
    return chosen == CONFIG_TLS_AUTO && !is_tls_only ? CONFIG_TLS_NO : chosen;
}

bool config_guards_peers(const struct config *config) {
    return CONFIG_STRING(config, RAFT_SECRET)[0] != '\0' ||
           config_link_tls(config) == CONFIG_TLS_YES;
}

int64_t config_own_port(const struct config *config) {
    int64_t port = CONFIG_NUMBER(config, PORT);
    return port != 0 ? port : CONFIG_NUMBER(config, TLS_PORT);
}

bool config_chooses_modules(const struct config *config) {
    return CONFIG_IS_GIVEN(config, ENABLED_MODULES) || config->loads_module;
}

bool config_is_witness(const struct config *config) {
    return CONFIG_NUMBER(config, RAFT_ROLE) == CONFIG_ROLE_WITNESS;
}

void config_apply_role(struct config *config) {
    for (size_t i = 0; i < COUNT_OF(witness_defaults) && config_is_witness(config); i++) {
        struct config_value *value = &config->values[witness_defaults[i].id];
        if (!value->given) value->number = witness_defaults[i].number;
    }
}

int64_t config_maxmemory_setting(const struct config *config) {
    const struct config_value *value = &config->values[CONFIG_MAXMEMORY_ROW];
    return value->percent != 0 ? MAXMEMORY_UNSET - value->percent : value->number;
}

void config_set_maxmemory(struct config *config, int64_t setting) {
    struct config_value *value = &config->values[CONFIG_MAXMEMORY_ROW];
    value->percent = setting < 0 ? (uint8_t)(MAXMEMORY_UNSET - setting) : 0;
    value->number =
        setting < 0 ? (int64_t)(config_system_memory(config) * value->percent / 100) : setting;
}

int64_t config_maxmemory(const struct config *config) {
    return config_is_witness(config) ? 0 : CONFIG_NUMBER(config, MAXMEMORY);
}

const char *config_note(const struct config *config, enum config_id id) {
    const char *note = config_rows[id].note;
    if (note == NULL || !config_is_memory_only(config)) return note;
    if (id == CONFIG_STOP_WRITES_ON_BGSAVE_ERROR_ROW) return NULL;
    if (strcmp(note, CONFIG_NOTE_SNAPSHOT) == 0) return "dumps always have a checksum";
    return strcmp(note, CONFIG_NOTE_LOG) == 0 ? "there is no append-only file" : note;
}

const char *config_why_unsynced(const struct config *config) {
    if (config_is_memory_only(config)) return "raft-log";
    return CONFIG_IS_ON(config, RAFT_FSYNC) ? NULL : "raft-fsync";
}

void config_settle(struct config *config) {
    if (config_why_unsynced(config) != NULL &&
        CONFIG_NUMBER(config, APPENDFSYNC) == CONFIG_SYNC_ALWAYS)
        CONFIG_NUMBER(config, APPENDFSYNC) = CONFIG_SYNC_NEVER;
}

struct config_output_limit config_output_limit(const struct config *config,
                                               enum config_client_class client_class) {
    struct config_output_limit limits[3];
    read_output_limits(bytes_of_text(CONFIG_STRING(config, CLIENT_OUTPUT_BUFFER_LIMIT)), limits);
    return limits[client_class];
}
