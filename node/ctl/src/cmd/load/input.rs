//! Reads a file or standard input, decompresses it, and splits it into gRPC messages.

use std::io::{BufRead, BufReader, Cursor, Read};
use std::path::Path;

use bindery_proto::admin::{LoadBegin, LoadEnd, LoadRequest, load_request};
use bytes::Bytes;
use tokio::sync::mpsc;

use super::encoding::{self, Input};
use super::file_urls::FileUrls;
use super::zstd::Frames;
use crate::error::CtlError;

/// The payload size of one message. The node's allocator caches blocks of this size, whereas it
/// requests larger ones from the kernel every time.
pub const CHUNK_BYTES: usize = 24 << 10;
/// Magic numbers of gzip (RFC 1952 2.3.1) and Zstandard (RFC 8878 3.1.1).
const GZIP_MAGIC: &[u8] = &[0x1f, 0x8b];
const ZSTD_MAGIC: &[u8] = &[0x28, 0xb5, 0x2f, 0xfd];
const XZ_MAGIC: &[u8] = b"\xfd7zXZ\0";
const BZIP2_MAGIC: &[u8] = b"BZh";
/// The file chooses how much memory its decoder takes. `xz -9` needs 65 MiB.
const XZ_MEMORY_KIB_MAX: u32 = 256 << 10;

/// Returns a reader of the input as plain LDIF, and its approximate size if that is known.
///
/// # Errors
/// The file cannot be read.
pub fn open(path: &Path) -> Result<(Input, Option<u64>), CtlError> {
    let (input, total) = open_bytes(path)?;
    let (input, width) = encoding::decoded(input).map_err(|error| CtlError::file(path, &error))?;
    Ok((Box::new(FileUrls::new(input)), total.map(|total| total / width)))
}

/// Returns a reader of the decompressed file, and its size if that is known.
/// The path `-` is standard input.
///
/// # Errors
/// The file cannot be read.
pub fn open_bytes(path: &Path) -> Result<(Input, Option<u64>), CtlError> {
    if path.as_os_str() == "-" {
        return decompressed(path, BufReader::new(std::io::stdin()), None);
    }
    let file = std::fs::File::open(path).map_err(|error| CtlError::file(path, &error))?;
    let metadata = file.metadata().map_err(|error| CtlError::file(path, &error))?;
    if metadata.is_dir() {
        return Err(CtlError::Local(format!("{}: is a directory; name one file at a time", path.display())));
    }
    let total = metadata.is_file().then_some(metadata.len());
    decompressed(path, BufReader::new(file), total)
}

/// Returns a lower bound on the number of clear-text passwords in a file, without parsing it.
/// Returns `None` if the input is unreadable or can be read only once.
pub fn count_clear_passwords(path: &Path) -> Option<u64> {
    const NAME: &[u8] = b"userPassword:";
    /// Enough of a line to see how its value begins.
    const HEAD_BYTES: u64 = 32;
    if path.as_os_str() == "-" || !path.is_file() {
        return None;
    }
    let (mut input, mut head, mut count) = (BufReader::new(open(path).ok()?.0), Vec::new(), 0);
    while input.by_ref().take(HEAD_BYTES).read_until(b'\n', &mut head).ok()? > 0 {
        let value = head.split_at_checked(NAME.len()).filter(|(name, _)| name.eq_ignore_ascii_case(NAME));
        count += u64::from(match value.map(|(_, value)| value) {
            // A hash begins with "{", which is "e" in base64.
            Some([b':', encoded @ ..]) => encoded.trim_ascii().first().is_some_and(|first| *first != b'e'),
            Some(plain) => plain.trim_ascii().first().is_some_and(|first| !b"{<".contains(first)),
            None => false,
        });
        if !head.ends_with(b"\n") {
            input.skip_until(b'\n').ok()?;
        }
        head.clear();
    }
    Some(count)
}

/// Wraps compressed input in a decoder. The size is unknown in that case.
fn decompressed(
    path: &Path,
    mut input: impl BufRead + Send + 'static,
    total: Option<u64>,
) -> Result<(Input, Option<u64>), CtlError> {
    // A pipe may deliver the magic number one byte at a time.
    let mut front = Vec::new();
    let read = input.by_ref().take(XZ_MAGIC.len() as u64).read_to_end(&mut front);
    read.map_err(|error| CtlError::file(path, &error))?;
    let input = Cursor::new(front.clone()).chain(input);
    if front.starts_with(GZIP_MAGIC) {
        return Ok((Box::new(Unpacking(flate2::bufread::MultiGzDecoder::new(input))), None));
    }
    // pzstd begins with a skippable frame (RFC 8878 3.1.2).
    if front.starts_with(ZSTD_MAGIC) || matches!(front[..], [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..]) {
        return Ok((Box::new(Unpacking(Frames::new(input))), None));
    }
    if front.starts_with(XZ_MAGIC) {
        return Ok((Box::new(Unpacking(lzma_rust2::XzReader::new_mem_limit(input, true, XZ_MEMORY_KIB_MAX))), None));
    }
    if front.starts_with(BZIP2_MAGIC) {
        return Ok((Box::new(Unpacking(bzip2::bufread::MultiBzDecoder::new(input))), None));
    }
    Ok((Box::new(input), total))
}

/// Explains the errors of a decoder, which are as terse as "failed to fill whole buffer".
struct Unpacking<R>(R);

