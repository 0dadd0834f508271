import java.util.Map;
import java.util.Scanner;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.table.api.TableEnvironment;
import org.apache.flink.table.api.TableResult;

/** Runs each line of stdin as a statement in an embedded Flink, and prints a line at its start and at its end. */
public class Flink {
    public static void main(String[] arguments) throws Exception {
        String directory = System.getProperty("java.io.tmpdir");
        Configuration settings = Configuration.fromMap(Map.ofEntries(
                Map.entry("jobmanager.bind-host", "127.0.0.1"),
                Map.entry("taskmanager.bind-host", "127.0.0.1"),
                Map.entry("rest.bind-address", "127.0.0.1"),
                Map.entry("parallelism.default", "1"),
                Map.entry("pipeline.object-reuse", "true"),
                Map.entry("restart-strategy.type", "none"),
                Map.entry("state.backend.type", "rocksdb"),
                Map.entry("taskmanager.memory.managed.size", "512 mb"),
                Map.entry("execution.checkpointing.dir", "file://" + directory + "/checkpoints"),
                Map.entry("execution.checkpointing.incremental", "true"),
                Map.entry("execution.checkpointing.interval", "1 s"),
                Map.entry("table.exec.mini-batch.enabled", "true"),
                Map.entry("table.exec.mini-batch.allow-latency", "1 s"),
                Map.entry("table.exec.mini-batch.size", "50000")));
        TableEnvironment tables = TableEnvironment.create(settings);
        for (Scanner lines = new Scanner(System.in); lines.hasNextLine(); ) {
            TableResult result = tables.executeSql(lines.nextLine());
            System.out.println("started");
            result.await();
            System.out.println("ended");
        }
    }
}
