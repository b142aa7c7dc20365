package io.smrcloud;

import java.time.Instant;
import java.util.List;

/**
 * A command that {@link Context#setTimer} has delayed.
 *
 * @param due the agreed time at which the command starts
 * @param words its verb and arguments
 */
public record Timer(String name, Instant due, List<String> words) {}
