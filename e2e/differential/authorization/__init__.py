"""The case groups that compare authentication and authorization. settings.sh has their settings."""

from . import (
    acl_cases,
    cluster_cases,
    data_cases,
    group_cases,
    pattern_cases,
    sasl_cases,
    scram_cases,
    topic_cases,
    transaction_cases,
)

SUITES = {
    "authorization": (
        data_cases.produce,
        data_cases.reads,
        data_cases.fetch_sessions,
        data_cases.internal_topics,
        topic_cases.metadata,
        topic_cases.topics,
        topic_cases.configs,
        topic_cases.existence,
        group_cases.classic_groups,
        group_cases.offsets,
        group_cases.consumer_groups,
        transaction_cases.transaction_listings,
        transaction_cases.transactions,
        cluster_cases.cluster,
        pattern_cases.patterns,
        acl_cases.acl_rights,
        acl_cases.acl_validation,
        acl_cases.acl_filters,
        scram_cases.scram_rights,
        scram_cases.scram_credentials,
        sasl_cases.sasl_states,
        sasl_cases.sasl_sessions,
        cluster_cases.coverage,
    ),
    "allow-everyone": (pattern_cases.patterns_allowing_everyone,),
}
