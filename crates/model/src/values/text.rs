//! Limits the length of text that comes from pods, before it is cached or stored in a status.

const MAX_MESSAGE_CHARS: usize = 256;

/// Shortens a message to its last characters, because a log or a Python traceback ends with the
/// error.
pub fn truncate(message: &str) -> &str {
    let message = message.trim();
    let start = message.char_indices().nth_back(MAX_MESSAGE_CHARS - 1);
    start
        .and_then(|(start, _)| message.get(start..))
        .unwrap_or(message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_message_keeps_its_last_characters() {
        assert_eq!(truncate("short\n"), "short");
        assert_eq!(truncate(&("é".repeat(999) + "!")), "é".repeat(255) + "!");
    }
}
