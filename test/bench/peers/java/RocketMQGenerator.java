import java.util.ArrayList;
import java.util.List;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.impl.MQClientAPIImpl;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.TopicConfig;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;

/** A queue is a group with one push consumer. The argument is "NAME_SERVER,MASTER". */
final class RocketMQGenerator extends Generator implements SendCallback {
    private static final int TIMEOUT_MS = 10_000;

    private final DefaultMQProducer producer = new DefaultMQProducer("producers");
    private final List<DefaultMQPushConsumer> consumers = new ArrayList<>();
    private final MQClientAPIImpl admin;
    private final String master;

    public static void main(String[] args) throws Exception {
        String[] addresses = args[0].split(",");
        new RocketMQGenerator(addresses[0], addresses[1]).serve();
    }

    @SuppressWarnings("deprecation") // only the implementation can create a topic at a given broker
    RocketMQGenerator(String nameServer, String master) throws Exception {
        this.master = master;
        producer.setNamesrvAddr(nameServer);
        producer.setSendMsgTimeout(TIMEOUT_MS);
        producer.start();
        admin = producer.getDefaultMQProducerImpl().getMqClientFactory().getMQClientAPIImpl();
        await("two slaves", () -> admin.getBrokerHAStatus(master, TIMEOUT_MS).getInSyncSlaveNums() == 2);
    }

    @Override
    void create() throws Exception {
        // A consumer has one pull in flight for each part of a topic. At a low rate, one is enough.
        int parts = workload.rate() == 0 ? workload.workers() : 1;
        for (String topic : topics) {
            admin.createTopic(master, producer.getCreateTopicKey(), new TopicConfig(topic, parts, parts), TIMEOUT_MS);
        }
        for (String topic : topics) {
            await("the route of " + topic, () -> producer.fetchPublishMessageQueues(topic).size() == parts);
        }
    }

    @Override
    void send(String topic, byte[] body) throws Exception {
        producer.send(new Message(topic, body), this);
    }

    /** The client also reports a success if the flush or the replication has timed out. */
    @Override
    public void onSuccess(SendResult result) {
        answered(result.getSendStatus() == SendStatus.SEND_OK ? null : new IllegalStateException(result.toString()));
    }

    @Override
    public void onException(Throwable error) {
        answered(error);
    }

    @Override
    void consume() throws Exception {
        for (String topic : topics) {
            for (String group : groupsOf(topic)) {
                consumers.add(startConsumer(topic, group));
            }
        }
    }

    private DefaultMQPushConsumer startConsumer(String topic, String group) throws Exception {
        var consumer = new DefaultMQPushConsumer(group);
        consumer.setNamesrvAddr(producer.getNamesrvAddr());
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.setConsumeThreadMin(workload.workers());
        consumer.setConsumeThreadMax(workload.workers());
        consumer.setPullBatchSize(workload.rate() == 0 ? workload.batch() : workload.batch() * workload.workers());
        consumer.setConsumeMessageBatchMaxSize(workload.batch());
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            messages.forEach(message -> arrived(message.getBody()));
            received.addAndGet(messages.size()); // the client commits its offset later
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        return consumer;
    }

    /** Deleting a topic would free no space, because all topics share one log. */
    @Override
    void finish() {
        consumers.forEach(DefaultMQPushConsumer::shutdown);
        consumers.clear();
    }
}
