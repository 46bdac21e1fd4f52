package dev.millrace.kafkatests.fakes;

import dev.millrace.kafkatests.cluster.Node;
import java.util.List;
import org.apache.kafka.clients.admin.ScramMechanism;
import org.apache.kafka.common.message.DescribeDelegationTokenResponseData;
import org.apache.kafka.common.message.DescribeUserScramCredentialsRequestData;
import org.apache.kafka.common.message.DescribeUserScramCredentialsResponseData;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.DescribeDelegationTokenRequest;
import org.apache.kafka.common.requests.DescribeDelegationTokenResponse;
import org.apache.kafka.common.requests.DescribeUserScramCredentialsRequest;
import org.apache.kafka.common.security.scram.ScramCredential;
import org.apache.kafka.common.security.token.delegation.DelegationToken;
import org.apache.kafka.common.security.token.delegation.TokenInformation;
import org.apache.kafka.common.security.token.delegation.internals.DelegationTokenCache;
import org.apache.kafka.security.CredentialProvider;

/** Imitates the caches in which tests wait for a broker's SCRAM users and delegation tokens. */
public record FakeCredentials(Node node) {
  public DelegationTokenCache tokenCache() {
    return Fake.of(DelegationTokenCache.class).on("tokens", _ -> tokens()).build();
  }

  /** Returns the current users, without their salts and keys. */
  public CredentialProvider provider() {
    var allUsers = new DescribeUserScramCredentialsRequestData();
    var request = new DescribeUserScramCredentialsRequest.Builder(allUsers);
    var response = node.client().send(request, DescribeUserScramCredentialsResponseData.class);

    var provider = new CredentialProvider(List.of("SCRAM-SHA-256", "SCRAM-SHA-512"), tokenCache());
    for (var result : response.results()) {
      for (var info : result.credentialInfos()) {
        var mechanism = ScramMechanism.fromType(info.mechanism());
        var credential = new ScramCredential(null, null, null, info.iterations());
        provider.updateCredential(mechanism, result.user(), credential);
      }
    }
    return provider;
  }

  private List<TokenInformation> tokens() {
    var request = new DescribeDelegationTokenRequest.Builder(null);
    var data = node.client().send(request, DescribeDelegationTokenResponseData.class);
    Errors.forCode(data.errorCode()).maybeThrow();
    var response = new DescribeDelegationTokenResponse(data);
    return response.tokens().stream().map(DelegationToken::tokenInfo).toList();
  }
}
