//! Writes consumed records as rows of a table, as JSON or YAML, or with a template.
//!
//! Decoded JSON is copied as text and never parsed, so that numbers keep all their digits.

use super::schemas::Schemas;
use super::template::{self, Template, TemplatePart};
use crate::output::{self, Format};
use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::{Args, ValueEnum};
use millrace_client::consumer::ConsumerRecord;
use serde_json::json;
use std::io::{self, IsTerminal as _, Write as _};

/// Stands for a null in a table or a template. The same text in a record is shown in quotes.
const NULL: &str = "<null>";

#[derive(Args)]
pub struct PrintOptions {
    /// Print only the values, one on each line. A pipe gets binary values as they are.
    #[arg(long)]
    pub values: bool,
    /// Print a line with %t topic, %p partition, %o offset, %T time, %k key, %v value, %h headers.
    #[arg(short = 'f', long = "format", value_name = "TEMPLATE")]
    #[arg(value_parser = template::parse, conflicts_with = "values")]
    template: Option<Template>,
    /// Print JSON lines with keys and values in base64, which `produce` restores byte for byte.
    #[arg(long, conflicts_with_all = ["values", "template", "key_encoding", "value_encoding"])]
    raw: bool,
    /// How to show values. `auto` tries the registry, then text, then base64.
    #[arg(long, value_name = "ENCODING", value_enum, default_value = "auto")]
    value_encoding: Encoding,
    /// How to show keys. `auto` tries the registry only if it has the subject TOPIC-key.
    #[arg(long, value_name = "ENCODING", value_enum, default_value = "auto")]
    key_encoding: Encoding,
}

#[derive(Clone, Copy, PartialEq, ValueEnum)]
enum Encoding {
    Auto,
    Registry,
    Base64,
}

/// A key, a value or a header's value as text.
struct Rendered {
    /// `None` for a null.
    text: Option<String>,
    encoding: Option<&'static str>,
    /// It is set if `text` is JSON that was decoded with this schema.
    schema_id: Option<i32>,
    /// The full name of the message, for Protobuf.
    message_type: Option<String>,
}

impl Rendered {
    fn without_schema(bytes: Option<&[u8]>, encoding: Encoding) -> Rendered {
        let rendered = bytes.map(|bytes| match millrace_admin::text::printable(bytes) {
            Some(text) if encoding != Encoding::Base64 => (text.to_owned(), "text"),
            _ => (STANDARD.encode(bytes), "base64"),
        });
        let (text, encoding) = rendered.unzip();
        Rendered {
            text,
            encoding,
            schema_id: None,
            message_type: None,
        }
    }

    fn json(&self) -> String {
        match (&self.text, self.schema_id) {
            (Some(json), Some(_)) => json.clone(),
            (text, _) => json!(text).to_string(),
        }
    }

    fn cell(&self) -> String {
        output::escape(&self.unescaped())
    }

    fn unescaped(&self) -> String {
        match (&self.text, self.encoding) {
            (None, _) => NULL.to_owned(),
            (Some(text), _) if text == NULL => format!("{text:?}"),
            (Some(text), Some("base64")) => format!("base64:{text}"),
            (Some(text), _) => text.clone(),
        }
    }
}

pub struct Printer {
    options: PrintOptions,
    format: Format,
    pub schemas: Schemas,
    /// The width of the column of topics, which a table has only for several topics.
    topic_width: Option<usize>,
    is_terminal: bool,
    pub printed: u64,
    /// The number of keys and values that did not match the schema that they name.
    pub undecoded: u64,
}

impl Printer {
    pub fn new(
        mut options: PrintOptions,
        mut format: Format,
        schemas: Schemas,
        topics: &[String],
    ) -> Result<Printer> {
        ensure!(
            options.template.is_none() || format == Format::Table,
            "give only one of --format and --output"
        );
        if options.raw {
            ensure!(format != Format::Yaml, "--raw prints JSON; drop --output");
            format = Format::Json;
            options.key_encoding = Encoding::Base64;
            options.value_encoding = Encoding::Base64;
        }

        let topic_width = topics
            .iter()
            .map(String::len)
            .fold("TOPIC".len(), usize::max);
        Ok(Printer {
            options,
            format,
            schemas,
            topic_width: (topics.len() > 1).then_some(topic_width),
            is_terminal: io::stdout().is_terminal(),
            printed: 0,
            undecoded: 0,
        })
    }

