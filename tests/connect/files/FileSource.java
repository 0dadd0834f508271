import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Proxy;
import java.nio.charset.StandardCharsets;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

import com.fasterxml.jackson.databind.ObjectMapper;
import org.apache.kafka.connect.file.FileStreamSourceTask;
import org.apache.kafka.connect.source.SourceRecord;
import org.apache.kafka.connect.source.SourceTaskContext;
import org.apache.kafka.connect.storage.OffsetStorageReader;

/** Runs Kafka's file source on a small file, and prints the lines, the partition and the last offset as JSON. */
public class FileSource {
    public static void main(String[] arguments) throws Exception {
        OffsetStorageReader noOffsets = stub(OffsetStorageReader.class, null);
        FileStreamSourceTask task = new FileStreamSourceTask();
        task.initialize(stub(SourceTaskContext.class, noOffsets));
        task.start(Map.of("file", arguments[0], "topic", "lines"));
        List<SourceRecord> records = task.poll();
        SourceRecord last = records.get(records.size() - 1);

        Map<String, Object> result = new LinkedHashMap<>();
        result.put("lines", records.stream().map(SourceRecord::value).toList());
        result.put("partition", last.sourcePartition());
        result.put("offset", last.sourceOffset());
        System.out.writeBytes(new ObjectMapper().writeValueAsString(result).getBytes(StandardCharsets.UTF_8));
        System.out.flush();
    }

    /** An object whose methods all return the same. */
    private static <T> T stub(Class<T> type, Object answer) {
        InvocationHandler handler = (proxy, method, arguments) -> answer;
        return type.cast(Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type}, handler));
    }
}
