// node-redis or ioredis on a standalone port: sharded channels and keyspace events. See README.md.
//
// usage: node listeners.mjs redis|ioredis PORT
import { deepStrictEqual as expect } from "node:assert";

const [program, port] = process.argv.slice(2);
const address = { host: "127.0.0.1", port: Number(port) };
const names = Array.from({ length: 12 }, (_, number) => `${program}:${number}`);
const pattern = `__keyspace@0__:${program}:*`;

async function withIoredis(receive) {
  const { Redis } = await import("ioredis");
  const [writer, listener] = [new Redis(address), new Redis(address)];
  listener.on("smessage", receive).on("pmessage", (_, channel, text) => receive(channel, text));
  await listener.ssubscribe(...names);
  await listener.psubscribe(pattern);
  return { send: (...words) => writer.call(...words), leave: () => listener.sunsubscribe() };
}

async function withRedis(receive) {
  const { createClient } = await import("redis");
  const [writer, listener] = await Promise.all([2, 3].map((RESP) => createClient({ socket: address, RESP }).connect()));
  await listener.sSubscribe(names, (text, channel) => receive(channel, text));
  await listener.pSubscribe(pattern, (text, channel) => receive(channel, text));
  return { send: (...words) => writer.sendCommand(words), leave: () => listener.sUnsubscribe() };
}

const wanted = names.flatMap((name) => [`${name} text`, `__keyspace@0__:${name} set`]), received = [];
let finish;
const finished = new Promise((resolve) => { finish = resolve; });
const { send, leave } = await (program === "ioredis" ? withIoredis : withRedis)((channel, text) => {
  if (received.push(`${channel} ${text}`) === wanted.length) finish();
});
for (const name of names) expect([await send("SPUBLISH", name, "text"), await send("SET", name, "1")], [1, "OK"]);
await finished;
expect(received.sort(), wanted.sort());
await leave();
expect(await send("PUBSUB", "SHARDCHANNELS", `${program}:*`), []);
process.stdout.write("ok\n", () => process.exit(0));
