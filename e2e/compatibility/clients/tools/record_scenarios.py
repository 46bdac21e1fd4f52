"""Scenarios for the tools that change records, offsets and transactions. See comparison.py."""

from contextlib import closing

from confluent_kafka import Consumer, Producer
from harness.clients import TIMEOUT_S, consume, create_topic

from .comparison import changes, changes_nothing, fails, partly_fails


def console_producer(run):
    create_topic(run.cluster, run.expand("@keys-written"), 3)
    create_topic(run.cluster, run.expand("@written"), 1, {"max.message.bytes": "200"})
    keyed = "console-producer --topic @keys-written --reader-property parse.key=true"
    yield changes(keyed, stdin="a\t1\nb\t2\r\nc\t3\t4\n\t\nd\t5")
    yield partly_fails(keyed, stdin="e\t6\nno key\nf\t7\n")
    config = run.file("key.separator=;\nnull.marker=N")
    yield changes(
        f"{keyed} --reader-config {config} --reader-property key.separator==", stdin="g=N\n"
    )
    produce = "console-producer --topic @written --timeout 0"
    headers = f"{produce} --reader-property parse.headers=true"
    yield changes(f"{headers} --compression-codec", stdin="a:1,b:2,\tv\n")
    yield changes(f"{headers} --reader-property 'headers.separator=\\|'", stdin="a:1|b:2\tv\n")
    lines = f"before\n{'x' * 500}\nafter\n"
    yield partly_fails(f"{produce} --sync", stdin=lines)
    yield partly_fails(f"{produce} --command-property max.request.size=200", stdin=lines)


def other_producers(run):
    create_topic(run.cluster, run.expand("@written"), 1)
    create_topic(run.cluster, run.expand("@small"), 1, {"max.message.bytes": "200"})
    perf = "producer-perf-test --throughput -1 --num-records"
    yield changes(f"{perf} 3 --topic @written --payload-monotonic")
    payloads = f"--payload-file {run.file('same;same')} --payload-delimiter ';'"
    yield changes(f"{perf} 2 --topic @written {payloads}")
    yield fails(f"{perf} 1 --topic @small --record-size 500")
    yield changes(f"{perf} 2 --topic @small --record-size 5 --transactional-id @x")
    values = "--max-messages 3 --value-prefix 7 --repeating-keys 2"
    yield changes(f"verifiable-producer --topic @written {values}")
    yield changes("e2e-latency --topic @small --num-records 3 --producer-acks 1 --record-size 5")


def consumers(run):
    run.topic("@t", [(1,)])
    read = "console-consumer --topic @t --timeout-ms 30000 --max-messages"
    earliest = "auto.offset.reset=earliest"
    yield changes_nothing(f"{read} 3 --command-property {earliest}")
    yield changes_nothing(f"{read} 3 --command-config {run.file(earliest)}")
    yield changes_nothing(f"{read} 2 --partition 0 --offset 4")
    yield fails(f"{read} 3 --from-beginning --command-property auto.offset.reset=latest")
    yield fails(f"{read} 3 --command-property auto.offset.reset=none")
    yield fails(f"{read} 3 --from-beginning --group @a --command-property group.id=@b")
    serialization = "org.apache.kafka.common.serialization"
    yield changes_nothing(
        f"{read} 1 --from-beginning --value-deserializer {serialization}.ShortDeserializer "
        f"--formatter-property value.deserializer={serialization}.StringDeserializer"
    )
    yield changes(f"{read} 3 --from-beginning --group @a")
    yield changes(f"{read} 4 --command-property group.id=@a")
    yield changes(
        f"{read} 2 --from-beginning --group @b --command-property enable.auto.commit=false"
    )
    perf = "consumer-perf-test --topic @t --num-records 10"
    yield changes(f"{perf} --group @perf")
    yield changes_nothing(f"{perf} --command-property group.id=@a")
    yield changes("verifiable-consumer --topic @t --group-id @verifiable --max-messages 10")


