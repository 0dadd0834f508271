-- For DuckDB. There is a bid every millisecond, an auction for every 15 bids, and a person for every 46. Half of the bids
-- go to a popular auction, and the others to any of the last hundred.
CREATE MACRO pick(i, salt, choices) AS (hash(i * 16 + salt) % choices)::bigint;
CREATE MACRO moment(ms) AS TIMESTAMP '2026-01-01' + to_milliseconds(ms);
CREATE MACRO tumble(t, size) AS time_bucket(size, t, TIMESTAMP '1970-01-01');
CREATE MACRO hop(t, size, step) AS unnest(generate_series(tumble(t, step) - size + step, tumble(t, step), step));

CREATE TABLE person AS
SELECT i AS id, 'person-' || i AS name, 'city-' || pick(i, 0, 50) AS city,
       ['AZ', 'CA', 'ID', 'OR', 'WA', 'WY'][1 + pick(i, 1, 6)] AS state, moment(i * 46) AS t
FROM range(getvariable('bids') // 46 + 1) AS numbers (i);

CREATE TABLE auction AS
SELECT i AS id, 'item-' || i AS item, greatest(0, i * 15 // 46 - pick(i, 2, 100)) AS seller, 10 + pick(i, 3, 5) AS category,
       moment(i * 15) AS t, moment(i * 15 + pick(i, 4, 3000)) AS expires
FROM range(getvariable('bids') // 15 + 1) AS numbers (i);

CREATE TABLE bid AS
SELECT if(pick(i, 5, 2) = 0, i // 1500 * 100, greatest(0, i // 15 - pick(i, 6, 100))) AS auction,
       greatest(0, i // 46 - pick(i, 7, 1000)) AS bidder, (100 * 10 ** (pick(i, 8, 6000) / 1000))::bigint AS price,
       'channel-' || pick(i, 9, 8) AS channel,
       format('https://example.com/a{}/b{}/item?page=1&channel_id={}', pick(i, 10, 99), pick(i, 11, 99), pick(i, 12, 9999)) AS url,
       moment(i) AS t, md5(i::text) AS extra
FROM range(getvariable('bids')) AS numbers (i);

CREATE TABLE label AS
SELECT i % 1000 AS id, 'label-' || i AS label, moment(i // 1000 * 30000) AS t FROM range(3000) AS numbers (i);
