//! Storage and replication settings that are specific to Millrace.

use super::settings;
use crate::setting::Support::Supported;
use crate::setting::Validator::{Any, AtLeast, Between, BetweenOr};

settings! {
    "millrace.log.budget.bytes", Long, "-1", BetweenOr(134_217_728, 1_099_511_627_776, -1), High, ReadOnly, Supported,
        "The target size of each log directory's shared log. Above it, the oldest records are \
         sealed: they move from the shared log into RocksDB. With -1, the budget is up to half of \
         the log and the free space together, between 1 and 450 GiB, and records that are not \
         expected to expire within it are sealed after millrace.log.replay.bytes.";
    "millrace.log.limit.bytes", Long, "-1", BetweenOr(134_217_728, 2_199_023_255_552, -1), High, ReadOnly, Supported,
        "The shared log size from which the busiest producers are slowed down to the rate of \
         sealing. If the log still grows, by 128 MiB by default, every write is delayed. \
         With -1, it is 512 MiB above the budget, and at least 1.5 GiB. If only the limit is set, the \
         budget is two thirds of it, and at most 1 GiB.";
    "millrace.log.replay.bytes", Long, "-1", BetweenOr(134_217_728, 8_589_934_592, -1), Low, ReadOnly, Supported,
        "The target size of the newest part of the shared log, which a restart replays and which \
         takes memory for each batch. Older records are sealed, or stay in the log as indexed runs. \
         With -1, it holds eight seconds of writes, from 1 to 8 GiB, as far as memory allows. \
         If millrace.log.budget.bytes is less than twice this size, the whole log is replayed.";
    "millrace.min.free.bytes", Long, "536870912", AtLeast(0), High, ReadOnly, Supported,
        "New records are rejected while their disk has less free space than this. Each log \
         directory also reserves this much space, at most 160 MiB, for use on a full disk.";
    "millrace.memory.bytes", Long, "-1", BetweenOr(67_108_864, 1_099_511_627_776, -1), High, ReadOnly, Supported,
        "The memory for all of the broker's caches, requests, responses and consumer group state. \
         With -1, it is half of the container's memory limit or of the machine's memory, and at \
         least 64 MiB. It is a limit, and memory is only allocated when it is needed.";
    "millrace.principal.allowance.percent", Int, "50", Between(1, 100), Medium, ReadOnly, Supported,
        "How much of each shared pool, such as memory or connections, one principal may hold, as a \
         percentage of what other principals leave free. It does not apply to principals that may \
         alter the cluster, and an eighth of each pool is reserved for them.";
    "millrace.max.open.files", Int, "1000", AtLeast(64), Low, ReadOnly, Supported,
        "How many RocksDB files each log directory keeps open.";
    "millrace.sealed.run.bytes", Long, "33554432", AtLeast(1_048_576), Low, ReadOnly, Supported,
        "The size at which a sealed run is closed, which is a file that one partition's records \
         move into from the shared log. Unless the topic is compacted, a run may also grow to a \
         quarter of its partition. No run exceeds segment.bytes.";
    "millrace.scrub.interval.ms", Long, "2592000000", AtLeast(1000), Low, ReadOnly, Supported,
        "How often each log directory reads all of its records to find damage, which is then \
         repaired from other replicas. A pass is spread over this time, but reads at least 1 MiB/s. \
         One also begins or resumes log.initial.task.delay.ms after each start.";
    "millrace.erase.delay.ms", Long, "21600000", AtLeast(1000), Medium, ReadOnly, Supported,
        "The longest time that a record stays in any file of a running broker after compaction or \
         a deletion has removed it. After retention, it may stay longer by the smaller of \
         segment.ms and an eighth of the retention time. Strays, salvage files and offline replicas \
         are exempt. With the default, the time for a deleted topic begins when it is no longer \
         kept. A shorter delay causes more disk writes.";
    "millrace.deleted.topic.retention.ms", Long, "86400000", AtLeast(0), Medium, ClusterWide, Supported,
        "How long a deleted topic is kept, so that it can be undeleted. It is removed earlier if \
         live topics need its space. With 0, no topic is kept. If millrace.erase.delay.ms is set, \
         a topic is kept for at most a third of that time.";
    "millrace.metadata.max.bytes", Long, "-1", BetweenOr(1_048_576, 1_073_741_824, -1), Medium, ReadOnly, Supported,
        "The limit on the estimated memory for topics, configs and quotas, which every broker \
         holds. Changes that would grow them further are rejected. With -1, it is a sixteenth of \
         the smallest node's millrace.memory.bytes, between 32 MiB and 1 GiB. The active \
         controller's value applies.";
    "millrace.max.replicas.per.broker", Int, "-1", BetweenOr(1, 2_147_483_647, -1), Medium, ReadOnly, Supported,
        "How many partition replicas may be assigned to one broker. With -1, each broker may have \
         one for every 20 KiB of its millrace.memory.bytes, so 104,857 with 2 GiB. An idle replica \
         takes about 9 KiB in addition to that memory. The active controller's value applies.";
    "millrace.ignore.dynamic.connection.limits", Boolean, "false", Any, Low, ReadOnly, Supported,
        "Whether to ignore the connection limits and connection rate quotas that were set at \
         runtime. Enable it temporarily if they keep administrators from connecting.";
    "millrace.raft.workers", Int, "0", Between(0, 64), Medium, ReadOnly, Supported,
        "How many raft worker threads each log directory has. With 0, there is one for every four \
         cores.";
    "millrace.raft.tick.ms", Int, "100", Between(10, 10_000), Low, ReadOnly, Supported,
        "The raft tick interval. A follower starts an election after 10 to 20 ticks without \
         contact from the leader.";
    "millrace.liveness.timeout.ms", Int, "60000", AtLeast(100), Low, ReadOnly, Supported,
        "/healthz fails once a raft worker, or the threads that serve clients, have made no \
         progress for this long.";
    "millrace.peer.secret.files", List, "", Any, High, ReadOnly, Supported,
        "The files that hold the shared secret with which brokers authenticate each other. The \
         first secret is used. A second one is also accepted, to allow rotation. The files are \
         reloaded when they change.";
    "millrace.peer.allow.plaintext", Boolean, "false", Any, Medium, ReadOnly, Supported,
        "Whether brokers that use TLS also connect to and accept brokers that do not. Enable it \
         while switching inter-broker TLS on or off. It also accepts replication without TLS \
         although inter.broker.listener.name names a listener with TLS.";
    "millrace.peer.allow.unauthenticated", Boolean, "false", Any, Medium, ReadOnly, Supported,
        "Whether a broker in a cluster of several may start with neither a shared secret nor TLS, \
         although its inter-broker listener is not on loopback. Any process that can reach the \
         listener can then join as a broker.";
    "millrace.controller.admin.enabled", Boolean, none, Any, Medium, ReadOnly, Supported,
        "Whether a controller serves administrative clients on its controller listener (KIP-919). \
         If unset, it does so only without TLS, SASL, ACLs and a shared secret, and only on \
         loopback or with millrace.peer.allow.unauthenticated.";
    "millrace.peer.keepalive.ms", Int, "100", Between(10, 10_000), Low, ReadOnly, Supported,
        "How often brokers send keepalives to each other.";
    "millrace.peer.timeout.ms", Int, "2000", Between(100, 60_000), Medium, ReadOnly, Supported,
        "How long a broker may be silent before its peers consider it down. It must be at least \
         four times millrace.peer.keepalive.ms.";
    "millrace.catch.up.bytes.per.second", Long, "104857600", AtLeast(1_048_576), Medium, ReadOnly, Supported,
        "The limit on the total rate at which this broker sends records to replicas that are far \
         behind. Records that are produced while a replica catches up do not count against it.";
    "millrace.catch.up.backpressure.max.ms", Long, "600000", AtLeast(0), Medium, ReadOnly, Supported,
        "How long a leader may slow the producers of a partition so that a follower can catch up. \
         That follower then causes no backpressure for five times as long. 0 never slows producers.";
    "millrace.reassignment.bytes.per.second", Long, "52428800", AtLeast(1_048_576), Medium, ClusterWide, Supported,
        "The limit on the total rate at which a broker receives the existing records of partitions \
         that are being reassigned to it. follower.replication.throttled.rate takes precedence.";
    "millrace.balancer.enabled", Boolean, "true", Any, High, ClusterWide, Supported,
        "Whether the active controller moves replicas and leaders to even out the brokers' load, \
         and rebuilds the replicas of dead brokers. Brokers are drained even if it is false.";
    "millrace.balancer.interval.ms", Long, "10000", AtLeast(100), Low, ClusterWide, Supported,
        "How often the balancer plans, and how long it waits after a broker joins or returns.";
    "millrace.balancer.tolerance.percent", Int, "5", Between(0, 100), Medium, ClusterWide, Supported,
        "How far a broker's number of replicas or leaders may be from the average. For disk use \
         and traffic, the tolerance is four times as large.";
    "millrace.balancer.max.moves.per.broker", Int, "8", Between(1, 1000), Low, ClusterWide, Supported,
        "How many replicas the balancer moves to one broker at a time.";
    "millrace.balancer.dead.broker.timeout.ms", Long, "900000", AtLeast(-1), High, ClusterWide, Supported,
        "How long a broker may be down before its replicas are rebuilt on other brokers. With -1, \
         they never are.";
}
