import java.net.URI;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import software.amazon.awssdk.core.SdkBytes;
import software.amazon.awssdk.services.sns.SnsClient;
import software.amazon.awssdk.services.sns.model.NotFoundException;
import software.amazon.awssdk.services.sqs.SqsClient;
import software.amazon.awssdk.services.sqs.model.*;

/** The synchronous clients of SDK 2. */
final class V2Sync implements Client {
    static final Map<String, MessageAttributeValue> ALL_TYPES = Map.of(
        "text", attribute("String.custom", Check.TEXT),
        "Zeros", attribute("Number", "001.50"),
        "bytes", MessageAttributeValue.builder().dataType("Binary").binaryValue(SdkBytes.fromByteArray(Check.BYTES)).build());

    private final SqsClient sqs = SqsClient.builder().endpointOverride(URI.create(ENDPOINT)).build();
    private final SnsClient sns = SnsClient.builder().endpointOverride(URI.create(ENDPOINT)).build();

    static MessageAttributeValue attribute(String type, String value) {
        return MessageAttributeValue.builder().dataType(type).stringValue(value).build();
    }

    static SendMessageRequest sendRequest(String queue, Item item) {
        String number = Integer.toString(item.number());
        SendMessageRequest.Builder request = SendMessageRequest.builder().queueUrl(Client.url(queue)).messageBody(item.body())
            .messageAttributes(Map.of("note", attribute("String", item.note()), "number", attribute("Number", number)));
        if (Client.isFifo(queue)) {
            request.messageGroupId(GROUP).messageDeduplicationId(number);
        }
        return request.build();
    }

    static ReceiveMessageRequest receiveRequest(String url) {
        return ReceiveMessageRequest.builder().queueUrl(url).waitTimeSeconds(20).maxNumberOfMessages(10)
            .messageAttributeNames("All").messageSystemAttributeNames(MessageSystemAttributeName.ALL).build();
    }

    static Item itemOf(Message m) {
        Map<String, MessageAttributeValue> all = m.messageAttributes();
        return new Item(m.body(), all.get("note").stringValue(), Integer.parseInt(all.get("number").stringValue()));
    }

    @Override
    public void send(String queue, Item item) {
        sqs.sendMessage(sendRequest(queue, item));
    }

    @Override
    public void listen(String queue, Consumer<Item> handler) {
        Check.repeatInBackground(() -> {
            for (Message m : sqs.receiveMessage(receiveRequest(Client.url(queue))).messages()) {
                handler.accept(itemOf(m));
                sqs.deleteMessage(r -> r.queueUrl(Client.url(queue)).receiptHandle(m.receiptHandle()));
            }
        });
    }

    @Override
    public void checkFeatures(String prefix) {
        checkMessages(sqs.createQueue(r -> r.queueName(prefix + "messages")).queueUrl());
        checkFifoTopic(prefix + "topic.fifo");
        checkManagement(prefix);
    }

    private Message receive(String url) {
        List<Message> messages = sqs.receiveMessage(receiveRequest(url)).messages();
        Check.equal(1, messages.size());
        return messages.get(0);
    }

    private void checkMessages(String url) {
        String trace = "Root=1-5759e988-bd862e3fe1be46a994272793";
        SendMessageBatchResponse sent = sqs.sendMessageBatch(r -> r.queueUrl(url).entries(
            e -> e.id("good").messageBody(Check.TEXT).messageAttributes(ALL_TYPES).messageSystemAttributesWithStrings(
                Map.of("AWSTraceHeader", MessageSystemAttributeValue.builder().dataType("String").stringValue(trace).build())),
            e -> e.id("bad").messageBody("\0")));
        Check.equal("InvalidMessageContents", sent.failed().get(0).code());
        Message m = receive(url);
        Check.equal(ALL_TYPES.get("bytes"), m.messageAttributes().get("bytes"));
        Check.equal(trace, m.attributes().get(MessageSystemAttributeName.AWS_TRACE_HEADER));
        Check.equal(false, m.attributes().containsKey(MessageSystemAttributeName.UNKNOWN_TO_SDK_VERSION));

        // The digest must cover only the selected attributes.
        sqs.changeMessageVisibility(r -> r.queueUrl(url).receiptHandle(m.receiptHandle()).visibilityTimeout(0));
        Message again = sqs.receiveMessage(receiveRequest(url).copy(r -> r.messageAttributeNames("text"))).messages().get(0);
        Check.equal(Map.of("text", ALL_TYPES.get("text")), again.messageAttributes());

        String largest = "x".repeat(1 << 20);
        sqs.deleteMessage(r -> r.queueUrl(url).receiptHandle(again.receiptHandle()));
        sqs.sendMessage(r -> r.queueUrl(url).messageBody(largest));
        Check.equal(largest, receive(url).body());
        Check.fails(SqsException.class, () -> sqs.sendMessage(r -> r.queueUrl(url).messageBody(largest + "x")));
        Check.fails(ReceiptHandleIsInvalidException.class, () -> sqs.deleteMessage(r -> r.queueUrl(url).receiptHandle("x")));
        Check.fails(EmptyBatchRequestException.class, () -> sqs.sendMessageBatch(r -> r.queueUrl(url).entries(List.of())));
    }

