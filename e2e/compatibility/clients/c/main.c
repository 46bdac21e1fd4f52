/* Checks the behavior that librdkafka's C API expects of a Kafka broker.
 * Usage: main BOOTSTRAP */
#include "broker.h"

static const char *const COMPRESSIONS[] = {"none", "gzip", "snappy", "lz4", "zstd"};

static void check_round_trip(const void *arg) {
    const char *compression = arg;
    const char *topic_name = create_test_topic(compression, 1, NO_RETENTION);
    const char *settings[] = {"compression.type", compression, "linger.ms", "50", nullptr};
    static struct record records[200];
    static struct reports reports;
    static char keys[200][12];
    char *bytes = random_bytes(2000);
    for (int i = 0; i < 200; i++) {
        snprintf(keys[i], sizeof keys[i], "key%d", i);
        records[i] = (struct record){.key = i % 5 == 1 ? nullptr : keys[i],
                                     .key_length = i % 5 == 1 ? 0 : strlen(keys[i]),
                                     .value = i % 5 == 2 ? nullptr : bytes,
                                     .value_length = i % 5 == 2 ? 0 : (size_t)i * 10,
                                     .timestamp = 1600000000000 + i * 37 % 101,
                                     .headers = rd_kafka_headers_new(4)};
        /* The headers include duplicate keys and are not in alphabetical order. */
        for (int h = 0; h < i % 4; h++)
            rd_kafka_header_add(records[i].headers, h % 2 ? "a" : "z", 1,
                                h == 2 ? nullptr : keys[i], h == 2 ? 0 : -1);
    }
    produce_records(topic_name, records, 200, settings, &reports);
    rd_kafka_t *from = new_consumer(topic_name, 1, RD_KAFKA_OFFSET_BEGINNING, NO_SETTINGS);
    for (int i = 0; i < 200; i++) {
        rd_kafka_message_t *message = next_message(from);
        rd_kafka_timestamp_type_t type;
        expect_number("reported offset", i, reports.offset[i]);
        expect_number("offset", i, message->offset);
        expect_number("the key is null", records[i].key == nullptr, message->key == nullptr);
        expect_bytes("key", records[i].key, records[i].key_length, message->key, message->key_len);
        expect_number("the value is null", records[i].value == nullptr,
                      message->payload == nullptr);
        expect_bytes("value", records[i].value, records[i].value_length, message->payload,
                     message->len);
        expect_number("timestamp", records[i].timestamp,
                      rd_kafka_message_timestamp(message, &type));
        expect_number("timestamp type", RD_KAFKA_TIMESTAMP_CREATE_TIME, type);
        rd_kafka_headers_t *headers = nullptr;
        rd_kafka_message_headers(message, &headers);
        expect_number("headers", i % 4, headers ? (int64_t)rd_kafka_header_cnt(headers) : 0);
        for (int h = 0; h < i % 4; h++) {
            const char *key;
            const void *value;
            size_t length;
            expect_ok(rd_kafka_header_get_all(headers, (size_t)h, &key, &value, &length), "header");
            expect_text("header", h % 2 ? "a" : "z", key);
            expect_bytes("header value", keys[i], h == 2 ? 0 : strlen(keys[i]), value, length);
        }
        rd_kafka_message_destroy(message);
        rd_kafka_headers_destroy(records[i].headers);
    }
    close_consumer(from);
    free(bytes);
}

static void check_large_record(const void *arg) {
    const char *settings[] = {"compression.type", arg, "message.max.bytes", "2000000", nullptr};
    const char *topic_name = create_test_topic(arg, 1, NO_SETTINGS);
    static struct reports reports;
    char *bytes = random_bytes(1000000);
    struct record one = {.value = bytes, .value_length = 1000000};
    produce_records(topic_name, &one, 1, settings, &reports);
    expect_ok(reports.code[0], "delivery");
    rd_kafka_t *from = new_consumer(topic_name, 1, RD_KAFKA_OFFSET_BEGINNING, NO_SETTINGS);
    rd_kafka_message_t *message = next_message(from);
    expect_bytes("value", bytes, 1000000, message->payload, message->len);
    rd_kafka_message_destroy(message);
    close_consumer(from);
    free(bytes);
}

