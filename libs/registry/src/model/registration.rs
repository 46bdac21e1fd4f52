//! Registering a schema, and finding one that is registered.
//!
//! The schema is first parsed and rewritten in its canonical or normalized form. If the subject
//! already has that schema, the registration returns its id and changes nothing. Otherwise it must
//! pass the compatibility check, and becomes the next version. It gets the id of an identical
//! schema in its context, or else the next unused id. In the mode IMPORT, the client chooses the
//! id, the text is kept, and neither compatibility nor Avro's defaults are checked.
//! Protobuf source is rewritten only if it is normalized.

use super::parser::{self, invalid};
use super::{
    Change, Definition, Mode, Outcome, Plan, SchemaParser, State, SubjectVersion, context,
    not_permitted, require_writable, violations,
};
use crate::error::{ErrorKind, Result};
use millrace_schema::protobuf::TextForm;
use millrace_schema::{Format, MAX_DEPENDENCIES, Schema};
use serde::{Deserialize, Serialize};

/// How many of a subject's newest versions are parsed to find an equivalent schema with other text.
const MAX_PARSED_VERSIONS: usize = 50;

/// Units charged to a request's work budget for each byte of a schema that is converted back to
/// text for a comparison. The size of the schema's canonical form stands in for that text's.
const PRINT_UNITS: usize = 8;

/// A request to add a schema to a subject. Lookups and compatibility checks use it too.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Registration {
    pub subject: String,
    pub definition: Definition,
    /// The default is the subject's setting.
    pub normalize: Option<bool>,
    /// Only for the mode IMPORT.
    pub id: Option<i32>,
    pub version: Option<i32>,
}

/// A valid schema, in the form in which it would be stored.
pub struct Candidate {
    pub schema: Schema,
    definition: Definition,
    is_normalized: bool,
    protobuf_form: TextForm,
    spelling: Spelling,
}

/// How a version that is searched for spells its Protobuf maps, compared with the candidate.
#[derive(Clone, Copy)]
enum Spelling {
    Same,
    OtherWithSameIndexes,
    OtherWithOtherIndexes,
}

impl Registration {
    pub fn new(subject: &str, definition: Definition) -> Registration {
        Registration {
            subject: subject.to_owned(),
            definition,
            normalize: None,
            id: None,
            version: None,
        }
    }

    /// Parses the schema, and pins each reference to a latest version to that version's number.
    pub fn candidate(&self, state: &State, parser: &SchemaParser) -> Result<Candidate> {
        if [self.id, self.version]
            .into_iter()
            .flatten()
            .any(|number| number < 1)
        {
            return Err(invalid("its id and version must be positive"));
        }

        let mut definition = self.definition.clone();
        if definition.references.len() > MAX_DEPENDENCIES {
            return Err(invalid(format!(
                "it has more than {MAX_DEPENDENCIES} references"
            )));
        }
        for reference in &mut definition.references {
            // An imported version may refer to a soft-deleted one. `check_new` rejects a new one.
            let with_deleted = reference.version > 0;
            reference.version =
                parser::resolve(state, &self.subject, reference, with_deleted)?.version;
        }

        let schema = parser.parse(state, &self.subject, &definition)?;
        let is_normalized = self
            .normalize
            .or(state.config(Some(&self.subject)).normalize)
            == Some(true);
        let protobuf_form = self.protobuf_form(&schema, is_normalized);
        definition.text = match &schema {
            Schema::Protobuf(schema) => schema.text(protobuf_form),
            _ => stored_text(&schema, is_normalized),
        };
        if is_normalized {
            definition.references.sort();
        }

        Ok(Candidate {
            schema,
            definition,
            is_normalized,
            protobuf_form,
            spelling: Spelling::Same,
        })
    }

    /// A serializer adapts its message indexes only to the normalization that it has asked for, and
    /// not to the subject's setting. That setting does not apply to an import. The Python and
    /// .NET serializers, which send a descriptor, never adapt their indexes.
    fn protobuf_form(&self, schema: &Schema, is_normalized: bool) -> TextForm {
        let is_descriptor = matches!(schema, Schema::Protobuf(schema) if schema.is_descriptor());
        match (self.normalize, self.id) {
            (Some(true), _) if is_descriptor => TextForm::NormalizedWithSameIndexes,
            (Some(true), _) => TextForm::Normalized,
            (_, None) if is_normalized => TextForm::NormalizedWithSameIndexes,
            _ => TextForm::AsSent,
        }
    }

