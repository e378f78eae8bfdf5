package io.github.hapaxkv;

import java.io.IOException;
import java.lang.reflect.Field;
import java.net.Socket;
import redis.clients.jedis.Connection;
import redis.clients.jedis.JedisCluster;
import redis.clients.jedis.UnifiedJedis;
import redis.clients.jedis.providers.ClusterConnectionProvider;

/**
 * Supplies two methods that older versions of Jedis lack. Private fields are read only in those
 * versions, so a new release of Jedis may rename them.
 */
final class JedisCompatibility {
  private JedisCompatibility() {}

  static void forceDisconnect(Connection connection) throws IOException {
    try {
      connection.forceDisconnect();
    } catch (NoSuchMethodError e) {
      // Connection.disconnect flushes first, so it would wait for the write that it should end.
      ((Socket) readField(Connection.class, "socket", connection)).close();
    }
  }

  @SuppressWarnings("deprecation") // Many applications still have this client.
  static void refreshClusterTopology(JedisCluster client) {
    try {
      client.refreshClusterTopology();
    } catch (NoSuchMethodError e) {
      var provider = (ClusterConnectionProvider) readField(UnifiedJedis.class, "provider", client);
      provider.renewSlotCache();
    }
  }

  private static <T> Object readField(Class<T> type, String name, T instance) {
    try {
      Field field = type.getDeclaredField(name);
      field.setAccessible(true);
      return field.get(instance);
    } catch (ReflectiveOperationException e) {
      throw new LinkageError("Hapax does not support this version of Jedis. Upgrade Jedis", e);
    }
  }
}
