/* replconf.c: see replconf.h. */
#include "src/replica/psync/replconf.h"

#include "base/number.h"
#include "storages/core/command/command.h"
#include "storages/core/command/module_table.h"
#include "storages/core/effects/effects_state.h"

enum { VALKEY_MAJOR_OF_FIELD_EXPIRY = 9, SHOWN_MAX = 128 };

static bool is_word(struct bytes text, const char *word) {
    return bytes_equal_ignoring_case(text, bytes_of_text(word));
}

static int shown_size(struct bytes text) {
    return text.size < SHOWN_MAX ? (int)text.size : SHOWN_MAX;
}

static bool parse_range(struct bytes text, int64_t max, int64_t *value, struct reply *reply) {
    if (!number_parse_i64(text, value)) {
        reply_error(reply, REPLY_NOT_INTEGER);
        return false;
    }
    if (*value >= 0 && *value <= max) return true;
    reply_error_format(reply, "ERR value is out of range, value must between 0 and %lld",
                       (long long)max);
    return false;
}

static bool set_port(struct replconf *replconf, struct bytes text, struct reply *reply) {
    int64_t port;
    if (!parse_range(text, UINT16_MAX, &port, reply)) return false;
    replconf->port = (uint16_t)port;
    replconf->has_port = true;
    return true;
}

/* The host appears in a list of name=value pairs in INFO. */
static bool set_host(struct replconf *replconf, struct bytes text, struct reply *reply) {
    if (text.size >= REPLCONF_HOST_SIZE) {
        reply_error_format(
            reply, "ERR REPLCONF ip-address provided by replica instance is too long: %zu bytes",
            text.size);
        return false;
    }
    for (size_t i = 0; i < text.size; i++) {
        char byte = text.data[i];
        if (byte >= '!' && byte <= '~' && byte != ',' && byte != '=') continue;
        reply_error(reply, "ERR REPLCONF ip-address is not a host name or an IP address");
        return false;
    }
    if (text.size > 0) memcpy(replconf->host, text.data, text.size);
    replconf->host[text.size] = '\0';
    return true;
}

/* Unknown capabilities are ignored. */
static bool add_capability(struct replconf *replconf, struct bytes name, struct reply *reply) {
    (void)reply;
    replconf->accepts_eof_mark |= is_word(name, "eof");
    replconf->accepts_new_id |= is_word(name, "psync2");
    replconf->is_redis_8 |= is_word(name, "rdb-channel-repl");
    replconf->has_modules |= is_word(name, REPLCONF_CAPA_MODULES);
    replconf->has_search |= is_word(name, REPLCONF_CAPA_SEARCH);
    replconf->has_time_series |= is_word(name, REPLCONF_CAPA_TIME_SERIES);
    replconf->has_vector_sets |= is_word(name, REPLCONF_CAPA_VECTOR_SETS);
    return true;
}

static bool set_version(struct replconf *replconf, struct bytes text, struct reply *reply) {
    const char *dot = text.size == 0 ? NULL : memchr(text.data, '.', text.size);
    uint64_t major;
    if (dot == NULL || !number_parse_u64(bytes_of(text.data, (size_t)(dot - text.data)), &major) ||
        major > UINT8_MAX) {
        reply_error_format(reply, "ERR Unrecognized version format: %.*s", shown_size(text),
                           text.data);
        return false;
    }
    replconf->valkey_major = (uint32_t)major;
    return true;
}

static bool set_rdb_only(struct replconf *replconf, struct bytes text, struct reply *reply) {
    int64_t value;
    if (!parse_range(text, 1, &value, reply)) return false;
    replconf->is_rdb_only = value == 1;
    return true;
}

static bool set_check(struct replconf *replconf, struct bytes text, struct reply *reply) {
    struct buffer error = {0};
    bool is_valid = modules_parse(text, &replconf->checked_modules, &error);
    buffer_clear(&error);
    if (!is_valid) reply_error(reply, "ERR REPLCONF hamok-check requires a list of modules");
    replconf->is_check = replconf->is_rdb_only = true;
    return is_valid;
}

