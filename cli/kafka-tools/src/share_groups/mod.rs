//! `kafka-share-groups`: lists, describes, resets and deletes share groups.
//!
//! The tool plans a reset and reports errors in the same way as `kafka-consumer-groups`.

mod describe;
mod options;

use crate::consumer_groups::{
    DRY_RUN_WARNING, GroupCommandError, admin_client, delete, messages, plan, print_error, reset,
};
use crate::failure::{Failure, mark_failed};
use crate::group_tables::{Column, SHARE_GROUPS, table};
use crate::{Output, args};
use millrace_admin::groups::GroupKind;
use millrace_client::wire::ErrorCode;
use millrace_client::{Client, Error};
use options::ShareGroupsArgs;
use std::io::stderr;

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args: ShareGroupsArgs = args::parse(args)?;
    if args.describe && matches!(args.state, Some(Some(_))) {
        return Err(Failure::usage("--state takes a value only with --list"));
    }
    let client = admin_client(&args.connection, args.timeout)?;

    let result = if args.list {
        SHARE_GROUPS
            .print_list(&client, args.state.clone(), out)
            .await
    } else if args.delete {
        delete_groups(&client, &args, out).await
    } else if args.delete_offsets {
        delete_offsets(&client, &args, out).await
    } else if args.reset_offsets {
        reset_offsets(&client, &args, out).await
    } else {
        describe::run(&client, &args, out).await
    };
    result.or_else(|error| error.report("share", messages(args.export, out, &mut stderr())))
}

async fn delete_groups(
    client: &Client,
    args: &ShareGroupsArgs,
    out: &mut Output,
) -> Result<(), GroupCommandError> {
    // DeleteGroups would also delete a group of another type.
    let existing = SHARE_GROUPS.names(client).await?;

    let mut results = Vec::new();
    let selected = SHARE_GROUPS.select(client, args.all_groups, &args.group);
    for group in selected.await? {
        let result = if existing.contains(&group) {
            client.delete_group(&group).await
        } else {
            Err(Error::Invalid(format!("no share group is named {group}")))
        };
        results.push((group, result));
    }
    delete::print_results("share", results, out)
}

async fn delete_offsets(
    client: &Client,
    args: &ShareGroupsArgs,
    out: &mut Output,
) -> Result<(), GroupCommandError> {
    let topics = args.topic.iter().cloned().collect();
    let results = client
        .delete_share_offsets(args.only_group()?, &topics)
        .await?;
    if results.values().any(Result::is_err) {
        mark_failed();
    }

    let rows = results.into_iter().map(|(topic, result)| match result {
        Ok(()) => [topic, "Successful".to_owned()],
        Err(error) => [topic, format!("Error: {error}")],
    });
    let columns = [Column("TOPIC", 15), Column("STATUS", 0)];
    Ok(write!(out, "\n{}", table(columns, rows.collect(), false))?)
}

async fn reset_offsets(
    client: &Client,
    args: &ShareGroupsArgs,
    out: &mut Output,
) -> Result<(), GroupCommandError> {
    let group = args.only_group()?;
    if !args.dry_run && !args.execute {
        eprintln!("{DRY_RUN_WARNING}");
    }
    let mut stderr = stderr();
    let warnings = messages(args.export, out, &mut stderr);

    // An unknown group passes, because the reset creates it.
    match client.describe_share_group(group).await {
        Ok(described) if !described.group.members.is_empty() => {
            let message = format!("share group {group} is not empty; stop its consumers first");
            return Ok(print_error(warnings, &message)?);
        }
        Err(error) if error.code() != Some(ErrorCode::GroupIdNotFound) => return Err(error.into()),
        _ => {}
    }

    let partitions = if args.all_topics {
        client
            .list_share_offsets(group)
            .await?
            .into_keys()
            .collect()
    } else {
        reset::named_partitions(client, &args.topic).await?
    };
    let request = reset::GroupReset {
        kind: GroupKind::Share,
        group,
        is_only_group: true,
        partitions,
        target: &args.target,
    };
    let offsets = reset::new_offsets(client, request, warnings).await?;

    if args.execute && !offsets.is_empty() {
        client.alter_share_offsets(group, &offsets).await?;
    }

    let applied = plan::ResetPlan::from([(group.to_owned(), offsets)]);
    if args.export {
        writeln!(out, "{}", plan::to_csv(&applied, true))?;
    } else {
        write!(out, "{}", reset::table(&applied))?;
    }
    Ok(())
}
