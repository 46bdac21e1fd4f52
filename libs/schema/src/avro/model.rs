//! The in-memory form of an Avro schema.
//!
//! All types are in one table, [`Types`], and refer to each other by [`TypeId`], so recursive types
//! need no special case. A named type has one entry, however often it is used.

use super::Logical;
use serde_json::Value;
use std::collections::{BTreeMap, HashMap};
use std::ops::Index;

/// The index of a type in [`Types`]. It is meaningful only for the schema that it came from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct TypeId(pub(super) usize);

/// The table of all types in a schema and its dependencies.
#[derive(Debug, Default)]
pub struct Types(pub(super) Vec<Type>);

impl Index<TypeId> for Types {
    type Output = Type;

    fn index(&self, id: TypeId) -> &Type {
        &self.0[id.0]
    }
}

/// The attributes that the specification does not reserve, including those of logical types.
pub type Properties = BTreeMap<String, Value>;

/// One Avro type: its structure, and its name and annotations if it has any.
#[derive(Debug, Default)]
pub struct Type {
    pub kind: Kind,
    /// Present for records, enums and fixed types.
    pub name: Option<Name>,
    pub logical: Option<Logical>,
    pub properties: Properties,
    pub(super) doc: Option<String>,
    pub(super) aliases: Vec<Name>,
    /// The position of each field or symbol.
    pub(super) positions: HashMap<String, usize>,
    pub(super) is_from_dependency: bool,
}

/// The structure of an Avro type, which determines its binary encoding. `Array` and `Map` hold the
/// type of their elements, and `Fixed` its size in bytes.
#[derive(Debug, Default)]
pub enum Kind {
    #[default]
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    String,
    Array(TypeId),
    Map(TypeId),
    Union(Vec<TypeId>),
    Record {
        fields: Vec<Field>,
        is_error: bool,
    },
    Enum {
        symbols: Vec<String>,
        default: Option<String>,
    },
    Fixed(usize),
}

/// A field of an Avro record. Its default is kept as JSON.
#[derive(Debug)]
pub struct Field {
    pub name: String,
    pub type_id: TypeId,
    pub default: Option<Value>,
    pub(super) doc: Option<String>,
    /// Absent for the default order, which is ascending.
    pub(super) order: Option<&'static str>,
    pub(super) aliases: Vec<String>,
    pub(super) properties: Properties,
}

/// A full name, such as `com.example.Order`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Name(String);

impl Name {
    /// `namespace` applies only if `name` has no dot. The null namespace is empty.
    pub(super) fn new(name: &str, namespace: &str) -> Name {
        Name(match name.rsplit_once('.').unwrap_or((namespace, name)) {
            ("", simple) => simple.to_owned(),
            (namespace, simple) => format!("{namespace}.{simple}"),
        })
    }

    pub fn full(&self) -> &str {
        &self.0
    }

    pub fn simple(&self) -> &str {
        self.0.rsplit_once('.').map_or(&self.0, |parts| parts.1)
    }

    pub fn namespace(&self) -> &str {
        self.0.rsplit_once('.').map_or("", |parts| parts.0)
    }
}

impl Kind {
    pub(super) fn primitive(keyword: &str) -> Option<Kind> {
        Some(match keyword {
            "null" => Kind::Null,
            "boolean" => Kind::Boolean,
            "int" => Kind::Int,
            "long" => Kind::Long,
            "float" => Kind::Float,
            "double" => Kind::Double,
            "bytes" => Kind::Bytes,
            "string" => Kind::String,
            _ => return None,
        })
    }

    pub fn keyword(&self) -> &'static str {
        match self {
            Kind::Null => "null",
            Kind::Boolean => "boolean",
            Kind::Int => "int",
            Kind::Long => "long",
            Kind::Float => "float",
            Kind::Double => "double",
            Kind::Bytes => "bytes",
            Kind::String => "string",
            Kind::Array(_) => "array",
            Kind::Map(_) => "map",
            Kind::Union(_) => "union",
            Kind::Record { is_error: true, .. } => "error",
            Kind::Record { .. } => "record",
            Kind::Enum { .. } => "enum",
            Kind::Fixed(_) => "fixed",
        }
    }
}

impl Type {
    /// The name that identifies this type among the branches of a union.
    pub fn full_name(&self) -> &str {
        self.name.as_ref().map_or(self.kind.keyword(), Name::full)
    }

    pub fn simple_name(&self) -> &str {
        self.name.as_ref().map_or(self.kind.keyword(), Name::simple)
    }

    /// Returns a record's fields, or none for any other type.
    pub fn fields(&self) -> &[Field] {
        match &self.kind {
            Kind::Record { fields, .. } => fields,
            _ => &[],
        }
    }

    pub fn field(&self, name: &str) -> Option<&Field> {
        self.fields().get(*self.positions.get(name)?)
    }
}

impl Types {
    /// Describes a type for an error message, as in `record com.example.Order`.
    pub fn describe(&self, id: TypeId) -> String {
        const MAX_BRANCHES: usize = 8;
        match (&self[id].kind, &self[id].name) {
            (Kind::Union(branches), _) => {
                let shown = branches.iter().take(MAX_BRANCHES);
                let mut names: Vec<_> = shown.map(|id| self[*id].full_name()).collect();
                names.extend((branches.len() > MAX_BRANCHES).then_some("..."));
                format!("union [{}]", names.join(", "))
            }
            (kind, Some(name)) => format!("{} {}", kind.keyword(), name.full()),
            (kind, None) => kind.keyword().to_owned(),
        }
    }

    /// Whether two definitions of one name agree in everything but documentation and aliases.
    pub(super) fn is_same_definition(&self, left: &Type, right: &Type) -> bool {
        let is_same = |left: TypeId, right: TypeId| {
            // A named type has only one id, so the recursion ends at every name.
            left == right
                || self[left].name.is_none()
                    && self[right].name.is_none()
                    && self.is_same_definition(&self[left], &self[right])
        };
        left.properties == right.properties
            && left.positions == right.positions
            && match (&left.kind, &right.kind) {
                (Kind::Array(left), Kind::Array(right)) | (Kind::Map(left), Kind::Map(right)) => {
                    is_same(*left, *right)
                }
                (Kind::Union(left), Kind::Union(right)) => {
                    left.len() == right.len()
                        && left.iter().zip(right).all(|(a, b)| is_same(*a, *b))
                }
                (Kind::Record { fields: left, .. }, Kind::Record { fields: right, .. }) => {
                    left.iter().zip(right).all(|(a, b)| {
                        (&a.default, a.order, &a.properties) == (&b.default, b.order, &b.properties)
                            && is_same(a.type_id, b.type_id)
                    })
                }
                (Kind::Fixed(left), Kind::Fixed(right)) => left == right,
                (left, right) => left.keyword() == right.keyword(),
            }
    }
}
