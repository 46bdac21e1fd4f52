"""Tests a cluster with TLS, SCRAM, mutual TLS and ACLs, and its KafkaUsers.

Covers clients on the host and in pods, drift, grants, CA rotation under load and lost Secrets.
"""

import json
import re
import time

from host_clients import (
    Credentials,
    advertised_addresses,
    await_login,
    certificates,
    java,
    java_consume,
    java_load,
    java_produce,
    librdkafka_round_trip,
    login,
    producer_events,
    served_certificate,
    tls_connection,
)
from kubernetes import (
    Logs,
    Namespace,
    expect,
    install,
    kubectl,
    operator_writes,
    run,
    step,
    wait_until,
)

CLUSTER = "vault"
QUIET_S = 15
# The operator compares each KafkaUser with its spec at least every two minutes.
RESYNC_TIMEOUT_S = 150
SCRAM, TLS = {"type": "scram-sha-512"}, {"type": "tls"}
SPEC = {
    "listeners": [
        {"name": "scram", "port": 9094, "type": "nodePort", "tls": True, "authentication": SCRAM},
        {"name": "pods", "port": 9095, "tls": True, "authentication": TLS},
        # Lets the Java client on the host use a certificate.
        {"name": "mutual", "port": 9096, "type": "nodePort", "tls": True, "authentication": TLS},
    ],
    "authorization": {"type": "simple", "superUsers": ["shop.root", "CN=shop.admin"]},
    "allowedNamespaces": ["shop"],
    "config": {"group.initial.rebalance.delay.ms": 0},
}
TOPICS = ["app.java", "app.mutual", "app.librdkafka", "app.pod", "app.steady"]

logs = Logs()
data, shop = Namespace("secured"), Namespace("shop")
# The credentials from before the CA rotation, by user.
old = {}


def numbers(count):
    return {str(n) for n in range(count)}


def rule(kind, name, *operations, pattern="prefix"):
    resource = {"type": kind, "name": name, "patternType": pattern}
    return {"resource": resource, "operations": operations}


def read_and_write(prefix):
    return [rule("topic", prefix, "Read", "Write"), rule("group", prefix, "Read")]


def acls_of_read_and_write(prefix):
    return {("TOPIC", prefix, "READ"), ("TOPIC", prefix, "WRITE"), ("GROUP", prefix, "READ")}


def apply_user(namespace, name, rules=(), **spec):
    reference = {"name": CLUSTER, "namespace": data.name}
    spec = {"clusterRef": reference, "authorization": {"acls": rules}, **spec}
    namespace.apply_resource("KafkaUser", name, spec)


def apply_topic(name):
    spec = {"clusterRef": {"name": CLUSTER}, "partitions": 3, "replicas": 3}
    data.apply_resource("KafkaTopic", name, spec)


def change_cluster(**spec):
    data.patch("kafkacluster", CLUSTER, {"spec": spec})
    data.await_ready("kafkacluster", CLUSTER)


def reconcile_user(name):
    data.kubectl("annotate", "--overwrite", "kafkauser", name, f"example.com/at={time.time_ns()}")


def tool(name, *arguments):
    return data.admin_tool(f"{CLUSTER}-broker-0", name, *arguments)


def acls(user):
    """Returns the resource type, resource name and operation of each of a user's ACLs."""
    found, resource = set(), None
    for line in tool("kafka-acls", "--list").splitlines():
        if match := re.search(r"resourceType=(\w+), name=(.*), patternType", line):
            resource = match.groups()
        elif match := re.search(rf"principal=User:{re.escape(user)}, .*operation=(\w+)", line):
            found.add((*resource, match[1]))
    return found


def user_configs(user):
    """Returns a user's quotas, and the iteration count of each SCRAM mechanism."""
    lines = tool("kafka-configs", "--describe", "--entity-type", "users").splitlines()
    text = " ".join(line for line in lines if f"'{user}'" in line)
    pairs = re.findall(r"([\w-]+)=(?:iterations=)?([\d.E]+)", text)
    return {name: float(value) for name, value in pairs}