    /// Writes a record. Standard output is flushed at each line, so its offset can be committed.
    pub async fn print(&mut self, record: &ConsumerRecord) -> Result<()> {
        let value = self
            .render(
                record,
                "value",
                record.value.as_deref(),
                self.options.value_encoding,
            )
            .await?;
        let is_binary =
            value.encoding == Some("base64") && self.options.value_encoding != Encoding::Base64;

        let text = if self.options.values {
            ensure!(
                !is_binary || self.format == Format::Table,
                "the value at offset {} is binary; drop --values, or add --value-encoding base64",
                record.offset
            );
            match self.format {
                Format::Table if self.is_terminal => value.cell(),
                Format::Table if is_binary => {
                    return self.write_line(record.value.as_deref().unwrap_or_default());
                }
                Format::Table => value.text.unwrap_or_default(),
                Format::Json => escape_json(&value.json()),
                Format::Yaml => format!("--- {}", escape_json(&value.json())),
            }
        } else {
            let key = self
                .render(
                    record,
                    "key",
                    record.key.as_deref(),
                    self.options.key_encoding,
                )
                .await?;
            match self.format {
                Format::Table => match &self.options.template {
                    Some(template) => self.fill(template, record, &key, &value),
                    None => self.row(record, &key, &value),
                },
                Format::Json => {
                    let fields = fields(record, &key, &value)
                        .map(|(name, json)| format!("\"{name}\":{json}"));
                    format!("{{{}}}", Vec::from_iter(fields).join(","))
                }
                Format::Yaml => {
                    let fields =
                        fields(record, &key, &value).map(|(name, json)| format!("{name}: {json}"));
                    format!("---\n{}", Vec::from_iter(fields).join("\n"))
                }
            }
        };
        self.write_line(text.as_bytes())
    }

    fn write_line(&mut self, line: &[u8]) -> Result<()> {
        io::stdout().write_all(&[line, b"\n"].concat())?;
        self.printed += 1;
        Ok(())
    }

    async fn render(
        &mut self,
        record: &ConsumerRecord,
        part: &str,
        bytes: Option<&[u8]>,
        encoding: Encoding,
    ) -> Result<Rendered> {
        let place = || {
            format!(
                "the {part} at offset {} of {}-{}",
                record.offset, record.topic, record.partition
            )
        };

        let subject = format!("{}-{part}", record.topic);
        // Keys are often 64-bit integers, which also start with a zero byte.
        let needs_subject = part == "key" && encoding == Encoding::Auto;
        let decoded = match bytes.filter(|_| encoding != Encoding::Base64) {
            Some(bytes) => self.schemas.decode(&subject, bytes, needs_subject).await,
            None => Ok(None),
        };

        let advice = || format!("cannot decode {} (see --{part}-encoding base64)", place());
        if let Some(decoded) = decoded.with_context(advice)? {
            match decoded.json {
                Ok(json) => {
                    return Ok(Rendered {
                        // In valid JSON, these characters occur only between tokens.
                        text: Some(json.replace(['\n', '\r', '\t'], " ")),
                        encoding: Some(match decoded.format {
                            millrace_schema::Format::Avro => "avro",
                            millrace_schema::Format::Protobuf => "protobuf",
                            millrace_schema::Format::Json => "jsonschema",
                        }),
                        schema_id: Some(decoded.schema_id),
                        message_type: decoded.message_type,
                    });
                }
                // Without a subject, the bytes are probably an integer that only looks like an ID.
                Err(_)
                    if encoding == Encoding::Auto
                        && !self.schemas.has_subject(&subject).await? => {}
                Err(error) => {
                    output::note(format!("warning: {}: {error}", advice()));
                    self.undecoded += 1;
                }
            }
        }
        Ok(Rendered::without_schema(bytes, encoding))
    }

