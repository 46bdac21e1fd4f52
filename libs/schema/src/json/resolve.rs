//! Resolves `$ref` among a schema and its registered references. Nothing is ever fetched.
//!
//! A first pass indexes all documents by name, `$id` and anchor, and records the base URI and the
//! draft of each subschema. A reference is then resolved against its subschema's base URI, or else
//! taken as the literal name of a dependency. Its fragment is a JSON pointer or an anchor.

use crate::Error;
use jsonschema::{Draft, uri};
use millrace_limits::WorkBudget;
use serde_json::Value;
use std::collections::HashMap;
use std::rc::Rc;

/// The base of relative references in a schema without `$id`.
const DEFAULT_BASE: &str = "registry://schemas/";
/// Every nested `$id` and anchor stores a copy of its base.
const MAX_URI_BYTES: usize = 2048;
pub const MAX_SUBSCHEMAS: usize = 50_000;

/// Keywords whose value is a subschema or a list of subschemas.
const APPLICATORS: [&str; 16] = [
    "additionalItems",
    "additionalProperties",
    "allOf",
    "anyOf",
    "contains",
    "contentSchema",
    "else",
    "if",
    "items",
    "not",
    "oneOf",
    "prefixItems",
    "propertyNames",
    "then",
    "unevaluatedItems",
    "unevaluatedProperties",
];
const SCHEMA_MAPS: [&str; 6] = [
    "$defs",
    "definitions",
    "dependencies",
    "dependentSchemas",
    "patternProperties",
    "properties",
];

pub fn draft_of(schema: &Value, default: Draft) -> Draft {
    let declared = schema["$schema"].as_str().unwrap_or_default();
    let drafts = [
        ("/draft-04/", Draft::Draft4),
        ("/draft-06/", Draft::Draft6),
        ("/draft-07/", Draft::Draft7),
        ("/2019-09/", Draft::Draft201909),
        ("/2020-12/", Draft::Draft202012),
    ];
    let known = drafts.iter().find(|(name, _)| declared.contains(name));
    known.map_or(default, |(_, draft)| *draft)
}

/// A subschema's JSON, with the draft and the base URI that apply to it.
#[derive(Clone)]
pub struct Subschema<'a> {
    pub schema: &'a Value,
    pub draft: Draft,
    base: Rc<str>,
}

impl<'a> Subschema<'a> {
    /// Returns whether the draft is 7 or older. In those, `$ref` hides the keywords beside it.
    pub fn is_classic(&self) -> bool {
        matches!(self.draft, Draft::Draft4 | Draft::Draft6 | Draft::Draft7)
    }

    fn inner(&self, schema: &'a Value) -> Self {
        Subschema {
            schema,
            ..self.clone()
        }
    }
}

/// An index of the subschemas that references can point to, in a schema and its dependencies.
#[derive(Default)]
pub struct Resolver<'a> {
    subschemas: HashMap<*const Value, Subschema<'a>>,
    /// The targets by URI, or by URI and anchor. Dependencies are also under their literal names.
    targets: HashMap<String, Subschema<'a>>,
    /// The subschemas that declare each dynamic anchor. `$recursiveAnchor` has the empty name.
    dynamic_anchors: HashMap<&'a str, Vec<Subschema<'a>>>,
}

impl<'a> Resolver<'a> {
    /// Returns the resolver and the located root.
    pub fn new(
        root: &'a Value,
        references: &'a [(&str, Value)],
        budget: &WorkBudget,
    ) -> Result<(Self, Subschema<'a>), Error> {
        let mut resolver = Resolver::default();
        let root = resolver.add_document(root, DEFAULT_BASE.into(), Draft::Draft7, budget)?;
        for (name, document) in references {
            let base = join(&root.base, name).unwrap_or_else(|| DEFAULT_BASE.into());
            let located = resolver.add_document(document, base, root.draft, budget)?;
            let name = name.trim_end_matches('#').to_owned();
            resolver.targets.entry(name).or_insert(located);
        }
        // With the root's declarations first, resolving a dynamic reference needs no search.
        for declarations in resolver.dynamic_anchors.values_mut() {
            declarations.sort_by_key(|declaration| declaration.base != root.base);
        }
        Ok((resolver, root))
    }

