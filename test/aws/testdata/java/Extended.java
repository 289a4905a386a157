import com.amazon.sqs.javamessaging.AmazonSQSExtendedClient;
import com.amazon.sqs.javamessaging.ExtendedClientConfiguration;
import java.net.URI;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import software.amazon.awssdk.core.checksums.RequestChecksumCalculation;
import software.amazon.awssdk.services.s3.S3Client;
import software.amazon.awssdk.services.sqs.SqsClient;
import software.amazon.awssdk.services.sqs.model.*;

/** Sends 100 payloads through S3 with AWS's extended client, and deletes them singly and in batches. */
final class Extended {
    public static void main(String[] args) {
        S3Client s3 = S3Client.builder().endpointOverride(URI.create(System.getenv("AWS_ENDPOINT_URL_S3")))
            .requestChecksumCalculation(RequestChecksumCalculation.WHEN_REQUIRED)
            .serviceConfiguration(c -> c.pathStyleAccessEnabled(true).chunkedEncodingEnabled(false)).build();
        SqsClient sqs = new AmazonSQSExtendedClient(
            SqsClient.builder().endpointOverride(URI.create(System.getenv("AWS_ENDPOINT_URL"))).build(),
            new ExtendedClientConfiguration().withPayloadSupportEnabled(s3, "payloads").withAlwaysThroughS3(true));
        String url = sqs.createQueue(r -> r.queueName("reports").attributesWithStrings(Map.of("VisibilityTimeout", "600")))
            .queueUrl();

        Set<String> waiting = new HashSet<>(Set.of("x".repeat(2 << 20)));
        for (int i = 0; i < 99; i++) {
            waiting.add("report " + i);
        }
        waiting.forEach(body -> sqs.sendMessage(r -> r.queueUrl(url).messageBody(body)));
        while (!waiting.isEmpty()) {
            List<Message> messages = sqs.receiveMessage(r -> r.queueUrl(url).maxNumberOfMessages(4).waitTimeSeconds(20)).messages();
            messages.forEach(m -> Check.equal(true, waiting.remove(m.body())));
            String first = messages.get(0).receiptHandle();
            sqs.changeMessageVisibility(r -> r.queueUrl(url).receiptHandle(first).visibilityTimeout(900));
            sqs.deleteMessage(r -> r.queueUrl(url).receiptHandle(first));
            var others = messages.stream().skip(1)
                .map(m -> DeleteMessageBatchRequestEntry.builder().id(m.messageId()).receiptHandle(m.receiptHandle()).build()).toList();
            if (!others.isEmpty()) {
                Check.equal(List.of(), sqs.deleteMessageBatch(r -> r.queueUrl(url).entries(others)).failed());
            }
        }
    }
}