def alter_user(user, configs):
    entity = ["--entity-type", "users", "--entity-name", user]
    tool("kafka-configs", "--alter", *entity, "--add-config", configs)


def await_value(description, expected, probe, timeout_s=60):
    wait_until(
        f"{description}: {expected}",
        lambda: (actual := probe()) == expected or f"not yet: {actual}",
        timeout_s,
        interval_s=0.5,
    )


def await_revoked(user):
    await_value(f"the ACLs and configs of {user} are", (set(), {}), lambda: state_of(user))


def state_of(user):
    return acls(user), user_configs(user)


def await_new_value(name, key, previous):
    """Waits until a key of a user's Secret differs from `previous`, and returns the Secret."""
    wait_until(
        f"{key} in the Secret {name} is replaced",
        lambda: data.secret(name)[key].decode() != previous[key],
        RESYNC_TIMEOUT_S,
    )
    return Credentials(data, name)


def with_password(credentials, password, user=None):
    user = user or credentials["username"]
    return credentials.librdkafka() | {"sasl.username": user, "sasl.password": password}


def broker_addresses(listener):
    addresses = [broker["address"] for broker in data.listener(CLUSTER, listener)["brokers"]]
    expect(f"addresses of the listener {listener}", 3, len(addresses))
    return addresses


def accepts_certificate(address, credentials):
    """The broker's certificate is not verified, so that only the broker can reject the other."""
    with tls_connection(address, None, credentials=credentials) as connection:
        return advertised_addresses(connection) is not None


def await_in_sync():
    data.await_ready("kafkacluster", CLUSTER)
    await_value(
        "the under-replicated partitions are",
        "",
        lambda: tool("kafka-topics", "--describe", "--under-replicated-partitions").strip(),
        120,
    )


@step("topics and users become ready on a secured cluster")
def _():
    install()
    wait_until(
        "the API server accepts a KafkaCluster",
        lambda: data.apply_resource("KafkaCluster", CLUSTER, SPEC),
    )
    for topic in TOPICS:
        apply_topic(topic)
    apply_user(data, "app", read_and_write("app."))
    apply_user(data, "worker", read_and_write("app."), authentication=TLS)
    apply_user(data, "scanner", read_and_write("app."), authentication=TLS, listener="mutual")
    apply_user(data, "guest")
    data.await_ready("kafkacluster", CLUSTER)
    for topic in TOPICS:
        data.await_ready("kafkatopic", topic)
    for user, principal in {"app": "app", "worker": "CN=worker", "scanner": "CN=scanner"}.items():
        data.await_ready("kafkauser", user)
        expect("username", principal, data.get("kafkauser", user)["status"]["username"])
        await_value("the ACLs are", acls_of_read_and_write("app."), lambda: acls(principal))
    data.await_ready("kafkauser", "guest")


@step("the status has the node address of each broker, and the CA that its certificate needs")
def _():
    status = data.listener(CLUSTER, "scram")
    expected = {}
    for broker in range(3):
        host = data.get("pod", f"{CLUSTER}-broker-{broker}")["status"]["hostIP"]
        (port,) = data.get("service", f"{CLUSTER}-scram-{broker}")["spec"]["ports"]
        expected[broker] = f"{host}:{port['nodePort']}"
    expect("addresses", expected, {it["broker"]: it["address"] for it in status["brokers"]})
    for address in [*expected.values(), *status["bootstrapServers"].split(",")]:
        served_certificate(address, "\n".join(status["certificates"]))
    for user, listener in {"app": "scram", "worker": "pods", "scanner": "mutual"}.items():
        expect(
            f"bootstrap.servers of {user}",
            data.listener(CLUSTER, listener)["bootstrapServers"],
            Credentials(data, user)["bootstrap.servers"],
        )


@step("Java clients on the host produce and consume with only a user's client.properties")
def _():
    for user, topic in {"app": "app.java", "scanner": "app.mutual"}.items():
        credentials = Credentials(data, user)
        java_produce(credentials, topic, 100)
        expect(f"records of {user}", numbers(100), set(java_consume(credentials, topic, 100)))