static void check_acks(const void *arg) {
    const char *topic_name = create_test_topic("acks", 1, NO_SETTINGS);
    produce_numbered(topic_name, 0, 1000, arg);
    rd_kafka_t *from = new_consumer(topic_name, 1, RD_KAFKA_OFFSET_BEGINNING, NO_SETTINGS);
    for (int i = 0; i < 1000; i++) {
        char expected[12];
        snprintf(expected, sizeof expected, "v%d", i);
        rd_kafka_message_t *message = next_message(from);
        expect_number("offset", i, message->offset);
        expect_bytes("value", expected, strlen(expected), message->payload, message->len);
        rd_kafka_message_destroy(message);
    }
    close_consumer(from);
}

static void check_oversized_record(const void *) {
    const char *settings[] = {"message.max.bytes", "2000000", nullptr};
    const char *topic_name = create_test_topic("large", 1, NO_SETTINGS);
    static struct reports reports;
    char *bytes = random_bytes(1100000);
    struct record one = {.value = bytes, .value_length = 1100000};
    produce_records(topic_name, &one, 1, settings, &reports);
    expect_error("MSG_SIZE_TOO_LARGE", reports.code[0]);
    one.value_length = 10;
    produce_records(topic_name, &one, 1, settings, &reports);
    expect_number("offset of the next record", 0, reports.offset[0]);
    free(bytes);
}

static void check_invalid_records(const void *) {
    const char *compact[] = {"cleanup.policy", "compact", nullptr};
    static struct reports reports;
    struct record one = {.value = "v", .value_length = 1};
    produce_records(create_test_topic("compact", 1, compact), &one, 1, NO_SETTINGS, &reports);
    expect_error("INVALID_RECORD", reports.code[0]);
    one.timestamp = now_ms(CLOCK_REALTIME) + 7200000;
    produce_records(create_test_topic("ahead", 1, NO_SETTINGS), &one, 1, NO_SETTINGS, &reports);
    expect_error("INVALID_TIMESTAMP", reports.code[0]);
}

static void check_log_append_time(const void *) {
    const char *append[] = {"message.timestamp.type", "LogAppendTime", nullptr};
    const char *topic_name = create_test_topic("append-time", 1, append);
    int64_t before = now_ms(CLOCK_REALTIME);
    static struct reports reports;
    struct record one = {.value = "v", .value_length = 1, .timestamp = 1000};
    for (int i = 0; i < 5; i++) {
        const char *settings[] = {"compression.type", COMPRESSIONS[i], nullptr};
        produce_records(topic_name, &one, 1, settings, &reports);
    }
    rd_kafka_t *from = new_consumer(topic_name, 1, RD_KAFKA_OFFSET_BEGINNING, NO_SETTINGS);
    for (int i = 0; i < 5; i++) {
        rd_kafka_timestamp_type_t type;
        rd_kafka_message_t *message = next_message(from);
        int64_t at = rd_kafka_message_timestamp(message, &type);
        expect_number("type", RD_KAFKA_TIMESTAMP_LOG_APPEND_TIME, type);
        expect_number("the timestamp is the current time", 1,
                      before <= at && at <= now_ms(CLOCK_REALTIME));
        rd_kafka_message_destroy(message);
    }
    close_consumer(from);
}

