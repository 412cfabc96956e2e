/* client_filter.c: see client_filter.h. */
#include "src/server/commands/client_filter.h"

#include "base/number.h"
#include "src/server/acl/logins.h"
#include "storages/core/acl/users.h"
#include "storages/core/structures/settings.h"

enum client_type { TYPE_NORMAL, TYPE_PUBSUB, TYPE_REPLICA, TYPE_PRIMARY };

/* The flags of Redis and Valkey, including those that no client has here. */
static const char known_flags[] = "AbBcdeEiIMNOPrRStTuUx";
static const char known_capabilities[] = "r";

/* --- parsing --------------------------------------------------------------------------------- */

static const char *const field_names[CLIENT_FIELDS] = {
    [CLIENT_FIELD_ID] = "id",
    [CLIENT_FIELD_TYPE] = "type",
    [CLIENT_FIELD_ADDR] = "addr",
    [CLIENT_FIELD_LADDR] = "laddr",
    [CLIENT_FIELD_IP] = "ip",
    [CLIENT_FIELD_USER] = "user",
    [CLIENT_FIELD_NAME] = "name",
    [CLIENT_FIELD_LIB_NAME] = "lib-name",
    [CLIENT_FIELD_LIB_VER] = "lib-ver",
    [CLIENT_FIELD_DB] = "db",
    [CLIENT_FIELD_FLAGS] = "flags",
    [CLIENT_FIELD_CAPA] = "capa",
    [CLIENT_FIELD_MAXAGE] = "maxage",
    [CLIENT_FIELD_IDLE] = "idle",
    [CLIENT_FIELD_PASSWORD] = "password",
};

struct keyword {
    enum client_field field;
    bool is_negated;
};

static bool find_keyword(struct bytes word, struct keyword *keyword) {
    const struct bytes negation = BYTES("not-");
    keyword->is_negated = bytes_equal_ignoring_case(bytes_slice(word, 0, negation.size), negation);
    if (keyword->is_negated) word = bytes_slice(word, negation.size, SIZE_MAX);
    for (enum client_field field = 0; field < CLIENT_FIELDS; field++) {
        if (!bytes_equal_ignoring_case(word, bytes_of_text(field_names[field]))) continue;
        keyword->field = field;
        bool is_duration = field == CLIENT_FIELD_MAXAGE || field == CLIENT_FIELD_IDLE;
        return !(keyword->is_negated && is_duration);
    }
    return false;
}

bool client_filter_is_keyword(struct bytes word) {
    struct keyword keyword;
    return find_keyword(word, &keyword) || bytes_equal_ignoring_case(word, BYTES("skipme"));
}

/* The list ends at the first argument that is not a number. */
static bool parse_ids(struct command_call *call, struct client_condition *condition) {
    const struct bytes *end = call->args + call->count;
    int64_t id;
    bool is_valid = true;
    condition->count = 0;
    for (const struct bytes *at = condition->values; at < end && number_parse_i64(*at, &id); at++) {
        is_valid &= id > 0;
        condition->count++;
    }
    if (is_valid && condition->count > 0) return true;
    reply_error(call->reply, "ERR client-id should be greater than 0");
    return false;
}

/* Peers are not clients, so only Redis replicas have a replication type. */
static bool parse_type(struct command_call *call, struct bytes name, int64_t *type) {
    static const struct {
        const char *name;
        enum client_type type;
    } types[] = {{"normal", TYPE_NORMAL},   {"pubsub", TYPE_PUBSUB},  {"slave", TYPE_REPLICA},
                 {"replica", TYPE_REPLICA}, {"master", TYPE_PRIMARY}, {"primary", TYPE_PRIMARY}};
    for (size_t i = 0; i < COUNT_OF(types); i++) {
        if (!bytes_equal_ignoring_case(name, bytes_of_text(types[i].name))) continue;
        *type = types[i].type;
        return true;
    }
    reply_error_format(call->reply, "ERR Unknown client type '%.*s'", (int)name.size, name.data);
    return false;
}

