import java.io.IOException;
import java.io.OutputStream;
import java.io.PrintStream;
import java.lang.reflect.Proxy;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.SortedMap;
import java.util.TreeMap;
import kafka.server.ConfigHelper;
import kafka.server.KafkaConfig;
import kafka.server.KafkaRaftServer;
import kafka.tools.StorageTool;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.ConfigDef.ConfigKey;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.message.DescribeConfigsRequestData.DescribeConfigsResource;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.metadata.MetadataCache;
import org.apache.kafka.storage.internals.log.LogConfig;
import scala.jdk.javaapi.CollectionConverters;

/** The oracle: what Kafka's own code makes of settings. */
final class Kafka {
    static final SortedMap<String, ConfigKey> SETTINGS = new TreeMap<>(KafkaConfig.configDef().configKeys());

    private Kafka() {}

    static KafkaConfig read(Path file) throws IOException {
        return KafkaConfig.fromProps(Utils.loadProps(file.toString()), false);
    }

    /** Whether the node's settings with these on top pass the checks that a broker makes when it starts. */
    static boolean accepts(Node node, Map<String, String> settings) {
        try {
            var config = new KafkaConfig(node.settingsWith(settings), false);
            var ofLogs = config.extractLogConfigMap();
            LogConfig.validateBrokerLogConfigValues(ofLogs, config.remoteLogManagerConfig().isRemoteStorageSystemEnabled());
            new LogConfig(ofLogs);
            return true;
        } catch (RuntimeException _) {
            return false;
        }
    }

    /** Answers DescribeConfigs with the broker's own handler, as if the resource existed and had no configs of its own. */
    static Map<String, String> describe(KafkaConfig config, ConfigResource resource) {
        var everythingExists = (MetadataCache) Proxy.newProxyInstance(
                Kafka.class.getClassLoader(), new Class<?>[] {MetadataCache.class}, (_, _, _) -> true);
        var helper = new ConfigHelper(everythingExists, config, _ -> new Properties());
        var request = new DescribeConfigsResource()
                .setResourceType(resource.type().id())
                .setResourceName(resource.name())
                .setConfigurationKeys(null);
        var result = helper.describeConfigs(CollectionConverters.asScala(List.of(request)).toList(), false, false).head();
        if (result.errorCode() != 0) {
            throw new IllegalStateException("Kafka can't describe " + resource + ": " + result.errorMessage());
        }
        var values = new HashMap<String, String>();
        result.configs().forEach(entry -> values.put(entry.name(), entry.value()));
        return values;
    }

    /** Formats the data directory, and starts a whole broker in this process. */
    static KafkaRaftServer start(Path file) throws IOException {
        String[] format = {"format", "--cluster-id", Uuid.randomUuid().toString(), "--config", file.toString()};
        if (StorageTool.execute(format, new PrintStream(OutputStream.nullOutputStream())) != 0) {
            throw new IOException("Kafka can't format its directory");
        }
        var server = new KafkaRaftServer(read(file), Time.SYSTEM);
        server.startup();
        return server;
    }
}
