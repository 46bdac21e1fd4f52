-- The job of the benchmark: a transformation of every event, and a window aggregate.

CREATE TABLE bids (
    auction INT, bidder INT, price BIGINT, url STRING, epoch_ms BIGINT,
    ts AS TO_TIMESTAMP_LTZ(epoch_ms, 3),
    WATERMARK FOR ts AS ts - INTERVAL '5' SECOND
);

-- sql.py follows the end offsets of this topic, so it must get one record for each event.
CREATE TABLE converted (auction INT, bidder INT, cents BIGINT, url STRING);
INSERT INTO converted SELECT auction, bidder, price * 100, url FROM bids;

CREATE TABLE top_prices (auction INT, window_start TIMESTAMP(3), bid_count BIGINT, price BIGINT);
INSERT INTO top_prices
SELECT auction, window_start, COUNT(*), MAX(price)
FROM TABLE(TUMBLE(TABLE bids, DESCRIPTOR(ts), INTERVAL '1' MINUTE))
GROUP BY auction, window_start, window_end;
