#!/bin/bash
# docker-entrypoint.sh: the image's entry point. It prepares the environment and replaces itself with
# the command, so the server is process 1 and receives the container's signals.
set -euo pipefail

fail() {
    echo "docker-entrypoint.sh: $*" >&2
    exit 1
}

# add_default DIRECTIVE VALUE: the configuration file and the command line override it.
add_default() {
    local value=${2//\\/\\\\}
    value=${value//\"/\\\"}
    value=${value//$'\r'/\\r}
    export HAMOK_DEFAULTS="$1 \"${value//$'\n'/\\n}\""$'\n'"${HAMOK_DEFAULTS-}"
}

if [[ $# -eq 0 || $1 == -* || $1 == *.conf ]]; then set -- hamok-server "$@"; fi

if [[ -n ${REDIS_PASSWORD-} && -n ${REDIS_PASSWORD_FILE-} ]]; then
    fail "REDIS_PASSWORD and REDIS_PASSWORD_FILE are both set: unset one of them"
fi
if [ -n "${REDIS_PASSWORD-}" ]; then add_default requirepass "$REDIS_PASSWORD"; fi
# Read here and not by the server, so that a file that only root can read works too.
if [ -n "${REDIS_PASSWORD_FILE-}" ]; then
    password=$(cat -- "$REDIS_PASSWORD_FILE") || fail "can't read REDIS_PASSWORD_FILE"
    [ -n "$password" ] || fail "REDIS_PASSWORD_FILE names an empty file: write the password to $REDIS_PASSWORD_FILE"
    add_default requirepass "$password"
fi

# The HEALTHCHECK uses this port. Kubernetes ignores HEALTHCHECK, and a pod that was written for Redis
# often has a redis_exporter sidecar on the same port, so there the port is opened only on request.
if [[ -n ${HAMOK_HTTP_PORT-} || -z ${KUBERNETES_SERVICE_HOST-} ]]; then
    add_default http-port "${HAMOK_HTTP_PORT:-9121}"
fi

if [ "$(umask)" = 0022 ]; then umask 0077; fi

case ${1##*/} in
hamok-server | redis-server | valkey-server) ;;
*) exec "$@" ;;
esac
[ "$EUID" -eq 0 ] || exec "$@"

as_redis=(setpriv --reuid redis --regid redis --clear-groups)
if ! "${as_redis[@]}" true 2>/dev/null; then
    echo "docker-entrypoint.sh: running as root, because CAP_SETUID or CAP_SETGID is missing: use --user redis" >&2
    exec "$@"
fi
# This may fail for a read-only mount, such as a configuration file. The server reports a file that it cannot use.
find /data ! -user redis -exec chown --no-dereference redis {} + || true
exec "${as_redis[@]}" "$@"
