//! Converts Kafka's names to Rust names, following the `kafka-protocol` crate.

/// Converts a name to snake case: `ListOffsetsRequest` becomes `list_offsets_request`.
pub fn snake(name: &str) -> String {
    let letters: Vec<char> = name.chars().collect();
    let mut snake = String::new();
    for (at, &letter) in letters.iter().enumerate() {
        let begins_word = at > 0
            && letter.is_uppercase()
            && (!letters[at - 1].is_uppercase()
                || letters.get(at + 1).is_some_and(|next| next.is_lowercase()));
        if begins_word {
            snake.push('_');
        }
        snake.extend(letter.to_lowercase());
    }
    match &snake[..] {
        "match" | "type" => format!("_{snake}"),
        _ => snake,
    }
}
