//! `kafka-delegation-tokens`: creates, renews, expires and describes delegation tokens.
//!
//! The output has the lines of Kafka's tool, because scripts take the token from a fixed line. The
//! secret in `--hmac` is never repeated.

use crate::connect::Connection;
use crate::failure::Failure;
use crate::{Output, args};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use clap::{ArgGroup, Parser};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use millrace_client::Client;
use millrace_client::admin::{DelegationToken, KafkaPrincipal};
use std::fmt::Display;
use std::io;

const ACTIONS: [&str; 4] = ["create", "renew", "expire", "describe"];

const HEADERS: [&str; 8] = [
    "TOKENID",
    "HMAC",
    "OWNER",
    "REQUESTER",
    "RENEWERS",
    "ISSUEDATE",
    "EXPIRYDATE",
    "MAXDATE",
];
const WIDTHS: [usize; 8] = [15, 30, 15, 15, 25, 15, 15, 15];

/// Manage delegation tokens. This needs a login by SASL or certificate in --command-config.
#[derive(Parser)]
#[command(name = "kafka-delegation-tokens")]
#[command(group = ArgGroup::new("action").args(ACTIONS).required(true))]
struct TokenArgs {
    #[command(flatten)]
    connection: Connection,
    /// Create a token, and print it with its secret.
    #[arg(long, requires = "max_life_time_period")]
    create: bool,
    /// Extend a token that is still valid.
    #[arg(long, requires = "hmac", requires = "renew_time_period")]
    renew: bool,
    /// Revoke a token, or set its expiry.
    #[arg(long, requires = "hmac", requires = "expiry_time_period")]
    expire: bool,
    /// List the tokens that you may see, with their secrets.
    #[arg(long)]
    describe: bool,
    /// The owner of the new token, which is you by default. With --describe, list only the tokens
    /// that this user owns, has requested or may renew; repeat the option for more users.
    #[arg(long, value_name = "User:name", conflicts_with_all = ["renew", "expire"])]
    owner_principal: Vec<KafkaPrincipal>,
    /// A user that may read, renew and expire the new token. Repeat the option for more users.
    #[arg(long, value_name = "User:name", conflicts_with_all = args::except(&ACTIONS, &["create"]))]
    renewer_principal: Vec<KafkaPrincipal>,
    /// The lifetime of the new token including renewals, or -1 for the broker's maximum.
    #[arg(long, value_name = "ms", conflicts_with_all = args::except(&ACTIONS, &["create"]))]
    max_life_time_period: Option<i64>,
    /// How long from now the renewed token is valid, or -1 for the broker's maximum.
    #[arg(long, value_name = "ms", conflicts_with_all = args::except(&ACTIONS, &["renew"]))]
    renew_time_period: Option<i64>,
    /// How long from now the token is valid, or -1 to revoke it.
    #[arg(long, value_name = "ms", conflicts_with_all = args::except(&ACTIONS, &["expire"]))]
    expiry_time_period: Option<i64>,
    /// The secret of the token to renew or expire.
    #[arg(long, value_name = "base64", conflicts_with_all = ["create", "describe"])]
    hmac: Option<String>,
}

impl TokenArgs {
    /// Decodes `--hmac` outside of clap, whose error would quote the secret.
    fn secret(&self) -> Result<Bytes, Failure> {
        BASE64_STANDARD
            .decode(self.hmac.as_deref().unwrap_or_default())
            .map(Bytes::from)
            .map_err(|_| Failure::usage("--hmac is not base64; copy it from the HMAC column"))
    }
}

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args: TokenArgs = args::parse(args)?;
    let client = args.connection.admin_client()?;

    // Each period is present exactly if its action was chosen.
    if let Some(lifetime_ms) = args.max_life_time_period {
        create(&client, &args, lifetime_ms, out).await?;
    } else if let Some(period_ms) = args.renew_time_period {
        let secret = args.secret()?;
        writeln!(out, "Renewing the token.")?;
        let expiry = date(client.renew_delegation_token(secret, period_ms).await?);
        writeln!(out, "Completed renew operation. New expiry date : {expiry}")?;
    } else if let Some(period_ms) = args.expiry_time_period {
        let secret = args.secret()?;
        writeln!(out, "Changing the token's expiry.")?;
        let expiry = date(client.expire_delegation_token(secret, period_ms).await?);
        writeln!(
            out,
            "Completed expire operation. New expiry date : {expiry}"
        )?;
    } else {
        writeln!(out, "Listing the tokens.")?;
        let tokens = client
            .describe_delegation_tokens(&args.owner_principal)
            .await?;
        write!(out, "Total number of tokens : {}", tokens.len())?;
        print_tokens(&tokens, out)?;
    }
    Ok(())
}

async fn create(
    client: &Client,
    args: &TokenArgs,
    lifetime_ms: i64,
    out: &mut Output,
) -> Result<(), Failure> {
    if args.owner_principal.len() > 1 {
        return Err(Failure::usage("--create takes only one --owner-principal"));
    }

    writeln!(out, "Creating a token.")?;
    let owner = args.owner_principal.first();
    let token = client
        .create_delegation_token(owner, &args.renewer_principal, lifetime_ms)
        .await?;
    writeln!(out, "Created delegation token with tokenId : {}", token.id)?;
    Ok(print_tokens(&[token], out)?)
}

fn print_tokens(tokens: &[DelegationToken], out: &mut Output) -> io::Result<()> {
    print_row(&HEADERS, out)?;
    for token in tokens {
        let renewers = Vec::from_iter(token.renewers.iter().map(KafkaPrincipal::to_string));
        let row = [
            token.id.clone(),
            BASE64_STANDARD.encode(&token.secret),
            token.owner.to_string(),
            token.requester.to_string(),
            format!("[{}]", renewers.join(", ")),
            date(token.issued_ms),
            date(token.expiry_ms),
            date(token.max_expiry_ms),
        ];
        print_row(&row, out)?;
    }
    Ok(())
}

/// Prints a row between two line breaks, as Kafka's tool does.
fn print_row(cells: &[impl Display], out: &mut Output) -> io::Result<()> {
    let padded: Vec<String> = cells
        .iter()
        .zip(WIDTHS)
        .map(|(cell, width)| format!("{cell:<width$}"))
        .collect();
    writeln!(out, "\n{}", padded.join(" "))
}

/// Formats a time in the local time zone. A time after the year 9999 remains a number.
fn date(time_ms: i64) -> String {
    let Ok(time) = Timestamp::from_millisecond(time_ms) else {
        return time_ms.to_string();
    };
    let local = time.to_zoned_datetime(TimeZone::system());
    local.strftime("%Y-%m-%dT%H:%M").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_action_needs_its_own_period_and_rejects_the_others() {
        for (line, is_valid) in [
            ("--create --max-life-time-period -1", true),
            ("--renew --hmac AA== --renew-time-period -1", true),
            ("--expire --hmac AA== --expiry-time-period -1", true),
            ("--describe --owner-principal User:a", true),
            ("--describe --owner-principal User:", false),
            ("--create", false),
            ("--expire --hmac AA==", false),
            ("--renew --renew-time-period -1", false),
            ("--renew --hmac AA== --expiry-time-period -1", false),
            ("--describe --max-life-time-period -1", false),
        ] {
            let words = Vec::from_iter(line.split(' ').map(str::to_owned));
            assert_eq!(args::parse::<TokenArgs>(&words).is_ok(), is_valid, "{line}");
        }
    }
}
