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
    <maven.compiler.release>25</maven.compiler.release>
    <maven.compiler.proc>none</maven.compiler.proc>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
    <!-- The launchers build into the cache instead, because the sources may be read-only. -->
    <millrace.target>${project.basedir}/target</millrace.target>
  </properties>

  <dependencies>
    <dependency>
      <groupId>org.junit.jupiter</groupId>
      <artifactId>junit-jupiter</artifactId>
      <version>6.1.3</version>
      <scope>test</scope>
    </dependency>
  </dependencies>

  <build>
    <directory>${millrace.target}</directory>
    <plugins>
      <plugin>
        <artifactId>maven-enforcer-plugin</artifactId>
        <version>3.8.0</version>
        <executions>
          <execution>
            <goals>
              <goal>enforce</goal>
            </goals>
            <configuration>
              <rules>
                <!-- Older versions silently ignore some of the settings in .mvn/maven.config. -->
                <requireMavenVersion>
                  <version>3.10</version>
                  <message>Install Maven 3.10 or newer, or use services/mvnw.</message>
                </requireMavenVersion>
                <requireJavaVersion>
                  <version>25</version>
                  <message>Install a JDK, version 25 or newer, such as Eclipse Temurin.</message>
                </requireJavaVersion>
              </rules>
            </configuration>
          </execution>
        </executions>
      </plugin>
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
        <version>3.7.0</version>
        <configuration>
          <argLine>@jvm.options -Dorg.slf4j.simpleLogger.defaultLogLevel=error</argLine>
        </configuration>
      </plugin>
      <plugin>
        <groupId>com.diffplug.spotless</groupId>
        <artifactId>spotless-maven-plugin</artifactId>
        <version>3.12.0</version>
        <configuration>
          <java>
            <includes>
              <include>.mvn/wrapper/*.java</include>
              <!-- This module is formatted even when its profile is not active. -->
              <include>kafka-tests/src/**/*.java</include>
              <include>src/**/*.java</include>
            </includes>
            <googleJavaFormat>
              <version>2.0.0</version>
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
