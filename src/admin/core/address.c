/* address.c: see address.h. */
#include "src/admin/core/address.h"

#include <stdio.h>

#include "src/admin/core/text.h"

bool address_make(struct address *address, struct bytes host, int64_t port) {
    if (host.size == 0 || host.size >= HOST_SIZE || port < 1 || port > UINT16_MAX) return false;
    *address = (struct address){.port = (uint16_t)port};
    for (size_t i = 0; i < host.size; i++)
        address->host[i] = byte_lower(host.data[i]);
    return strspn(address->host, "abcdefghijklmnopqrstuvwxyz0123456789.:-_%+") == host.size &&
           host.data[0] != '-' && host.data[0] != '.';
}

bool address_parse(struct address *address, struct bytes text, uint16_t default_port) {
    struct bytes host, rest = text;
    if (text_skip(&rest, "[")) {
        if (!text_contains(rest, "]") || !text_split(&rest, ']', &host)) return false;
        if (rest.size > 0 && !text_skip(&rest, ":")) return false;
    } else if (text_split(&rest, ':', &host) && text_contains(rest, ":")) {
        return address_make(address, text, default_port);
    }
    return address_make(address, host, rest.size == 0 ? default_port : text_number(rest));
}

struct address_text address_text(const struct address *address) {
    struct address_text result;
    snprintf(result.text, sizeof(result.text), strchr(address->host, ':') ? "[%s]:%u" : "%s:%u",
             address->host, address->port);
    return result;
}

bool address_equal(const struct address *a, const struct address *b) {
    return a->port == b->port && strcmp(a->host, b->host) == 0;
}

bool address_is_numeric(const struct address *address) {
    return strchr(address->host, ':') != NULL ||
           strspn(address->host, "0123456789.") == strlen(address->host);
}

bool address_is_loopback(const struct address *address) {
    struct bytes host = bytes_of_text(address->host);
    return text_is(host, "localhost") || text_is(host, "::1") ||
           (address_is_numeric(address) && text_skip(&host, "127."));
}

static int hex_digit(char digit) {
    if (digit >= '0' && digit <= '9') return digit - '0';
    digit = byte_lower(digit);
    return digit >= 'a' && digit <= 'f' ? digit - 'a' + 10 : -1;
}

/* `out` is zeroed. */
static bool decode(char out[static LOGIN_SIZE], struct bytes text) {
    for (size_t at = 0, size = 0; at < text.size; at++) {
        char byte = text.data[at];
        if (byte == '%') {
            if (at + 2 >= text.size) return false;
            int high = hex_digit(text.data[at + 1]), low = hex_digit(text.data[at + 2]);
            if (high < 0 || low < 0) return false;
            byte = (char)(high * 16 + low);
            at += 2;
        }
        if (byte == '\0' || size == LOGIN_SIZE - 1) return false;
        out[size++] = byte;
    }
    return true;
}

const char *url_parse(struct url *url, struct bytes text) {
    struct bytes user, hosts, host;
    *url = (struct url){.has_tls = text_skip(&text, "rediss://")};
    if (!url->has_tls && !text_skip(&text, "redis://"))
        return "it must begin with redis:// or rediss://";
    const char *at = memrchr(text.data, '@', text.size);
    if (at != NULL) {
        struct bytes login = bytes_of(text.data, (size_t)(at - text.data));
        text = bytes_slice(text, login.size + 1, SIZE_MAX);
        text_split(&login, ':', &user);
        if (!decode(url->user, user) || !decode(url->password, login))
            return "its user or password is too long, or has an invalid %-escape";
    }
    if (text_contains(text, "?")) return "parameters are not supported";
    text_split(&text, '/', &hosts);
    if (text.size > 0 && !text_is(text, "0")) return "the only supported database is 0";
    while (text_split(&hosts, ',', &host)) {
        if (url->host_count == URL_HOSTS_MAX) return "it has too many hosts";
        if (!address_parse(&url->hosts[url->host_count++], host, DEFAULT_PORT))
            return "it has an invalid host or port";
    }
    return url->host_count == 0 ? "it has no host" : NULL;
}
