//! Parses the JSON of an Avro schema and its dependencies into one table of [`Types`].
//!
//! The dependencies come first, so that their names are known. A name gets its id when it first
//! appears, which allows recursive types and uses before the definition. Every name must be defined
//! by the end of its document, and may be defined again only with the same structure. The depth
//! limit of `serde_json` bounds the recursion.

mod attributes;

use super::model::{Field, Kind, Name, Type, TypeId, Types};
use super::text::{describe, join_path, parse_json, quote};
use super::{Logical, defaults};
use crate::{Dependency, Error};
use attributes::{Attributes, check_length, check_name, check_namespace};
use millrace_limits::WorkBudget;
use serde_json::Value;
use std::collections::{HashMap, HashSet};

/// Bounds the full names, each of which repeats a namespace that the text has only once.
const MAX_TOTAL_NAME_BYTES: usize = 16 * 1024 * 1024;

pub fn parse(
    text: &str,
    dependencies: &[Dependency],
    budget: &WorkBudget,
) -> Result<(Types, TypeId), Error> {
    let mut parser = Parser {
        is_in_dependency: true,
        ..Parser::default()
    };
    for dependency in dependencies {
        let in_reference = |error| Error(format!("reference {}: {error}", dependency.name));
        parser
            .document(&dependency.text, budget)
            .map_err(in_reference)?;
    }
    parser.is_in_dependency = false;
    let root = parser.document(text, budget).map_err(Error)?;
    budget.spend(parser.name_bytes + size_of_val(&parser.types.0[..]))?;
    Ok((parser.types, root))
}

#[derive(Clone, Copy, PartialEq)]
enum DefinitionState {
    /// The name has been used, and its definition may still follow.
    Missing,
    InProgress,
    Complete,
}

#[derive(Default)]
struct Parser {
    types: Types,
    names: HashMap<Name, (TypeId, DefinitionState)>,
    /// The names that were used before their definition, with the place of the first use.
    forward_references: Vec<(Name, String)>,
    /// The enclosing fields. An error leaves them in place for its message.
    path: Vec<String>,
    name_bytes: usize,
    is_in_dependency: bool,
}

impl Parser {
    fn document(&mut self, text: &str, budget: &WorkBudget) -> Result<TypeId, String> {
        let root = self
            .schema(parse_json(text, budget)?, "")
            .map_err(|message| format!("{}{message}", self.location()))?;
        for (name, location) in std::mem::take(&mut self.forward_references) {
            if self.definition(&name) == DefinitionState::Missing {
                return Err(format!(
                    "{location}the type {} is unknown; define it or add a reference to it",
                    quote(name.full())
                ));
            }
        }
        Ok(root)
    }

    fn location(&self) -> String {
        if self.path.is_empty() {
            String::new()
        } else {
            format!("{}: ", join_path(&self.path))
        }
    }

    fn definition(&self, name: &Name) -> DefinitionState {
        self.names
            .get(name)
            .map_or(DefinitionState::Missing, |(_, state)| *state)
    }

    fn add(&mut self, new: Type) -> TypeId {
        self.types.0.push(new);
        TypeId(self.types.0.len() - 1)
    }

    fn add_kind(&mut self, kind: Kind) -> TypeId {
        self.add(Type {
            kind,
            ..Type::default()
        })
    }

    fn name(&mut self, name: &str, namespace: &str) -> Result<Name, String> {
        let name = Name::new(name, namespace);
        check_length(name.full())?;
        self.count_name_bytes(name.full())?;
        Ok(name)
    }

    fn count_name_bytes(&mut self, name: &str) -> Result<(), String> {
        self.name_bytes += name.len();
        if self.name_bytes > MAX_TOTAL_NAME_BYTES {
            Err(format!("the names exceed {MAX_TOTAL_NAME_BYTES} bytes"))
        } else {
            Ok(())
        }
    }

    /// Returns the id of a name, which is reserved at the name's first appearance.
    fn id(&mut self, name: &Name) -> TypeId {
        if let Some((id, _)) = self.names.get(name) {
            return *id;
        }
        let id = self.add(Type {
            name: Some(name.clone()),
            ..Type::default()
        });
        self.names
            .insert(name.clone(), (id, DefinitionState::Missing));
        id
    }

    fn schema(&mut self, json: Value, namespace: &str) -> Result<TypeId, String> {
        match json {
            Value::String(name) => self.reference(&name, namespace),
            Value::Array(branches) => self.union(branches, namespace),
            Value::Object(attributes) => self.object(Attributes(attributes), namespace),
            other => Err(format!(
                "{other} is not a type; use a name, an object or an array"
            )),
        }
    }

    fn reference(&mut self, written: &str, namespace: &str) -> Result<TypeId, String> {
        if let Some(kind) = Kind::primitive(written) {
            return Ok(self.add_kind(kind));
        }
        let name = self.name(written, namespace)?;
        // A type without a namespace has no other spelling inside a namespace.
        let unqualified = Name::new(written, "");
        for candidate in [&name, &unqualified] {
            if self.definition(candidate) != DefinitionState::Missing {
                return Ok(self.id(candidate));
            }
        }
        if !self.names.contains_key(&name) {
            let location = self.location();
            self.count_name_bytes(&location)?;
            self.forward_references.push((name.clone(), location));
        }
        Ok(self.id(&name))
    }

