/* directives.c: see directives.h. */
#include "src/admin/core/directives.h"

#include "base/glob.h"
#include "src/admin/core/text.h"

#define CUTS_LINKS                                                                                 \
    "could disconnect the nodes from each other",                                                  \
        "edit each node's file, and restart the nodes one by one. For TLS, see "                   \
        "reference/access.md in the manual"
#define PER_NODE                                                                                   \
    "is meant to differ between the nodes",                                                        \
        "run CONFIG SET and CONFIG REWRITE on one node, with: hamok cli -h HOST"

/* The first match applies. */
static const struct directive_rule rules[] = {
    {"requirepass", "is the password of a user", "run: hamok password default"},
    {"raft-secret", "has its own command", "run: hamok rotate-secret"},
    {"cluster", "lists the members", "run hamok add or hamok remove"},
    {"databases", "has its own command", "run: hamok cli RAFT SET databases NUMBER"},
    {"bind", CUTS_LINKS},
    {"bind-source-addr", CUTS_LINKS},
    {"port", CUTS_LINKS},
    {"tls-port", CUTS_LINKS},
    {"tls-cluster", CUTS_LINKS},
    {"tls-*cert-*", CUTS_LINKS},
    {"tls-*key-file*", CUTS_LINKS},
    {"*-announce-ip", PER_NODE},
    {"cluster-announce-hostname", PER_NODE},
    {"cluster-announce-client-ipv?", PER_NODE},
    {"raft-priority", PER_NODE},
    {"masterauth", .is_secret = true},
    {"primaryauth", .is_secret = true},
    {"sentinel-requirepass", .is_secret = true},
    /* hamok-init omits these from a witness's file too. */
    {"maxmemory", .skips_witnesses = true},
    {"memory-limit", .skips_witnesses = true},
    {"raft-history*", .skips_witnesses = true},
};

const struct directive_rule *directive_rule(const char *name) {
    static const struct directive_rule ordinary;
    for (size_t i = 0; i < COUNT_OF(rules); i++)
        if (glob_match(bytes_of_text(rules[i].pattern), bytes_of_text(name), true))
            return &rules[i];
    return &ordinary;
}

static bool is_plain(char byte) {
    return byte > ' ' && byte < 127 && strchr("\"'\\#", byte) == NULL;
}

static void append_value(struct buffer *out, const char *value) {
    bool needs_quotes = value[0] == '\0';
    for (const char *at = value; *at != '\0'; at++)
        needs_quotes |= !is_plain(*at);
    if (needs_quotes) buffer_append_byte(out, '"');
    for (const char *at = value; *at != '\0'; at++)
        buffer_append_format(out, is_plain(*at) || *at == ' ' ? "%c" : "\\x%02x",
                             (unsigned char)*at);
    if (needs_quotes) buffer_append_byte(out, '"');
}

/* Removes the first word if it is this one. */
static bool skip_word(struct bytes *line, const char *word) {
    return text_skip(line, word) && text_skip(line, " ");
}

void directives_set(struct bytes text, const char *name, const char *value, struct buffer *out) {
    for (struct bytes line; text_split(&text, '\n', &line);) {
        struct bytes rest = line;
        if (!skip_word(&rest, name)) buffer_append_format(out, "%.*s\n", SPAN(line));
    }
    buffer_append_format(out, "%s ", name);
    append_value(out, value);
    buffer_append_byte(out, '\n');
}

void directives_set_password(struct bytes text, const char *user, const char *hash,
                             struct buffer *out) {
    for (struct bytes line, word; text_split(&text, '\n', &line);) {
        struct bytes rest = line;
        if (!skip_word(&rest, "user") || !skip_word(&rest, user)) {
            buffer_append_format(out, "%.*s\n", SPAN(line));
            continue;
        }
        buffer_append_format(out, "user %s", user);
        while (text_split(&rest, ' ', &word))
            if (!text_skip(&word, "#") && !text_skip(&word, ">"))
                buffer_append_format(out, " %.*s", SPAN(word));
        buffer_append_format(out, " #%s\n", hash);
    }
}
