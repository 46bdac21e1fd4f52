//! Restores some topics, usually under new names beside the running ones.

use super::point::ChosenPoint;
use super::source::Source;
use super::survey::{SourceTopic, TopicSurvey};
use super::topics::MIRROR_CONFIG;
use super::{RestoreReport, RestoreRequest, RestoreTime, TopicChoice, is_reserved, notes};
use crate::RemoteStorage;
use crate::error::TaskError;
use crate::points::format_time;
use std::collections::BTreeSet;

impl RemoteStorage {
    pub(super) async fn restore_topics(
        &self,
        request: &RestoreRequest,
    ) -> Result<RestoreReport, TaskError> {
        self.check_choices(request)?;
        let source = Source::open(self, request).await?;
        let mut report = source.report();
        let point = source.choose_point(request.time, &mut report).await?;

        // All topics are found before any is created, so that a typo changes nothing.
        let mut surveys = Vec::new();
        for choice in &request.topics {
            let point = point.as_ref();
            let mut survey = survey_choice(&source, point, request, choice, &mut report).await?;

            // No copier fills a topic with another name, which would stay read-only.
            if choice.new_name != choice.name {
                survey
                    .topic
                    .configs
                    .retain(|name, _| !name.starts_with(MIRROR_CONFIG));
            }
            survey.topic.name = choice.new_name.clone();
            surveys.push(survey);
        }

        for survey in &surveys {
            let id = millrace_wire::uuid::random();
            self.create_topic(&source, survey, id, request, &mut report)
                .await?;
        }
        if report.topics.is_empty() {
            return Err(TaskError::Other(report.gaps.join("; ")));
        }

        if let Some(point) = point
            && surveys.iter().all(|survey| survey.point_ms.is_some())
        {
            point.describe(&mut report);
        }
        notes::add_for_topics(&mut report);
        Ok(report)
    }

    fn check_choices(&self, request: &RestoreRequest) -> Result<(), TaskError> {
        let image = self.metadata.image();
        let mut new_names = BTreeSet::new();
        for TopicChoice { name, new_name } in &request.topics {
            millrace_config::topic_name::check(new_name).map_err(TaskError::other)?;
            if request.takes_over || is_reserved(name) || is_reserved(new_name) {
                return Err(TaskError::other(
                    "a takeover, and the internal topics, are only part of restoring a whole cluster",
                ));
            }
            if image.topic(new_name).is_some() || !new_names.insert(new_name) {
                return Err(TaskError::Other(format!(
                    "topic {new_name} exists; restore it under another name with --as"
                )));
            }
        }
        Ok(())
    }
}

/// Finds a topic in the restore point. Unless the user has asked for a certain time, a topic that
/// the point lacks comes from its newest objects instead, for example after it was deleted.
async fn survey_choice(
    source: &Source,
    point: Option<&ChosenPoint>,
    request: &RestoreRequest,
    choice: &TopicChoice,
    report: &mut RestoreReport,
) -> Result<TopicSurvey, TaskError> {
    let name = &choice.name;
    let names_objects = request.topic_id.is_some() || request.before_recovery.is_some();
    let in_point = point.filter(|_| !names_objects).and_then(|chosen| {
        let topic = chosen.image.topic(name)?;
        chosen.point.topic(topic.id)?;
        Some(chosen.survey(source, SourceTopic::of(&chosen.image, topic)))
    });

    let in_point = match (in_point, request.time, point) {
        (in_point, RestoreTime::NewestRecords, _) => in_point,
        (Some(survey), ..) => return check_has_objects(survey.await?),
        (None, RestoreTime::At(_), Some(chosen)) => {
            let reason = match chosen.image.topic(name) {
                Some(_) => "was not tiered, and not in millrace.remote.storage.backup.topics",
                None => "did not exist",
            };
            return Err(TaskError::Other(format!(
                "at the restore point of {}, topic {name} {reason}",
                format_time(chosen.point.time_ms)
            )));
        }
        (None, ..) => None,
    };

    let found = source
        .find_topic(name, request.topic_id.as_deref(), report)
        .await;
    let (topic, in_point) = match (found, in_point) {
        (Err(TaskError::Other(_)), Some(in_point)) => return check_has_objects(in_point.await?),
        (found, in_point) => (found?, in_point),
    };
    let survey = TopicSurvey::take(source, topic).await?;
    match in_point {
        _ if !survey.is_empty() => Ok(survey),
        Some(in_point) => check_has_objects(in_point.await?),
        None => {
            let url = &report.source;
            let mut reasons = vec![format!("{url} has no readable objects of topic {name}")];
            reasons.append(&mut report.notes);
            Err(TaskError::Other(format!(
                "{}; if an earlier restore point has the topic, choose that with --at",
                reasons.join("; it has ")
            )))
        }
    }
}

/// Fails if the topic would be empty although it had records.
fn check_has_objects(survey: TopicSurvey) -> Result<TopicSurvey, TaskError> {
    if survey.is_empty() && !survey.gaps.is_empty() {
        let gaps = survey.gaps.join("; ");
        return Err(TaskError::Other(format!(
            "there is nothing to restore; the bucket lacks {gaps}"
        )));
    }
    Ok(survey)
}
