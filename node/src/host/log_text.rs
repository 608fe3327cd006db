//! Keeps a client's text from filling a line of the log.

/// Truncates `text` to at most `bytes` bytes, and appends "..." if it was longer.
pub fn cut(mut text: String, bytes: usize) -> String {
    if text.len() > bytes {
        text.replace_range(text.floor_char_boundary(bytes).., "...");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn truncation_respects_character_boundaries() {
        assert_eq!(cut("äää".into(), 3), "ä...");
        assert_eq!(cut("äää".into(), 6), "äää");
    }
}