    fn fill(
        &self,
        template: &Template,
        record: &ConsumerRecord,
        key: &Rendered,
        value: &Rendered,
    ) -> String {
        let parts = template.0.iter().map(|part| {
            let text = match part {
                TemplatePart::Literal(character) => return character.to_string(),
                TemplatePart::Topic => record.topic.to_string(),
                TemplatePart::Partition => record.partition.to_string(),
                TemplatePart::Offset => record.offset.to_string(),
                TemplatePart::Timestamp => record.timestamp_ms.to_string(),
                TemplatePart::Key => key.unescaped(),
                TemplatePart::Value => value.unescaped(),
                TemplatePart::Headers => {
                    let pairs = headers(record)
                        .map(|(name, value)| format!("{name}={}", value.unescaped()));
                    Vec::from_iter(pairs).join(",")
                }
            };
            if self.is_terminal {
                output::escape(&text)
            } else {
                text
            }
        });
        parts.collect()
    }

    fn row(&self, record: &ConsumerRecord, key: &Rendered, value: &Rendered) -> String {
        let line = |[topic, partition, offset, time, key, value]: [&str; 6]| {
            let topic = self
                .topic_width
                .map(|width| format!("{topic:width$}  "))
                .unwrap_or_default();
            format!("{topic}{partition:9}  {offset:8}  {time:24}  {key:12}  {value}")
        };
        let mut text = String::new();
        if self.printed == 0 {
            text = line(["TOPIC", "PARTITION", "OFFSET", "TIME", "KEY", "VALUE\n"]);
        }
        let time = output::time(record.timestamp_ms).unwrap_or_else(|| "-".to_owned());
        text += &line([
            &record.topic,
            &record.partition.to_string(),
            &record.offset.to_string(),
            &time,
            &key.cell(),
            &value.cell(),
        ]);
        for (name, value) in headers(record) {
            text += &format!("\n{:11}{}: {}", "", output::escape(&name), value.cell());
        }
        text
    }
}

fn headers(record: &ConsumerRecord) -> impl Iterator<Item = (String, Rendered)> {
    record.headers.iter().map(|(name, value)| {
        let name = String::from_utf8_lossy(&name).into_owned();
        (
            name,
            Rendered::without_schema(value.as_deref(), Encoding::Auto),
        )
    })
}

/// Returns the name and the JSON text of each field. That text is also valid in YAML.
fn fields(
    record: &ConsumerRecord,
    key: &Rendered,
    value: &Rendered,
) -> impl Iterator<Item = (&'static str, String)> + use<> {
    let headers = record.headers.iter().map(|(name, value)| {
        let Rendered { text, encoding, .. } =
            Rendered::without_schema(value.as_deref(), Encoding::Auto);
        let mut header =
            json!({"name": String::from_utf8_lossy(&name), "value": text, "encoding": encoding});
        if str::from_utf8(&name).is_err() {
            header["name_base64"] = STANDARD.encode(&name).into();
        }
        header.to_string()
    });
    let message_types =
        [("key_message_type", key), ("value_message_type", value)].map(|(name, part)| {
            part.message_type
                .as_ref()
                .map(|message| (name, json!(message).to_string()))
        });

    [
        ("topic", json!(record.topic).to_string()),
        ("partition", record.partition.to_string()),
        ("offset", record.offset.to_string()),
        ("timestamp_ms", record.timestamp_ms.to_string()),
        ("key", key.json()),
        ("key_encoding", json!(key.encoding).to_string()),
        ("key_schema_id", json!(key.schema_id).to_string()),
        ("value", value.json()),
        ("value_encoding", json!(value.encoding).to_string()),
        ("value_schema_id", json!(value.schema_id).to_string()),
        (
            "headers",
            format!("[{}]", Vec::from_iter(headers).join(",")),
        ),
    ]
    .into_iter()
    .chain(message_types.into_iter().flatten())
    .map(|(name, json)| (name, escape_json(&json)))
}

/// Escapes the characters that JSON allows in a string, but that YAML or a terminal interprets.
fn escape_json(json: &str) -> String {
    let mut escaped = String::with_capacity(json.len());
    for character in json.chars() {
        match character {
            '\u{7f}'..='\u{9f}' | '\u{2028}' | '\u{2029}' | '\u{fffe}' | '\u{ffff}' => {
                escaped += &format!("\\u{:04x}", u32::from(character));
            }
            _ => escaped.push(character),
        }
    }
    escaped
}
