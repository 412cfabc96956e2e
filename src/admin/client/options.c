/* options.c: see options.h. */
#include "src/admin/client/options.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "src/admin/secrets.h"
#include "src/admin/terminal.h"

const struct option_row target_options[] = {
    [OPTION_SETUP] = {"--setup", "DIR", "the directory that hamok-init has written", "HAMOK_SETUP"},
    [OPTION_URL] = {"--url", "URL", "redis[s]://HOST[:PORT][,HOST...][/DB][?ssl_...]", "HAMOK_URL",
                    "-u"},
    [OPTION_SOCKET] = {"--socket", "PATH", "the Unix socket of one node", "HAMOK_SOCKET", "-s"},
    [OPTION_HOST] = {"-h", "HOST", "this node; a set-up or URL still gives the login and the CA"},
    [OPTION_PORT] = {"-p", "PORT", "its port"},
    [OPTION_USER] = {"--user", "NAME", "the ACL user; admin for a set-up", "HAMOK_USER"},
    [OPTION_PASSWORD] = {"--pass", "PASSWORD", "the password, which other users may see", NULL,
                         "-a"},
    [OPTION_ASKPASS] = {"--askpass", NULL, "ask for the password"},
    [OPTION_PASSWORD_FILE] = {"--password-file", "FILE", "a file with the password",
                              "HAMOK_PASSWORD_FILE"},
    [OPTION_NO_WARNING] = {"--no-auth-warning", NULL, "do not warn about -a"},
    [OPTION_TLS] = {"--tls", NULL, "use TLS, whatever the set-up or URL says"},
    [OPTION_CA] = {"--cacert", "FILE", "the CA of the nodes' certificates", "HAMOK_CACERT"},
    [OPTION_CA_DIRECTORY] = {"--cacertdir", "DIR", "a directory of such CAs"},
    [OPTION_CERTIFICATE] = {"--cert", "FILE", "a client certificate", "HAMOK_CERT"},
    [OPTION_KEY] = {"--key", "FILE", "its private key", "HAMOK_KEY"},
    [OPTION_SNI] = {"--sni", "NAME", "the name to send in TLS, and to accept in the certificate"},
    [OPTION_INSECURE] = {"--insecure", NULL, "do not verify the nodes' certificates"},
    [OPTION_CIPHERS] = {"--tls-ciphers", "LIST", "the ciphers for TLS 1.2"},
    [OPTION_CIPHERSUITES] = {"--tls-ciphersuites", "LIST", "the ciphersuites for TLS 1.3"},
    [OPTION_TIMEOUT] = {"--connect-timeout", "SECONDS", "for each step; 0 for none",
                        "HAMOK_CONNECT_TIMEOUT", "-t"},
    [OPTION_IPV4] = {"-4", NULL, "prefer IPv4"},
    [OPTION_IPV6] = {"-6", NULL, "prefer IPv6"},
    [OPTION_DATABASE] = {"-n", "DB", "the database, for cli"},
    [OPTION_REDIRECTS] = {"-c", NULL, "no effect, because cli follows redirects anyway"},
    [OPTION_RESP2] = {"-2", NULL, "RESP2, for cli"},
    [OPTION_RESP3] = {"-3", NULL, "RESP3, for cli"},
    [OPTION_COUNT] = {0},
};

static const char *variable(const char *name) {
    const char *value = name == NULL ? NULL : getenv(name);
    return value == NULL || value[0] == '\0' ? NULL : formatted("%s", value);
}

struct options options_read(const struct invocation *invocation, bool has_variables) {
    struct options options;
    bool has_source = false;
    for (size_t i = 0; i < OPTION_COUNT; i++) {
        options.values[i] = invocation_option(invocation, target_options[i].name);
        options.is_argument[i] = options.values[i] != NULL;
        has_source |= options.is_argument[i] && i <= OPTION_SOCKET;
    }
    for (size_t i = has_source ? OPTION_SOCKET + 1 : 0; i < OPTION_COUNT && has_variables; i++)
        if (!options.is_argument[i]) options.values[i] = variable(target_options[i].variable);
    return options;
}