@step("librdkafka on the host produces and consumes with only a user's librdkafka.json")
def _():
    read = librdkafka_round_trip(Credentials(data, "app"), "app.librdkafka", 20)
    expect("records read", numbers(20), set(read))
    expect("login with a certificate", "accepted", login(Credentials(data, "scanner").librdkafka()))


@step("keytool and openssl read the PKCS#12 stores")
def _():
    user = Credentials(data, "worker")
    for store, entry in {"ca": "trustedCertEntry", "user": "PrivateKeyEntry"}.items():
        path, password = user.path(f"{store}.p12"), user[f"{store}.password"]
        listing = run("keytool", "-list", "-keystore", path, "-storepass", password)
        assert entry in listing, f"{store}.p12 has no {entry}: {listing}"
        pem = run("openssl", "pkcs12", "-in", path, "-nokeys", "-passin", f"pass:{password}")
        missing = certificates(user[f"{store}.crt"]) - certificates(pem)
        expect(f"certificates that {store}.p12 lacks", set(), missing)


@step("a pod produces and consumes with mutual TLS from a mounted Secret")
def _():
    bootstrap = Credentials(data, "worker")["bootstrap.servers"]
    expect("records acknowledged", 100, data.produce("app.pod", 100, bootstrap, secret="worker"))
    read = data.consume("app.pod", 100, bootstrap, secret="worker", group="app.pod")
    expect("records read", numbers(100), set(read))


@step("a user without ACLs can log in, but can neither produce nor consume")
def _():
    guest = Credentials(data, "guest")
    await_login("guest can log in", guest.librdkafka())
    result = java("VerifiableProducer", guest, "--topic", "app.java", "--max-messages", 1)
    expect("acknowledged records", [], producer_events(result.stdout, "producer_send_success"))
    output = result.stdout + result.stderr
    assert "TopicAuthorizationException" in output, f"the write was not denied: {output[-2000:]}"
    arguments = ["--topic", "app.java", "--partition", 0, "--offset", 0, "--timeout-ms", 20000]
    result = java("consumer.ConsoleConsumer", guest, *arguments)
    expect("records read", "", result.stdout)
    assert "AuthorizationException" in result.stderr, f"not denied: {result.stderr[-2000:]}"


@step("a user's certificate is rejected on the operator's port, and a missing one everywhere")
def _():
    worker = Credentials(data, "worker")
    cases = [(9095, worker, True), (9646, worker, False), (9095, None, False), (9646, None, False)]
    for port, credentials, expected in cases:
        with data.port_forward(f"{CLUSTER}-broker-0", port) as address:
            description = f"whether port {port} responds to {'a' if credentials else 'no'} user"
            expect(description, expected, accepts_certificate(address, credentials))


@step("quotas are applied, and changes to ACLs, quotas and the password are reverted")
def _():
    quotas = {"producerByteRate": 1000000, "consumerByteRate": 2000000}
    apply_user(data, "batch", read_and_write("batch."), quotas=quotas)
    data.await_ready("kafkauser", "batch")
    configs = {"producer_byte_rate": 1000000, "consumer_byte_rate": 2000000, "SCRAM-SHA-512": 4100}
    expected = acls_of_read_and_write("batch."), configs
    await_value("the ACLs and configs are", expected, lambda: state_of("batch"))
    batch = Credentials(data, "batch")

    # Each tool fails if its change is rejected. The drift is not read back, because a periodic
    # reconcile may already have corrected it.
    principal = ["--allow-principal", "User:batch"]
    tool("kafka-acls", "--add", *principal, "--operation", "Delete", "--topic", "app.java")
    group = ["--group", "batch.", "--resource-pattern-type", "prefixed"]
    tool("kafka-acls", "--remove", "--force", *principal, "--operation", "Read", *group)
    alter_user("batch", "producer_byte_rate=5000,request_percentage=50")
    alter_user("batch", "SCRAM-SHA-512=[iterations=4096,password=changed-by-hand]")
    reconcile_user("batch")
    await_value("the ACLs and configs are again", expected, lambda: state_of("batch"))
    expect("the Secret's password", batch["password"], Credentials(data, "batch")["password"])
    await_login("the Secret's password works", batch.librdkafka())
    changed = with_password(batch, "changed-by-hand")
    await_login("the changed password fails", changed, "authentication failed")


