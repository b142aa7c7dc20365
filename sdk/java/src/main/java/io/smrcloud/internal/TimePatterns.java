package io.smrcloud.internal;

import static com.fasterxml.jackson.annotation.JsonFormat.Feature.WRITE_DATES_WITH_ZONE_ID;

import com.fasterxml.jackson.annotation.JsonFormat;
import tools.jackson.databind.cfg.MapperConfig;
import tools.jackson.databind.introspect.Annotated;
import tools.jackson.databind.introspect.JacksonAnnotationIntrospector;

/** Keeps a writer from appending a zone that the pattern of a time could not read. */
final class TimePatterns extends JacksonAnnotationIntrospector {
  private static final long serialVersionUID = 1;

  @Override
  public JsonFormat.Value findFormat(MapperConfig<?> config, Annotated member) {
    var format = super.findFormat(config, member);
    return format != null
            && format.hasPattern()
            && format.getFeature(WRITE_DATES_WITH_ZONE_ID) == null
        ? format.withoutFeature(WRITE_DATES_WITH_ZONE_ID)
        : format;
  }
}
