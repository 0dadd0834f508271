import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.HexFormat;
import java.util.List;
import org.apache.kafka.common.compress.Compression;
import org.apache.kafka.common.record.TimestampType;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.record.internal.MemoryRecordsBuilder;
import org.apache.kafka.common.record.internal.Record;

/** Prints src/protocol/record/tests/legacy.txt. */
public final class LegacyMessages {
    public static void main(String[] arguments) {
        System.out.println("# Written by tests/mirror/LegacyMessages.java: a name, an entry of a log in hex, and the records");
        System.out.println("# that Kafka's client reads from it, each as offset:timestamp:key:value.");
        for (String codec : List.of("none", "gzip", "snappy", "lz4")) {
            print((byte) 0, codec, TimestampType.CREATE_TIME);
            print((byte) 1, codec, TimestampType.CREATE_TIME);
            print((byte) 1, codec, TimestampType.LOG_APPEND_TIME);
        }
    }

    private static void print(byte magic, String codec, TimestampType type) {
        MemoryRecords records;
        try (MemoryRecordsBuilder builder = MemoryRecords.builder(
                ByteBuffer.allocate(1024), magic, Compression.of(codec).build(), type, 100, 7000)) {
            builder.appendWithOffset(100, 2000, bytes("a"), bytes("first"));
            // An uncompressed entry has one record. The offsets have a gap, as after a compaction.
            if (!codec.equals("none")) {
                builder.appendWithOffset(101, 3000, null, bytes("second"));
                builder.appendWithOffset(105, 1000, bytes("c"), null);
            }
            records = builder.build();
        }
        byte[] entry = new byte[records.sizeInBytes()];
        records.buffer().get(entry);
        StringBuilder line = new StringBuilder(magic + "-" + codec + "-" + type + " " + HexFormat.of().formatHex(entry));
        for (Record record : records.records()) {
            line.append(" " + record.offset() + ":" + record.timestamp() + ":" + text(record.key()) + ":" + text(record.value()));
        }
        System.out.println(line);
    }

    private static byte[] bytes(String text) {
        return text.getBytes(StandardCharsets.UTF_8);
    }

    private static String text(ByteBuffer bytes) {
        return bytes == null ? "null" : StandardCharsets.UTF_8.decode(bytes).toString();
    }
}
