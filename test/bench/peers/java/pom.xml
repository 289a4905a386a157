<!-- Maven only downloads the servers and their clients, one profile at a time. build.sh compiles the drivers. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>cmq</groupId>
  <artifactId>peers</artifactId>
  <version>1</version>
  <!-- env.sh pins peer.version for each profile. -->
  <profiles>
    <profile>
      <id>kafka</id>
      <dependencies>
        <!-- It comes first, so that its version of slf4j-api wins over Kafka's. -->
        <dependency>
          <groupId>org.slf4j</groupId>
          <artifactId>slf4j-simple</artifactId>
          <version>2.0.20</version>
        </dependency>
        <dependency>
          <groupId>org.apache.kafka</groupId>
          <artifactId>kafka_2.13</artifactId>
          <version>${peer.version}</version>
        </dependency>
      </dependencies>
    </profile>
    <profile>
      <id>rocketmq</id>
      <dependencies>
        <dependency>
          <groupId>org.apache.rocketmq</groupId>
          <artifactId>rocketmq-broker</artifactId>
          <version>${peer.version}</version>
        </dependency>
        <dependency>
          <groupId>org.apache.rocketmq</groupId>
          <artifactId>rocketmq-namesrv</artifactId>
          <version>${peer.version}</version>
        </dependency>
      </dependencies>
    </profile>
  </profiles>
</project>
