//! `millracectl schema`, for any registry with Confluent's API.

use crate::output::{self, Value, fields};
use crate::records::schemas;
use crate::session::Session;
use crate::settings::REGISTRY;
use crate::{completion, input};
use anyhow::{Context as _, Result, bail, ensure};
use clap::{Args, Subcommand, value_parser};
use millrace_admin::registry::RegistryClient;
use millrace_admin::rest::{Method, RestClient};
use serde_json::{Value as Json, json};
use std::path::PathBuf;

const LEVELS: [&str; 7] = [
    "BACKWARD",
    "BACKWARD_TRANSITIVE",
    "FORWARD",
    "FORWARD_TRANSITIVE",
    "FULL",
    "FULL_TRANSITIVE",
    "NONE",
];

#[derive(Subcommand)]
pub enum Command {
    /// List the latest version of each subject, or all versions of one.
    #[command(alias = "ls")]
    List {
        /// The subject, such as `orders-value`.
        #[arg(add = completion::subjects())]
        subject: Option<String>,
    },
    /// Print a schema.
    #[command(alias = "describe")]
    Get {
        /// The subject.
        #[arg(required_unless_present = "id", add = completion::subjects())]
        subject: Option<String>,
        /// The version. The default is the latest.
        #[arg(long, value_name = "N", value_parser = value_parser!(i32).range(1..))]
        version: Option<i32>,
        /// The schema's ID, instead of a subject.
        #[arg(long, conflicts_with_all = ["subject", "version"])]
        id: Option<i32>,
    },
    /// Print an example record for a subject's latest schema, as a line for `produce`.
    Example {
        /// The subject, such as `orders-value`.
        #[arg(add = completion::subjects())]
        subject: String,
        /// The full name of a Protobuf message. The default is the schema's first.
        #[arg(long, value_name = "NAME")]
        message_type: Option<String>,
    },
    /// Add a schema to a subject, unless the subject already has it.
    #[command(alias = "create")]
    Register(SchemaOptions),
    /// Check that a schema is compatible with an existing subject, without registering it.
    Check(SchemaOptions),
    /// Show or set the compatibility level.
    Compatibility {
        /// The subject. Without one, the level is the registry's default.
        #[arg(add = completion::subjects())]
        subject: Option<String>,
        /// The new level.
        #[arg(long, value_name = "LEVEL", value_parser = LEVELS, ignore_case = true)]
        set: Option<String>,
    },
    /// Delete a subject or one of its versions. Existing records can still be decoded.
    Delete {
        /// The subject.
        #[arg(add = completion::subjects())]
        subject: String,
        /// Only this version.
        #[arg(long, value_name = "N", value_parser = value_parser!(i32).range(1..))]
        version: Option<i32>,
        /// Erase schemas that were deleted before. Their records can then not be decoded.
        #[arg(long)]
        permanent: bool,
    },
}

#[derive(Args)]
pub struct SchemaOptions {
    /// The subject, such as `orders-value`.
    #[arg(add = completion::subjects())]
    subject: String,
    /// The file with the schema, or - for standard input.
    #[arg(short, long)]
    file: PathBuf,
    /// The schema's language. The default follows from the extension .avsc, .proto or .json.
    #[arg(long = "type", value_name = "TYPE")]
    #[arg(value_parser = ["avro", "protobuf", "json"], ignore_case = true)]
    format: Option<String>,
    /// A schema that this one imports. This option can be repeated.
    #[arg(long, value_name = "NAME=SUBJECT:VERSION", value_parser = parse_reference)]
    reference: Vec<Json>,
}

fn parse_reference(text: &str) -> Result<Json> {
    let parse = || {
        let (name, target) = text.split_once('=')?;
        let (subject, version) = target.rsplit_once(':')?;
        Some(json!({"name": name, "subject": subject, "version": version.parse::<i32>().ok()?}))
    };
    parse().context("expected NAME=SUBJECT:VERSION")
}

impl SchemaOptions {
    fn request_body(&self) -> Result<Json> {
        let extension = self
            .file
            .extension()
            .and_then(|extension| extension.to_str());
        let format = match (self.format.as_deref(), extension) {
            (Some(format), _) => format,
            (None, Some("avsc" | "avro")) => "avro",
            (None, Some("proto")) => "protobuf",
            (None, Some("json")) => "json",
            _ => bail!("cannot tell the schema's language from its file name; give --type"),
        };
        let schema = input::read_file(&self.file)?;
        Ok(json!({
            "schemaType": format.to_uppercase(),
            "schema": schema,
            "references": self.reference,
        }))
    }
}

async fn example(subject: &str, message_type: Option<&str>, session: &Session) -> Result<()> {
    let mut registry = RegistryClient(session.settings()?.rest(&REGISTRY)?);
    let found = registry.latest(subject).await?;
    let example =
        schemas::parse(&found)?.example(message_type, &millrace_schema::cost::unlimited())?;
    if let Some(problem) = example.problem {
        output::note(format!("warning: edit the example: {problem}"));
    }

    let result = fields! { id: found.id, example: example.json };
    session.output.print_or(&result, &example.json)
}

