//! A value that is built from files and rebuilt when they change.

use std::path::PathBuf;
use std::sync::Arc;

use arc_swap::ArcSwap;
use bindery_ctl::text_file;
use bindery_ctl::tls::{TlsError, certificates};
use parking_lot::Mutex;
use xxhash_rust::xxh3::Xxh3;

use super::validity;
use crate::host::time::now_s;

type Make<T> = Box<dyn Fn(Option<&T>) -> Result<T, TlsError> + Send + Sync>;

pub struct Reloading<T> {
    files: Vec<PathBuf>,
    make: Make<T>,
    current: ArcSwap<T>,
    /// The state of the files from which `current` was built.
    seen: Mutex<Seen>,
    /// Has its own lock, so that readers never wait for the disk.
    error: Mutex<Option<String>>,
}

impl<T> Reloading<T> {
    /// Builds the first value. `files` must list every file that `make` reads. `make` gets the
    /// value that it replaces.
    pub fn open(
        files: Vec<PathBuf>,
        make: impl Fn(Option<&T>) -> Result<T, TlsError> + Send + Sync + 'static,
    ) -> Result<Reloading<T>, TlsError> {
        let seen = Mutex::new(Seen::read(&files));
        let current = ArcSwap::from_pointee(make(None)?);
        Ok(Reloading { files, make: Box::new(make), current, seen, error: Mutex::default() })
    }

    pub fn current(&self) -> Arc<T> {
        self.current.load_full()
    }

    /// Rebuilds the value if a file has changed or a certificate in it has become valid, and
    /// returns whether it did. Blocks while it reads the files.
    ///
    /// If that fails, for example because only one of two files has been replaced so far, the old
    /// value stays in use and the next call retries.
    pub fn refresh(&self) -> Result<bool, TlsError> {
        let rebuilt = self.rebuild();
        *self.error.lock() = rebuilt.as_ref().err().map(ToString::to_string);
        rebuilt
    }

    /// Returns why the last [`Reloading::refresh`] failed.
    pub fn error(&self) -> Option<String> {
        self.error.lock().clone()
    }

    fn rebuild(&self) -> Result<bool, TlsError> {
        let mut seen = self.seen.lock();
        if seen.is_current(&self.files) {
            return Ok(false);
        }
        // Look before `make` reads the files, so that the next call detects a change in between.
        let now = Seen::read(&self.files);
        self.current.store(Arc::new((self.make)(Some(&self.current()))?));
        *seen = now;
        Ok(true)
    }
}

struct Seen {
    fingerprint: u64,
    read_at_s: i64,
    /// When each certificate becomes valid. A renewal may have been appended before that.
    begins_s: Vec<i64>,
}

impl Seen {
    fn read(files: &[PathBuf]) -> Seen {
        let (fingerprint, read_at_s) = (fingerprint(files), now_s().cast_signed());
        let found: Vec<_> = files.iter().flat_map(|file| certificates(file).unwrap_or_default()).collect();
        Seen { fingerprint, read_at_s, begins_s: validity::beginnings_s(&found) }
    }

    /// Parses nothing, because a revocation list can have megabytes.
    fn is_current(&self, files: &[PathBuf]) -> bool {
        let now_s = now_s().cast_signed();
        self.begins_s.iter().all(|begins_s| (*begins_s > now_s) == (*begins_s > self.read_at_s))
            && fingerprint(files) == self.fingerprint
    }
}

fn fingerprint(files: &[PathBuf]) -> u64 {
    let mut hash = Xxh3::new();
    for file in files {
        let content = text_file::bytes(file).unwrap_or_default();
        hash.update(&(content.len() as u64).to_le_bytes());
        hash.update(&content);
    }
    hash.digest()
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, SystemTime};

    use bindery_ctl::tls::KeyPair;

    use super::*;

    #[test]
    fn an_appended_renewal_is_used_once_it_is_valid() {
        let folder = tempfile::tempdir().unwrap();
        let (chain, key_file) = (folder.path().join("tls.crt"), folder.path().join("tls.key"));
        let key = rcgen::KeyPair::generate().unwrap();
        let issue = |begins: SystemTime| {
            let mut params = rcgen::CertificateParams::default();
            params.not_before = begins.into();
            params.self_signed(&key).unwrap()
        };
        let begins = SystemTime::now() + Duration::from_secs(3);
        let (old, renewal) = (issue(SystemTime::UNIX_EPOCH), issue(begins));
        std::fs::write(&chain, old.pem() + &renewal.pem()).unwrap();
        std::fs::write(&key_file, key.serialize_pem()).unwrap();
        let pair = Reloading::open(vec![chain.clone()], move |_| KeyPair::read(&chain, &key_file)).unwrap();
        assert_eq!(&pair.current().chain[0], old.der());
        std::thread::sleep(begins.duration_since(SystemTime::now()).unwrap_or_default());
        assert!(pair.refresh().unwrap());
        assert_eq!(&pair.current().chain[0], renewal.der());
    }

    #[test]
    fn a_failed_reload_keeps_the_old_value_and_is_retried() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("number");
        std::fs::write(&file, "1").unwrap();
        let path = file.clone();
        let make = move |_: Option<&u32>| {
            let text = std::fs::read_to_string(&path).map_err(|error| TlsError::new(&path, error))?;
            text.parse::<u32>().map_err(|error| TlsError::new(&path, error))
        };
        let number = Reloading::open(vec![file.clone()], make).unwrap();
        assert!(!number.refresh().unwrap());
        std::fs::write(&file, "two").unwrap();
        assert!(number.refresh().is_err() && number.refresh().is_err());
        assert_eq!(*number.current(), 1);
        assert!(number.error().is_some_and(|error| error.contains("invalid digit")));
        std::fs::write(&file, "2").unwrap();
        assert!(number.refresh().unwrap());
        assert!(!number.refresh().unwrap());
        assert_eq!((*number.current(), number.error()), (2, None));
    }
}
