SELECT * FROM airports ORDER BY iata;
SELECT * FROM states ORDER BY state;
SELECT state, codes[1], extent.north - extent.south FROM states ORDER BY state;
SELECT state, unnest(codes) AS code FROM states ORDER BY code;
SELECT count(*), count(horsepower), count(miles_per_gallon), count(DISTINCT name) FROM cars;
SELECT origin, cylinders, avg(miles_per_gallon), min(horsepower), sum(weight_in_lbs) FROM cars GROUP BY 1, 2 ORDER BY 1, 2;
SELECT horsepower, count(*) FROM cars GROUP BY horsepower ORDER BY horsepower NULLS FIRST;
SELECT origin, cylinders, count(*) FROM cars GROUP BY ROLLUP (origin, cylinders) ORDER BY 1, 2;
SELECT origin, stddev(acceleration), median(acceleration), corr(displacement, acceleration) FROM cars GROUP BY 1 ORDER BY 1;
SELECT name, coalesce(horsepower, -1) FROM cars WHERE NOT horsepower > 50 OR horsepower IS NULL ORDER BY 1, 2;
SELECT split_part(name, ' ', 1) AS maker, count(*) FROM cars GROUP BY maker HAVING count(*) > 10 ORDER BY 2 DESC, 1;
SELECT name FROM cars c WHERE weight_in_lbs = (SELECT max(weight_in_lbs) FROM cars d WHERE d.origin = c.origin) ORDER BY 1;
SELECT upper(city), length(name), replace(name, '"', '') FROM airports WHERE name LIKE '%"%' OR city ILIKE 'san %' ORDER BY iata;
SELECT iata, latitude FROM airports ORDER BY latitude DESC, iata LIMIT 10 OFFSET 5;
SELECT a.iata AS one, b.iata AS other FROM airports a JOIN airports b ON a.city = b.city AND a.state = b.state AND a.iata < b.iata
    ORDER BY 1, 2;
SELECT city FROM airports WHERE state = 'TX' INTERSECT SELECT city FROM airports WHERE state = 'OH' ORDER BY 1;
SELECT origin FROM cars UNION SELECT country FROM airports ORDER BY 1;
SELECT state FROM states s WHERE NOT EXISTS (SELECT 1 FROM airports a WHERE a.state = s.state AND name LIKE '%Municipal%') ORDER BY 1;
SELECT origin, country FROM (SELECT DISTINCT origin FROM cars) c FULL JOIN (SELECT DISTINCT country FROM airports) a
    ON origin = country ORDER BY 1, 2;
SELECT extract(year FROM date::date), count(*) FILTER (WHERE precipitation > 0), bool_or(temp_min < -5) FROM weather GROUP BY 1 ORDER BY 1;
SELECT CASE WHEN wind < 2 THEN 'calm' WHEN wind < 6 THEN 'breezy' END, sum(precipitation) FROM weather GROUP BY 1 ORDER BY 1;
SELECT date::date AS d, avg(temp_max) OVER (ORDER BY date ROWS 6 PRECEDING) FROM weather ORDER BY d;
WITH changes AS (SELECT symbol, price / lag(price) OVER (PARTITION BY symbol ORDER BY date) AS factor FROM stocks)
    SELECT symbol, min(factor), max(factor) FROM changes GROUP BY symbol ORDER BY symbol;
SELECT m.date::date AS d, g.price - m.price FROM stocks m LEFT JOIN stocks g ON g.date = m.date AND g.symbol = 'GOOG'
    WHERE m.symbol = 'MSFT' ORDER BY d;
SELECT symbol, sum(price::decimal(10, 2)) FROM stocks WHERE date BETWEEN '2005-01-01' AND '2007-12-31' GROUP BY 1 ORDER BY 1;
SELECT tumble(taken, INTERVAL '7 days')::timestamp AS start, count(*), avg(temp) FROM temperatures GROUP BY start ORDER BY start;
SELECT start::timestamp AS s, count(*), max(temp) FROM (SELECT hop(taken, INTERVAL '3 days', INTERVAL '1 day') AS start, temp FROM temperatures)
    GROUP BY s ORDER BY s;
