package dev.millrace.kafkatests.cluster;

import java.io.Closeable;
import java.io.DataInputStream;
import java.io.IOException;
import java.net.Socket;
import java.nio.ByteBuffer;
import org.apache.kafka.common.message.SaslAuthenticateRequestData;
import org.apache.kafka.common.message.SaslHandshakeRequestData;
import org.apache.kafka.common.requests.AbstractRequest;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.requests.SaslAuthenticateRequest;
import org.apache.kafka.common.requests.SaslHandshakeRequest;
import org.apache.kafka.common.utils.Utils;

/** A blocking connection to one broker. Unlike Kafka's clients, it has no thread and no cache. */
final class Connection implements Closeable {
  /** The password of every user that the adapter creates. */
  static final String PASSWORD = "secret";

  private static final int RESPONSE_TIMEOUT_MS = 20_000;

  private final Socket socket;

  Connection(int port) throws IOException {
    socket = new Socket(Ports.HOST, port);
    socket.setTcpNoDelay(true);
    socket.setSoTimeout(RESPONSE_TIMEOUT_MS);
  }

  Socket socket() {
    return socket;
  }

  void logIn(String user) throws IOException {
    byte[] credentials = Utils.utf8("\0" + user + "\0" + PASSWORD);
    send(new SaslHandshakeRequest.Builder(new SaslHandshakeRequestData().setMechanism("PLAIN")));
    send(
        new SaslAuthenticateRequest.Builder(
            new SaslAuthenticateRequestData().setAuthBytes(credentials)));
  }

  AbstractResponse send(AbstractRequest.Builder<?> builder) throws IOException {
    AbstractRequest request = builder.build();
    var header = new RequestHeader(request.apiKey(), request.version(), "adapter", 1);
    ByteBuffer body = request.serializeWithHeader(header);
    ByteBuffer frame = ByteBuffer.allocate(Integer.BYTES + body.remaining());
    socket.getOutputStream().write(frame.putInt(body.remaining()).put(body).array());

    var input = new DataInputStream(socket.getInputStream());
    byte[] response = new byte[input.readInt()];
    input.readFully(response);
    return AbstractResponse.parseResponse(ByteBuffer.wrap(response), header);
  }

  @Override
  public void close() throws IOException {
    socket.close();
  }
}
