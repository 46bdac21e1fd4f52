import { KeyRound, Plus, Trash2 } from "lucide-react";
import { Link } from "react-router";
import type { NewPassword, ScramName, User } from "../../api/generated";
import { path, query, request } from "../../api/http";
import { useApi } from "../../api/queries";
import { ChangeButton } from "../../components/ChangeButton";
import { type FormValues, Input, Select } from "../../components/fields";
import { FormDialog } from "../../components/FormDialog";
import { Badge } from "../../components/indicators";
import { Card, Page } from "../../components/layout";
import { Empty, Loaded } from "../../components/states";
import { type Column, Table } from "../../components/Table";

const MECHANISMS: ScramName[] = ["SCRAM-SHA-512", "SCRAM-SHA-256"];

const COLUMNS: Column<User>[] = [
  { title: "User", value: (user) => user.name },
  {
    title: "Mechanisms",
    render: ({ credentials }) => (
      <span className="inline">
        {credentials.map(({ mechanism }) => (
          <Badge key={mechanism}>{mechanism}</Badge>
        ))}
      </span>
    ),
  },
  {
    title: "Permissions",
    render: ({ name }) => <Link to={`/acls${query({ q: `User:${name}` })}`}>ACLs</Link>,
  },
  { title: "Actions", kind: "controls", render: (user) => <Controls user={user} /> },
];

export function UsersPage() {
  const users = useApi<User[]>("/api/users");
  const create = (
    <ChangeButton kind="primary" icon={Plus} label="Create user">
      <PasswordDialog existing={users.data} />
    </ChangeButton>
  );
  return (
    <Page title="Users" description="Users that log in with SCRAM." actions={create}>
      <Card>
        <Loaded query={users}>
          {(data) => (
            <Table
              label="users"
              rows={data}
              columns={COLUMNS}
              rowKey={(user) => user.name}
              empty={<Empty title="No SCRAM users" />}
            />
          )}
        </Loaded>
      </Card>
    </Page>
  );
}

function Controls({ user }: { user: User }) {
  const { name } = user;
  const remove = () =>
    request("DELETE", path`/api/users/${name}`).then(() => `Deleted user ${name}.`);
  return (
    <>
      <ChangeButton kind="icon" icon={KeyRound} label={`Change the password of ${name}`}>
        <PasswordDialog user={user} />
      </ChangeButton>
      <ChangeButton kind="icon" icon={Trash2} label={`Delete ${name}`}>
        <FormDialog title="Delete user" submitLabel="Delete" isDestructive submit={remove}>
          <p>
            <strong>{name}</strong> can no longer log in after this. The user's ACLs and quotas
            remain.
          </p>
        </FormDialog>
      </ChangeButton>
    </>
  );
}

function PasswordDialog({ user, existing }: { user?: User; existing?: User[] }) {
  async function save({ name = user!.name, ...form }: FormValues) {
    // The API would replace the password of an existing user.
    if (existing?.some((other) => other.name === name))
      throw new Error(`User ${name} already exists.`);
    // An old password must not remain valid with another mechanism.
    for (const { mechanism } of user?.credentials ?? [{ mechanism: form.mechanism as ScramName }]) {
      const body: NewPassword = { password: form.password!, mechanism };
      await request("PUT", path`/api/users/${name}`, body);
    }
    return user ? `Changed the password of ${name}.` : `Created user ${name}.`;
  }
  return (
    <FormDialog
      title={user ? `Change the password of ${user.name}` : "Create user"}
      submitLabel={user ? "Save" : "Create"}
      submit={save}
    >
      {!user && <Input label="Name" name="name" required />}
      <Input
        label="Password"
        name="password"
        type="password"
        autoComplete="new-password"
        required
      />
      {!user && <Select label="Mechanism" name="mechanism" options={MECHANISMS} />}
    </FormDialog>
  );
}
