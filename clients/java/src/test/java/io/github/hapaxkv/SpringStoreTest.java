package io.github.hapaxkv;

import static io.github.hapaxkv.Kit.DEFAULTS;
import static io.github.hapaxkv.Kit.HOST;
import static io.github.hapaxkv.Kit.NONE;
import static io.github.hapaxkv.Kit.patient;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.DisabledIfSystemProperty;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.data.redis.connection.RedisConfiguration;
import org.springframework.data.redis.connection.RedisStandaloneConfiguration;
import org.springframework.data.redis.connection.RedisStaticMasterReplicaConfiguration;

/** Stores from Spring's connection factories. FailoverTest has them with Sentinel and a cluster. */
@DisabledIfSystemProperty(named = "withoutSpring", matches = "true")
class SpringStoreTest {
  @AutoClose private final Clients clients = new Clients();

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void theStoreHasTheFactorysUserAndDatabaseAndOutlivesIt(boolean jedis) throws Exception {
    Server server = clients.keep(Server.standalone());
    Kit.send(server.admin, "ACL", "SETUSER", "shop", "on", ">secret", "~*", "+@all");
    Kit.send(server.admin, "ACL", "SETUSER", "default", "-dedup");
    var settings = new RedisStandaloneConfiguration(HOST, server.port);
    settings.setUsername("shop");
    settings.setPassword("secret");
    settings.setDatabase(3);
    try (Hapax hapax = patient(Clients.ofStoppedFactory(jedis, settings))) {
      assertEquals("k", hapax.run("k", NONE, DEFAULTS, Operation::id).value());
      assertTrue(server.says("db3:keys=1", "INFO", "keyspace"));
      assertTrue(server.says("user=shop", "CLIENT", "LIST"));
    }
    Kit.await(() -> !server.says("user=shop", "CLIENT", "LIST"));
  }

  @Test
  void aFixedListOfReplicasIsRefused() throws Exception {
    RedisConfiguration fixed =
        new RedisStaticMasterReplicaConfiguration(HOST, Server.shared().port);
    assertThrows(IllegalArgumentException.class, () -> Clients.ofStoppedFactory(false, fixed));
  }
}
