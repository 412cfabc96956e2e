/* target.c: see target.h. The first source that is present decides. If its cluster cannot be
 * reached, no other source is tried. */
#include "src/admin/client/target.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "src/admin/files.h"
#include "src/admin/secrets.h"
#include "src/admin/setup.h"
#include "src/admin/terminal.h"

enum { CONNECT_TIMEOUT_MS = 5000 };

/* The sources come first. */
enum setting { SETUP, URL, SOCKET, USER, PASSWORD_FILE, CA, CERTIFICATE, KEY, SETTING_COUNT };

const struct option_row target_options[] = {
    [SETUP] = {"--setup", "DIR", "the directory that hamok-init has written", "HAMOK_SETUP"},
    [URL] = {"--url", "URL", "redis[s]://[USER@]HOST[:PORT][,HOST...]", "HAMOK_URL"},
    [SOCKET] = {"--socket", "PATH", "the Unix socket of one node", "HAMOK_SOCKET"},
    [USER] = {"--user", "NAME", "the ACL user; admin for a set-up", "HAMOK_USER"},
    [PASSWORD_FILE] = {"--password-file", "FILE", "replaces REDISCLI_AUTH", "HAMOK_PASSWORD_FILE"},
    [CA] = {"--cacert", "FILE", "the CA of the nodes' certificates", "HAMOK_CACERT"},
    [CERTIFICATE] = {"--cert", "FILE", "a client certificate", "HAMOK_CERT"},
    [KEY] = {"--key", "FILE", "its private key", "HAMOK_KEY"},
    [SETTING_COUNT] = {0},
};

/* Those of the Debian package and the image, with `admin-socket yes`. */
static const char *const admin_sockets[] = {"/var/lib/hamok/admin.sock", "/data/admin.sock"};

static const char *variable(const char *name) {
    const char *value = getenv(name);
    return value == NULL || value[0] == '\0' ? NULL : formatted("%s", value);
}

static const char *setting(enum setting which) {
    return variable(target_options[which].variable);
}

static void store(enum setting which, const char *value) {
    setenv(target_options[which].variable, value, 1);
}

static void store_options(const struct invocation *invocation) {
    bool has_source = false;
    for (enum setting which = SETUP; which <= SOCKET; which++)
        has_source |= invocation_option(invocation, target_options[which].name) != NULL;
    for (enum setting which = SETUP; which < SETTING_COUNT; which++) {
        const char *value = invocation_option(invocation, target_options[which].name);
        if (value != NULL)
            store(which, value);
        else if (has_source && which <= SOCKET)
            unsetenv(target_options[which].variable);
    }
}

/* A source that we may not look at still counts, so that another one is not used in its place. */
static bool may_exist(const char *path) {
    return access(path, F_OK) == 0 || errno == EACCES;
}

bool target_is_named(const struct invocation *invocation) {
    store_options(invocation);
    int count = (setting(SETUP) != NULL) + (setting(URL) != NULL) + (setting(SOCKET) != NULL);
    if (count > 1)
        misuse("use only one of --setup, --url and --socket, or of their variables",
               "more than one cluster is named");
    if (count == 1) return true;
    if (may_exist("hamok-setup")) {
        store(SETUP, "hamok-setup");
        return true;
    }
    for (size_t i = 0; i < COUNT_OF(admin_sockets); i++) {
        if (access(admin_sockets[i], F_OK) != 0) continue;
        fprintf(stderr, "Using the node at %s\n", admin_sockets[i]);
        store(SOCKET, admin_sockets[i]);
        return true;
    }
    return false;
}

void target_default_to_localhost(const struct invocation *invocation) {
    if (target_is_named(invocation)) return;
    bool has_tls = setting(CA) != NULL || setting(CERTIFICATE) != NULL;
    store(URL, has_tls ? "rediss://localhost:6379" : "redis://localhost:6379");
    fprintf(stderr, "Without --setup or --url, the default is %s\n", setting(URL));
    terminal_set_options(formatted(" --url %s", setting(URL)));
}

