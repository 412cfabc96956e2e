/* batch.c: an open batch grows inside one chunk. When the next record does not fit, the body moves
 * to a larger chunk: rare, since a turn's commands usually fit what is left. */
#include "src/replica/state/batch.h"

#include "base/hash.h"
#include "base/memory.h"
#include "src/replica/state/source_entry.h"
#include "src/replica/state/watches.h"
#include "storages/core/command/once_syntax.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/storages.h"

/* No record has room for so many arguments. */
enum { RESTRICTIONS_SHIFT = 30, HAS_POSITION = 1 << 29 };

size_t command_record_size(const struct bytes *args, uint32_t count) {
    size_t size = COMMAND_RECORD_SIZE + (size_t)4 * count;
    for (uint32_t i = 0; i < count; i++)
        size += args[i].size;
    return size;
}

static void write_position(char *at, const struct round_position *position) {
    store_u64(at, position->round);
    store_u32(at + 8, position->start);
    store_u32(at + 12, position->end);
    store_u32(at + 16, position->queued);
    at[20] = position->has_multi;
}

char *command_record_write_head(char *at, const struct command_record *fields,
                                const struct bytes *args) {
    store_u16(at + 4, fields->id);
    at[6] = (char)fields->db;
    at[7] = (char)fields->flags;
    store_u64(at + 8, fields->client);
    store_u32(at + 16, fields->user);
    store_u32(at + 20, fields->count | (uint32_t)fields->restrictions << RESTRICTIONS_SHIFT);
    uint32_t arguments = fields->flags & RECORD_GROUP ? 0 : fields->count;
    char *sizes = at + COMMAND_RECORD_SIZE;
    size_t size = COMMAND_RECORD_SIZE + (size_t)4 * arguments;
    for (uint32_t i = 0; i < arguments; i++) {
        store_u32(sizes + (size_t)4 * i, (uint32_t)args[i].size);
        size += args[i].size;
    }
    if (UNLIKELY(fields->position.round != 0)) {
        store_u32(at + 20, load_u32(at + 20) | HAS_POSITION);
        write_position(at + size, &fields->position);
        size += ROUND_POSITION_SIZE;
    }
    store_u32(at, (uint32_t)size);
    return sizes + (size_t)4 * arguments;
}

void command_record_write(char *at, const struct command_record *fields, const struct bytes *args) {
    char *bytes = command_record_write_head(at, fields, args);
    uint32_t arguments = fields->flags & RECORD_GROUP ? 0 : fields->count;
    for (uint32_t i = 0; i < arguments; i++) {
        if (args[i].size > 0) memcpy(bytes, args[i].data, args[i].size);
        bytes += args[i].size;
    }
}

/* Takes the position, if there is one, off the `rest` of the record. */
static bool read_position(struct command_record *record, size_t *rest) {
    if ((record->count & HAS_POSITION) == 0) return true;
    record->count &= ~(uint32_t)HAS_POSITION;
    if (*rest < ROUND_POSITION_SIZE) return false;
    *rest -= ROUND_POSITION_SIZE;
    const char *at = record->sizes + *rest;
    struct round_position position = {load_u64(at), load_u32(at + 8), load_u32(at + 12),
                                      load_u32(at + 16), at[20] != 0};
    record->position = position;
    return position.round != 0 && position.start < position.end &&
           (record->flags & RECORD_IN_GROUP) == 0 && record->id != RECORD_ALLOWANCE &&
           position.queued <= (record->flags & RECORD_GROUP ? record->count : 0);
}

