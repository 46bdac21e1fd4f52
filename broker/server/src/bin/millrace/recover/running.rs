//! `millrace recover` on the machine of a running broker. The command sends its request to that
//! broker's control port, and prints the plan. Once the administrator has confirmed it, the broker
//! commits the unclean elections.

use super::{DRY_RUN_NOTICE, RecoverOptions, confirm, print_preview};
use crate::control;
use millrace_config::BrokerConfig;
use millrace_recovery::RecoveryRequest;
use millrace_recovery::preview::Preview;
use millrace_server::admin::recover::{ENDPOINT, RecoverRequest};
use millrace_wire::meta_properties::MetaProperties;
use serde::de::DeserializeOwned;

pub fn run(options: &RecoverOptions, config: &BrokerConfig) -> Result<(), String> {
    let mut request = RecoverRequest {
        arguments: RecoveryRequest {
            lost: options.lost.iter().copied().collect(),
            topics: options.topics.iter().cloned().collect(),
        },
        confirmed: None,
    };
    let preview: Preview = send(config, &request).map_err(|error| {
        format!(
            "a broker is running on these directories, and cannot plan a recovery: {error}. To \
             recover the metadata quorum, stop it first"
        )
    })?;
    print_preview(&preview, options)?;

    if options.dry_run {
        println!("\n{DRY_RUN_NOTICE}");
    } else if preview.sources.is_empty() {
        println!("\nNothing was changed.");
    } else {
        println!("\nThis cannot be undone.");
        let meta = MetaProperties::read(&config.log_dirs[0]).map_err(|error| error.to_string())?;
        confirm(
            options,
            &meta.ok_or("meta.properties is missing")?.cluster_id,
        )?;

        request.confirmed = Some(preview.sources);
        let failures: Vec<String> = send(config, &request)?;
        if !failures.is_empty() {
            return Err(format!(
                "some partitions did not continue:\n  {}",
                failures.join("\n  ")
            ));
        }
        println!("\nDone. Run `millracectl cluster health` to see what is left.");
    }

    match preview.blocked.len() {
        0 => Ok(()),
        count => Err(format!(
            "{count} partitions stay offline, such as {}",
            preview.blocked[0]
        )),
    }
}

fn send<R: DeserializeOwned>(config: &BrokerConfig, request: &RecoverRequest) -> Result<R, String> {
    let response = control::send(config, ENDPOINT, request)?;
    serde_json::from_str(&response).map_err(|error| error.to_string())
}
