/* certificate_chain.c: see certificate_chain.h. OpenSSL builds the chains, as it does in a
 * handshake, so that it chooses among the CAs of a bundle in the same way. */
#include "src/server/net/certificate_chain.h"

#include <dirent.h>
#include <fnmatch.h>
#include <limits.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <time.h>

#include "base/check.h"

/* The result of a verification at one moment. */
struct verdict {
    struct chain_expiry expiry;
    int error; /* the first X509_V_ERR_… other than an expiry, or X509_V_OK */
};

int64_t certificate_unix_time(const ASN1_TIME *moment) {
    struct tm time = {0};
    if (ASN1_TIME_to_tm(moment, &time) != 1) return 0;
    return timegm(&time);
}

static struct chain_expiry expiry_of_authority(const X509 *authority) {
    struct chain_expiry expiry = {.at_s = certificate_unix_time(X509_get0_notAfter(authority))};
    X509_NAME_oneline(X509_get_subject_name(authority), expiry.authority, sizeof(expiry.authority));
    return expiry;
}

static void keep_earlier(struct chain_expiry *kept, struct chain_expiry other) {
    if (other.at_s < kept->at_s) *kept = other;
}

static void keep_later(struct chain_expiry *kept, struct chain_expiry other) {
    if (other.at_s > kept->at_s) *kept = other;
}

/* A client that has only the root CA depends on the copy of an intermediate that this node sends,
 * even if the node's CA file has a newer one. */
static void include_sent_copy(struct chain_expiry *expiry, const X509 *intermediate,
                              const STACK_OF(X509) * sent) {
    struct chain_expiry latest = {0};
    for (int i = 0; i < sk_X509_num(sent); i++)
        if (X509_subject_name_cmp(sk_X509_value(sent, i), intermediate) == 0)
            keep_later(&latest, expiry_of_authority(sk_X509_value(sent, i)));
    if (latest.at_s != 0) keep_earlier(expiry, latest);
}

/* Lets the verification go on after errors, because the root CA may be known only to clients. */
static int note_error(int is_valid, X509_STORE_CTX *verification) {
    struct verdict *verdict = X509_STORE_CTX_get_app_data(verification);
    int error = X509_STORE_CTX_get_error(verification);
    if (!is_valid && verdict->error == X509_V_OK && error != X509_V_ERR_CERT_HAS_EXPIRED)
        verdict->error = error;
    return 1;
}

static X509_STORE_CTX *begin_verification(SSL_CTX *ssl) {
    X509 *leaf = SSL_CTX_get0_certificate(ssl);
    STACK_OF(X509) *sent = NULL;
    SSL_CTX_get0_chain_certs(ssl, &sent);
    X509_STORE_CTX *verification = X509_STORE_CTX_new();
    CHECK(verification != NULL);
    CHECK(X509_STORE_CTX_init(verification, SSL_CTX_get_cert_store(ssl), leaf, sent) == 1);
    return verification;
}

const char *certificate_chain_problem(SSL_CTX *ssl, bool as_client) {
    X509_STORE_CTX *verification = begin_verification(ssl);
    X509_STORE_CTX_set_default(verification, as_client ? "ssl_client" : "ssl_server");
    X509_STORE_CTX_set_flags(verification, X509_V_FLAG_NO_CHECK_TIME);
    bool is_accepted = X509_verify_cert(verification) == 1;
    int error = X509_STORE_CTX_get_error(verification);
    X509_STORE_CTX_free(verification);
    ERR_clear_error();
    return is_accepted ? NULL : X509_verify_cert_error_string(error);
}

static struct verdict verify_at(SSL_CTX *ssl, int64_t at_s) {
    X509_STORE_CTX *verification = begin_verification(ssl);
    const X509 *leaf = X509_STORE_CTX_get0_cert(verification);
    const STACK_OF(X509) *sent = X509_STORE_CTX_get0_untrusted(verification);
    struct verdict verdict = {.expiry.at_s = certificate_unix_time(X509_get0_notAfter(leaf))};
    X509_STORE_CTX_set_app_data(verification, &verdict);
    X509_STORE_CTX_set_verify_cb(verification, note_error);
    X509_STORE_CTX_set_time(verification, 0, (time_t)at_s);
    if (X509_verify_cert(verification) != 1) verdict.error = X509_V_ERR_UNSPECIFIED;
    const STACK_OF(X509) *chain = X509_STORE_CTX_get0_chain(verification);
    for (int i = 1; i < sk_X509_num(chain); i++) {
        X509 *authority = sk_X509_value(chain, i);
        keep_earlier(&verdict.expiry, expiry_of_authority(authority));
        if (X509_self_signed(authority, 0) != 1)
            include_sent_copy(&verdict.expiry, authority, sent);
    }
    X509_STORE_CTX_free(verification);
    return verdict;
}

/* When a CA expires, a renewed one from the same files may take its place. */
static struct verdict verify_until_expiry(SSL_CTX *ssl) {
    struct verdict verdict = verify_at(ssl, time(NULL));
    while (verdict.expiry.authority[0] != '\0') {
        struct verdict next = verify_at(ssl, verdict.expiry.at_s + 1);
        if (next.error != verdict.error || next.expiry.at_s <= verdict.expiry.at_s) break;
        verdict = next;
    }
    return verdict;
}

static void include_hashed_file(struct chain_expiry *latest, const char *directory,
                                const char *name) {
    char path[PATH_MAX];
    if (fnmatch("????????.[0-9]*", name, 0) != 0) return;
    if (snprintf(path, sizeof(path), "%s/%s", directory, name) >= (int)sizeof(path)) return;
    BIO *file = BIO_new_file(path, "r");
    if (file == NULL) return;
    for (X509 *authority; (authority = PEM_read_bio_X509_AUX(file, NULL, NULL, "")) != NULL;) {
        keep_later(latest, expiry_of_authority(authority));
        X509_free(authority);
    }
    BIO_free(file);
}

/* The CA that expires last, or any that outlasts `enough_s`. Zeroed if there is none. */
static struct chain_expiry find_last_authority(SSL_CTX *ssl, const char *directory,
                                               int64_t enough_s) {
    struct chain_expiry latest = {0};
    STACK_OF(X509) *loaded = X509_STORE_get1_all_certs(SSL_CTX_get_cert_store(ssl));
    for (int i = 0; i < sk_X509_num(loaded); i++)
        keep_later(&latest, expiry_of_authority(sk_X509_value(loaded, i)));
    sk_X509_pop_free(loaded, X509_free);

    DIR *listing = directory == NULL ? NULL : opendir(directory);
    if (listing == NULL) return latest;
    for (struct dirent *entry; latest.at_s < enough_s && (entry = readdir(listing)) != NULL;)
        include_hashed_file(&latest, directory, entry->d_name);
    closedir(listing);
    return latest;
}

struct chain_expiry certificate_chain_expiry(SSL_CTX *ssl, const char *directory) {
    struct chain_expiry expiry = verify_until_expiry(ssl).expiry;
    if (SSL_CTX_get_verify_mode(ssl) != SSL_VERIFY_NONE) {
        struct chain_expiry last = find_last_authority(ssl, directory, expiry.at_s);
        if (last.at_s != 0) keep_earlier(&expiry, last);
    }
    ERR_clear_error();
    return expiry;
}
