apiVersion: v2
name: millrace
description: The Millrace operator, which manages Kafka-compatible clusters, topics and users
type: application
# Both match the Cargo workspace version: the chart, operator and broker are released together.
version: 0.1.0
appVersion: 0.1.0
kubeVersion: ">=1.31.0-0"
keywords: [kafka, streaming, operator]