    private void checkFifoTopic(String name) {
        String url = sqs.createQueue(r -> r.queueName(name).attributesWithStrings(Map.of("FifoQueue", "true"))).queueUrl();
        String topic = sns.createTopic(r -> r.name(name).attributes(Map.of("FifoTopic", "true")).tags(List.of())).topicArn();
        sns.subscribe(r -> r.topicArn(topic).protocol("sqs").endpoint(QUEUE_ARN + name)
            .attributes(Map.of("RawMessageDelivery", "true")));
        var bytes = software.amazon.awssdk.services.sns.model.MessageAttributeValue.builder()
            .dataType("Binary").binaryValue(SdkBytes.fromByteArray(Check.BYTES)).build();
        for (int i = 0; i < 2; i++) { // the second is a duplicate
            sns.publishBatch(r -> r.topicArn(topic).publishBatchRequestEntries(e -> e.id("a").message(Check.TEXT)
                .messageGroupId(GROUP).messageDeduplicationId("a").messageAttributes(Map.of("bytes", bytes))));
        }
        Message m = receive(url);
        Check.equal(Check.TEXT, m.body());
        Check.equal(Map.of("bytes", ALL_TYPES.get("bytes")), m.messageAttributes());
        Check.equal(1L, sns.listSubscriptionsByTopicPaginator(r -> r.topicArn(topic)).subscriptions().stream().count());
        sns.deleteTopic(r -> r.topicArn(topic));
        Check.fails(NotFoundException.class, () -> sns.getTopicAttributes(r -> r.topicArn(topic)));
    }

    private void checkManagement(String prefix) {
        String name = prefix + "managed";
        String dead = prefix + "messages";
        String policy = "{\"deadLetterTargetArn\":\"" + QUEUE_ARN + dead + "\",\"maxReceiveCount\":2}";
        String url = sqs.createQueue(r -> r.queueName(name).tags(Map.of("team", "é"))
            .attributes(Map.of(QueueAttributeName.REDRIVE_POLICY, policy))).queueUrl();
        Check.equal(Client.url(name), url);
        Check.equal(Map.of("team", "é"), sqs.listQueueTags(r -> r.queueUrl(url)).tags());
        Check.equal(policy, sqs.getQueueAttributes(r -> r.queueUrl(url).attributeNames(QueueAttributeName.ALL))
            .attributes().get(QueueAttributeName.REDRIVE_POLICY));
        Check.equal(List.of(url), sqs.listDeadLetterSourceQueues(r -> r.queueUrl(Client.url(dead))).queueUrls());
        sqs.startMessageMoveTask(r -> r.sourceArn(QUEUE_ARN + dead));
        Check.equal(1, sqs.listMessageMoveTasks(r -> r.sourceArn(QUEUE_ARN + dead)).results().size());
        Check.equal(3L, sqs.listQueuesPaginator(r -> r.queueNamePrefix(prefix).maxResults(1)).queueUrls().stream().count());
        Check.fails(QueueNameExistsException.class,
            () -> sqs.createQueue(r -> r.queueName(name).attributesWithStrings(Map.of("DelaySeconds", "1"))));
        sqs.purgeQueue(r -> r.queueUrl(url));
        sqs.deleteQueue(r -> r.queueUrl(url));
        Check.fails(QueueDoesNotExistException.class, () -> sqs.getQueueUrl(r -> r.queueName(name)));
    }
}
