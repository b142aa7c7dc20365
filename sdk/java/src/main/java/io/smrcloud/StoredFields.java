package io.smrcloud;

import com.fasterxml.jackson.annotation.JsonIgnore;
import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import com.fasterxml.jackson.annotation.JsonIgnoreType;
import com.fasterxml.jackson.annotation.JsonIncludeProperties;
import com.fasterxml.jackson.annotation.JsonProperty;
import java.lang.reflect.AnnotatedElement;
import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.Stream;

/** The fields of a class, without those that it declares as excluded, and those of the JDK. */
final class StoredFields extends ClassValue<List<Field>> {
  /** Whether a class, or a field that holds it, lists this field as excluded. */
  static boolean excludes(AnnotatedElement holder, Field field) {
    var ignored = holder.getAnnotation(JsonIgnoreProperties.class);
    var included = holder.getAnnotation(JsonIncludeProperties.class);
    return ignored != null && names(ignored.value(), field)
        || included != null && !names(included.value(), field);
  }

  /** False for the JDK even with {@code --add-opens}: its fields hold capacities and caches. */
  static boolean isOpen(Class<?> type) {
    ClassLoader loader = type.getClassLoader();
    return loader != null
        && loader != ClassLoader.getPlatformClassLoader()
        && type.getModule().isOpen(type.getPackageName(), StoredFields.class.getModule());
  }

  @Override
  protected List<Field> computeValue(Class<?> type) {
    List<Field> fields = new ArrayList<>();
    for (Class<?> own = type; own != null && isOpen(own); own = own.getSuperclass()) {
      for (Field field : own.getDeclaredFields()) {
        if (holdsData(field) && !isExcluded(type, field) && field.trySetAccessible()) {
          fields.add(field);
        }
      }
    }
    return List.copyOf(fields);
  }

  private static boolean holdsData(Field field) {
    return (field.getModifiers() & (Modifier.STATIC | Modifier.TRANSIENT)) == 0
        && !field.isSynthetic()
        && !isIgnored(field)
        && !field.getType().isAnnotationPresent(JsonIgnoreType.class);
  }

  private static boolean isExcluded(Class<?> type, Field field) {
    if (type == null) {
      return false;
    }
    return excludes(type, field)
        || Stream.of(type.getDeclaredMethods())
            .anyMatch(method -> isIgnored(method) && accesses(method.getName(), field))
        || isExcluded(type.getSuperclass(), field)
        || Stream.of(type.getInterfaces()).anyMatch(above -> isExcluded(above, field));
  }

  static boolean accesses(String method, Field field) {
    return Stream.of("", "get", "is", "set")
        .anyMatch(prefix -> method.equalsIgnoreCase(prefix + field.getName()));
  }

  private static boolean isIgnored(AnnotatedElement member) {
    var ignore = member.getAnnotation(JsonIgnore.class);
    return ignore != null && ignore.value();
  }

  private static boolean names(String[] names, Field field) {
    var renamed = field.getAnnotation(JsonProperty.class);
    return List.of(names).contains(field.getName())
        || renamed != null && List.of(names).contains(renamed.value());
  }
}
