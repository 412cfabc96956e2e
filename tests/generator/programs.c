/* programs.c: see programs.h. */
#include "tests/generator/programs.h"

#include "base/check.h"

const char *const program_scripts[] = {
    "return {KEYS, ARGV}",
    "return redis.call('type', KEYS[1] or 'k0')",
    "return redis.call('set', KEYS[1] or 'k0', ARGV[1] or math.random(100))",
    "return redis.pcall('restore', 'k0', 0, redis.call('dump', KEYS[1] or 'k1') or '', 'replace')",
    "return {redis.pcall('select', ARGV[1] or 1), redis.call('time'), redis.pcall('ping', 'a')}",
    "return {redis.call('echo', ARGV[1] or ''), (pcall(redis.acl_check_cmd, unpack(ARGV)))}",
    "redis.setresp(3) return redis.pcall(unpack(ARGV))",
    "return {cjson.encode(ARGV), cmsgpack.unpack(cmsgpack.pack(KEYS)), tostring({})}",
    "return {pcall(cjson.decode, ARGV[1]), (pcall(cmsgpack.unpack, ARGV[1]))}",
    "return {string.find(ARGV[1] or '', ARGV[2] or ''), tonumber(ARGV[1] or '')}",
    "redis.log(redis.LOG_DEBUG, ARGV[1] or '') return redis.error_reply(ARGV[1] or 'ERR')",
    "#!lua flags=no-writes\nreturn redis.call('exists', KEYS[1] or 'k0')",
    ("#!lua flags=no-writes\nlocal id = redis.call('ft.aggregate', 'live', '*', 'load', '*', "
     "'withcursor', 'count', 1)[2] "
     "return {redis.pcall('ft.cursor', 'read', 'live', id), "
     "redis.pcall('ft.cursor', 'del', 'live', id)}"),
    "#!lua flags=allow-oom\nredis.call('del', KEYS[1] or 'k0') error({err = ARGV[1]})",
};
const uint32_t program_script_count = COUNT_OF(program_scripts);

#define EACH(call)                                                                                 \
    "local r, i = {}, 1 while i <= #ARGV do local n = ARGV[i] + i " call " i = n + 1 end "
#define RUNNER(call) EACH(call) "return r"
#define CALL "r[#r + 1] = redis.pcall(unpack(ARGV, i + 1, n))"

const char *const program_runners[] = {
    RUNNER(CALL),
    "redis.setresp(3) " RUNNER(CALL),
    "#!lua\n" RUNNER(CALL),
    RUNNER("for _ = 1, 3 do " CALL " end"),
};
const uint32_t program_runner_count = COUNT_OF(program_runners);
const char program_reading_runner[] = "#!lua flags=no-writes\n" RUNNER(CALL);

/* clang-format off */
const char program_endless_runner[] =
    EACH("r = {unpack(ARGV, i + 1, n)} redis.pcall(unpack(r))")
    "local at = KEYS[1] + 1 local stem = r[at] "
    "for j = 1, math.huge do if at > 1 then r[at] = stem .. j end redis.pcall(unpack(r)) end";

const char program_library[] =
    "#!lua name=lib\n"
    "redis.register_function('run', function(_, ARGV) " RUNNER(CALL) " end)\n"
    "redis.register_function('write', function(k) return redis.call('incr', k[1] or 'k0') end)\n"
    "redis.register_function{function_name = 'read', flags = {'no-writes'},\n"
    "    callback = function(k) return redis.call('dump', k[1] or 'k0') end}";
/* clang-format on */