static void check_start_offsets(const void *) {
    const char *settings[] = {"compression.type", "gzip", "linger.ms", "100", nullptr};
    const char *topic_name = create_test_topic("offsets", 1, NO_SETTINGS);
    produce_numbered(topic_name, 0, 100, settings);
    const int64_t from[][2] = {
        {RD_KAFKA_OFFSET_BEGINNING, 0}, {57, 57}, {99, 99}, {RD_KAFKA_OFFSET_TAIL(10), 90}};
    for (int i = 0; i < 4; i++) {
        rd_kafka_t *one = new_consumer(topic_name, 1, from[i][0], NO_SETTINGS);
        rd_kafka_message_t *message = next_message(one);
        expect_number("first record", from[i][1], message->offset);
        rd_kafka_message_destroy(message);
        close_consumer(one);
    }
    rd_kafka_t *one = new_consumer(topic_name, 1, 10, NO_SETTINGS);
    rd_kafka_message_destroy(next_message(one));
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(1);
    rd_kafka_topic_partition_list_add(list, topic_name, 0)->offset = 80;
    rd_kafka_error_t *error = rd_kafka_seek_partitions(one, list, WAIT_TIMEOUT_MS);
    if (error) fail_check("seek: %s", rd_kafka_error_string(error));
    rd_kafka_message_t *message = next_message(one);
    expect_number("offset after the seek", 80, message->offset);
    rd_kafka_message_destroy(message);
    expect_ok(rd_kafka_position(one, list), "position");
    expect_number("position", 81, list->elems[0].offset);
    /* Destroy the list first: once used, it holds references into the client. */
    rd_kafka_topic_partition_list_destroy(list);
    close_consumer(one);
}

static void check_pause(const void *) {
    const char *topic_name = create_test_topic("pause", 2, NO_SETTINGS);
    rd_kafka_t *one = new_consumer(topic_name, 2, RD_KAFKA_OFFSET_BEGINNING, NO_SETTINGS);
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(1);
    rd_kafka_topic_partition_list_add(list, topic_name, 0);
    expect_ok(rd_kafka_pause_partitions(one, list), "pause");
    produce_numbered(topic_name, 0, 5, NO_SETTINGS);
    produce_numbered(topic_name, 1, 5, NO_SETTINGS);
    for (int i = 0; i < 10; i++) {
        if (i == 5) expect_ok(rd_kafka_resume_partitions(one, list), "resume");
        rd_kafka_message_t *message = next_message(one);
        expect_number("partition", i < 5 ? 1 : 0, message->partition);
        rd_kafka_message_destroy(message);
    }
    /* Destroy the list first: once used, it holds references into the client. */
    rd_kafka_topic_partition_list_destroy(list);
    close_consumer(one);
}

static void check_timestamp_lookup(const void *) {
    const char *topic_name = create_test_topic("times", 1, NO_RETENTION);
    static struct record records[30];
    static struct reports reports;
    for (int i = 0; i < 30; i++)
        records[i] = (struct record){.value = "v", .value_length = 1, .timestamp = 10000 + 100 * i};
    produce_records(topic_name, records, 30, NO_SETTINGS, &reports);
    int64_t low, high;
    expect_ok(rd_kafka_query_watermark_offsets(admin, topic_name, 0, &low, &high, WAIT_TIMEOUT_MS),
              "watermarks");
    expect_number("low", 0, low);
    expect_number("high", 30, high);
    const int64_t at[][2] = {{0, 0},     {10000, 0},  {10001, 1},
                             {10700, 7}, {12900, 29}, {12901, RD_KAFKA_OFFSET_END}};
    for (int i = 0; i < 6; i++) {
        rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(1);
        rd_kafka_topic_partition_list_add(list, topic_name, 0)->offset = at[i][0];
        expect_ok(rd_kafka_offsets_for_times(admin, list, WAIT_TIMEOUT_MS), "offsets for times");
        expect_number("offset", at[i][1], list->elems[0].offset);
        rd_kafka_topic_partition_list_destroy(list);
    }
}