enum error command_record_read(struct bytes body, struct command_record *record) {
    if (body.size < COMMAND_RECORD_SIZE) return ERROR_TRUNCATED;
    const char *at = body.data;
    uint32_t size = load_u32(at);
    if (size < COMMAND_RECORD_SIZE || size > body.size) return ERROR_MALFORMED;
    *record = (struct command_record){
        .id = load_u16(at + 4),
        .db = (uint8_t)at[6],
        .flags = (uint8_t)at[7],
        .client = load_u64(at + 8),
        .user = load_u32(at + 16),
        .count = load_u32(at + 20),
        .size = size,
        .sizes = at + COMMAND_RECORD_SIZE,
    };
    size_t rest = size - COMMAND_RECORD_SIZE;
    if (record->flags & RECORD_GROUP) {
        record->bytes = record->sizes;
        /* Its count is not one of arguments, so no record that has arguments may get here. */
        bool may_open = record->id == RECORD_EXEC || record->id == RECORD_CANCELLED;
        return may_open && read_position(record, &rest) && rest == 0 ? ERROR_NONE : ERROR_MALFORMED;
    }
    if (UNLIKELY(record->count > rest / 4)) {
        record->restrictions = (uint8_t)(record->count >> RESTRICTIONS_SHIFT);
        record->count &= (1u << RESTRICTIONS_SHIFT) - 1;
        if (!read_position(record, &rest) || record->count > rest / 4) return ERROR_MALFORMED;
    }
    rest -= (size_t)4 * record->count;
    record->bytes = record->sizes + (size_t)4 * record->count;
    for (uint32_t i = 0; i < record->count; i++) {
        uint32_t argument = load_u32(record->sizes + (size_t)4 * i);
        if (argument > rest) return ERROR_MALFORMED;
        rest -= argument;
    }
    return rest == 0 ? ERROR_NONE : ERROR_MALFORMED;
}

void command_record_arguments(const struct command_record *record, struct bytes *args) {
    const char *at = record->bytes;
    for (uint32_t i = 0; i < record->count; i++) {
        uint32_t size = load_u32(record->sizes + (size_t)4 * i);
        args[i] = bytes_of(at, size);
        at += size;
    }
}

/* Search indexes and watches are each node's own. */
static bool is_logged_read(const struct command_record *record, const struct command *command) {
    return record->position.round != 0 &&
           (command->flags & (COMMAND_READS_INDEX | COMMAND_NO_MULTI)) == 0;
}

static enum error validate_command(const struct command_record *record,
                                   const struct command *command, bool in_group) {
    bool placed = command->place == COMMAND_LOG ||
                  (command->place == COMMAND_READ && (in_group || is_logged_read(record, command)));
    bool fits = command->run != NULL && command_arity_fits(command, record->count + 1);
    bool spoken = (record->flags & RECORD_PROTOCOL) >= 2;
    return placed && fits && spoken ? ERROR_NONE : ERROR_MALFORMED;
}

static bool is_allowance(const struct command_record *record) {
    if (record->count != 1 || load_u32(record->sizes) < ALLOWANCE_ARGUMENT_SIZE) return false;
    struct memory_gate gate;
    struct bytes rest = allowance_record_gate(record);
    if (rest.size > 0 && !memory_gate_read(&gate, rest)) return false;
    int64_t overshoot = (int64_t)load_u64(record->bytes + 8);
    return allowance_is_in_range((int64_t)load_u64(record->bytes)) && overshoot >= 0 &&
           allowance_is_in_range(overshoot) && (uint8_t)record->bytes[16] <= ALLOWANCE_REFUSING;
}

