"""Usage: revenue.py BOOTSTRAP_SERVERS CHECKPOINT_DIRECTORY

Reads the topic "orders", and writes each changed customer total to "revenue" after each batch.
"""

import sys

from pyspark.sql import SparkSession, functions

bootstrap_servers, checkpoints = sys.argv[1:]
spark = SparkSession.builder.appName("revenue").getOrCreate()

orders = (
    spark.readStream.format("kafka")
    .option("kafka.bootstrap.servers", bootstrap_servers)
    .option("kafka.isolation.level", "read_committed")
    .option("subscribe", "orders")
    .option("startingOffsets", "earliest")
    .load()
    .selectExpr("from_csv(CAST(value AS STRING), 'id LONG, customer STRING, cents LONG') AS fields")
    .select("fields.*")
)
totals = orders.groupBy("customer").agg(functions.sum("cents").alias("total"))
query = (
    totals.selectExpr("customer AS key", "CAST(total AS STRING) AS value")
    .writeStream.format("kafka")
    .option("kafka.bootstrap.servers", bootstrap_servers)
    .option("topic", "revenue")
    .option("checkpointLocation", checkpoints)
    .outputMode("update")
    .trigger(processingTime="1 second")
    .start()
)
query.awaitTermination()
