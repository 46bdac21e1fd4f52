/* Helpers that create clients and topics on the broker under test, and produce and consume. */
#ifndef BROKER_H
#define BROKER_H

#include "checks.h"
#include <librdkafka/rdkafka.h>

static const char *bootstrap;
static rd_kafka_t *admin;
static const char *const NO_SETTINGS[] = {nullptr};
/* Disables retention for topics with old record timestamps. Otherwise Kafka would delete those
 * records at an unpredictable time. */
static const char *const NO_RETENTION[] = {"retention.ms", "-1", nullptr};

static void expect_ok(rd_kafka_resp_err_t code, const char *operation) {
    if (code) fail_check("%s: %s", operation, rd_kafka_err2name(code));
}

static void expect_error(const char *expected, rd_kafka_resp_err_t code) {
    expect_text("error code", expected, code ? rd_kafka_err2name(code) : "no error");
}

/* The delivery report of each record, indexed by the order in which the records were produced. */
struct reports {
    rd_kafka_resp_err_t code[2000];
    int64_t offset[2000];
    int32_t partition[2000];
};

static void on_delivery(rd_kafka_t *, const rd_kafka_message_t *message, void *opaque) {
    struct reports *reports = opaque;
    intptr_t i = (intptr_t)message->_private;
    reports->code[i] = message->err;
    reports->offset[i] = message->offset;
    reports->partition[i] = message->partition;
}

static rd_kafka_t *new_client(rd_kafka_type_t type, const char *const *settings, void *opaque) {
    char error[300];
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    const char *base[] = {
        "bootstrap.servers", bootstrap, "log.connection.close", "false", "client.id", "c", nullptr};
    const char *consumer_defaults[] = {"group.id",
                                       "unused",
                                       "enable.auto.commit",
                                       "false",
                                       "auto.offset.reset",
                                       "earliest",
                                       "fetch.wait.max.ms",
                                       "100",
                                       "session.timeout.ms",
                                       "10000",
                                       "heartbeat.interval.ms",
                                       "500",
                                       "topic.metadata.refresh.interval.ms",
                                       "2000",
                                       nullptr};
    const char *const *all[] = {base, type == RD_KAFKA_CONSUMER ? consumer_defaults : NO_SETTINGS,
                                settings};
    for (size_t list = 0; list < 3; list++)
        for (const char *const *pair = all[list]; *pair; pair += 2)
            if (rd_kafka_conf_set(conf, pair[0], pair[1], error, sizeof error))
                fail_check("%s=%s: %s", pair[0], pair[1], error);
    if (type == RD_KAFKA_PRODUCER && opaque) {
        rd_kafka_conf_set_dr_msg_cb(conf, on_delivery);
        rd_kafka_conf_set_opaque(conf, opaque);
    }
    rd_kafka_t *instance = rd_kafka_new(type, conf, error, sizeof error);
    if (!instance) fail_check("%s", error);
    if (type == RD_KAFKA_CONSUMER) rd_kafka_poll_set_consumer(instance);
    return instance;
}

/* Runs an admin call and waits for its response event, which the caller must destroy. */
#define ADMIN_REQUEST(call) (call, rd_kafka_queue_poll(admin_queue, WAIT_TIMEOUT_MS))

static rd_kafka_queue_t *admin_queue;

static rd_kafka_resp_err_t create_topic(const char *topic, int partitions, int replicas,
                                        const char *const *settings) {
    char error[300];
    rd_kafka_NewTopic_t *instance =
        rd_kafka_NewTopic_new(topic, partitions, replicas, error, sizeof error);
    if (!instance) fail_check("%s", error);
    for (; *settings; settings += 2)
        rd_kafka_NewTopic_set_config(instance, settings[0], settings[1]);
    rd_kafka_event_t *response =
        ADMIN_REQUEST(rd_kafka_CreateTopics(admin, &instance, 1, nullptr, admin_queue));
    if (!response) fail_check("no response to CreateTopics");
    expect_ok(rd_kafka_event_error(response), "CreateTopics");
    size_t count;
    const rd_kafka_topic_result_t **results =
        rd_kafka_CreateTopics_result_topics(rd_kafka_event_CreateTopics_result(response), &count);
    rd_kafka_resp_err_t code = rd_kafka_topic_result_error(results[0]);
    rd_kafka_event_destroy(response);
    rd_kafka_NewTopic_destroy(instance);
    return code;
}

