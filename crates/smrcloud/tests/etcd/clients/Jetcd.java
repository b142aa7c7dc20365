import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.ClientBuilder;
import io.etcd.jetcd.Election;
import io.etcd.jetcd.Lock;
import io.etcd.jetcd.auth.Permission;
import io.etcd.jetcd.election.LeaderResponse;
import io.etcd.jetcd.options.GetOption;
import java.util.UUID;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Locks and elections through jetcd, whose own tests need Docker. */
@Timeout(90)
class Jetcd {
  final Client client = builder().build();
  final Lock locks = client.getLockClient();
  final Election elections = client.getElectionClient();
  final ByteSequence name = bytes(UUID.randomUUID().toString());

  @AfterEach
  void close() {
    client.close();
  }

  @Test
  void waitersGetALockInTheirOrder() throws Exception {
    var first = locks.lock(name, lease(600)).get();
    long revoked = lease(600);
    var second = queued(2, locks.lock(name, revoked));
    var third = queued(3, locks.lock(name, lease(600)));
    locks.unlock(first.getKey()).get();
    second.get();
    queued(2, third);
    client.getLeaseClient().revoke(revoked).get();
    third.get();
  }

  @Test
  void aLockExpiresWithItsLease() throws Exception {
    var first = locks.lock(name, lease(3)).get();
    locks.lock(name, lease(600)).get();
    assertEquals(0, client.getKVClient().get(first.getKey()).get().getCount());
  }

  @Test
  void anUnknownLeaseGetsNoLock() {
    fails("requested lease not found", locks.lock(name, 404));
  }

  @Test
  void aLeaderResignsToTheNextCandidate() throws Exception {
    fails("NoLeaderException", elections.leader(name));
    var first = elections.campaign(name, lease(600), bytes("first")).get().getLeader();
    var second = queued(2, elections.campaign(name, lease(600), bytes("second")));
    assertEquals(bytes("first"), elections.leader(name).get().getKv().getValue());
    elections.resign(first).get();
    assertEquals(second.get().getLeader().getKey(), elections.leader(name).get().getKv().getKey());
    fails("NotLeaderException", elections.proclaim(first, bytes("late")));
  }

  @Test
  void anObserverSeesEachValue() throws Exception {
    var seen = new LinkedBlockingQueue<Object>();
    elections.observe(name, new Election.Listener() {
      public void onNext(LeaderResponse response) {
        seen.add(response.getKv().getValue());
      }

      public void onError(Throwable error) {
        seen.add(error);
      }

      public void onCompleted() {
        seen.add("completed");
      }
    });
    var first = elections.campaign(name, lease(600), bytes("first")).get().getLeader();
    assertEquals(bytes("first"), seen.take());
    elections.proclaim(first, bytes("proclaimed")).get();
    assertEquals(bytes("proclaimed"), seen.take());
    queued(2, elections.campaign(name, lease(600), bytes("second")));
    client.getLeaseClient().revoke(first.getLease()).get();
    assertEquals(bytes("second"), seen.take());
  }

  @Test
  void aUserLocksAndCampaignsOnlyWithinItsRole() throws Exception {
    var auth = client.getAuthClient();
    ByteSequence root = bytes("root"), user = bytes("user"), password = bytes("of a test");
    for (var each : new ByteSequence[] {root, user}) {
      auth.roleAdd(each).get();
      auth.userAdd(each, password).get();
      auth.userGrantRole(each, each).get();
    }
    auth.roleGrantPermission(user, name, name.concat(bytes("0")), Permission.Type.READWRITE).get();
    long lease = lease(600);
    auth.authEnable().get();
    try (var limited = builder().user(user).password(password).build()) {
      limited.getLockClient().unlock(limited.getLockClient().lock(name, lease).get().getKey()).get();
      limited.getElectionClient().campaign(name, lease, user).get();
      fails("permission denied", limited.getLockClient().lock(bytes("other"), lease));
      fails("permission denied", limited.getElectionClient().campaign(bytes("other"), lease, user));
    } finally {
      try (var administrator = builder().user(root).password(password).build()) {
        administrator.getAuthClient().authDisable().get();
      }
    }
  }

  long lease(long seconds) throws Exception {
    return client.getLeaseClient().grant(seconds).get().getID();
  }

  /** Returns the call once the queue has this length. The call must still wait then. */
  <T> Future<T> queued(int length, Future<T> call) throws Exception {
    var prefix = GetOption.builder().isPrefix(true).build();
    while (client.getKVClient().get(name, prefix).get().getCount() != length) {
      Thread.sleep(20);
    }
    assertFalse(call.isDone());
    return call;
  }

  static void fails(String text, Future<?> call) {
    var error = assertThrows(ExecutionException.class, call::get).toString();
    assertTrue(error.contains(text), error);
  }

  static ClientBuilder builder() {
    return Client.builder().endpoints("http://127.0.0.1:2379");
  }

  static ByteSequence bytes(String text) {
    return ByteSequence.from(text, UTF_8);
  }
}
