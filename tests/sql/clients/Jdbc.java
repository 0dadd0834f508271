import java.math.BigDecimal;
import java.sql.Connection;
import java.sql.Date;
import java.sql.DriverManager;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Timestamp;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;

/** PostgreSQL's JDBC driver against the topics of mod.rs, in a zone other than UTC. */
public class Jdbc {
    static final Timestamp NOON = Timestamp.from(Instant.parse("2026-01-31T12:00:00Z"));

    public static void main(String[] arguments) throws SQLException {
        try (var db = DriverManager.getConnection("jdbc:postgresql://127.0.0.1:" + arguments[0] + "/klamm?prepareThreshold=2")) {
            parameters(db);
            timeout(db);
            fetchSize(db);
            metadata(db);
        }
    }

    /** After a few runs the driver prepares the statement on the server, and asks for binary values. */
    static void parameters(Connection db) throws SQLException {
        var query = db.prepareStatement("SELECT id, price, placed, ?, tags, buyer FROM orders"
                + " WHERE city = ? AND placed = ? AND placed::date = ? AND placed > ? AND id = ANY(?)");
        for (int run = 0; run < 4; run++) {
            var amount = BigDecimal.valueOf(-100_005, run);
            query.setBigDecimal(1, amount);
            query.setString(2, "Oslo");
            query.setTimestamp(3, NOON);
            query.setDate(4, Date.valueOf("2026-01-31"));
            query.setDate(5, Date.valueOf("2026-01-31"));
            query.setArray(6, db.createArrayOf("int8", new Long[] {9L, 10L}));
            var row = query.executeQuery();
            same(row.next(), true);
            same(List.of(row.getObject(1), row.getObject(2), row.getObject(3), row.getObject(4)), List.of(9L, 7.5, NOON, amount));
            same(List.of((Object[]) row.getArray("tags").getArray()), List.of("a"));
            same(row.getObject("buyer").toString(), "{\"name\":\"Ann\"}");
        }
    }

    static void timeout(Connection db) throws SQLException {
        var query = db.createStatement();
        query.setQueryTimeout(1);
        try {
            query.executeQuery("SELECT count(*) FROM range(1000000000000) WHERE value > random()");
            throw new AssertionError("it wasn't cancelled");
        } catch (SQLException error) {
            same(error.getSQLState(), "57014");
        }
        same(db.isValid(0), true);
    }

    static void fetchSize(Connection db) throws SQLException {
        db.setAutoCommit(false);
        var query = db.createStatement();
        query.setFetchSize(1000);
        var rows = query.executeQuery("SELECT * FROM range(1000000000000)");
        for (long expected = 0; expected < 10_000; expected++) {
            rows.next();
            same(rows.getLong(1), expected);
        }
        db.setAutoCommit(true);
    }

    static void metadata(Connection db) throws SQLException {
        var catalog = db.getMetaData();
        same(column(catalog.getCatalogs(), "TABLE_CAT"), "klamm");
        same(column(catalog.getSchemas(), "TABLE_SCHEM"), "pg_catalog public");
        same(column(catalog.getTables("klamm", "public", "%", new String[] {"TABLE"}), "TABLE_NAME"), "orders page-views");
        same(column(catalog.getColumns(null, "public", "orders", "%"), "TYPE_NAME"), "int8 text float8 timestamptz _text json");
        same(column(catalog.getPrimaryKeys(null, null, "orders"), "COLUMN_NAME"), "");
        same(column(catalog.getImportedKeys(null, null, "orders"), "FK_NAME"), "");
        same(column(catalog.getIndexInfo(null, null, "orders", false, false), "INDEX_NAME"), "");
        same(column(catalog.getTypeInfo(), "TYPE_NAME").contains("numeric"), true);
    }

    static String column(ResultSet rows, String name) throws SQLException {
        var values = new ArrayList<String>();
        while (rows.next()) {
            values.add(rows.getString(name));
        }
        return String.join(" ", values);
    }

    static void same(Object got, Object expected) {
        if (!expected.equals(got)) {
            throw new AssertionError(got + " instead of " + expected);
        }
    }
}
