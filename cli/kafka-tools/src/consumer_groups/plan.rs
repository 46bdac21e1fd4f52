//! Parsing and formatting for `--topic`, `--from-file`, `--export`, `--to-datetime` and
//! `--by-duration`. This module does no I/O.

use jiff::{Span, SpanRelativeTo, Timestamp, Unit};
use millrace_client::TopicPartition;
use std::collections::BTreeMap;

/// New offsets, by group.
pub type ResetPlan = BTreeMap<String, BTreeMap<TopicPartition, i64>>;

/// Parses `topic:0,1,2`.
pub fn parse_partitions(argument: &str) -> Result<Vec<TopicPartition>, String> {
    let mut parts = argument.split(':');
    let (Some(topic), Some(ids), None) = (parts.next(), parts.next(), parts.next()) else {
        return Err(format!(
            "invalid value '{argument}' for --topic: expected a topic and its partitions, as in \
             orders:0,1"
        ));
    };
    ids.split(',')
        .map(|id| match id.parse() {
            Ok(id) => Ok(TopicPartition::new(topic, id)),
            Err(_) => Err(format!(
                "invalid value '{argument}' for --topic: '{id}' is not a partition number"
            )),
        })
        .collect()
}

/// Parses an ISO 8601 date and time into Unix milliseconds. The default time zone is UTC.
pub fn parse_datetime_ms(text: &str) -> Result<i64, String> {
    let Some((_, time)) = text.split_once('T') else {
        return Err("java.text.ParseException: --to-datetime needs a date and a time, as in 2025-01-31T12:00:00.000".to_owned());
    };
    let zoned = if time.contains(['+', '-', 'Z']) {
        text.to_owned()
    } else {
        format!("{text}Z")
    };
    match zoned.parse::<Timestamp>() {
        Ok(timestamp) => Ok(timestamp.as_millisecond()),
        Err(_) => Err(format!(
            "java.text.ParseException: invalid time '{zoned}': expected a form like \
             2025-01-31T12:00:00.000"
        )),
    }
}

/// Parses `PnDTnHnMnS` into milliseconds. A day is 24 hours.
pub fn parse_duration_ms(text: &str) -> Result<i64, String> {
    let invalid = || {
        "invalid value for --by-duration: expected days, hours, minutes and seconds, as in P1DT2H30M".to_owned()
    };
    // Java allows a sign on each number, while ISO 8601 has one sign for the whole duration.
    if !text.trim_start_matches(['-', '+']).starts_with(['P', 'p']) {
        return Err(invalid());
    }
    let (sign, text) = match text.replacen("P-", "-P", 1) {
        text if text.starts_with('-') => (-1, text[1..].to_owned()),
        text => (1, text.trim_start_matches('+').to_owned()),
    };
    let span: Span = text.parse().map_err(|_| invalid())?;
    if span.get_years() != 0 || span.get_months() != 0 || span.get_weeks() != 0 {
        return Err(invalid());
    }
    let total = span.total((Unit::Millisecond, SpanRelativeTo::days_are_24_hours()));
    // The cast cannot overflow: a jiff span is limited to about 20,000 years.
    Ok(sign * total.map_err(|_| invalid())? as i64)
}

/// Parses CSV rows of `group,topic,partition,offset`. If `only_group` is given, the group column is
/// optional.
pub fn parse(csv: &str, only_group: Option<&str>) -> Result<ResetPlan, String> {
    let lines: Vec<Vec<String>> = csv
        .trim_end_matches(['\n', '\r'])
        .split('\n')
        .map(|line| split_fields(line.trim_end_matches('\r')))
        .collect();

    let mut plan = ResetPlan::new();
    for (number, fields) in lines.iter().enumerate() {
        let fields: Vec<&str> = fields.iter().map(String::as_str).collect();
        let (group, [topic, partition, offset]) = match (fields.as_slice(), only_group) {
            ([topic, partition, offset], Some(group)) => (group, [topic, partition, offset]),
            ([group, topic, partition, offset], _) => (*group, [topic, partition, offset]),
            (other, _) => {
                let expected = match only_group {
                    Some(_) => "topic,partition,offset or group,topic,partition,offset",
                    None => "group,topic,partition,offset",
                };
                return Err(format!(
                    "line {} of the plan has {} fields; expected {expected}",
                    number + 1,
                    other.len()
                ));
            }
        };

        let invalid_field = |value: &str, field_name: &str| {
            format!(
                "line {} of the plan: '{value}' is not a valid {field_name}",
                number + 1
            )
        };
        let partition = partition
            .trim()
            .parse()
            .map_err(|_| invalid_field(partition, "partition"))?;
        let offset = offset
            .trim()
            .parse()
            .map_err(|_| invalid_field(offset, "offset"))?;
        let tp = TopicPartition::new(*topic, partition);
        plan.entry(group.to_owned()).or_default().insert(tp, offset);
    }
    Ok(plan)
}

