// Drives fabric8 with its default options. Each line of input is a JSON array: a function and its arguments.
// Each line of output is an object with the `result` or the `error`. client-contract.ts describes the functions.
import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import io.fabric8.kubernetes.api.model.ListOptionsBuilder;
import io.fabric8.kubernetes.api.model.Secret;
import io.fabric8.kubernetes.client.KubernetesClient;
import io.fabric8.kubernetes.client.KubernetesClientBuilder;
import io.fabric8.kubernetes.client.NamespacedKubernetesClient;
import io.fabric8.kubernetes.client.Watch;
import io.fabric8.kubernetes.client.Watcher;
import io.fabric8.kubernetes.client.WatcherException;
import io.fabric8.kubernetes.client.dsl.PodResource;
import io.fabric8.kubernetes.client.dsl.internal.WatchConnectionManager;
import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.net.InetAddress;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;

public class Fabric8Client {
  static final ObjectMapper JSON = new ObjectMapper();
  static final KubernetesClient CLIENT =
      new KubernetesClientBuilder().build().adapt(NamespacedKubernetesClient.class).inNamespace("default");

  /** Queues the type and label of each event, and the status code that ends the watch. */
  static class Events implements Watcher<Secret> {
    final BlockingQueue<Object> queue = new LinkedBlockingQueue<>();

    public void eventReceived(Action action, Secret secret) {
      var step = secret.getMetadata().getLabels().get("step");
      queue.add(step == null ? action.name() : action + " " + step);
    }

    public void onClose(WatcherException error) {
      queue.add(error.asClientException().getCode());
    }

    Object nextChange() throws InterruptedException {
      var next = queue.take();
      return next.equals("BOOKMARK") ? nextChange() : next;
    }
  }

  static Object watch(String name) throws Exception {
    var secret = CLIENT.secrets().withName(name);
    var events = new Events();
    try (Watch watch = secret.watch(new ListOptionsBuilder().withAllowWatchBookmarks(true).build(), events)) {
      if (!(watch instanceof WatchConnectionManager)) throw new IllegalStateException("the watch fell back to HTTP");
      var added = events.nextChange();
      secret.edit((old) -> old.edit().editMetadata().addToLabels("step", "two").endMetadata().build());
      var modified = events.nextChange();
      secret.delete();
      return List.of(added, modified, events.nextChange(), events.queue.take());
    }
  }

  static Object resume(String version) throws Exception {
    var events = new Events();
    try (Watch watch = CLIENT.secrets().watch(new ListOptionsBuilder().withResourceVersion(version).build(), events)) {
      return events.nextChange();
    }
  }

  static Object run(PodResource pod, String script, boolean tty) throws Exception {
    var stdout = new ByteArrayOutputStream();
    var stderr = new ByteArrayOutputStream();
    var streams = pod.writingOutput(stdout).writingError(stderr);
    try (var session = (tty ? streams.withTTY() : streams).exec("sh", "-c", script)) {
      int code = session.exitCode().get();
      return Map.of("stdout", stdout.toString(UTF_8), "stderr", stderr.toString(UTF_8), "code", code);
    }
  }

  static Object converse(PodResource pod, String script, JsonNode lines) throws Exception {
    var answers = new ArrayList<String>();
    try (var session = pod.redirectingInput().redirectingOutput().redirectingError().exec("sh", "-c", script)) {
      var stdout = reader(session.getOutput());
      var stderr = reader(session.getError());
      for (var line : lines) {
        session.getInput().write((line.asText() + "\n").getBytes(UTF_8));
        session.getInput().flush();
        answers.add(stdout.readLine());
        answers.add(stderr.readLine());
      }
    }
    return answers;
  }

  static Object log(PodResource pod, boolean previous, boolean timestamps) {
    if (previous) return pod.terminated().getLog();
    return timestamps ? pod.usingTimestamps().getLog() : pod.getLog();
  }

  static Object follow(PodResource pod, String script) throws Exception {
    try (var log = pod.watchLog()) {
      var output = reader(log.getOutput());
      var lines = new ArrayList<>(List.of(output.readLine()));
      run(pod, script, false);
      output.lines().forEach(lines::add);
      return lines;
    }
  }

  static Object forward(PodResource pod, int port, String path, Path local) throws Exception {
    try (var ports = pod.portForward(port, InetAddress.getByName("127.0.0.1"), 0);
        var body = URI.create("http://127.0.0.1:" + ports.getLocalPort() + path).toURL().openStream()) {
      Files.copy(body, local);
      return ports.errorOccurred() ? ports.getServerThrowables() + " " + ports.getClientThrowables() : null;
    }
  }

  static Object copied(boolean hasSucceeded) {
    if (!hasSucceeded) throw new IllegalStateException("fabric8 reports that the copy failed");
    return null;
  }

  static Object call(JsonNode request) throws Exception {
    var first = request.path(1).asText();
    var second = request.path(2).asText();
    var third = request.path(3).asText();
    var pod = CLIENT.pods().withName(first);
    return switch (request.get(0).asText()) {
      case "watch" -> watch(first);
      case "resume" -> resume(first);
      case "run" -> run(pod, second, request.path(3).asBoolean());
      case "converse" -> converse(pod, second, request.get(3));
      case "upload" -> copied(pod.file(third).upload(Path.of(second)));
      case "download" -> copied(pod.file(second).copy(Path.of(third)));
      case "log" -> log(pod, request.get(2).asBoolean(), request.get(3).asBoolean());
      case "follow" -> follow(pod, second);
      case "forward" -> forward(pod, request.get(2).asInt(), third, Path.of(request.get(4).asText()));
      default -> throw new IllegalArgumentException("unknown function: " + request);
    };
  }

  static BufferedReader reader(InputStream input) {
    return new BufferedReader(new InputStreamReader(input, UTF_8));
  }

  public static void main(String[] args) throws Exception {
    var requests = reader(System.in);
    for (String line; (line = requests.readLine()) != null; ) {
      Map<String, Object> reply;
      try {
        reply = Collections.singletonMap("result", call(JSON.readTree(line)));
      } catch (Exception error) {
        var trace = new StringWriter();
        error.printStackTrace(new PrintWriter(trace));
        reply = Map.of("error", trace.toString());
      }
      System.out.println(JSON.writeValueAsString(reply));
    }
    CLIENT.close();
  }
}