    /// Like [`Self::find`], for a client that does not register. Confluent's Java serializer
    /// spells Protobuf maps differently than the source that someone else has registered for it.
    pub fn look_up<'a>(
        &self,
        state: &'a State,
        parser: &SchemaParser,
        mut candidate: Candidate,
        with_deleted: bool,
    ) -> Result<&'a SubjectVersion> {
        let is_protobuf = self.definition.format == Format::Protobuf;
        let is_as_sent = candidate.protobuf_form == TextForm::AsSent;
        let mut find = |spelling| {
            candidate.spelling = spelling;
            self.find(state, parser, &candidate, with_deleted)
        };
        let mut found = find(Spelling::Same);
        // The normalized forms already allow for the spelling.
        if found.is_none() && is_protobuf && is_as_sent {
            found = find(Spelling::OtherWithSameIndexes);
        }
        found.ok_or_else(|| {
            let mut message = format!("subject {} does not have this schema", self.subject);
            if is_protobuf && let Some(other) = find(Spelling::OtherWithOtherIndexes) {
                message += &format!(
                    ": version {} has the other spelling of its maps (map<> or an entry message), \
                     so the indexes of nested messages differ; let the serializer register its \
                     own spelling once, or declare the nested messages before the maps",
                    other.version
                );
            }
            ErrorKind::SchemaNotFound.error(message)
        })
    }

    /// Returns the newest version of the subject that has the candidate's schema, and the requested
    /// id and number if there are any.
    fn find<'a>(
        &self,
        state: &'a State,
        parser: &SchemaParser,
        candidate: &Candidate,
        with_deleted: bool,
    ) -> Option<&'a SubjectVersion> {
        let is_requested = |stored: &&SubjectVersion| {
            self.id.is_none_or(|id| id == stored.id)
                && self.version.is_none_or(|version| version == stored.version)
        };
        let versions = || {
            state
                .versions(&self.subject, with_deleted)
                .rev()
                .filter(is_requested)
        };
        // An imported version has the text that its clients send, which may not be canonical. That
        // does not help for Protobuf, where a normalizing client counts messages in another order.
        let identical = versions().find(|stored| {
            stored.definition == candidate.definition
                || stored.definition == self.definition
                    && self.definition.format != Format::Protobuf
        });
        let recent = || versions().take(MAX_PARSED_VERSIONS);
        identical
            .or_else(|| recent().find(|stored| candidate.is_equivalent(state, parser, stored)))
            .or_else(|| recent().find(|stored| candidate.is_inlined_form(state, parser, stored)))
    }

    /// Applies the rules that hold only for new schemas, and not for imported or known ones.
    pub fn check_new(
        &self,
        state: &State,
        parser: &SchemaParser,
        candidate: &Candidate,
    ) -> Result<()> {
        for reference in &candidate.definition.references {
            parser::resolve(state, &self.subject, reference, self.id.is_some())?;
        }
        match &candidate.schema {
            Schema::Avro(schema) if state.mode(Some(&self.subject)) != Mode::Import => {
                schema.check_defaults(&parser.budget).map_err(invalid)
            }
            _ => Ok(()),
        }
    }

    /// Returns the outcome if the registration would change nothing.
    pub fn existing(
        &self,
        state: &State,
        parser: &SchemaParser,
        candidate: &Candidate,
    ) -> Option<Outcome> {
        let known = self.find(state, parser, candidate, false)?;
        Some(Outcome {
            id: known.id,
            versions: vec![known.version],
        })
    }

    pub fn plan(&self, state: &State, parser: &SchemaParser) -> Result<Plan> {
        let subject = &self.subject;
        let mut candidate = self.candidate(state, parser)?;
        if let Some(outcome) = self.existing(state, parser, &candidate) {
            return Ok(Plan {
                changes: Vec::new(),
                outcome,
            });
        }

        // A search for an existing version that ran out of budget may have missed it.
        parser.budget.spend(1)?;
        self.check_new(state, parser, &candidate)?;
        require_writable(state, Some(subject))?;

        let last = state
            .versions(subject, true)
            .next_back()
            .map_or(0, |last| last.version);
        let exhausted = || not_permitted("no higher id or version is available");
        let version = self.version.or(last.checked_add(1)).ok_or_else(exhausted)?;

        let id = match (state.mode(Some(subject)), self.id) {
            (Mode::Import, Some(id)) => {
                self.check_import(state, parser, &candidate, id)?;
                // A Protobuf text may be a descriptor in base64, which is not for storing.
                if self.normalize != Some(true) && self.definition.format != Format::Protobuf {
                    candidate.definition.text.clone_from(&self.definition.text);
                }
                id
            }
            (Mode::Import, None) => return Err(not_permitted("id: required in the mode IMPORT")),
            (_, Some(_)) => return Err(not_permitted("id: allowed only in the mode IMPORT")),
            (_, None) if version - 1 != last => {
                return Err(invalid(format!("its version must follow version {last}")));
            }
            (_, None) => {
                let violations = violations(state, parser, subject, &candidate.schema, None)?;
                if !violations.is_empty() {
                    let message = format!("the schema is incompatible with subject {subject}");
                    return Err(ErrorKind::IncompatibleSchema
                        .error(format!("{message}: {}", violations.join("; "))));
                }
                state.id_for(context::of(subject), &candidate.definition)?
            }
        };

        // Readers parse the stored text, which can be more expensive than the submitted one.
        if candidate.definition != self.definition {
            parser.parse(state, subject, &candidate.definition)?;
        }

        let change = Change::Version(SubjectVersion {
            subject: subject.clone(),
            version,
            id,
            definition: candidate.definition,
            deleted: false,
            offset: 0,
        });
        Ok(Plan {
            changes: vec![change],
            outcome: Outcome {
                id,
                versions: vec![version],
            },
        })
    }

    /// Rejects an import that would give an existing id another schema, or a version another id.
    fn check_import(
        &self,
        state: &State,
        parser: &SchemaParser,
        candidate: &Candidate,
        id: i32,
    ) -> Result<()> {
        if state
            .by_id(context::of(&self.subject), id)
            .is_ok_and(|stored| !candidate.is_equivalent(state, parser, stored))
        {
            return Err(not_permitted(format!("id: {id} belongs to another schema")));
        }
        let mut versions = state.versions(&self.subject, true);
        match versions.find(|stored| Some(stored.version) == self.version && stored.id != id) {
            Some(stored) => Err(not_permitted(format!(
                "version: {} has the id {}",
                stored.version, stored.id
            ))),
            None => Ok(()),
        }
    }
}

