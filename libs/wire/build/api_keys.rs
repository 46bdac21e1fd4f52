//! Generates the `ApiKey` enum and the `for_each_api` macro.

use crate::table::{Api, Versions};
use std::fmt::Write;

pub fn generate(apis: &[Api]) -> String {
    let mut code = String::from("api_keys! {\n");
    for api in apis {
        let Versions { first, last } = api.stable;
        // `i16::MAX` means that the API has no flexible version.
        let flexible = match api.request.flexible() {
            Versions::NONE => i16::MAX,
            versions => versions.first,
        };
        let name = &api.name;
        let key = api.key;
        assert_eq!(
            api.request.flexible(),
            api.response.flexible(),
            "{name}: request and response must have the same flexible versions"
        );
        add!(code, "    {name} = {key}, {first}, {last}, {flexible};");
    }
    code.push_str("}\n");
    code.push_str(
        "/// Calls a macro with every supported Kafka API and its request type: `{ Produce \
         ProduceRequest, ... }`.\n#[macro_export]\nmacro_rules! for_each_api { ($callback:ident) \
         => { $callback! {\n",
    );
    for api in apis
        .iter()
        .filter(|api| api.stable != Versions::NONE && !api.is_extension())
    {
        add!(code, "    {} {},", api.name, api.request.name);
    }
    code.push_str("} }; }\n");
    code
}
