/* fuzz_admin.c: the input is a URL, and every reply of some nodes to `hamok status` (a vertical tab
 * separates the nodes), what `hamok restore` reads from hamok-server, and INFO of a Redis or
 * Sentinel. */
#include "src/admin/core/acl_lines.h"
#include "src/admin/core/copy.h"
#include "src/admin/core/report.h"
#include "src/admin/core/restore_barrier.h"
#include "src/admin/core/restore_plan.h"
#include "src/admin/core/text.h"
#include "src/admin/core/url.h"
#include "src/admin/core/wait.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void read_redis(struct bytes info, const struct address *source) {
    struct address address;
    struct obstacle obstacle = copy_source_obstacle(info);
    CHECK((obstacle.cause == NULL) == (obstacle.next == NULL));
    copy_source_has_fence(info);
    if (copy_find_master(info, NULL, &address)) CHECK(address.port != 0);
    if (copy_find_master(info, "mymaster", &address)) CHECK(address.port != 0);
    copy_needs_discard(info, info, source);
    copy_state(info, info);
    for (struct bytes rest = info, name; copy_next_module(&rest, &name);)
        copy_module_name(name);
    CHECK(copy_sync_seconds(info, info) >= 0);
    /* The second half stands for the cluster's users. */
    struct bytes ours = bytes_slice(info, info.size / 2, SIZE_MAX), rest = info, line;
    for (int count = 0; count < 8 && text_split(&rest, '\n', &line); count++) {
        acl_compare(bytes_slice(line, 0, 200), ours, BYTES("-keys"));
        for (struct bytes rule; acl_next_rule(&line, &rule);)
            CHECK(!acl_may_omit(rule, info) || rule.size < info.size);
    }
}

/* Each part of the input is a shard's reply to RAFT RESTORE STATE. */
static void follow_barrier(struct bytes rest) {
    struct bytes states[4];
    uint8_t count = 0;
    while (count < COUNT_OF(states) && text_split(&rest, '\v', &states[count]))
        count++;
    struct barrier barrier = {.file = 7};
    for (int i = 0; i < 20; i++) {
        barrier_advance(&barrier, states, count);
        for (uint32_t slot = 0; barrier.step == BARRIER_DELETE && slot < BARRIER_SLOT_COUNT; slot++)
            CHECK(barrier.owners[slot] < count);
        if (barrier.step == BARRIER_AGAIN) barrier_restart(&barrier);
    }
}

/* A single byte stands for a failure. */
static struct answer *add_answer(struct view *view, const struct address *address,
                                 struct bytes replies) {
    struct answer *answer = view_add_answer(view, address);
    answer->failure =
        replies.size == 1 ? (uint8_t)replies.data[0] % (FAILURE_LOGIN + 1) : FAILURE_NONE;
    struct buffer *const buffers[] = {&answer->info,          &answer->status,
                                      &answer->settings,      &answer->keyspace,
                                      &answer->cluster_nodes, &answer->rebalance};
    for (size_t i = 0; i < COUNT_OF(buffers); i++)
        buffer_append_bytes(buffers[i], replies);
    if (text_contains(replies, "code:")) buffer_append_bytes(&answer->health, replies);
    return answer;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct url url;
    struct address address = {"127.0.0.1", 1}, again;
    if (url_parse(&url, bytes_of(data, size)) == NULL) {
        CHECK(address_parse(&again, bytes_of_text(address_text(&url.hosts[0]).text), 1));
        CHECK(address_equal(&again, &url.hosts[0]));
        url_settle(&url, NULL, "password");
    }
    read_redis(bytes_of(data, size), &address);
    follow_barrier(bytes_of(data, size));
    struct view view = {0};
    struct buffer routes = {0}, out = {0};
    struct bytes rest = bytes_of(data, size), replies;
    do {
        text_split(&rest, '\v', &replies);
        answer_list_routes(add_answer(&view, &address, replies), &routes);
        address.port++;
    } while (rest.size > 0 && view.answer_count < 6);
    view_build(&view, 0);
    view_has_several_seeds(&view);
    struct verdict verdict = verdict_of(&view, " --url x");
    struct wait wait = {0};
    for (int64_t now_ms = 0; now_ms < 20000; now_ms += 8000)
        wait_look(&wait, &view, &verdict, now_ms);
    wait_clear(&wait);
    report_text(&view, &verdict, &out);
    report_json(&view, &verdict, &out);
    text_append_word(&out, bytes_of(data, size));
    text_append_command(&out, WORDS("cli", "PING"), "");
    for (size_t i = 0; i < out.size; i++)
        CHECK((unsigned char)out.data[i] >= ' ' || out.data[i] == '\n');
    struct restore_obstacle obstacle;
    struct bytes infos[256];
    bool has_reporters = true;
    for (size_t i = 0; i < view.shard_count; i++) {
        infos[i] = bytes_of(data, size);
        has_reporters &= view.shards[i].reporter != NULL;
    }
    if (has_reporters && !restore_find_obstacle(&view, infos, &obstacle))
        restore_has_slots((uint8_t[SLOT_COUNT]){}, 0, restore_slots(&view, 0));
    restore_find_misfit(&view, 0, bytes_of(data, size), bytes_of(data, size), &obstacle);
    restore_find_origin(&view,
                        &(struct backup_description){bytes_of(data, size), bytes_of(data, size)});
    CHECK(restore_age((int64_t)size).count >= 0);
    restore_risks_data(bytes_of(data, size), bytes_of(data, size));
    restore_outcome(bytes_of(data, size), 7, false);
    restore_file_kind("dump.rdb", bytes_of(data, size));
    CHECK(restore_find_flush(bytes_of(data, size)).text.size <= size);
    buffer_clear(&routes);
    buffer_clear(&out);
    verdict_clear(&verdict);
    view_clear(&view);
    return 0;
}