impl<R: Read> Read for Unpacking<R> {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        self.0.read(buffer).map_err(|error| match error.kind() {
            std::io::ErrorKind::Unsupported => error,
            kind => std::io::Error::new(
                kind,
                format!("cannot decompress the file, which may be damaged or cut off: {error}"),
            ),
        })
    }
}

/// Sends the input in chunks. Blocks, and returns early if the node closes the stream.
pub fn send(mut input: impl Read, begin: LoadBegin, requests: &mpsc::Sender<LoadRequest>) -> std::io::Result<()> {
    let message = |message| LoadRequest { message: Some(message) };
    let begin = match begin.mirror || !begin.base.is_empty() {
        true => load_request::Message::ExtendedBegin(begin),
        false => load_request::Message::Begin(begin),
    };
    if requests.blocking_send(message(begin)).is_err() {
        return Ok(());
    }
    while let Some(data) = chunk(&mut input)? {
        if requests.blocking_send(message(load_request::Message::Data(data))).is_err() {
            return Ok(());
        }
    }
    // The node may have stopped; its summary says why.
    let _ = requests.blocking_send(message(load_request::Message::End(LoadEnd {})));
    Ok(())
}

/// Reads the next chunk. Only the last one may be short.
fn chunk(input: &mut impl Read) -> std::io::Result<Option<Bytes>> {
    let mut buffer = Vec::with_capacity(CHUNK_BYTES);
    input.by_ref().take(CHUNK_BYTES as u64).read_to_end(&mut buffer)?;
    Ok((!buffer.is_empty()).then(|| buffer.into()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    fn chunk_sizes(mut input: impl Read) -> Vec<usize> {
        std::iter::from_fn(|| chunk(&mut input).unwrap()).map(|data| data.len()).collect()
    }

    #[test]
    fn only_the_last_chunk_is_short() {
        for (length, expected) in [
            (0, vec![]),
            (1, vec![1]),
            (CHUNK_BYTES, vec![CHUNK_BYTES]),
            (CHUNK_BYTES + 1, vec![CHUNK_BYTES, 1]),
            (3 * CHUNK_BYTES - 5, vec![CHUNK_BYTES, CHUNK_BYTES, CHUNK_BYTES - 5]),
        ] {
            assert_eq!(chunk_sizes(&vec![b'x'; length][..]), expected, "{length}");
        }
    }

    /// A reader that returns short reads, like a pipe.
    struct Trickle(usize);

    impl Read for Trickle {
        fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
            let length = buffer.len().min(1000).min(self.0);
            buffer[..length].fill(b'x');
            self.0 -= length;
            Ok(length)
        }
    }

    #[test]
    fn a_slow_pipe_still_gives_full_chunks() {
        assert_eq!(chunk_sizes(Trickle(CHUNK_BYTES + 77)), [CHUNK_BYTES, 77]);
    }

    #[test]
    fn the_stream_has_begin_and_end_messages() {
        let (requests, mut stream) = mpsc::channel(8);
        send(&b"dn: dc=x\n"[..], LoadBegin { dry_run: true, ..LoadBegin::default() }, &requests).unwrap();
        drop(requests);
        let mut messages = Vec::new();
        while let Some(request) = stream.blocking_recv() {
            messages.push(request.message.unwrap());
        }
        assert_matches!(&messages[0], load_request::Message::Begin(begin) if begin.dry_run);
        assert_matches!(&messages[1], load_request::Message::Data(data) if &data[..] == b"dn: dc=x\n");
        assert_matches!(&messages[2], load_request::Message::End(_));
        assert_eq!(messages.len(), 3);
    }

    fn read(bytes: &[u8]) -> Result<Vec<u8>, String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), bytes).unwrap();
        let (mut input, _) = open(file.path()).map_err(|error| error.to_string())?;
        let mut text = Vec::new();
        input.read_to_end(&mut text).map_err(|error| error.to_string())?;
        Ok(text)
    }

    #[test]
    fn compressed_files_are_read_whatever_their_names() {
        use std::io::Write;
        let text: Vec<u8> = (0..50_000).flat_map(|at| format!("dn: cn={at}\n").into_bytes()).collect();
        let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        gzip.write_all(&text).unwrap();
        let gzip = gzip.finish().unwrap();
        let zstd = ruzstd::encoding::compress_to_vec(&text[..], ruzstd::encoding::CompressionLevel::Fastest);
        let pzstd = [&b"\x50\x2a\x4d\x18\x04\0\0\0size"[..], &zstd].concat();
        for whole in [&text, &gzip, &zstd, &pzstd, &[&gzip[..], &gzip].concat(), &[&zstd[..], &zstd].concat()] {
            let found = read(whole).unwrap();
            assert!(found.starts_with(&text) && found.len().is_multiple_of(text.len()));
        }
        assert_eq!(read(b"").unwrap(), b"");
        for whole in [&gzip, &zstd] {
            let one_by_one = BufReader::with_capacity(1, Cursor::new(whole.clone()));
            let (mut input, _) = decompressed(Path::new("-"), one_by_one, None).unwrap();
            let mut found = Vec::new();
            input.read_to_end(&mut found).unwrap();
            assert_eq!(found, text, "a pipe may deliver one byte at a time");
        }
        for cut in [&gzip, &zstd] {
            assert!(read(&cut[..cut.len() / 2]).is_err(), "a truncated file must be an error");
        }
        // An empty frame with a window of 1 GiB.
        let refusal = read(b"\x28\xb5\x2f\xfd\x00\xa0\x01\x00\x00").unwrap_err();
        assert!(refusal.contains("zstd -d --long=31") && !refusal.contains("damaged"), "{refusal}");
    }
}