enum error command_record_validate(const struct command_record *record,
                                   const struct command_registry *registry, uint32_t group_left) {
    bool in_group = group_left > 0, valid;
    bool opens_group = record->flags & RECORD_GROUP;
    if (in_group && !(record->flags & RECORD_IN_GROUP)) return ERROR_MALFORMED;
    if (in_group && opens_group) return ERROR_MALFORMED;
    switch (record->id) {
    case RECORD_CANCELLED: /* with its group, if it opened one */
        return ERROR_NONE;
    case RECORD_LITERAL:
        valid = in_group && record->count == 1;
        break;
    case RECORD_GUARD: {
        struct bytes *args = memory_allocate((record->count + 1) * sizeof(*args));
        command_record_arguments(record, args);
        valid = in_group && guard_is_sound(args, record->count);
        memory_release(args);
        break;
    }
    case RECORD_OWN:
        valid = in_group && record->count == 0;
        break;
    case RECORD_TAKE:
    case RECORD_DECLINE:
        valid = !in_group && !opens_group && record->count == 0;
        break;
    case RECORD_LEDGER_OPEN:
    case RECORD_LEDGER_RESUME:
    case RECORD_LEDGER_END:
    case RECORD_LEDGER_RETURN:
        valid = !in_group && record->count == 2 && load_u32(record->sizes) == LEDGER_NUMBERS_SIZE;
        break;
    case RECORD_CLIENT_GONE:
        valid = !in_group && record->count == 0;
        break;
    case RECORD_ALLOWANCE:
        valid = !in_group && is_allowance(record);
        break;
    case RECORD_EXEC:
        valid = opens_group && record->count > 0;
        break;
    default: {
        const struct command *command = command_by_id(registry, record->id);
        if (command == NULL) return ERROR_VERSION;
        bool says_so = record->flags & RECORD_IN_GROUP;
        if (says_so != in_group) return ERROR_MALFORMED;
        return validate_command(record, command, in_group);
    }
    }
    return valid && (record->position.round == 0 || opens_group) ? ERROR_NONE : ERROR_MALFORMED;
}

bool batch_find_command(const char *image, uint32_t ordinal, struct command_record *record) {
    if (!entry_is_of_kind(image, REPLICA_ENTRY_BATCH)) return false;
    struct bytes body = entry_body(image);
    for (uint32_t at = 0; command_record_read(body, record) == ERROR_NONE; at++) {
        if (at == ordinal) return command_record_begins_unit(record);
        body = bytes_slice(body, record->size, SIZE_MAX);
    }
    return false;
}

static bool has_command(const char *image, const struct command_registry *registry,
                        bool (*matches)(const struct command *command)) {
    bool is_of_source = entry_is_of_kind(image, REPLICA_ENTRY_SOURCE);
    if (!entry_is_of_kind(image, REPLICA_ENTRY_BATCH) && !is_of_source) return false;
    struct bytes body = is_of_source ? source_entry_records(entry_body(image)) : entry_body(image);
    struct command_record record;
    while (command_record_read(body, &record) == ERROR_NONE) {
        const struct command *command = command_by_id(registry, record.id);
        if (command != NULL && matches(command)) return true;
        body = bytes_slice(body, record.size, SIZE_MAX);
    }
    return false;
}

/* ONCE may contain one. */
static bool is_script(const struct command *command) {
    return strcmp(command->group, "scripting") == 0 || command->id == COMMAND_ID_ONCE;
}

bool batch_has_script(const char *image, const struct command_registry *registry) {
    return has_command(image, registry, is_script);
}

static bool changes_catalog(const struct command *command) {
    return command->changes_catalog != NULL;
}

bool batch_may_change_catalog(const char *image, const struct command_registry *registry) {
    return has_command(image, registry, changes_catalog);
}

/* Lua's % and the sign of NaN differ. The other commands compute with a long double, which for a
 * blocking pop is its timeout. */
static bool depends_on_architecture(const struct command *command) {
    static const char *const names[] = {"hincrbyfloat", "incrbyfloat", "increx"};
    for (size_t i = 0; i < COUNT_OF(names); i++)
        if (strcmp(command->name, names[i]) == 0) return true;
    if (is_script(
            command)) /* CLIENT PAUSE WRITE lets the others into the log. They change no key. */
        return strncmp(command->name, "script|", 7) != 0 && strstr(command->name, "_ro") == NULL;
    return command->blocks_on != 0 && command->blocks_on != ITEM_STREAM;
}

bool batch_depends_on_architecture(const char *image, const struct command_registry *registry) {
    return has_command(image, registry, depends_on_architecture);
}

