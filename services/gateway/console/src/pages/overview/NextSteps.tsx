// Suggestions for a cluster in which the user sees no topic of an application.

import { Plus } from "lucide-react";
import type { Overview, TopicSummary } from "../../api/generated";
import { useApi } from "../../api/queries";
import { ChangeButton } from "../../components/ChangeButton";
import { Code } from "../../components/Code";
import { Card } from "../../components/layout";
import { CreateTopicDialog } from "../topics/dialogs";

/** A cluster with more topics is not empty, which saves listing the topics of a large cluster. */
const MAX_SYSTEM_TOPICS = 5;

export function NextSteps({ cluster }: { cluster: Overview }) {
  const topics = useApi<TopicSummary[]>(cluster.topics > MAX_SYSTEM_TOPICS ? null : "/api/topics");
  // Kafka does not mark the registry's topic, `_schemas`, as internal.
  const isEmpty = topics.data?.every((topic) => topic.name.startsWith("_"));
  const broker = cluster.brokers.find((broker) => broker.is_up);
  if (!isEmpty || !broker) return null;
  const address = `${broker.host.includes(":") ? `[${broker.host}]` : broker.host}:${broker.port}`;
  const commands = ["millracectl topic create", "echo hello | millracectl produce"];
  return (
    <Card title="Next steps">
      <div className="card-body columns next-steps">
        <div>
          <h3>Add the first topic</h3>
          <p className="muted">Then open it under Topics to write and read records.</p>
          <ChangeButton kind="primary" icon={Plus} label="Create topic">
            <CreateTopicDialog />
          </ChangeButton>
        </div>
        <div>
          <h3>Connect an application</h3>
          <p className="muted">Keep your Kafka client. The console itself uses this listener:</p>
          <Code label="Client setting" text={`bootstrap.servers=${address}`} />
        </div>
        <div>
          <h3>Use the command line</h3>
          <p className="muted">
            After <code>make run</code>, it is in the directory <code>bin</code>.
          </p>
          <Code
            label="Commands"
            text={commands.map((command) => `${command} events -b ${address}`).join("\n")}
          />
        </div>
        <div>
          <h3>Explore an example shop</h3>
          <p className="muted">
            It has its own broker. Start it in place of <code>make run</code>:
          </p>
          <Code label="Demo command" text="make demo" />
        </div>
      </div>
    </Card>
  );
}
