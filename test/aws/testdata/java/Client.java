import java.util.function.Consumer;

/** One library, as the scenarios use it. All libraries keep their default retries and their checks of MD5 digests. */
interface Client {
    String ENDPOINT = System.getenv("AWS_ENDPOINT_URL");
    String QUEUE_ARN = "arn:aws:sqs:us-east-1:000000000001:";
    String GROUP = "group";

    /** A message with a String and a Number attribute. In a FIFO queue, the number is also its deduplication id. */
    record Item(String body, String note, int number) {}

    void send(String queue, Item item) throws Exception;

    /** Passes the queue's messages to the handler in the background, and deletes each one afterwards. */
    void listen(String queue, Consumer<Item> handler) throws Exception;

    /** Checks what the other methods do not cover, with new queues and topics whose names begin with the prefix. */
    void checkFeatures(String prefix) throws Exception;

    static String url(String queue) {
        return ENDPOINT + "/000000000001/" + queue;
    }

    static boolean isFifo(String queue) {
        return queue.endsWith(".fifo");
    }
}
