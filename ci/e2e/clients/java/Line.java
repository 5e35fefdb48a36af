import java.io.*;
import java.nio.charset.StandardCharsets;
import java.util.*;
import java.util.concurrent.Phaser;

/** How the test talks with a client program: the package ci/e2e/clients/line has the operations. */
abstract class Line {
    /** What the client itself cannot do, whatever the broker does. */
    static class Cannot extends Exception {
        Cannot(String why) { super(why); }
    }

    private final PrintStream out = System.out; // the tools get another one
    private final Phaser sent = new Phaser(1);

    /** What ends each member, by name. */
    final Map<String, AutoCloseable> members = new HashMap<>();

    /** The settings of a member. More may follow the arguments of the operation, as NAME=VALUE. */
    static List<String> settings(List<String> args) {
        var all = new ArrayList<>(List.of("group.id=" + args.get(1), "group.protocol=" + args.get(3), "auto.offset.reset=earliest", "auto.commit.interval.ms=500"));
        if (args.get(3).equals("classic")) all.addAll(List.of("session.timeout.ms=10000", "heartbeat.interval.ms=500"));
        all.addAll(args.subList(4, args.size()));
        return all;
    }

    /** Does an operation and returns what it says, or null. */
    abstract String run(String op, List<String> args) throws Exception;

    /** Sends a message, for which told is called once. */
    abstract void send(String value) throws Exception;

    /** Sees to it that told is called for all messages soon. */
    void hurry() throws Exception {}

    /** Writes a line of JSON: names and values in turn. A value that is a number is written as one. */
    void say(Object... fields) {
        var line = new StringBuilder("{");
        for (int i = 0; i < fields.length; i += 2) {
            line.append(i > 0 ? "," : "").append('"').append(fields[i]).append("\":");
            line.append(fields[i + 1] instanceof Number n ? n.toString() : quoted(String.valueOf(fields[i + 1])));
        }
        synchronized (out) {
            out.println(line.append('}'));
            out.flush();
        }
    }

    private static String quoted(String s) {
        var b = new StringBuilder("\"");
        for (char c : s.toCharArray()) {
            if (c == '"' || c == '\\') b.append('\\').append(c);
            else if (c < ' ') b.append(String.format("\\u%04x", (int) c));
            else b.append(c);
        }
        return b.append('"').toString();
    }

    static String version() throws IOException {
        var about = new Properties();
        try (var in = Line.class.getResourceAsStream("/kafka/kafka-version.properties")) {
            about.load(in);
        }
        return about.getProperty("version");
    }

    void told(String value, Throwable error) {
        if (error == null) say("acked", value);
        else say("failed", value, "error", error);
        sent.arriveAndDeregister();
    }

    void serve() throws Exception {
        var in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = in.readLine()) != null; ) {
            var words = List.of(line.split(" "));
            String op = words.get(0);
            var args = words.subList(1, words.size());
            try {
                if (op.equals("send")) {
                    sent.register();
                    send(args.get(0));
                } else if (op.equals("flush")) {
                    hurry();
                    sent.arriveAndAwaitAdvance();
                    say("done", op);
                } else if (op.equals("leave")) {
                    members.remove(args.get(0)).close();
                    say("done", op);
                } else {
                    String says = run(op, args);
                    say("done", op, "says", says == null ? "" : says);
                }
            } catch (Cannot e) {
                say("done", op, "cannot", e.getMessage());
            } catch (Throwable e) { // the client's are also errors, as NoClassDefFoundError
                say("done", op, "error", e.getCause() == null ? e : e.getCause());
            }
        }
        Runtime.getRuntime().halt(0); // without the tools' last words
    }
}
