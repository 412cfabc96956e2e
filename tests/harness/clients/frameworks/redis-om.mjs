// Repositories of redis-om, on JSON documents and on hashes.
import assert from "node:assert/strict";
import { createClient } from "redis";
import { EntityId, Repository, Schema } from "redis-om";
import { run, url } from "./rounds.mjs";

const client = await createClient({ url }).connect();
const fields = {
  artist: { type: "string" }, title: { type: "text" }, year: { type: "number", sortable: true },
  genres: { type: "string[]" }, isNewest: { type: "boolean" }, released: { type: "date" }, studio: { type: "point" },
};
const repositories = ["JSON", "HASH"].map((dataStructure) =>
  new Repository(new Schema(`album-${dataStructure}`, fields, { dataStructure }), client));
for (const repository of repositories) await repository.createIndex();

async function round(number) {
  for (const repository of repositories) {
    const previous = await repository.search().where("isNewest").true().return.first();
    if (previous) await repository.save(previous[EntityId], { ...previous, isNewest: false });
    await repository.save({
      artist: "Mushroom-head & Co.", title: "The righteous and the butterflies", year: number, genres: ["metal", `g ${number}`],
      isNewest: true, released: new Date(number * 1000), studio: { longitude: -81.67, latitude: 41.5 },
    });
  }
}

async function verify(rounds) {
  for (const repository of repositories) {
    const where = (field) => repository.search().where(field);
    const years = async (search) => (await search.return.all({ pageSize: 7 })).map((album) => album.year);
    assert.equal(new Set(await years(where("artist").equals("Mushroom-head & Co."))).size, rounds);
    assert.deepEqual(await years(where("isNewest").true().and("title").matches("butterfly")), [rounds]);
    assert.deepEqual(await years(where("genres").contains(`g ${rounds}`).or("year").gt(rounds)), [rounds]);
    assert.deepEqual(await years(where("released").onOrAfter(new Date(rounds * 1000))), [rounds]);
    assert.equal(await where("title").matchesExactly("righteous").and("year").not.between(1, 1).count(), rounds - 1);
    assert.equal(await where("studio").inRadius((circle) => circle.origin(-81.7, 41.5).radius(5).miles).count(), rounds);
    assert.equal((await repository.search().return.max("year")).year, rounds);
  }
}

await run({ round, verify });
