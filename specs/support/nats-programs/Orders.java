// A micro service with the Java client. See specs/system/micro-from-zero.spec.ts.
import io.nats.client.*;
import io.nats.service.*;
import java.time.Duration;

public class Orders {
  public static void main(String[] arguments) throws Exception {
    Options options = Options.builder()
        .server(System.getenv("NATS_URL"))
        .authHandler(Nats.credentials(System.getenv("NATS_CREDS")))
        .inboxPrefix(System.getenv("NATS_INBOX_PREFIX"))
        .connectionTimeout(Duration.ofSeconds(10))
        .build();
    try (Connection nats = Nats.connect(options)) {
      ServiceBuilder service = Service.builder().connection(nats).name("orders").version("1.0.0");
      for (String name : new String[] {"get", "idle"})
        service.addServiceEndpoint(ServiceEndpoint.builder()
            .endpointName(name)
            .endpointSubject("orders." + name)
            .handler(request -> request.respond(nats, "java"))
            .build());
      service.build().startService().get();
    }
  }
}
