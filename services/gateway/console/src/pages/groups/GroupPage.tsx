import { History, Trash2 } from "lucide-react";
import { Link } from "react-router";
import type { GroupDetails, LagHistory } from "../../api/generated";
import { path } from "../../api/http";
import { useApi, useIsMissing } from "../../api/queries";
import { ChangeButton } from "../../components/ChangeButton";
import { Chart } from "../../components/Chart";
import { Tile, Tiles } from "../../components/indicators";
import { Card, Page, Tabs } from "../../components/layout";
import { BrokerLink } from "../../components/links";
import { Loaded, Notice } from "../../components/states";
import { compact, count, timestamp, UNKNOWN, words } from "../../lib/format";
import { useSegment } from "../../lib/url";
import { NoSamples } from "../overview/MetricCharts";
import { DeleteGroupDialog } from "./DeleteGroupDialog";
import { GroupSettings } from "./GroupSettings";
import { GroupWarnings } from "./GroupWarnings";
import { isShareGroup } from "./kind";
import { lagNote, lagText, timeLagText } from "./lag";
import { GroupState, HISTORY_UNKNOWN } from "./problems";
import { RebalanceTimeline } from "./Rebalances";
import { ResetDialog } from "./ResetDialog";
import { SavedOffsets, SavesOfMissingGroup } from "./SavedOffsets";
import { MemberTable, OffsetTable } from "./tables";

export function GroupPage() {
  const name = useSegment(1);
  const url = path`/api/groups/${name}`;
  const group = useApi<GroupDetails>(url);
  const isMissing = useIsMissing(group);
  const actions = group.data && !isMissing && <Actions url={url} group={group.data} />;
  return (
    <Page title={name} parent={{ to: "/groups", label: "Consumer groups" }} actions={actions}>
      {isMissing && (
        <Notice tone="info">
          You can <Link to={path`/groups/${name}/settings`}>configure this group</Link> before it
          exists.
        </Notice>
      )}
      {isMissing && <SavesOfMissingGroup name={name} />}
      <Loaded query={group}>
        {(data) => (
          <>
            <GroupWarnings group={data} />
            <GroupTiles group={data} />
            <LagChart url={`${url}/lag`} />
            <Tabs
              tabs={{
                Offsets: <OffsetTable group={data} />,
                Members: <MemberTable group={data} />,
                Rebalances: <RebalanceTimeline group={data} />,
                "Saved offsets": <SavedOffsets group={data} />,
                Settings: <GroupSettings name={name} group={data} />,
              }}
            />
          </>
        )}
      </Loaded>
    </Page>
  );
}

function GroupTiles({ group }: { group: GroupDetails }) {
  const rebalances = group.activity?.rebalances;
  return (
    <Tiles>
      <Tile
        label="State"
        value={
          <GroupState
            state={group.state}
            warning={rebalances?.warning}
            hasHistory={Boolean(rebalances)}
          />
        }
        note={rebalances ? rebalances.warning && `Now: ${words(group.state)}` : HISTORY_UNKNOWN}
      />
      <Tile label="Members" value={count(group.members.length)} />
      <Tile label="Total lag" value={lagText(group)} note={lagNote(group)} />
      <Tile
        label="Time lag"
        value={timeLagText(group.activity?.time_lag)}
        note="Age of the oldest unread record"
      />
      {isShareGroup(group) && <Tile label="Redeliveries" value={count(group.redeliveries)} />}
      <Tile
        label="Rebalances"
        value={count(rebalances?.count)}
        note={rebalances && `Since ${timestamp(rebalances.counted_since_ms)}`}
        tone={rebalances?.warning ? "warn" : undefined}
      />
      <Tile label="Assignor" value={group.protocol || UNKNOWN} />
      <Tile label="Coordinator" value={<BrokerLink id={group.coordinator} />} />
    </Tiles>
  );
}

function Actions({ url, group }: { url: string; group: GroupDetails }) {
  return (
    <>
      <ChangeButton
        kind="danger"
        icon={Trash2}
        label="Delete group"
        disabledReason={group.members.length > 0 && "Stop the group's consumers first."}
      >
        <DeleteGroupDialog url={url} group={group} />
      </ChangeButton>
      <ChangeButton icon={History} label="Reset offsets">
        <ResetDialog url={`${url}/reset`} group={group} />
      </ChangeButton>
    </>
  );
}

function LagChart({ url }: { url: string }) {
  const history = useApi<LagHistory>(url);
  const samples = history.data?.samples ?? [];
  if (samples.length < 2) {
    return (
      <Card title="Lag">
        <Loaded query={history}>{(data) => <NoSamples isConfigured={data.is_configured} />}</Loaded>
      </Card>
    );
  }
  return (
    <Chart
      title="Lag"
      samples={samples}
      series={{ Records: (sample) => sample.lag }}
      format={compact}
      ticks="integers"
    />
  );
}
