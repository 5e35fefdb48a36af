import java.io.BufferedReader;
import java.io.IOException;
import java.net.UnixDomainSocketAddress;
import java.nio.channels.Channels;
import java.nio.channels.SocketChannel;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;

/** A cluster for one test. See `assay cluster --help` for the requests. */
final class Cluster implements AutoCloseable {
    final String brokers;
    private final Process assay;
    private final SocketChannel control;
    private final BufferedReader replies;

    Cluster(Path directory) throws IOException {
        Path socket = directory.resolve("control");
        assay = new ProcessBuilder("assay", "cluster", "--until-eof", "--socket", socket.toString()).start();
        brokers = assay.inputReader().readLine();
        if (brokers == null) throw new IOException(assay.errorReader().readLine());
        control = SocketChannel.open(UnixDomainSocketAddress.of(socket));
        replies = new BufferedReader(Channels.newReader(control, StandardCharsets.UTF_8));
    }

    /** Sends a line of JSON, and fails the test if the request fails. */
    String request(String json) throws IOException {
        control.write(StandardCharsets.UTF_8.encode(json.strip() + "\n"));
        String reply = replies.readLine();
        if (!reply.startsWith("{\"ok\":true")) throw new AssertionError(reply);
        return reply;
    }

    @Override
    public void close() throws IOException, InterruptedException {
        try (control) {
            request("{\"do\":\"stop\"}");
        } finally {
            assay.waitFor();
        }
    }
}
