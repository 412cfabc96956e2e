/* backup_catalog.c: see backup_catalog.h. */
#include "src/admin/core/backup_catalog.h"

#include <stdio.h>
#include <stdlib.h>

#include "src/admin/core/text.h"
#include "src/admin/core/view.h"

void backup_description_write(const struct backup_description *description, struct buffer *out) {
    buffer_append_format(out, "ids:%.*s\naddresses:%.*s\ntime_ms:%lld\nkeys:%lld\n",
                         SPAN(description->ids), SPAN(description->addresses),
                         (long long)description->time_ms, (long long)description->keys);
}

struct backup_description backup_description_parse(struct bytes text) {
    return (struct backup_description){text_field(text, "ids"), text_field(text, "addresses"),
                                       text_number(text_field(text, "time_ms")),
                                       text_number(text_field(text, "keys"))};
}

/* A word is NAME, or NAME@PLACE if the name may mean something else in another place. */
static bool words_match(struct bytes a, struct bytes b) {
    struct bytes name, other;
    return text_split(&a, '@', &name) && text_split(&b, '@', &other) && bytes_equal(name, other) &&
           (a.size == 0 || b.size == 0 || bytes_equal(a, b));
}

static bool share_word(struct bytes a, struct bytes b) {
    for (struct bytes word; text_split(&a, ' ', &word);)
        for (struct bytes rest = b, other; text_split(&rest, ' ', &other);)
            if (words_match(word, other)) return true;
    return false;
}

static void add_word(struct buffer *words, struct bytes word) {
    if (word.size == 0 || share_word(word, buffer_bytes(words))) return;
    if (words->size > 0) buffer_append_byte(words, ' ');
    buffer_append_bytes(words, word);
}

/* Whether the port is a member's, and not that of a tunnel or of a container's host. */
static bool is_direct(const struct dump_head *head, const struct backup_route *route) {
    for (size_t i = 0; i < head->member_count; i++)
        if (route->socket == NULL && head->members[i].port == route->address.port) return true;
    return false;
}

/* Whether this machine calls a member what the cluster calls it. */
static bool shares_names(const struct dump_head *head, const struct backup_route *route) {
    for (size_t i = 0; i < head->member_count && route->socket == NULL; i++)
        if (strcmp(head->members[i].host, route->address.host) == 0)
            return !address_is_loopback(&route->address);
    return false;
}

/* Adds the route with this port, as the place of `member` unless that is NULL. */
static void add_routed(struct buffer *words, const struct address *member,
                       const struct backup_route *route, uint16_t port) {
    struct address address = route->address;
    struct buffer word = {};
    address.port = port;
    if (strcmp(address.host, "localhost") == 0) strcpy(address.host, "127.0.0.1");
    if (member != NULL) buffer_append_format(&word, "%s@", address_text(member).text);
    buffer_append_format(&word, "%s",
                         route->socket != NULL ? route->socket : address_text(&address).text);
    if (route->socket != NULL || address_is_loopback(&address))
        buffer_append_format(&word, "@%s", route->machine);
    for (size_t i = 0; i < word.size; i++)
        if (byte_is_space(word.data[i])) word.data[i] = '_';
    add_word(words, buffer_bytes(&word));
    buffer_clear(&word);
}

/* All single nodes call themselves 127.0.0.1, and two sets of containers may have the same names.
 * The route tells them apart. */
static void add_addresses(struct buffer *words, const struct dump_head *head,
                          const struct backup_route *route) {
    if (head->member_count == 0 && route != NULL)
        add_routed(words, NULL, route, route->address.port);
    for (size_t i = 0; i < head->member_count; i++) {
        const struct address *member = &head->members[i];
        bool is_loopback = address_is_loopback(member);
        if (!is_loopback && (route == NULL || shares_names(head, route)))
            add_word(words, bytes_of_text(address_text(member).text));
        else if (!is_loopback)
            add_routed(words, member, route, route->address.port);
        else if (route != NULL)
            add_routed(words, NULL, route,
                       is_direct(head, route) ? member->port : route->address.port);
    }
}

const char *backup_contents_add(struct backup_contents *contents, const struct dump_scan *scan,
                                const struct backup_route *route) {
    const struct dump_head *head = &scan->head;
    struct bytes id = bytes_of_text(head->id);
    if (scan->problem != NULL) return scan->problem;
    if (head->is_incomplete) return "was written during a restore or a full sync, and lacks keys";
    if (contents->file_count == 0)
        contents->first = *head;
    else if (head->cut[0] == '\0' || strcmp(head->cut, contents->first.cut) != 0)
        return "is not from the same moment as shard-0.rdb";
    if (share_word(id, buffer_bytes(&contents->ids))) return "is from the same shard as another";
    add_word(&contents->ids, id);
    add_addresses(&contents->addresses, head, route);
    contents->keys = contents->keys < 0 || scan->keys < 0 ? -1 : contents->keys + scan->keys;
    contents->size += scan->size;
    contents->file_count++;
    return NULL;
}

