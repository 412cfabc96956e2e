/* final_dump.c: see final_dump.h. */
#include "src/server/persistence/final_dump.h"

#include "src/replica/state/availability.h"
#include "src/server/disk/known_dumps.h"
#include "src/server/persistence/backup_writer.h"
#include "src/server/persistence/saver.h"

/* A snapshot may be unable to begin for a long time, for example during a full sync. */
static const uint64_t idle_limit_us = 5000L * 1000;

bool final_dump_is_default(const struct server *server) {
    return CONFIG_STRING(&server->config, SAVE)[0] != '\0' &&
           identity_known(&server->identity).count == 1;
}

bool final_dump_is_essential(const struct server *server) {
    return config_is_memory_only(&server->config) &&
           storages_incomplete_error(replica_storages(server->replica)) == NULL;
}

static bool has_own_dump(const struct server *server) {
    if (config_is_memory_only(&server->config))
        return backup_writer_present_s(server) == saver_figures(server->saver)->last_save_s;
    return known_dumps_judge(CONFIG_STRING(&server->config, DBFILENAME)) == DUMP_OWN;
}

/* As after SHUTDOWN SAVE, which saves while it can still return an error. */
static bool is_current(const struct server *server) {
    const struct saver_figures *figures = saver_figures(server->saver);
    return figures->saves_finished > 0 && figures->last_save_error == ERROR_NONE &&
           has_own_dump(server) && !saver_lacks_file(server->saver) &&
           figures->saved_digest == storages_rolling_digest(replica_storages(server->replica));
}

static bool can_save(const struct replica *replica) {
    return replica_state(replica) == REPLICA_RUNNING && !replica_is_halted(replica) &&
           !replica_is_stranded(replica) &&
           (replica_outage(replica) != OUTAGE_OWN_DISK || replica_files_are_deleted(replica));
}

static bool fail(struct final_dump *dump, const struct server *server) {
    dump->has_failed = true;
    log_line(&server->log, LOG_LEVEL_WARNING, "Shutdown: %s was not updated%s",
             CONFIG_STRING(&server->config, DBFILENAME),
             config_is_memory_only(&server->config) || replica_files_are_deleted(server->replica) ||
                     replica_is_stranded(server->replica) || saver_lacks_file(server->saver)
                 ? ""
                 : ", but the Raft log has all data");
    return true;
}

bool final_dump_tend(struct final_dump *dump, struct server *server) {
    if (replica_is_witness(server->replica)) return true;
    const struct saver_figures *figures = saver_figures(server->saver);
    if (dump->saves_finished != 0 && figures->saves_finished >= dump->saves_finished)
        return figures->last_save_error == ERROR_NONE || fail(dump, server);
    uint64_t now_us = clock_us();
    if (dump->active_us == 0 || figures->began_ms != 0) dump->active_us = now_us;
    if (!can_save(server->replica) || now_us - dump->active_us > idle_limit_us)
        return fail(dump, server);
    saver_hurry(server->saver);
    if (dump->saves_finished != 0 || saver_is_saving(server->saver) ||
        saver_replace_incomplete_log(server->saver))
        return false;
    if (is_current(server)) return true;
    dump->saves_finished = figures->saves_finished + 1;
    saver_save(server->saver, false);
    return false;
}
