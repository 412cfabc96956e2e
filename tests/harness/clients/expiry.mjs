// Hash-field expiry and compare-and-set through the typed calls of node-redis 6 or ioredis 6.
//
// usage: node expiry.mjs redis|ioredis PORT OTHER_PORT
import assert from "node:assert/strict";

const [library, port, otherPort] = [process.argv[2], Number(process.argv[3]), Number(process.argv[4])];
const date = 4000000000;
const patienceMs = 20000;

const withRedis = {
  connect: async (at) => {
    const { createClient } = await import("redis-6");
    return createClient({ socket: { host: "127.0.0.1", port: at } }).connect();
  },
  async fields(client, other) {
    const expiration = { type: "EXAT", value: date };
    assert.equal(await client.hSetEx("session", { a: "1", b: "2" }, { expiration, mode: "FNX" }), 1);
    assert.deepEqual(await other.hExpireTime("session", ["a", "x"]), [date, -2]);
    assert.deepEqual(await other.hExpireAt("session", ["a"], date + 1, "LT"), [0]);
    assert.deepEqual(await client.hGetEx("session", ["a"], { expiration: "PERSIST" }), ["1"]);
    assert.deepEqual(await other.hTTL("session", ["a"]), [-1]);
    assert.deepEqual(await other.hPersist("session", ["b"]), [1]);
    assert.deepEqual((await client.hScanNoValues("session", "0")).fields, ["a", "b"]);
    assert.deepEqual(await client.hGetDel("session", ["a", "x"]), ["1", null]);
    assert.deepEqual(await client.hpExpire("session", ["b"], 10), [1]);
  },
  async compares(client, other) {
    assert.equal(await client.mSetEx({ lock: "a" }, { expiration: { type: "EX", value: 1000 }, mode: "NX" }), 1);
    assert.equal(await other.set("lock", "b", { condition: "IFEQ", matchValue: "x" }), null);
    assert.equal(await other.set("lock", "b", { condition: "IFEQ", matchValue: "a" }), "OK");
    assert.equal(await client.delEx("lock", { condition: "IFDEQ", matchValue: await client.digest("lock") }), 1);
    assert.deepEqual(await client.increx("bounded", { by: 7, upperBound: 5, saturate: true }), [5, 5]);
  },
};

const withIoredis = {
  connect: async (at) => {
    const { Redis } = await import("ioredis-6");
    return new Redis({ host: "127.0.0.1", port: at });
  },
  async fields(client, other) {
    assert.equal(await client.hsetex("session", "FNX", "EXAT", date, "FIELDS", 2, "a", "1", "b", "2"), 1);
    assert.deepEqual(await other.hexpiretime("session", "FIELDS", 2, "a", "x"), [date, -2]);
    assert.deepEqual(await other.hexpireat("session", date + 1, "LT", "FIELDS", 1, "a"), [0]);
    assert.deepEqual(await client.hgetex("session", "PERSIST", "FIELDS", 1, "a"), ["1"]);
    assert.deepEqual(await other.httl("session", "FIELDS", 1, "a"), [-1]);
    assert.deepEqual(await other.hpersist("session", "FIELDS", 1, "b"), [1]);
    assert.deepEqual(await client.hscan("session", 0, "NOVALUES"), ["0", ["a", "b"]]);
    assert.deepEqual(await client.hgetdel("session", "FIELDS", 2, "a", "x"), ["1", null]);
    assert.deepEqual(await client.hpexpire("session", 10, "FIELDS", 1, "b"), [1]);
  },
  async compares(client, other) {
    assert.equal(await client.msetex(1, "lock", "a", "NX", "EX", 1000), 1);
    assert.equal(await other.set("lock", "b", "IFEQ", "x"), null);
    assert.equal(await other.set("lock", "b", "IFEQ", "a"), "OK");
    // ioredis has no methods for DELEX and DIGEST.
    assert.equal(await client.call("DELEX", "lock", "IFDEQ", await client.call("DIGEST", "lock")), 1);
    assert.deepEqual(await client.increx("bounded", "BYINT", 7, "UBOUND", 5, "SATURATE"), [5, 5]);
  },
};

// fields() has left one field, with a short TTL.
async function expires(_, other) {
  const deadline = Date.now() + patienceMs;
  while (await other.exists("session")) assert(Date.now() < deadline, "the last field stays");
}

const calls = library === "redis" ? withRedis : withIoredis;
const clients = [await calls.connect(port), await calls.connect(otherPort)];
for (const check of [calls.fields, expires, calls.compares]) {
  try {
    await check(...clients);
    console.log(`ok ${check.name}`);
  } catch (error) {
    console.log(`FAILED ${check.name}: ${String(error).replaceAll("\n", " ")}`);
  }
}
process.exit(0);
