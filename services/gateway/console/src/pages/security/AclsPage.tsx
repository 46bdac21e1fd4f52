import { Plus, Trash2 } from "lucide-react";
import type { KafkaAclList, KafkaAclResource } from "../../api/generated";
import { hasStatus, query, request } from "../../api/http";
import { useApi } from "../../api/queries";
import { useClusterUrl } from "../../api/session";
import { ChangeButton } from "../../components/ChangeButton";
import { FormDialog } from "../../components/FormDialog";
import { Badge } from "../../components/indicators";
import { Card, Page } from "../../components/layout";
import { Empty, Loaded } from "../../components/states";
import { type Column, Table } from "../../components/Table";
import { words } from "../../lib/format";
import { CreateAclDialog } from "./CreateAclDialog";

const FIELDS = [
  "principal",
  "host",
  "permission",
  "operation",
  "resource_type",
  "resource_name",
  "pattern_type",
] as const;

/** The query that matches exactly this ACL. */
function aclFilter(acl: KafkaAclResource) {
  return `?${new URLSearchParams(FIELDS.map((field) => [field, acl[field]]))}`;
}

const COLUMNS: Column<KafkaAclResource>[] = [
  { title: "Principal", value: (acl) => acl.principal },
  {
    title: "Permission",
    value: (acl) => acl.permission,
    render: ({ permission }) => (
      <Badge tone={permission === "ALLOW" ? "good" : "bad"}>{words(permission)}</Badge>
    ),
  },
  { title: "Operation", value: (acl) => words(acl.operation) },
  { title: "Resource", value: (acl) => words(acl.resource_type) },
  { title: "Name", kind: "mono", value: (acl) => acl.resource_name },
  { title: "Pattern", value: (acl) => words(acl.pattern_type) },
  { title: "Host", kind: "mono", value: (acl) => acl.host },
  { title: "Actions", kind: "controls", render: (acl) => <DeleteButton acl={acl} /> },
];

function useAcls(url: string) {
  const acls = useApi<KafkaAclList>(url);
  // The brokers' error SECURITY_DISABLED has no number of its own in the REST API.
  const isDisabled = hasStatus(acls.error, 400) && /authorizer/i.test(acls.error!.message);
  return { acls, isDisabled };
}

export function AclsPage() {
  const url = `${useClusterUrl()}/acls`;
  const { isDisabled } = useAcls(url);
  const create = (
    <ChangeButton
      kind="primary"
      icon={Plus}
      label="Create ACL"
      disabledReason={isDisabled && "The brokers have no authorizer."}
    >
      <CreateAclDialog url={url} />
    </ChangeButton>
  );
  return (
    <Page
      title="ACLs"
      description="These rules apply to Kafka clients, the REST API and this console alike."
      actions={create}
    >
      <AclList url={url} />
    </Page>
  );
}

/** The ACLs that apply to a topic, including those for a prefix or for all topics. */
export function TopicAcls({ topic }: { topic: string }) {
  const filter = query({ resource_type: "TOPIC", resource_name: topic, pattern_type: "MATCH" });
  return <AclList url={`${useClusterUrl()}/acls${filter}`} />;
}

function AclList({ url }: { url: string }) {
  const { acls, isDisabled } = useAcls(url);
  return (
    <Card>
      {isDisabled ? (
        <Empty title="ACLs are not enabled">
          Every client may do everything. To restrict clients, set{" "}
          <code>authorizer.class.name</code> on the brokers.
        </Empty>
      ) : (
        <Loaded query={acls}>
          {({ data }) => (
            <Table
              label="ACLs"
              rows={data}
              columns={COLUMNS}
              rowKey={aclFilter}
              empty={<Empty title="No ACLs" />}
            />
          )}
        </Loaded>
      )}
    </Card>
  );
}

function DeleteButton({ acl }: { acl: KafkaAclResource }) {
  const url = `${useClusterUrl()}/acls${aclFilter(acl)}`;
  return (
    <ChangeButton kind="icon" icon={Trash2} label="Delete ACL">
      <FormDialog
        title="Delete ACL"
        submitLabel="Delete"
        isDestructive
        submit={() => request("DELETE", url).then(() => "Deleted the ACL.")}
      >
        <p>
          This deletes the rule that {acl.permission === "ALLOW" ? "allows" : "denies"}{" "}
          <strong>{acl.principal}</strong> the operation {words(acl.operation)} on{" "}
          {words(`${acl.pattern_type} ${acl.resource_type}`).toLowerCase()}{" "}
          <strong>{acl.resource_name}</strong>.
        </p>
      </FormDialog>
    </ChangeButton>
  );
}