static bool parse_user(struct command_call *call, struct bytes name, int64_t *user) {
    const struct account *account = storages_find_user(call->storages, name);
    *user = account == NULL ? USER_DEFAULT : account->number;
    if (account != NULL || bytes_equal(name, BYTES("default"))) return true;
    reply_error_format(call->reply, "ERR No such user '%.*s'", (int)name.size, name.data);
    return false;
}

static bool parse_number(struct command_call *call, const char *name, struct bytes value,
                         int64_t *number) {
    if (number_parse_i64(value, number)) return true;
    reply_error_format(call->reply, "ERR %s is not an integer or out of range", name);
    return false;
}

static bool parse_database(struct command_call *call, const char *name, struct bytes value,
                           int64_t *db) {
    int64_t databases = storages_settings(call->storages)->databases;
    if (!parse_number(call, name, value, db)) return false;
    if (*db >= 0 && *db < databases) return true;
    reply_error_format(call->reply, "ERR %s number should be between 0 and %lld", name,
                       (long long)databases - 1);
    return false;
}

static bool parse_seconds(struct command_call *call, const char *name, struct bytes value,
                          int64_t *seconds) {
    if (!parse_number(call, name, value, seconds)) return false;
    if (*seconds > 0) return true;
    reply_error_format(call->reply, "ERR %s should be greater than 0", name);
    return false;
}

static bool has_letters(struct bytes text, struct bytes letters) {
    for (size_t i = 0; i < letters.size; i++)
        if (text.size == 0 || memchr(text.data, letters.data[i], text.size) == NULL) return false;
    return true;
}

static bool parse_letters(struct command_call *call, struct keyword keyword, struct bytes value) {
    bool are_flags = keyword.field == CLIENT_FIELD_FLAGS;
    if (has_letters(bytes_of_text(are_flags ? known_flags : known_capabilities), value))
        return true;
    const char *negated = are_flags ? "NOT-FLAGS" : "NOT-CAPA";
    reply_error_format(call->reply, "ERR Unknown %s found in the %s filter: %.*s",
                       field_names[keyword.field], keyword.is_negated ? negated : "provided",
                       (int)value.size, value.data);
    return false;
}

static bool parse_condition(struct command_call *call, struct keyword keyword,
                            struct client_condition *condition) {
    const char *name = field_names[keyword.field];
    struct bytes value = condition->values[0];
    switch (keyword.field) {
    case CLIENT_FIELD_ID:
        return parse_ids(call, condition);
    case CLIENT_FIELD_TYPE:
        return parse_type(call, value, &condition->number);
    case CLIENT_FIELD_USER:
        return parse_user(call, value, &condition->number);
    case CLIENT_FIELD_DB:
        return parse_database(call, keyword.is_negated ? "NOT-DB" : "DB", value,
                              &condition->number);
    case CLIENT_FIELD_FLAGS:
    case CLIENT_FIELD_CAPA:
        return parse_letters(call, keyword, value);
    case CLIENT_FIELD_MAXAGE:
    case CLIENT_FIELD_IDLE:
        return parse_seconds(call, name, value, &condition->number);
    case CLIENT_FIELD_PASSWORD:
        if (bytes_equal_ignoring_case(value, BYTES("removed"))) return true;
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
        return false;
    default:
        return true;
    }
}

static bool parse_skipme(const struct command_call *call, uint32_t at,
                         struct client_filter *filter) {
    if (!command_option(call, at, "SKIPME")) return false;
    filter->skips_caller = command_option(call, at + 1, "yes");
    return filter->skips_caller || command_option(call, at + 1, "no");
}

bool client_filter_parse(struct command_call *call, struct client_filter *filter) {
    uint32_t at = 2;
    while (at + 1 < call->count) {
        struct keyword keyword;
        if (parse_skipme(call, at, filter)) {
            at += 2;
            continue;
        }
        if (!find_keyword(call->args[at], &keyword)) break;
        struct client_condition *condition =
            (keyword.is_negated ? filter->excluded : filter->required) + keyword.field;
        *condition = (struct client_condition){.values = &call->args[at + 1], .count = 1};
        if (!parse_condition(call, keyword, condition)) return false;
        at += 1 + condition->count;
    }
    if (at < call->count) reply_error(call->reply, REPLY_SYNTAX_ERROR);
    return at == call->count;
}

