<?xml version="1.0" encoding="UTF-8"?>
<!-- The Java services. After changing any version, run tools/maven-checksums.sh. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>dev.millrace</groupId>
  <artifactId>millrace-services</artifactId>
  <!-- The modules are never published, so they do not follow Millrace's version. -->
  <version>0</version>
  <packaging>pom</packaging>

  <modules>
    <module>connect-jvm</module>
    <module>streams</module>
  </modules>

  <properties>
    <maven.compiler.source>17</maven.compiler.source>
    <maven.compiler.target>17</maven.compiler.target>
    <maven.compiler.proc>none</maven.compiler.proc>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
    <!-- The launchers build into the cache instead, because the sources may be read-only. -->
    <millrace.target>${project.basedir}/target</millrace.target>
  </properties>

  <dependencies>
    <dependency>
      <groupId>org.junit.jupiter</groupId>
      <artifactId>junit-jupiter</artifactId>
      <version>5.14.5</version>
      <scope>test</scope>
    </dependency>
  </dependencies>

  <build>
    <directory>${millrace.target}</directory>
    <plugins>
      <plugin>
        <artifactId>maven-resources-plugin</artifactId>
        <version>3.5.0</version>
      </plugin>
      <plugin>
        <artifactId>maven-compiler-plugin</artifactId>
        <version>3.16.0</version>
      </plugin>
      <plugin>
        <artifactId>maven-dependency-plugin</artifactId>
        <version>3.11.0</version>
        <executions>
          <!-- For java-class-path.sh. -->
          <execution>
            <phase>compile</phase>
            <goals>
              <goal>build-classpath</goal>
            </goals>
            <configuration>
              <includeScope>runtime</includeScope>
              <outputFile>${project.build.directory}/libraries</outputFile>
            </configuration>
          </execution>
        </executions>
      </plugin>
      <plugin>
        <artifactId>maven-surefire-plugin</artifactId>
        <version>3.5.6</version>
        <configuration>
          <argLine>@jvm.options -Dorg.slf4j.simpleLogger.defaultLogLevel=error</argLine>
        </configuration>
      </plugin>
      <plugin>
        <groupId>com.diffplug.spotless</groupId>
        <artifactId>spotless-maven-plugin</artifactId>
        <!-- Recent versions reject this version of google-java-format on Java 25. -->
        <version>3.0.0</version>
        <configuration>
          <java>
            <includes>
              <include>.mvn/wrapper/*.java</include>
              <!-- This module is formatted even when its profile is not active. -->
              <include>kafka-tests/src/**/*.java</include>
              <include>src/**/*.java</include>
            </includes>
            <googleJavaFormat>
              <!-- The last version that runs on Java 17. -->
              <version>1.28.0</version>
              <reorderImports>true</reorderImports>
            </googleJavaFormat>
          </java>
        </configuration>
      </plugin>
    </plugins>
  </build>

  <profiles>
    <!-- This module downloads 160 MB, so only the suite of the same name builds it. -->
    <profile>
      <id>kafka-tests</id>
      <modules>
        <module>kafka-tests</module>
      </modules>
    </profile>
  </profiles>
</project>
