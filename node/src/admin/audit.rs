//! The audit log: one line per administrative call, with its caller, subject and outcome.

use std::sync::{Arc, OnceLock};

use tonic::{Code, Request};

use crate::host::log_text::cut;

/// Long enough for a DN. One long item of a list must not push the others out of the line.
const ITEM_BYTES_MAX: usize = 400;
/// Long enough for a list of all settings. Log collectors split lines of over 16 KiB.
const SUBJECT_BYTES_MAX: usize = 8_000;

/// An audit record. It is logged on drop, so a call is recorded even if the caller disconnects.
pub struct Record {
    pub command: String,
    pub who: String,
    pub from: String,
    pub subject: Subject,
    /// For a streaming call, this only says whether the stream started.
    pub outcome: Code,
}

/// The subject of a call, such as a DN. The gate attaches it to the request, and the handler fills
/// it in.
#[derive(Clone, Default)]
pub struct Subject(Arc<OnceLock<String>>);

/// Records the subject of a request and returns its message. `describe` must omit passwords.
pub fn about<T>(request: Request<T>, describe: impl FnOnce(&T) -> String) -> T {
    if let Some(Subject(subject)) = request.extensions().get() {
        subject.get_or_init(|| cut(describe(request.get_ref()), SUBJECT_BYTES_MAX));
    }
    request.into_inner()
}

/// Who makes a call, and from where. The gate attaches it to the request.
#[derive(Clone)]
pub struct Origin(pub String);

/// Describes the caller for the history.
pub fn client<T>(request: &Request<T>) -> String {
    request.extensions().get().map(|Origin(text)| text.clone()).unwrap_or_default()
}

/// Describes each item and joins the results with commas.
pub fn list<T>(items: &[T], describe: impl Fn(&T) -> String) -> String {
    items.iter().map(|item| cut(describe(item), ITEM_BYTES_MAX)).collect::<Vec<_>>().join(", ")
}

impl Drop for Record {
    fn drop(&mut self) {
        let Record { command, who, from, subject, outcome } = &*self;
        let subject = subject.0.get().map(String::as_str);
        tracing::info!(target: "bindery::audit", command, subject, who, from, ?outcome, "administration");
    }
}
