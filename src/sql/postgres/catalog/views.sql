-- The system tables that have rows. `topics`, `columns`, `settings` and `types` come from mod.rs.

CREATE VIEW pg_namespace AS
SELECT *, 10 AS nspowner, NULL::text[] AS nspacl
FROM (VALUES (11, 'pg_catalog'), (2200, 'public')) AS schemas (oid, nspname);

CREATE VIEW pg_database AS
SELECT 1 AS oid, current_database() AS datname, 10 AS datdba, 6 AS encoding, 'C' AS datcollate, 'C' AS datctype,
       false AS datistemplate, true AS datallowconn, -1 AS datconnlimit, NULL::text[] AS datacl;

CREATE VIEW pg_class AS
SELECT oid, topic AS relname, 2200 AS relnamespace, 'r' AS relkind, 'p' AS relpersistence, 'd' AS relreplident,
       10 AS relowner, 0 AS reltype, 0 AS reloftype, 0 AS relam, 0 AS reltablespace, 0 AS reltoastrelid, 0 AS relchecks,
       0 AS relpages, -1.0 AS reltuples, false AS relhasindex, false AS relhasrules, false AS relhastriggers, false AS relhassubclass,
       false AS relrowsecurity, false AS relforcerowsecurity, false AS relispartition,
       NULL::text AS relpartbound, NULL::text[] AS reloptions, NULL::text[] AS relacl
FROM topics;

CREATE VIEW pg_settings AS
SELECT * FROM settings;

CREATE VIEW pg_tables AS
SELECT 'public' AS schemaname, topic AS tablename, NULL::text AS tableowner FROM topics;

CREATE VIEW pg_stat_user_tables AS
SELECT oid AS relid, 'public' AS schemaname, topic AS relname, NULL::bigint AS n_live_tup FROM topics;

CREATE VIEW pg_attribute AS
SELECT oid AS attrelid, name AS attname, position AS attnum, type AS atttypid, modifier AS atttypmod, size AS attlen,
       false AS attnotnull, false AS atthasdef, false AS attisdropped, '' AS attidentity, '' AS attgenerated,
       0 AS attcollation, starts_with(type_name, '_')::int AS attndims, 'p' AS attstorage, '' AS attcompression, -1 AS attstattarget
FROM columns;

CREATE VIEW pg_type AS
SELECT oid, name AS typname, 11 AS typnamespace, size AS typlen, 'b' AS typtype, ',' AS typdelim, item AS typelem,
       of_array AS typarray, 0 AS typrelid, 0 AS typbasetype, -1 AS typtypmod, 0 AS typcollation, false AS typnotnull,
       NULL::text AS typdefault,
       CASE WHEN item <> 0 THEN 'A' WHEN name = 'bool' THEN 'B' WHEN name = 'interval' THEN 'T' WHEN name ~ '^(date|time)' THEN 'D'
            WHEN name ~ '^(int|float|numeric|oid)' THEN 'N' WHEN name ~ 'text|char|name' THEN 'S' ELSE 'U' END AS typcategory,
       CASE item WHEN 0 THEN name || 'in' ELSE 'array_in' END AS typinput,
       CASE item WHEN 0 THEN stem || 'recv' ELSE 'array_recv' END AS typreceive,
       CASE item WHEN 0 THEN stem || 'send' ELSE 'array_send' END AS typsend
FROM (SELECT *, name || CASE WHEN name ~ '^(json|date|time|interval|numeric|uuid)' THEN '_' ELSE '' END AS stem FROM types);

CREATE VIEW information_schema.schemata AS
SELECT current_database() AS catalog_name, 'public' AS schema_name;

CREATE VIEW information_schema.tables AS
SELECT current_database() AS table_catalog, 'public' AS table_schema, topic AS table_name, 'BASE TABLE' AS table_type
FROM topics;

CREATE VIEW information_schema.columns AS
SELECT current_database() AS table_catalog, 'public' AS table_schema, topic AS table_name, name AS column_name,
       position AS ordinal_position, NULL::text AS column_default, 'YES' AS is_nullable,
       CASE WHEN starts_with(type_name, '_') THEN 'ARRAY' ELSE format_type(type, -1) END AS data_type,
       type_name AS udt_name, NULL::int AS character_maximum_length,
       (nullif(modifier, -1) - 4) / 65536 AS numeric_precision, (nullif(modifier, -1) - 4) % 65536 AS numeric_scale
FROM columns;
