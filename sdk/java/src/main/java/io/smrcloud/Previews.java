package io.smrcloud;

import io.smrcloud.proto.Declaration;
import io.smrcloud.proto.FromApplication;
import io.smrcloud.proto.Start;
import io.smrcloud.proto.Step;
import java.util.concurrent.atomic.AtomicIntegerArray;
import java.util.function.Consumer;

/**
 * Learns which handlers work after an unlock. Only their unlocks are sent at once. Most steps
 * follow their unlock directly, and a message or a timer for each unlock would slow them down.
 */
final class Previews {
  // The least time between an unlock and its step that counts as work.
  private static final long WORK_MIN_NS = 1_000_000;
  // The number of steps without such work after which a handler sends no more previews.
  private static final int STEPS = 32;

  private final Consumer<FromApplication> host;
  private final boolean areUseful;
  // The remaining steps with previews, for each command and lastly for the fallback.
  private final AtomicIntegerArray credits;

  Previews(Declaration declared, Consumer<FromApplication> host) {
    this.host = host;
    // An atomic run keeps its locks, and the host ignores previews from a process with a memory.
    areUseful = !declared.getAtomic() && !declared.getOwnMemory();
    credits = new AtomicIntegerArray(declared.getCommandsCount() + 1);
  }

  /** The previews of one run. */
  final class OfRun {
    private final int handler;
    private final boolean isCommand;
    private boolean hasUnlocked;
    private long unlockedNs;

    OfRun(Start start) {
      handler = start.hasRaw() ? credits.length() - 1 : start.getCommand();
      isCommand = !start.hasBatch();
    }

    void onUnlock(Step.Builder step) {
      if (isCommand && credits.get(handler) > 0) {
        host.accept(FromApplication.newBuilder().addPreviews(step.build()).build());
      }
      if (isCommand && areUseful && !hasUnlocked) {
        hasUnlocked = true;
        unlockedNs = System.nanoTime();
      }
    }

    void onStep() {
      if (hasUnlocked) {
        hasUnlocked = false;
        boolean hasWorked = System.nanoTime() - unlockedNs >= WORK_MIN_NS;
        credits.updateAndGet(handler, credit -> hasWorked ? STEPS : Math.max(credit - 1, 0));
      }
    }
  }
}
