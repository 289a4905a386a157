import com.amazon.sqs.javamessaging.ProviderConfiguration;
import com.amazon.sqs.javamessaging.SQSConnection;
import com.amazon.sqs.javamessaging.SQSConnectionFactory;
import jakarta.jms.*;
import java.net.URI;
import java.util.Arrays;
import java.util.function.Consumer;
import software.amazon.awssdk.services.sqs.SqsClient;

/** Amazon's JMS library. */
final class Jms implements Client {
    private final SQSConnection connection;
    private final Session sending;
    private final MessageProducer producer;

    Jms() throws JMSException {
        SqsClient sqs = SqsClient.builder().endpointOverride(URI.create(ENDPOINT)).build();
        connection = new SQSConnectionFactory(new ProviderConfiguration(), sqs).createConnection();
        sending = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
        producer = sending.createProducer(null);
        connection.start();
    }

    @Override
    public void send(String queue, Item item) throws JMSException {
        TextMessage m = sending.createTextMessage(item.body());
        m.setStringProperty("note", item.note());
        m.setIntProperty("number", item.number());
        if (Client.isFifo(queue)) {
            m.setStringProperty("JMSXGroupID", GROUP);
            m.setStringProperty("JMS_SQS_DeduplicationId", Integer.toString(item.number()));
        }
        producer.send(sending.createQueue(queue), m);
    }

    @Override
    public void listen(String queue, Consumer<Item> handler) throws JMSException {
        Session session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
        session.createConsumer(session.createQueue(queue)).setMessageListener(m -> Check.succeeds(() ->
            handler.accept(new Item(((TextMessage) m).getText(), m.getStringProperty("note"), m.getIntProperty("number")))));
    }

    @Override
    public void checkFeatures(String prefix) throws JMSException {
        String name = prefix + "recovered";
        Check.equal(false, connection.getWrappedAmazonSQSClient().queueExists(name));
        connection.getWrappedAmazonSQSClient().createQueue(name);
        Queue queue = sending.createQueue(name);
        BytesMessage sent = sending.createBytesMessage();
        sent.writeBytes(Check.BYTES);
        sent.setBooleanProperty("urgent", true);
        sent.setDoubleProperty("amount", 1.5e10);
        sent.setJMSReplyTo(queue);
        producer.send(queue, sent);

        Session session = connection.createSession(false, Session.CLIENT_ACKNOWLEDGE);
        MessageConsumer consumer = session.createConsumer(queue);
        Check.equal(false, consumer.receive().getJMSRedelivered());
        session.recover();
        BytesMessage again = (BytesMessage) consumer.receive();
        Check.equal(true, again.getJMSRedelivered());
        Check.equal(sent.getJMSMessageID(), again.getJMSMessageID());
        Check.equal(true, again.getBooleanProperty("urgent"));
        Check.equal(1.5e10, again.getDoubleProperty("amount"));
        Check.equal(queue, again.getJMSReplyTo());
        byte[] body = new byte[(int) again.getBodyLength()];
        again.readBytes(body);
        Check.equal(Arrays.toString(Check.BYTES), Arrays.toString(body));
        again.acknowledge();
    }
}
