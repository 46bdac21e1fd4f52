//! `kafka-acls`: adds, removes and lists ACLs. The output is Kafka's, but sorted.

mod options;
mod selection;
#[cfg(test)]
mod tests;

use crate::failure::{CommandError, Failure, describe_error};
use crate::{Output, args};
use millrace_client::Client;
use millrace_client::admin::{AclBinding, AclEntry, AclFilter, ResourcePattern};
use options::AclsArgs;
use selection::AclsByResource;
use std::collections::BTreeSet;
use std::io::{self, BufRead, Read as _};

/// Maximum length of the reply to a confirmation prompt.
const MAX_REPLY_BYTES: u64 = 1024;

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args: AclsArgs = args::parse(args)?;
    options::validate(&args)?;
    let client = args.connection.admin_client()?;
    let result = if args.add {
        add(&client, &args, out).await
    } else if args.remove {
        remove(&client, &args, out).await
    } else {
        list(&client, &args, out).await
    };
    result.map_err(|error| match error {
        CommandError::Client(error) => failure(&describe_error(&error)),
        CommandError::Local(failure) => failure,
    })
}

/// Scripts written for Kafka's tool look for this prefix on standard output.
fn failure(message: &str) -> Failure {
    Failure::on_stdout(format!("Error while executing ACL command: {message}"))
}

async fn add(client: &Client, args: &AclsArgs, out: &mut Output) -> Result<(), CommandError> {
    for (pattern, entries) in selection::changes(args)? {
        let existing: BTreeSet<AclBinding> = client
            .describe_acls(&AclFilter::for_pattern(&pattern))
            .await?
            .into_iter()
            .collect();
        let acls = entries.into_iter().map(|entry| AclBinding {
            pattern: pattern.clone(),
            entry,
        });
        let (duplicates, new): (Vec<_>, Vec<_>) = acls.partition(|acl| existing.contains(acl));
        for acl in duplicates {
            writeln!(out, "Acl {acl} already exists.")?;
        }
        if !new.is_empty() {
            let lines = entry_lines(new.iter().map(|acl| &acl.entry));
            writeln!(out, "Adding ACLs for resource `{pattern}`: \n {lines}")?;
            client.create_acls(&new).await?;
        }
    }
    Ok(())
}

async fn remove(client: &Client, args: &AclsArgs, out: &mut Output) -> Result<(), CommandError> {
    for (pattern, entries) in selection::changes(args)? {
        let prompt = removal_prompt(&pattern, &entries);
        if !args.force && !confirm(&prompt, &mut io::stdin().lock(), out)? {
            continue;
        }
        let filters = if entries.is_empty() {
            vec![AclFilter::for_pattern(&pattern)]
        } else {
            entries
                .iter()
                .map(|entry| AclFilter::for_entry(&pattern, entry))
                .collect()
        };
        client.delete_acls(&filters).await?;
    }
    Ok(())
}

/// The wording is Kafka's, because scripts wait for it before they reply.
fn removal_prompt(pattern: &ResourcePattern, entries: &BTreeSet<AclEntry>) -> String {
    let action = if entries.is_empty() {
        "delete all ACLs for".to_owned()
    } else {
        format!("remove ACLs: \n {} from", entry_lines(entries))
    };
    format!("Are you sure you want to {action} resource filter `{pattern}`? (y/n)")
}

fn confirm(prompt: &str, input: &mut dyn BufRead, out: &mut Output) -> Result<bool, Failure> {
    writeln!(out, "{prompt}")?;
    out.flush()?;
    let mut reply = String::new();
    match input.take(MAX_REPLY_BYTES).read_line(&mut reply)? {
        0 => Err(failure(
            "standard input has no reply; pass --force to skip the confirmation",
        )),
        _ => Ok(reply.trim().eq_ignore_ascii_case("y")),
    }
}

async fn list(client: &Client, args: &AclsArgs, out: &mut Output) -> Result<(), CommandError> {
    let principals = selection::principals(&args.principal, "principal")?;
    let resources = selection::resources(args);
    let mut filters: Vec<AclFilter> = resources.iter().map(AclFilter::for_pattern).collect();
    if filters.is_empty() {
        filters.push(AclFilter::ANY);
    }
    let mut acls = Vec::new();
    for filter in &filters {
        acls.extend(client.describe_acls(filter).await?);
    }
    if principals.is_empty() {
        print_acls(&acls, out)?;
    }
    for principal in principals {
        writeln!(out, "ACLs for principal `{principal}`")?;
        print_acls(
            acls.iter().filter(|acl| acl.entry.principal == principal),
            out,
        )?;
    }
    Ok(())
}

fn print_acls<'a>(
    acls: impl IntoIterator<Item = &'a AclBinding>,
    out: &mut Output,
) -> io::Result<()> {
    let mut by_resource = AclsByResource::new();
    for AclBinding { pattern, entry } in acls.into_iter().cloned() {
        by_resource.entry(pattern).or_default().insert(entry);
    }
    for (pattern, entries) in &by_resource {
        let lines = entry_lines(entries);
        writeln!(out, "Current ACLs for resource `{pattern}`:\n{lines}")?;
    }
    Ok(())
}

fn entry_lines<'a>(entries: impl IntoIterator<Item = &'a AclEntry>) -> String {
    entries
        .into_iter()
        .map(|entry| format!("\t{entry}\n"))
        .collect()
}
