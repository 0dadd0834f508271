"""Sums the topic payments by shop and hour, and writes each finished hour to the topic sales.

    spark-submit hourly_sales.py BOOTSTRAP CHECKPOINT_DIRECTORY

It processes what has arrived since its last run, prints how many payments that was, and ends. The offsets and the
sums of unfinished hours are in the checkpoint. Spark's sink has no transactions, so a crash can repeat results.
"""

import sys

from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as sql


def hourly_sales(payments: DataFrame) -> DataFrame:
    payment = sql.from_json(sql.col("value").cast("string"), "shop STRING, cents LONG, time TIMESTAMP")
    return (
        payments.select(payment.alias("payment"))
        .select("payment.*")
        .withWatermark("time", "10 minutes")
        .groupBy("shop", sql.window("time", "1 hour"))
        .agg(sql.sum("cents").alias("cents"))
        .selectExpr("shop AS key", "concat_ws(' ', window.start, shop, cents) AS value")
    )


def main(bootstrap: str, checkpoint: str) -> None:
    with SparkSession.builder.appName("hourly-sales").getOrCreate() as spark:
        payments = (
            spark.readStream.format("kafka")
            .option("kafka.bootstrap.servers", bootstrap)
            .option("subscribe", "payments")
            .option("startingOffsets", "earliest")
            .load()
        )
        query = (
            hourly_sales(payments)
            .writeStream.format("kafka")
            .option("kafka.bootstrap.servers", bootstrap)
            .option("topic", "sales")
            .option("checkpointLocation", checkpoint)
            .trigger(availableNow=True)
            .start()
        )
        query.awaitTermination()
        print(f"read {sum(batch.numInputRows for batch in query.recentProgress)} payments")


if __name__ == "__main__":
    main(*sys.argv[1:])
