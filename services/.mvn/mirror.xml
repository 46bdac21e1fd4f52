<?xml version="1.0" encoding="UTF-8"?>
<!-- Replaces ~/.m2/settings.xml if MAVEN_REPOSITORY is set. -->
<settings xmlns="http://maven.apache.org/SETTINGS/1.0.0">
  <mirrors>
    <mirror>
      <!-- With Central's ID, the cached files stay valid when the mirror changes. -->
      <id>central</id>
      <mirrorOf>*</mirrorOf>
      <url>${env.MAVEN_REPOSITORY}</url>
    </mirror>
  </mirrors>
</settings>
