package io.smrcloud.testing;

/**
 * A timer or spawned command that ended with a fault.
 *
 * @param name of the timer, or null
 */
public record Parked(String name, String command, String reason) {}
