/* test_sides.c: which groups are one cluster, and which of them a command may use. */
#include <criterion/criterion.h>

#include "src/admin/core/text.h"
#include "src/admin/core/view.h"

/* A node is "HOST GROUP FLAGS SHARDS": its group's letter, and the shards that it lists. Without
 * SHARDS it is not in cluster mode. Flags: s seed, u it serves, 0 no slots, f forgotten, r removed,
 * i the user may run only INFO, l it does not lead.
 *
 * The result has the members, and then each outsider with its standing. */
static const struct {
    const char *name, *nodes[4], *result;
} cases[] = {
    {"one group", {"a A su", "b A ul"}, "ab"},
    {"a recovery, and the old cluster", {"a A su", "b B su", "c B sul"}, "a b:rival c:rival split"},
    {"the same for a restricted user", {"a A sui", "b B sui"}, "a b:rival split"},
    {"a follower with another replication ID", {"a A sui", "b B suil"}, "a b:other"},
    {"one old node has no quorum", {"b B s", "a A su"}, "a b:other"},
    {"a named node does not replace the seed", {"b B s", "a A u"}, "b a:rival"},
    {"a new machine", {"a A su", "d 0 s"}, "a d:none"},
    {"a removed node", {"a A su", "d A slr"}, "a d:removed"},
    {"shards", {"a A su AB", "b B u AB"}, "ab"},
    {"a shard without a leader", {"a A su AB", "b B - B"}, "ab"},
    {"a shard that only one has met", {"a A su AB", "b B u ABC", "c C su ABC"}, "ab"},
    {"a shard that has just joined", {"c C su0 AC", "a A su A"}, "a c:other"},
    {"a group that has not joined", {"c C su0 C", "a A su A"}, "a c:joining"},
    {"only that group", {"c C su0 C"}, "c joining"},
    {"a drained shard", {"c C su0f AC", "a A su A"}, "a c:removed"},
    {"only that shard", {"c C su0f AC", "a A u A"}, "c a:rival removed"},
    {"a replaced shard returns", {"c C su AC", "a A u AB", "b B u AB"}, "c a:rival b:rival split"},
    {"an outdated list",
     {"a A su ABC", "b B - ABD", "c C u ABC", "d D su ABD"},
     "abc d:rival split"},
    {"shards have forced each other out", {"a A su A", "b B su B"}, "a b:rival split"},
};

static void add_group_lines(struct buffer *info, const char *const *nodes, const char *node) {
    buffer_append_format(info, "raft_num_nodes:1\nraft_node_id:%d\n", node[0]);
    for (size_t i = 0; i < 4 && nodes[i] != NULL; i++)
        if (nodes[i][2] == node[2] && strchr(nodes[i] + 4, 'r') == NULL)
            buffer_append_format(info, "raft_node%zu:id=%d,addr=%c,port=6379\n", i, nodes[i][0],
                                 nodes[i][0]);
}

static void add_answer(struct view *view, const char *const *nodes, const char *node) {
    struct answer *answer = view_add_answer(view, &(struct address){{node[0]}, DEFAULT_PORT});
    struct bytes shards = bytes_of_text(node + 4), flags;
    text_split(&shards, ' ', &flags);
    int serves = text_contains(flags, "u"), slots = !text_contains(flags, "0");
    answer->failure = FAILURE_NONE;
    answer->is_seed = text_contains(flags, "s");
    if (!text_contains(flags, "i")) buffer_append_format(&answer->status, "cluster %c", node[2]);
    buffer_append_format(&answer->info,
                         "master_replid:%c\nraft_serves:%d\nraft_participates:%d\nraft_role:%s\n"
                         "raft_state:%s\n",
                         node[2], serves, serves, text_contains(flags, "l") ? "-" : "leader",
                         text_contains(flags, "r") ? "removed" : "up");
    add_group_lines(&answer->info, nodes, node);
    if (shards.size == 0) return;
    buffer_append_format(&answer->info,
                         "cluster_shard_id:%c\ncluster_shards:%zu\ncluster_slots_owned:%d\n"
                         "cluster_shard_state:%s\nown_shard:id=%c\n",
                         node[2], shards.size, slots,
                         text_contains(flags, "f") ? "forgotten" : "member", node[2]);
    for (size_t i = 0; i < shards.size; i++)
        if (shards.data[i] != node[2])
            buffer_append_format(&answer->info, "shard%zu:id=%c\n", i, shards.data[i]);
}

Test(sides, separate_the_clusters) {
    static const char *const names[] = {[STANDING_NO_GROUP] = "none",
                                        [STANDING_NOT_JOINED] = "joining",
                                        [STANDING_REMOVED] = "removed",
                                        [STANDING_OTHER] = "other",
                                        [STANDING_RIVAL] = "rival"};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct view view = {0};
        for (size_t k = 0; k < 4 && cases[i].nodes[k] != NULL; k++)
            add_answer(&view, cases[i].nodes, cases[i].nodes[k]);
        view_build(&view, 0);
        struct buffer out = {0};
        for (size_t k = 0; k < view.node_count; k++)
            buffer_append_format(&out, "%s", view.nodes[k].name);
        for (size_t k = 0; k < view.outsider_count; k++)
            buffer_append_format(&out, " %s:%s", view.outsiders[k].name,
                                 names[view.outsiders[k].standing]);
        if (view.standing != STANDING_MEMBER)
            buffer_append_format(&out, " %s", names[view.standing]);
        if (view.is_split) buffer_append_format(&out, " split");
        cr_expect(text_is(buffer_bytes(&out), cases[i].result), "%s: %.*s", cases[i].name,
                  SPAN(out));
        buffer_clear(&out);
        view_clear(&view);
    }
}
