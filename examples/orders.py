#!/usr/bin/env python3
"""Prints random orders, one in each line, as ORDER_ID,CUSTOMER,CENTS.

They are the input of the Kafka Streams, Spark, Flink DataStream and Storm examples.
"""

import argparse
import random

CUSTOMERS = ("ada", "bo", "chen", "dara", "emil", "fatima", "gus", "hana", "ivo", "juno")

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--count", type=int, default=1000, help="the number of orders (default: 1000)")
parser.add_argument("--first", type=int, default=0, help="the first order ID, and the random seed")
options = parser.parse_args()

generator = random.Random(options.first)
for order_id in range(options.first, options.first + options.count):
    print(f"{order_id},{generator.choice(CUSTOMERS)},{generator.randrange(100, 10_000)}")
