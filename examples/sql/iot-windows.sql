-- Summarizes temperatures and reports overheating. The input comes from `generate.py readings`.

-- The sensors send milliseconds since 1970, so a computed column provides the event time.
CREATE TABLE readings (
    sensor STRING,
    celsius DOUBLE,
    epoch_ms BIGINT,
    ts AS TO_TIMESTAMP_LTZ(epoch_ms, 3),
    WATERMARK FOR ts AS ts - INTERVAL '5' SECOND
);

-- Tumbling windows do not overlap: there is one row for each sensor and minute.
CREATE TABLE sensor_minutes (
    sensor STRING,
    window_start TIMESTAMP(3),
    lowest DOUBLE,
    mean DOUBLE,
    highest DOUBLE
);

INSERT INTO sensor_minutes
SELECT sensor, window_start, MIN(celsius), ROUND(AVG(celsius), 2), MAX(celsius)
FROM TABLE(TUMBLE(TABLE readings, DESCRIPTOR(ts), INTERVAL '1' MINUTE))
GROUP BY sensor, window_start, window_end;

-- Hopping windows overlap. Every minute, this query reports the sensors that have stayed above 30
-- degrees for five minutes.
CREATE TABLE overheating (sensor STRING, window_end TIMESTAMP(3), highest DOUBLE);

INSERT INTO overheating
SELECT sensor, window_end, MAX(celsius)
FROM TABLE(HOP(TABLE readings, DESCRIPTOR(ts), INTERVAL '1' MINUTE, INTERVAL '5' MINUTE))
GROUP BY sensor, window_start, window_end
HAVING MIN(celsius) > 30;
