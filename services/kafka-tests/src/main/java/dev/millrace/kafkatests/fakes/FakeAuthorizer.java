package dev.millrace.kafkatests.fakes;

import dev.millrace.kafkatests.cluster.Node;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.internals.Plugin;
import org.apache.kafka.common.message.CreateAclsRequestData;
import org.apache.kafka.common.message.CreateAclsResponseData;
import org.apache.kafka.common.message.DeleteAclsRequestData;
import org.apache.kafka.common.message.DeleteAclsResponseData;
import org.apache.kafka.common.message.DescribeAclsResponseData;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.CreateAclsRequest;
import org.apache.kafka.common.requests.DeleteAclsRequest;
import org.apache.kafka.common.requests.DescribeAclsRequest;
import org.apache.kafka.common.requests.DescribeAclsResponse;
import org.apache.kafka.server.authorizer.AclCreateResult;
import org.apache.kafka.server.authorizer.AclDeleteResult;
import org.apache.kafka.server.authorizer.Authorizer;
import scala.Option;

/** Imitates the methods with which tests manage a node's ACLs. It makes no decisions. */
public record FakeAuthorizer(Node node) {
  /** Returns nothing if the node has no authorizer. */
  public Option<Plugin<Authorizer>> build() {
    if (!node.hasAuthorizer()) {
      return Option.empty();
    }
    Authorizer authorizer =
        Fake.of(Authorizer.class)
            .on("acls", call -> describe(call.getArgument(0)))
            .on("createAcls", call -> create(call.getArgument(1)))
            .on("deleteAcls", call -> delete(call.getArgument(1)))
            .build();
    return Option.apply(Plugin.wrapInstance(authorizer, null, "authorizer"));
  }

  private List<AclBinding> describe(AclBindingFilter filter) {
    var response =
        node.client().send(new DescribeAclsRequest.Builder(filter), DescribeAclsResponseData.class);
    return DescribeAclsResponse.aclBindings(response.resources());
  }

  private List<CompletableFuture<AclCreateResult>> create(List<AclBinding> bindings) {
    var creations = bindings.stream().map(CreateAclsRequest::aclCreation).toList();
    var request =
        new CreateAclsRequest.Builder(new CreateAclsRequestData().setCreations(creations));

    return node.client().send(request, CreateAclsResponseData.class).results().stream()
        .map(result -> Errors.forCode(result.errorCode()).exception())
        .map(error -> error == null ? AclCreateResult.SUCCESS : new AclCreateResult(error))
        .map(CompletableFuture::completedFuture)
        .toList();
  }

  private List<CompletableFuture<AclDeleteResult>> delete(List<AclBindingFilter> filters) {
    var deletions = filters.stream().map(DeleteAclsRequest::deleteAclsFilter).toList();
    var request = new DeleteAclsRequest.Builder(new DeleteAclsRequestData().setFilters(deletions));

    return node.client().send(request, DeleteAclsResponseData.class).filterResults().stream()
        .map(result -> Errors.forCode(result.errorCode()).exception())
        .map(error -> error == null ? new AclDeleteResult(List.of()) : new AclDeleteResult(error))
        .map(CompletableFuture::completedFuture)
        .toList();
  }
}
