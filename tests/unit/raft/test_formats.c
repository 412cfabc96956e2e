/* Entries, members, records and file headers that no version writes, although their checksums are
 * valid. Each must be refused. */
#include <criterion/criterion.h>

#include "base/hash.h"
#include "raft/core/raft_internal.h"
#include "raft/journal/log_shape.h"
#include "raft/journal/record.h"
#include "raft/journal/segment.h"

Test(formats, an_entry_needs_a_whole_header_with_a_known_format_and_type) {
    static const struct {
        uint8_t format, type;
        enum error error;
    } cases[] = {
        {ENTRY_FORMAT, ENTRY_NOOP, ERROR_NONE},
        {0, ENTRY_NOOP, ERROR_MALFORMED},
        {ENTRY_FORMAT + 1, ENTRY_NOOP, ERROR_VERSION},
        {ENTRY_FORMAT, 0, ERROR_MALFORMED},
        {ENTRY_FORMAT, ENTRY_CONFIG + 1, ERROR_MALFORMED},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        char image[ENTRY_HEADER_SIZE];
        struct entry_header header = {.format = cases[i].format,
                                      .type = cases[i].type,
                                      .body_hash = hash_bytes(BYTES(""), 0)};
        entry_header_write(image, &header);
        cr_expect_eq(entry_validate(bytes_of(image, sizeof(image))), cases[i].error, "row %zu", i);
        cr_expect_eq(entry_validate_header(image, sizeof(image), header.body_hash), cases[i].error,
                     "row %zu", i);
        cr_expect_eq(entry_validate(bytes_of(image, sizeof(image) - 1)), ERROR_TRUNCATED);
    }
}

Test(formats, a_member_has_consistent_fields) {
    static const struct {
        const char *name;
        struct member member;
        enum error error;
    } cases[] = {
        {"a replacement", {.id = 2, .flags = MEMBER_PROMOTE, .replaces = 1}, ERROR_NONE},
        {"promoted and leaving",
         {.id = 2, .flags = MEMBER_PROMOTE | MEMBER_LEAVES},
         ERROR_MALFORMED},
        {"a next voter that leaves",
         {.id = 2, .flags = MEMBER_NEXT_VOTER | MEMBER_LEAVES},
         ERROR_MALFORMED},
        {"replaces itself", {.id = 2, .flags = MEMBER_PROMOTE, .replaces = 2}, ERROR_MALFORMED},
        {"replaces no id",
         {.id = 2, .flags = MEMBER_PROMOTE, .replaces = RAFT_NODES_MAX + 1},
         ERROR_RANGE},
        {"no port", {.id = 2, .port = UINT16_MAX + 1}, ERROR_RANGE},
    };
    struct members members = {
        .joint = true, .count = 2, .at = {{.id = 1, .flags = MEMBER_VOTER | MEMBER_NEXT_VOTER}}};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        members.at[1] = cases[i].member;
        cr_expect_eq(members_validate(&members), cases[i].error, "%s", cases[i].name);
    }
    members.at[1] = (struct member){.id = 2};
    memset(members.at[1].host, 'h', sizeof(members.at[1].host));
    cr_expect_eq(members_validate(&members), ERROR_MALFORMED, "an unterminated host");
    members.count = RAFT_NODES_MAX + 1;
    cr_expect_eq(members_validate(&members), ERROR_RANGE);
}

Test(formats, a_vote_file_has_a_format_and_one_size) {
    enum { AT_FORMAT = 8, AT_SIZE = 12, LONGER = VOTE_SIZE + 8 };
    static const struct {
        uint32_t format, stated_size, file_size;
        enum error error;
    } cases[] = {
        {VOTE_FORMAT, VOTE_SIZE, VOTE_SIZE, ERROR_NONE},
        {0, VOTE_SIZE, VOTE_SIZE, ERROR_MALFORMED},
        {VOTE_FORMAT, LONGER, LONGER, ERROR_MALFORMED},
        {VOTE_FORMAT, VOTE_SIZE, LONGER, ERROR_MALFORMED},
    };
    const struct segment_owner owner = {"cluster", "node"};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        char file[LONGER] = {0};
        vote_write(file, &owner, (struct vote){.term = 7, .voted_for = 2});
        store_u32(file + AT_FORMAT, cases[i].format);
        store_u32(file + AT_SIZE, cases[i].stated_size);
        size_t checked = cases[i].stated_size - sizeof(uint64_t);
        store_u64(file + checked, hash_bytes(bytes_of(file, checked), 0));
        struct vote vote;
        enum error error = vote_read(bytes_of(file, cases[i].file_size), &owner, &vote);
        cr_expect_eq(error, cases[i].error, "row %zu", i);
        if (error == ERROR_NONE) cr_expect(vote.term == 7 && vote.voted_for == 2 && !vote.is_lost);
    }
}

