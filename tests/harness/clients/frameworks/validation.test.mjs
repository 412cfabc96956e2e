// LangGraph's validation suite for checkpointers, for vitest. The environment variable URL names the node.
import { RedisSaver } from "@langchain/langgraph-checkpoint-redis";
import { validate } from "@langchain/langgraph-checkpoint-validation";

validate({
  checkpointerName: "@langchain/langgraph-checkpoint-redis",
  createCheckpointer: () => RedisSaver.fromUrl(process.env.URL),
  async destroyCheckpointer(checkpointer) {
    await checkpointer.client.flushAll();
    await checkpointer.end();
  },
});