struct backup_description backup_contents_describe(const struct backup_contents *contents) {
    int64_t time_ms = contents->first.time_ms;
    return (struct backup_description){buffer_bytes(&contents->ids),
                                       buffer_bytes(&contents->addresses),
                                       time_ms > 0 ? time_ms : -1, contents->keys};
}

void backup_contents_clear(struct backup_contents *contents) {
    buffer_clear(&contents->ids);
    buffer_clear(&contents->addresses);
    *contents = (struct backup_contents){};
}

void backup_list_members(const struct dump_head *head, const struct backup_route *route,
                         struct buffer *addresses) {
    bool is_local = is_direct(head, route) && address_is_loopback(&route->address);
    for (size_t i = 0; i < head->member_count && route->socket == NULL; i++) {
        struct address member = head->members[i];
        if (address_is_loopback(&member) && !is_local) continue;
        buffer_append(addresses, &member, sizeof(member));
        /* With both port and tls-port, the members may be listed with the one without TLS. */
        member.port = route->address.port;
        if (route->has_tls && !is_direct(head, route))
            buffer_append(addresses, &member, sizeof(member));
    }
}

bool backup_parse_node(struct address *address, struct bytes text) {
    const char *colon = text.size == 0 ? NULL : memrchr(text.data, ':', text.size);
    if (colon == NULL) return false;
    struct bytes host = bytes_of(text.data, (size_t)(colon - text.data));
    struct address parsed;
    return address_parse(&parsed, host, DEFAULT_PORT) &&
           address_make(address, bytes_of_text(parsed.host),
                        text_number(bytes_slice(text, host.size + 1, SIZE_MAX)));
}

/* Without addresses, a different ID proves nothing, because a restore or a recovery changes it. */
bool backup_is_foreign(const struct backup_description *old, const struct backup_description *own) {
    return old->addresses.size > 0 && !share_word(old->ids, own->ids) &&
           !share_word(old->addresses, own->addresses);
}

int backup_compare_names(const char *a, const char *b) {
    size_t number_at = strlen("backup-20231114T221320Z-");
    int order = strncmp(a, b, number_at);
    if (order != 0) return order;
    long long first = strtoll(a + number_at, NULL, 10), second = strtoll(b + number_at, NULL, 10);
    return first == second ? strcmp(a, b) : first < second ? -1 : 1;
}

/* Returns the number of the slots in "FIRST-LAST" or "SLOT", or -1 if one is invalid or taken. */
static int64_t take_slots(struct bytes range, bool is_taken[static SLOT_COUNT]) {
    struct bytes start;
    text_split(&range, '-', &start);
    int64_t first = text_number(start), last = range.size == 0 ? first : text_number(range);
    if (first < 0 || last < first || last >= SLOT_COUNT) return -1;
    for (int64_t slot = first; slot <= last; slot++) {
        if (is_taken[slot]) return -1;
        is_taken[slot] = true;
    }
    return last - first + 1;
}

/* Any white space separates words, so CRLF and indentation do no harm. Empty at the end. */
static struct bytes take_word(struct bytes *line) {
    size_t start = 0, end;
    while (start < line->size && byte_is_space(line->data[start]))
        start++;
    for (end = start; end < line->size && !byte_is_space(line->data[end]);)
        end++;
    struct bytes word = bytes_slice(*line, start, end - start);
    *line = bytes_slice(*line, end, SIZE_MAX);
    return word;
}

const char *backup_check_manifest(struct bytes text, size_t *file_count) {
    bool is_taken[SLOT_COUNT] = {};
    int64_t total = 0;
    *file_count = 0;
    text_skip(&text, "\xef\xbb\xbf");
    for (struct bytes line, word; text_split(&text, '\n', &line);) {
        if ((word = take_word(&line)).size == 0) continue;
        char name[32];
        snprintf(name, sizeof(name), "shard-%zu.rdb", (*file_count)++);
        if (!text_is(word, name) || take_word(&line).size == 0)
            return "lacks a line, or has an invalid one";
        while ((word = take_word(&line)).size > 0) {
            int64_t count = take_slots(word, is_taken);
            if (count < 0) return "has an invalid slot, or one slot twice";
            total += count;
        }
    }
    return total == SLOT_COUNT ? NULL : "does not cover all slots";
}
