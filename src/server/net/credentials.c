/* credentials.c: see credentials.h. */
#include "src/server/net/credentials.h"

#include <stdio.h>

#include "base/memory.h"
#include "src/server/config/client_ports.h"
#include "src/server/os/clock.h"
#include "src/server/os/file_job.h"

static const enum config_id file_rows[] = {
    CONFIG_TLS_CERT_FILE_ROW,       CONFIG_TLS_KEY_FILE_ROW,     CONFIG_TLS_CLIENT_CERT_FILE_ROW,
    CONFIG_TLS_CLIENT_KEY_FILE_ROW, CONFIG_TLS_CA_CERT_FILE_ROW, CONFIG_TLS_CA_CERT_DIR_ROW,
    CONFIG_TLS_DH_PARAMS_FILE_ROW,
};
enum { FILES = CREDENTIALS_FILES };
_Static_assert(COUNT_OF(file_rows) == FILES, "a stamp for each file");

/* The certificates that a node shows. */
enum certificate { SERVER_CERTIFICATE, CLIENT_CERTIFICATE, CERTIFICATES };
static const enum config_id certificate_rows[CERTIFICATES] = {CONFIG_TLS_CERT_FILE_ROW,
                                                              CONFIG_TLS_CLIENT_CERT_FILE_ROW};

static const int64_t retry_s = 60;
static const uint64_t look_us = 1000 * 1000;
static const int64_t day_s = 24 * 60 * 60;
static const int64_t warning_days = 30;

/* A look at the files, or a reload, on a thread. */
struct file_check {
    struct file_job job;
    struct config config; /* a copy */
    bool reads, is_retry;
    bool is_outdated; /* CONFIG SET has replaced the contexts meanwhile */
    bool is_read;
    struct credentials_contexts contexts; /* only the stamps, unless it reads */
    struct buffer error;
};

struct credentials {
    const struct config *config;
    const struct log *log;
    struct credentials_contexts contexts;
    struct file_stamp loaded[FILES], seen[FILES];
    struct ev_loop *loop;
    struct file_check check;
    bool wants_renewal, has_peers;
    uint64_t looked_us;
    int64_t retry_at_s; /* Unix time at which a failed reload is repeated; 0: none has failed */
    int64_t told_day[CERTIFICATES]; /* the last day on which its expiry was logged */
};

static void stamp_files(const struct config *config, struct file_stamp stamps[static FILES]) {
    memset(stamps, 0, FILES * sizeof(stamps[0]));
    for (size_t i = 0; i < FILES; i++) {
        struct stat status;
        const char *path = config->values[file_rows[i]].text;
        if (path[0] == '\0' || stat(path, &status) != 0) continue;
        stamps[i].device = status.st_dev;
        stamps[i].inode = status.st_ino;
        stamps[i].size = status.st_size;
        stamps[i].modified = status.st_mtim;
        stamps[i].changed = status.st_ctim;
    }
}

struct credentials *credentials_create(const struct config *config, const struct log *log,
                                       struct ev_loop *loop) {
    struct credentials *credentials = memory_allocate_zeroed(sizeof(*credentials));
    credentials->config = config;
    credentials->log = log;
    credentials->loop = loop;
    config_init(&credentials->check.config);
    return credentials;
}

void credentials_clear(struct credentials_contexts *contexts) {
    tls_context_destroy(contexts->clients);
    tls_context_destroy(contexts->accepting);
    tls_context_destroy(contexts->dialling);
    contexts->clients = contexts->accepting = contexts->dialling = NULL;
}

void credentials_destroy(struct credentials *credentials) {
    if (credentials == NULL) return;
    credentials->check.is_outdated = true;
    credentials->wants_renewal = false;
    file_job_finish(&credentials->check.job);
    config_clear(&credentials->check.config);
    credentials_clear(&credentials->contexts);
    memory_release(credentials);
}

static struct tls_settings settings_of(const struct config *config) {
    return (struct tls_settings){
        .certificate = CONFIG_STRING(config, TLS_CERT_FILE),
        .key = CONFIG_STRING(config, TLS_KEY_FILE),
        .key_password = CONFIG_STRING(config, TLS_KEY_FILE_PASS),
        .authorities = CONFIG_STRING(config, TLS_CA_CERT_FILE),
        .authorities_directory = CONFIG_STRING(config, TLS_CA_CERT_DIR),
        .protocols = CONFIG_STRING(config, TLS_PROTOCOLS),
        .ciphers = CONFIG_STRING(config, TLS_CIPHERS),
        .suites = CONFIG_STRING(config, TLS_CIPHERSUITES),
        .groups = CONFIG_STRING(config, TLS_DH_PARAMS_FILE),
        .authentication = (enum tls_authentication)CONFIG_NUMBER(config, TLS_AUTH_CLIENTS),
        .directive = "tls-auth-clients",
        .prefers_own_ciphers = CONFIG_IS_ON(config, TLS_PREFER_SERVER_CIPHERS),
        .remembers_sessions = CONFIG_IS_ON(config, TLS_SESSION_CACHING),
        .sessions_max = (long)CONFIG_NUMBER(config, TLS_SESSION_CACHE_SIZE),
        .session_seconds = (long)CONFIG_NUMBER(config, TLS_SESSION_CACHE_TIMEOUT),
    };
}

