import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import io.smrcloud.Refusal;
import io.smrcloud.testing.Service;
import org.junit.jupiter.api.Test;

class AppTest {
  @Test
  void theLastItemIsTakenOnce() {
    var pen = new App.Change("pen", 1);
    try (var service = Service.start(App.class)) {
      assertEquals(new App.Item(1), service.invoke("add", pen, App.Item.class));
      service.restore();
      assertEquals(new App.Item(0), service.invoke("take", pen, App.Item.class));
      assertThrows(Refusal.class, () -> service.invoke("take", pen, App.Item.class));
    }
  }
}
