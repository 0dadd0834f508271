// Stores that keep what is still needed. With the default ones, Kafka Streams loses records that are on time, as
// differences.txt shows.

import java.time.Duration;
import org.apache.kafka.common.utils.Bytes;
import org.apache.kafka.streams.kstream.*;
import org.apache.kafka.streams.state.*;
import org.apache.kafka.streams.state.internals.InMemoryWindowBytesStoreSupplier;

record Retention(boolean isDefault) {
    /** A window must outlast the record that closes it. */
    <V> Materialized<String, V, WindowStore<Bytes, byte[]>> ofWindows() {
        Materialized<String, V, WindowStore<Bytes, byte[]>> store = Materialized.with(null, null);
        return isDefault ? store : store.withRetention(Duration.ofDays(1));
    }

    /** One more millisecond. Only RocksDB still finds a session when it has closed. */
    <V> Materialized<String, V, SessionStore<Bytes, byte[]>> of(SessionWindows sessions, boolean isFinal) {
        Materialized<String, V, SessionStore<Bytes, byte[]>> store = Materialized.with(null, null);
        return isDefault ? store : store
            .withRetention(Duration.ofMillis(sessions.inactivityGap() + sessions.gracePeriodMs() + 1))
            .withStoreType(isFinal ? Materialized.StoreType.ROCKS_DB : Materialized.StoreType.IN_MEMORY);
    }

    /** One more millisecond for a side whose partners can't be earlier. */
    StreamJoined<String, String, String> of(JoinWindows window, String name) {
        StreamJoined<String, String, String> stores = StreamJoined.as(name);
        if (!isDefault && window.beforeMs == 0) {
            stores = stores.withThisStoreSupplier(longer(window, name + "-left"));
        }
        if (!isDefault && window.afterMs == 0) {
            stores = stores.withOtherStoreSupplier(longer(window, name + "-right"));
        }
        return stores;
    }

    private static WindowBytesStoreSupplier longer(JoinWindows window, String name) {
        long usual = window.size() + window.gracePeriodMs();
        return new InMemoryWindowBytesStoreSupplier(name, usual + 1, window.size(), true) {
            /** A join accepts no other. */
            @Override
            public long retentionPeriod() {
                return usual;
            }
        };
    }
}
