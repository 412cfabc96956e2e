/* members.c: see members.h. */
#include "src/admin/core/members.h"

#include "src/admin/core/text.h"

enum { MEMBERS_MAX = 16 };

struct view members_of_shard(const struct view *view, size_t shard) {
    struct view group = *view;
    group.shards += shard;
    group.shard_count = 1;
    group.home_shard = 0;
    group.nodes += group.shards->first;
    group.node_count = group.shards->count;
    return group;
}

const char *members_resolve(const struct view *view, const char *text, struct address *address) {
    struct address other;
    if (!address_parse(address, bytes_of_text(text), 1) ||
        !address_parse(&other, bytes_of_text(text), 2))
        return "is not a valid HOST or HOST:PORT";
    if (address->port == other.port) return NULL;
    address->port = 0;
    for (size_t i = 0; i < view->node_count; i++) {
        const struct address *member = view_address(&view->nodes[i]);
        if (strcmp(member->host, address->host) != 0) continue;
        if (address->port != 0 && address->port != member->port)
            return "has several members, so it needs a port";
        address->port = member->port;
    }
    if (address->port == 0) address->port = view->nodes[0].address.port;
    return NULL;
}

const struct node *members_find(const struct view *view, const struct address *address) {
    const struct node *found = NULL;
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++)
        if (address_equal(view_address(node), address) && (found == NULL || !node->is_voter))
            found = node;
    return found;
}

bool members_are_incomplete(const struct view *view) {
    for (size_t i = 0; i < view->shard_count; i++)
        if (view->shards[i].reporter == NULL) return true;
    return false;
}

bool members_works(const struct node *node) {
    return node->is_voter && node->state <= NODE_LAGGING;
}

bool members_is_lost(const struct node *node) {
    if (node->answer == NULL && node->state == NODE_NOT_READY) return true;
    return node->state == NODE_JOINING || node->state == NODE_BOOTSTRAPPING ||
           node->state == NODE_DISK_STALLED || node->state >= NODE_DAMAGED;
}

int members_count_voters(const struct view *view, const struct node *except) {
    int count = 0;
    for (size_t i = 0; i < view->node_count; i++)
        count += view->nodes[i].is_voter && &view->nodes[i] != except;
    return count;
}

bool members_has_other_data(const struct view *view, const struct node *node) {
    for (const struct node *other = view->nodes; other < view->nodes + view->node_count; other++)
        if (other != node && other->is_voter && !other->is_witness) return true;
    return false;
}

void members_list(const struct view *view, const struct address *added, const struct node *removed,
                  struct buffer *list) {
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++)
        if (node->is_voter && node != removed &&
            (added == NULL || !address_equal(view_address(node), added)))
            buffer_append_format(list, "%s,", address_text(view_address(node)).text);
    if (added != NULL) buffer_append_format(list, "%s,", address_text(added).text);
    if (list->size > 0) list->size--;
    buffer_append_byte(list, '\0');
}

void members_list_meet(const struct view *view, const struct machine *joining, size_t count,
                       struct buffer *list) {
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++)
        if (node->is_voter && !node->is_witness)
            buffer_append_format(list, "%s,", address_text(view_address(node)).text);
    for (size_t i = 0; i < count; i++)
        if (!joining[i].is_witness && members_find(view, &joining[i].address) == NULL)
            buffer_append_format(list, "%s,", address_text(&joining[i].address).text);
    if (list->size > 0) list->size--;
    buffer_append_byte(list, '\0');
}

const char *members_shard_fault(const struct view *view, const struct machine *machines,
                                size_t count) {
    size_t witnesses = 0;
    for (size_t i = 0; i < count; i++) {
        witnesses += machines[i].is_witness;
        if (members_find(view, &machines[i].address) != NULL)
            return "one of them is a member of another shard";
        for (size_t k = 0; k < i; k++)
            if (address_equal(&machines[i].address, &machines[k].address))
                return "one of them is named twice";
    }
    if (count > MEMBERS_MAX) return "a shard has at most 16 members";
    if (count % 2 == 0) return "an even number tolerates no more failures than one less";
    return 2 * witnesses < count ? NULL : "it needs more data nodes than witnesses";
}

const char *members_removal_fault(const struct view *view, const struct node *node) {
    int working = 0, working_data = 0;
    for (const struct node *other = view->nodes; other < view->nodes + view->node_count; other++) {
        if (other == node || !other->is_voter) continue;
        working += members_works(other);
        working_data += members_works(other) && !other->is_witness;
    }
    if (!node->is_voter) return NULL;
    if (!members_has_other_data(view, node)) return "it is the last data node";
    if (working_data == 0) return "no other data node works";
    return 2 * working > members_count_voters(view, node)
               ? NULL
               : "too few of the other voters work for a quorum";
}

enum add_step members_add_step(const struct view *view, const struct address *address,
                               bool replaces_itself) {
    const struct node *node = members_find(view, address), *contact = view_data_node(view);
    if (!view->shards[0].serves || contact == NULL || !contact->serves) return ADD_AWAIT_LEADER;
    if (node == NULL) return ADD_JOIN;
    /* The cluster drops the old member at an address in the step that promotes the new one. */
    for (const struct node *other = view->nodes; other < view->nodes + view->node_count; other++)
        if (other != node && address_equal(&other->address, &node->address)) return ADD_AWAIT_VOTER;
    if (node->state == NODE_JOINING || (replaces_itself && members_is_lost(node)))
        return ADD_REPLACE;
    /* A witness may have a password that we do not know. */
    return members_works(node) && (node->serves || node->is_witness) ? ADD_FINISH : ADD_AWAIT_VOTER;
}
