package io.smrcloud.check;

import static org.junit.jupiter.api.Assertions.assertLinesMatch;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;

class DeterminismTest {
  private static final String SAMPLES = "target/test-classes/samples/app";

  @Test
  void exactlyTheMarkedLinesAreReported() throws IOException {
    List<String> lines = Files.readAllLines(Path.of("src/test/java/samples/app/Handlers.java"));
    List<String> expected = new ArrayList<>();
    for (int index = 0; index < lines.size(); index++) {
      String[] parts = lines.get(index).split("// want ");
      if (parts.length > 1) {
        expected.add("samples/app/Handlers.java:" + (index + 1) + ": .*" + parts[1] + ".*");
      }
    }
    assertLinesMatch(expected, Determinism.findings(List.of(Path.of(SAMPLES))));
  }

  @Test
  void findingsAndMissingClassesFailTheBuild() throws IOException {
    assertThrows(RuntimeException.class, () -> Determinism.main(new String[] {SAMPLES}));
    assertThrows(RuntimeException.class, () -> Determinism.main(new String[] {"src"}));
    Determinism.main(new String[] {"target/test-classes/samples/library"});
  }
}
