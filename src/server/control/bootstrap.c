/* bootstrap.c: see bootstrap.h. */
#include "src/server/control/bootstrap.h"

#include "src/server/acl/initial_users.h"
#include "src/server/client/client.h"
#include "src/server/config/config_text.h"
#include "src/server/control/cluster_mode.h"
#include "src/server/control/cluster_settings.h"
#include "src/server/control/more_databases.h"
#include "src/server/disk/own_files.h"

/* After those of membership.c and auth_cache.c. */
static const uint64_t REMOVAL_REQUEST = (1ull << 62) + 2;

static void adopt_setting(struct server *server, enum config_id id) {
    const struct planned_setting *setting = &server->plan->settings[id];
    if (setting->source == SETTING_DEFAULT) return;
    if (id == CONFIG_DATABASES_ROW) more_databases_want(server, setting->value);
    if (id == CONFIG_CLUSTER_ENABLED_ROW) cluster_mode_expect(server, setting->value != 0);
    int64_t own = cluster_settings_replace_initial(server, id, setting->value);
    if (own == setting->value) return;
    struct buffer text = {0};
    buffer_append_format(&text, "%s is \"", config_rows[id].name);
    config_print_number(id, setting->value, &text);
    buffer_append_format(&text, "\", from the %s of node %u, instead of this node's \"",
                         setting->source == SETTING_FROM_FILE ? "configuration" : "dump",
                         setting->node);
    config_print_number(id, own, &text);
    log_line(&server->log, LOG_LEVEL_WARNING, "Bootstrap: %.*s\"", (int)text.size, text.data);
    buffer_clear(&text);
}

bool bootstrap_resume(struct server *server, struct buffer *error) {
    if (server->plan != NULL || !identity_is_founded(&server->identity)) return true;
    if (config_is_witness(&server->config)) return true; /* It proposes nothing. */
    if (!bootstrap_load(server, error)) return false;
    if (server->plan == NULL) return true;
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++)
        adopt_setting(server, id);
    if (!initial_users_follow_plan(server)) return true;
    /* These clients connected before the node knew that it may require a password. */
    for (struct client *client = server->clients; client != NULL; client = client->next) {
        client_log_in(client);
        client_note_authentication(client);
    }
    return true;
}

void bootstrap_tend(struct server *server) {
    if (!server->has_served || server->founding_waits || initial_users_are_pending(server)) return;
    if (server->initial_source_waits) return;
    server->plan = NULL;
    struct disk_request request = {
        .number = REMOVAL_REQUEST, .call = DISK_REMOVE, .name = BOOTSTRAP_FILE_NAME};
    disk_submit(server->disk, &request);
}

bool bootstrap_completed(struct server *server, const struct disk_completion *completion) {
    if (completion->number != REMOVAL_REQUEST) return false;
    if (completion->error != ERROR_NONE && completion->error != ERROR_NOT_FOUND)
        log_line(&server->log, LOG_LEVEL_WARNING, "Can't remove %s/" BOOTSTRAP_FILE_NAME ": %s",
                 server->directory, error_text(completion->error));
    return true;
}
