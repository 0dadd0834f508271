from confluent_kafka import Consumer, Producer


def test_nothing_is_lost_when_the_leader_dies(klamm_cluster):
    config = {"bootstrap.servers": klamm_cluster.bootstrap_servers}
    producer = Producer(config | {"enable.idempotence": True})
    for number in range(1000):
        producer.produce("orders", str(number), partition=0)
        if number == 500:
            klamm_cluster.kill(klamm_cluster.leader("orders"))
        assert producer.flush(30) == 0
    with Consumer(config | {"group.id": "billing", "auto.offset.reset": "earliest"}) as consumer:
        consumer.subscribe(["orders"])
        assert [int(record.value()) for record in consumer.consume(1000, 30)] == list(range(1000))
