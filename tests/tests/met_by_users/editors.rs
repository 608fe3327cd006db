//! Saves a text in the ways of editors and Windows.

/// Returns files that must all be read like `text`.
pub fn saved_again(text: &str) -> Vec<Vec<u8>> {
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    vec![
        windows.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        windows.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        format!("{windows}\x1a").into(),
        windows.into(),
        text.replace('\n', "\r").into(),
        text.trim_end().into(),
        format!("{text}\n\n").into(),
    ]
}

/// Adds indentation, trailing spaces and a comment in Latin-1 to [`saved_again`].
pub fn edited(text: &str) -> Vec<Vec<u8>> {
    let mut files = saved_again(text);
    files.push(format!("\t{}", text.replace('\n', " \n    ")).into());
    files.push([text.as_bytes(), b"# M\xfcller\n"].concat());
    files
}