static struct tls_settings settings_for_nodes(const struct config *config) {
    struct tls_settings settings = settings_of(config);
    settings.authentication = TLS_CLIENTS_NEED_CERTIFICATE; /* Nodes always show one. */
    settings.directive = "tls-cluster";
    settings.remembers_sessions = false;
    return settings;
}

static bool has_client_certificate(const struct config *config) {
    return CONFIG_STRING(config, TLS_CLIENT_CERT_FILE)[0] != '\0';
}

static bool read_for_dialling(const struct config *config, struct credentials_contexts *contexts,
                              struct buffer *error) {
    struct tls_settings settings = settings_for_nodes(config);
    if (has_client_certificate(config)) {
        settings.is_client_certificate = true;
        settings.certificate = CONFIG_STRING(config, TLS_CLIENT_CERT_FILE);
        settings.key = CONFIG_STRING(config, TLS_CLIENT_KEY_FILE);
        settings.key_password = CONFIG_STRING(config, TLS_CLIENT_KEY_FILE_PASS);
    }
    contexts->dialling = tls_context_create(&settings, error);
    return contexts->dialling != NULL;
}

static bool has_authority(const struct config *config) {
    return CONFIG_STRING(config, TLS_CA_CERT_FILE)[0] != '\0' ||
           CONFIG_STRING(config, TLS_CA_CERT_DIR)[0] != '\0';
}

/* The certificate that the node shows to the nodes that it dials, or to those that dial it. */
static void name_certificate(const struct config *config, bool as_client, struct buffer *out) {
    enum config_id row = certificate_rows[as_client && has_client_certificate(config)];
    buffer_append_format(out, "%s %s", config_rows[row].name, config->values[row].text);
}

static bool check_use(const struct config *config, const struct tls_context *context,
                      bool as_client, struct buffer *problem) {
    const char *reason = tls_context_problem(context, as_client);
    if (reason == NULL) return true;
    name_certificate(config, as_client, problem);
    buffer_append_format(problem, " is not valid for a TLS %s under this node's CA (%s)",
                         as_client ? "client" : "server", reason);
    return false;
}

/* A failure is only noted, because a node without peers needs no links. */
static void read_for_automatic_links(const struct config *config,
                                     struct credentials_contexts *contexts) {
    struct buffer problem = {0};
    if (contexts->accepting == NULL)
        buffer_append_format(&problem, "tls-ca-cert-file is missing");
    else if (check_use(config, contexts->accepting, false, &problem) &&
             read_for_dialling(config, contexts, &problem) &&
             check_use(config, contexts->dialling, true, &problem))
        return;
    snprintf(contexts->link_problem, sizeof(contexts->link_problem), "%.*s", (int)problem.size,
             problem.data);
    buffer_clear(&problem);
    tls_context_destroy(contexts->dialling);
    contexts->dialling = NULL;
}

bool credentials_check_links(const struct config *config,
                             const struct credentials_contexts *contexts, const char *host,
                             struct buffer *error) {
    if (config_link_tls(config) != CONFIG_TLS_AUTO) return true;
    bool is_usable = contexts->link_problem[0] == '\0';
    bool server_is_named =
        is_usable && (host == NULL || tls_context_is_named(contexts->accepting, host));
    if (server_is_named && (host == NULL || config_guards_peers(config) ||
                            tls_context_is_named(contexts->dialling, host)))
        return true;
    buffer_append_format(error, "with port 0, the links between nodes use TLS, but %s",
                         contexts->link_problem);
    if (is_usable) {
        name_certificate(config, server_is_named, error);
        buffer_append_format(error, " does not name this node's host %s", host);
    }
    buffer_append_format(error, ": correct that, or set tls-cluster no on all nodes to leave the "
                                "links unencrypted");
    return false;
}

