package dev.millrace.sql.job;

import java.util.Map;
import java.util.Optional;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.runtime.io.network.netty.InboundChannelHandlerFactory;
import org.apache.flink.shaded.netty4.io.netty.channel.ChannelHandler;
import org.apache.flink.shaded.netty4.io.netty.channel.ChannelHandlerContext;
import org.apache.flink.shaded.netty4.io.netty.channel.ChannelInboundHandlerAdapter;

/**
 * Closes every connection to the REST API of a local Flink cluster. The runner does not use that
 * API, but Flink cannot start without it, and any web page could submit a job to it.
 */
public final class RestBlocker implements InboundChannelHandlerFactory {
  static final String SETTING = "millrace.rest.blocked";

  @Override
  public int priority() {
    return 0;
  }

  @Override
  public Optional<ChannelHandler> createHandler(
      Configuration settings, Map<String, String> responseHeaders) {
    if (!settings.containsKey(SETTING)) {
      return Optional.empty();
    }
    return Optional.of(
        new ChannelInboundHandlerAdapter() {
          @Override
          public void channelActive(ChannelHandlerContext context) {
            context.close();
          }
        });
  }
}