static void check_out_of_range(const void *) {
    const char *strict[] = {"auto.offset.reset", "error", nullptr};
    const char *topic_name = create_test_topic("range", 1, NO_SETTINGS);
    produce_numbered(topic_name, 0, 10, NO_SETTINGS);
    rd_kafka_t *one = new_consumer(topic_name, 1, 1000, NO_SETTINGS);
    rd_kafka_message_t *message = next_message(one);
    expect_number("first record", 0, message->offset);
    rd_kafka_message_destroy(message);
    close_consumer(one);
    one = new_consumer(topic_name, 1, 1000, strict);
    message = nullptr;
    int64_t since = now_ms(CLOCK_MONOTONIC);
    while (keep_waiting("the consumer reports an error", since, message != nullptr))
        message = rd_kafka_consumer_poll(one, 200);
    expect_error("_AUTO_OFFSET_RESET", message->err);
    rd_kafka_message_destroy(message);
    close_consumer(one);
}

static void check_partition_eof(const void *) {
    const char *settings[] = {"enable.partition.eof",
                              "true",
                              "isolation.level",
                              "read_committed",
                              "check.crcs",
                              "true",
                              nullptr};
    const char *topic_name = create_test_topic("eof", 1, NO_SETTINGS);
    produce_numbered(topic_name, 0, 50, NO_SETTINGS);
    rd_kafka_t *one = new_consumer(topic_name, 1, RD_KAFKA_OFFSET_BEGINNING, settings);
    for (int i = 0; i < 50; i++)
        rd_kafka_message_destroy(next_message(one));
    rd_kafka_message_t *message = nullptr;
    int64_t since = now_ms(CLOCK_MONOTONIC);
    while (keep_waiting("the consumer reports the end of the partition", since, message != nullptr))
        message = rd_kafka_consumer_poll(one, 200);
    expect_error("_PARTITION_EOF", message->err);
    expect_number("offset of the EOF event", 50, message->offset);
    rd_kafka_message_destroy(message);
    close_consumer(one);
}

static rd_kafka_resp_err_t delete_topic(const char *topic_name) {
    rd_kafka_DeleteTopic_t *deletion = rd_kafka_DeleteTopic_new(topic_name);
    rd_kafka_event_t *response =
        ADMIN_REQUEST(rd_kafka_DeleteTopics(admin, &deletion, 1, nullptr, admin_queue));
    if (!response) fail_check("no response to DeleteTopics");
    size_t count;
    const rd_kafka_topic_result_t **results =
        rd_kafka_DeleteTopics_result_topics(rd_kafka_event_DeleteTopics_result(response), &count);
    rd_kafka_resp_err_t code = rd_kafka_topic_result_error(results[0]);
    rd_kafka_event_destroy(response);
    rd_kafka_DeleteTopic_destroy(deletion);
    return code;
}

static rd_kafka_resp_err_t add_partitions(const char *topic_name, size_t to) {
    char error[300];
    rd_kafka_NewPartitions_t *new_partitions =
        rd_kafka_NewPartitions_new(topic_name, to, error, sizeof error);
    rd_kafka_event_t *response =
        ADMIN_REQUEST(rd_kafka_CreatePartitions(admin, &new_partitions, 1, nullptr, admin_queue));
    if (!response) fail_check("no response to CreatePartitions");
    size_t count;
    const rd_kafka_topic_result_t **results = rd_kafka_CreatePartitions_result_topics(
        rd_kafka_event_CreatePartitions_result(response), &count);
    rd_kafka_resp_err_t code = rd_kafka_topic_result_error(results[0]);
    rd_kafka_event_destroy(response);
    rd_kafka_NewPartitions_destroy(new_partitions);
    return code;
}

static void check_topic_lifecycle(const void *) {
    const char *topic_name = create_test_topic("topics", 3, NO_SETTINGS);
    int64_t since = now_ms(CLOCK_MONOTONIC);
    expect_number("partitions", 3, partition_count(topic_name));
    expect_ok(add_partitions(topic_name, 5), "add partitions");
    while (keep_waiting("the topic has five partitions", since, partition_count(topic_name) == 5))
        ;
    expect_error("INVALID_PARTITIONS", add_partitions(topic_name, 4));
    expect_ok(delete_topic(topic_name), "delete");
    while (keep_waiting("the topic is deleted", since, partition_count(topic_name) == 0))
        ;
    expect_error("UNKNOWN_TOPIC_OR_PART", delete_topic(topic_name));
}