enum error batch_validate(struct bytes body, uint32_t count,
                          const struct command_registry *registry) {
    uint32_t group_left = 0;
    bool guard_is_next = false;
    for (; body.size > 0; count--) {
        struct command_record record;
        enum error error = count == 0 ? ERROR_MALFORMED : command_record_read(body, &record);
        if (error == ERROR_NONE) error = command_record_validate(&record, registry, group_left);
        if (error != ERROR_NONE) return error;
        /* Where a guard is announced it stands, and nowhere else. */
        if (record.id != RECORD_CANCELLED && (record.id == RECORD_GUARD) != guard_is_next)
            return ERROR_MALFORMED;
        guard_is_next = record.id == RECORD_EXEC && (record.flags & RECORD_GUARDED) != 0;
        if (group_left > 0) {
            group_left--;
        } else if (record.id == RECORD_EXEC) {
            group_left = record.count;
        }
        body = bytes_slice(body, record.size, SIZE_MAX);
    }
    return count == 0 && group_left == 0 ? ERROR_NONE : ERROR_MALFORMED;
}

/* Less than this left of a chunk is not worth opening a batch in. */
enum { BATCH_ROOM_MIN = CHUNK_SIZE / 64 };

struct batch *batch_create(struct chunk *chunk, uint64_t now_us) {
    struct batch *batch = memory_allocate_zeroed(sizeof(struct batch));
    batch->opened_us = now_us;
    size_t start = chunk == NULL ? 0 : (chunk->used + 7) & ~(size_t)7;
    if (chunk != NULL && start + ENTRY_HEADER_SIZE + BATCH_ROOM_MIN <= chunk->capacity) {
        batch->chunk = chunk_hold(chunk);
        batch->image = chunk->data + start;
        batch->body_capacity = chunk->capacity - start - ENTRY_HEADER_SIZE;
    }
    return batch;
}

struct batch *batch_create_apart(uint64_t now_us) {
    struct batch *batch = batch_create(NULL, now_us);
    batch->is_apart = true;
    return batch;
}

void batch_destroy(struct batch *batch) {
    if (batch == NULL) return;
    chunk_release(batch->chunk);
    chunk_release(batch->instead);
    memory_release(batch->slots);
    memory_release(batch);
}

static void batch_grow(struct batch *batch, size_t more) {
    size_t body = batch->body_size + more;
    /* As much room again as what is moved, so that little is moved twice. A large record gets only
     * a margin, so that a small one after it does not double the batch. */
    size_t margin = more > CHUNK_SIZE ? CHUNK_SIZE / 16 : 0;
    size_t capacity = ENTRY_HEADER_SIZE + body + batch->body_size + margin;
    if (capacity < CHUNK_CAPACITY && !batch->is_apart) capacity = CHUNK_CAPACITY;
    CHECK(body <= UINT32_MAX);
    struct chunk *chunk = chunk_create(capacity);
    if (batch->body_size > 0) {
        memcpy(chunk->data + ENTRY_HEADER_SIZE, batch->image + ENTRY_HEADER_SIZE, batch->body_size);
    }
    chunk_release(batch->chunk);
    batch->chunk = chunk;
    batch->image = chunk->data;
    batch->body_capacity = capacity - ENTRY_HEADER_SIZE;
}

void batch_reserve(struct batch *batch, size_t size) {
    if (batch->body_capacity - batch->body_size < size) batch_grow(batch, size);
}

void batch_remove(struct batch *batch, uint32_t ordinal, size_t offset) {
    CHECK(batch->number == 0 && ordinal < batch->count);
    char *record = batch->image + ENTRY_HEADER_SIZE + offset;
    size_t size = load_u32(record);
    batch->body_size -= size;
    batch->count--;
    memmove(record, record + size, batch->body_size - offset);
    memmove(&batch->slots[ordinal], &batch->slots[ordinal + 1],
            (batch->count - ordinal) * sizeof(struct batch_slot));
}

