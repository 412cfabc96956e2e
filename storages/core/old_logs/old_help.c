/* old_help.c: see old_help.h. Never change these texts. */
#include "storages/core/old_logs/old_help.h"

static const char *const object_lines[] = {
    "OBJECT <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "ENCODING <key>",
    "    Return the kind of internal representation used in order to store the value",
    "    associated with a <key>.",
    "FREQ <key>",
    "    Return the access frequency index of the <key>. The returned integer is",
    "    proportional to the logarithm of the recent access frequency of the key.",
    "IDLETIME <key>",
    "    Return the idle time of the <key>, that is the approximated number of",
    "    seconds elapsed since the last access to the key.",
    "REFCOUNT <key>",
    "    Return the number of references of the value associated with the specified",
    "    <key>.",
};

enum { METADATA_LINES = 4 }; /* the last ones of pubsub_lines */

static const char *const pubsub_lines[] = {
    "PUBSUB <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "CHANNELS [<pattern>]",
    "    Return the currently active channels matching a <pattern> (default: '*').",
    "NUMPAT",
    "    Return number of subscriptions to patterns.",
    "NUMSUB [<channel> ...]",
    "    Return the number of subscribers for the specified channels, excluding",
    "    pattern subscriptions(default: no channels).",
    "SHARDCHANNELS [<pattern>]",
    "    Return the currently active shard level channels matching a <pattern> (default: '*').",
    "SHARDNUMSUB [<shardchannel> ...]",
    "    Return the number of subscribers for the specified shard level channel(s)",
    "SETMETA <channel> <value> [IFEQ <old>]",
    "    Attach a value to this connection's subscription to <channel>.",
    "SUBSCRIBERS <channel>",
    "    Return the node, client id and metadata of each subscriber of <channel>.",
};

static void reply_lines(struct reply *reply, const char *const *lines, size_t count) {
    reply_array(reply, count + 2);
    for (size_t i = 0; i < count; i++)
        reply_simple(reply, lines[i]);
    reply_simple(reply, "HELP");
    reply_simple(reply, "    Prints this help.");
}

void old_help_reply_object(struct reply *reply) {
    reply_lines(reply, object_lines, COUNT_OF(object_lines));
}

void old_help_reply_pubsub(struct reply *reply, bool lists_metadata) {
    size_t left_out = lists_metadata ? 0 : METADATA_LINES;
    reply_lines(reply, pubsub_lines, COUNT_OF(pubsub_lines) - left_out);
}
