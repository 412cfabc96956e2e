/* url.c: see url.h. */
#include "src/admin/core/url.h"

#include "src/admin/core/text.h"

/* Generated passwords are at least this long, and few names of users are. */
enum { SECRET_SIZE_MIN = 24 };

static int hex_digit(char digit) {
    if (digit >= '0' && digit <= '9') return digit - '0';
    digit = byte_lower(digit);
    return digit >= 'a' && digit <= 'f' ? digit - 'a' + 10 : -1;
}

static bool decode(char out[static URL_TEXT_SIZE], struct bytes text) {
    memset(out, 0, URL_TEXT_SIZE);
    for (size_t at = 0, size = 0; at < text.size; at++) {
        char byte = text.data[at];
        if (byte == '%') {
            if (at + 2 >= text.size) return false;
            int high = hex_digit(text.data[at + 1]), low = hex_digit(text.data[at + 2]);
            if (high < 0 || low < 0) return false;
            byte = (char)(high * 16 + low);
            at += 2;
        }
        if (byte == '\0' || size == URL_TEXT_SIZE - 1) return false;
        out[size++] = byte;
    }
    return true;
}

static bool is_word(struct bytes text, const char *word) {
    return bytes_equal_ignoring_case(text, bytes_of_text(word));
}

static bool read_scheme(struct url *url, struct bytes *text) {
    struct bytes scheme;
    text_split(text, ':', &scheme);
    url->has_tls = is_word(scheme, "rediss") || is_word(scheme, "valkeys");
    return text_skip(text, "//") &&
           (url->has_tls || is_word(scheme, "redis") || is_word(scheme, "valkey"));
}

/* The login ends at the last @, because passwords often lack their escapes. An @ in the path of a
 * parameter does not count. */
static bool read_login(struct url *url, struct bytes *text) {
    const char *query = memmem(text->data, text->size, "?ssl_", strlen("?ssl_"));
    const char *at =
        memrchr(text->data, '@', query == NULL ? text->size : (size_t)(query - text->data));
    if (at == NULL) return true;
    struct bytes login = bytes_of(text->data, (size_t)(at - text->data)), user = BYTES("");
    *text = bytes_slice(*text, login.size + 1, SIZE_MAX);
    url->is_ambiguous = login.size > 0 && !text_contains(login, ":");
    if (!url->is_ambiguous) text_split(&login, ':', &user);
    return decode(url->user, user) && decode(url->password, login);
}

static const char *read_parameter(struct url *url, struct bytes value) {
    static const char *const names[URL_PARAMETERS] = {[URL_CA] = "ssl_ca_certs",
                                                      [URL_CA_DIRECTORY] = "ssl_ca_path",
                                                      [URL_CERTIFICATE] = "ssl_certfile",
                                                      [URL_KEY] = "ssl_keyfile",
                                                      [URL_CIPHERS] = "ssl_ciphers"};
    struct bytes name;
    if (!text_split(&value, '=', &name)) return NULL;
    url->has_tls_parameter = true;
    if (text_is(name, "ssl_cert_reqs") || text_is(name, "ssl_check_hostname")) {
        url->weakens_tls |= !is_word(value, "required") && !is_word(value, "CERT_REQUIRED") &&
                            !is_word(value, "true") && !is_word(value, "1");
        return NULL;
    }
    for (size_t i = 0; i < URL_PARAMETERS; i++)
        if (text_is(name, names[i]))
            return decode(url->parameters[i], value) && value.size > 0
                       ? NULL
                       : "a parameter is empty or too long, or has an invalid %-escape";
    return "its only parameters may be ssl_ca_certs, ssl_ca_path, ssl_certfile, ssl_keyfile, "
           "ssl_ciphers, ssl_cert_reqs and ssl_check_hostname";
}

const char *url_parse(struct url *url, struct bytes text) {
    struct bytes path, hosts, item;
    *url = (struct url){0};
    if (!read_scheme(url, &text))
        return "it must begin with redis://, rediss://, valkey:// or valkeys://";
    if (!read_login(url, &text))
        return "its user or password is too long, or has an invalid %-escape";
    url->after_login = text;
    text_split(&text, '?', &path);
    text_split(&path, '/', &hosts);
    url->database = text_number(path);
    if (path.size > 0 && url->database < 0) return "its database is not a number";
    while (text_split(&hosts, ',', &item)) {
        if (url->host_count == URL_HOSTS_MAX) return "it has too many hosts";
        if (!address_parse(&url->hosts[url->host_count++], item, DEFAULT_PORT))
            return "it has an invalid host or port";
    }
    const char *error = url->host_count == 0 ? "it has no host" : NULL;
    while (error == NULL && text_split(&text, '&', &item))
        error = read_parameter(url, item);
    return error;
}

void url_settle(struct url *url, const char *user, const char *password) {
    const char *word = url->password;
    bool has_other_password = password != NULL && strcmp(word, password) != 0;
    bool is_user = user != NULL ? strcmp(word, user) == 0
                                : strcmp(word, "default") == 0 ||
                                      (has_other_password && strlen(word) < SECRET_SIZE_MIN);
    if (!url->is_ambiguous || !is_user) return;
    memcpy(url->user, word, URL_TEXT_SIZE);
    memset(url->password, 0, URL_TEXT_SIZE);
}
