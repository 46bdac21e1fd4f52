-- Groups each visitor's clicks into visits. The input comes from `generate.py clicks`.

-- The watermark allows a click to arrive ten seconds out of order.
CREATE TABLE clicks (
    visitor STRING,
    page STRING,
    ts TIMESTAMP(3),
    WATERMARK FOR ts AS ts - INTERVAL '10' SECOND
);

CREATE TABLE visits (
    visitor STRING,
    first_click TIMESTAMP(3),
    last_click TIMESTAMP(3),
    page_views BIGINT,
    checkouts BIGINT
);

-- A session window ends 30 minutes after its last click. The job writes the visit at that time.
INSERT INTO visits
SELECT
    visitor,
    window_start,
    window_end - INTERVAL '30' MINUTE,
    COUNT(*),
    COUNT(*) FILTER (WHERE page = '/checkout')
FROM TABLE(SESSION(TABLE clicks PARTITION BY visitor, DESCRIPTOR(ts), INTERVAL '30' MINUTE))
GROUP BY visitor, window_start, window_end;
