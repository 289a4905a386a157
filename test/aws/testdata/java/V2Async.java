import java.net.URI;
import java.util.Map;
import java.util.function.Consumer;
import software.amazon.awssdk.protocols.jsoncore.JsonNode;
import software.amazon.awssdk.services.sns.SnsAsyncClient;
import software.amazon.awssdk.services.sqs.SqsAsyncClient;
import software.amazon.awssdk.services.sqs.model.Message;
import software.amazon.awssdk.services.sqs.model.QueueDoesNotExistException;

/** The asynchronous clients of SDK 2, which use Netty. */
final class V2Async implements Client {
    private final SqsAsyncClient sqs = SqsAsyncClient.builder().endpointOverride(URI.create(ENDPOINT)).build();
    private final SnsAsyncClient sns = SnsAsyncClient.builder().endpointOverride(URI.create(ENDPOINT)).build();

    @Override
    public void send(String queue, Item item) {
        sqs.sendMessage(V2Sync.sendRequest(queue, item)).join();
    }

    @Override
    public void listen(String queue, Consumer<Item> handler) {
        Check.repeatInBackground(() -> {
            for (Message m : sqs.receiveMessage(V2Sync.receiveRequest(Client.url(queue))).join().messages()) {
                handler.accept(V2Sync.itemOf(m));
                sqs.deleteMessage(r -> r.queueUrl(Client.url(queue)).receiptHandle(m.receiptHandle())).join();
            }
        });
    }

    @Override
    public void checkFeatures(String prefix) {
        String name = prefix + "topic";
        Check.fails(QueueDoesNotExistException.class, () -> sqs.getQueueUrl(r -> r.queueName(name)).join());
        String url = sqs.createQueue(r -> r.queueName(name)).join().queueUrl();
        String topic = sns.createTopic(r -> r.name(name).attributes(Map.of())).join().topicArn();
        sns.subscribe(r -> r.topicArn(topic).protocol("sqs").endpoint(QUEUE_ARN + name)).join();
        String id = sns.publish(r -> r.topicArn(topic).message(Check.TEXT).messageAttributes(Map.of())).join().messageId();
        String body = sqs.receiveMessage(V2Sync.receiveRequest(url)).join().messages().get(0).body();
        Map<String, JsonNode> envelope = JsonNode.parser().parse(body).asObject();
        Check.equal(id, envelope.get("MessageId").asString());
        Check.equal(Check.TEXT, envelope.get("Message").asString());
    }
}
