//! Decodes concatenated Zstandard frames (RFC 8878 3.1) and verifies their checksums.

use std::io::{BufRead, Error, ErrorKind, Read, Result, copy, sink};

use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};

/// A reader of the decompressed content of all frames in `source`.
pub struct Frames<R> {
    source: R,
    decoder: FrameDecoder,
}

impl<R: BufRead> Frames<R> {
    pub fn new(source: R) -> Frames<R> {
        Frames { source, decoder: FrameDecoder::new() }
    }

    /// Starts the next frame, ignoring skippable frames. Returns false at the end of the source.
    fn begin_next(&mut self) -> Result<bool> {
        loop {
            if self.source.fill_buf()?.is_empty() {
                return Ok(false);
            }
            match self.decoder.reset(&mut self.source) {
                Ok(()) => return Ok(true),
                Err(FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::SkipFrame { length, .. })) => {
                    let length = u64::from(length);
                    if copy(&mut self.source.by_ref().take(length), &mut sink())? < length {
                        return Err(ErrorKind::UnexpectedEof.into());
                    }
                }
                Err(FrameDecoderError::WindowSizeTooBig { .. }) => {
                    let advice = "this file needs too much memory to decompress; use \"zstd -d --long=31\" first";
                    return Err(Error::new(ErrorKind::Unsupported, advice));
                }
                Err(error) => return Err(Error::new(ErrorKind::InvalidData, error)),
            }
        }
    }

    /// Verifies the checksum of the frame that was just read, if it has one.
    fn check(&self) -> Result<()> {
        match self.decoder.get_checksum_from_data() {
            Some(expected) if self.decoder.get_calculated_checksum() != Some(expected) => {
                Err(Error::new(ErrorKind::InvalidData, "the file is damaged: checksum mismatch"))
            }
            _ => Ok(()),
        }
    }
}

impl<R: BufRead> Read for Frames<R> {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize> {
        // A new decoder behaves as if it had just finished an empty frame.
        while self.decoder.can_collect() == 0 {
            if !self.decoder.is_finished() {
                let decoded = self.decoder.decode_blocks(&mut self.source, BlockDecodingStrategy::UptoBlocks(1));
                decoded.map_err(|error| Error::new(ErrorKind::InvalidData, error))?;
                continue;
            }
            self.check()?;
            if !self.begin_next()? {
                return Ok(0);
            }
        }
        self.decoder.read(buffer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ruzstd::encoding::{CompressionLevel, compress_to_vec};

    fn read(bytes: &[u8]) -> Result<Vec<u8>> {
        let mut text = Vec::new();
        Frames::new(bytes).read_to_end(&mut text)?;
        Ok(text)
    }

    #[test]
    fn all_frames_are_read() {
        let (one, other) = (b"dn: cn=a\n".repeat(30_000), b"dn: cn=b\n".repeat(10));
        let [first, second] = [&one, &other].map(|text| compress_to_vec(&text[..], CompressionLevel::Fastest));
        // A skippable frame (RFC 8878 3.1.2).
        let skipped = [&0x184d_2a53_u32.to_le_bytes()[..], &5_u32.to_le_bytes(), b"12345"].concat();
        assert_eq!(read(&[&first[..], &skipped, &second].concat()).unwrap(), [one, other].concat());
        assert_eq!(read(&skipped).unwrap(), b"");
        for damaged in [[&first[..], &skipped[..10]].concat(), [&first[..], b"dn: cn=c"].concat()] {
            assert!(read(&damaged).is_err());
        }
    }

    #[test]
    fn damage_is_found_by_the_checksum() {
        let text = b"dn: cn=a\n".repeat(10);
        let mut file = compress_to_vec(&text[..], CompressionLevel::Uncompressed);
        let place = file.windows(9).position(|window| window == b"dn: cn=a\n").expect("it is not compressed");
        file[place + 7] = b'b';
        assert!(read(&file).unwrap_err().to_string().contains("damaged"));
    }
}
