// A LangGraph graph with the Redis checkpointer, and LangGraph's store with a vector index.
import assert from "node:assert/strict";
import { Annotation, END, START, StateGraph } from "@langchain/langgraph";
import { RedisSaver } from "@langchain/langgraph-checkpoint-redis";
import { RedisStore } from "@langchain/langgraph-checkpoint-redis/store";
import { embeddings, run, url } from "./rounds.mjs";

const checkpointer = await RedisSaver.fromUrl(url);
const store = await RedisStore.fromConnString(url, { index: { dims: 4, embed: embeddings } });

const State = Annotation.Root({ count: Annotation({ reducer: (sum, more) => sum + more, default: () => 0 }) });
const graph = new StateGraph(State).addNode("add", () => ({ count: 1 }))
  .addEdge(START, "add").addEdge("add", END).compile({ checkpointer });
const thread = { configurable: { thread_id: "thread-1" } };
const CHECKPOINTS_PER_RUN = 3;

async function round(number) {
  assert.equal((await graph.invoke({ count: 0 }, thread)).count, number);
  await store.put(["users", "ann"], "last-seen", { number });
  await store.put(["memories", "ann"], `memory-${number}`, { text: `fact ${number}` });
}

async function verify(rounds) {
  assert.equal((await graph.getState(thread)).values.count, rounds);
  const steps = [];
  for await (const { metadata } of graph.getStateHistory(thread, { limit: 2 })) steps.push(metadata.step);
  const last = CHECKPOINTS_PER_RUN * rounds - 2;
  assert.deepEqual(steps, [last, last - 1]);
  // put() finds the item to replace with a query, so a stale index would leave duplicates.
  assert.deepEqual((await store.search(["users"])).map((item) => item.value), [{ number: rounds }]);
  assert.equal((await store.get(["memories", "ann"], "memory-1")).value.text, "fact 1");
  const [nearest] = await store.search(["memories"], { query: `about ${rounds}`, limit: 3 });
  assert.equal(nearest.key, `memory-${rounds}`);
  assert.deepEqual(await store.listNamespaces(), [["memories", "ann"], ["users", "ann"]]);
  const { totalDocuments, vectorDocuments } = await store.getStatistics();
  assert.deepEqual([totalDocuments, vectorDocuments], [rounds + 1, rounds]);
}

await run({ round, verify });
