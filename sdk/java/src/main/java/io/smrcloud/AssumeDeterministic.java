package io.smrcloud;

import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/** Keeps {@link io.smrcloud.check.Determinism} out of a method, or all methods of a class. */
@Retention(RetentionPolicy.CLASS)
@Target({ElementType.METHOD, ElementType.CONSTRUCTOR, ElementType.TYPE})
public @interface AssumeDeterministic {
  /** Why replies and writes are still equal on all replicas. */
  String value();
}
