package io.smrcloud;

import java.lang.invoke.MethodHandle;
import java.lang.invoke.MethodHandleProxies;
import java.lang.invoke.MethodHandles;
import java.lang.invoke.MethodType;
import java.util.Optional;

/**
 * Turns SIGTERM into a call. A shutdown hook would not do: the JVM would exit with code 143, and
 * would not wait for the clean-up in {@code main}.
 *
 * <p>JEP 260 keeps {@code sun.misc.Signal} for this purpose. Reflection makes its module optional.
 */
final class Sigterm {
  private Sigterm() {}

  static void during(Runnable work, Runnable onSignal) {
    Optional<Object> previous = install(onSignal);
    try {
      work.run();
    } finally {
      previous.ifPresent(Sigterm::restore);
    }
  }

  private static Optional<Object> install(Runnable action) {
    try {
      MethodHandle run =
          MethodHandles.lookup().bind(action, "run", MethodType.methodType(void.class));
      MethodHandle handle = MethodHandles.dropArguments(run, 0, Object.class);
      return Optional.of(swap(MethodHandleProxies.asInterfaceInstance(handlerType(), handle)));
    } catch (ReflectiveOperationException cause) {
      System.err.println("smrcloud: SIGTERM will end this JVM without clean-up: " + cause);
      return Optional.empty();
    }
  }

  private static void restore(Object handler) {
    try {
      swap(handler);
    } catch (ReflectiveOperationException cause) {
      throw new AssertionError("the same call installed the handler", cause);
    }
  }

  private static Object swap(Object handler) throws ReflectiveOperationException {
    Class<?> signal = Class.forName("sun.misc.Signal");
    Object term = signal.getConstructor(String.class).newInstance("TERM");
    return signal.getMethod("handle", signal, handlerType()).invoke(null, term, handler);
  }

  private static Class<?> handlerType() throws ClassNotFoundException {
    return Class.forName("sun.misc.SignalHandler");
  }
}