    fn add_document(
        &mut self,
        schema: &'a Value,
        base: Rc<str>,
        draft: Draft,
        budget: &WorkBudget,
    ) -> Result<Subschema<'a>, Error> {
        let name = base.to_string();
        let draft = draft_of(schema, draft);
        let located = self.add(
            Subschema {
                schema,
                draft,
                base,
            },
            budget,
        )?;
        for name in [name, located.base.to_string()] {
            self.targets.entry(name).or_insert_with(|| located.clone());
        }
        Ok(located)
    }

    fn add(
        &mut self,
        mut located: Subschema<'a>,
        budget: &WorkBudget,
    ) -> Result<Subschema<'a>, Error> {
        if self.subschemas.len() >= MAX_SUBSCHEMAS {
            return Err(too_many_subschemas());
        }

        // A subschema with its own ID changes the base URI.
        let schema = located.schema;
        let id = schema[located.draft.id_keyword()]
            .as_str()
            .filter(|_| !located.is_classic() || schema.get("$ref").is_none());
        let (path, id_anchor) = split_fragment(id.unwrap_or_default());
        if !path.is_empty()
            && let Some(base) = join(&located.base, path)
        {
            budget.spend(2 * base.len())?;
            located.base = base;
            located.draft = draft_of(schema, located.draft);
            let entry = self.targets.entry(located.base.to_string());
            entry.or_insert_with(|| located.clone());
        }

        // Register the anchors that references can point to.
        let dynamic = schema["$dynamicAnchor"].as_str();
        let anchors = [Some(id_anchor), schema["$anchor"].as_str(), dynamic];
        for anchor in anchors.into_iter().flatten().filter(|a| !a.is_empty()) {
            budget.spend(located.base.len())?;
            let entry = self.targets.entry(format!("{}#{anchor}", located.base));
            entry.or_insert_with(|| located.clone());
        }
        if let Some(anchor) = dynamic_anchor(schema) {
            let declarations = self.dynamic_anchors.entry(anchor).or_default();
            declarations.push(located.clone());
        }

        self.subschemas.insert(schema, located.clone());
        for (keyword, value) in schema.as_object().into_iter().flatten() {
            let children: Vec<&Value> = match value {
                Value::Object(map) if SCHEMA_MAPS.contains(&&**keyword) => map.values().collect(),
                _ if !APPLICATORS.contains(&&**keyword) => continue,
                Value::Array(list) => list.iter().collect(),
                _ => vec![value],
            };
            for child in children.into_iter().filter(|child| child.is_object()) {
                self.add(located.inner(child), budget)?;
            }
        }
        Ok(located)
    }

    /// Returns a subschema of `parent` with its draft and base URI.
    pub fn locate(&self, parent: &Subschema<'a>, schema: &'a Value) -> Subschema<'a> {
        let known = self.subschemas.get(&std::ptr::from_ref(schema));
        known.cloned().unwrap_or_else(|| parent.inner(schema))
    }

    pub fn resolve(&self, from: &Subschema<'a>, reference: &str) -> Result<Subschema<'a>, Error> {
        self.lookup(from, reference).ok_or_else(|| {
            Error(format!(
                "the $ref \"{reference:.200}\" is neither in the schema nor among its references"
            ))
        })
    }

    fn lookup(&self, from: &Subschema<'a>, reference: &str) -> Option<Subschema<'a>> {
        let (path, fragment) = split_fragment(reference);
        let resource = match path {
            "" => self.targets.get(&*from.base)?,
            _ => (join(&from.base, path).and_then(|uri| self.targets.get(&*uri)))
                .or_else(|| self.targets.get(path))?,
        };
        let fragment = percent_decode(fragment)?;
        if fragment.is_empty() || fragment.starts_with('/') {
            return Some(self.locate(resource, resource.schema.pointer(&fragment)?));
        }
        let anchor = format!("{}#{fragment}", resource.base);
        self.targets.get(&anchor).cloned()
    }

    /// Resolves `$dynamicRef` or `$recursiveRef`. The outermost declaration of the anchor wins,
    /// which is known without a record if the root has one or if there is only one.
    pub fn resolve_dynamic(
        &self,
        root: &Subschema<'a>,
        from: &Subschema<'a>,
        reference: &str,
    ) -> Result<Subschema<'a>, Error> {
        let target = self.resolve(from, reference)?;
        let anchor = dynamic_anchor(target.schema).filter(|a| *a == split_fragment(reference).1);
        let Some(declarations) = anchor.and_then(|anchor| self.dynamic_anchors.get(anchor)) else {
            return Ok(target);
        };
        match declarations.first().filter(|other| other.base == root.base) {
            Some(outermost) => Ok(outermost.clone()),
            None if declarations.len() == 1 => Ok(target),
            None => Err(Error(format!(
                "the dynamic reference \"{reference:.200}\" has several possible targets; \
                 declare its anchor in the root schema"
            ))),
        }
    }
}

pub fn too_many_subschemas() -> Error {
    Error(format!(
        "the schema has more than {MAX_SUBSCHEMAS} subschemas"
    ))
}

fn dynamic_anchor(schema: &Value) -> Option<&str> {
    let recursive = (schema["$recursiveAnchor"] == true).then_some("");
    schema["$dynamicAnchor"].as_str().or(recursive)
}

fn split_fragment(reference: &str) -> (&str, &str) {
    reference.split_once('#').unwrap_or((reference, ""))
}

fn join(base: &str, reference: &str) -> Option<Rc<str>> {
    let base = uri::from_str(base).ok()?;
    let joined = uri::resolve_against(&base.borrow(), split_fragment(reference).0).ok()?;
    (joined.as_str().len() <= MAX_URI_BYTES).then(|| joined.as_str().into())
}

fn percent_decode(text: &str) -> Option<String> {
    let mut parts = text.split('%');
    let mut bytes = Vec::from(parts.next()?);
    for part in parts {
        let (digits, rest) = part.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(digits, 16).ok()?);
        bytes.extend(rest.bytes());
    }
    String::from_utf8(bytes).ok()
}
