CREATE TABLE sales AS
SELECT o.region, o.product, o.amount * p.cents AS cents
FROM orders o ASOF JOIN prices p MATCH_CONDITION (o.time >= p.time) ON o.product = p.product;

CREATE TABLE bestsellers AS
SELECT region, row_number() OVER (PARTITION BY region ORDER BY sum(cents) DESC, product) AS place, product, sum(cents) AS cents
FROM sales GROUP BY region, product QUALIFY place <= 3;