static const char *url_without_secret(const char *text, bool has_logged_in) {
    struct url url;
    if (url_parse(&url, bytes_of_text(text)) != NULL) return "URL";
    if (url.password[0] == '\0' || (url.is_ambiguous && has_logged_in)) return text;
    return formatted("redis%s://USER@%.*s", url.has_tls ? "s" : "", SPAN(url.after_login));
}

const char *options_text(const struct options *options, bool has_logged_in) {
    const char *text = "";
    for (size_t i = 0; i < OPTION_COUNT; i++) {
        if (!options->is_argument[i] || options->values[i] == NULL || i >= OPTION_DATABASE)
            continue;
        const struct option_row *row = &target_options[i == OPTION_PASSWORD ? OPTION_ASKPASS : i];
        const char *value = options->values[i];
        if (i == OPTION_URL) value = url_without_secret(value, has_logged_in);
        text = formatted("%s %s", text, row->name);
        if (row->value != NULL) text = formatted("%s %s", text, shell_word(value));
    }
    return text;
}

/* As in redis-cli, the rest of standard input is left for the command. */
static const char *ask_password(void) {
    if (isatty(STDIN_FILENO)) return secret_read("the password");
    struct buffer line = {0};
    for (char byte; read(STDIN_FILENO, &byte, 1) == 1 && byte != '\n';)
        buffer_append_byte(&line, byte);
    if (line.size > 0 && line.data[line.size - 1] == '\r') line.size--;
    const char *password = formatted("%.*s", SPAN(line));
    buffer_clear(&line);
    return password;
}

const char *options_password(const struct options *options) {
    if (options->values[OPTION_ASKPASS] != NULL) return ask_password();
    if (options->values[OPTION_PASSWORD] != NULL) return options->values[OPTION_PASSWORD];
    const char *file = options->values[OPTION_PASSWORD_FILE];
    if (file == NULL) return NULL;
    const char *password = secret_read_file(file);
    if (password == NULL) misuse("correct --password-file", "%s does not exist", file);
    return password;
}

const char *options_password_variable(void) {
    const char *password = variable("REDISCLI_AUTH");
    return password != NULL ? password : variable("VALKEYCLI_AUTH");
}

int options_timeout_ms(const struct options *options) {
    const char *text = options->values[OPTION_TIMEOUT];
    if (text == NULL) return 0;
    char *end;
    double ms = strtod(text, &end) * 1000;
    if (*end != '\0' || !(ms >= 0))
        misuse("write it like: --connect-timeout 2.5", "the timeout is not a number of seconds");
    return ms == 0 || ms >= INT_MAX ? INT_MAX : ms < 1 ? 1 : (int)ms;
}

struct tls_files options_tls_files(const struct options *options) {
    const char *const *values = options->values;
    return (struct tls_files){.ca = values[OPTION_CA],
                              .certificate = values[OPTION_CERTIFICATE],
                              .key = values[OPTION_KEY],
                              .ca_directory = values[OPTION_CA_DIRECTORY],
                              .ciphers = values[OPTION_CIPHERS],
                              .ciphersuites = values[OPTION_CIPHERSUITES],
                              .is_insecure = values[OPTION_INSECURE] != NULL};
}

void options_apply_url(const struct url *url, struct tls_files *files, bool has_tls) {
    const char **const fields[URL_PARAMETERS] = {[URL_CA] = &files->ca,
                                                 [URL_CA_DIRECTORY] = &files->ca_directory,
                                                 [URL_CERTIFICATE] = &files->certificate,
                                                 [URL_KEY] = &files->key,
                                                 [URL_CIPHERS] = &files->ciphers};
    if (url->has_tls_parameter && !has_tls)
        misuse("begin it with rediss://", "the URL has parameters for TLS, but would not use TLS");
    if (url->weakens_tls && !files->is_insecure)
        fputs("Note: the certificate is verified, although the URL's parameters ask for less.\n",
              stderr);
    for (size_t i = 0; i < URL_PARAMETERS; i++)
        if (*fields[i] == NULL && url->parameters[i][0] != '\0') *fields[i] = url->parameters[i];
}
