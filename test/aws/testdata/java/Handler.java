import com.amazonaws.services.lambda.runtime.events.SNSEvent;
import com.amazonaws.services.lambda.runtime.events.SQSBatchResponse;
import com.amazonaws.services.lambda.runtime.events.SQSEvent;
import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;

/** Ordinary Lambda handlers, which know nothing about cmq. They behave like those in ../lambda-go. */
public final class Handler {
    private static boolean work(String text) throws IOException {
        if (text.startsWith("poison")) {
            throw new IllegalArgumentException("cannot digest poison");
        }
        if (text.startsWith("flaky") && new File(text).mkdir()) {
            return false;
        }
        Files.writeString(Path.of("handled"), text + "\n", StandardOpenOption.CREATE, StandardOpenOption.APPEND);
        return true;
    }

    public SQSBatchResponse handleRequest(SQSEvent event) throws IOException {
        List<SQSBatchResponse.BatchItemFailure> failures = new ArrayList<>();
        Set<String> failedGroups = new HashSet<>();
        for (SQSEvent.SQSMessage m : event.getRecords()) {
            String group = m.getAttributes().getOrDefault("MessageGroupId", m.getMessageId());
            SQSEvent.MessageAttribute note = m.getMessageAttributes().get("note");
            String text = note == null ? m.getBody() : m.getBody() + "+" + note.getStringValue();
            if (failedGroups.contains(group) || !work(text)) {
                failedGroups.add(group);
                failures.add(new SQSBatchResponse.BatchItemFailure(m.getMessageId()));
            }
        }
        return new SQSBatchResponse(failures);
    }

    public void sns(SNSEvent event) throws IOException {
        SNSEvent.SNS notification = event.getRecords().get(0).getSNS();
        if (!work(notification.getMessage() + "+" + notification.getSubject())) {
            throw new IOException("not this time");
        }
    }
}
