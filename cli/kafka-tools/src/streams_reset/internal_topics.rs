//! Recognizes the topics that Kafka Streams creates for an application, by their names.

/// The suffixes of changelogs, repartition topics and the topics of named foreign-key joins.
const SUFFIXES: [&str; 4] = [
    "-changelog",
    "-repartition",
    "-subscription-registration-topic",
    "-subscription-response-topic",
];

/// The topics of an unnamed foreign-key join end with one of these, a number and `-topic`.
const JOIN_OPERATORS: [&str; 2] = [
    "-KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION",
    "-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE",
];

pub fn is_internal(application: &str, topic: &str) -> bool {
    let has_suffix = SUFFIXES.iter().any(|suffix| topic.ends_with(suffix));
    topic.starts_with(&format!("{application}-")) && (has_suffix || is_unnamed_join(topic))
}

fn is_unnamed_join(topic: &str) -> bool {
    let numbered = topic.strip_suffix("-topic").unwrap_or_default();
    let Some((operator, number)) = numbered.rsplit_once('-') else {
        return false;
    };
    let is_number = !number.is_empty() && number.bytes().all(|byte| byte.is_ascii_digit());
    is_number && JOIN_OPERATORS.iter().any(|name| operator.ends_with(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn internal_topic_has_the_prefix_and_a_known_suffix() {
        for topic in [
            "app-totals-changelog",
            "app-KSTREAM-AGGREGATE-STATE-STORE-0000000002-repartition",
            "app-join-subscription-registration-topic",
            "app-join-subscription-response-topic",
            "app-KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION-0000000006-topic",
            "app-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-0000000014-topic",
        ] {
            assert!(is_internal("app", topic), "{topic}");
        }
        for topic in [
            "app-output",
            "app-totals-changelog-copy",
            "apple-totals-changelog",
            "app-sales-1-topic",
            "app-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE--topic",
            "app-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-x-topic",
        ] {
            assert!(!is_internal("app", topic), "{topic}");
        }
    }
}
