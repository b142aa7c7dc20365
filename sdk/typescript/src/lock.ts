// What a handler holds while it has a lock.

/** Release it by `using`, or by `unlock()` in a `finally` block. The end of the command releases it too. */
export interface Lock extends Disposable {
  /** Further calls do nothing. In an atomic application, others get the keys only when the command ends. */
  unlock(): void;
}

export interface Condition<Value> {
  /**
   * Waits while the condition holds, at most until `timeoutMs` after `ctx.decided`. Resolves to whether the
   * condition ended. A waiting command is dropped, and starts from the top when it is notified. An atomic
   * command is undone then. Any other must have changed nothing, and must hold no other lock.
   */
  waitWhile(condition: (value: Value) => boolean, timeoutMs?: number): Promise<boolean>;
  /** Starts the commands again that wait here. */
  notifyAll(): void;
}

/** A locked value. `Missing` is what stands for no value. */
export interface Entry<Value, Missing = undefined> extends Condition<Value | Missing> {
  /** A copy of the value. A change to it is stored only by `set`. */
  get(): Value | Missing;
  set(value: Value): void;
  /** Removes the key from a table, and gives a cell its first value again. */
  delete(): void;
}
