// The command line of the programs that test_search_clients.py runs. See README.md.
//
// usage: node PROGRAM URL          runs rounds and prints "ok N" after each, until standard input closes
//        node PROGRAM URL ROUNDS   checks that the queries find what so many rounds have written
export const url = process.argv[2];

export async function run({ round, verify }) {
  if (process.argv.length > 3) {
    await verify(Number(process.argv[3]));
  } else {
    let stopped = false;
    process.stdin.on("end", () => { stopped = true; }).resume();
    for (let number = 1; !stopped; number++) {
      await round(number);
      await verify(number);
      console.log(`ok ${number}`);
    }
  }
  process.stdout.write("", () => process.exit(0));
}

// In place of a model: a text's vector depends on the first number in it, and differs for each.
const embed = (text) => {
  const angle = Number(text.match(/\d+/)[0]) / 20;
  return [Math.cos(angle), Math.sin(angle), Math.cos(angle / 37), Math.sin(angle / 37)];
};
export const embeddings = {
  embedQuery: async (text) => embed(text),
  embedDocuments: async (texts) => texts.map(embed),
};