@step("a deleted Secret is recreated with a password that works")
def _():
    before = Credentials(data, "batch")
    data.kubectl("delete", "secret", "batch")
    reconcile_user("batch")
    wait_until("the Secret exists", lambda: data.exists("secret", "batch"))
    after = await_new_value("batch", "password", before)
    await_login("the new password works", after.librdkafka())
    await_login("the old password fails", before.librdkafka(), "authentication failed")


@step("increasing authentication.rotation replaces the password")
def _():
    before = Credentials(data, "batch")
    data.patch("kafkauser", "batch", {"spec": {"authentication": {"rotation": 1}}})
    data.await_ready("kafkauser", "batch")
    after = await_new_value("batch", "password", before)
    await_login("the new password works", after.librdkafka())
    await_login("the old password fails", before.librdkafka(), "authentication failed")


@step("a password can come from a Secret of the user's")
def _():
    # These characters need escaping in JAAS, in a properties file or in JSON.
    password = 'a "quoted" back\\slash; #1=$x'
    source = {"valueFrom": {"secretKeyRef": {"name": "passwords", "key": "legacy"}}}
    apply_user(data, "legacy", read_and_write("app."), authentication={"password": source})
    message = data.await_reason("kafkauser", "legacy", "InvalidSecret")
    assert "passwords" in message, f"the message does not name the Secret: {message}"
    data.kubectl("create", "secret", "generic", "passwords", f"--from-literal=legacy={password}")
    reconcile_user("legacy")
    data.await_ready("kafkauser", "legacy")
    legacy = Credentials(data, "legacy")
    expect("password", password, legacy["password"])
    await_login("librdkafka.json works", legacy.librdkafka())
    java_produce(legacy, "app.java", 1)


@step("deleting a KafkaUser revokes its password, ACLs and quotas, and removes its Secret")
def _():
    batch = Credentials(data, "batch")
    data.kubectl("delete", "kafkauser", "batch", "legacy", "--timeout=60s")
    await_revoked("batch")
    await_login("the password fails", batch.librdkafka(), "authentication failed")
    wait_until("the Secret is gone", lambda: not data.exists("secret", "batch"))
    assert data.exists("secret", "passwords"), "the Secret with the user's own password is gone"
    expect("ACLs of another user", acls_of_read_and_write("app."), acls("app"))


@step("a KafkaUser in another namespace needs a grant, not only allowedNamespaces")
def _():
    apply_user(shop, "shop.app", read_and_write("shop."), quotas={"producerByteRate": 1000000})
    shop.await_reason("kafkauser", "shop.app", "NotAllowed")
    expect("ACLs and configs", (set(), {}), state_of("shop.app"))
    apply_topic("shop.carts")
    change_cluster(grants=[{"namespace": shop.name, "prefixes": ["shop."]}])
    shop.await_ready("kafkauser", "shop.app")
    data.await_ready("kafkatopic", "shop.carts")
    credentials = Credentials(shop, "shop.app")
    await_login("the user can log in", credentials.librdkafka())
    expect("records read", numbers(5), set(librdkafka_round_trip(credentials, "shop.carts", 5)))


@step("rules outside the grant are omitted and reported")
def _():
    outside = [
        rule("topic", "app.java", "Read", pattern="literal"),
        rule("topic", "*", "Read", pattern="literal"),
        rule("topic", "shop", "Read"),
        {"resource": {"type": "cluster"}, "operations": ["Alter"]},
    ]
    rules = [*read_and_write("shop."), *outside, rule("topic", "shop.", "Describe")]
    shop.patch("kafkauser", "shop.app", {"spec": {"authorization": {"acls": rules}}})
    message = shop.await_reason("kafkauser", "shop.app", "NotAllowed")
    assert "app.java" in message, f"the message does not name the rule: {message}"
    expected = acls_of_read_and_write("shop.") | {("TOPIC", "shop.", "DESCRIBE")}
    await_value("the ACLs are", expected, lambda: acls("shop.app"))


