package dev.millrace.kafkatests.cluster;

import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.ServerSocket;
import java.net.Socket;
import org.apache.kafka.common.security.auth.KafkaPrincipal;
import org.apache.kafka.common.security.auth.KafkaPrincipalBuilder;
import org.apache.kafka.common.security.auth.PlaintextAuthenticationContext;
import org.apache.kafka.common.security.auth.SecurityProtocol;
import org.apache.kafka.common.utils.Utils;

/**
 * Imitates a principal builder that derives the user from the listener, as those of the authorizer
 * tests do. It accepts plaintext connections, and forwards each after logging in as that user.
 */
final class LoginRelay {
  record Route(int clientPort, int brokerPort, String user) {}

  private interface SocketTask {
    void run() throws IOException;
  }

  private final Route route;
  private final ServerSocket server = new ServerSocket();

  LoginRelay(Route route) throws IOException {
    this.route = route;
    server.bind(new InetSocketAddress(Ports.HOST, route.clientPort()));
    inBackground(this::accept);
  }

  /** Returns the user that a test's principal builder assigns to the clients of a listener. */
  static String userOf(Class<?> builderClass, String listener, SecurityProtocol protocol)
      throws ReflectiveOperationException {
    var constructor = builderClass.asSubclass(KafkaPrincipalBuilder.class).getDeclaredConstructor();
    constructor.setAccessible(true);
    var context = new PlaintextAuthenticationContext(InetAddress.getLoopbackAddress(), listener);
    KafkaPrincipal principal = constructor.newInstance().build(context);

    boolean isUser = principal.getPrincipalType().equals(KafkaPrincipal.USER_TYPE);
    if (protocol != SecurityProtocol.PLAINTEXT || !isUser) {
      throw new UnsupportedOperationException("not imitated: " + builderClass.getName());
    }
    return principal.getName();
  }

  private void accept() throws IOException {
    while (true) {
      Socket client = server.accept();
      inBackground(() -> forward(client));
    }
  }

  private void forward(Socket client) throws IOException {
    try (client;
        var connection = new Connection(route.brokerPort())) {
      byte[] start = new byte[0];
      if (route.user().equals(BrokerClient.USER)) {
        // Other nodes also dial a controller's relay. Only a Kafka request begins with a zero.
        start = client.getInputStream().readNBytes(1);
      }
      if (start.length == 0 || start[0] == 0) {
        connection.logIn(route.user());
      }

      Socket broker = connection.socket();
      broker.getOutputStream().write(start);
      broker.setSoTimeout(0);
      client.setTcpNoDelay(true);

      inBackground(() -> copy(broker, client));
      copy(client, broker);
    }
  }

  private static void copy(Socket source, Socket target) throws IOException {
    try (target) {
      source.getInputStream().transferTo(target.getOutputStream());
    }
  }

  private static void inBackground(SocketTask task) {
    Runnable body =
        () -> {
          try {
            task.run();
          } catch (IOException closed) {
            // Closing a socket is the way to end its task.
          }
        };
    // Kafka's check for leaked threads ignores this prefix.
    new Thread(body, "junit-relay").start();
  }

  void close() {
    Utils.closeQuietly(server, "relay");
  }
}
