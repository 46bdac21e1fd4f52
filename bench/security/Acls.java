import static org.apache.kafka.common.acl.AclOperation.READ;
import static org.apache.kafka.common.acl.AclOperation.WRITE;
import static org.apache.kafka.common.acl.AclPermissionType.ALLOW;
import static org.apache.kafka.common.acl.AclPermissionType.DENY;
import static org.apache.kafka.common.resource.PatternType.LITERAL;
import static org.apache.kafka.common.resource.PatternType.PREFIXED;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.common.acl.AccessControlEntry;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.acl.AclPermissionType;
import org.apache.kafka.common.errors.TopicAuthorizationException;
import org.apache.kafka.common.resource.PatternType;
import org.apache.kafka.common.resource.ResourcePattern;
import org.apache.kafka.common.resource.ResourceType;

/** The ACLs of the benchmark. */
final class Acls {
    private static final int PRINCIPALS = 997;
    private static final int ACLS_PER_REQUEST = 1000;
    private static final long VISIBILITY_TIMEOUT_MS = 30_000;

    private Acls() {}

    /**
     * Lets User:alice write the topic by its name and read it by a prefix. All other ACLs are for
     * other users. Half of them are prefixed, a tenth deny, and 2% apply to the topic, through its
     * name and each of its prefixes. The rest are for names that share a prefix with it.
     */
    static void create(Admin admin, String topic, int count) throws Exception {
        String prefix = topic.substring(0, topic.length() / 2);
        List<AclBinding> acls = new ArrayList<>();
        acls.add(acl(LITERAL, topic, "alice", WRITE, ALLOW));
        acls.add(acl(PREFIXED, prefix, "alice", READ, ALLOW));
        for (int n = acls.size(); n < count; n++) {
            PatternType type = n % 2 == 0 ? LITERAL : PREFIXED;
            String own = type == LITERAL ? topic : topic.substring(0, 1 + n / 100 % topic.length());
            String name = n % 100 < 2 ? own : prefix + "-" + n / 4;
            acls.add(acl(type, name, "user-" + n % PRINCIPALS, n % 3 == 0 ? WRITE : READ,
                    n % 10 == 0 ? DENY : ALLOW));
        }
        for (int from = 0; from < count; from += ACLS_PER_REQUEST) {
            admin.createAcls(acls.subList(from, Math.min(count, from + ACLS_PER_REQUEST)))
                    .all().get();
        }
        long deadline = System.currentTimeMillis() + VISIBILITY_TIMEOUT_MS;
        while (admin.describeAcls(AclBindingFilter.ANY).values().get().size() != count) {
            if (System.currentTimeMillis() > deadline) {
                throw new IllegalStateException("the broker does not list " + count + " ACLs");
            }
            Thread.sleep(100);
        }
    }

    /** Checks that the ACLs restrict this client, so that the benchmark measures their cost. */
    static void expectDenial(Admin admin, String topic) throws Exception {
        try {
            admin.describeTopics(List.of(topic)).allTopicNames().get();
        } catch (ExecutionException error) {
            if (error.getCause() instanceof TopicAuthorizationException) {
                return;
            }
        }
        throw new IllegalStateException("the broker did not deny access to the topic " + topic);
    }

    private static AclBinding acl(PatternType type, String name, String user,
            AclOperation operation, AclPermissionType permission) {
        return new AclBinding(new ResourcePattern(ResourceType.TOPIC, name, type),
                new AccessControlEntry("User:" + user, "*", operation, permission));
    }
}
