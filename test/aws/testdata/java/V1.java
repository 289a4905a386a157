import com.amazonaws.auth.*;
import com.amazonaws.client.builder.AwsClientBuilder.EndpointConfiguration;
import com.amazonaws.services.securitytoken.AWSSecurityTokenService;
import com.amazonaws.services.securitytoken.AWSSecurityTokenServiceClient;
import com.amazonaws.services.sns.AmazonSNS;
import com.amazonaws.services.sns.AmazonSNSClient;
import com.amazonaws.services.sns.util.SignatureChecker;
import com.amazonaws.services.sns.util.Topics;
import com.amazonaws.services.sqs.AmazonSQS;
import com.amazonaws.services.sqs.AmazonSQSClient;
import com.amazonaws.services.sqs.model.*;
import com.amazonaws.util.json.Jackson;
import java.io.InputStream;
import java.net.URI;
import java.nio.ByteBuffer;
import java.security.PublicKey;
import java.security.cert.CertificateFactory;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;

/** SDK 1. */
final class V1 implements Client {
    private final EndpointConfiguration endpoint = new EndpointConfiguration(ENDPOINT, "us-east-1");
    private final AWSCredentialsProvider keys = credentials();
    private final AmazonSQS sqs = AmazonSQSClient.builder().withEndpointConfiguration(endpoint).withCredentials(keys).build();
    private final AmazonSNS sns = AmazonSNSClient.builder().withEndpointConfiguration(endpoint).withCredentials(keys).build();

    /** This SDK has no variable for the endpoint of STS, so its default chain would send the token to Amazon. */
    private AWSCredentialsProvider credentials() {
        String token = System.getenv("AWS_WEB_IDENTITY_TOKEN_FILE");
        if (token == null) {
            return new EnvironmentVariableCredentialsProvider();
        }
        AWSSecurityTokenService sts = AWSSecurityTokenServiceClient.builder().withEndpointConfiguration(endpoint)
            .withCredentials(new AWSStaticCredentialsProvider(new AnonymousAWSCredentials())).build();
        return new STSAssumeRoleWithWebIdentitySessionCredentialsProvider.Builder(System.getenv("AWS_ROLE_ARN"), "v1", token)
            .withStsClient(sts).build();
    }

    private List<Message> receive(String url) {
        return sqs.receiveMessage(new ReceiveMessageRequest(url).withWaitTimeSeconds(20).withMaxNumberOfMessages(10)
            .withMessageAttributeNames("All")).getMessages();
    }

    @Override
    public void send(String queue, Item item) {
        String number = Integer.toString(item.number());
        SendMessageRequest request = new SendMessageRequest(Client.url(queue), item.body()).withMessageAttributes(Map.of(
            "note", new MessageAttributeValue().withDataType("String").withStringValue(item.note()),
            "number", new MessageAttributeValue().withDataType("Number").withStringValue(number),
            "bytes", new MessageAttributeValue().withDataType("Binary").withBinaryValue(ByteBuffer.wrap(Check.BYTES))));
        if (Client.isFifo(queue)) {
            request.withMessageGroupId(GROUP).withMessageDeduplicationId(number);
        }
        sqs.sendMessage(request);
    }

    @Override
    public void listen(String queue, Consumer<Item> handler) {
        Check.repeatInBackground(() -> {
            for (Message m : receive(Client.url(queue))) {
                Map<String, MessageAttributeValue> all = m.getMessageAttributes();
                Check.equal(ByteBuffer.wrap(Check.BYTES), all.get("bytes").getBinaryValue());
                int number = Integer.parseInt(all.get("number").getStringValue());
                handler.accept(new Item(m.getBody(), all.get("note").getStringValue(), number));
                sqs.deleteMessage(Client.url(queue), m.getReceiptHandle());
            }
        });
    }

    @Override
    public void checkFeatures(String prefix) throws Exception {
        String name = prefix + "topic";
        Check.fails(QueueDoesNotExistException.class, () -> sqs.getQueueUrl(name));
        String url = sqs.createQueue(name).getQueueUrl();
        String topic = sns.createTopic(name).getTopicArn();
        Topics.subscribeQueue(sns, sqs, topic, url); // also sets the queue's Policy
        sns.publish(topic, Check.TEXT, "subject");
        String envelope = receive(url).get(0).getBody();
        Check.equal(Check.TEXT, Jackson.jsonNodeOf(envelope).get("Message").asText());

        String link = Jackson.jsonNodeOf(envelope).get("SigningCertURL").asText();
        Check.equal(true, link.startsWith(ENDPOINT + "/"));
        try (InputStream certificate = URI.create(link).toURL().openStream()) {
            PublicKey key = CertificateFactory.getInstance("X.509").generateCertificate(certificate).getPublicKey();
            Check.equal(true, new SignatureChecker().verifyMessageSignature(envelope, key));
            Check.equal(false, new SignatureChecker().verifyMessageSignature(envelope.replace("subject", "changed"), key));
        }
    }
}
