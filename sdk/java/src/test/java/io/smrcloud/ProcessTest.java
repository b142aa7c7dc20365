package io.smrcloud;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.grpc.Server;
import io.grpc.netty.shaded.io.grpc.netty.NettyServerBuilder;
import io.grpc.stub.StreamObserver;
import io.smrcloud.proto.FromApplication;
import io.smrcloud.proto.FromHost;
import io.smrcloud.proto.HostGrpc;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** The life of an application's process, with a host on TCP. */
@Timeout(120)
class ProcessTest {
  private final CompletableFuture<StreamObserver<FromHost>> attached = new CompletableFuture<>();
  private Server server;
  private Process process;

  @BeforeEach
  void startHost() throws IOException {
    var host =
        new HostGrpc.HostImplBase() {
          @Override
          public StreamObserver<FromApplication> attach(StreamObserver<FromHost> stream) {
            attached.complete(stream);
            return new Discard();
          }
        };
    server =
        NettyServerBuilder.forAddress(new InetSocketAddress("127.0.0.1", 0))
            .addService(host)
            .build()
            .start();
  }

  @AfterEach
  void stop() {
    server.shutdownNow();
    process.destroyForcibly();
  }

  @Test
  void sigtermLetsMainCleanUp() throws Exception {
    startHangingCommand();
    process.toHandle().destroy();
    assertCleanEnd();
  }

  @Test
  void losingTheHostLetsMainCleanUp() throws Exception {
    startHangingCommand();
    server.shutdownNow();
    assertCleanEnd();
  }

  @Test
  void withoutHostTheProcessExplainsHowToStartIt() throws Exception {
    start("");
    assertEquals(2, process.waitFor());
    assertTrue(process.errorReader().lines().anyMatch(line -> line.contains("smrcloud try")));
  }

  static final class Hanging {
    public static void main(String[] args) {
      var app = Application.nonAtomic("hanging");
      app.command(
          "hang",
          ctx -> {
            System.out.println("hangs");
            return new CompletableFuture<String>().join();
          });
      app.run();
      System.out.println("cleaned up");
    }
  }

  private static final class Discard implements StreamObserver<FromApplication> {
    @Override
    public void onNext(FromApplication message) {}

    @Override
    public void onError(Throwable error) {}

    @Override
    public void onCompleted() {}
  }

  @Test
  void aHostWithoutAllRulesIsRefused() throws Exception {
    start("127.0.0.1:" + server.getPort(), "deterministic,keep-fields");
    assertEquals(1, process.waitFor());
    assertEquals(1, process.errorReader().lines().filter(line -> line.contains("strict")).count());
  }

  private void start(String host) throws IOException {
    start(host, "deterministic,strict,keep-fields");
  }

  private void start(String host, String rules) throws IOException {
    // The host is no proxy, so the stream would fail if it followed these settings.
    var builder =
        new ProcessBuilder(
            Path.of(System.getProperty("java.home"), "bin", "java").toString(),
            "-Dhttps.proxyHost=127.0.0.1",
            "-Dhttps.proxyPort=" + server.getPort(),
            "-Dhttp.nonProxyHosts=",
            "-cp",
            System.getProperty("java.class.path"),
            Hanging.class.getName());
    builder.environment().put("SMRCLOUD_HOST", host);
    builder.environment().put("SMRCLOUD_RULES", rules);
    process = builder.start();
  }

  private void startHangingCommand() throws Exception {
    start("127.0.0.1:" + server.getPort());
    attached.get().onNext(Turns.message(Turns.start(1, 0)));
    assertEquals("hangs", process.inputReader().readLine());
  }

  private void assertCleanEnd() throws Exception {
    assertEquals(0, process.waitFor());
    assertEquals("cleaned up", process.inputReader().readLine());
    var warnings = process.errorReader().lines().filter(line -> line.startsWith("WARNING"));
    assertEquals(List.of(), warnings.toList());
  }
}
