import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;

/**
 * Usage: Scenarios CLIENT NAME. The queues NAME and NAME.fifo must exist. The program checks the client, and then sends
 * and receives until the file NAME.stop exists. It keeps deleting messages until it is killed.
 */
public final class Scenarios {
    /** The messages that went through one queue. */
    private static final class Traffic {
        final String queue;
        final List<Client.Item> sent = new ArrayList<>();
        final BlockingQueue<Client.Item> received = new LinkedBlockingQueue<>();
        final Set<Integer> seen = new HashSet<>();
        int duplicates;

        Traffic(String queue) {
            this.queue = queue;
        }

        void send(Client client, String body) {
            Client.Item item = new Client.Item(body, Check.TEXT, sent.size());
            while (!Check.succeeds(() -> client.send(queue, item))) {
                System.err.println("sending message " + item.number() + " again");
            }
            sent.add(item);
        }

        void awaitAll() throws InterruptedException {
            while (seen.size() < sent.size()) {
                Client.Item item = Check.next(received);
                Check.equal(sent.get(item.number()), item);
                if (!seen.add(item.number())) {
                    duplicates++;
                } else if (Client.isFifo(queue)) {
                    Check.equal(seen.size() - 1, item.number());
                }
            }
        }
    }

    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, e) -> {
            e.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        Client client = Class.forName(args[0]).asSubclass(Client.class).getDeclaredConstructor().newInstance();
        String name = args[1];
        client.checkFeatures(name + "-");

        List<Traffic> both = List.of(new Traffic(name), new Traffic(name + ".fifo"));
        for (Traffic traffic : both) {
            traffic.send(client, "x".repeat(200_000));
            for (int i = 0; i < 11; i++) { // more than one receive returns
                traffic.send(client, Check.TEXT);
            }
            client.listen(traffic.queue, traffic.received::add);
            traffic.awaitAll();
        }
        Check.equal(0, Check.exceptions.get());
        System.out.println("features passed");

        boolean stop;
        int round = 0;
        do {
            stop = Files.exists(Path.of(name + ".stop"));
            both.forEach(traffic -> traffic.send(client, Check.TEXT));
            round++;
            System.out.println("round " + round + " sent");
            Thread.sleep(50); // sets the rate
        } while (!stop);
        int sent = 0;
        int duplicates = 0;
        for (Traffic traffic : both) {
            traffic.awaitAll();
            sent += traffic.sent.size();
            duplicates += traffic.duplicates;
        }
        System.out.println("all received: %d messages, %d duplicates, %s exceptions"
            .formatted(sent, duplicates, Check.exceptions));
    }
}
