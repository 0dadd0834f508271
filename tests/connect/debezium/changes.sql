-- The changes on which Klamm and Debezium are compared. The first ones stream each row of the snapshot again.

SELECT format('UPDATE %I SET id = id', name)
FROM unnest(ARRAY['arrays', 'defaults', 'numerics', 'others', 'shapes', 'times', 'times_extreme', 'unknown']) AS name \gexec
UPDATE "1 odd.""näme""; --" SET "select" = 3;
DELETE FROM required;

BEGIN;
INSERT INTO keys VALUES ('z', 2, 'third');
UPDATE keys SET note = 'changed' WHERE b = 'x';
SAVEPOINT undone;
DELETE FROM keys;
ROLLBACK TO undone;
UPDATE keys SET a = 3 WHERE b = 'y';
SELECT pg_logical_emit_message(true, 'outbox', 'in a transaction');
INSERT INTO keyless VALUES (2, 'two'), (2, 'two');
DELETE FROM keys WHERE b = 'z';
COMMIT;
SELECT pg_logical_emit_message(false, 'alone', 'outside');

-- This message shares its position with the insert, and is sent after it.
BEGIN;
SAVEPOINT kept;
SELECT pg_logical_emit_message(true, 'outbox', 'in a subtransaction');
RELEASE kept;
INSERT INTO keyless VALUES (3, 'three');
COMMIT;

UPDATE keyless SET b = NULL WHERE a = 1;
UPDATE keyless SET a = a;
DELETE FROM keyless WHERE a = 2;
UPDATE unique_index SET code = 'b';
DELETE FROM unique_index;
INSERT INTO parts VALUES (2, 'c');
UPDATE parts SET id = 12 WHERE id = 2;

-- These rows share one position in the log.
COPY keys (b, a) FROM STDIN;
c	10
c	11
c	12
\.

INSERT INTO large
SELECT 1, 0, long, long::bytea, to_jsonb(long), ARRAY[long], array_fill(1, '{600}'), array_fill(1, '{300}'), ARRAY[long::bytea],
    array_fill('a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'::uuid, '{150}'), hstore('k', long), array_fill('2024-01-01'::date, '{600}')
FROM repeat('x', 2400) AS long;
INSERT INTO large_full VALUES (1, 0, repeat('x', 2400));
UPDATE large SET n = 1;
UPDATE large SET id = 2;
UPDATE large_full SET n = 1;
DELETE FROM large_full;

SELECT pg_replication_origin_create('elsewhere'), pg_replication_origin_session_setup('elsewhere');
BEGIN;
SELECT pg_replication_origin_xact_setup('0/ABC', now());
INSERT INTO keys VALUES ('replicated', 5);
COMMIT;
SELECT pg_replication_origin_session_reset();

TRUNCATE keyless, large;

-- Both connectors look up a table's defaults when they read a change, so each table changes its schema only after they
-- have read its earlier changes.
INSERT INTO keys VALUES ('pause', 0);
-- pause
ALTER TABLE keys ADD added int NOT NULL DEFAULT 7, DROP note;
INSERT INTO keys VALUES ('new', 20);
ALTER TABLE numerics ALTER small TYPE text, ALTER fixed TYPE numeric(12, 4);
ALTER TABLE numerics RENAME big TO bigger;
UPDATE numerics SET id = id WHERE id = 1;
ALTER TYPE mood ADD VALUE 'glum' BEFORE 'sad';
INSERT INTO others (id, feeling) VALUES (3, 'glum');
ALTER TABLE unique_index RENAME TO renamed;
INSERT INTO renamed VALUES ('c');
CREATE SCHEMA later;
CREATE TABLE later.created (id bigserial PRIMARY KEY);
INSERT INTO later.created DEFAULT VALUES;
INSERT INTO keys VALUES ('pause', 1);
