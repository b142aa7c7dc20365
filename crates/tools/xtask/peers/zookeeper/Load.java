import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Scanner;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.stream.LongStream;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.Op;
import org.apache.zookeeper.Watcher.Event.KeeperState;
import org.apache.zookeeper.ZooDefs;
import org.apache.zookeeper.ZooKeeper;
import org.apache.zookeeper.client.FourLetterWordMain;
import org.apache.zookeeper.common.X509Exception;

/** Writes to a ZooKeeper ensemble in a closed loop. ../README.md describes its input and output. */
final class Load {
    /** Limits the wait for an election, and for the last answers of a round. */
    private static final int TIMEOUT_MS = 120_000;

    private final List<ZooKeeper> sessions = new ArrayList<>();
    private final List<String> paths = new ArrayList<>();
    private final byte[] value;
    private final List<String> members;
    private final int leader;

    private Load(String[] arguments) throws Exception {
        value = new byte[Integer.parseInt(arguments[1])];
        members = List.of(arguments).subList(2, arguments.length);
        leader = leader(members);
        open(1);
        for (int index = 0; index < Integer.parseInt(arguments[0]); index++) {
            paths.add(String.format(Locale.ROOT, "/user%018d", index));
        }
        sessions.get(0).multi(paths.stream()
                .map(path -> Op.create(path, value, ZooDefs.Ids.OPEN_ACL_UNSAFE, CreateMode.PERSISTENT))
                .toList());
    }

    public static void main(String[] arguments) {
        // Without an explicit exit, the threads of the sessions would keep the process alive.
        try (Scanner input = new Scanner(System.in)) {
            Load load = new Load(arguments);
            while (input.hasNextInt()) {
                load.round(input.nextInt(), input.nextInt(), input.nextInt());
            }
            System.exit(0);
        } catch (Exception error) {
            error.printStackTrace();
            System.exit(1);
        }
    }

    private static int leader(List<String> members) throws InterruptedException, X509Exception {
        long end = System.currentTimeMillis() + TIMEOUT_MS;
        IOException last = null;
        for (int index = 0; System.currentTimeMillis() < end; index = (index + 1) % members.size()) {
            String[] address = members.get(index).split(":");
            int port = Integer.parseInt(address[1]);
            try {
                if (FourLetterWordMain.send4LetterWord(address[0], port, "srvr", true).contains("leader")) {
                    return index;
                }
            } catch (IOException error) {
                last = error;
            }
            Thread.sleep(200);
        }
        throw new IllegalStateException("ZooKeeper elected no leader", last);
    }

    private static ZooKeeper connect(String address) throws Exception {
        CompletableFuture<Void> connected = new CompletableFuture<>();
        ZooKeeper session = new ZooKeeper(address, TIMEOUT_MS, event -> {
            if (event.getState() == KeeperState.SyncConnected) {
                connected.complete(null);
            }
        });
        connected.get(TIMEOUT_MS, TimeUnit.MILLISECONDS);
        return session;
    }

    /** Opens sessions until there are so many. Each has one connection. */
    private void open(int connections) throws Exception {
        while (sessions.size() < connections) {
            sessions.add(connect(members.get((leader + sessions.size()) % members.size())));
        }
    }

    private void round(int count, int connections, int seconds) throws Exception {
        open(connections);
        long began = System.nanoTime();
        List<Client> clients = new ArrayList<>();
        for (int index = 0; index < count; index++) {
            clients.add(new Client(sessions.get(index % connections)));
            clients.get(index).writeUntil(began + TimeUnit.SECONDS.toNanos(seconds));
        }
        for (Client client : clients) {
            client.done.get(seconds * 1000L + TIMEOUT_MS, TimeUnit.MILLISECONDS);
        }
        double took = (System.nanoTime() - began) / 1e9;
        long[] all = clients.stream().flatMapToLong(client -> client.latencies.build()).sorted().toArray();
        System.out.printf(Locale.ROOT, "{\"operations\":%d,\"seconds\":%f,\"p50_ms\":%f,\"p99_ms\":%f}%n",
                all.length, took, all[all.length / 2] / 1e6, all[(int) (all.length * 0.99)] / 1e6);
    }

    /** Sends each write from the callback of the one before, so it needs no thread. */
    private final class Client {
        private final ZooKeeper session;
        private final LongStream.Builder latencies = LongStream.builder();
        private final CompletableFuture<Void> done = new CompletableFuture<>();

        Client(ZooKeeper session) {
            this.session = session;
        }

        void writeUntil(long end) {
            long sent = System.nanoTime();
            if (sent >= end) {
                done.complete(null);
                return;
            }
            String chosen = paths.get(ThreadLocalRandom.current().nextInt(paths.size()));
            session.setData(chosen, value, -1, (code, path, context, stat) -> {
                if (code == 0) {
                    latencies.add(System.nanoTime() - sent);
                    writeUntil(end);
                } else {
                    done.completeExceptionally(KeeperException.create(KeeperException.Code.get(code), path));
                }
            }, null);
        }
    }
}
