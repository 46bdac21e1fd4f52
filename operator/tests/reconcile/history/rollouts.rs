//! Random sequences of good and bad changes, reverts, lost pods, failing requests and operator
//! restarts. A change runs on one node until it has soaked, and a revert always converges.

use super::seeded_rngs;
use crate::harness::{CLUSTER, Fault, Harness, SERVER_ERROR, STATEFUL_SET};
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

const BROKERS: [i32; 3] = [0, 1, 2];
const STEPS: usize = 30;
const SOAK: Duration = Duration::from_secs(4);
/// The limit for a rollout in seconds, which includes the backoff after failed requests.
const ROLLOUT_TURNS: usize = 200;

/// The two parts of a spec that restart brokers. Each value names the change that brought it.
#[derive(Clone, Debug, PartialEq)]
struct Version {
    /// The value of the node selector. No node has the disk `none`.
    disk: String,
    /// The brokers' domain. A broker crashes in a domain that begins with `bad`.
    domain: String,
}

impl Version {
    fn is_bad(&self) -> bool {
        self.disk == "none" || self.domain.starts_with("bad")
    }

    fn spec(&self) -> Value {
        let hosts = json!({ "advertisedHostTemplate": format!("{}.{{nodeId}}.test", self.domain) });
        json!({
            "template": { "pod": { "nodeSelector": { "disk": self.disk } } },
            "listeners": [{ "name": "public", "port": 9094, "configuration": hosts }],
            "rollout": { "soakSeconds": SOAK.as_secs() },
        })
    }
}

struct World {
    harness: Harness,
    /// The good versions that the spec has had, oldest first.
    history: Vec<Version>,
    /// Since when each pod has been ready, by its UID.
    ready_since: BTreeMap<String, Instant>,
    /// The parts of versions with which some pod has been ready for the soak time.
    tried: BTreeSet<String>,
}

impl World {
    async fn start() -> World {
        let mut harness = Harness::without_broker();
        harness.allow_warning("reconcile failed");
        harness.allow_warning("cannot release a pod");
        let first = Version {
            disk: "disk0".to_owned(),
            domain: "good0".to_owned(),
        };
        harness.create(CLUSTER, first.spec());
        harness.wait_for_object(STATEFUL_SET).await;

        let mut world = World {
            harness,
            tried: [first.disk.clone(), first.domain.clone()].into(),
            history: vec![first.clone()],
            ready_since: BTreeMap::new(),
        };
        world.converge(&first).await;
        world
    }

    fn pod(&self, id: i32) -> Value {
        self.harness.get(&format!("pods/events-broker-{id}"))
    }

    /// Returns the version of a pod that exists and has its address.
    fn version_of(&self, id: i32) -> Option<Version> {
        let pod = self.pod(id);
        let address = pod["metadata"]["annotations"]["millrace.dev/address-public"].as_str()?;
        Some(Version {
            disk: pod["spec"]["nodeSelector"]["disk"].as_str()?.to_owned(),
            domain: address.split('.').next()?.to_owned(),
        })
    }

    fn is_ready(&self, id: i32) -> bool {
        let pod = self.pod(id);
        pod["status"]["conditions"][0]["status"] == "True"
            && pod["metadata"]["deletionTimestamp"].is_null()
    }

    /// Acts as Kubernetes and as the brokers, lets a second pass, and checks the invariant.
    async fn turn(&mut self) {
        self.harness.sync_stateful_set();
        for id in BROKERS {
            let path = format!("pods/events-broker-{id}");
            match self.version_of(id) {
                Some(version) if !version.is_bad() => self.harness.make_ready(&path),
                _ if self.is_ready(id) => self.harness.crash_pod(&path),
                _ => {}
            }
        }

        // The brokers approve one restart, or that of the nodes that are down anyway.
        let mut approved = Vec::from_iter(BROKERS.into_iter().filter(|id| !self.is_ready(*id)));
        if approved.is_empty() {
            let desired = self.harness.get(CLUSTER)["status"]["roll"]["pending"].take();
            let pending = desired.as_array().into_iter().flatten();
            approved
                .extend(pending.filter_map(|id| serde_json::from_value::<i32>(id.clone()).ok()));
        }
        let impact = json!({ "restartable": approved, "metadataLeader": 0 });
        self.harness.admin.set("/restart-impact", Ok(impact));

        self.note_tried_versions();
        self.harness.run_for_secs(1).await;
        self.note_tried_versions();
        self.check_untried_versions();
    }

