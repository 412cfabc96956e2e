/* probe.c: some programs, and a hash of their replies, of what they cost and of how far their
 * memory reached. The programs stay as they are: nodes of all versions run the same ones. */
#include "src/lua/probe.h"

#include "base/buffer.h"
#include "base/hash.h"
#include "src/lua/vm/engine.h"

static const char *const programs[] = {
    /* functions of the C library, and texts of numbers */
    "local o = {} for i = 1, 40 do local x = (math.random() - 0.5) * 10 ^ math.random(-9, 3) "
    "for _, f in ipairs({'sin', 'cos', 'tan', 'atan', 'exp', 'sinh', 'tanh', 'floor'}) do "
    "o[#o + 1] = string.format('%.17g', math[f](x)) end local y = math.abs(x) "
    "o[#o + 1] = y ^ x .. ' ' .. math.log(y) .. ' ' .. math.log10(y) .. ' ' .. math.sqrt(y) .. ' ' "
    ".. x % 0.7 .. ' ' .. tonumber(tostring(x)) * 3 end return table.concat(o, ' ')",
    /* addresses, the order of tables, the collector */
    "local t, o = {}, {} for i = 1, 200 do t[{}] = i t[tostring({})] = {} t[i / 8] = i end "
    "for k, v in pairs(t) do o[#o + 1] = tostring(k) .. tostring(v) end collectgarbage() "
    "return redis.sha1hex(table.concat(o) .. collectgarbage('count'))",
    /* libraries */
    "local o = {} for i = 1, 40 do local v = {math.random(), tostring(i), {a = i / 3}, i * 1e15} "
    "local j, m = cjson.encode(v), cmsgpack.pack(v) o[#o + 1] = j .. m "
    ".. cjson.encode(cmsgpack.unpack(m)) .. cjson.encode(cjson.decode(j)) "
    ".. struct.pack('>dfI2s', i / 7, i / 7, i, 'x') .. bit.tohex(bit.bxor(i * 1e6, 77)) "
    ".. j:gsub('(%d+)', '<%1>') .. (j:find('%p%d-%p', 3) or '') end "
    "table.sort(o, function(a, b) return a:reverse() < b:reverse() end) return table.concat(o)",
    /* errors, and what is left of a run that is stopped */
    "local o = {} for _, f in ipairs({function() return {} .. 1 end, function() return #nil end, "
    "function() return x end, function() error({}) end, function() string.rep() end, "
    "function() local function r() return 1 + r() end r() end}) do "
    "local _, e = pcall(f) o[#o + 1] = tostring(e) end return o",
    "local t = {} while true do t[#t + 1] = coroutine.wrap(function() return #t end)() end",
};

static void call(struct engine_host *host, const struct bytes *args, uint32_t count,
                 struct reply *reply) {
    (void)host;
    (void)args;
    (void)count;
    reply_error(reply, "ERR there are no commands");
}

uint32_t probe_programs(void *region, uint32_t level) {
    enum { MEMORY = 16 << 20, BUDGET = 400000 };
    struct engine *engine =
        engine_create(&(struct engine_config){.region = region, .memory = MEMORY, .level = level});
    struct engine_host host = {.call = call};
    struct buffer out = {0};
    struct reply reply = {.out = &out, .protocol = 2};
    uint64_t hash = 0;
    for (size_t i = 0; i < COUNT_OF(programs); i++) {
        char name[SHA1_TEXT_SIZE];
        sha1_text(bytes_of_text(programs[i]), name);
        struct engine_run run = {
            .program = {.name = bytes_of(name, sizeof(name)), .text = bytes_of_text(programs[i])},
            .seed = i,
            .budget = BUDGET,
            .host = &host,
            .reply = &reply};
        out.size = 0;
        engine_run(engine, &run);
        hash = hash_chain(hash, hash_bytes(buffer_bytes(&out), 0));
        hash = hash_chain(hash, hash_chain(run.budget_left, run.memory_reached));
    }
    buffer_clear(&out);
    engine_destroy(engine);
    uint32_t folded = (uint32_t)(hash ^ hash >> 32);
    return folded == 0 ? 1 : folded;
}
