#!/bin/bash
# docker-entrypoint.sh: the image's entry point. It translates the variables, files and volumes of the Redis, Redis
# Stack, Valkey and Bitnami images (docs/reference/image.md). Then it replaces itself with the command, so the server is
# process 1 and receives the container's signals.
set -euo pipefail

# In these tables, NAME stands for REDIS_NAME and VALKEY_NAME: see read_variable.
DIRECTIVES=(
    ACLFILE:aclfile
    PORT_NUMBER:port
    IO_THREADS:io-threads
    IO_THREADS_DO_READS:io-threads-do-reads
    MASTER_USER:masteruser
    MASTER_PASSWORD:masterauth
    REPLICA_IP:replica-announce-ip
    REPLICA_PORT:replica-announce-port
)
TLS_DIRECTIVES=(
    TLS_CERT_FILE:tls-cert-file
    TLS_KEY_FILE:tls-key-file
    TLS_KEY_FILE_PASS:tls-key-file-pass
    TLS_CA_FILE:tls-ca-cert-file
    TLS_DH_PARAMS_FILE:tls-dh-params-file
    TLS_AUTH_CLIENTS:tls-auth-clients
)
CLUSTER_VARIABLES=(NODES CLUSTER_{CREATOR,REPLICAS,DYNAMIC_IPS,PREFERRED_ENDPOINT_TYPE}
    CLUSTER_ANNOUNCE_{IP,PORT,BUS_PORT,HOSTNAME})
SENTINEL_VARIABLES=(MASTER_SET SENTINEL_{QUORUM,DOWN_AFTER_MILLISECONDS,FAILOVER_TIMEOUT,PASSWORD,TLS_ENABLED}
    SENTINEL_{DATA_DIR,RESOLVE_HOSTNAMES} SENTINEL_ANNOUNCE_{IP,PORT,HOSTNAMES})
# A server that a shell starts must not miss these.
SHELL_VARIABLES=(ARGS EXTRA_FLAGS ACLFILE TLS_ENABLED DISABLE_COMMANDS REPLICATION_MODE NODES CLUSTER_CREATOR
    MASTER_SET)

# Full names. The server warns about the modules that it lacks.
MODULE_VARIABLES=(REDISEARCH_ARGS:redisearch.so REDISJSON_ARGS:rejson.so REDISBLOOM_ARGS:redisbloom.so
    REDISTIMESERIES_ARGS:redistimeseries.so REDISGRAPH_ARGS:redisgraph.so REDISGEARS_ARGS:redisgears.so)

# In order of precedence.
CONFIG_FILES=({,/etc,/opt/redis-stack/etc}/redis-stack.conf
    /opt/bitnami/redis/{mounted-etc,etc}/redis.conf /opt/bitnami/valkey/{mounted-etc,etc}/valkey.conf)
OVERRIDES_FILES=(/opt/bitnami/{redis,valkey}/mounted-etc/overrides.conf)
# A path that exists only if it is mounted, and the data directory in it.
VOLUMES=(
    /bitnami/valkey:/bitnami/valkey/data
    /bitnami:/bitnami/redis/data
    /var/lib/redis-stack:/var/lib/redis-stack
)

# Programs that run the rest of their arguments. For others, such as redis-cli, "redis-server" may be a host name.
WRAPPERS='env|nohup|timeout|setsid|stdbuf|nice|ionice|chrt|taskset|numactl|prlimit|setpriv|gosu|su-exec|tini|dumb-init'

NO_CLUSTER="asks for a node of a Redis Cluster (see docs/start/migrate-from-redis-cluster.md)"
NO_SENTINEL="asks for a Redis Sentinel (see docs/start/client-libraries.md#sentinel-clients)"