void batch_note_record(struct batch *batch, size_t size, struct session *session) {
    uint16_t id = load_u16(batch->image + ENTRY_HEADER_SIZE + batch->body_size + 4);
    if (id != batch->sole_id) batch->sole_id = batch->count <= batch->has_allowance ? id : 0;
    batch->body_size += size;
    if (batch->count == batch->slot_capacity) {
        batch->slot_capacity = batch->slot_capacity == 0 ? 64 : batch->slot_capacity * 2;
        batch->slots =
            memory_resize(batch->slots, batch->slot_capacity * sizeof(struct batch_slot));
    }
    batch->slots[batch->count++] = (struct batch_slot){.session = session};
}

void batch_move(struct batch *batch, struct chunk *chunk, char *image) {
    CHECK(batch->number == 0 && image >= chunk->data);
    if (batch->body_size > 0) {
        memcpy(image + ENTRY_HEADER_SIZE, batch->image + ENTRY_HEADER_SIZE, batch->body_size);
    }
    chunk_release(batch->chunk);
    batch->chunk = chunk;
    batch->image = image;
    batch->body_capacity = (size_t)(chunk->data + chunk->capacity - image) - ENTRY_HEADER_SIZE;
}

void batch_append(struct batch *batch, const struct command_record *fields,
                  const struct bytes *args, struct session *session) {
    CHECK(batch->number == 0);
    size_t size = fields->flags & RECORD_GROUP ? COMMAND_RECORD_SIZE
                                               : command_record_size(args, fields->count);
    size += round_position_size(&fields->position);
    if (batch->body_capacity - batch->body_size < size) batch_grow(batch, size);
    command_record_write(batch->image + ENTRY_HEADER_SIZE + batch->body_size, fields, args);
    batch_note_record(batch, size, session);
}

void batch_append_copy(struct batch *batch, struct bytes record, struct session *session) {
    CHECK(batch->number == 0);
    if (batch->body_capacity - batch->body_size < record.size) batch_grow(batch, record.size);
    memcpy(batch->image + ENTRY_HEADER_SIZE + batch->body_size, record.data, record.size);
    batch_note_record(batch, record.size, session);
}

static void write_header(char *image, uint64_t origin, uint64_t number, uint32_t flags,
                         struct bytes body, uint32_t count) {
    struct entry_header header = {
        .format = ENTRY_FORMAT,
        .type = ENTRY_DATA,
        .semantics = 1,
        .flags = flags,
        .origin = origin,
        .number = number,
        .body_size = (uint32_t)body.size,
        .count = count,
        .body_hash = hash_bytes(body, 0),
    };
    entry_header_write(image, &header);
}

void batch_seal(struct batch *batch, uint64_t origin, uint64_t number, uint32_t flags,
                uint64_t now_us) {
    CHECK(batch->number == 0 && number > 0);
    if (batch->chunk == NULL) batch_grow(batch, 0);
    batch->number = number;
    batch->sealed_us = now_us;
    struct bytes body = bytes_of(batch->image + ENTRY_HEADER_SIZE, batch->body_size);
    write_header(batch->image, origin, number, flags, body, batch->count);
    /* What is left of the chunk serves the next batch (replica.c keeps it). */
    batch->chunk->used =
        (size_t)(batch->image - batch->chunk->data) + ENTRY_HEADER_SIZE + batch->body_size;
}

void batch_give_up(struct batch *batch) {
    CHECK(batch->number > 0 && batch->instead == NULL);
    struct entry_header header;
    entry_header_read(batch->image, &header);
    batch->instead = chunk_create(ENTRY_HEADER_SIZE);
    batch->instead->used = ENTRY_HEADER_SIZE;
    write_header(batch->instead->data, header.origin, batch->number, header.flags,
                 (struct bytes){0}, 0);
}

