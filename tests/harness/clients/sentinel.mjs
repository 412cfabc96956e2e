// node-redis or ioredis as a Sentinel client: pushes numbers until its standard input ends. See README.md.
import { readFileSync } from "node:fs";

const settings = JSON.parse(process.argv[2]);
const sentinels = settings.sentinels.map((port) => ({ host: "localhost", port }));
const timeout = settings.timeout * 1000;
const sentinelPassword = settings.sentinel_password ?? undefined;
const tls = settings.tls && {
  ca: readFileSync(`${settings.tls}/ca.crt`),
  cert: readFileSync(`${settings.tls}/client.crt`),
  key: readFileSync(`${settings.tls}/client.key`),
};

async function connectIoredis() {
  const { Redis } = await import(settings.library);
  const client = new Redis({
    name: "mymaster", sentinels, sentinelPassword, failoverDetector: true,
    socketTimeout: timeout, connectTimeout: timeout, sentinelCommandTimeout: timeout,
    ...(tls && { tls, sentinelTLS: tls, enableTLSForSentinelMode: true }),
  });
  client.on("error", () => {}); // only failed commands count
  client.on("end", () => client.connect().catch(() => {})); // as docs/start/client-libraries.md#sentinel-clients requires
  return (number) => client.rpush(settings.key, number);
}

async function connectRedis() {
  const { createSentinel } = await import(settings.library);
  const socket = { connectTimeout: timeout, socketTimeout: timeout, ...(tls && { tls: true, ...tls }) };
  const client = createSentinel({
    name: "mymaster", sentinelRootNodes: sentinels,
    nodeClientOptions: { socket },
    sentinelClientOptions: { password: sentinelPassword, socket, pingInterval: timeout / 2 },
  });
  client.on("error", () => {});
  await client.connect();
  return (number) => client.rPush(settings.key, String(number));
}

let stopped = false;
process.stdin.on("end", () => { stopped = true; }).resume();
const push = await (settings.library.startsWith("ioredis") ? connectIoredis() : connectRedis());
for (let number = 1; !stopped; number++) {
  try {
    await push(number);
    console.log(`ok ${number}`);
  } catch (error) {
    console.log(`error ${number} ${JSON.stringify(String(error))}`);
  }
  await new Promise((resolve) => setTimeout(resolve, settings.interval * 1000));
}
process.stdout.write("", () => process.exit(0));
