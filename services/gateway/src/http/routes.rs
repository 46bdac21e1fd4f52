//! A router that also builds the OpenAPI document. The document is derived from the handlers'
//! argument and result types, so it cannot disagree with them.

use crate::Gateway;
use crate::error::{ApiError, Result};
use axum::extract::State;
use axum::handler::Handler;
use axum::http::header::CONTENT_TYPE;
use axum::routing::{MethodFilter, get, on};
use axum::{Json, Router};
use bytes::Bytes;
use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, SchemaGenerator};
use serde_json::{Value, json};
use std::sync::Arc;

/// The description of one operation.
pub struct Operation<'a> {
    json: Value,
    schemas: &'a mut SchemaGenerator,
}

/// A handler's argument.
pub trait Input {
    fn describe(_: &mut Operation) {}
}

/// A handler's successful result.
pub trait Output {
    fn describe(operation: &mut Operation);
}

impl Operation<'_> {
    pub fn body<T: JsonSchema>(&mut self, media_types: &[&str], is_required: bool) {
        let content = self.content::<T>(media_types);
        self.json["requestBody"] = json!({"required": is_required, "content": content});
    }

    pub fn response<T: JsonSchema>(&mut self, status: &str, media_types: &[&str]) {
        let description = if status == "default" {
            "Error"
        } else {
            "Success"
        };
        self.json["responses"][status] = json!({"description": description});
        if !media_types.is_empty() {
            self.json["responses"][status]["content"] = self.content::<T>(media_types);
        }
    }

    /// Adds each field of `T` as a query parameter.
    pub fn query<T: JsonSchema>(&mut self) {
        let schema = T::json_schema(self.schemas).to_value();
        let required = schema["required"].as_array().cloned().unwrap_or_default();
        for (name, field) in schema["properties"].as_object().into_iter().flatten() {
            // A query has no null, which `Option` adds as a second type.
            let mut plain = field.pointer("/anyOf/0").unwrap_or(field).clone();
            if let Some(first) = plain.pointer("/type/0").cloned() {
                plain["type"] = first;
            }
            self.parameter(json!({
                "in": "query",
                "name": name,
                "required": required.contains(&json!(name)),
                "description": field["description"].as_str().unwrap_or_default(),
                "schema": plain,
            }));
        }
    }

    fn parameter(&mut self, parameter: Value) {
        if let Some(parameters) = self.json["parameters"].as_array_mut() {
            parameters.push(parameter);
        }
    }

    fn content<T: JsonSchema>(&mut self, media_types: &[&str]) -> Value {
        let media = json!({"schema": self.schemas.subschema_for::<T>()});
        media_types
            .iter()
            .map(|name| (*name, media.clone()))
            .collect()
    }
}

impl<T> Input for State<T> {}

impl<T: JsonSchema> Output for Json<T> {
    fn describe(operation: &mut Operation) {
        operation.response::<T>("200", &["application/json"]);
    }
}

/// A handler with the arguments `A`.
pub trait Signature<A> {
    fn describe(operation: &mut Operation);
}

macro_rules! signatures {
    ($(($($input:ident)*))*) => {$(
        impl<F, R, O, $($input: Input),*> Signature<($($input,)*)> for F
        where
            F: FnOnce($($input),*) -> R,
            R: Future<Output = Result<O>>,
            O: Output,
        {
            fn describe(operation: &mut Operation) {
                $($input::describe(operation);)*
                O::describe(operation);
            }
        }
    )*};
}

signatures!((A) (A B) (A B C) (A B C D) (A B C D E));

pub struct Routes {
    router: Router<Arc<Gateway>>,
    paths: Value,
    schemas: SchemaGenerator,
    tag: &'static str,
    prefix: &'static str,
}

impl Default for Routes {
    fn default() -> Routes {
        let mut settings = SchemaSettings::draft2020_12();
        settings.definitions_path = "/components/schemas".into();
        Routes {
            router: Router::new(),
            paths: json!({}),
            schemas: settings.into_generator(),
            tag: "",
            prefix: "",
        }
    }
}

macro_rules! methods {
    ($($name:ident $filter:ident)*) => {$(
        pub fn $name<H, T: 'static, A>(&mut self, path: &str, handler: H, summary: &str)
        where
            H: Handler<T, Arc<Gateway>> + Signature<A>,
        {
            let path = format!("{}{path}", self.prefix);
            let router = std::mem::take(&mut self.router);
            self.router = router.route(&path, on(MethodFilter::$filter, handler));
            self.document(stringify!($name), &path, summary, H::describe);
        }
    )*};
}

impl Routes {
    methods!(get GET post POST put PUT patch PATCH delete DELETE);

    /// Sets the tag and the path prefix of the routes that follow.
    pub fn section(&mut self, tag: &'static str, prefix: &'static str) -> &mut Routes {
        (self.tag, self.prefix) = (tag, prefix);
        self
    }

    fn document(&mut self, method: &str, path: &str, summary: &str, describe: fn(&mut Operation)) {
        let words = path.split(|it: char| !it.is_ascii_alphanumeric());
        let words = Vec::from_iter(words.filter(|word| !word.is_empty()));
        let slash = if path.ends_with('/') { "_" } else { "" };
        let mut operation = Operation {
            json: json!({
                "operationId": format!("{method}_{}{slash}", words.join("_")),
                "summary": summary,
                "tags": [self.tag],
                "parameters": [],
            }),
            schemas: &mut self.schemas,
        };
        for (name, _) in path.split('{').filter_map(|part| part.split_once('}')) {
            let schema = match name {
                "partition" | "broker" | "id" => json!({"type": "integer", "format": "int32"}),
                _ => json!({"type": "string", "minLength": 1}),
            };
            let parameter = json!({"in": "path", "name": name, "required": true, "schema": schema});
            operation.parameter(parameter);
        }
        operation.response::<ApiError>("default", &["application/json"]);
        describe(&mut operation);
        self.paths[path][method] = operation.json;
    }

    /// Returns the router, which also serves `/openapi.json`.
    pub fn with_document(mut self) -> Router<Arc<Gateway>> {
        let document = json!({
            "openapi": "3.1.0",
            "info": {"title": "Millrace gateway", "version": env!("CARGO_PKG_VERSION")},
            "security": [{}, {"basic": []}, {"bearer": []}],
            "paths": self.paths,
            "components": {
                "schemas": self.schemas.take_definitions(true),
                "securitySchemes": {
                    "basic": {"type": "http", "scheme": "basic"},
                    "bearer": {"type": "http", "scheme": "bearer"},
                },
            },
        });
        let document = Bytes::from(document.to_string());
        let serve = || async { ([(CONTENT_TYPE, "application/json")], document) };
        self.router.route("/openapi.json", get(serve))
    }
}
