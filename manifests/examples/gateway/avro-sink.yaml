# Prints the Avro records of the topic orders to the pod's log. It needs the cluster of
# cluster.yaml. The registry's URL, credentials and CA come from the Secret of the KafkaUser.
apiVersion: millrace.dev/v1
kind: KafkaConnector
metadata:
  name: print
spec:
  clusterRef:
    name: events
  userRef:
    name: shop
  class: FileStreamSink
  config:
    topics: orders
    consumer.override.group.id: shop-print
    key.converter: StringConverter
    value.converter: io.confluent.connect.avro.AvroConverter
