import java.io.*;
import java.nio.charset.StandardCharsets;
import java.util.*;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.kafka.common.utils.internals.Exit;
import org.apache.kafka.tools.*;
import org.apache.kafka.tools.consumer.ConsoleConsumer;
import org.apache.kafka.tools.consumer.group.ConsumerGroupCommand;

/**
 * The client program of Kafka's command line tools. Each operation is the main method of a tool, with
 * the arguments of a shell, all in this JVM: one of its own for each would take seconds to start.
 * Three tools are operations themselves, which say what the tool printed.
 */
class Tools extends Line {
    private interface Main { void main(String[] args) throws Exception; }

    /** What a tool throws where it would end its process. Some catch it, and end once more. */
    private static class Ended extends Error {}

    /** What a tool ended with first, in its thread. */
    private static final ThreadLocal<Integer> CODE = new ThreadLocal<>();

    /** What a tool does when its process ends: the console producer sends what is left. */
    private static final ThreadLocal<List<Runnable>> LAST = ThreadLocal.withInitial(ArrayList::new);

    /** Standard output or error: of a tool, what its threads write goes to its own stream. */
    private static class Split extends OutputStream {
        final InheritableThreadLocal<OutputStream> of = new InheritableThreadLocal<>();
        final OutputStream rest;
        Split(OutputStream rest) { this.rest = rest; }
        private OutputStream own() { return of.get() == null ? rest : of.get(); }
        @Override public void write(int b) throws IOException { own().write(b); }
        @Override public void write(byte[] b, int from, int n) throws IOException { own().write(b, from, n); }
        @Override public void flush() throws IOException { own().flush(); }
    }

    private final Split out = new Split(System.err), err = new Split(System.err);
    private final String brokers;
    private final List<String> unsaid = new ArrayList<>();
    private String topic, codec;
    private OutputStream input; // of the console producer that runs
    private Thread producer;
    private volatile Throwable failed;

    Tools(String brokers) {
        this.brokers = brokers;
        System.setOut(new PrintStream(out, true));
        System.setErr(new PrintStream(err, true));
        Exit.setExitProcedure((code, message) -> {
            if (CODE.get() == null) CODE.set(code);
            throw new Ended();
        });
        Exit.setShutdownHookAdder((name, last) -> LAST.get().add(last));
    }

    public static void main(String[] args) throws Exception { new Tools(args[0]).serve(); }

    /** Runs a tool and returns what it printed. */
    private String tool(Main tool, String... args) throws Exception {
        var printed = new ByteArrayOutputStream();
        var all = new ArrayList<>(List.of("--bootstrap-server", brokers));
        all.addAll(List.of(args));
        CODE.remove();
        out.of.set(printed);
        err.of.set(printed);
        try {
            tool.main(all.toArray(new String[0]));
        } catch (Ended e) { // as it should
        } finally {
            LAST.get().forEach(Runnable::run);
            LAST.remove();
            out.of.remove();
            err.of.remove();
        }
        String text = printed.toString(StandardCharsets.UTF_8);
        int code = CODE.get() == null ? 0 : CODE.get();
        if (code != 0) throw new IOException("exit " + code + ": " + reason(text));
        return text;
    }

    /** The line that says why a tool failed: the first with an exception, else the first of all. */
    private static String reason(String text) {
        return text.lines().filter(l -> l.contains("Exception")).findFirst().orElse(text.lines().findFirst().orElse("")).strip();
    }

    private static String find(String pattern, String text) throws IOException {
        var m = Pattern.compile(pattern).matcher(text);
        if (!m.find()) throw new IOException("no " + pattern + " in " + text.strip());
        return m.group(1);
    }

