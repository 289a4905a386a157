import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.ByteBuffer;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.Arrays;
import java.util.List;
import java.util.Queue;
import java.util.Random;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.IntStream;

/**
 * Generates load with a Java client. It implements the Go interface "generator": each line of its input names a method,
 * and gets one line of JSON in response. One process serves all runs, so that the client stays compiled.
 */
abstract class Generator {
    /** A rate or a maxBacklog of 0 means no limit. Each topic has a consumer group for each copy. */
    record Workload(int topics, int copies, int size, int outstanding, int rate, int workers, int batch, int maxBacklog) {}

    Workload workload;
    List<String> topics;
    final AtomicLong sent = new AtomicLong(), received = new AtomicLong(), failed = new AtomicLong();

    private record Span(long begin, long end) {}

    private final Queue<Span> deliveries = new ConcurrentLinkedQueue<>();
    private volatile boolean producing;
    private Semaphore window;
    private Thread sender;
    private int runs;

    /** Creates the topics and the producer. */
    abstract void create() throws Exception;

    /** Starts a send, which ends with a call of answered. */
    abstract void send(String topic, byte[] body) throws Exception;

    /** Starts the consumers. They call arrived for each message, and add it to received when it is acknowledged. */
    abstract void consume() throws Exception;

    /** Stops all clients, and frees the disk space if the system can. */
    abstract void finish() throws Exception;

    List<String> groupsOf(String topic) {
        return IntStream.range(0, workload.copies).mapToObj(copy -> topic + "-group" + copy).toList();
    }

    /** Ends a send. The error is null if it has succeeded. */
    void answered(Throwable error) {
        if (error == null) {
            sent.incrementAndGet();
        } else {
            fail(error);
        }
        window.release();
    }

    void fail(Throwable error) {
        if (failed.incrementAndGet() == 1) {
            error.printStackTrace();
        }
    }

    void arrived(byte[] body) {
        if (workload.rate > 0) {
            deliveries.add(new Span(ByteBuffer.wrap(body).getLong(), unixNanos()));
        }
    }

    /** Waits for a condition, which may throw until the cluster is ready. */
    static void await(String what, Callable<Boolean> condition) throws Exception {
        Exception last = null;
        for (Instant deadline = Instant.now().plusSeconds(120); Instant.now().isBefore(deadline); Thread.sleep(250)) {
            try {
                if (condition.call()) {
                    return;
                }
            } catch (Exception e) {
                last = e;
            }
        }
        throw new IllegalStateException("waited two minutes for " + what, last);
    }

    /** Executes commands until the input ends. An exception in any thread ends the process. */
    void serve() throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        PrintStream responses = System.out;
        System.setOut(System.err); // libraries print there
        var commands = new BufferedReader(new InputStreamReader(System.in));
        for (String line = commands.readLine(); line != null; line = commands.readLine()) {
            responses.println(execute(line.split(" ")));
        }
        System.exit(0);
    }

    private String execute(String[] words) throws Exception {
        switch (words[0]) {
            case "create" -> {
                int[] n = Arrays.stream(words).skip(1).mapToInt(Integer::parseInt).toArray();
                reset(new Workload(n[0], n[1], n[2], n[3], n[4], n[5], n[6], n[7]));
                create();
            }
            case "produce" -> {
                producing = true;
                sender = new Thread(this::produce);
                sender.start();
            }
            case "stopProducing" -> {
                producing = false;
                sender.join();
            }
            case "consume" -> {
                consume();
                if (sent.get() == 0) {
                    awaitConsumers();
                }
            }
            case "counts" -> {
                return "{\"Sent\":" + sent + ",\"Received\":" + received + ",\"Failed\":" + failed + "}";
            }
            case "finish" -> {
                finish();
                return deliveries.stream().map(s -> "{\"Begin\":" + s.begin + ",\"End\":" + s.end + "}").toList().toString();
            }
            default -> throw new IllegalArgumentException("unknown command " + words[0]);
        }
        return "null";
    }

    private void reset(Workload next) {
        workload = next;
        runs++;
        topics = IntStream.range(0, next.topics).mapToObj(i -> "run" + runs + "-" + i).toList();
        window = new Semaphore(next.outstanding);
        resetCounts();
    }

    /** Passes a few messages through every group, because a new consumer can need more than 20 s for its first. */
    private void awaitConsumers() throws Exception {
        int messages = topics.size() * workload.workers;
        for (int i = 0; i < messages; i++) {
            window.acquire();
            send(topics.get(i % topics.size()), new byte[workload.size]);
        }
        await("the first messages", () -> sent.get() == messages && received.get() >= messages * workload.copies);
        resetCounts();
    }

    private void resetCounts() {
        deliveries.clear();
        List.of(sent, received, failed).forEach(count -> count.set(0));
    }

    /** Sends to the topics in turn. At a fixed rate, a body begins with the planned time of its send. */
    private void produce() {
        byte[] text = new byte[workload.size];
        new Random().nextBytes(text);
        long begin = unixNanos();
        for (long n = 0; producing; n++) {
            window.acquireUninterruptibly();
            while (producing && backlogIsFull()) {
                LockSupport.parkNanos(5_000_000);
            }
            byte[] body = text;
            if (workload.rate > 0) {
                long planned = begin + n * 1_000_000_000 / workload.rate;
                while (unixNanos() < planned) {
                    LockSupport.parkNanos(planned - unixNanos());
                }
                body = ByteBuffer.wrap(text.clone()).putLong(planned).array();
            }
            try {
                send(topics.get((int) (n % topics.size())), body);
            } catch (Exception e) {
                answered(e);
            }
        }
        window.acquireUninterruptibly(workload.outstanding);
    }

    private boolean backlogIsFull() {
        return workload.maxBacklog > 0 && sent.get() - received.get() / workload.copies > workload.maxBacklog;
    }

    private static long unixNanos() {
        return ChronoUnit.NANOS.between(Instant.EPOCH, Instant.now());
    }
}
