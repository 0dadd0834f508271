-- The queries that Flink runs too. A number says how many of the first columns are the key of a result that changes. Without a
-- statement, Flink gets that of queries.sql.
-- q0
-- q2
-- q4 1
SELECT category, floor(avg(CAST(highest AS DOUBLE)))
FROM (SELECT category, max(price) AS highest FROM auction a JOIN bid b ON id = b.auction AND b.t BETWEEN a.t AND expires GROUP BY id, category)
GROUP BY category
-- q5
WITH counts AS (
    SELECT window_start, window_end, auction, count(*) AS bids
    FROM HOP(TABLE timed_bid, DESCRIPTOR(t), INTERVAL '2' SECOND, INTERVAL '10' SECOND) GROUP BY window_start, window_end, auction)
SELECT c.window_start, auction, bids
FROM counts c JOIN (SELECT window_start, window_end, max(bids) AS most FROM counts GROUP BY window_start, window_end) m
ON c.window_start = m.window_start AND c.window_end = m.window_end AND bids = most
-- q11
SELECT bidder, count(*), CAST(min(t) AS TIMESTAMP(3)), CAST(max(t) AS TIMESTAMP(3)) FROM timed_bid GROUP BY bidder, SESSION(t, INTERVAL '10' SECOND)
-- q17 2
SELECT auction, CAST(t AS DATE), count(*), count(*) FILTER (WHERE price < 10000), count(*) FILTER (WHERE price BETWEEN 10000 AND 999999),
       count(*) FILTER (WHERE price >= 1000000), min(price), max(price), avg(price), sum(price)
FROM bid GROUP BY auction, CAST(t AS DATE)
-- q18 2
SELECT auction, bidder, price, t FROM (SELECT *, row_number() OVER (PARTITION BY bidder, auction ORDER BY t DESC) AS place FROM bid) WHERE place = 1
-- q20
-- q21
SELECT auction, bidder, price, CASE WHEN lower(channel) = 'channel-0' THEN '0' ELSE regexp_extract(url, '^.*&channel_id=([^&]*).*$', 1) END FROM bid
