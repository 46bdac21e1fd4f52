// Writes a greeting, and reads the topic in a consumer group until that greeting arrives.
import kafkajs from "kafkajs";

const { Kafka, Partitioners, logLevel } = kafkajs;
const kafka = new Kafka({ brokers: ["localhost:9092"], logLevel: logLevel.WARN });
const topic = "greetings";
const greeting = "hello from JavaScript";

// send() waits for the broker's acknowledgment, and throws if the write has failed.
const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
await producer.connect();
await producer.send({ topic, messages: [{ value: greeting }] });
await producer.disconnect();

// The consumer commits its offsets after it has handled a batch of records.
const consumer = kafka.consumer({ groupId: "hello-javascript" });
await consumer.connect();
await consumer.subscribe({ topics: [topic], fromBeginning: true });
await new Promise((resolve, reject) => {
  const eachMessage = async ({ message }) => {
    const value = message.value.toString();
    console.log(value);
    if (value === greeting) resolve();
  };
  consumer.run({ eachMessage }).catch(reject);
});
await consumer.disconnect();
