//! Fuzzes the gateway's handlers with requests that follow its OpenAPI document, so that a new
//! route is covered without any change here. Every request must get a response other than 500.

mod values;

use crate::choices::{Choices, ordinary_input};
use crate::servers::{self, Servers, TIMEOUT};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;
use std::io::{Read as _, Write as _};
use std::time::{Duration, Instant};
use values::ValueGenerator;

const REPETITION_BYTES: usize = 32 << 10;

/// The first byte selects the operation.
pub fn run(input: &[u8]) -> bool {
    status(input).is_some()
}

/// Returns an ordinary request for each operation.
pub fn seeds() -> Vec<Vec<u8>> {
    let count = with_gateway(|gateway| gateway.operations.len());
    let count = u8::try_from(count).expect("one byte can select every operation");
    Vec::from_iter((0..count).map(|index| ordinary_input(&[index])))
}

/// Sends the request that `input` describes, and returns the status of the response.
pub fn status(input: &[u8]) -> Option<u16> {
    with_gateway(|gateway| {
        let request = gateway.request(Choices::new(input, REPETITION_BYTES))?;
        let (status, body) = exchange(&gateway.address, &request)
            .unwrap_or_else(|| panic!("no response to {request}"));
        assert_ne!(status, 500, "{request} failed with {body}");
        Some(status)
    })
}

fn with_gateway<T>(action: impl FnOnce(&Gateway) -> T) -> T {
    servers::with(|servers| {
        let gateway = servers
            .gateway
            .take()
            .unwrap_or_else(|| Gateway::start(servers));
        action(servers.gateway.insert(gateway))
    })
}

/// A running gateway and the description of its API.
pub(crate) struct Gateway {
    address: String,
    cluster_id: String,
    document: Value,
    /// The path template and the method of each operation.
    operations: Vec<(String, String)>,
}

impl Gateway {
    fn start(servers: &Servers) -> Gateway {
        let address = servers.spawn_gateway();
        let get = |path| exchange(&address, &encode("get", path, "application/json", ""));
        let deadline = Instant::now() + TIMEOUT;
        while !matches!(get("/readyz"), Some((200, _))) {
            assert!(
                Instant::now() < deadline,
                "the gateway did not become ready"
            );
            std::thread::sleep(Duration::from_millis(20));
        }
        let (_, document) = get("/openapi.json").expect("the OpenAPI document");
        let document: Value = serde_json::from_str(&document).expect("JSON");
        let mut operations = Vec::new();
        // A tail never ends. It shares its code with a search.
        for (path, methods) in
            members(&document["paths"]).filter(|(path, _)| !path.ends_with("/tail"))
        {
            operations.extend(members(methods).map(|(method, _)| (path.clone(), method.clone())));
        }
        // The seeds run in this order, and should find the objects that they refer to.
        operations.sort_by_key(|(_, method)| (method == "delete", method != "post"));
        Gateway {
            address,
            cluster_id: servers.cluster_id.clone(),
            document,
            operations,
        }
    }

    fn request(&self, mut choices: Choices) -> Option<String> {
        let (path, method) = self.operations.get(usize::from(choices.byte()))?;
        let operation = &self.document["paths"][path][method];
        let mut generator = ValueGenerator {
            choices,
            document: &self.document,
        };
        let mut target = path.replace("{cluster_id}", &self.cluster_id) + "?";
        for parameter in operation["parameters"].as_array()? {
            let name = parameter["name"].as_str()?;
            let text =
                match generator.member(name, &parameter["schema"], parameter["required"] == true) {
                    Some(Value::String(text)) => text,
                    Some(value) => value.to_string(),
                    None => continue,
                };
            let text = utf8_percent_encode(&text, NON_ALPHANUMERIC).to_string();
            if parameter["in"] == "path" {
                target = target.replace(&format!("{{{name}}}"), &text);
            } else {
                target += &format!("{name}={text}&");
            }
        }
        let contents = Vec::from_iter(members(&operation["requestBody"]["content"]));
        if contents.is_empty() {
            return Some(encode(method, &target, "application/json", ""));
        }
        let (media_type, content) = generator.choices.pick(&contents);
        let body = generator.value("", &content["schema"]).to_string();
        Some(encode(method, &target, media_type, &body))
    }
}

fn members(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

/// Encodes a request in HTTP/1.0, whose response is not chunked and ends with the connection.
fn encode(method: &str, target: &str, media_type: &str, body: &str) -> String {
    let method = method.to_uppercase();
    let length = body.len();
    format!(
        "{method} {target} HTTP/1.0\r\nHost: localhost\r\nContent-Type: {media_type}\r\n\
         Content-Length: {length}\r\n\r\n{body}"
    )
}

fn exchange(address: &str, request: &str) -> Option<(u16, String)> {
    let mut stream = servers::connect(address).ok()?;
    // The gateway may respond and reset the connection before it has read the whole request.
    let _ = stream.write_all(request.as_bytes());
    let mut response = Vec::new();
    let _ = stream.read_to_end(&mut response);
    let response = String::from_utf8_lossy(&response);
    let (head, body) = response.split_once("\r\n\r\n")?;
    Some((head.split(' ').nth(1)?.parse().ok()?, body.to_owned()))
}