static void check_invalid_topics(const void *) {
    const char *invalid_config[] = {"retention.ms", "soon", nullptr};
    const char *topic_name = create_test_topic("exists", 1, NO_SETTINGS);
    expect_error("TOPIC_ALREADY_EXISTS", create_topic(topic_name, 1, 1, NO_SETTINGS));
    expect_error("TOPIC_EXCEPTION", create_topic("bad name", 1, 1, NO_SETTINGS));
    expect_error("INVALID_REPLICATION_FACTOR",
                 create_topic(unique_name("many"), 1, 4, NO_SETTINGS));
    expect_error("INVALID_CONFIG", create_topic(unique_name("soon"), 1, 1, invalid_config));
}

static rd_kafka_resp_err_t delete_records(const char *topic_name, int64_t before, int64_t *low) {
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(1);
    rd_kafka_topic_partition_list_add(list, topic_name, 0)->offset = before;
    rd_kafka_DeleteRecords_t *deletion = rd_kafka_DeleteRecords_new(list);
    rd_kafka_event_t *response =
        ADMIN_REQUEST(rd_kafka_DeleteRecords(admin, &deletion, 1, nullptr, admin_queue));
    if (!response) fail_check("no response to DeleteRecords");
    expect_ok(rd_kafka_event_error(response), "DeleteRecords");
    const rd_kafka_topic_partition_list_t *reports =
        rd_kafka_DeleteRecords_result_offsets(rd_kafka_event_DeleteRecords_result(response));
    rd_kafka_resp_err_t code = reports->elems[0].err;
    *low = reports->elems[0].offset;
    rd_kafka_event_destroy(response);
    rd_kafka_DeleteRecords_destroy(deletion);
    rd_kafka_topic_partition_list_destroy(list);
    return code;
}

static void check_delete_records(const void *) {
    const char *topic_name = create_test_topic("delete", 1, NO_SETTINGS);
    int64_t low;
    produce_numbered(topic_name, 0, 20, NO_SETTINGS);
    expect_ok(delete_records(topic_name, 6, &low), "delete");
    expect_number("low watermark", 6, low);
    rd_kafka_t *one = new_consumer(topic_name, 1, RD_KAFKA_OFFSET_BEGINNING, NO_SETTINGS);
    rd_kafka_message_t *message = next_message(one);
    expect_number("first remaining offset", 6, message->offset);
    rd_kafka_message_destroy(message);
    close_consumer(one);
    expect_error("OFFSET_OUT_OF_RANGE", delete_records(topic_name, 21, &low));
    expect_ok(delete_records(topic_name, RD_KAFKA_OFFSET_END, &low), "delete all records");
    expect_number("low watermark", 20, low);
}

/* Copies the value of the topic config `key` into `value`. */
static void describe_config(const char *topic_name, const char *key, char *value, size_t capacity) {
    rd_kafka_ConfigResource_t *resource =
        rd_kafka_ConfigResource_new(RD_KAFKA_RESOURCE_TOPIC, topic_name);
    rd_kafka_event_t *response =
        ADMIN_REQUEST(rd_kafka_DescribeConfigs(admin, &resource, 1, nullptr, admin_queue));
    if (!response) fail_check("no response to DescribeConfigs");
    size_t count;
    const rd_kafka_ConfigResource_t **reports = rd_kafka_DescribeConfigs_result_resources(
        rd_kafka_event_DescribeConfigs_result(response), &count);
    expect_ok(rd_kafka_ConfigResource_error(reports[0]), "DescribeConfigs");
    const rd_kafka_ConfigEntry_t **entries = rd_kafka_ConfigResource_configs(reports[0], &count);
    *value = 0;
    for (size_t i = 0; i < count; i++)
        if (strcmp(rd_kafka_ConfigEntry_name(entries[i]), key) == 0)
            snprintf(value, capacity, "%s", rd_kafka_ConfigEntry_value(entries[i]));
    rd_kafka_event_destroy(response);
    rd_kafka_ConfigResource_destroy(resource);
}

