// Both vector stores of @langchain/redis.
import assert from "node:assert/strict";
import { FluentRedisVectorStore, Num, RedisVectorStore, Tag, Text } from "@langchain/redis";
import { createClient } from "redis";
import { embeddings, run, url } from "./rounds.mjs";

const redisClient = await createClient({ url }).connect();
const plain = new RedisVectorStore(embeddings, { redisClient, indexName: "plain" });
const scratch = new RedisVectorStore(embeddings, { redisClient, indexName: "scratch" });
const fluent = new FluentRedisVectorStore(embeddings, {
  redisClient, indexName: "fluent", customSchema: [{ name: "kind", type: "tag" }, { name: "number", type: "numeric" }],
});

const kindOf = (number) => (number % 2 ? "odd" : "even");
const documentOf = (number) => ({ pageContent: `chapter ${number}`, metadata: { kind: [kindOf(number)], number } });

async function round(number) {
  for (const store of [plain, fluent, scratch]) await store.addDocuments([documentOf(number)]);
  await scratch.delete({ deleteAll: true });
}

async function verify(rounds) {
  const nearest = async (store, filter) => (await store.similaritySearch(`${rounds}`, 2, filter))[0]?.pageContent;
  // Its key names come from num_docs, so a count that lags would overwrite documents.
  assert.equal((await redisClient.keys("doc:plain:*")).length, rounds);
  assert.deepEqual(await redisClient.keys("doc:scratch:*"), []);
  const [[document, distance]] = await plain.similaritySearchWithScore(`${rounds}`, 1);
  assert.deepEqual([document.metadata, distance < 1e-5], [documentOf(rounds).metadata, true]);
  assert.equal(await nearest(plain, ["absent"]), undefined);
  assert.equal(await nearest(fluent, Tag("kind").eq(kindOf(rounds)).and(Text("content").eq("chapter"))), `chapter ${rounds}`);
  assert.equal(await nearest(fluent, Num("number").lt(rounds)), rounds > 1 ? `chapter ${rounds - 1}` : undefined);
}

await run({ round, verify });