/// Splits a CSV line into fields. Inside quotes, a comma is literal and a doubled quote stands for
/// one quote.
fn split_fields(line: &str) -> Vec<String> {
    let mut fields = vec![String::new()];
    let mut quoted = false;
    let mut chars = line.chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            '"' if quoted && chars.next_if_eq(&'"').is_some() => push(&mut fields, '"'),
            '"' => quoted = !quoted,
            ',' if !quoted => fields.push(String::new()),
            c => push(&mut fields, c),
        }
    }
    fields
}

fn push(fields: &mut [String], c: char) {
    if let Some(field) = fields.last_mut() {
        field.push(c);
    }
}

/// Formats a plan as CSV that [`parse`] can read. The group column is omitted if `only_group` is
/// set.
pub fn to_csv(plan: &ResetPlan, only_group: bool) -> String {
    let mut csv = String::new();
    for (group, offsets) in plan {
        for (at, offset) in offsets {
            if !only_group {
                csv.push_str(&quote_field(group));
                csv.push(',');
            }
            let topic = quote_field(&at.topic);
            csv.push_str(&format!("{topic},{},{offset}\n", at.partition));
        }
    }
    csv
}

/// Quotes a field if needed. Like the CSV writer in Kafka's tool, this quotes any long field
/// without inspecting it.
fn quote_field(text: &str) -> String {
    const MAX_UNQUOTED_CHARS: usize = 24;
    if text.chars().count() <= MAX_UNQUOTED_CHARS && text.chars().all(|c| c > ',') {
        return text.to_owned();
    }
    format!("\"{}\"", text.replace('"', "\"\""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_topic_with_partitions() {
        assert_eq!(
            parse_partitions("t:0,2"),
            Ok(vec![
                TopicPartition::new("t", 0),
                TopicPartition::new("t", 2)
            ])
        );
        assert_eq!(
            parse_partitions("t:x"),
            Err("invalid value 't:x' for --topic: 'x' is not a partition number".to_owned())
        );
        assert_eq!(
            parse_partitions("a:b:c"),
            Err("invalid value 'a:b:c' for --topic: expected a topic and its partitions, as in orders:0,1".to_owned())
        );
    }

    #[test]
    fn time_without_zone_is_utc() {
        assert_eq!(parse_datetime_ms("1970-01-01T00:00:01.500"), Ok(1500));
        assert_eq!(parse_datetime_ms("1970-01-01T01:00:00.000+01:00"), Ok(0));
        assert_eq!(parse_datetime_ms("1970-01-01T00:00:01Z"), Ok(1000));
        assert!(parse_datetime_ms("1970-01-01").is_err());
        assert!(parse_datetime_ms("1970-13-01T00:00:00.000").is_err());
    }

    #[test]
    fn durations_use_java_syntax() {
        assert_eq!(parse_duration_ms("PT1H"), Ok(3_600_000));
        assert_eq!(parse_duration_ms("P1DT2M3.5S"), Ok(86_400_000 + 123_500));
        assert_eq!(parse_duration_ms("P-1D"), Ok(-86_400_000));
        for text in ["1h", "P1M", "P1Y", "P1W", "", "x"] {
            assert!(parse_duration_ms(text).is_err(), "{text}");
        }
    }

    #[test]
    fn plan_parses_with_and_without_group_column() {
        let one = parse("t1,0,3\r\nt2,1,99\n", Some("g")).expect("a plan");
        assert_eq!(one["g"][&TopicPartition::new("t2", 1)], 99);
        let two = parse("a,t,0,1\n\"b,c\",t,0,2\n", Some("g")).expect("a plan");
        assert_eq!(two["b,c"][&TopicPartition::new("t", 0)], 2);
        let check = |text: &str, group, expected: &str| {
            assert_eq!(parse(text, group), Err(expected.to_owned()));
        };
        check(
            "t,0,1",
            None,
            "line 1 of the plan has 3 fields; expected group,topic,partition,offset",
        );
        check(
            "t,x,1",
            Some("g"),
            "line 1 of the plan: 'x' is not a valid partition",
        );
        check(
            "t,0,1\nt,0,",
            Some("g"),
            "line 2 of the plan: '' is not a valid offset",
        );
    }

    #[test]
    fn exported_plan_round_trips() {
        let long = "a-topic-with-a-name-that-is-long";
        let mut plan = ResetPlan::new();
        for group in ["g", "a, \"b\""] {
            let offsets = plan.entry(group.to_owned()).or_default();
            offsets.insert(TopicPartition::new(long, 1), 5);
            offsets.insert(TopicPartition::new("t", 0), 7);
        }
        let exported = to_csv(&plan, false);
        assert!(
            exported.contains(&format!("g,\"{long}\",1,5\ng,t,0,7\n")),
            "{exported}"
        );
        assert_eq!(parse(&exported, None), Ok(plan.clone()));
        plan.remove("a, \"b\"");
        let exported = to_csv(&plan, true);
        assert_eq!(exported, format!("\"{long}\",1,5\nt,0,7\n"));
        assert_eq!(parse(&exported, Some("g")), Ok(plan));
    }
}