static rd_kafka_resp_err_t alter_config(const char *topic_name, const char *key,
                                        const char *value) {
    rd_kafka_ConfigResource_t *resource =
        rd_kafka_ConfigResource_new(RD_KAFKA_RESOURCE_TOPIC, topic_name);
    rd_kafka_ConfigResource_set_config(resource, key, value);
    rd_kafka_event_t *response =
        ADMIN_REQUEST(rd_kafka_AlterConfigs(admin, &resource, 1, nullptr, admin_queue));
    if (!response) fail_check("no response to AlterConfigs");
    size_t count;
    const rd_kafka_ConfigResource_t **reports = rd_kafka_AlterConfigs_result_resources(
        rd_kafka_event_AlterConfigs_result(response), &count);
    rd_kafka_resp_err_t code = rd_kafka_ConfigResource_error(reports[0]);
    rd_kafka_event_destroy(response);
    rd_kafka_ConfigResource_destroy(resource);
    return code;
}

static void check_topic_configs(const void *) {
    const char *given[] = {"retention.ms", "4711", nullptr};
    const char *topic_name = create_test_topic("settings", 1, given);
    char value[100];
    describe_config(topic_name, "retention.ms", value, sizeof value);
    expect_text("retention.ms", "4711", value);
    describe_config(topic_name, "max.message.bytes", value, sizeof value);
    expect_text("max.message.bytes", "1048588", value);
    expect_ok(alter_config(topic_name, "cleanup.policy", "compact"), "alter");
    int64_t since = now_ms(CLOCK_MONOTONIC);
    do
        describe_config(topic_name, "retention.ms", value, sizeof value);
    while (keep_waiting("omitted configs revert to their defaults", since,
                        strcmp(value, "604800000") == 0));
    expect_error("INVALID_CONFIG", alter_config(topic_name, "retention.ms", "soon"));
}

static void check_cluster_metadata(const void *) {
    char *id = rd_kafka_clusterid(admin, WAIT_TIMEOUT_MS);
    expect_number("length of the cluster id", 22, id ? (int64_t)strlen(id) : -1);
    const struct rd_kafka_metadata *all;
    expect_ok(rd_kafka_metadata(admin, 1, nullptr, &all, WAIT_TIMEOUT_MS), "metadata");
    char address[300];
    snprintf(address, sizeof address, "%s:%d", all->brokers[0].host, all->brokers[0].port);
    expect_text("address", bootstrap, address);
    expect_number("controller", all->brokers[0].id, rd_kafka_controllerid(admin, WAIT_TIMEOUT_MS));
    rd_kafka_metadata_destroy(all);
}

static int owned_count(rd_kafka_t *member) {
    rd_kafka_topic_partition_list_t *list;
    expect_ok(rd_kafka_assignment(member, &list), "assignment");
    int count = list->cnt;
    rd_kafka_topic_partition_list_destroy(list);
    return count;
}

/* Polls once and returns the number of records received (0 or 1). A member must keep polling to
 * take part in rebalances. */
static int poll_once(rd_kafka_t *member) {
    rd_kafka_message_t *message = rd_kafka_consumer_poll(member, 20);
    if (!message) return 0;
    expect_ok(message->err, "read");
    rd_kafka_message_destroy(message);
    return 1;
}

static rd_kafka_t *join(const char *group, const char *topic_name, const char *strategy) {
    const char *settings[] = {"group.id", group, "partition.assignment.strategy", strategy,
                              nullptr};
    rd_kafka_t *member = new_client(RD_KAFKA_CONSUMER, settings, nullptr);
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(1);
    rd_kafka_topic_partition_list_add(list, topic_name, RD_KAFKA_PARTITION_UA);
    expect_ok(rd_kafka_subscribe(member, list), "subscribe");
    rd_kafka_topic_partition_list_destroy(list);
    return member;
}