void batch_cancel_sealed(struct batch *batch,
                         bool (*cancels)(void *context, const struct batch *batch, uint32_t ordinal,
                                         const struct command_record *record),
                         void *context) {
    CHECK(batch->number > 0 && batch->instead == NULL);
    size_t size = ENTRY_HEADER_SIZE + batch->body_size;
    struct chunk *copy = NULL;
    struct bytes rest = batch_body(batch);
    struct command_record record;
    for (uint32_t i = 0; command_record_take(&rest, &record); i++) {
        if (!cancels(context, batch, i, &record)) continue;
        if (copy == NULL) {
            copy = chunk_create(size);
            copy->used = size;
            memcpy(copy->data, batch->image, size);
        }
        store_u16(copy->data + size - rest.size - record.size + 4, RECORD_CANCELLED);
    }
    if (copy == NULL) return;
    chunk_release(batch->chunk);
    batch->chunk = copy;
    batch->image = copy->data;
    batch->body_capacity = batch->body_size;
    batch->header_used = false;
    struct entry_header header;
    entry_header_read(batch->image, &header);
    write_header(batch->image, header.origin, batch->number, header.flags, batch_body(batch),
                 batch->count);
}

static const struct command_record cancelled = {.id = RECORD_CANCELLED};

void batch_take_records(struct batch *to, struct batch *from, uint32_t ordinal) {
    struct bytes rest = batch_body(from);
    for (uint32_t i = 0; i < from->count; i++) {
        struct command_record record;
        CHECK(command_record_read(rest, &record) == ERROR_NONE);
        bool lacks_group = from->lacks_groups && (record.flags & RECORD_GROUP) != 0;
        if (i >= ordinal && record.id != RECORD_ALLOWANCE) {
            if (lacks_group)
                batch_append(to, &cancelled, NULL, from->slots[i].session);
            else
                batch_append_copy(to, bytes_slice(rest, 0, record.size), from->slots[i].session);
            from->slots[i].session = NULL;
        }
        if (lacks_group) i += record.count;
        rest = bytes_slice(rest, record.size, SIZE_MAX);
    }
}

static bool is_kept(const struct command_record *record) {
    return record->id == RECORD_ALLOWANCE || (record->flags & RECORD_OWED) != 0;
}

static size_t size_without_commands(struct bytes body, bool is_sealed) {
    size_t size = 0;
    for (struct command_record record; command_record_take(&body, &record);)
        if ((record.flags & RECORD_IN_GROUP) == 0)
            size += is_kept(&record) || (is_sealed && (record.flags & RECORD_GROUP) != 0)
                        ? record.size
                        : COMMAND_RECORD_SIZE;
    return size;
}

/* The entry of a sealed batch may still be applied, so its slots must keep their ordinals. */
size_t batch_drop_commands(struct batch *batch) {
    if (batch == NULL || batch->count == 0) return 0;
    struct bytes rest = batch_body(batch);
    bool is_sealed = batch->number != 0;
    size_t size = size_without_commands(rest, is_sealed), dropped = rest.size - size;
    if (dropped < size) return 0;
    struct chunk *chunk = chunk_create(ENTRY_HEADER_SIZE + size);
    if (is_sealed) memcpy(chunk->data, batch->image, ENTRY_HEADER_SIZE);
    char *at = chunk->data + ENTRY_HEADER_SIZE;
    uint32_t count = 0;
    struct command_record record;
    for (uint32_t i = 0; command_record_take(&rest, &record); i++) {
        if (record.flags & RECORD_IN_GROUP) continue;
        if (is_kept(&record) || (is_sealed && (record.flags & RECORD_GROUP) != 0))
            memcpy(at, record.sizes - COMMAND_RECORD_SIZE, record.size);
        else
            command_record_write(at, &cancelled, NULL);
        at += load_u32(at);
        if (!is_sealed) batch->slots[count++] = batch->slots[i];
    }
    if (!is_sealed) batch->count = count;
    batch->lacks_groups = is_sealed;
    chunk_release(batch->chunk);
    batch->chunk = chunk;
    batch->image = chunk->data;
    batch->body_size = batch->body_capacity = size;
    return dropped;
}
