// The search client of node-redis 5, which uses RESP2, and of node-redis 6, which uses RESP3.
import assert from "node:assert/strict";
import { embeddings, run, url } from "./rounds.mjs";

const clients = [];
for (const library of ["redis", "redis-6"]) clients.push(await (await import(library)).createClient({ url }).connect());

const vectorOf = (number) => embeddings.embedQuery(String(number));

async function createIndexes(client) {
  await client.ft.create("items", {
    "$.title": { type: "TEXT", AS: "title" },
    "$.tags[*]": { type: "TAG", AS: "tags" },
    "$.number": { type: "NUMERIC", AS: "number", SORTABLE: true },
    "$.vector": { type: "VECTOR", AS: "vector", ALGORITHM: "HNSW", TYPE: "FLOAT32", DIM: 4, DISTANCE_METRIC: "L2" },
  }, { ON: "JSON", PREFIX: "item:" });
  await client.ft.create("states", { state: "TAG", place: "GEO" }, { PREFIX: "state:" });
  await client.ft.aliasAdd("current", "states");
}

async function round(number) {
  const client = clients[number % 2];
  if (number === 1) await createIndexes(client);
  const item = { title: "running shoes", tags: ["all", `n-${number}`], number, vector: await vectorOf(number) };
  await client.json.set(`item:${number}`, "$", item);
  const transaction = client.multi().hSet(`state:${number}`, { state: "open", place: "13.4,52.5" });
  if (number > 1) transaction.hSet(`state:${number - 1}`, "state", "done");
  await transaction.exec();
}

async function verifyAggregation(client, rounds) {
  const { results } = await client.ft.aggregate("items", "@title:run", {
    STEPS: [
      { type: "APPLY", expression: "@number * 2", AS: "double" },
      { type: "GROUPBY", properties: "@title", REDUCE: [{ type: "SUM", property: "@double", AS: "sum" }] },
    ],
  });
  const sum = String(rounds * (rounds + 1));
  assert.deepEqual(results.map((row) => ({ ...row })), [{ title: "running shoes", sum }]);

  const steps = [{ type: "SORTBY", BY: "@number", MAX: rounds }];
  let page = await client.ft.aggregateWithCursor("items", "*", { STEPS: steps, COUNT: 2 });
  const rows = [...page.results];
  while (page.cursor !== 0) {
    page = await client.ft.cursorRead("items", page.cursor);
    rows.push(...page.results);
  }
  assert.deepEqual(rows.map((row) => Number(row.number)), Array.from({ length: rounds }, (_, at) => at + 1));
  const { cursor } = await client.ft.aggregateWithCursor("items", "*", { COUNT: 1 });
  if (rounds > 1) assert.equal(await client.ft.cursorDel("items", cursor), "OK");
}

async function verify(rounds) {
  const vector = Buffer.from(new Float32Array(await vectorOf(rounds)).buffer);
  for (const client of clients) {
    const find = async (...query) => {
      const { total, documents } = await client.ft.search(...query);
      return [total, documents[0]?.id];
    };
    const last = `item:${rounds}`;
    assert.deepEqual(await find("items", "@title:run", { SORTBY: { BY: "number", DIRECTION: "DESC" } }), [rounds, last]);
    assert.deepEqual(await find("items", `@tags:{n\\-${rounds}} @number:[${rounds} +inf]`), [1, last]);
    assert.deepEqual(await find("items", "@tags:{all}=>[KNN 1 @vector $v]", { PARAMS: { v: vector } }), [1, last]);
    assert.deepEqual(await find("current", "@state:{open} @place:[13 52 100 km]"), [1, `state:${rounds}`]);
    const { documents } = await client.ft.search("items", `@number:[${rounds} ${rounds}]`);
    assert.equal(documents[0].value.title, "running shoes");
    assert.equal(Number((await client.ft.info("items")).num_docs), rounds);
    assert.deepEqual([...await client.ft._list()].sort(), ["items", "states"]);
    assert.deepEqual([...await client.ft.tagVals("states", "state")].sort(), rounds > 1 ? ["done", "open"] : ["open"]);
    await verifyAggregation(client, rounds);
  }
}

await run({ round, verify });