/* --- matching -------------------------------------------------------------------------------- */

static bool has_id(const struct client *client, const struct client_condition *condition) {
    int64_t id;
    for (uint32_t i = 0; i < condition->count; i++)
        if (number_parse_i64(condition->values[i], &id) && (uint64_t)id == client->session->id)
            return true;
    return false;
}

/* "[::1]:6379" gives "::1". */
static struct bytes host_of(const char *address) {
    struct bytes host = bytes_of(address, (size_t)(strrchr(address, ':') - address));
    return address[0] == '[' ? bytes_slice(host, 1, host.size - 2) : host;
}

static bool has_address(const struct client *client, enum client_field field, struct bytes wanted) {
    char text[CLIENT_ADDRESS_SIZE];
    if (field == CLIENT_FIELD_LADDR)
        client_own_address(client, text);
    else
        client_peer_address(client, text);
    return bytes_equal(wanted, field == CLIENT_FIELD_IP ? host_of(text) : bytes_of_text(text));
}

/* A client without a name does not have the empty name. */
static bool has_name(const struct buffer *name, struct bytes wanted) {
    return name->size > 0 && bytes_equal(buffer_bytes(name), wanted);
}

static bool has_flags(const struct client *client, struct bytes wanted) {
    struct buffer flags = {0};
    client_append_flags(client, &flags);
    bool has_all = has_letters(buffer_bytes(&flags), wanted);
    buffer_clear(&flags);
    return has_all;
}

static int64_t seconds_since(uint64_t then_us) {
    return (int64_t)((clock_us() - then_us) / 1000000);
}

static bool meets(const struct client *client, enum client_field field,
                  const struct client_condition *condition) {
    const struct session *session = client->session;
    struct bytes value = condition->values[0];
    switch (field) {
    case CLIENT_FIELD_ID:
        return has_id(client, condition);
    case CLIENT_FIELD_TYPE:
        if (client->is_replica) return condition->number == TYPE_REPLICA;
        return condition->number ==
               (client_class(client) == CONFIG_CLASS_PUBSUB ? TYPE_PUBSUB : TYPE_NORMAL);
    case CLIENT_FIELD_ADDR:
    case CLIENT_FIELD_LADDR:
    case CLIENT_FIELD_IP:
        return has_address(client, field, value);
    case CLIENT_FIELD_USER:
        return session->user == condition->number;
    case CLIENT_FIELD_NAME:
        return has_name(&session->name, value);
    case CLIENT_FIELD_LIB_NAME:
        return has_name(&session->library_name, value);
    case CLIENT_FIELD_LIB_VER:
        return has_name(&session->library_version, value);
    case CLIENT_FIELD_DB:
        return session->db == condition->number;
    case CLIENT_FIELD_FLAGS:
        return has_flags(client, value);
    case CLIENT_FIELD_CAPA:
        return has_letters(client->follows_redirects ? BYTES("r") : BYTES(""), value);
    case CLIENT_FIELD_MAXAGE:
        return seconds_since(client->opened_us) >= condition->number;
    case CLIENT_FIELD_IDLE:
        return seconds_since(client->active_us) >= condition->number;
    case CLIENT_FIELD_PASSWORD:
        return session->login.password != NULL &&
               logins_is_password_removed(client->server, session->user, session->login.password);
    case CLIENT_FIELDS:
        break;
    }
    return false;
}

bool client_filter_matches(const struct client_filter *filter, const struct client *client,
                           const struct client *caller) {
    if (filter->skips_caller && client == caller) return false;
    for (enum client_field field = 0; field < CLIENT_FIELDS; field++) {
        const struct client_condition *required = &filter->required[field];
        const struct client_condition *excluded = &filter->excluded[field];
        if (required->values != NULL && !meets(client, field, required)) return false;
        if (excluded->values != NULL && meets(client, field, excluded)) return false;
    }
    return true;
}