    fn union(&mut self, branches: Vec<Value>, namespace: &str) -> Result<TypeId, String> {
        let mut ids = Vec::new();
        let mut seen = HashSet::new();
        for branch in branches {
            if branch.is_array() {
                return Err("a union cannot directly contain a union".to_owned());
            }
            let id = self.schema(branch, namespace)?;
            let name = self.types[id].full_name();
            if !seen.insert(name.to_owned()) {
                return Err(format!("a union contains {name} twice"));
            }
            ids.push(id);
        }
        Ok(self.add_kind(Kind::Union(ids)))
    }

    fn object(&mut self, mut attributes: Attributes, namespace: &str) -> Result<TypeId, String> {
        let keyword = attributes.text("type")?;
        let kind = match keyword.as_str() {
            "record" | "error" | "enum" | "fixed" => {
                return self.named(&keyword, attributes, namespace);
            }
            "array" => Kind::Array(self.schema(attributes.required("items")?, namespace)?),
            "map" => Kind::Map(self.schema(attributes.required("values")?, namespace)?),
            other => match Kind::primitive(other) {
                Some(kind) => kind,
                // Java allowed a name here before 1.12.
                None => return self.reference(other, namespace),
            },
        };
        let properties = attributes.into_type_properties();
        Ok(self.add(Type {
            logical: Logical::of(&kind, &properties),
            kind,
            properties,
            ..Type::default()
        }))
    }

    fn named(
        &mut self,
        keyword: &str,
        mut attributes: Attributes,
        enclosing: &str,
    ) -> Result<TypeId, String> {
        let namespace = attributes.optional_text("namespace");
        let namespace = namespace.as_deref().unwrap_or(enclosing);
        let name = self.name(&attributes.text("name")?, namespace)?;
        check_name(name.simple())?;
        check_namespace(name.namespace())?;
        if Kind::primitive(name.full()).is_some() {
            return Err(format!("{} is the name of a primitive type", name.full()));
        }
        let id = self.id(&name);
        let earlier = self.definition(&name);
        if earlier == DefinitionState::InProgress {
            return Err(format!("{} is defined again inside itself", name.full()));
        }
        self.names
            .insert(name.clone(), (id, DefinitionState::InProgress));
        let outer_path = self.path.len();
        if outer_path == 0 {
            self.path.push(name.simple().to_owned());
        }
        let new = self.named_body(keyword, attributes, &name)?;
        let old = &self.types[id];
        if earlier == DefinitionState::Complete && !self.types.is_same_definition(old, &new) {
            return Err(format!("{} has two different definitions", name.full()));
        }
        if earlier == DefinitionState::Missing || old.is_from_dependency {
            self.types.0[id.0] = new;
        }
        self.names.insert(name, (id, DefinitionState::Complete));
        self.path.truncate(outer_path);
        Ok(id)
    }

    fn named_body(
        &mut self,
        keyword: &str,
        mut attributes: Attributes,
        name: &Name,
    ) -> Result<Type, String> {
        let (kind, positions) = match keyword {
            "fixed" => (Kind::Fixed(attributes.size()?), HashMap::new()),
            "enum" => {
                let symbols = attributes.texts("symbols")?;
                symbols.iter().try_for_each(|symbol| check_name(symbol))?;
                let positions = positions("symbol", symbols.iter())?;
                let default = attributes.optional_text("default");
                if let Some(default) = default
                    .as_ref()
                    .filter(|symbol| !positions.contains_key(*symbol))
                {
                    return Err(format!("the default {} is not a symbol", quote(default)));
                }
                (Kind::Enum { symbols, default }, positions)
            }
            _ => {
                let fields = attributes
                    .list("fields")?
                    .into_iter()
                    .map(|field| self.field(field, name.namespace()))
                    .collect::<Result<Vec<_>, _>>()?;
                let positions = positions("field", fields.iter().map(|field| &field.name))?;
                let is_error = keyword == "error";
                (Kind::Record { fields, is_error }, positions)
            }
        };

        let mut aliases = Vec::new();
        let mut seen = HashSet::new();
        for alias in attributes.aliases()? {
            let alias = self.name(&alias, name.namespace())?;
            aliases.extend(seen.insert(alias.clone()).then_some(alias));
        }

        let doc = attributes.optional_text("doc");
        let properties = attributes.into_type_properties();
        Ok(Type {
            logical: Logical::of(&kind, &properties),
            kind,
            name: Some(name.clone()),
            properties,
            doc,
            aliases,
            positions,
            is_from_dependency: self.is_in_dependency,
        })
    }

    fn field(&mut self, json: Value, namespace: &str) -> Result<Field, String> {
        let mut attributes = match json {
            Value::Object(attributes) => Attributes(attributes),
            other => return Err(format!("a field is {}, not an object", describe(&other))),
        };
        let name = attributes.text("name")?;
        check_name(&name)?;
        self.path.push(name.clone());
        let type_id = self.schema(attributes.required("type")?, namespace)?;
        let default = attributes.optional("default");
        let field = Field {
            name,
            type_id,
            default: default.map(|value| defaults::unquote(&self.types[type_id].kind, value)),
            doc: attributes.optional_text("doc"),
            order: attributes.order()?,
            aliases: attributes.aliases()?,
            properties: attributes.into_field_properties(),
        };
        self.path.pop();
        Ok(field)
    }
}

fn positions<'a>(
    what: &str,
    names: impl Iterator<Item = &'a String>,
) -> Result<HashMap<String, usize>, String> {
    let mut positions = HashMap::new();
    for (position, name) in names.enumerate() {
        if positions.insert(name.clone(), position).is_some() {
            return Err(format!("the {what} {name} appears twice"));
        }
    }
    Ok(positions)
}