def offset_resets(run):
    run.topic("@t")
    run.topic("@u", [(3,)])
    run.commit("@a", "@t", 5, 6)
    reset = "consumer-groups --reset-offsets --group @a"
    yield changes_nothing(f"{reset} --topic @t --to-earliest")
    yield changes_nothing(f"{reset} --topic @t --to-earliest --dry-run")
    reset += " --execute"
    yield changes(f"{reset} --topic @t:1 --shift-by -2")
    yield fails(f"{reset} --topic @t --topic @u --shift-by 1")
    yield changes(f"{reset} --all-topics --to-offset 99")
    yield changes(f"{reset} --topic @t:0 --to-datetime 2020-09-13T14:26:42.500+02:00")
    yield changes(f"{reset} --topic @t --topic @u --to-current")
    yield changes(f"{reset} --group @b --topic @u --to-earliest --export")
    yield changes(f"{reset} --topic @u --by-duration PT1H")
    plan = run.file("@t,0,1\n@t,1,2\n")
    yield changes(f"{reset} --from-file {plan}")
    yield partly_fails(f"{reset} --group @b --from-file {run.file('@b,@u,0,7')}")
    yield fails(f"{reset} --topic @t:0,7 --to-latest")
    yield fails(f"{reset} --topic @t --to-datetime yesterday")


def group_deletions(run):
    run.topic("@t")
    for group in ("@a", "@b", "@c"):
        run.commit(group, "@t", 5, 6)
    config = {"group.id": run.expand("@live"), "auto.offset.reset": "earliest"}
    config |= {"enable.auto.commit": False}
    with closing(Consumer(run.cluster.client_config() | config)) as member:
        member.subscribe([run.expand("@t")])
        consume(member, 1)
        groups = "consumer-groups --group @a --group @live"
        yield partly_fails(f"{groups} --reset-offsets --topic @t --to-latest --execute")
        yield fails("consumer-groups --delete-offsets --group @live --topic @t")
        yield partly_fails(f"{groups} --delete")
        yield changes("consumer-groups --delete-offsets --group @b --topic @t:1")
        yield partly_fails("consumer-groups --delete-offsets --group @b --topic @t --topic @none")
        yield changes("consumer-groups --delete --group @c")
        yield fails("consumer-groups --delete --group @c")


def record_deletions(run):
    run.topic("@t")

    def delete(offsets):
        return f"delete-records --offset-json-file {run.partitions_file('@t', 'offset', offsets)}"

    yield changes(delete({0: 3, 1: 4}))
    yield changes_nothing(delete({0: 2}))
    yield partly_fails(delete({0: 99, 1: -1}))


def application_resets(run):
    run.topic("@input")
    for name in ("@through", "@app-a-changelog", "@app-b-repartition", "@app-output"):
        run.topic(name, [(1,)], records=2)
    run.commit("@app", "@input", 5, 6)
    reset = "streams-application-reset --application-id @app --input-topics @input"
    yield changes_nothing(f"{reset} --dry-run")
    yield changes(f"{reset} --shift-by -2 --internal-topics @app-a-changelog")
    yield changes(f"{reset} --to-offset 7 --intermediate-topics @through")
    yield partly_fails(f"{reset},@none")


def transactions(run):
    run.topic("@t", records=1)
    topic = run.expand("@t")
    producers = []
    for partition, name in enumerate(("@x", "@y")):
        producer = Producer(run.cluster.client_config() | {"transactional.id": run.expand(name)})
        producer.init_transactions(TIMEOUT_S)
        producer.begin_transaction()
        producer.produce(topic, b"open", partition=partition)
        assert producer.flush(TIMEOUT_S) == 0
        producers.append(producer)
    abort = "transactions abort --topic @t --partition 0 --start-offset"
    yield fails(f"{abort} 0")
    yield changes(f"{abort} 1")
    yield changes("transactions forceTerminateTransaction --transactionalId @y")
