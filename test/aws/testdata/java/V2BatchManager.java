import java.net.URI;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executors;
import java.util.function.Consumer;
import software.amazon.awssdk.services.sqs.SqsAsyncClient;
import software.amazon.awssdk.services.sqs.batchmanager.SqsAsyncBatchManager;
import software.amazon.awssdk.services.sqs.model.*;

/** The batch manager of SDK 2, which joins single requests and prefetches messages. */
final class V2BatchManager implements Client {
    private final SqsAsyncClient sqs = SqsAsyncClient.builder().endpointOverride(URI.create(ENDPOINT)).build();
    private final SqsAsyncBatchManager batches = SqsAsyncBatchManager.builder()
        .client(sqs).scheduledExecutor(Executors.newScheduledThreadPool(2))
        .overrideConfiguration(c -> c.receiveMessageAttributeNames(List.of("All")).sendRequestFrequency(Duration.ofMillis(20)))
        .build();

    @Override
    public void send(String queue, Item item) {
        batches.sendMessage(V2Sync.sendRequest(queue, item)).join();
    }

    @Override
    public void listen(String queue, Consumer<Item> handler) {
        String url = Client.url(queue);
        Check.repeatInBackground(() -> {
            List<CompletableFuture<DeleteMessageResponse>> deletes = new ArrayList<>();
            for (Message m : batches.receiveMessage(r -> r.queueUrl(url)).join().messages()) {
                handler.accept(V2Sync.itemOf(m));
                deletes.add(batches.deleteMessage(r -> r.queueUrl(url).receiptHandle(m.receiptHandle())));
            }
            deletes.forEach(CompletableFuture::join);
        });
    }

    @Override
    public void checkFeatures(String prefix) {
        String url = sqs.createQueue(r -> r.queueName(prefix + "batches")).join().queueUrl();
        CompletableFuture<SendMessageResponse> bad = batches.sendMessage(r -> r.queueUrl(url).messageBody("\0"));
        List<CompletableFuture<SendMessageResponse>> good = new ArrayList<>();
        for (int i = 0; i < 35; i++) {
            good.add(batches.sendMessage(r -> r.queueUrl(url).messageBody(Check.TEXT).messageAttributes(V2Sync.ALL_TYPES)));
        }
        Check.fails(SqsException.class, bad::join);
        Check.equal(35L, good.stream().map(sent -> sent.join().messageId()).distinct().count());
        Message m = sqs.receiveMessage(V2Sync.receiveRequest(url)).join().messages().get(0);
        batches.changeMessageVisibility(r -> r.queueUrl(url).receiptHandle(m.receiptHandle()).visibilityTimeout(0)).join();
    }
}
