import java.util.Objects;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;

/** Assertions, and the count of the exceptions that reach the application. */
final class Check {
    /** Has characters that JSON, XML and forms escape, and characters of every length in UTF-8. */
    static final String TEXT = "a+b <&> \"%20\" \\ \t\r\n é 你好 😀";
    static final byte[] BYTES = {0, -1, 10, -128};
    static final AtomicInteger exceptions = new AtomicInteger();

    interface Action {
        void run() throws Exception;
    }

    static void equal(Object want, Object got) {
        if (!Objects.equals(want, got)) {
            throw new AssertionError("want %.500s, got %.500s".formatted(want, got));
        }
    }

    static void fails(Class<? extends Exception> want, Action action) {
        try {
            action.run();
        } catch (Exception e) {
            if (want.isInstance(e) || want.isInstance(e.getCause())) {
                return;
            }
            throw new AssertionError("want " + want, e);
        }
        throw new AssertionError("want " + want + ", got success");
    }

    static <T> T next(BlockingQueue<T> received) throws InterruptedException {
        return Objects.requireNonNull(received.poll(90, TimeUnit.SECONDS), "no message has arrived");
    }

    static boolean succeeds(Action action) {
        try {
            action.run();
            return true;
        } catch (Exception e) {
            if (exceptions.incrementAndGet() > 100) {
                throw new AssertionError("the client does not recover", e);
            }
            System.err.println(e);
            return false;
        }
    }

    static void repeatInBackground(Action action) {
        new Thread(() -> {
            while (true) {
                succeeds(action);
            }
        }).start();
    }
}