@step("another namespace cannot become a super user or take a name outside its prefixes")
def _():
    for name, authentication in {"shop.root": SCRAM, "shop.admin": TLS, "bank.app": SCRAM}.items():
        apply_user(shop, name, authentication=authentication)
        shop.await_reason("kafkauser", name, "NotAllowed")
        expect(f"configs of {name}", {}, user_configs(name))
        assert not shop.exists("secret", name), f"{name} has a Secret"


@step("another namespace cannot adopt or delete an existing SCRAM user")
def _():
    alter_user("shop.old", "SCRAM-SHA-512=[iterations=4096,password=existing]")
    existing = with_password(Credentials(data, "app"), "existing", "shop.old")
    await_login("the existing user can log in", existing)
    apply_user(shop, "shop.old", read_and_write("shop."))
    shop.await_reason("kafkauser", "shop.old", "AdoptionNotAllowed")
    shop.kubectl("delete", "kafkauser", "shop.old", "--timeout=60s")
    expect("ACLs and configs", (set(), {"SCRAM-SHA-512": 4096}), state_of("shop.old"))
    expect("login of the existing user", "accepted", login(existing))


@step("removing the grant revokes the namespace's users")
def _():
    credentials = Credentials(shop, "shop.app")
    change_cluster(grants=None)
    await_revoked("shop.app")
    await_login("the password fails", credentials.librdkafka(), "authentication failed")
    shop.await_reason("kafkauser", "shop.app", "NotAllowed")


def await_trusted_count(user, count):
    await_value(
        f"the number of CAs in the Secret {user} is",
        count,
        lambda: len(certificates(data.secret(user)["ca.crt"].decode())),
        RESYNC_TIMEOUT_S,
    )


def rotate_authorities():
    """Rotates both CAs, and checks that old and new credentials work without a restart."""
    before = data.incarnations(CLUSTER)
    change_cluster(clusterCa={"rotation": 1}, clientsCa={"rotation": 1})
    for secret in ("app", "scanner", f"{CLUSTER}-cluster-ca-cert", f"{CLUSTER}-clients-ca-cert"):
        await_trusted_count(secret, 2)
    app, scanner = Credentials(data, "app"), await_new_value("scanner", "user.crt", old["scanner"])
    expect("password", old["app"]["password"], app["password"])
    (new_ca,) = certificates(app["ca.crt"]) - certificates(old["app"]["ca.crt"])
    for address in broker_addresses("scram"):
        wait_until(
            f"{address} serves a certificate from the new CA",
            lambda: served_certificate(address, new_ca),
        )
    for address in broker_addresses("mutual"):
        for credentials in (scanner, old["scanner"]):
            wait_until(
                f"{address} accepts client certificates from both CAs",
                lambda: accepts_certificate(address, credentials),
            )
    for credentials in (old["app"], old["scanner"], scanner):
        java_produce(credentials, "app.java", 10)
        expect("login with librdkafka", "accepted", login(credentials.librdkafka()))
    expect("restarted pods", [], data.restarted(CLUSTER, before))


@step("both CAs rotate, and a node is drained, without a failed write by a Java producer")
def _():
    old.update({user: Credentials(data, user) for user in ("app", "scanner")})
    with java_load(old["app"], "app.steady") as await_progress:
        rotate_authorities()
        await_progress()
        pod, before = f"{CLUSTER}-broker-1", data.incarnations(CLUSTER)
        node = data.get("pod", pod)["spec"]["nodeName"]
        selector = f"statefulset.kubernetes.io/pod-name={pod}"
        try:
            kubectl("drain", node, "--pod-selector", selector, "--timeout=100s")
            wait_until(
                "the cluster is reported as not ready",
                lambda: data.ready("kafkacluster", CLUSTER)["status"] == "False",
            )
            await_progress()
        finally:
            # The broker's volume is local, so its pod can return only to this node.
            kubectl("uncordon", node)
        await_in_sync()
        expect("restarted pods", [pod], data.restarted(CLUSTER, before))


