-- Finds two patterns of card fraud. The input comes from `generate.py payments`.

-- The watermark allows a payment to arrive five seconds out of order.
CREATE TABLE payments (
    id BIGINT,
    card STRING,
    country STRING,
    amount BIGINT,
    ts TIMESTAMP(3),
    WATERMARK FOR ts AS ts - INTERVAL '5' SECOND
);

-- A thief tests a card with a tiny payment. The card's next payment is large, and follows within a
-- minute.
CREATE TABLE card_tests (card STRING, probe_id BIGINT, charge_id BIGINT, charge_amount BIGINT);

INSERT INTO card_tests
SELECT card, probe_id, charge_id, charge_amount
FROM payments
MATCH_RECOGNIZE (
    PARTITION BY card
    ORDER BY ts
    MEASURES probe.id AS probe_id, charge.id AS charge_id, charge.amount AS charge_amount
    ONE ROW PER MATCH
    AFTER MATCH SKIP PAST LAST ROW
    PATTERN (probe charge) WITHIN INTERVAL '1' MINUTE
    DEFINE
        probe AS probe.amount < 2,
        charge AS charge.amount > 500
);

-- A card is used in two countries within a minute. The time condition makes this an interval join,
-- which forgets each payment after that minute.
CREATE TABLE impossible_trips (card STRING, origin STRING, destination STRING, payment_id BIGINT);

INSERT INTO impossible_trips
SELECT earlier.card, earlier.country, later.country, later.id
FROM payments AS earlier
JOIN payments AS later
    ON later.card = earlier.card
    AND later.country <> earlier.country
    AND later.ts BETWEEN earlier.ts AND earlier.ts + INTERVAL '1' MINUTE;
