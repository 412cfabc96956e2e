/* catalog_repeats.c: see catalog_repeats.h.
 *
 * A note's key is a hash of the command (8 bytes) and the id of a shard that has sent it. Its
 * number is the change's subject, and its text the reply. */
#include "storages/shards/catalog_repeats.h"

#include "base/hash.h"
#include "storages/core/rdb/rdb_dump.h"

enum { REPEATS_BYTES_MAX = 32 << 10 }; /* Changing it needs a feature level. */

/* A subject is a kind, which stands for all of that kind, plus KINDS times the hash of a name. */
enum subject_kind { KIND_SETTINGS, KIND_USERS, KIND_LIBRARIES, KINDS = 4 };

static bool is_named(const struct command_call *call, const char *name) {
    return strcmp(call->command->name, name) == 0;
}

static bool changes_libraries(const struct command_call *call) {
    return strncmp(call->command->name, "function|", strlen("function|")) == 0;
}

/* In the log, ACL SETUSER names a password by its hash. Its rules begin at the fifth argument. */
static bool removes_password(const struct command_call *call) {
    if (!is_named(call, "raft|user")) return false;
    for (uint32_t i = 4; i < call->count; i++)
        if (call->args[i].size > 0 && call->args[i].data[0] == '!') return true;
    return false;
}

static uint64_t named_subject(enum subject_kind kind, struct bytes name) {
    return kind + KINDS * hash_bytes(name, 0);
}

static uint64_t subject_of_load(struct bytes text) {
    struct buffer name = {0}, complaint = {0};
    uint64_t subject = library_read_name(text, &name, &complaint)
                           ? named_subject(KIND_LIBRARIES, buffer_bytes(&name))
                           : KIND_LIBRARIES;
    buffer_clear(&name);
    buffer_clear(&complaint);
    return subject;
}

static uint64_t subject_of(const struct command_call *call) {
    if (is_named(call, "function|load")) return subject_of_load(call->args[call->count - 1]);
    if (is_named(call, "function|delete")) return named_subject(KIND_LIBRARIES, call->args[2]);
    if (changes_libraries(call)) return KIND_LIBRARIES;
    if (is_named(call, "raft|user") || is_named(call, "raft|password") ||
        (is_named(call, "acl|deluser") && call->count == 3))
        return named_subject(KIND_USERS, call->args[2]);
    return is_named(call, "raft|set") ? KIND_SETTINGS : KIND_USERS;
}

static bool is_undone(const struct catalog_note *note, const void *context) {
    uint64_t subject = *(const uint64_t *)context;
    return note->number % KINDS == subject % KINDS &&
           (note->number == subject || note->number < KINDS || subject < KINDS);
}

struct repeat_key {
    uint64_t command;
    struct shard_id sender;
};

static struct repeat_key key_of(const struct command_call *call, const struct shard_id *sender) {
    struct repeat_key key = {.command = call->command->id, .sender = *sender};
    for (uint32_t i = 2; i < call->count; i++)
        key.command = hash_bytes(call->args[i], key.command);
    return key;
}

/* Replaces the reply if only other shards have sent this command. */
static bool reuse_reply(const struct buffer *repeats, const struct repeat_key *key,
                        struct buffer *reply) {
    struct bytes rest = buffer_bytes(repeats), earlier = {0};
    for (struct catalog_note note; catalog_note_next(&rest, &note);) {
        if (bytes_equal(note.key, bytes_of(key, sizeof(*key)))) return false;
        if (note.key.size == sizeof(*key) && load_u64(note.key.data) == key->command)
            earlier = note.text;
    }
    if (earlier.size == 0) return false;
    reply->size = 0;
    buffer_append_bytes(reply, earlier);
    return true;
}

/* Programs for releases without a catalog copy the libraries to a shard that has no slots yet. */
static bool copies_to_new_shard(const struct command_call *call, const struct shard_id *sender) {
    const struct shard_state *state = storages_shards(call->storages);
    if (!is_named(call, "function|restore") || call->count != 3 ||
        shard_state_count_slots(state, shard_state_find(state, sender)) > 0)
        return false;
    struct buffer dump = {0};
    dump_write_libraries(storages_libraries(call->storages), &dump);
    dump_seal(&dump);
    bool is_copy = bytes_equal(buffer_bytes(&dump), call->args[2]);
    buffer_clear(&dump);
    return is_copy;
}

bool catalog_repeats_note(const struct command_call *call, const struct shard_id *sender,
                          bool has_changed_content, struct buffer *reply) {
    struct buffer *repeats = &storages_shards(call->storages)->catalog.head.repeats;
    uint64_t subject = subject_of(call);
    if (has_changed_content) catalog_notes_remove(repeats, is_undone, &subject);
    if (!changes_libraries(call) && !is_named(call, "acl|deluser") && !removes_password(call))
        return has_changed_content;
    struct repeat_key key = key_of(call, sender);
    if (!has_changed_content && !reuse_reply(repeats, &key, reply)) {
        if (!copies_to_new_shard(call, sender)) return false;
        reply->size = 0;
        buffer_append_bytes(reply, BYTES("+OK\r\n"));
        return false;
    }
    catalog_note_append(
        repeats, (struct catalog_note){bytes_of(&key, sizeof(key)), subject, buffer_bytes(reply)});
    catalog_notes_trim(repeats, REPEATS_BYTES_MAX);
    return true;
}