    fn note_tried_versions(&mut self) {
        for id in BROKERS {
            let uid = self.pod(id)["metadata"]["uid"].to_string();
            if !self.is_ready(id) {
                self.ready_since.remove(&uid);
                continue;
            }
            let since = *self.ready_since.entry(uid).or_insert_with(Instant::now);
            // The canary's pod may have been replaced between two turns.
            if since.elapsed() + Duration::from_secs(1) >= SOAK
                && let Some(version) = self.version_of(id)
            {
                self.tried.extend([version.disk, version.domain]);
            }
        }
    }

    fn check_untried_versions(&self) {
        let versions = Vec::from_iter(BROKERS.into_iter().filter_map(|id| self.version_of(id)));
        let is_untried = |version: &&Version| {
            !self.tried.contains(&version.disk) || !self.tried.contains(&version.domain)
        };
        let untried = versions.iter().filter(is_untried).count();
        assert!(untried <= 1, "{versions:?}; tried: {:?}", self.tried);
    }

    async fn step(&mut self, step: usize, rng: &mut SmallRng) {
        let latest = self.history.last().expect("a version").clone();
        match rng.random_range(0..8) {
            0 | 1 => {
                let mut version = latest;
                match rng.random_range(0..4) {
                    0 => version.disk = "none".to_owned(),
                    1 => version.disk = format!("disk{step}"),
                    2 => version.domain = format!("bad{step}"),
                    _ => version.domain = format!("good{step}"),
                }
                self.harness.patch_spec(CLUSTER, version.spec());
                println!("change to {version:?}");
                if !version.is_bad() {
                    self.history.push(version);
                }
            }
            2 => {
                self.history
                    .truncate(rng.random_range(1..=self.history.len()));
                let version = self.history.last().expect("a version");
                self.harness.patch_spec(CLUSTER, version.spec());
                println!("revert to {version:?}");
            }
            3 | 4 => {
                let path = format!("pods/events-broker-{}", rng.random_range(0..3));
                if self.harness.exists(&path) {
                    self.harness.delete(&path);
                    println!("lose {path}");
                }
            }
            5 => self.harness.restart_operator().await,
            6 => self.fail_some_writes(rng.random()),
            _ => self.harness.api.clear_faults(),
        }

        for _ in 0..rng.random_range(0..6) {
            self.turn().await;
        }
    }

    fn fail_some_writes(&self, seed: u64) {
        let mut rng = SmallRng::seed_from_u64(seed);
        self.harness.api.inject(move |request| {
            let fault = [SERVER_ERROR, Fault::LoseResponse][rng.random_range(0..2)];
            let may_fail = request.is_controller_write() && request.key.resource != "events";
            (may_fail && rng.random_bool(0.2)).then_some(fault)
        });
    }

    async fn converge(&mut self, version: &Version) {
        self.harness.api.clear_faults();
        self.harness.patch_spec(CLUSTER, version.spec());

        for _ in 0..ROLLOUT_TURNS {
            self.turn().await;
            let status = self.harness.get(CLUSTER)["status"].take();
            let has_version =
                |id| self.is_ready(id) && self.version_of(id).as_ref() == Some(version);
            let is_recorded = status["roll"].is_null() && status["stableRevisions"].is_array();
            if BROKERS.into_iter().all(has_version) && is_recorded {
                return;
            }
        }
        panic!("no convergence: {}", self.harness.get(CLUSTER)["status"]);
    }
}

#[tokio::test(start_paused = true)]
async fn untried_change_never_runs_on_two_nodes_and_a_revert_converges() {
    for mut rng in seeded_rngs() {
        let mut world = World::start().await;
        for step in 1..=STEPS {
            world.step(step, &mut rng).await;
        }

        let version = world.history[rng.random_range(0..world.history.len())].clone();
        world.converge(&version).await;
    }
}