@step("trustPrevious: false locks out the old files, and the current Secrets work")
def _():
    before = data.incarnations(CLUSTER)
    change_cluster(clusterCa={"trustPrevious": False}, clientsCa={"trustPrevious": False})
    for secret in ("app", "scanner", f"{CLUSTER}-cluster-ca-cert", f"{CLUSTER}-clients-ca-cert"):
        await_trusted_count(secret, 1)
    for address in broker_addresses("scram"):
        settings = old["app"].librdkafka() | {"bootstrap.servers": address}
        await_login(f"the old CA does not verify {address}", settings, "TLS failed")
    for address in broker_addresses("mutual"):
        wait_until(
            f"{address} rejects the old client certificate",
            lambda: not accepts_certificate(address, old["scanner"]),
        )
    for user in ("app", "scanner"):
        java_produce(Credentials(data, user), "app.java", 10)
    expect("restarted pods", [], data.restarted(CLUSTER, before))


@step("after the peer Secret and the internal CA are lost, a restarted broker rejoins the others")
def _():
    before, pod = data.incarnations(CLUSTER), f"{CLUSTER}-broker-2"
    lost = {name: data.secret(name) for name in (f"{CLUSTER}-peers", f"{CLUSTER}-internal-ca")}
    data.kubectl("delete", "secret", *lost)
    for name, values in lost.items():
        wait_until(f"{name} is generated again", lambda: data.secret(name) != values)
    data.kubectl("delete", "pod", pod)
    wait_until(
        "the new pod is ready",
        lambda: data.kubectl("wait", "--for=condition=Ready", f"pod/{pod}", "--timeout=1s"),
        120,
    )
    await_in_sync()
    apply_topic("app.later")
    data.await_ready("kafkatopic", "app.later")
    app = Credentials(data, "app")
    java_produce(app, "app.steady", 30)
    expect("restarted pods", [pod], data.restarted(CLUSTER, before))


@step("a lost cluster CA stalls the cluster until it is restored, and clients keep working")
def _():
    def is_stalled():
        conditions = data.get("kafkacluster", CLUSTER)["status"]["conditions"]
        return any(it["type"] == "Stalled" and it["status"] == "True" for it in conditions)

    name, before, app = (
        f"{CLUSTER}-cluster-ca",
        data.incarnations(CLUSTER),
        Credentials(data, "app"),
    )
    saved = data.get("secret", name)
    for field in ("uid", "resourceVersion", "creationTimestamp"):
        del saved["metadata"][field]
    data.kubectl("delete", "secret", name)
    wait_until("the cluster is stalled", is_stalled)
    message = data.ready("kafkacluster", CLUSTER)["message"]
    assert name in message, f"the message does not name the Secret: {message}"
    java_produce(app, "app.java", 10)
    assert not data.exists("secret", name), "a new CA was generated"
    data.kubectl("create", "-f", "-", stdin=json.dumps(saved))
    data.await_ready("kafkacluster", CLUSTER)
    assert not is_stalled(), "the cluster is still stalled"
    expect("the user's CA", app["ca.crt"], Credentials(data, "app")["ca.crt"])
    expect("login", "accepted", login(app.librdkafka()))
    expect("restarted pods", [], data.restarted(CLUSTER, before))


@step("the operator writes nothing once the cluster has converged")
def _():
    users = [user["metadata"]["name"] for user in data.get("kafkausers")]
    for user in users:
        data.await_ready("kafkauser", user)
    time.sleep(5)  # Let the effects of the last change finish.
    before = operator_writes()
    assert before, "the operator's metrics count no writes"
    # A reconcile that finds no difference must not write either.
    for user in users:
        reconcile_user(user)
    data.kubectl("annotate", "kafkacluster", CLUSTER, "example.com/touched=true")
    time.sleep(QUIET_S)
    expect(f"writes in {QUIET_S} s", 0, operator_writes() - before)
    kubectl("delete", "namespace", shop.name, data.name, "--wait=false")


@step("every WARN and ERROR in the logs is explained")
def _():
    return logs.check()
