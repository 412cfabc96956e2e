/* module_list.c: see module_list.h. */
#include "src/server/commands/module_list.h"

#include "storages/core/command/module_table.h"
#include "storages/generic/enabled_modules.h"

void module_list_reply(struct command_call *call) {
    struct reply *reply = call->reply;
    uint8_t enabled = MODULES_ALL ^ storages_disabled_modules(call->storages, MODULES_ALL);
    reply_array(reply, (uint64_t)__builtin_popcount(enabled));
    const struct module_row *row;
    for (uint32_t i = 0; (row = module_row_at(i)) != NULL; i++) {
        if ((enabled & row->bit) == 0) continue;
        reply_map(reply, 4);
        reply_bulk_text(reply, "name");
        reply_bulk_text(reply, row->listed_name);
        reply_bulk_text(reply, "ver");
        reply_integer(reply, row->version);
        reply_bulk_text(reply, "path");
        reply_bulk_text(reply, "");
        reply_bulk_text(reply, "args");
        reply_array(reply, 0);
    }
}
