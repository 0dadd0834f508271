-- q0 STREAM
SELECT auction, bidder, price, t, extra FROM bid
-- q1 STREAM
SELECT auction, bidder, price::DECIMAL(18, 0) * 0.908 AS euros, t FROM bid
-- q2 STREAM
SELECT auction, price FROM bid WHERE auction % 123 = 0
-- q3 STREAM
SELECT name, city, state, a.id FROM auction a JOIN person p ON seller = p.id WHERE category = 10 AND state IN ('OR', 'ID', 'CA')
-- q4 TABLE
SELECT category, floor(avg(highest)) AS average
FROM (SELECT category, max(price) AS highest FROM auction a JOIN bid b ON id = b.auction AND b.t BETWEEN a.t AND expires GROUP BY id, category)
GROUP BY category
-- q5 TABLE
SELECT start, auction, count(*) AS bids FROM (SELECT auction, hop(t, INTERVAL '10 seconds', INTERVAL '2 seconds') AS start FROM bid)
GROUP BY start, auction QUALIFY rank() OVER (PARTITION BY start ORDER BY count(*) DESC) = 1
-- q6 TABLE
SELECT seller, id, floor(avg(highest) OVER (PARTITION BY seller ORDER BY id ROWS 9 PRECEDING)) AS average
FROM (SELECT id, seller, max(price) AS highest FROM auction a JOIN bid b ON id = b.auction AND b.t BETWEEN a.t AND expires GROUP BY id, seller)
-- q7 TABLE
SELECT auction, bidder, price, t FROM bid QUALIFY rank() OVER (PARTITION BY tumble(t, INTERVAL '10 seconds') ORDER BY price DESC) = 1
-- q8 STREAM
SELECT id, name FROM person p
WHERE EXISTS (SELECT 1 FROM auction a WHERE seller = p.id AND tumble(a.t, INTERVAL '10 seconds') = tumble(p.t, INTERVAL '10 seconds'))
-- q9 TABLE
SELECT id, item, bidder, price FROM auction a JOIN bid b ON id = b.auction AND b.t BETWEEN a.t AND expires
QUALIFY row_number() OVER (PARTITION BY id ORDER BY price DESC, b.t) = 1
-- q10 STREAM
SELECT auction, bidder, price, t::DATE AS day, extract(hour FROM t) * 100 + extract(minute FROM t) AS minute FROM bid
-- q11 TABLE
SELECT bidder, count(*) AS bids, min(t) AS began, max(t) AS ended FROM bid GROUP BY bidder, session(t, INTERVAL '10 seconds')
-- DuckDB
SELECT bidder, count(*), min(t), max(t) FROM (
    SELECT *, count(*) FILTER (pause > INTERVAL '10 seconds') OVER (PARTITION BY bidder ORDER BY t) AS visit
    FROM (SELECT *, t - lag(t) OVER (PARTITION BY bidder ORDER BY t) AS pause FROM bid))
GROUP BY bidder, visit
-- q12 TABLE
SELECT bidder, tumble(_timestamp, INTERVAL '10 seconds') AS start, count(*) AS bids FROM bid GROUP BY 1, 2
-- DuckDB
SELECT bidder, tumble(_timestamp, INTERVAL '10 seconds'), count(*) FROM 'arrivals.parquet' GROUP BY 1, 2
-- q13 TABLE
SELECT auction, price, l.label FROM bid b ASOF JOIN label l MATCH_CONDITION (b.t >= l.t) ON auction % 1000 = id
-- DuckDB
SELECT auction, price, l.label FROM bid b ASOF LEFT JOIN label l ON auction % 1000 = id AND b.t >= l.t
-- q14 STREAM
SELECT auction, price, CASE WHEN extract(hour FROM t) BETWEEN 8 AND 18 THEN 'day' ELSE 'night' END AS shift,
       length(extra) - length(replace(extra, 'c', '')) AS letters
FROM bid WHERE price * 0.908 BETWEEN 1000000 AND 50000000
-- q15 TABLE
SELECT t::DATE AS day, count(*) AS bids, count(*) FILTER (WHERE price < 10000) AS low_bids,
       count(DISTINCT bidder) AS bidders, count(DISTINCT bidder) FILTER (WHERE price < 10000) AS low_bidders,
       count(DISTINCT auction) AS auctions, count(DISTINCT auction) FILTER (WHERE price >= 1000000) AS high_auctions
FROM bid GROUP BY 1
-- q16 TABLE
SELECT channel, t::DATE AS day, max(t) AS latest, count(*) AS bids, count(*) FILTER (WHERE price < 10000) AS low_bids,
       count(DISTINCT bidder) AS bidders, count(DISTINCT auction) FILTER (WHERE price >= 1000000) AS high_auctions
FROM bid GROUP BY 1, 2
-- q17 TABLE
SELECT auction, t::DATE AS day, count(*) AS bids, count(*) FILTER (WHERE price < 10000) AS low_bids,
       count(*) FILTER (WHERE price BETWEEN 10000 AND 999999) AS middle_bids, count(*) FILTER (WHERE price >= 1000000) AS high_bids,
       min(price) AS lowest, max(price) AS highest, floor(avg(price)) AS average, sum(price) AS total
FROM bid GROUP BY 1, 2
-- q18 TABLE
SELECT auction, bidder, price, t FROM bid QUALIFY row_number() OVER (PARTITION BY bidder, auction ORDER BY t DESC) = 1
-- q19 TABLE
SELECT auction, bidder, price, row_number() OVER (PARTITION BY auction ORDER BY price DESC, t) AS place FROM bid QUALIFY place <= 10
-- q20 STREAM
SELECT auction, bidder, price, channel, url, b.t, item, seller, expires FROM bid b JOIN auction a ON b.auction = id WHERE category = 10
-- q21 STREAM
SELECT auction, bidder, price, CASE WHEN lower(channel) = 'channel-0' THEN '0' ELSE regexp_replace(url, '^.*&channel_id=([^&]*).*$', '\1') END AS id
FROM bid
-- q22 STREAM
SELECT auction, bidder, price, split_part(url, '/', 4) AS first, split_part(url, '/', 5) AS second FROM bid
