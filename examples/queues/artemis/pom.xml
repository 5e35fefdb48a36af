<project xmlns="http://maven.apache.org/POM/4.0.0">
  <!-- `mvn package` copies the jars that artemis.yaml runs to lib. -->
  <modelVersion>4.0.0</modelVersion>
  <groupId>com.example</groupId>
  <artifactId>artemis-jars</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <properties>
    <artemis.version>2.57.0</artemis.version>
  </properties>
  <dependencies>
    <dependency><groupId>org.apache.artemis</groupId><artifactId>artemis-server</artifactId><version>${artemis.version}</version></dependency>
    <dependency><groupId>org.apache.artemis</groupId><artifactId>artemis-amqp-protocol</artifactId><version>${artemis.version}</version></dependency>
    <dependency><groupId>org.apache.artemis</groupId><artifactId>artemis-lockmanager-ri</artifactId><version>${artemis.version}</version></dependency>
    <dependency><groupId>org.jolokia</groupId><artifactId>jolokia-agent-jvm</artifactId><version>2.7.0</version><classifier>javaagent</classifier>
      <exclusions><exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion></exclusions>
    </dependency>
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>2.0.20</version></dependency>
    <!-- ZooKeeper's server needs these two. -->
    <dependency><groupId>io.dropwizard.metrics</groupId><artifactId>metrics-core</artifactId><version>4.2.40</version></dependency>
    <dependency><groupId>org.xerial.snappy</groupId><artifactId>snappy-java</artifactId><version>1.1.10.13</version></dependency>
  </dependencies>
  <build>
    <plugins>
      <plugin>
        <artifactId>maven-dependency-plugin</artifactId>
        <version>3.11.0</version>
        <executions><execution><phase>package</phase><goals><goal>copy-dependencies</goal></goals></execution></executions>
        <configuration><outputDirectory>lib</outputDirectory><stripVersion>true</stripVersion></configuration>
      </plugin>
    </plugins>
  </build>
</project>