impl Candidate {
    fn is_equivalent(&self, state: &State, parser: &SchemaParser, stored: &SubjectVersion) -> bool {
        let targets = |definition: &Definition| {
            let mut targets = Vec::from_iter(definition.references.iter().map(|reference| {
                (
                    reference.name.clone(),
                    reference.target(&stored.subject),
                    reference.version,
                )
            }));
            if self.is_normalized {
                targets.sort();
            }
            targets
        };
        let is_same = |schema: std::sync::Arc<Schema>| match (&self.schema, &*schema) {
            (Schema::Protobuf(sent), Schema::Protobuf(stored)) => match self.spelling {
                Spelling::Same => sent.matches(stored, self.protobuf_form),
                Spelling::OtherWithSameIndexes => sent.matches_except_for_spelling(stored),
                Spelling::OtherWithOtherIndexes => {
                    sent.matches_except_for_indexes(stored, self.protobuf_form)
                }
            },
            _ => stored_text(&schema, self.is_normalized) == self.definition.text,
        };
        stored.definition.format == self.definition.format
            && targets(&stored.definition) == targets(&self.definition)
            && parser
                .get_or_parse(state, stored)
                .is_ok_and(|schema| self.pay_for_comparison(parser, &schema) && is_same(schema))
    }

    /// Charges the texts that `is_equivalent` prints, and returns whether the budget covers them.
    fn pay_for_comparison(&self, parser: &SchemaParser, stored: &Schema) -> bool {
        let is_descriptor = matches!(&self.schema, Schema::Protobuf(sent) if sent.is_descriptor());
        if matches!(self.spelling, Spelling::Same) && !self.is_normalized && !is_descriptor {
            return true;
        }
        let bytes = self.schema.canonical().len() + stored.canonical().len();
        parser.budget.spend(bytes * PRINT_UNITS).is_ok()
    }

    /// Whether this is a stored Avro schema with the referenced types written out.
    fn is_inlined_form(
        &self,
        state: &State,
        parser: &SchemaParser,
        stored: &SubjectVersion,
    ) -> bool {
        let is_same = |schema: std::sync::Arc<Schema>| match &*schema {
            Schema::Avro(schema) => schema
                .inlined(self.is_normalized)
                .is_ok_and(|text| text == self.definition.text),
            _ => false,
        };
        self.definition.format == Format::Avro
            && self.definition.references.is_empty()
            && !stored.definition.references.is_empty()
            && parser.get_or_parse(state, stored).is_ok_and(is_same)
    }
}

fn stored_text(schema: &Schema, is_normalized: bool) -> String {
    if is_normalized {
        schema.normalized()
    } else {
        schema.canonical().to_owned()
    }
}
