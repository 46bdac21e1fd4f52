//! The shop's invented orders and clicks. Each record's key is its customer.

use crate::records::schemas::Encoder;
use anyhow::Result;
use jiff::Timestamp;
use millrace_client::producer::ProducerRecord;
use rand::random_range;
use serde_json::json;

pub const ORDERS: &str = "orders";
pub const ORDERS_SUBJECT: &str = "orders-value";
pub const CLICKS: &str = "clicks";

/// Names and countries.
const CUSTOMERS: [(&str, &str); 12] = [
    ("amara", "NG"),
    ("bruno", "BR"),
    ("chloe", "FR"),
    ("dev", "IN"),
    ("emma", "US"),
    ("felix", "DE"),
    ("grace", "US"),
    ("hana", "JP"),
    ("ines", "BR"),
    ("jonas", "DE"),
    ("kenji", "JP"),
    ("leela", "IN"),
];
/// Names and prices in cents.
const PRODUCTS: [(&str, u32); 6] = [
    ("rye-flour", 450),
    ("rolled-oats", 320),
    ("sourdough-starter", 900),
    ("proofing-basket", 1850),
    ("bread-knife", 3400),
    ("dutch-oven", 7900),
];

/// Returns two versions of the orders' Avro schema, so that the console has a difference to show.
pub fn order_schemas() -> [String; 2] {
    let fields = [
        json!({"name": "id", "type": "string"}),
        json!({"name": "customer", "type": "string"}),
        json!({"name": "product", "type": "string"}),
        json!({"name": "quantity", "type": "int"}),
        json!({"name": "total_cents", "type": "long"}),
        json!({"name": "country", "type": "string", "default": "unknown"}),
    ];
    [&fields[..fields.len() - 1], &fields[..]].map(|fields| {
        json!({"type": "record", "name": "Order", "namespace": "millrace.demo", "fields": fields})
            .to_string()
    })
}

fn pick<T: Copy>(choices: &[T]) -> T {
    choices[random_range(0..choices.len())]
}

pub fn order(encoder: &Encoder) -> Result<ProducerRecord> {
    let (customer, country) = pick(&CUSTOMERS);
    let (product, price_cents) = pick(&PRODUCTS);
    let quantity: u32 = random_range(1..=4);
    let order = json!({
        "id": format!("{:08x}", rand::random::<u32>()),
        "customer": customer,
        "product": product,
        "quantity": quantity,
        "total_cents": quantity * price_cents,
        "country": country,
    });
    let value = encoder.encode(order.to_string().as_bytes(), None)?;
    Ok(ProducerRecord::new(ORDERS, value).with_key(customer))
}

pub fn click() -> ProducerRecord {
    let (customer, _) = pick(&CUSTOMERS);
    let (product, _) = pick(&PRODUCTS);
    let click = json!({
        "customer": customer,
        "page": format!("/products/{product}"),
        "device": pick(&["phone", "laptop", "tablet"]),
        "ts": format!("{:.3}", Timestamp::now()),
    });
    ProducerRecord::new(CLICKS, click.to_string()).with_key(customer)
}

/// Returns a click whose JSON is cut short, which the connector sends to its dead letter queue.
pub fn truncated_click() -> ProducerRecord {
    let mut record = click();
    record.value = record.value.map(|json| json.slice(..json.len() / 2));
    record
}
