/* stream_defragment.c: item_class.defragment of streams.
 *
 * The step's cursor counts parts: the blocks, and each consumer group. A group's delivery index and
 * the records of XADD IDMP stay in place. */
#include "storages/core/structures/block_view.h"
#include "storages/stream/stream.h"
#include "storages/stream/stream_groups.h"

struct stream_cursor {
    uint64_t trees_left;   /* of the current group; 0 at its beginning */
    struct stream_id last; /* the highest ID in the current tree that has yet to be visited */
};
_Static_assert(sizeof(struct stream_cursor) == sizeof((struct defragment_step){0}.state), "state");

/* The functions below return true when they have finished. */

/* `stream` is NULL unless the tree is that of its blocks. */
static bool defragment_tree(struct id_tree *tree, const struct stream *stream,
                            struct stream_cursor *cursor, struct defragment_step *step) {
    while (step->budget > 0) {
        defragment_spend(step, 1);
        id_tree_defragment_path(tree, cursor->last, step);
        struct id_cursor at = id_tree_seek_back(tree, cursor->last);
        for (const struct id_node *leaf = at.leaf; leaf != NULL && at.leaf == leaf;
             id_cursor_previous(&at)) {
            if (stream == NULL) continue;
            struct block_record *record = id_cursor_record(at);
            record->block = defragment_block(step, record->block);
            block_moved(stream->view, record->block, record->place);
            defragment_spend(step, 1);
        }
        const struct stream_id *next = id_cursor_record(at);
        cursor->last = next == NULL ? stream_id_max : *next;
        if (next == NULL) return true;
    }
    return false;
}

/* Returns the group's tree with this number. If that is a consumer's, the consumer may move. */
static struct id_tree *visit_tree(struct stream_group *group, uint64_t number,
                                  struct defragment_step *step) {
    if (number == group->consumer_count) return &group->pending;
    if (number > group->consumer_count) return &group->nacked;
    struct stream_consumer *consumer = defragment_block(step, group->consumers[number]);
    group->consumers[number] = group->numbered[consumer->number] = consumer;
    return &consumer->pending;
}

static bool defragment_group(struct stream_group **slot, struct stream_cursor *cursor,
                             struct defragment_step *step) {
    struct stream_group *group = *slot = defragment_block(step, *slot);
    group->consumers = defragment_block(step, group->consumers);
    group->numbered = defragment_block(step, group->numbered);
    uint64_t trees = 2ull + group->consumer_count;
    if (cursor->trees_left == 0 || cursor->trees_left > trees) cursor->trees_left = trees;
    for (; cursor->trees_left > 0; cursor->trees_left--)
        if (!defragment_tree(visit_tree(group, cursor->trees_left - 1, step), NULL, cursor, step))
            return false;
    return true;
}

static void defragment_group_list(struct stream *stream, struct defragment_step *step) {
    struct stream_groups *groups = defragment_block(step, stream->groups);
    if (groups == stream->groups) return;
    stream->groups = groups;
    for (uint32_t i = 0; i < groups->count; i++)
        groups->at[i]->owner = groups;
}

void *stream_defragment(void *value, struct defragment_step *step) {
    struct stream *stream = value;
    struct stream_cursor cursor = {.last = stream_id_max};
    if (step->left > 0) memcpy(&cursor, step->state, sizeof(cursor));
    if (stream->view == NULL) stream = defragment_block(step, stream);
    /* A view may point into the groups. */
    uint32_t group_count = step->has_view ? 0 : stream_groups_count(stream->groups);
    step->has_postponed |= group_count < stream_groups_count(stream->groups);
    if (group_count > 0 && step->left == 0) defragment_group_list(stream, step);
    defragment_resume(step, 1ull + group_count);
    while (step->left > 1 && defragment_group(&stream->groups->at[step->left - 2], &cursor, step))
        step->left--;
    if (step->left == 1 && defragment_tree(&stream->blocks, stream, &cursor, step)) step->left = 0;
    memcpy(step->state, &cursor, sizeof(cursor));
    return stream;
}
