// Makes joins of streams look for closed windows before each record. On their own they look only now and then, even without an
// interval, so a record without a partner comes out some records later. There is no setting for that.

import java.lang.reflect.Field;
import java.util.Optional;
import java.util.Set;
import org.apache.kafka.streams.processor.api.*;
import org.apache.kafka.streams.processor.api.Record;
import org.apache.kafka.streams.state.*;

public final class PunctualJoins implements ProcessorWrapper {
    @Override
    public <K, V, L, W> WrappedProcessorSupplier<K, V, L, W> wrapProcessorSupplier(
            String name, ProcessorSupplier<K, V, L, W> supplier) {
        if (!supplier.getClass().getSimpleName().startsWith("KStreamKStreamJoin")) {
            return ProcessorWrapper.asWrapped(supplier);
        }
        return new WrappedProcessorSupplier<>() {
            @Override
            public Processor<K, V, L, W> get() {
                return new Punctual<>(supplier.get());
            }

            @Override
            public Set<StoreBuilder<?>> stores() {
                return supplier.stores();
            }
        };
    }

    @Override
    public <K, V, W> WrappedFixedKeyProcessorSupplier<K, V, W> wrapFixedKeyProcessorSupplier(
            String name, FixedKeyProcessorSupplier<K, V, W> supplier) {
        return ProcessorWrapper.asWrappedFixedKey(supplier);
    }

    private record Punctual<K, V, L, W>(Processor<K, V, L, W> join) implements Processor<K, V, L, W> {
        @Override
        public void init(ProcessorContext<L, W> context) {
            join.init(context);
        }

        @Override
        public void process(Record<K, V> record) {
            try {
                emitUnmatched(record);
            } catch (ReflectiveOperationException error) {
                throw new IllegalStateException(error);
            }
            join.process(record);
        }

        private void emitUnmatched(Record<K, V> record) throws ReflectiveOperationException {
            var type = join.getClass().getSuperclass();
            if (field(type, "outerJoinStore").get(join) instanceof Optional<?> store && store.isPresent()) {
                var tracker = field(type, "sharedTimeTracker").get(join);
                var time = field(tracker.getClass(), "streamTime");
                time.setLong(tracker, Math.max(time.getLong(tracker), record.timestamp()));
                field(tracker.getClass(), "minTime").setLong(tracker, Long.MIN_VALUE);
                var emit = type.getDeclaredMethod("emitNonJoinedOuterRecords", KeyValueStore.class, Record.class);
                emit.setAccessible(true);
                emit.invoke(join, store.get(), record);
            }
        }
    }

    private static Field field(Class<?> type, String name) throws NoSuchFieldException {
        var field = type.getDeclaredField(name);
        field.setAccessible(true);
        return field;
    }
}
