import java.io.*;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * One KafkaProducer that many threads share, as in an application. The arguments are its properties.
 * It says "ready", and answers each line "ID TOPIC PARTITION TIMESTAMP KEY BASE64" with "ID OFFSET"
 * or "ID error TEXT". "ID TOPIC" only asks for the number of partitions. It ends with its input.
 */
class Producer {
    public static void main(String[] args) throws IOException {
        Properties properties = new Properties();
        for (String arg : args) properties.put(arg.split("=")[0], arg.split("=")[1]);
        KafkaProducer<byte[], byte[]> producer = new KafkaProducer<>(properties, new ByteArraySerializer(), new ByteArraySerializer());
        ExecutorService threads = Executors.newCachedThreadPool(); // a send may wait for metadata
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
        System.out.println("ready");
        for (String line; (line = in.readLine()) != null; ) {
            String[] f = line.split(" ");
            Callback answer = (stored, error) ->
                System.out.println(f[0] + " " + (error == null ? stored.offset() : "error " + error.toString().replace('\n', ' ')));
            threads.execute(() -> {
                try {
                    if (f.length == 2) {
                        System.out.println(f[0] + " " + producer.partitionsFor(f[1]).size());
                        return;
                    }
                    byte[] value = Base64.getDecoder().decode(f[5]);
                    producer.send(new ProducerRecord<>(f[1], Integer.valueOf(f[2]), Long.valueOf(f[3]), f[4].getBytes(), value), answer);
                } catch (RuntimeException e) {
                    answer.onCompletion(null, e);
                }
            });
        }
        Runtime.getRuntime().halt(0);
    }
}
