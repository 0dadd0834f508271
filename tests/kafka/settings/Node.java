import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.common.config.ConfigResource;

/** The place of a single broker of either kind: a new directory, and free ports on loopback. */
record Node(Path directory, int port, int controllerPort) {
    static final ConfigResource BROKER = new ConfigResource(ConfigResource.Type.BROKER, "1");
    static final ConfigResource TOPIC = new ConfigResource(ConfigResource.Type.TOPIC, "new-topic");
    static final ConfigResource GROUP = new ConfigResource(ConfigResource.Type.GROUP, "new-group");
    static final List<ConfigResource> RESOURCES = List.of(BROKER, TOPIC, GROUP);

    static Node in(Path parent) throws IOException {
        var loopback = InetAddress.ofLiteral("127.0.0.1");
        try (var first = new ServerSocket(0, 1, loopback); var second = new ServerSocket(0, 1, loopback)) {
            return new Node(Files.createTempDirectory(parent, "node"), first.getLocalPort(), second.getLocalPort());
        }
    }

    /** The settings that put a broker here. */
    Map<String, String> settings() {
        return new TreeMap<>(Map.of(
                "process.roles", "broker,controller",
                "node.id", BROKER.name(),
                "controller.quorum.voters", BROKER.name() + "@127.0.0.1:" + controllerPort,
                "controller.listener.names", "CONTROLLER",
                "listeners", "PLAINTEXT://127.0.0.1:" + port + ",CONTROLLER://127.0.0.1:" + controllerPort,
                "log.dirs", directory.resolve("data").toString(),
                "klamm.listeners.native.bind", "127.0.0.1:0",
                "klamm.listeners.http.bind", "127.0.0.1:0"));
    }

    /** Likewise, with these on top. An empty one of this node's own settings is left out. */
    Map<String, String> settingsWith(Map<String, String> more) {
        var own = settings();
        var all = new TreeMap<>(own);
        all.putAll(more);
        own.keySet().forEach(name -> all.remove(name, ""));
        return all;
    }

    /** Writes a server.properties with this node's settings and then the text. */
    Path write(String text) throws IOException {
        return Files.writeString(directory.resolve("server.properties"), lines(settings()) + text);
    }

    Admin admin() {
        return Admin.create(Map.of("bootstrap.servers", "127.0.0.1:" + port, "default.api.timeout.ms", "30000", "retry.backoff.ms", "10"));
    }

    static String lines(Map<String, String> settings) {
        var text = new StringBuilder();
        settings.forEach((name, value) -> text.append(name).append('=').append(value).append('\n'));
        return text.toString();
    }
}
