-- One query of each kind, over the events of auctions.py. That file also computes their results.

-- The operators of all queries share this memory.
SET 'taskmanager.memory.managed.size' = '512m';

-- A watermark after every record closes each window at the earliest possible moment.
CREATE TABLE people (
    id INT PRIMARY KEY NOT ENFORCED, city STRING, ts TIMESTAMP(3),
    WATERMARK FOR ts AS ts - INTERVAL '5' SECOND
) WITH ('scan.watermark.emit.strategy' = 'on-event');
CREATE TABLE auctions (
    id INT, seller INT, ts TIMESTAMP(3),
    WATERMARK FOR ts AS ts - INTERVAL '5' SECOND
) WITH ('scan.watermark.emit.strategy' = 'on-event');
CREATE TABLE bids (
    id INT, auction INT, bidder INT, channel STRING, price BIGINT, ts TIMESTAMP(3),
    WATERMARK FOR ts AS ts - INTERVAL '5' SECOND
) WITH ('scan.watermark.emit.strategy' = 'on-event');

CREATE TABLE filtered (id INT, cents BIGINT);
INSERT INTO filtered
SELECT id, price * 100 FROM bids WHERE price > 9000 AND channel <> 'web';

CREATE TABLE tumbling (auction INT, window_start TIMESTAMP(3), bid_count BIGINT, top_price BIGINT);
INSERT INTO tumbling
SELECT auction, window_start, COUNT(*), MAX(price)
FROM TABLE(TUMBLE(TABLE bids, DESCRIPTOR(ts), INTERVAL '10' SECOND))
GROUP BY auction, window_start, window_end;

CREATE TABLE hopping (channel STRING, window_start TIMESTAMP(3), bid_count BIGINT, total BIGINT);
INSERT INTO hopping
SELECT channel, window_start, COUNT(*), SUM(price)
FROM TABLE(HOP(TABLE bids, DESCRIPTOR(ts), INTERVAL '5' SECOND, INTERVAL '20' SECOND))
GROUP BY channel, window_start, window_end;

CREATE TABLE sessions (
    bidder INT, window_start TIMESTAMP(3), window_end TIMESTAMP(3), bid_count BIGINT
);
INSERT INTO sessions
SELECT bidder, window_start, window_end, COUNT(*)
FROM TABLE(SESSION(TABLE bids PARTITION BY bidder, DESCRIPTOR(ts), INTERVAL '10' SECOND))
GROUP BY bidder, window_start, window_end;

CREATE TABLE interval_join (id INT, seller INT);
INSERT INTO interval_join
SELECT b.id, s.seller
FROM bids AS b JOIN auctions AS s
    ON b.auction = s.id AND b.ts BETWEEN s.ts AND s.ts + INTERVAL '1' SECOND;

CREATE TABLE temporal_join (id INT, city STRING);
INSERT INTO temporal_join
SELECT b.id, p.city
FROM bids AS b JOIN people FOR SYSTEM_TIME AS OF b.ts AS p ON b.bidder = p.id;

CREATE TABLE window_top_n (window_start TIMESTAMP(3), place BIGINT, auction INT, bid_count BIGINT);
INSERT INTO window_top_n
SELECT window_start, place, auction, bid_count
FROM (
    SELECT *, ROW_NUMBER() OVER (
        PARTITION BY window_start, window_end ORDER BY bid_count DESC, auction
    ) AS place
    FROM (
        SELECT auction, window_start, window_end, COUNT(*) AS bid_count
        FROM TABLE(TUMBLE(TABLE bids, DESCRIPTOR(ts), INTERVAL '10' SECOND))
        GROUP BY auction, window_start, window_end
    )
)
WHERE place <= 3;

CREATE TABLE top_n (
    channel STRING, place BIGINT, id INT, price BIGINT,
    PRIMARY KEY (channel, place) NOT ENFORCED
);
INSERT INTO top_n
SELECT channel, place, id, price
FROM (
    SELECT channel, id, price,
        ROW_NUMBER() OVER (PARTITION BY channel ORDER BY price DESC, id) AS place
    FROM bids
)
WHERE place <= 5;