bool credentials_read(const struct config *config, struct credentials_contexts *contexts,
                      struct buffer *error) {
    bool serves_clients =
        client_ports_use(config, true) || CONFIG_NUMBER(config, SENTINEL_TLS_PORT) != 0;
    bool dials = config_link_tls(config) == CONFIG_TLS_YES;
    bool may_accept = CONFIG_STRING(config, TLS_CERT_FILE)[0] != '\0' && has_authority(config);
    struct tls_settings settings = settings_of(config);
    *contexts = (struct credentials_contexts){0};
    stamp_files(config, contexts->stamps);
    if (serves_clients) contexts->clients = tls_context_create(&settings, error);
    bool is_good = !serves_clients || contexts->clients != NULL;
    if (is_good && (dials || may_accept)) {
        settings = settings_for_nodes(config);
        contexts->accepting = tls_context_create(&settings, error);
        is_good =
            contexts->accepting != NULL && (!dials || read_for_dialling(config, contexts, error));
    }
    if (is_good && config_link_tls(config) == CONFIG_TLS_AUTO)
        read_for_automatic_links(config, contexts);
    if (is_good || !(serves_clients || dials)) return true;
    credentials_clear(contexts);
    return false;
}

void credentials_use(struct credentials *credentials, const struct credentials_contexts *contexts) {
    credentials_clear(&credentials->contexts);
    credentials->contexts = *contexts;
    credentials->retry_at_s = 0;
    memset(credentials->told_day, 0, sizeof(credentials->told_day));
    credentials->check.is_outdated = true;
    memcpy(credentials->loaded, contexts->stamps, sizeof(credentials->loaded));
    memcpy(credentials->seen, credentials->loaded, sizeof(credentials->seen));
}

const struct credentials_contexts *credentials_contexts(const struct credentials *credentials) {
    return &credentials->contexts;
}

/* NULL if that certificate is not in use. */
static const struct tls_context *context_of(const struct credentials_contexts *contexts,
                                            enum certificate which) {
    if (which == CLIENT_CERTIFICATE) return contexts->dialling;
    return contexts->clients != NULL ? contexts->clients : contexts->accepting;
}

/* NULL if that certificate is not in use. */
static const struct chain_expiry *expiry_of(const struct credentials_contexts *contexts,
                                            enum certificate which) {
    /* Peers are always verified, so their context depends on all CAs that the clients' does. */
    bool serves_peers = which == SERVER_CERTIFICATE && contexts->dialling != NULL;
    const struct tls_context *context =
        serves_peers ? contexts->accepting : context_of(contexts, which);
    return context == NULL ? NULL : tls_context_chain_expiry(context);
}

struct credentials_expiry credentials_expiry(const struct credentials *credentials) {
    struct credentials_expiry first = {0};
    for (enum certificate which = 0; which < CERTIFICATES; which++) {
        const struct chain_expiry *expiry = expiry_of(&credentials->contexts, which);
        if (expiry != NULL && (first.at_s == 0 || expiry->at_s < first.at_s))
            first =
                (struct credentials_expiry){expiry->at_s, config_rows[certificate_rows[which]].name,
                                            expiry->authority[0] != '\0'};
    }
    return first;
}

/* Even if it could not be used so far. */
static bool names_certificate(const struct credentials *credentials) {
    return CONFIG_STRING(credentials->config, TLS_CERT_FILE)[0] != '\0';
}

static void tell_of_use(struct credentials *credentials) {
    const struct credentials_contexts *contexts = &credentials->contexts;
    const char *path = CONFIG_STRING(credentials->config, TLS_CERT_FILE);
    if (contexts->clients == NULL && contexts->accepting == NULL)
        log_line(credentials->log, LOG_LEVEL_NOTICE,
                 "The certificate %s is unused: set tls-port for clients, or a CA "
                 "(tls-ca-cert-file) for peers",
                 path);
    else
        log_line(credentials->log, LOG_LEVEL_NOTICE,
                 "New connections%s use the reloaded certificate %s",
                 contexts->clients == NULL ? " from peers" : "", path);
}

static const char *path_of(const struct credentials *credentials, enum certificate which) {
    return credentials->config->values[certificate_rows[which]].text;
}

static int64_t now_s(void) {
    return (int64_t)(wall_clock_ms() / 1000);
}

static bool is_valid(const struct tls_context *context, int64_t at_s) {
    return context != NULL && tls_context_valid_from(context) <= at_s &&
           at_s < tls_context_expiry(context);
}

/* False, with a line in `error`, if `fresh` would replace a valid certificate by an invalid one.
 * For one that is not valid yet, *retry_at_s moves up to the start of its validity. */
static bool check_validity(const struct credentials *credentials,
                           const struct credentials_contexts *fresh, int64_t *retry_at_s,
                           struct buffer *error) {
    int64_t at_s = now_s();
    for (enum certificate which = 0; which < CERTIFICATES; which++) {
        const struct tls_context *context = context_of(fresh, which);
        if (context == NULL || path_of(credentials, which)[0] == '\0' || is_valid(context, at_s) ||
            !is_valid(context_of(&credentials->contexts, which), at_s))
            continue;
        int64_t from_s = tls_context_valid_from(context);
        if (from_s > at_s && from_s < *retry_at_s) *retry_at_s = from_s;
        buffer_append_format(error, "%s %s: the certificate %s",
                             config_rows[certificate_rows[which]].name, path_of(credentials, which),
                             from_s > at_s ? "is not valid yet" : "has expired");
        return false;
    }
    return true;
}

