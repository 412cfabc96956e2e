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
