//! Follows the drain of brokers to its end, and removes them. The cluster drains by itself, so the
//! caller can be interrupted.

use millrace_client::admin::{BalancerDescription, BalancerNode, BrokerState};
use millrace_client::wire::ErrorCode;
use millrace_client::{Client, Error, TopicSelection};
use std::io::{self, Write};
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const BAR_WIDTH: i64 = 30;
/// Returns to the start of the terminal's line and erases it.
const ERASE_LINE: &str = "\r\x1b[2K";

/// Waits until `brokers` are drained. Shows a progress bar on a terminal, and otherwise a line for
/// each change.
pub async fn wait<E: From<Error> + From<io::Error>>(
    client: &Client,
    brokers: &[i32],
    out: &mut dyn Write,
    is_terminal: bool,
) -> Result<(), E> {
    let erase = if is_terminal { ERASE_LINE } else { "" };
    let mut last_line = String::new();
    let mut last_blocker = None;
    loop {
        let mut nodes = client.describe_balancer(false).await?.nodes;
        nodes.retain(|node| brokers.contains(&node.id));
        if let Some(node) = nodes
            .iter()
            .find(|node| node.state != BrokerState::Draining)
        {
            write!(out, "{erase}")?;
            return Err(
                Error::Invalid(format!("the drain of broker {} was cancelled", node.id)).into(),
            );
        }
        if nodes.iter().all(BalancerNode::is_drained) {
            return Ok(write!(out, "{erase}")?);
        }
        let blocker = nodes.iter().find_map(blocker);
        if let Some(blocker) = blocker.as_ref().filter(|_| blocker != last_blocker) {
            writeln!(out, "{erase}{blocker}")?;
        }
        let line = progress(&nodes, is_terminal);
        match is_terminal {
            true => write!(out, "{erase}{line}")?,
            false if line != last_line => writeln!(out, "{line}")?,
            false => {}
        }
        out.flush()?;
        (last_line, last_blocker) = (line, blocker);
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Removes a drained broker from the cluster, which makes it stop.
pub async fn unregister(client: &Client, broker: i32) -> Result<(), Error> {
    // The client may be connected to the broker that is about to stop, and must know the others.
    let refresh = || client.refresh(TopicSelection::None, false);
    client.retry("metadata", refresh).await?;
    match client.unregister_broker(broker).await {
        // A broker can stop before it has sent its response.
        Err(error) if error.code() == Some(ErrorCode::BrokerIdNotRegistered) => Ok(()),
        result => result,
    }
}

/// Describes the balancer, or returns `None` if the cluster has none, as with Apache Kafka.
pub async fn describe_balancer(client: &Client) -> Result<Option<BalancerDescription>, Error> {
    match client.describe_balancer(false).await {
        Err(error) if error.code() == Some(ErrorCode::UnsupportedVersion) => Ok(None),
        result => result.map(Some),
    }
}

/// Returns a sentence that says why a node's drain cannot advance, if it cannot.
pub fn blocker(node: &BalancerNode) -> Option<String> {
    let reason = node.blocker.as_ref()?;
    Some(if node.replicas > 0 {
        format!("Replicas cannot leave broker {}: {reason}", node.id)
    } else {
        format!("Blocked: {reason}")
    })
}

pub fn state_name(state: BrokerState) -> &'static str {
    match state {
        BrokerState::Active => "active",
        BrokerState::Cordoned => "cordoned",
        BrokerState::Draining => "draining",
    }
}

fn progress(nodes: &[BalancerNode], has_bar: bool) -> String {
    let left: i64 = nodes.iter().map(|node| i64::from(node.replicas)).sum();
    let total: i64 = nodes
        .iter()
        .map(|node| i64::from(node.replicas_at_drain_start.max(node.replicas)))
        .sum();
    if left == 0 {
        return "Handing over the metadata vote; a majority of the remaining controllers must \
                be up"
            .to_owned();
    }
    let text = format!("{} of {total} replicas moved", total - left);
    let filled = "#".repeat(((total - left) * BAR_WIDTH / total) as usize);
    if has_bar {
        format!("[{filled:-<0$}] {text}", BAR_WIDTH as usize)
    } else {
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_sums_the_brokers() {
        let node = |replicas, replicas_at_drain_start| BalancerNode {
            replicas,
            replicas_at_drain_start,
            ..BalancerNode::default()
        };
        let nodes = [node(30, 40), node(10, 20)];
        assert_eq!(progress(&nodes, false), "20 of 60 replicas moved");
        assert_eq!(
            progress(&nodes, true),
            "[##########--------------------] 20 of 60 replicas moved"
        );
    }
}
