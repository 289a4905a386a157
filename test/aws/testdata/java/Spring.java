import io.awspring.cloud.sns.core.SnsTemplate;
import io.awspring.cloud.sqs.annotation.SnsNotificationMessage;
import io.awspring.cloud.sqs.annotation.SqsListener;
import io.awspring.cloud.sqs.listener.SqsMessageListenerContainer;
import io.awspring.cloud.sqs.listener.Visibility;
import io.awspring.cloud.sqs.operations.SqsTemplate;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.ApplicationContext;
import software.amazon.awssdk.services.sns.SnsClient;
import software.amazon.awssdk.services.sqs.SqsAsyncClient;

/** A Spring Boot application with Spring Cloud AWS. Its application.properties comes from the guide. */
final class Spring implements Client {
    private static final String SUBSCRIBED = "spring-" + ProcessHandle.current().pid();

    public record Order(String text, int total) {}

    @EnableAutoConfiguration
    public static class Application {
        final BlockingQueue<Order> orders = new LinkedBlockingQueue<>();
        final AtomicBoolean failed = new AtomicBoolean();

        @SqsListener("${subscribed}") // Spring creates the queue
        void handle(@SnsNotificationMessage Order order, Visibility visibility) {
            if (!failed.getAndSet(true)) {
                visibility.changeTo(0);
                throw new IllegalStateException("the first delivery fails on purpose");
            }
            orders.add(order);
        }
    }

    private final ApplicationContext context = SpringApplication.run(Application.class, "--subscribed=" + SUBSCRIBED);

    @Override
    public void send(String queue, Item item) {
        context.getBean(SqsTemplate.class).send(to -> {
            to.queue(queue).payload(item.body()).header("note", item.note()).header("number", item.number());
            if (Client.isFifo(queue)) {
                to.messageGroupId(GROUP).messageDeduplicationId(Integer.toString(item.number()));
            }
        });
    }

    @Override
    public void listen(String queue, Consumer<Item> handler) {
        SqsMessageListenerContainer.<String>builder().sqsAsyncClient(context.getBean(SqsAsyncClient.class)).queueNames(queue)
            .messageListener(m -> handler.accept(
                new Item(m.getPayload(), m.getHeaders().get("note", String.class), m.getHeaders().get("number", Integer.class))))
            .build().start();
    }

    @Override
    public void checkFeatures(String prefix) throws InterruptedException {
        SnsClient sns = context.getBean(SnsClient.class);
        String topic = sns.createTopic(r -> r.name(prefix + "topic")).topicArn();
        sns.subscribe(r -> r.topicArn(topic).protocol("sqs").endpoint(QUEUE_ARN + SUBSCRIBED));
        Order order = new Order(Check.TEXT, 17);
        context.getBean(SnsTemplate.class).sendNotification(prefix + "topic", order, "subject");
        Check.equal(order, Check.next(context.getBean(Application.class).orders));

        SqsTemplate template = context.getBean(SqsTemplate.class);
        String queue = prefix + "created.fifo";
        template.send(queue, order);
        Check.equal(order, template.receive(queue, Order.class).orElseThrow().getPayload());
    }
}
