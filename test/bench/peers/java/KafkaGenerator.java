import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.ShareGroupDescription;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** A queue is a share group on a topic with one partition. The argument is the list of brokers. */
final class KafkaGenerator extends Generator {
    private final String brokers;
    private final Admin admin;
    private final List<Thread> workers = new ArrayList<>();
    private KafkaProducer<byte[], byte[]> producer;
    private volatile boolean consuming;

    public static void main(String[] args) throws Exception {
        new KafkaGenerator(args[0]).serve();
    }

    KafkaGenerator(String brokers) throws Exception {
        this.brokers = brokers;
        admin = Admin.create(Map.of("bootstrap.servers", brokers));
        await("three brokers", () -> admin.describeCluster().nodes().get().size() == 3);
    }

    @Override
    void create() throws Exception {
        boolean peak = workload.rate() == 0;
        // A worker learns its partition from a heartbeat. With the default of 5 s, it would miss much of a backlog.
        var settings = List.of(
            set("share.auto.offset.reset", "earliest"), set("share.heartbeat.interval.ms", peak ? "500" : "5000"));
        Map<ConfigResource, Collection<AlterConfigOp>> changes = new HashMap<>();
        groups().forEach(group -> changes.put(new ConfigResource(ConfigResource.Type.GROUP, group), settings));
        admin.incrementalAlterConfigs(changes).all().get();
        admin.createTopics(topics.stream().map(topic -> new NewTopic(topic, 1, (short) 3)).toList()).all().get();

        // Each batch costs a sync, so the peak needs large ones. At a low rate, lingering would add to the latency.
        Map<String, Object> config = Map.of(
            "bootstrap.servers", brokers, "acks", "all", "enable.idempotence", true,
            "batch.size", peak ? 256 << 10 : 16 << 10, "linger.ms", peak ? 5 : 0);
        producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer());
        topics.forEach(producer::partitionsFor);
    }

    private static AlterConfigOp set(String name, String value) {
        return new AlterConfigOp(new ConfigEntry(name, value), AlterConfigOp.OpType.SET);
    }

    private List<String> groups() {
        return topics.stream().flatMap(topic -> groupsOf(topic).stream()).toList();
    }

    @Override
    void send(String topic, byte[] body) {
        producer.send(new ProducerRecord<>(topic, body), (metadata, error) -> answered(error));
    }

    @Override
    void consume() throws Exception {
        consuming = true;
        for (String topic : topics) {
            for (String group : groupsOf(topic)) {
                for (int i = 0; i < workload.workers(); i++) {
                    workers.add(new Thread(() -> work(topic, group)));
                }
            }
        }
        workers.forEach(Thread::start);
        if (sent.get() == 0) { // otherwise the backlog would shrink unobserved
            await("the workers' assignments",
                () -> admin.describeShareGroups(groups()).all().get().values().stream().allMatch(this::isAssigned));
        }
    }

    private boolean isAssigned(ShareGroupDescription group) {
        return group.members().size() == workload.workers()
            && group.members().stream().noneMatch(member -> member.assignment().topicPartitions().isEmpty());
    }

    /** Each poll acknowledges the previous poll's messages. They count when the broker has confirmed that. */
    private void work(String topic, String group) {
        Map<String, Object> config =
            Map.of("bootstrap.servers", brokers, "group.id", group, "max.poll.records", workload.batch());
        try (var consumer = new KafkaShareConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.setAcknowledgementCommitCallback((offsets, error) -> {
                if (error == null) {
                    offsets.values().forEach(acknowledged -> received.addAndGet(acknowledged.size()));
                } else {
                    fail(error);
                }
            });
            consumer.subscribe(List.of(topic));
            while (consuming) {
                consumer.poll(Duration.ofSeconds(1)).forEach(message -> arrived(message.value()));
            }
        }
    }

    @Override
    void finish() throws Exception {
        consuming = false;
        for (Thread worker : workers) {
            worker.join();
        }
        workers.clear();
        producer.close();
        admin.deleteTopics(topics).all().get();
    }
}
