import java.net.URI;
import java.util.List;
import java.util.Map;
import java.util.stream.IntStream;
import software.amazon.awssdk.services.sqs.SqsClient;
import software.amazon.awssdk.services.sqs.model.*;

/** Uses the SQS extensions of the queue "extended", on a server whose clock the command cmq advances. */
public final class Extensions {
    static final int DAY = 24 * 3600;
    static final SqsClient sqs =
        SqsClient.builder().endpointOverride(URI.create(System.getenv("AWS_ENDPOINT_URL"))).build();
    static final String url = sqs.getQueueUrl(r -> r.queueName("extended")).queueUrl();

    public static void main(String[] args) throws Exception {
        sqs.sendMessage(r -> r.queueUrl(url).messageBody("coupon").delaySeconds(90 * DAY));
        advance(90 * DAY - 3600);
        Check.equal(List.of(), take(10));
        advance(3601);
        Check.equal(List.of("coupon"), take(10).stream().map(Message::body).toList());
        System.out.println("a delay of 90 days arrives");

        var first = sqs.sendMessage(r -> r.queueUrl(url).messageBody("invoice").messageDeduplicationId("17"));
        var second = sendBatch(List.of(entry(0, "invoice").messageDeduplicationId("17").build())).get(0);
        Check.equal(first.messageId(), second.messageId());
        Check.equal(List.of("invoice"), take(10).stream().map(Message::body).toList());
        System.out.println("a repeated id is stored once");

        for (int batch = 0; batch < 5; batch++) {
            sendBatch(IntStream.range(0, 10).mapToObj(i -> entry(i, "backlog").build()).toList());
        }
        var urgent =
            Map.of("cmq.priority", MessageAttributeValue.builder().dataType("String").stringValue("urgent").build());
        sqs.sendMessage(r -> r.queueUrl(url).messageBody("alert").messageAttributes(urgent));
        // Urgent messages get at least every second delivery.
        var alerts = take(2).stream().filter(m -> m.body().equals("alert"));
        Check.equal(List.of(urgent), alerts.map(Message::messageAttributes).toList());
        System.out.println("an urgent message overtakes a backlog");
    }

    static void advance(int seconds) throws Exception {
        Check.equal(0, new ProcessBuilder("cmq", "dev", "advance", seconds + "s").start().waitFor());
    }

    static SendMessageBatchRequestEntry.Builder entry(int id, String body) {
        return SendMessageBatchRequestEntry.builder().id(Integer.toString(id)).messageBody(body);
    }

    static List<SendMessageBatchResultEntry> sendBatch(List<SendMessageBatchRequestEntry> entries) {
        var response = sqs.sendMessageBatch(r -> r.queueUrl(url).entries(entries));
        Check.equal(List.of(), response.failed());
        return response.successful();
    }

    static List<Message> take(int count) {
        var messages =
            sqs.receiveMessage(r -> r.queueUrl(url).maxNumberOfMessages(count).messageAttributeNames("All")).messages();
        messages.forEach(m -> sqs.deleteMessage(r -> r.queueUrl(url).receiptHandle(m.receiptHandle())));
        return messages;
    }
}