static void check_rebalance(const void *arg) {
    const char *topic_name = create_test_topic("shared", 4, NO_SETTINGS),
               *group = unique_name("group");
    int64_t since = now_ms(CLOCK_MONOTONIC);
    int got = 0;
    rd_kafka_t *one = join(group, topic_name, arg);
    while (keep_waiting("the member owns four partitions", since, owned_count(one) == 4))
        got += poll_once(one);
    rd_kafka_t *two = join(group, topic_name, arg);
    while (keep_waiting("each member owns two partitions", since,
                        owned_count(one) == 2 && owned_count(two) == 2))
        got += poll_once(one) + poll_once(two);
    for (int p = 0; p < 4; p++)
        produce_numbered(topic_name, p, 5, NO_SETTINGS);
    while (keep_waiting("all records are consumed", since, got >= 20))
        got += poll_once(one) + poll_once(two);
    close_consumer(two);
    while (keep_waiting("the member owns all four partitions again", since, owned_count(one) == 4))
        got += poll_once(one);
    close_consumer(one);
}

static rd_kafka_resp_err_t delete_group(const char *group) {
    rd_kafka_DeleteGroup_t *deletion = rd_kafka_DeleteGroup_new(group);
    rd_kafka_event_t *response =
        ADMIN_REQUEST(rd_kafka_DeleteGroups(admin, &deletion, 1, nullptr, admin_queue));
    if (!response) fail_check("no response to DeleteGroups");
    size_t count;
    const rd_kafka_group_result_t **results =
        rd_kafka_DeleteGroups_result_groups(rd_kafka_event_DeleteGroups_result(response), &count);
    const rd_kafka_error_t *error = rd_kafka_group_result_error(results[0]);
    rd_kafka_resp_err_t code = error ? rd_kafka_error_code(error) : 0;
    rd_kafka_event_destroy(response);
    rd_kafka_DeleteGroup_destroy(deletion);
    return code;
}

static void check_commit_and_resume(const void *) {
    const char *topic_name = create_test_topic("resume", 1, NO_SETTINGS),
               *group = unique_name("group");
    produce_numbered(topic_name, 0, 10, NO_SETTINGS);
    rd_kafka_t *one = join(group, topic_name, "range");
    for (int i = 0; i < 10; i++)
        rd_kafka_message_destroy(next_message(one));
    expect_error("NON_EMPTY_GROUP", delete_group(group));
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(1);
    rd_kafka_topic_partition_t *entry = rd_kafka_topic_partition_list_add(list, topic_name, 0);
    entry->offset = 7;
    entry->metadata = strdup("schön ✓");
    entry->metadata_size = strlen("schön ✓");
    expect_ok(rd_kafka_commit(one, list, 0), "commit");
    close_consumer(one);
    one = join(group, topic_name, "range");
    rd_kafka_message_t *message = next_message(one);
    expect_number("first offset after rejoining", 7, message->offset);
    rd_kafka_message_destroy(message);
    expect_ok(rd_kafka_committed(one, list, WAIT_TIMEOUT_MS), "committed");
    expect_number("committed", 7, list->elems[0].offset);
    expect_bytes("metadata", "schön ✓", strlen("schön ✓"), list->elems[0].metadata,
                 list->elems[0].metadata_size);
    const struct rd_kafka_group_list *groups;
    expect_ok(rd_kafka_list_groups(one, group, &groups, WAIT_TIMEOUT_MS), "list groups");
    expect_text("state", "Stable", groups->groups[0].state);
    expect_text("assignor", "range", groups->groups[0].protocol);
    expect_text("client", "c", groups->groups[0].members[0].client_id);
    rd_kafka_group_list_destroy(groups);
    rd_kafka_topic_partition_list_destroy(list);
    close_consumer(one);
    expect_ok(delete_group(group), "delete");
    expect_error("GROUP_ID_NOT_FOUND", delete_group(group));
}

