<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>millrace.e2e</groupId><artifactId>old-kafka</artifactId><version>1</version><packaging>pom</packaging>
  <dependencies>
    <!-- The broker depends on ZooKeeper, whose jar also contains the server. -->
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>${kafka}</version></dependency>
    <!-- Kafka 2.8 is old on purpose, and this is its version of slf4j. -->
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>1.7.30</version></dependency>
    <!-- Both servers refer to classes of log4j 1, which their POMs leave to the distribution. -->
    <dependency><groupId>ch.qos.reload4j</groupId><artifactId>reload4j</artifactId><version>1.2.27</version></dependency>
  </dependencies>
</project>