defaults=    # directives, which HAMOK_DEFAULTS, the configuration file and the command line override
config_file= # empty if there is none
overrides=   # Bitnami's overrides.conf, or empty
options=()   # the server's arguments after the file
directory=   # the data directory
volume=      # the same if it is another image's, and otherwise empty
runs_again=  # not empty if the command calls this script
: "${HAMOK_DEFAULTS=}"

warn() { echo "docker-entrypoint.sh: $*" >&2; }

fail() {
    warn "$@"
    exit 1
}

# is_service_link NAME: for a Service named redis-replica, Kubernetes sets REDIS_REPLICA_PORT=tcp://ADDRESS.
is_service_link() { [[ $1 == *_PORT && ${!1-} == *://* ]]; }

# read_variable NAME: sets `value`, and `variable` to the name that it has come from. Returns 1 if there is none.
# NAME_FILE is read here and not by the server, so that a file that only root can read works too.
read_variable() {
    local name file text
    variable='' value=''
    for name in {REDIS,VALKEY}_{"$1","${1/MASTER/PRIMARY}"}; do
        file=${name}_FILE text=${!name-}
        if is_service_link "$name"; then text=; fi
        if [ -n "${!file-}" ]; then
            [ -z "$text" ] || fail "$name and $file are both set: unset one of them"
            [ "$variable" != "$file" ] || continue
            case $name in
            *PASS*) text=$(hamok-server --print-secret "${!file}") ;;
            *) text=$(cat -- "${!file}") ;;
            esac || fail "can't read $file"
            [ -n "$text" ] || fail "$file names an empty file: write the value to ${!file}"
            name=$file
        fi
        [ -n "$text" ] || continue
        [[ -z $value || $value == "$text" ]] || fail "$variable and $name differ: unset one of them"
        variable=$name value=$text
    done
    [ -n "$value" ]
}

# Whether the variable that was read last is on.
is_yes() {
    case ${value,,} in
    yes | true | 1) return 0 ;;
    no | false | 0) return 1 ;;
    *) fail "$variable must be yes or no" ;;
    esac
}