/* These three return whether the target uses TLS. */
static bool use_url(struct target *target, bool is_option) {
    struct url url;
    const char *error = url_parse(&url, bytes_of_text(setting(URL)));
    if (error != NULL)
        misuse("write it like redis://a.example:6379, or rediss://admin@a.example for TLS",
               "the URL is invalid: %s", error);
    if (url.password[0] != '\0' && is_option)
        misuse("put the password into REDISCLI_AUTH, or the whole URL into HAMOK_URL",
               "--url has a password, which other users can see in the list of processes");
    memcpy(target->seeds, url.hosts, sizeof(url.hosts));
    target->seed_count = url.host_count;
    if (url.user[0] != '\0' && target->user != NULL && strcmp(url.user, target->user) != 0)
        misuse("remove one of them", "the URL and --user or HAMOK_USER name different users");
    if (url.user[0] != '\0') target->user = formatted("%s", url.user);
    if (url.password[0] != '\0') target->password = formatted("%s", url.password);
    return url.has_tls;
}

static bool use_setup(struct target *target) {
    target->seed_count = setup_list_machines(target->setup, target->seeds);
    if (target->user == NULL) target->user = "admin";
    const char *password = setup_user_password(target->setup, target->user);
    if (password != NULL) target->password = password;
    if (!setup_has_tls(target->setup)) return false;
    if (target->files.ca == NULL) target->files.ca = formatted("%s/ca.crt", target->setup);
    return true;
}

static bool use_socket(struct target *target) {
    target->seed_count = 1;
    target->is_chosen = true;
    snprintf(target->seeds[0].host, HOST_SIZE, "%s", target->socket);
    target->files = (struct tls_files){0};
    return false;
}

static void load_tls(struct target *target) {
    struct tls_files *files = &target->files;
    if ((files->certificate == NULL) != (files->key == NULL))
        misuse("give both --cert and --key", "a client certificate and its key belong together");
    const char *error;
    target->tls = connection_load_tls(files, &error);
    if (target->tls == NULL) misuse("check --cacert, --cert and --key", "cannot load %s", error);
}

const struct target *target_open(const struct invocation *invocation) {
    static struct target target;
    if (!target_is_named(invocation))
        misuse("add --setup DIR or --url URL. For a node on this machine: --url redis://localhost",
               "no cluster is named, and there is no ./hamok-setup and no accessible admin socket");
    target = (struct target){.setup = setting(SETUP),
                             .socket = setting(SOCKET),
                             .user = setting(USER),
                             .password = variable("REDISCLI_AUTH"),
                             .files = {setting(CA), setting(CERTIFICATE), setting(KEY)}};
    bool has_tls = target.setup != NULL ? use_setup(&target)
                   : target.socket != NULL
                       ? use_socket(&target)
                       : use_url(&target, invocation_option(invocation, "--url") != NULL);
    const char *file = setting(PASSWORD_FILE);
    if (file != NULL) target.password = secret_read_file(file);
    if (file != NULL && target.password == NULL)
        misuse("correct --password-file", "%s does not exist", file);
    /* A login would replace the admin socket's permissions with those of a user. */
    if (target.user == NULL && target.socket != NULL &&
        strcmp(strrchr(formatted("/%s", target.socket), '/'), "/admin.sock") == 0)
        target.password = NULL;
    if (target.user != NULL && target.password == NULL) target.password = "";
    if (has_tls)
        load_tls(&target);
    else if (target.files.ca != NULL || target.files.certificate != NULL)
        misuse("use a URL with rediss://, or omit --cacert, --cert and their variables",
               "a certificate is given, but the connection would not use TLS");
    for (const struct option_row *row = target_options; row->name != NULL; row++)
        if (invocation_option(invocation, row->name) != NULL)
            terminal_set_options(formatted("%s %s %s", terminal_options(), row->name,
                                           shell_word(invocation_option(invocation, row->name))));
    return &target;
}

struct endpoint target_endpoint(const struct target *target, const struct address *address) {
    struct endpoint endpoint = {*address,         target->socket, target->user,
                                target->password, target->tls,    target->spare_password};
    endpoint.connect_timeout_ms = target->connect_timeout_ms;
    const char *own = target->setup != NULL && strcmp(target->user, "admin") == 0
                          ? setup_witness_password(target->setup, address->host)
                          : NULL;
    if (own != NULL) endpoint.password = own;
    return endpoint;
}

struct connection *target_connect(const struct target *target, const struct address *address) {
    struct endpoint endpoint = target_endpoint(target, address);
    struct connection *connection = connection_open(&endpoint, CONNECT_TIMEOUT_MS);
    if (connection_establish(connection)) return connection;
    enum failure failure = connection_failure(connection);
    const char *error = formatted("%s", connection_error(connection));
    connection_close(connection);
    fail(failure_advice(failure), "%s: %s",
         target->socket != NULL ? target->socket : address_text(address).text, error);
}
