import assert from "node:assert";
import { test } from "node:test";
import kafkajs from "kafkajs";
import { startCluster } from "./cluster.mjs";

const kafka = (brokers, retries = 10) => new kafkajs.Kafka({ brokers, retry: { retries }, logLevel: kafkajs.logLevel.NOTHING });

async function place(brokers, ids, retries) {
  const producer = kafka(brokers, retries).producer();
  await producer.connect();
  try {
    await producer.send({ topic: "orders", messages: ids.map((value) => ({ value, partition: 0 })) });
  } finally {
    await producer.disconnect();
  }
}

test("each order is billed", async (t) => {
  const cluster = await startCluster(t);
  await place(cluster.brokers, ["order-1", "order-2"]);
  await cluster.do("kill", { nodes: ["leader:orders/0"] });
  await place(cluster.brokers, ["order-3"]);
  const billing = kafka(cluster.brokers).consumer({ groupId: "billing", maxWaitTimeInMs: 100 });
  await billing.subscribe({ topics: ["orders"], fromBeginning: true });
  const billed = new Set();
  await new Promise((done) => {
    billing.run({ eachMessage: async ({ message }) => billed.add(String(message.value)).has("order-3") && done() });
  });
  await billing.disconnect();
  await cluster.do("handled", { ids: [...billed] });
  await cluster.do("processed");
});

test("one retry is too few", async (t) => {
  const cluster = await startCluster(t);
  await cluster.do("create", { topics: ["orders"] });
  await cluster.do("fail", { api: "Produce", error: "NOT_ENOUGH_REPLICAS", times: 3 });
  await assert.rejects(place(cluster.brokers, ["order-1"], 1));
  await assert.rejects(cluster.do("stored"), /"order-1" for orders: its producer gave up after 2 attempts/);
});