# print_line DIRECTIVE VALUE...
print_line() {
    local word
    printf %s "$1"
    for word in "${@:2}"; do
        word=${word//\\/\\\\}
        word=${word//\"/\\\"}
        word=${word//$'\r'/\\r}
        printf ' "%s"' "${word//$'\n'/\\n}"
    done
}

add_default() { defaults+=$(print_line "$@")$'\n'; }

# Whether Bitnami's image reads `value` as another text. It deletes tabs and line ends, and writes the rest into
# redis.conf without quoting it. Sets `word` to that rest. A text that is not one word there is taken literally.
has_quotes() {
    local double='"([^"\]|\\.)*"' single="'(([^']|\\\\')*([^'\\]|\\\\'))?'"
    local pattern="^ *[^ \"']*($double|$single)? *$"
    word=${value//[$'\t\r\n']/}
    [[ $value == *[$'"\' \t\r\n']* && $word =~ $pattern ]]
}

# An existing node keeps its passwords as they are, so a file records that a node began without the quotes. The
# directory is unknown in a shell command, and if an included file may set it.
drops_quotes() {
    local marker=$directory/variables-without-quotes
    [ -n "$directory" ] || return 1
    ! is_memory_only || return 0
    [[ -e $marker ]] || { [[ ! -e $directory/node && -z $(configured include) ]] && touch "$marker" 2>/dev/null; }
}

# add_defaults NAME:DIRECTIVE...
add_defaults() {
    local row directive word given
    for row; do
        read_variable "${row%:*}" || continue
        directive=${row#*:}
        # An outer call of this script, around a shell command, has added the same line.
        HAMOK_DEFAULTS=${HAMOK_DEFAULTS#"$(print_line "$directive" "$value")"}
        given=$(configured "$directive")
        [[ -z $given || $given == "$value" ]] || warn "the directive $directive overrides $variable"
        if [ -n "$given" ] || ! has_quotes; then
            add_default "$directive" "$value"
        elif drops_quotes; then
            warn "the quotes or white space in $variable are dropped, as in Bitnami's image"
            [[ $word =~ ^\ *(\"\"|\'\')?\ *$ ]] || defaults+="$directive $word"$'\n'
        else
            [ -n "$runs_again" ] ||
                warn "the quotes or white space in $variable stay part of the value, unlike in Bitnami's image"
            add_default "$directive" "$value"
        fi
    done
}

# Sets `words`. As in the other images, quotes have no special meaning.
split() { read -r -d '' -a words <<<"$1" || true; }

# configured NAME: prints the last value that the user gives to this directive. Included files are not read. The server
# reports a file that it cannot read when it starts.
configured() {
    local file files=()
    for file in "$overrides" "$config_file"; do
        if [[ -f $file && -r $file ]]; then files+=("$file"); fi
    done
    PATH=$PATH:/usr/local/bin hamok-server --print-directive "$1" - "${files[@]}" "${options[@]}" \
        <<<"$HAMOK_DEFAULTS" 2>/dev/null || true
}

is_memory_only() { [[ $(configured raft-log) == [Nn][Oo] ]]; }

first_existing() {
    local path
    for path; do
        if [ -e "$path" ]; then echo "$path" && return; fi
    done
}

# Bitnami's Redis puts the flags before the container's arguments, and the other images put them after.
add_flags() {
    local name
    for name in ARGS EXTRA_FLAGS; do
        read_variable $name || continue
        split "$value"
        [[ ${words[0]---} == --* ]] || fail "$variable must begin with an option, such as --requirepass"
        # The command may pass the variable on itself.
        [[ " ${options[*]} " != *" ${words[*]} "* ]] || continue
        case $variable in
        REDIS_EXTRA_FLAGS*) options=("${words[@]}" "${options[@]}") ;;
        *) options+=("${words[@]}") ;;
        esac
    done
}

find_config_files() {
    [ -z "$config_file" ] || return 0
    config_file=$(first_existing "${CONFIG_FILES[@]}")
    [[ $config_file != */mounted-etc/* ]] || return 0
    if read_variable OVERRIDES_FILE; then overrides=$value; else overrides=$(first_existing "${OVERRIDES_FILES[@]}"); fi
}

# A directory that this user cannot look into may have data.
has_data() {
    local path=$1
    while [ ! -e "$path" ]; do path=$(dirname "$path"); done
    [[ ! -r $path || ! -x $path || -n $(first_existing "$1"/{node,*.rdb,*.aof,*/*.manifest}) ]]
}

# Without a `dir` directive, the node uses the one directory that has data, or else the first that is mounted.
choose_directory() {
    local row path mounted=() filled=()
    if read_variable DATA_DIR; then mounted+=("$(realpath -m -- "$value")"); fi
    for row in "${VOLUMES[@]}"; do
        if [ -d "${row%:*}" ]; then mounted+=("${row#*:}"); fi
    done
    if [[ -z $directory && ${#mounted[@]} -gt 0 ]]; then
        for path in "${mounted[@]}" "$PWD"; do
            if [[ ! $path -ef ${filled[0]-} ]] && has_data "$path"; then filled+=("$path"); fi
        done
        [ ${#filled[@]} -le 1 ] || fail "${filled[0]} and ${filled[1]} both have data: choose one with --dir"
        [[ ${#filled[@]} -eq 1 || -z $value || -d $value ]] ||
            fail "$variable names no directory: mount a volume at $value, or unset it"
        directory=${filled[0]-${mounted[0]}}
        [ "$directory" = "${mounted[0]}" ] || warn "${mounted[0]} is not used, because the data is in $directory"
        # As a default, it leaves a `dir` in an included file in effect.
        [ "$directory" = "$PWD" ] || add_default dir "$directory"
    fi
    directory=$(realpath -m -- "${directory:-.}")
    for path in "${mounted[@]}"; do
        if [ "$path" = "$directory" ]; then volume=$path; fi
    done
}

set_directory() {
    local given
    given=$(configured dir)
    directory=$given
    # Redis Stack overrides the `dir` of this file, but an earlier Hamok may have followed it.
    if [[ $config_file == /redis-stack.conf && ! -e $given/node ]]; then directory=$(config_file='' configured dir); fi
    # The stock redis.conf has "dir ./", which is no choice.
    [ "${directory%/}" != . ] || directory=
    choose_directory
    [[ -z $given || $(realpath -m -- "$given") == "$directory" ]] || options+=(--dir "$directory")
    [ -z "$volume" ] || (umask 0022 && mkdir -p -- "$volume") || fail "can't create the data directory $volume"
}

# refuse_role SOURCE REASON: a new node must not start alone in the place of a part of something larger. An existing
# node has its role in its data, and may share its environment with applications.
refuse_role() {
    [[ -e $directory/node || -n $(configured cluster)$(configured join) ]] ||
        fail "$1 $2: remove it to start a single node"
    warn "$1 is ignored: it $2"
}

set_role() {
    local name host
    for name in "${CLUSTER_VARIABLES[@]}"; do
        if read_variable "$name"; then refuse_role "$variable" "$NO_CLUSTER"; fi
    done
    for name in "${SENTINEL_VARIABLES[@]}"; do
        if read_variable "$name"; then refuse_role "$variable" "$NO_SENTINEL"; fi
    done
    name=$(first_existing {/opt,}/bitnami/{redis,valkey}-sentinel)
    [ -z "$name" ] || refuse_role "$name" "$NO_SENTINEL"

    [ -z "$(configured replicaof)$(configured slaveof)" ] || return 0
    read_variable REPLICATION_MODE || true
    name=$variable
    case $value in
    master | primary) ;;
    '') if read_variable MASTER_HOST; then refuse_role "$variable without a replication mode" "$NO_SENTINEL"; fi ;;
    slave | replica)
        if read_variable SENTINEL_HOST; then
            refuse_role "$name with $variable" "asks for a replica that finds its master through Sentinel"
            return
        fi
        read_variable MASTER_HOST || fail "$name asks for a replica: set REDIS_MASTER_HOST or VALKEY_PRIMARY_HOST"
        host=$value
        read_variable MASTER_PORT_NUMBER || value=6379
        add_default replicaof "$host" "$value"
        if read_variable TLS_ENABLED && is_yes; then add_default tls-replication yes; fi
        ;;
    *) fail "$name must be master, primary, slave or replica" ;;
    esac
}

set_tls() {
    local port=6379
    read_variable TLS_ENABLED && is_yes || return 0
    if read_variable PORT_NUMBER; then port=$value; fi
    read_variable TLS_PORT_NUMBER || read_variable TLS_PORT || value=6379
    add_default tls-port "$value"
    [ "$value" != "$port" ] || add_default port 0
    add_defaults "${TLS_DIRECTIVES[@]}"
    read_variable TLS_CA_FILE || add_defaults TLS_CA_DIR:tls-ca-cert-dir
}

restrict_addresses() {
    if read_variable ALLOW_REMOTE_CONNECTIONS && ! is_yes; then add_default bind 127.0.0.1 -::1; fi
}

# Whether release 0.24 took another password from the file that was read last. It dropped only trailing line feeds, and
# all line ends if it dropped quotes.
had_other_password() {
    [[ $variable == *_FILE && -f ${!variable} && -z $(configured requirepass)$(configured requirepass-file) ]] ||
        return 1
    local old
    old=$(<"${!variable}")
    [[ $old != "$value" && ! (-e $directory/variables-without-quotes && ${old//[$'\r\n']/} == "$value") ]]
}

# Only the server knows all of its configuration. It refuses to start if the password that is demanded here is missing.
set_password() {
    unset HAMOK_PASSWORD_REQUIRED_BY HAMOK_CHANGED_SECRET
    add_defaults PASSWORD:requirepass
    if had_other_password; then export HAMOK_CHANGED_SECRET=$variable; fi
    [[ $'\n'$defaults != *$'\nrequirepass '* ]] || export HAMOK_PASSWORD_REQUIRED_BY=$variable
}

# Users of Bitnami's images rely on this check when a password variable is empty by mistake.
require_password() {
    local default=yes
    [ -z "${HAMOK_PASSWORD_REQUIRED_BY-}" ] || return 0
    if [[ $volume == /bitnami/* ]] || read_variable PASSWORD; then default=no; fi
    variable=ALLOW_EMPTY_PASSWORD value=${ALLOW_EMPTY_PASSWORD:-$default}
    is_yes || export HAMOK_PASSWORD_REQUIRED_BY=$variable
}

set_access() {
    local word
    read_variable DISABLE_COMMANDS || value=${DISABLE_COMMANDS-}
    split "${value//,/ }"
    for word in "${words[@]}"; do
        # A second line for a command would fail.
        [ "$(configured "rename-command $word" | wc -l)" -gt 0 ] || add_default rename-command "$word" ""
    done
    restrict_addresses
    set_password
    require_password
}

# The other images override some lines of the files that they read by convention.
set_forced_options() {
    [ -z "$config_file$overrides" ] || options=(--daemonize no "${options[@]}")
    # Overriding these two could open a node to the network.
    [[ $config_file == /redis-stack.conf || $config_file == /opt/bitnami/*/etc/* ]] || return 0
    local remedy="applies, although the replaced image overrides it in $config_file: remove it to admit remote clients"
    [[ $(configured protected-mode) != yes || -n ${HAMOK_PASSWORD_REQUIRED_BY-}$(configured requirepass) ]] ||
        warn "protected-mode yes $remedy"
    [[ $config_file == /redis-stack.conf || $(configured bind) != 127.* ]] || warn "bind $remedy"
}

set_persistence() {
    # This selects the file to import. Bitnami's own redis.conf has the AOF on.
    if read_variable AOF_ENABLED; then
        if is_yes; then add_default appendonly yes; else add_default appendonly no; fi
    elif [[ $volume == /bitnami/* && -z $config_file ]] && ! is_memory_only; then
        add_default appendonly yes
    fi
    if read_variable RDB_POLICY_DISABLED && is_yes; then
        add_default save ""
    elif read_variable RDB_POLICY; then
        split "${value//[#\"]/ }"
        add_default save "${words[@]}"
    fi
}

set_modules() {
    local row name
    for row in "${MODULE_VARIABLES[@]}"; do
        name=${row%:*}
        [ -n "${!name-}" ] || continue
        split "${!name}"
        add_default loadmodule "${row#*:}" "${words[@]}"
    done
}

configure_server() {
    if [[ ${options[0]--} != -* ]]; then config_file=${options[0]} options=("${options[@]:1}"); fi
    local named_file=$config_file
    find_config_files
    add_flags
    set_directory
    add_defaults "${DIRECTIVES[@]}"
    set_role
    set_tls
    set_access
    [ -n "$named_file" ] || set_forced_options
    set_persistence
    set_modules
    [ -z "$overrides" ] || HAMOK_DEFAULTS+=$'\n'$(print_line include "$overrides")
}

# run_other COMMAND...: the arguments of a server in a shell command are unknown, so most variables cannot be merged.
run_other() {
    local name
    [[ $* != *docker-entrypoint.sh* ]] || runs_again=yes
    set_password
    [[ ${1##*/} =~ ^(ba|da)?sh$ && $* =~ (hamok|redis|valkey)-server && -z $runs_again ]] || run "$@"
    for name in "${SHELL_VARIABLES[@]}"; do
        if read_variable "$name" && [[ $* != *"$variable"* && ! ${value,,} =~ ^(no|false|0|master|primary)$ ]]; then
            fail "$variable does not apply in a shell command: put docker-entrypoint.sh before the server's name"
        fi
    done
    set_directory
    require_password
    restrict_addresses
    run "$@"
}

run() {
    # The HEALTHCHECK uses this port. Kubernetes ignores HEALTHCHECK, and a pod that was written for Redis
    # often has a redis_exporter sidecar on the same port, so there the port is opened only on request.
    local port=${HAMOK_HTTP_PORT-}
    if is_service_link HAMOK_HTTP_PORT; then port=; fi
    if [[ -n $port || -z ${KUBERNETES_SERVICE_HOST-} ]]; then add_default http-port "${port:-9121}"; fi
    # The port has no password, so it stays on loopback unless the user has asked for it.
    if [[ $port != 0 && -z ${KUBERNETES_SERVICE_HOST-}$(configured http-port) ]]; then
        add_default http-bind 127.0.0.1 -::1
    fi
    export HAMOK_DEFAULTS=$defaults$HAMOK_DEFAULTS
    exec "$@"
}

run_without_root() {
    # A wrapper, such as gosu, may need root.
    [[ $EUID -eq 0 && -z ${SKIP_DROP_PRIVS-} && ${#program[@]} -eq 1 ]] || run "$@"
    local user=redis group=redis
    # Bitnami's user can read the mounted keys and files, and that image can still use the volume afterwards.
    if [[ $directory == /bitnami/* && $(stat -c %U "$directory/node" 2>&1) != redis ]]; then user=1001 group=0; fi
    local as_user=(setpriv --reuid "$user" --regid "$group" --clear-groups)
    if ! "${as_user[@]}" true 2>/dev/null; then
        warn "running as root, because CAP_SETUID or CAP_SETGID is missing: use --user $user"
        run "$@"
    fi
    # This may fail for a read-only mount, such as a configuration file. The server reports a file that it cannot use.
    if [ -z "${SKIP_FIX_PERMS-}" ]; then
        find /data ${volume:+"$volume"} ! -user "$user" -exec chown --no-dereference "$user" {} + || true
    fi
    run "${as_user[@]}" "$@"
}

if [[ $# -eq 0 || $1 == -* || $1 == *.conf ]]; then set -- hamok-server "$@"; fi
# The other images' commands, unless the user has a program of that name.
if ! command -v -- "$1" >/dev/null; then
    case $1 in
    /opt/bitnami/scripts/*-cluster/run.sh) fail "$1 $NO_CLUSTER" ;;
    /opt/bitnami/scripts/*-sentinel/run.sh | redis-sentinel | valkey-sentinel) fail "$1 $NO_SENTINEL" ;;
    /opt/bitnami/scripts/*/run.sh | /run.sh | /entrypoint.sh | redis-stack-server) set -- hamok-server "${@:2}" ;;
    esac
fi

if [ "$(umask)" = 0022 ]; then umask 0077; fi

# The server may follow a wrapper, as in "tini -- valkey-server".
program=()
until [[ ${1##*/} =~ ^(hamok|redis|valkey)-server$ ]]; do
    program+=("$1")
    shift
    [[ $# -gt 0 && ${program[0]##*/} =~ ^($WRAPPERS)$ ]] || run_other "${program[@]}" "$@"
done
program+=("$1")
options=("${@:2}")
# The offline tools take no directives.
for option in "${options[@]}"; do
    if [[ $2 =~ ^(-v|-h|--version|--help)$ ||
        $option =~ ^--(export|list|recover|(check|convert)-dump|print-[a-z]+)$ ]]; then
        directory=$(configured dir)
        run_without_root "${program[@]}" "${options[@]}"
    fi
done
configure_server
run_without_root "${program[@]}" ${config_file:+"$config_file"} "${options[@]}"
