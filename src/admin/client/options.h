/* options.h: the connection options, which are those of redis-cli and a few of our own, and the
 * values that they and their variables have. An invalid value ends the program. */
#pragma once

#include "src/admin/client/connection.h"
#include "src/admin/command.h"
#include "src/admin/core/url.h"

/* The sources, which name a cluster, come first. */
enum target_option {
    OPTION_SETUP,
    OPTION_URL,
    OPTION_SOCKET,
    OPTION_HOST,
    OPTION_PORT,
    OPTION_USER,
    OPTION_PASSWORD,
    OPTION_ASKPASS,
    OPTION_PASSWORD_FILE,
    OPTION_NO_WARNING,
    OPTION_TLS,
    OPTION_CA,
    OPTION_CA_DIRECTORY,
    OPTION_CERTIFICATE,
    OPTION_KEY,
    OPTION_SNI,
    OPTION_INSECURE,
    OPTION_CIPHERS,
    OPTION_CIPHERSUITES,
    OPTION_TIMEOUT,
    OPTION_IPV4,
    OPTION_IPV6,
    OPTION_DATABASE,
    OPTION_REDIRECTS,
    OPTION_RESP2,
    OPTION_RESP3,
    OPTION_COUNT,
};

extern const struct option_row target_options[];

/* An absent option is NULL, and one without a value is empty. */
struct options {
    const char *values[OPTION_COUNT];
    bool is_argument[OPTION_COUNT]; /* it is on the command line */
};

/* With `has_variables`, a variable stands in for each absent option. A source among the options
 * hides the variables of all sources. */
struct options options_read(const struct invocation *invocation, bool has_variables);
/* Those of the command line, for terminal_set_options(). --askpass replaces -a. The word of a URL's
 * WORD@HOST may be a password, so it is shown only after a login. */
const char *options_text(const struct options *options, bool has_logged_in);

/* That of --askpass, -a or --password-file, or NULL. Call it once, because it may ask. */
const char *options_password(const struct options *options);
/* That of REDISCLI_AUTH or VALKEYCLI_AUTH, or NULL. */
const char *options_password_variable(void);
int options_timeout_ms(const struct options *options); /* for struct endpoint */
struct tls_files options_tls_files(const struct options *options);
/* Fills the gaps in `files` with the URL's parameters, which need TLS. `url` must outlive them. */
void options_apply_url(const struct url *url, struct tls_files *files, bool has_tls);