Test(formats, a_record_of_an_unknown_type_has_a_bad_header) {
    const struct record_place place = {.salt = 1, .offset = SEGMENT_HEADER_SIZE};
    char header[RECORD_HEADER_SIZE];
    struct record record;
    record_header_write(header, place, RECORD_PAD, 1, BYTES(""));
    cr_expect_eq(record_read(bytes_of(header, sizeof(header)), place, 1, &record), RECORD_OK);
    record_header_write(header, place, (enum record_type)(RECORD_PAD + 1), 1, BYTES(""));
    cr_expect_eq(record_read(bytes_of(header, sizeof(header)), place, 1, &record),
                 RECORD_BAD_HEADER);
}

Test(formats, only_a_whole_mark_is_found) {
    const struct record_place place = {.salt = 1, .offset = SEGMENT_HEADER_SIZE};
    char bytes[RECORD_HEADER_SIZE + RECORD_MARK_SIZE];
    struct record_mark mark = {.durable_number = 5};
    record_mark_write(bytes + RECORD_HEADER_SIZE, &mark);
    record_header_write(bytes, place, RECORD_MARK, 6,
                        bytes_of(bytes + RECORD_HEADER_SIZE, RECORD_MARK_SIZE));
    cr_expect_eq(record_find_mark(bytes_of(bytes, sizeof(bytes)), place, &mark), 0);
    cr_expect_eq(record_find_mark(bytes_of(bytes, sizeof(bytes) - 1), place, &mark),
                 sizeof(bytes) - 1);
}

/* The decoded entries hold references to the chunk, so they must be in it. */
Test(formats, a_message_with_entries_must_be_in_its_chunk) {
    struct entry entry = raft_create_entry(ENTRY_DATA, BYTES("a"));
    entry_seal(entry.image, 1, 1, 0, 0);
    struct raft_message message = {
        .type = RAFT_APPEND, .from = 1, .to = 2, .term = 1, .entries = &entry, .entry_count = 1};
    struct buffer packet = {0};
    raft_message_encode(&message, &packet);
    buffer_append(&packet, entry.image, entry_size(entry.image));
    chunk_release(entry.chunk);
    struct chunk *chunks[] = {chunk_create(packet.size), chunk_create(packet.size)};
    for (size_t in = 0; in < COUNT_OF(chunks); in++) {
        memcpy(chunks[in]->data, packet.data, packet.size);
        struct bytes bytes = bytes_of(chunks[in]->data, packet.size);
        cr_expect_eq(raft_message_decode(bytes, chunks[in], &message, &entry, 1), ERROR_NONE);
        cr_expect_eq(raft_message_decode(bytes, chunks[1 - in], &message, &entry, 1),
                     ERROR_MALFORMED);
    }
    chunk_release(chunks[0]);
    chunk_release(chunks[1]);
    buffer_clear(&packet);
}

/* A refusal arrives as a byte in a peer's packet. */
Test(formats, an_unknown_value_has_a_placeholder_as_its_name) {
    cr_expect_str_eq(raft_refusal_text((enum raft_refusal)UINT8_MAX), "?");
    cr_expect_str_eq(raft_cause_text((enum raft_cause)UINT8_MAX), "?");
    struct buffer text = {0};
    raft_message_print(&(struct raft_message){.type = RAFT_MESSAGE_TYPES, .from = 1, .to = 2},
                       &text);
    cr_expect(bytes_equal(buffer_bytes(&text), BYTES("n1 -> n2 ? term=0")));
    buffer_clear(&text);
}

Test(formats, the_shape_of_a_log_answers_for_indexes_outside_it) {
    struct log_shape shape;
    struct log_point point;
    struct log_position position;
    log_shape_init(&shape, 0);
    cr_expect_not(log_shape_point(&shape, 1, &point));
    for (uint64_t index = 1; index <= 3; index++)
        log_shape_add(&shape, index, (struct log_position){.term = index},
                      (struct log_place){.offset = 100 * index, .number = index});
    cr_expect(log_shape_point(&shape, 0, &point) && point.index == 1);
    log_shape_commit(&shape, 2);
    cr_expect_not(log_shape_at(&shape, 1, &position));
    cr_expect(log_shape_at(&shape, 2, &position) && position.term == 2);
    cr_expect_not(log_shape_at(&shape, 4, &position));
    log_shape_clear(&shape);
}
