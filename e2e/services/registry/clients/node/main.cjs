// Confluent's JavaScript client. ../../test_registry_clients.py describes the arguments.
const { readFileSync } = require("node:fs");
const protobuf = require("@bufbuild/protobuf");
const { FileDescriptorSetSchema } = require("@bufbuild/protobuf/wkt");
const confluent = require("@confluentinc/schemaregistry");

const [url, format, directory, command, ...values] = process.argv.slice(2);
const client = new confluent.SchemaRegistryClient({ baseURLs: [url] });
const { VALUE } = confluent.SerdeType;
const { Serializer, Deserializer, extension, reference } = {
  avro: {
    Serializer: confluent.AvroSerializer,
    Deserializer: confluent.AvroDeserializer,
    extension: "avsc",
    reference: "shop.Customer",
  },
  json: {
    Serializer: confluent.JsonSerializer,
    Deserializer: confluent.JsonDeserializer,
    extension: "json",
    reference: "customer.json",
  },
  protobuf: {
    Serializer: confluent.ProtobufSerializer,
    Deserializer: confluent.ProtobufDeserializer,
  },
}[format];

function orderType(version) {
  const bytes = readFileSync(`${directory}/order-${version}.desc`);
  const files = protobuf.fromBinary(FileDescriptorSetSchema, bytes);
  return protobuf.createFileRegistry(files).getMessage("shop.Order");
}

function schemaInfo(name) {
  const schema = readFileSync(`${directory}/${name}.${extension}`, "utf8");
  return { schema, schemaType: format.toUpperCase() };
}

async function serialise(version, order) {
  if (format === "protobuf") {
    // The serialiser registers the message's file and its imports.
    const type = orderType(version);
    const serializer = new Serializer(client, VALUE, { autoRegisterSchemas: true });
    serializer.registry.add(type);
    return serializer.serialize("orders", protobuf.fromJson(type, order));
  }
  const customer = schemaInfo("shop/customer");
  await client.register("customer", customer);
  const found = await client.getVersion("customer", customer);
  const references = [{ name: reference, subject: "customer", version: found }];
  const info = { ...schemaInfo(`order-${version}`), references };
  const id = await client.register("orders-value", info);
  const serializer = new Serializer(client, VALUE, { useSchemaId: id, validate: true });
  return serializer.serialize("orders", order);
}

async function deserialise(hex) {
  const deserializer = new Deserializer(client, VALUE, { validate: true });
  const value = await deserializer.deserialize("orders", Buffer.from(hex, "hex"));
  if (format !== "protobuf") return value;
  return protobuf.toJson(deserializer.fileRegistry.getMessage(value.$typeName), value);
}

async function write([first, second]) {
  const records = [await serialise(1, first), await serialise(2, second)];
  const rejected = await serialise(3, { ...first, id: "text" }).then(
    () => null,
    (error) => error.status ?? String(error),
  );
  return { records: records.map((record) => record.toString("hex")), rejected };
}

const result =
  command === "write"
    ? write(values.map((value) => JSON.parse(value)))
    : Promise.all(values.map(deserialise));
result.then((value) => console.log(JSON.stringify(value)));
