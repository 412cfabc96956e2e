/* startup_report.c: see startup_report.h. */
#include "src/server/state/startup_report.h"

#include "src/server/config/daemon.h"

void server_let_parent_go(struct server *server) {
    if (server->has_begun) return;
    server->has_begun = true;
    if (server->report >= 0) daemon_report(server->report, (struct bytes){0}, server->log.path);
    daemon_write_pid(&server->config, &server->log);
}
