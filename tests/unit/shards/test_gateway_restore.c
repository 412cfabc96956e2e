/* test_gateway_restore.c: a command whose parts are separated by a restore does not mix old and new
 * data. */
#include "src/replica/gateway/fanout.h"
#include "storages/snapshot/live_restore.h"
#include "tests/unit/shards/gateway_fixture.h"

Test(gateway_restore, fails_a_command_that_spans_it, .fini = end) {
    static const struct {
        const char *request, *reply;
    } cases[] = {
        {"DBSIZE\r\n", "-" FANOUT_SPANS_RESTORE},
        {"KEYS *\r\n", "-" FANOUT_SPANS_RESTORE},
        {"SCAN 0 COUNT 1000\r\n", "-" FANOUT_SPANS_RESTORE},
        {"MGET b c\r\n", "-" FANOUT_SPANS_RESTORE},
        {"MSET b 1 c 1\r\n", "-UNKNOWN a restore ran between the parts of this command"},
        {"MSET b 2 d 2\r\n", "+OK"}, /* in one shard, and therefore atomic */
    };
    begin(1);
    move(A, B, "d");
    struct client *client = connect_to(A, true);
    struct storages *storages = replica_storages(replica_of(client));
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        separate(A, B);
        send_text(client, cases[i].request);
        EXPECT(after(20 * MS, client), "");
        live_restore_begin(storages, (struct restore_file){.id = i + 1});
        live_restore_cancel(storages, false);
        heal();
        EXPECT(next(client), cases[i].reply);
    }
}
