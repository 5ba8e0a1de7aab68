// The usual patterns with the Java client. See specs/system/nats-clients.spec.ts.
import io.nats.client.*;
import io.nats.client.api.*;
import io.nats.service.*;
import java.io.ByteArrayOutputStream;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;

public class Patterns {
  static final Duration WAIT = Duration.ofSeconds(10);

  static void show(String pattern, byte[] data) {
    System.out.println(pattern + ": " + new String(data));
  }

  public static void main(String[] arguments) throws Exception {
    Options options = Options.builder()
        .server(System.getenv("NATS_URL"))
        .authHandler(Nats.credentials(System.getenv("NATS_CREDS")))
        .inboxPrefix(System.getenv("NATS_INBOX_PREFIX"))
        .connectionTimeout(WAIT)
        .build();
    try (Connection nats = Nats.connect(options)) {
      JetStream js = nats.jetStream();

      js.publish("orders.new", "order".getBytes());
      Message order = js.getConsumerContext("ORDERS", "worker").next(WAIT);
      order.ackSync(WAIT);
      show("pull", order.getData());
      show("push", js.subscribe("orders.new").nextMessage(WAIT).getData());
      PushSubscribeOptions named = PushSubscribeOptions.builder().deliverSubject("mine.orders").build();
      show("named push", js.subscribe("orders.new", named).nextMessage(WAIT).getData());

      KeyValue cache = nats.keyValue("cache");
      cache.put("key", "value");
      show("bucket", cache.get("key").getValue());
      CompletableFuture<byte[]> watched = new CompletableFuture<>();
      cache.watch("key", new KeyValueWatcher() {
        public void watch(KeyValueEntry entry) { watched.complete(entry.getValue()); }
        public void endOfData() {}
      });
      show("watch", watched.get());

      Subscription answers = nats.subscribe("mine.answers");
      nats.publish("echo", "mine.answers", "hello".getBytes());
      show("named reply", answers.nextMessage(WAIT).getData());

      nats.createDispatcher(request -> nats.publish("echo", request.getReplyTo(), request.getData())).subscribe("front");
      show("router", nats.request("call.front", "routed".getBytes(), WAIT).getData());

      ObjectStore files = nats.objectStore("files");
      files.put("a", new byte[1_000_000]);
      files.put("a", "replaced".getBytes());
      ByteArrayOutputStream object = new ByteArrayOutputStream();
      files.get("a", object);
      show("object", object.toByteArray());

      ServiceEndpoint get = ServiceEndpoint.builder().endpointName("get").endpointSubject("mine.prices").handler(request -> {
        if (request.getData().length == 0) request.respondStandardError(nats, "no item", 400);
        else request.respond(nats, "5");
      }).build();
      Service.builder().connection(nats).name("prices").version("1.0.0").addServiceEndpoint(get).build().startService();
      nats.request("mine.prices", new byte[0], WAIT);
      show("service", nats.request("mine.prices", "tea".getBytes(), WAIT).getData());
    }
  }
}
