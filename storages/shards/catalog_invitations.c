/* catalog_invitations.c: see catalog_invitations.h.
 *
 * An invitation is the number of a receipt whose text is the shard's id. Its key is not an id, so
 * releases of LEVEL_OF_CATALOG pass it on unchanged. */
#include "storages/shards/catalog_invitations.h"

#define INVITATION_KEY BYTES("invited")

/* SHARD_NOBODY if the shard is unknown. */
static uint8_t invited_shard(const struct shard_state *state, const struct catalog_note *note) {
    struct shard_id id;
    struct wire wire = {.rest = note->text};
    wire_copy(&wire, &id, sizeof(id));
    return wire.is_malformed ? SHARD_NOBODY : shard_state_find(state, &id);
}

uint64_t catalog_invitation(const struct shard_state *state, uint8_t shard) {
    struct bytes rest = buffer_bytes(&state->catalog.head.receipts);
    for (struct catalog_note note; catalog_note_next(&rest, &note);)
        if (bytes_equal(note.key, INVITATION_KEY) && invited_shard(state, &note) == shard)
            return note.number;
    return 0;
}

struct replacement {
    const struct shard_state *state;
    uint8_t shard;
};

static bool is_obsolete(const struct catalog_note *note, const void *context) {
    const struct replacement *replacement = context;
    if (!bytes_equal(note->key, INVITATION_KEY)) return false;
    uint8_t shard = invited_shard(replacement->state, note);
    return shard == replacement->shard || shard == SHARD_NOBODY ||
           replacement->state->records[shard].standing == STANDING_LOST;
}

static void replace_invitation(struct shard_state *state, uint8_t shard, uint64_t invitation) {
    struct buffer *receipts = &state->catalog.head.receipts;
    struct bytes id = bytes_of(&state->records[shard].id, sizeof(struct shard_id));
    catalog_notes_remove(receipts, is_obsolete, &(struct replacement){state, shard});
    if (invitation != 0)
        catalog_note_append(receipts, (struct catalog_note){INVITATION_KEY, invitation, id});
}

void catalog_invite(struct shard_state *state, uint8_t shard, uint64_t invitation) {
    if (!shard_state_is_home(state) || !shard_state_shares_catalog(state) ||
        catalog_invitation(state, shard) == invitation)
        return;
    replace_invitation(state, shard, invitation);
    shard_state_raise_catalog(state);
}

/* The value matches no content, so it does not admit the shard again once it is apart. */
void catalog_invite_first_home(struct shard_state *state) {
    replace_invitation(state, SHARD_SELF, UINT64_MAX);
}