static void run_check(void *context) {
    struct file_check *check = &((struct credentials *)context)->check;
    if (check->reads)
        check->is_read = credentials_read(&check->config, &check->contexts, &check->error);
    else
        stamp_files(&check->config, check->contexts.stamps);
}

static void end_check(void *context);

static void begin_check(struct credentials *credentials, bool reads, bool is_retry) {
    struct file_check *check = &credentials->check;
    config_copy(&check->config, credentials->config);
    check->reads = reads;
    check->is_retry = is_retry;
    check->is_outdated = false;
    check->job = (struct file_job){.work = run_check, .done = end_check, .context = credentials};
    file_job_start(&check->job, credentials->loop);
}

/* A retry that fails again logs nothing. */
static void end_reload(struct credentials *credentials) {
    struct file_check *check = &credentials->check;
    credentials->retry_at_s = now_s() + retry_s;
    memcpy(credentials->loaded, check->contexts.stamps, sizeof(credentials->loaded));
    if (check->is_read && check->error.size == 0 &&
        (!credentials->has_peers ||
         credentials_check_links(&check->config, &check->contexts, NULL, &check->error)) &&
        check_validity(credentials, &check->contexts, &credentials->retry_at_s, &check->error)) {
        credentials_use(credentials, &check->contexts);
        check->contexts = (struct credentials_contexts){0};
        tell_of_use(credentials);
    } else if (!check->is_retry) {
        log_line(credentials->log, LOG_LEVEL_WARNING,
                 "Can't reload the TLS files, keeping the previous certificates: %.*s",
                 (int)check->error.size, check->error.data);
    }
}

static void end_look(struct credentials *credentials) {
    const struct file_stamp *now = credentials->check.contexts.stamps;
    /* Whoever replaces a certificate and its key does it one after the other. */
    bool rests = memcmp(now, credentials->seen, sizeof(credentials->seen)) == 0;
    memcpy(credentials->seen, now, sizeof(credentials->seen));
    bool has_changed = memcmp(now, credentials->loaded, sizeof(credentials->loaded)) != 0;
    bool is_retry_due = credentials->retry_at_s != 0 && now_s() >= credentials->retry_at_s;
    if (rests && (has_changed || is_retry_due)) begin_check(credentials, true, !has_changed);
}

static void end_check(void *context) {
    struct credentials *credentials = context;
    struct file_check *check = &credentials->check;
    bool is_current = !check->is_outdated;
    if (is_current && check->reads) end_reload(credentials);
    credentials_clear(&check->contexts);
    buffer_clear(&check->error);
    if (credentials->wants_renewal)
        credentials_renew(credentials);
    else if (is_current && !check->reads)
        end_look(credentials);
}

void credentials_renew(struct credentials *credentials) {
    credentials->wants_renewal = credentials->check.job.is_running;
    if (!credentials->wants_renewal && names_certificate(credentials))
        begin_check(credentials, true, false);
}

/* Once a day. */
static void tell_of_expiry(struct credentials *credentials, enum certificate which) {
    const struct chain_expiry *expiry = expiry_of(&credentials->contexts, which);
    const char *path = path_of(credentials, which);
    if (expiry == NULL || path[0] == '\0') return;
    int64_t at_s = now_s(), today = at_s / day_s, days = expiry->at_s / day_s - today;
    if (today == credentials->told_day[which] || days > warning_days) return;
    credentials->told_day[which] = today;
    struct buffer text = {0};
    if (expiry->authority[0] == '\0')
        buffer_append_format(&text, "The certificate %s", path);
    else
        buffer_append_format(&text, "The CA certificate %s, which is used with %s,",
                             expiry->authority, path);
    if (expiry->at_s <= at_s)
        buffer_append_format(&text, " has expired: renew it");
    else
        buffer_append_format(&text, " expires in %lld days", (long long)days);
    log_line(credentials->log, LOG_LEVEL_WARNING, "%.*s", (int)text.size, text.data);
    buffer_clear(&text);
}

void credentials_log_expiry(struct credentials *credentials) {
    for (enum certificate which = 0; which < CERTIFICATES; which++)
        tell_of_expiry(credentials, which);
}

void credentials_cron(struct credentials *credentials, bool has_peers) {
    credentials->has_peers = has_peers;
    uint64_t now_us = clock_us();
    if (!names_certificate(credentials) || now_us - credentials->looked_us < look_us) return;
    credentials->looked_us = now_us;
    if (!credentials->check.job.is_running) begin_check(credentials, false, false);
    credentials_log_expiry(credentials);
}
