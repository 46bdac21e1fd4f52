//! Tools that this binary does not include, and what to use instead.

/// Each tool's name and its alternative.
const ALTERNATIVES: [(&str, &str); 9] = [
    ("connect-distributed", CONNECT),
    ("connect-mirror-maker", CONNECT),
    ("connect-plugin-path", CONNECT),
    ("connect-standalone", CONNECT),
    (
        "kafka-delegation-tokens",
        "delegation tokens are not supported; use SCRAM credentials (kafka-configs --entity-type \
         users) or OAUTHBEARER",
    ),
    (
        "kafka-streams-groups",
        "streams groups are not supported yet; Kafka Streams applications use the classic \
         protocol, so kafka-consumer-groups lists them",
    ),
    (
        "kafka-replica-verification",
        "replicas cannot be compared by fetching from followers; each replica verifies the data it \
         reads. Use kafka-topics --describe --under-replicated-partitions, the lag shown by \
         kafka-log-dirs, or kafka-dump-log, which reports corruption in a broker's files",
    ),
    // In the broker image, every script in bin/ is a link to this binary.
    (
        "millrace-sql",
        "it needs a JVM, which the broker image lacks; run bin/millrace-sql.sh from a checkout of \
         the repository or from a release archive",
    ),
    (
        "millrace-gateway",
        "it is a separate program; use the image millrace/gateway, or run bin/millrace-gateway.sh \
         from a checkout of the repository or from a release archive",
    ),
];

const CONNECT: &str = "the broker image lacks Kafka Connect; use the image millrace/connect, or run \
     the script from a checkout of the repository or from a release archive";

/// Returns a message naming the alternative, if `name` is a tool that is not included.
pub fn advice(name: &str) -> Option<String> {
    let (name, alternative) = ALTERNATIVES.iter().find(|(known, _)| *known == name)?;
    Some(format!("{name} is not in millrace-tools: {alternative}"))
}

pub fn names() -> impl Iterator<Item = &'static str> {
    ALTERNATIVES.iter().map(|(name, _)| *name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_tool_names_its_alternative() {
        let advice = advice("connect-standalone").expect("advice");
        assert!(advice.starts_with("connect-standalone is not in millrace-tools: the broker"));
        assert_eq!(super::advice("kafka-topics"), None);
    }
}
