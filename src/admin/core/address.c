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
