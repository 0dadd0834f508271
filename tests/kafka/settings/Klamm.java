import java.io.IOException;
import java.io.Writer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.regex.Pattern;

/** Klamm's binary, and a directory for its files. */
record Klamm(Path binary, Path directory) {
    /** What `klamm config import` printed. The messages are notices, or the reasons for a refusal. */
    record Import(boolean isRefused, String toml, String messages) {
        /** Whether the messages have this name, and not just as part of a longer one. */
        boolean names(String setting) {
            return Pattern.compile("(?<![\\w.])" + Pattern.quote(setting) + "(?!\\.?\\w)").matcher(messages).find();
        }

        /** Without the notices that may precede a refusal. */
        Import refusal() {
            return new Import(isRefused, toml, messages.replaceAll("(?m)^klamm: (without effect|.* has no effect|.* limit of \\d+ applies).*\\n", ""));
        }
    }

    record Server(Process process) implements AutoCloseable {
        @Override
        public void close() {
            process.destroyForcibly().onExit().join();
        }
    }

    Import importFile(Path file) throws IOException, InterruptedException {
        Path messages = Files.createTempFile(directory, "messages", "");
        Process process = command("config", "import", file.toString()).redirectError(messages.toFile()).start();
        String toml = new String(process.getInputStream().readAllBytes());
        return new Import(process.waitFor() != 0, toml, Files.readString(messages));
    }

    /** Returns when the broker can lead partitions. */
    Server start(Path file) throws IOException {
        Process process = command("server", "--config", file.toString()).redirectErrorStream(true).start();
        Runtime.getRuntime().addShutdownHook(new Thread(process::destroyForcibly));
        var log = new StringBuilder();
        var lines = process.inputReader();
        for (String line = lines.readLine(); line != null; line = lines.readLine()) {
            log.append(line).append('\n');
            if (log.indexOf(" listens on ") >= 0 && log.indexOf(" unfenced broker ") >= 0) {
                // A full pipe would stop the broker.
                Thread.ofPlatform().daemon().start(() -> discardOutput(process));
                return new Server(process);
            }
        }
        throw new IOException("the broker ended:\n" + log);
    }

    private static void discardOutput(Process process) {
        try {
            process.inputReader().transferTo(Writer.nullWriter());
        } catch (IOException _) {
            // The broker has been ended.
        }
    }

    private ProcessBuilder command(String... arguments) {
        var builder = new ProcessBuilder(binary.toString());
        builder.command().addAll(List.of(arguments));
        // Klamm's variables would override the file.
        builder.environment().keySet().removeIf(name -> name.startsWith("KLAMM_") || name.equals("RUST_LOG"));
        return builder;
    }
}
