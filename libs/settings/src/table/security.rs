//! Settings for authentication, authorization and TLS.

use super::reasons::{
    ANY_NAME, CIPHERS, JAVA_TLS, NO_CLASSES, PEM_PASSWORD, SECURITY, TLS_VERSION, TOKENS,
};
use super::settings;
use crate::setting::Support::{Ignored, Rejected, Supported};
use crate::setting::Validator::{Any, AtLeast, Between, OneOf, OneOfAnyCase};

settings! {
    "authorizer.class.name", String, "", Any, Low, ReadOnly,
        Rejected("authorization is not supported yet, so every client has full access; keep the \
             broker on a trusted network"),
        "The Java class that authorizes requests.";
    "principal.builder.class", Class, "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder", Any, Medium, PerBroker, Rejected(NO_CLASSES),
        "The Java class that derives a principal from a connection.";
    "security.providers", String, none, Any, Low, ReadOnly, Rejected(NO_CLASSES),
        "The Java classes that provide cryptographic algorithms.";
    "delegation.token.secret.key", Password, none, Any, Medium, ReadOnly, Rejected(TOKENS),
        "The key that signs delegation tokens.";
    "delegation.token.expiry.check.interval.ms", Long, "3600000", AtLeast(1), Low, ReadOnly, Ignored(TOKENS),
        "How often the broker checks for expired delegation tokens.";
    "delegation.token.expiry.time.ms", Long, "86400000", AtLeast(1), Medium, ReadOnly, Ignored(TOKENS),
        "How long a delegation token stays valid without renewal.";
    "delegation.token.max.lifetime.ms", Long, "604800000", AtLeast(1), Medium, ReadOnly, Ignored(TOKENS),
        "How long a delegation token can stay valid, including renewals.";
    "ssl.allow.dn.changes", Boolean, "false", Any, Low, ReadOnly, Ignored(ANY_NAME),
        "Whether a replacement certificate may have a different distinguished name.";
    "ssl.allow.san.changes", Boolean, "false", Any, Low, ReadOnly, Ignored(ANY_NAME),
        "Whether a replacement certificate may have different subject alternative names.";
    "ssl.cipher.suites", List, "", Any, Medium, PerBroker, Rejected(CIPHERS),
        "The cipher suites that TLS connections may use.";
    "ssl.client.auth", String, "none", OneOf(&["required", "requested", "none"]), Medium, PerBroker, Supported,
        "Whether a connecting peer must present a certificate. Brokers always require one from \
         each other.";
    "ssl.enabled.protocols", List, "TLSv1.2,TLSv1.3", Any, Medium, PerBroker, Ignored(TLS_VERSION),
        "The TLS versions that connections may use.";
    "ssl.endpoint.identification.algorithm", String, "https", Any, Low, PerBroker, Supported,
        "How the hostname in a certificate is verified. An empty value disables verification.";
    "ssl.engine.factory.class", Class, none, Any, Low, PerBroker, Rejected(NO_CLASSES),
        "A Java class that creates TLS engines.";
    "ssl.key.password", Password, none, Any, Medium, PerBroker, Supported,
        "The password for the private key, if the key is encrypted.";
    "ssl.keymanager.algorithm", String, "SunX509", Any, Medium, PerBroker, Ignored(JAVA_TLS),
        "The algorithm that a Java broker uses to select its key.";
    "ssl.keystore.certificate.chain", Password, none, Any, Medium, PerBroker, Supported,
        "The broker's certificate and its chain of issuers, in PEM format.";
    "ssl.keystore.key", Password, none, Any, Medium, PerBroker, Supported,
        "The broker's private key, in PEM format.";
    "ssl.keystore.location", String, none, Any, Medium, PerBroker, Supported,
        "The file with the broker's private key and certificate. It is reloaded when it changes.";
    "ssl.keystore.password", Password, none, Any, Medium, PerBroker, Rejected(PEM_PASSWORD),
        "The password for the keystore file.";
    "ssl.keystore.type", String, "JKS", Any, Medium, PerBroker, Supported,
        "The format of the keystore file. Only PEM is supported.";
    "ssl.principal.mapping.rules", String, "DEFAULT", Any, Low, ReadOnly, Rejected(SECURITY),
        "The rules that map a certificate's distinguished name to a user name.";
    "ssl.protocol", String, "TLSv1.3", Any, Medium, PerBroker, Ignored(TLS_VERSION),
        "The preferred TLS version.";
    "ssl.provider", String, none, Any, Medium, PerBroker, Rejected(NO_CLASSES),
        "The Java security provider for TLS.";
    "ssl.secure.random.implementation", String, none, Any, Low, PerBroker, Ignored(JAVA_TLS),
        "The Java random number generator for TLS.";
    "ssl.trustmanager.algorithm", String, "PKIX", Any, Medium, PerBroker, Ignored(JAVA_TLS),
        "The algorithm that a Java broker uses to verify certificates.";
    "ssl.truststore.certificates", Password, none, Any, Medium, PerBroker, Supported,
        "The trusted CA certificates, in PEM format.";
    "ssl.truststore.location", String, none, Any, Medium, PerBroker, Supported,
        "The file with the trusted CA certificates. It is reloaded when it changes.";
    "ssl.truststore.password", Password, none, Any, Medium, PerBroker, Ignored(PEM_PASSWORD),
        "The password for the truststore file.";
    "ssl.truststore.type", String, "JKS", Any, Medium, PerBroker, Supported,
        "The format of the truststore file. Only PEM is supported.";
    "sasl.client.callback.handler.class", Class, none, Any, Medium, ReadOnly, Rejected(SECURITY),
        "A Java class that supplies the broker's credentials when it acts as a SASL client.";
    "sasl.enabled.mechanisms", List, "GSSAPI", Any, Medium, PerBroker, Rejected(SECURITY),
        "The SASL mechanisms that clients may authenticate with.";
    "sasl.jaas.config", Password, none, Any, Medium, PerBroker, Rejected(SECURITY),
        "The JAAS login modules and their options.";
    "sasl.kerberos.kinit.cmd", String, "/usr/bin/kinit", Any, Medium, PerBroker, Rejected(SECURITY),
        "The command that obtains a Kerberos ticket.";
    "sasl.kerberos.min.time.before.relogin", Long, "60000", Any, Medium, PerBroker, Ignored("Kerberos \
         is not supported, so there are no tickets to refresh"),
        "The minimum time between two refreshes of a Kerberos ticket.";
    "sasl.kerberos.principal.to.local.rules", List, "DEFAULT", Any, Medium, PerBroker, Rejected(SECURITY),
        "The rules that map a Kerberos principal to a user name.";
    "sasl.kerberos.service.name", String, none, Any, Medium, PerBroker, Rejected(SECURITY),
        "The broker's service name in Kerberos.";
    "sasl.kerberos.ticket.renew.jitter", Double, "0.05", Any, Medium, PerBroker, Rejected(SECURITY),
        "The random variation added to a Kerberos ticket's renewal time.";
    "sasl.kerberos.ticket.renew.window.factor", Double, "0.8", Any, Medium, PerBroker, Rejected(SECURITY),
        "The fraction of a Kerberos ticket's lifetime after which it is renewed.";
    "sasl.login.callback.handler.class", Class, none, Any, Medium, ReadOnly, Rejected(SECURITY),
        "A Java class that supplies login credentials.";
    "sasl.login.class", Class, none, Any, Medium, ReadOnly, Rejected(SECURITY),
        "A Java class that performs the login.";
    "sasl.login.connect.timeout.ms", Int, none, Any, Low, ReadOnly, Rejected(SECURITY),
        "How long a login waits to connect to the identity provider.";
    "sasl.login.read.timeout.ms", Int, none, Any, Low, ReadOnly, Rejected(SECURITY),
        "How long a login waits for a response from the identity provider.";
    "sasl.login.refresh.buffer.seconds", Short, "300", Any, Medium, PerBroker, Rejected(SECURITY),
        "How long before its expiry a credential must be refreshed.";
    "sasl.login.refresh.min.period.seconds", Short, "60", Any, Medium, PerBroker, Rejected(SECURITY),
        "The minimum time between two refreshes of a credential.";
    "sasl.login.refresh.window.factor", Double, "0.8", Any, Medium, PerBroker, Rejected(SECURITY),
        "The fraction of a credential's lifetime after which it is refreshed.";
    "sasl.login.refresh.window.jitter", Double, "0.05", Any, Medium, PerBroker, Rejected(SECURITY),
        "The random variation added to a credential's refresh time.";
    "sasl.login.retry.backoff.max.ms", Long, "10000", Any, Low, ReadOnly, Rejected(SECURITY),
        "The longest backoff between two login attempts.";
    "sasl.login.retry.backoff.ms", Long, "100", Any, Low, ReadOnly, Rejected(SECURITY),
        "The initial backoff between two login attempts.";
    "sasl.mechanism.controller.protocol", String, "GSSAPI", Any, High, ReadOnly, Rejected(SECURITY),
        "The SASL mechanism that brokers use to authenticate with controllers.";
    "sasl.mechanism.inter.broker.protocol", String, "GSSAPI", Any, Medium, PerBroker, Rejected(SECURITY),
        "The SASL mechanism that brokers use to authenticate with each other.";
    "sasl.oauthbearer.assertion.algorithm", String, "RS256", OneOfAnyCase(&["ES256", "RS256"]), Medium, ReadOnly, Rejected(SECURITY),
        "The algorithm that signs an OAuth assertion.";
    "sasl.oauthbearer.assertion.claim.aud", String, none, Any, Medium, ReadOnly, Rejected(SECURITY),
        "The audience claim of an OAuth assertion.";
    "sasl.oauthbearer.assertion.claim.exp.seconds", Int, "300", Between(0, 86_400), Low, ReadOnly, Rejected(SECURITY),
        "How long an OAuth assertion is valid.";
    "sasl.oauthbearer.assertion.claim.iss", String, none, Any, Medium, ReadOnly, Rejected(SECURITY),
        "The issuer claim of an OAuth assertion.";
    "sasl.oauthbearer.assertion.claim.jti.include", Boolean, "false", Any, Medium, ReadOnly, Rejected(SECURITY),
        "Whether an OAuth assertion carries a unique ID.";
    "sasl.oauthbearer.assertion.claim.nbf.seconds", Int, "60", Between(0, 3600), Low, ReadOnly, Rejected(SECURITY),
        "How long before its creation an OAuth assertion becomes valid.";
    "sasl.oauthbearer.assertion.claim.sub", String, none, Any, Medium, ReadOnly, Rejected(SECURITY),
        "The subject claim of an OAuth assertion.";
    "sasl.oauthbearer.assertion.file", String, none, Any, Medium, ReadOnly, Rejected(SECURITY),
        "A file that contains a pre-signed OAuth assertion.";
    "sasl.oauthbearer.assertion.private.key.file", String, none, Any, Medium, ReadOnly, Rejected(SECURITY),
        "The file with the private key that signs OAuth assertions.";
    "sasl.oauthbearer.assertion.private.key.passphrase", Password, none, Any, Medium, ReadOnly, Rejected(SECURITY),
        "The passphrase for the key that signs OAuth assertions.";
    "sasl.oauthbearer.assertion.template.file", String, none, Any, Medium, ReadOnly, Rejected(SECURITY),
        "A file with template claims for OAuth assertions.";
    "sasl.oauthbearer.client.credentials.client.id", String, none, Any, Medium, ReadOnly, Rejected(SECURITY),
        "The client ID sent to the OAuth token endpoint.";
    "sasl.oauthbearer.client.credentials.client.secret", Password, none, Any, Medium, ReadOnly, Rejected(SECURITY),
        "The client secret sent to the OAuth token endpoint.";
    "sasl.oauthbearer.clock.skew.seconds", Int, "30", Any, Low, ReadOnly, Rejected(SECURITY),
        "How far the clocks of the broker and the identity provider may differ.";
    "sasl.oauthbearer.expected.audience", List, "", Any, High, ReadOnly, Rejected(SECURITY),
        "The audiences that a token may be issued for.";
    "sasl.oauthbearer.expected.issuer", String, none, Any, High, ReadOnly, Rejected(SECURITY),
        "The issuer that a token must come from.";
    "sasl.oauthbearer.jwks.endpoint.refresh.ms", Long, "3600000", Any, Low, ReadOnly, Rejected(SECURITY),
        "How often the issuer's signing keys are reloaded.";
    "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms", Long, "10000", Any, Low, ReadOnly, Rejected(SECURITY),
        "The longest backoff between two attempts to load the issuer's signing keys.";
    "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms", Long, "100", Any, Low, ReadOnly, Rejected(SECURITY),
        "The initial backoff between two attempts to load the issuer's signing keys.";
    "sasl.oauthbearer.jwks.endpoint.url", String, none, Any, Medium, ReadOnly, Rejected(SECURITY),
        "The URL of the issuer's signing keys.";
    "sasl.oauthbearer.jwt.retriever.class", Class, "org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever", Any, Medium, ReadOnly, Rejected(SECURITY),
        "A Java class that obtains tokens.";
    "sasl.oauthbearer.jwt.validator.class", Class, "org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator", Any, Medium, ReadOnly, Rejected(SECURITY),
        "A Java class that validates tokens.";
    "sasl.oauthbearer.scope", String, none, Any, Medium, ReadOnly, Rejected(SECURITY),
        "The scope to request for a token.";
    "sasl.oauthbearer.scope.claim.name", String, "scope", Any, Low, ReadOnly, Rejected(SECURITY),
        "The name of the token claim that holds the scope.";
    "sasl.oauthbearer.sub.claim.name", String, "sub", Any, Low, ReadOnly, Rejected(SECURITY),
        "The name of the token claim that holds the subject.";
    "sasl.oauthbearer.token.endpoint.url", String, none, Any, Medium, ReadOnly, Rejected(SECURITY),
        "The URL from which tokens are requested.";
    "sasl.server.callback.handler.class", Class, none, Any, Medium, ReadOnly, Rejected(SECURITY),
        "A Java class that verifies client credentials.";
    "sasl.server.max.receive.size", Int, "524288", Any, Medium, ReadOnly, Rejected(SECURITY),
        "The size limit for a message during SASL authentication.";
}