    @Override String run(String op, List<String> args) throws Exception {
        String name = args.isEmpty() ? "" : args.get(0);
        switch (op) {
            case "version": return version();
            case "create":
                tool(TopicCommand::main, "--create", "--topic", name, "--partitions", args.get(1), "--replication-factor", args.get(2),
                    "--config", "retention.ms=" + args.get(3));
                return null;
            case "describe":
                String described = tool(TopicCommand::main, "--describe", "--topic", name);
                return find("PartitionCount: (\\d+)", described) + " " + find("retention.ms=(\\d+)", described);
            case "alter":
                tool(ConfigCommand::main, "--alter", "--entity-type", "topics", "--entity-name", name, "--add-config", "retention.ms=" + args.get(1));
                return null;
            case "grow":
                tool(TopicCommand::main, "--alter", "--topic", name, "--partitions", args.get(1));
                return null;
            case "delete":
                tool(TopicCommand::main, "--delete", "--topic", name);
                return null;
            case "produce":
                topic = name;
                codec = args.get(1);
                return null;
            case "read":
                for (String topic : args.subList(1, args.size())) consume(name, topic, List.of("--partition", "0", "--offset", "earliest"));
                return null;
            case "member":
                members.put(name, consume(name, args.get(2), settings(args).stream().flatMap(s -> Stream.of("--command-property", s)).toList()));
                return null;
            case "kafka-consumer-groups": return tool(ConsumerGroupCommand::main, args.toArray(new String[0]));
            case "kafka-console-consumer": return tool(ConsoleConsumer::main, args.toArray(new String[0]));
            case "kafka-transactions": return tool(TransactionsCommand::main, args.toArray(new String[0]));
            case "committed":
                consume(name, args.get(1), List.of("--partition", "0", "--offset", "earliest", "--isolation-level", "read_committed"));
                return null;
            case "begin", "consume": throw new Cannot("has no command for it");
            case "transact":
                tool(ProducerPerformance::main, "--topic", name, "--num-records", "1", "--payload-monotonic", "--throughput", "-1",
                    "--transactional-id", "transaction-" + name);
                return null;
            default: throw new Cannot("has no such operation: " + op);
        }
    }

    /** Starts a console producer, which reads its lines from a pipe. */
    private void start() throws IOException {
        var pipe = new PipedInputStream(1 << 20);
        input = new PipedOutputStream(pipe);
        System.setIn(pipe);
        failed = null;
        producer = new Thread(() -> {
            try {
                String printed = tool(ConsoleProducer::main, "--topic", topic, "--compression-codec", codec, "--timeout", "5", "--message-send-max-retries", "1000");
                if (printed.contains("Error when sending message")) throw new IOException(reason(printed)); // it ends with 0
            } catch (Throwable e) {
                failed = e;
            }
        });
        producer.start();
    }

    @Override void send(String value) throws IOException {
        if (producer == null) start();
        unsaid.add(value);
        input.write((value + "\n").getBytes(StandardCharsets.UTF_8));
        input.flush();
    }

    /** The producer says nothing of single messages: that it ends with 0 acknowledges them all. */
    @Override void hurry() throws Exception {
        if (producer == null) return;
        input.close();
        producer.join();
        producer = null;
        for (String value : unsaid) told(value, failed);
        unsaid.clear();
    }

    /** Starts a console consumer, and returns what ends it as SIGTERM does. */
    private AutoCloseable consume(String name, String topic, List<String> more) {
        var lines = new OutputStream() {
            final ByteArrayOutputStream line = new ByteArrayOutputStream();
            @Override public void write(int b) {
                if (b != '\n') {
                    line.write(b);
                    return;
                }
                var words = line.toString(StandardCharsets.UTF_8).split("\t"); // Offset:5, value
                line.reset();
                say("read", name, "topic", topic, "at", Long.parseLong(words[0].substring("Offset:".length())), "value", words[1]);
            }
        };
        var args = new ArrayList<>(List.of("--bootstrap-server", brokers, "--topic", topic, "--formatter-property", "print.offset=true"));
        args.addAll(more);
        var last = new CopyOnWriteArrayList<Runnable>();
        var reader = new Thread(() -> {
            out.of.set(lines);
            LAST.set(last);
            try {
                ConsoleConsumer.main(args.toArray(new String[0]));
            } catch (Throwable e) {
                e.printStackTrace();
            }
        });
        reader.setDaemon(true);
        reader.start();
        return () -> {
            last.forEach(Runnable::run);
            reader.join();
        };
    }
}