static bool set_filter(struct replconf *replconf, struct bytes text, struct reply *reply) {
    if (text.size > 0 && !is_word(text, "functions")) {
        reply_error_format(reply, "ERR Unsupported rdb-filter-only option: %.*s", shown_size(text),
                           text.data);
        return false;
    }
    replconf->filter = text.size == 0 ? FILTER_EMPTY : FILTER_FUNCTIONS;
    return true;
}

static bool set_option(struct replconf *replconf, struct bytes name, struct bytes value,
                       struct reply *reply) {
    static const struct {
        const char *name;
        bool (*set)(struct replconf *replconf, struct bytes value, struct reply *reply);
    } options[] = {
        {"listening-port", set_port}, {"ip-address", set_host},   {"capa", add_capability},
        {"version", set_version},     {"rdb-only", set_rdb_only}, {"rdb-filter-only", set_filter},
        {"hamok-check", set_check},
    };
    for (size_t i = 0; i < COUNT_OF(options); i++)
        if (is_word(name, options[i].name)) return options[i].set(replconf, value, reply);
    reply_error_format(reply, "ERR Unrecognized REPLCONF option: %.*s", shown_size(name),
                       name.data);
    return false;
}

enum replconf_result replconf_parse(struct replconf *replconf, const struct bytes *args,
                                    uint32_t count, uint64_t *offset, struct reply *reply) {
    if (count % 2 != 0) {
        reply_error(reply, REPLY_SYNTAX_ERROR);
        return REPLCONF_INVALID;
    }
    struct replconf wanted = *replconf;
    for (uint32_t i = 0; i < count; i += 2) {
        if (is_word(args[i], "getack")) return REPLCONF_IGNORED;
        if (is_word(args[i], "ack"))
            return number_parse_u64(args[i + 1], offset) ? REPLCONF_ACK : REPLCONF_IGNORED;
        if (!set_option(&wanted, args[i], args[i + 1], reply)) return REPLCONF_INVALID;
    }
    *replconf = wanted;
    return REPLCONF_STORED;
}

/* Every Redis since 4.0 sends `capa psync2`. RedisShake sends a port, and at most `capa eof`. */
bool replconf_is_server(const struct replconf *replconf) {
    return replconf->has_port && (replconf->accepts_new_id || replconf->valkey_major != 0);
}

/* Redis does not send its version, and 7.0 to 7.4 send the same handshake. */
static unsigned needs_of_version(const struct replconf *replconf) {
    const unsigned field_expiry = 1U << EFFECTS_NEED_FIELD_EXPIRY;
    const unsigned of_valkey = 1U << EFFECTS_NEED_VALKEY_LIBRARY;
    if (replconf->valkey_major >= VALKEY_MAJOR_OF_FIELD_EXPIRY) return of_valkey | field_expiry;
    if (replconf->valkey_major != 0) return of_valkey;
    if (!replconf->is_redis_8) return 0;
    return field_expiry | 1U << EFFECTS_NEED_REDIS_8_STREAMS | 1U << EFFECTS_NEED_VECTOR_SETS;
}

/* A client that is no server applies nothing, so it gets everything. */
unsigned replconf_supported_needs(const struct replconf *replconf) {
    bool is_tool =
        !replconf_is_server(replconf) && replconf->valkey_major < VALKEY_MAJOR_OF_FIELD_EXPIRY;
    if (is_tool) return (1U << EFFECTS_NEEDS) - 1;
    unsigned modules = (replconf->has_modules ? MODULE_JSON | MODULE_BLOOM : 0) |
                       (replconf->has_search ? MODULE_SEARCH : 0) |
                       (replconf->has_time_series ? MODULE_TIME_SERIES : 0) |
                       (replconf->has_vector_sets ? MODULE_VECTOR_SETS : 0);
    return needs_of_version(replconf) | effects_needs_of_modules(modules) |
           (replconf->has_vector_sets ? 1U << EFFECTS_NEED_OWN_FORM : 0);
}