/* Returns the topic's partition count, or 0 if the topic does not exist. */
static int partition_count(const char *topic_name) {
    const struct rd_kafka_metadata *all;
    int partitions = 0;
    expect_ok(rd_kafka_metadata(admin, 1, nullptr, &all, WAIT_TIMEOUT_MS), "metadata");
    for (int t = 0; t < all->topic_cnt; t++)
        if (strcmp(all->topics[t].topic, topic_name) == 0)
            partitions = all->topics[t].partition_cnt;
    rd_kafka_metadata_destroy(all);
    return partitions;
}

static const char *create_test_topic(const char *hint, int partitions,
                                     const char *const *settings) {
    const char *created = unique_name(hint);
    expect_ok(create_topic(created, partitions, 1, settings), "create the topic");
    /* Kafka's controller responds before the broker has become the partition leader. */
    int64_t since = now_ms(CLOCK_MONOTONIC);
    while (keep_waiting("the topic appears in the metadata", since,
                        partition_count(created) == partitions))
        ;
    for (int p = 0; p < partitions; p++) {
        int64_t low, high;
        while (
            keep_waiting("every partition has a leader", since,
                         !rd_kafka_query_watermark_offsets(admin, created, p, &low, &high, 5000)))
            ;
    }
    return created;
}

struct record {
    int32_t partition;
    const void *key, *value;
    size_t key_length, value_length;
    int64_t timestamp;
    rd_kafka_headers_t *headers;
};

static void produce_records(const char *to, const struct record *records, intptr_t count,
                            const char *const *settings, struct reports *reports) {
    memset(reports, 0, sizeof *reports);
    rd_kafka_t *producer = new_client(RD_KAFKA_PRODUCER, settings, reports);
    for (intptr_t i = 0; i < count; i++) {
        const struct record *one = &records[i];
        rd_kafka_headers_t *headers = one->headers ? rd_kafka_headers_copy(one->headers) : nullptr;
        expect_ok(rd_kafka_producev(
                      producer, RD_KAFKA_V_TOPIC(to), RD_KAFKA_V_PARTITION(one->partition),
                      RD_KAFKA_V_MSGFLAGS(RD_KAFKA_MSG_F_COPY),
                      RD_KAFKA_V_KEY((void *)one->key, one->key_length),
                      RD_KAFKA_V_VALUE((void *)one->value, one->value_length),
                      RD_KAFKA_V_TIMESTAMP(one->timestamp), RD_KAFKA_V_OPAQUE((void *)i),
                      RD_KAFKA_V_HEADERS(headers), RD_KAFKA_V_END),
                  "produce");
    }
    expect_ok(rd_kafka_flush(producer, WAIT_TIMEOUT_MS), "flush");
    rd_kafka_destroy(producer);
}

/* Produces `count` records with the values v0, v1, ... and verifies that all were delivered. */
static void produce_numbered(const char *to, int32_t partition, int count,
                             const char *const *settings) {
    static char texts[2000][8];
    static struct record records[2000];
    static struct reports reports;
    memset(records, 0, sizeof records);
    for (int i = 0; i < count; i++) {
        snprintf(texts[i], sizeof texts[i], "v%d", i);
        records[i] = (struct record){.partition = partition,
                                     .key = "k",
                                     .key_length = 1,
                                     .value = texts[i],
                                     .value_length = strlen(texts[i])};
    }
    produce_records(to, records, count, settings, &reports);
    for (int i = 0; i < count; i++)
        expect_ok(reports.code[i], "delivery");
}

/* Returns the next record. A consumer error fails the current check. */
static rd_kafka_message_t *next_message(rd_kafka_t *reader) {
    int64_t since = now_ms(CLOCK_MONOTONIC);
    rd_kafka_message_t *message = nullptr;
    while (keep_waiting("a record arrives", since, message != nullptr))
        message = rd_kafka_consumer_poll(reader, 200);
    expect_ok(message->err, "read");
    return message;
}

static rd_kafka_t *new_consumer(const char *topic_name, int partitions, int64_t offset,
                                const char *const *settings) {
    rd_kafka_t *instance = new_client(RD_KAFKA_CONSUMER, settings, nullptr);
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(partitions);
    for (int p = 0; p < partitions; p++)
        rd_kafka_topic_partition_list_add(list, topic_name, p)->offset = offset;
    expect_ok(rd_kafka_assign(instance, list), "assign");
    rd_kafka_topic_partition_list_destroy(list);
    return instance;
}

static void close_consumer(rd_kafka_t *consumer) {
    rd_kafka_consumer_close(consumer);
    rd_kafka_destroy(consumer);
}

#endif
