/* leader.c: `hamok leader`. */
#include "src/admin/client/request.h"
#include "src/admin/commands.h"
#include "src/admin/core/members.h"
#include "src/admin/survey.h"
#include "src/admin/terminal.h"

static int run(const struct invocation *invocation) {
    static struct view view; /* reachable for a leak checker */
    const struct target *target = target_open(invocation);
    const char *name = invocation->arguments[0];
    struct address address;
    view = survey(target);
    const char *fault = members_resolve(&view, name, &address);
    if (fault != NULL) misuse("write it like b.example or b.example:6379", "'%s' %s", name, fault);
    const struct node *node = members_find(&view, &address);
    if (!view.shards[node == NULL ? view.home_shard : node->shard].serves) survey_fail(&view);
    if (node == NULL) fail("use a name that hamok status shows", "%s is not a member", name);
    if (node->is_witness) fail("name a data node", "%s is a witness", name);
    if (!members_works(node)) fail(request_advice(), "%s is not a working voter", name);

    /* Any node forwards it to the leader. This one survives the loss of the leader. */
    const struct node *contact = node->answer != NULL ? node : view_leader(&view, node->shard);
    if (contact == NULL) survey_fail(&view);
    request(target, contact, WORDS("RAFT", "TRANSFER", formatted("%lld", (long long)node->id)));
    progress("%s is the leader", node->name);
    return 0;
}

const struct command leader_command = {
    .name = "leader",
    .arguments = "HOST",
    .summary = "make a data node the leader of its group",
    .details =
        "Returns when the node leads. Writes pause briefly, and none fails. A later election may\n"
        "choose another node.\n",
    .arguments_min = 1,
    .arguments_max = 1,
    .run = run,
};