int main(int count, char **arguments) {
    if (count != 2) {
        fprintf(stderr, "usage: PROGRAM BOOTSTRAP\n");
        return 2;
    }
    bootstrap = arguments[1];
    printf("# librdkafka %s from C\n", rd_kafka_version_str());
    if (setjmp(check_jump)) {
        fprintf(stderr, "%s\n", failure_reason);
        return 2;
    }
    admin = new_client(RD_KAFKA_PRODUCER, NO_SETTINGS, nullptr);
    admin_queue = rd_kafka_queue_new(admin);

    char description[200];
    for (int i = 0; i < 5; i++) {
        snprintf(description, sizeof description,
                 "%s: keys, values, headers, timestamps and order are preserved", COMPRESSIONS[i]);
        run_check(description, check_round_trip, COMPRESSIONS[i]);
        snprintf(description, sizeof description, "%s: a 1 MB record is consumed unchanged",
                 COMPRESSIONS[i]);
        run_check(description, check_large_record, COMPRESSIONS[i]);
    }
    const char *acks[][5] = {{"acks", "0", nullptr},
                             {"acks", "1", "batch.num.messages", "20", nullptr},
                             {"acks", "all", "batch.num.messages", "20", nullptr},
                             {"enable.idempotence", "true", "batch.num.messages", "20", nullptr}};
    for (int i = 0; i < 4; i++) {
        snprintf(description, sizeof description,
                 "%s=%s: records keep their order across many produce requests", acks[i][0],
                 acks[i][1]);
        run_check(description, check_acks, acks[i]);
    }
    run_check("a record larger than max.message.bytes fails with MSG_SIZE_TOO_LARGE",
              check_oversized_record, nullptr);
    run_check("a keyless record in a compacted topic fails with INVALID_RECORD, and a future "
              "timestamp with INVALID_TIMESTAMP",
              check_invalid_records, nullptr);
    run_check("LogAppendTime replaces the record timestamp with the broker time",
              check_log_append_time, nullptr);
    run_check("a consumer starts at the beginning, mid-batch or relative to the end, and seek "
              "updates its position",
              check_start_offsets, nullptr);
    run_check("a paused partition returns no records until resumed, while others continue",
              check_pause, nullptr);
    run_check("ListOffsets returns the watermarks and looks up offsets by timestamp",
              check_timestamp_lookup, nullptr);
    run_check("an out-of-range offset fails or resets, depending on auto.offset.reset",
              check_out_of_range, nullptr);
    run_check(
        "read_committed with check.crcs returns all non-transactional records, then partition EOF",
        check_partition_eof, nullptr);
    run_check("a topic can be created, described, expanded and deleted", check_topic_lifecycle,
              nullptr);
    run_check(
        "CreateTopics rejects a duplicate topic and an invalid name, replication factor or config",
        check_invalid_topics, nullptr);
    run_check("DeleteRecords advances the log start offset, -1 deletes all records, and an offset "
              "past the end fails with OFFSET_OUT_OF_RANGE",
              check_delete_records, nullptr);
    run_check("topic configs can be described and replaced with AlterConfigs; an invalid value "
              "fails with INVALID_CONFIG",
              check_topic_configs, nullptr);
    run_check("metadata reports the cluster id, the broker and the controller",
              check_cluster_metadata, nullptr);
    const char *strategies[] = {"range", "roundrobin", "cooperative-sticky"};
    for (int i = 0; i < 3; i++) {
        snprintf(description, sizeof description,
                 "groups: %s: a second member takes half of the partitions and releases them when "
                 "it leaves",
                 strategies[i]);
        run_check(description, check_rebalance, strategies[i]);
    }
    run_check("groups: a new member resumes from the committed offset and sees its metadata; the "
              "group can be described, and deleted once empty",
              check_commit_and_resume, nullptr);
    return 0;
}
