package dev.millrace.kafkatests.cluster;

import java.io.IOException;
import java.net.DatagramSocket;
import java.net.InetSocketAddress;
import java.net.ServerSocket;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.kafka.common.utils.Utils;

/**
 * Free TCP ports on loopback, by name. As in e2e/harness/ports.py, binding the UDP port of the same
 * number reserves a port against other test processes.
 */
final class Ports {
  static final String HOST = "127.0.0.1";

  private static final int FIRST = 21_000;
  private static final int COUNT = 10_000;
  private static final AtomicInteger NEXT = new AtomicInteger(new Random().nextInt(COUNT));

  private final Map<String, DatagramSocket> reservations = new ConcurrentHashMap<>();

  int get(String name) {
    return reservations.computeIfAbsent(name, _ -> reserve()).getLocalPort();
  }

  private static DatagramSocket reserve() {
    for (int attempt = 0; attempt < COUNT; attempt++) {
      var address = new InetSocketAddress(HOST, FIRST + NEXT.getAndIncrement() % COUNT);
      DatagramSocket reservation = null;
      try (var probe = new ServerSocket()) {
        reservation = new DatagramSocket(address);
        probe.bind(address);
        return reservation;
      } catch (IOException inUse) {
        Utils.closeQuietly(reservation, "port reservation");
      }
    }
    throw new IllegalStateException("no free port");
  }

  void close() {
    reservations.values().forEach(DatagramSocket::close);
  }
}
