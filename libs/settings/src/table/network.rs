//! Listeners, connections and requests.

use super::reasons::{KERNEL_BUFFERS, PEERS, PURGATORY, THREADS};
use super::settings;
use crate::setting::Support::{Ignored, Supported};
use crate::setting::Validator::{Any, AtLeast, OneOf};

settings! {
    "listeners", List, "PLAINTEXT://:9092", Any, High, ReadOnly, Supported,
        "The addresses that the broker listens on, as NAME://host:port. An empty host means all \
         interfaces.";
    "advertised.listeners", List, none, Any, High, ReadOnly, Supported,
        "The addresses that clients are told to connect to. The default is the value of listeners.";
    "listener.security.protocol.map", String, "SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT", Any, Low, ReadOnly, Supported,
        "The security protocol of each listener name, as NAME:PROTOCOL.";
    "inter.broker.listener.name", String, none, Any, Medium, ReadOnly, Supported,
        "The listener through which Kafka replicates. Millrace replicates through the controller \
         listener, which must use TLS in a cluster if this listener does.";
    "security.inter.broker.protocol", String, "PLAINTEXT", OneOf(&["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]), Medium, ReadOnly, Supported,
        "Selects the inter-broker listener by its protocol, as an alternative to \
         inter.broker.listener.name.";
    "controller.listener.names", List, none, Any, High, ReadOnly, Supported,
        "The listeners reserved for traffic between brokers. The first one is advertised to other \
         brokers. For clients, see millrace.controller.admin.enabled.";
    "early.start.listeners", List, none, Any, High, ReadOnly, Ignored("all listeners open \
         together, once the broker is ready"),
        "The listeners that open before the broker is ready.";
    "max.connections", Int, "2147483647", AtLeast(0), Medium, ClusterWide, Supported,
        "How many connections the broker keeps open at a time. Further connections are closed.";
    "max.connections.per.ip", Int, "2147483647", AtLeast(0), Medium, ClusterWide, Supported,
        "How many connections one IP address may have open.";
    "max.connections.per.ip.overrides", String, "", Any, Medium, ClusterWide, Supported,
        "Connection limits for specific addresses, as address:count,address:count.";
    "max.connection.creation.rate", Int, "2147483647", AtLeast(0), Medium, ClusterWide, Supported,
        "How many new connections the broker accepts per second. Further connections wait.";
    "connections.max.idle.ms", Long, "600000", Any, Medium, ReadOnly, Supported,
        "How long a connection may go without a request before it is closed.";
    "connection.failed.authentication.delay.ms", Int, "100", AtLeast(0), Low, ReadOnly, Supported,
        "How long the broker delays the response to a failed authentication.";
    "connections.max.reauth.ms", Long, "0", Any, Medium, ReadOnly, Supported,
        "How long a session lasts before the client must authenticate again. With 0, it only \
         expires together with an OAuth token.";
    "socket.request.max.bytes", Int, "104857600", AtLeast(1), High, ReadOnly, Supported,
        "The size limit for a request. A larger request closes its connection.";
    "queued.max.request.bytes", Long, "-1", Any, Medium, ReadOnly, Supported,
        "The limit on the total size of in-flight Produce and Fetch requests. With -1, it is an \
         eighth of the first 2 GiB of millrace.memory.bytes, and 1/32 of the rest.";
    "queued.max.requests", Int, "500", AtLeast(1), High, ReadOnly, Ignored("in-flight requests are \
         limited by size; see queued.max.request.bytes"),
        "How many requests may wait for a handler thread.";
    "socket.listen.backlog.size", Int, "4096", AtLeast(1), Medium, ReadOnly, Supported,
        "How many connections the kernel queues until the broker accepts them. Kafka's default \
         is 50.";
    "socket.receive.buffer.bytes", Int, "102400", Any, High, ReadOnly, Ignored(KERNEL_BUFFERS),
        "The size of a socket's receive buffer. With -1, the kernel decides.";
    "socket.send.buffer.bytes", Int, "102400", Any, High, ReadOnly, Ignored(KERNEL_BUFFERS),
        "The size of a socket's send buffer. With -1, the kernel decides.";
    "socket.connection.setup.timeout.ms", Long, "10000", Any, Medium, ReadOnly, Ignored(PEERS),
        "The initial timeout for connecting to another broker.";
    "socket.connection.setup.timeout.max.ms", Long, "30000", Any, Medium, ReadOnly, Ignored(PEERS),
        "The longest timeout for connecting to another broker.";
    "request.timeout.ms", Int, "30000", Any, High, ReadOnly, Supported,
        "How long the broker waits for a response from another broker.";
    "num.network.threads", Int, "3", AtLeast(1), High, ClusterWide, Ignored(THREADS),
        "How many threads read from and write to sockets.";
    "num.io.threads", Int, "8", AtLeast(1), High, ClusterWide, Ignored(THREADS),
        "How many threads handle requests.";
    "background.threads", Int, "10", AtLeast(1), High, ClusterWide, Ignored(THREADS),
        "How many threads run maintenance tasks.";
    "fetch.max.bytes", Int, "57671680", AtLeast(1024), Medium, ReadOnly, Supported,
        "The size limit for a Fetch response, regardless of what the client requests. A response \
         exceeds 8 MiB only if the client's per-partition limit or minimum size is larger than \
         that.";
    "max.incremental.fetch.session.cache.slots", Int, "100000", AtLeast(0), Medium, ReadOnly, Supported,
        "How many fetch sessions the broker caches, as far as they fit in their share of \
         millrace.memory.bytes. Kafka's default is 1000.";
    "max.request.partition.size.limit", Int, "2000", AtLeast(1), Medium, ReadOnly, Supported,
        "How many partitions one DescribeTopicPartitions response may contain.";
    "fetch.purgatory.purge.interval.requests", Int, "1000", Any, Medium, ReadOnly, Ignored(PURGATORY),
        "How many completed fetch requests may accumulate before they are purged.";
    "producer.purgatory.purge.interval.requests", Int, "1000", Any, Medium, ReadOnly, Ignored(PURGATORY),
        "How many completed produce requests may accumulate before they are purged.";
    "delete.records.purgatory.purge.interval.requests", Int, "1", Any, Medium, ReadOnly, Ignored(PURGATORY),
        "How many completed DeleteRecords requests may accumulate before they are purged.";
    "share.fetch.purgatory.purge.interval.requests", Int, "1000", Any, Medium, ReadOnly, Ignored(PURGATORY),
        "How many completed share fetch requests may accumulate before they are purged.";
}
