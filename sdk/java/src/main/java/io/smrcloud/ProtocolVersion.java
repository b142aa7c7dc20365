package io.smrcloud;

import io.smrcloud.proto.Command;
import io.smrcloud.proto.Container.Kind;
import io.smrcloud.proto.DeclarationOrBuilder;

/** A host that would ignore a part of a declaration refuses its version. */
final class ProtocolVersion {
  static final int PLAIN = 1;
  static final int ATOMIC = 2;
  static final int TYPED = 3;
  static final int WEB = 4;
  static final int INDEXED = 5;

  private ProtocolVersion() {}

  static int lowestFor(DeclarationOrBuilder declaration) {
    var commands = declaration.getCommandsList();
    var containers = declaration.getContainersList();
    if (containers.stream()
        .anyMatch(each -> each.getIndexesCount() > 0 || each.getStream().hasAgeMsMax())) {
      return INDEXED;
    }
    if (commands.stream().anyMatch(Command::hasAllow)
        || containers.stream().anyMatch(container -> container.getStream().hasAllow())) {
      return WEB;
    }
    if (commands.stream().anyMatch(ProtocolVersion::isTyped)
        || containers.stream().anyMatch(container -> container.getKind() == Kind.STREAM)
        || declaration.getMigrationsCount() > 0) {
      return TYPED;
    }
    return declaration.getAtomic() ? ATOMIC : PLAIN;
  }

  private static boolean isTyped(Command command) {
    return command.getParametersCount() > 0
        || !command.getResultSchema().isEmpty()
        || command.getIsPrivate();
  }
}