pub async fn run(command: Command, session: &Session) -> Result<()> {
    let registry = &mut session.settings()?.rest(&REGISTRY)?;
    match command {
        Command::List { subject } => session.print(&list(registry, subject).await?),
        Command::Example {
            subject,
            message_type,
        } => example(&subject, message_type.as_deref(), session).await,
        Command::Get {
            subject,
            version,
            id,
        } => {
            let found = match id {
                Some(id) => {
                    registry
                        .get(&["schemas", "ids", &id.to_string()], &[])
                        .await?
                }
                None => get_version(registry, &subject.unwrap_or_default(), version).await?,
            };

            let text = found["schema"]
                .as_str()
                .context("the response has no schema")?;
            let result = fields! {
                subject: found["subject"],
                version: found["version"],
                id: found["id"].as_i64().or(id.map(i64::from)),
                type: schema_type(&found),
                references: found["references"].as_array().cloned().unwrap_or_default(),
                schema: text,
            };
            session.output.print_or(&result, text)
        }
        Command::Register(options) => {
            let subject = &options.subject;
            let body = options.request_body()?;
            let path = ["subjects", subject, "versions"];
            let registered: Json = registry.call(Method::POST, &path, &[], Some(&body)).await?;
            let id = registered["id"]
                .as_i64()
                .context("the response has no schema ID")?;
            let text = format!("schema {id} registered in subject {subject}");
            session
                .output
                .print_or(&fields! { subject: subject, id: id }, &text)
        }
        Command::Check(options) => check(registry, &options, session).await,
        Command::Compatibility { subject, set } => {
            let path = Vec::from_iter(["config"].into_iter().chain(subject.as_deref()));
            if let Some(level) = set {
                let body = json!({"compatibility": level.to_uppercase()});
                registry
                    .call::<Json>(Method::PUT, &path, &[], Some(&body))
                    .await?;
            }
            let config: Json = registry.get(&path, &[("defaultToGlobal", "true")]).await?;
            session
                .print(&fields! { subject: subject, compatibility: config["compatibilityLevel"] })
        }
        Command::Delete {
            subject,
            version,
            permanent,
        } => {
            let version = version.map(|version| version.to_string());
            let mut path = vec!["subjects", &subject];
            let mut name = subject.clone();
            if let Some(version) = &version {
                path.extend(["versions", version]);
                name += &format!(" version {version}");
            }

            let verb = if permanent {
                "permanently erase"
            } else {
                "delete"
            };
            session.confirm_on(&format!("{verb} subject {name}"), registry.url())?;
            let query = [("permanent", &*permanent.to_string())];
            registry
                .call::<Json>(Method::DELETE, &path, &query, None)
                .await?;
            session.done("subject", &name, "deleted")
        }
    }
}

/// The API omits the type of an Avro schema.
fn schema_type(found: &Json) -> &str {
    found["schemaType"].as_str().unwrap_or("AVRO")
}

async fn get_version(
    registry: &mut RestClient,
    subject: &str,
    version: Option<i32>,
) -> Result<Json> {
    let version = version.map_or("latest".to_owned(), |version| version.to_string());
    Ok(registry
        .get(&["subjects", subject, "versions", &version], &[])
        .await?)
}

async fn list(registry: &mut RestClient, subject: Option<String>) -> Result<Value> {
    let versions: Vec<(String, Option<i32>)> = match subject {
        Some(subject) => {
            let versions: Vec<i32> = registry
                .get(&["subjects", &subject, "versions"], &[])
                .await?;
            versions
                .into_iter()
                .map(|version| (subject.clone(), Some(version)))
                .collect()
        }
        None => {
            let subjects: Vec<String> = registry.get(&["subjects"], &[]).await?;
            subjects
                .into_iter()
                .map(|subject| (subject, None))
                .collect()
        }
    };
    let mut rows = Vec::new();
    for (subject, version) in versions {
        let found = get_version(registry, &subject, version).await?;
        rows.push(fields! {
            subject: subject,
            version: found["version"],
            id: found["id"],
            type: schema_type(&found),
        });
    }
    Ok(rows.into())
}

async fn check(
    registry: &mut RestClient,
    options: &SchemaOptions,
    session: &Session,
) -> Result<()> {
    let subject = &options.subject;
    let body = options.request_body()?;
    // The registry finds every schema compatible with a subject that does not exist.
    get_version(registry, subject, None).await?;
    let path = ["compatibility", "subjects", subject, "versions"];
    let query = [("verbose", "true")];
    let verdict: Json = registry
        .call(Method::POST, &path, &query, Some(&body))
        .await?;
    let is_compatible = verdict["is_compatible"] == true;
    let reasons = verdict["messages"].as_array().into_iter().flatten();
    let reasons = Vec::from_iter(reasons.filter_map(Json::as_str));
    let text = if is_compatible {
        "compatible".to_owned()
    } else {
        reasons.join("\n")
    };
    session.output.print_or(
        &fields! { compatible: is_compatible, reasons: reasons },
        &text,
    )?;
    ensure!(
        is_compatible,
        "the schema is not compatible with subject {subject}"
    );
    Ok(())
}
