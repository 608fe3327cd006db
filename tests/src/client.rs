//! A small blocking LDAP client for tests. It can also send malformed requests.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bindery_ctl::tls::{Authorities, provider};
use bindery_model::filter::Filter as TextFilter;
use bindery_wire::client::{Response, ResponseMessage, write_request};
use bindery_wire::control::Control;
use bindery_wire::control::paged_results::PagedResults;
use bindery_wire::filter::{Assertion, Extensible, Filter, Piece, Substrings};
use bindery_wire::list::List;
use bindery_wire::oid;
use bindery_wire::request::{
    AddRequest, Authentication, BindRequest, Change, ChangeOperation, CompareRequest, DeleteRequest, DerefAliases,
    ExtendedRequest, ModifyDnRequest, ModifyRequest, Request, Scope, SearchRequest,
};
use bindery_wire::response::SearchEntry;
use bindery_wire::{Attribute, Limits, next_message};
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{ClientConfig, ClientConnection, Stream};

use crate::process::{ADMIN_DN, ADMIN_PASSWORD, SUFFIX};

/// A response that takes longer than this counts as a hang.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);
/// The maximum size of a response.
const MESSAGE_BYTES: usize = 64 << 20;

/// The final result of an operation.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Outcome {
    pub code: u32,
    pub matched_dn: String,
    pub diagnostic: String,
    /// The value of an extended response, or the SASL message of a bind response.
    pub value: Option<Vec<u8>>,
    /// The OIDs and values of the response controls.
    pub controls: Vec<(String, Vec<u8>)>,
}

impl Outcome {
    /// Panics unless the code is 0.
    #[track_caller]
    pub fn ok(self) -> Self {
        self.is(0)
    }

    /// Returns the value of a response control. Panics if there is none.
    #[track_caller]
    pub fn control(&self, oid: &str) -> &[u8] {
        let found = self.controls.iter().find(|(own, _)| own == oid);
        &found.unwrap_or_else(|| panic!("{oid} is missing in {self:?}")).1
    }

    /// Panics unless the result code is `code`.
    #[track_caller]
    pub fn is(self, code: u32) -> Self {
        assert_eq!(self.code, code, "{self:?}");
        self
    }
}

/// An entry as received.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    pub dn: String,
    /// Descriptions and values in the order received.
    pub attributes: Vec<(String, Vec<Vec<u8>>)>,
}

impl From<&SearchEntry<'_>> for Entry {
    fn from(entry: &SearchEntry<'_>) -> Entry {
        let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        let attributes =
            entry.attributes.iter().map(|a| (text(a.description), a.values.iter().map(<[u8]>::to_vec).collect()));
        Entry { dn: text(entry.dn), attributes: attributes.collect() }
    }
}

impl Entry {
    /// Returns the values of an attribute. The description is matched case-insensitively.
    pub fn values(&self, description: &str) -> Vec<String> {
        let found = self.attributes.iter().find(|(d, _)| d.eq_ignore_ascii_case(description));
        found.map(|(_, v)| v.iter().map(|v| String::from_utf8_lossy(v).into_owned()).collect()).unwrap_or_default()
    }

    /// Returns the attribute descriptions.
    pub fn descriptions(&self) -> Vec<&str> {
        self.attributes.iter().map(|(d, _)| d.as_str()).collect()
    }
}

/// The results of a search.
#[derive(Debug, Clone)]
pub struct Found {
    /// Entries in the order received.
    pub entries: Vec<Entry>,
    /// The OIDs and values of the controls of all entries.
    pub entry_controls: Vec<(String, Vec<u8>)>,
    /// Continuation references.
    pub references: Vec<String>,
    pub outcome: Outcome,
    /// The cookie of the paged-results control, if the server sent one.
    pub cookie: Option<Vec<u8>>,
}

impl Found {
    /// Returns the DNs of the entries, sorted.
    pub fn dns(&self) -> Vec<String> {
        let mut dns: Vec<String> = self.entries.iter().map(|e| e.dn.clone()).collect();
        dns.sort();
        dns
    }

    /// Panics unless the search succeeded.
    #[track_caller]
    pub fn ok(self) -> Self {
        assert_eq!(self.outcome.code, 0, "{:?}", self.outcome);
        self
    }
}

/// A builder for search requests. Start with [`search`].
#[derive(Debug, Clone)]
pub struct Search {
    base: String,
    scope: Scope,
    filter: TextFilter,
    attributes: Vec<String>,
    size_limit: i32,
    time_limit_s: i32,
    types_only: bool,
    page: Option<(i32, Vec<u8>)>,
    critical_page: bool,
    strict: bool,
}

/// Builds a subtree search for all user attributes.
pub fn search(base: &str, filter: &str) -> Search {
    Search {
        base: base.to_owned(),
        scope: Scope::WholeSubtree,
        filter: TextFilter::parse(filter).unwrap_or_else(|error| panic!("{filter}: {error}")),
        attributes: Vec::new(),
        size_limit: 0,
        time_limit_s: 0,
        types_only: false,
        page: None,
        critical_page: false,
        strict: false,
    }
}

impl Search {
    /// Replaces the filter with one that is too large to be parsed from text.
    pub fn filter(self, filter: TextFilter) -> Self {
        Search { filter, ..self }
    }

    pub fn scope(mut self, scope: Scope) -> Self {
        self.scope = scope;
        self
    }

    /// Sets the time limit.
    pub fn within_s(mut self, seconds: i32) -> Self {
        self.time_limit_s = seconds;
        self
    }

    /// Searches only the base entry.
    pub fn base_only(self) -> Self {
        self.scope(Scope::BaseObject)
    }

    /// Searches only the children of the base entry.
    pub fn one_level(self) -> Self {
        self.scope(Scope::SingleLevel)
    }

    /// Selects the attributes to return.
    pub fn attributes(mut self, names: &[&str]) -> Self {
        self.attributes = names.iter().map(|n| (*n).to_owned()).collect();
        self
    }

    /// Sets the size limit.
    pub fn size_limit(mut self, limit: i32) -> Self {
        self.size_limit = limit;
        self
    }

    /// Requests attribute descriptions without values.
    pub fn types_only(mut self) -> Self {
        self.types_only = true;
        self
    }

    /// Adds the paged-results control.
    pub fn page(mut self, size: i32, cookie: &[u8]) -> Self {
        self.page = Some((size, cookie.to_vec()));
        self
    }

    /// Forces a strict read with a critical Don't Use Copy control.
    pub fn strict(mut self) -> Self {
        self.strict = true;
        self
    }
}

/// A request control.
#[derive(Debug, Clone)]
pub struct Asked {
    pub oid: &'static str,
    pub critical: bool,
    pub value: Option<Vec<u8>>,
}

impl Asked {
    /// Returns a critical control without a value.
    pub fn flag(oid: &'static str) -> Asked {
        Asked { oid, critical: true, value: None }
    }

    /// Returns a critical control whose value `write` appends.
    pub fn new(oid: &'static str, write: impl FnOnce(&mut Vec<u8>)) -> Asked {
        let mut value = Vec::new();
        write(&mut value);
        Asked { oid, critical: true, value: Some(value) }
    }

    fn control(&self) -> Control<'_> {
        Control { oid: self.oid.as_bytes(), critical: self.critical, value: self.value.as_deref() }
    }
}

/// An LDAP connection.
pub struct Client {
    stream: TcpStream,
    /// Set after the TLS handshake.
    tls: Option<ClientConnection>,
    input: Vec<u8>,
    next_id: i32,
    /// The controls that are attached to every request.
    asks: Vec<Asked>,
    /// The requests that [`Client::send_together`] has collected.
    held: Option<Vec<u8>>,
}

impl Client {
    /// Connects without binding.
    pub fn connect(address: SocketAddr) -> io::Result<Client> {
        let stream = TcpStream::connect_timeout(&address, Duration::from_secs(5))?;
        stream.set_read_timeout(Some(ANSWER_TIMEOUT))?;
        stream.set_nodelay(true)?;
        Ok(Client { stream, tls: None, input: Vec::new(), next_id: 1, asks: Vec::new(), held: None })
    }

    /// Attaches the valueless control `oid` to every request.
    pub fn asking(self, oid: &'static str) -> Client {
        Client { asks: vec![Asked { oid, critical: false, value: None }], ..self }
    }

    /// Attaches `controls` to the requests that `work` sends.
    pub fn with<T>(&mut self, controls: &[Asked], work: impl FnOnce(&mut Client) -> io::Result<T>) -> T {
        let before = std::mem::replace(&mut self.asks, controls.to_vec());
        let result = work(self);
        self.asks = before;
        result.expect("the node answers")
    }

    /// Connects and binds.
    pub fn bound(address: SocketAddr, dn: &str, password: &str) -> io::Result<Client> {
        let mut client = Client::connect(address)?;
        let outcome = client.bind(dn, password)?;
        if outcome.code == 0 { Ok(client) } else { Err(io::Error::other(format!("bind as {dn}: {outcome:?}"))) }
    }

    /// Connects as the test clusters' administrator.
    pub fn admin(address: SocketAddr) -> io::Result<Client> {
        Client::bound(address, ADMIN_DN, ADMIN_PASSWORD)
    }

    /// Connects to an LDAPS port, trusting the CA certificates in the file `ca`.
    pub fn ldaps(address: SocketAddr, ca: &Path) -> io::Result<Client> {
        let mut client = Client::connect(address)?;
        client.handshake(ca)?;
        Ok(client)
    }

    /// Performs the TLS handshake. Call it right after connecting to an LDAPS port, or after the
    /// StartTLS response.
    pub fn handshake(&mut self, ca: &Path) -> io::Result<()> {
        let authorities = Authorities::read(ca).map_err(io::Error::other)?;
        let config = ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?
            .with_root_certificates(authorities.roots)
            .with_no_client_auth();
        let name = ServerName::from(self.stream.peer_addr()?.ip());
        let mut tls = ClientConnection::new(Arc::new(config), name).map_err(io::Error::other)?;
        while tls.is_handshaking() {
            tls.complete_io(&mut self.stream)?;
        }
        self.tls = Some(tls);
        Ok(())
    }

    /// Returns the certificate that the server presented.
    pub fn server_certificate(&self) -> Vec<u8> {
        let certificates = self.tls.as_ref().and_then(|tls| tls.peer_certificates()).expect("a connection under TLS");
        certificates[0].to_vec()
    }

    /// Returns the client's socket address.
    pub fn local_address(&self) -> SocketAddr {
        self.stream.local_addr().expect("a connected socket")
    }

    /// Sets the response timeout.
    pub fn set_timeout(&self, timeout: Duration) {
        self.stream.set_read_timeout(Some(timeout)).expect("a positive time");
    }

    /// Sends `bytes` without encoding them.
    pub fn send_raw(&mut self, bytes: &[u8]) -> io::Result<()> {
        match &mut self.tls {
            None => self.stream.write_all(bytes),
            Some(tls) => Stream::new(tls, &mut self.stream).write_all(bytes),
        }
    }

    /// Closes only the sending side, as `nc -N` does.
    pub fn stop_sending(&self) -> io::Result<()> {
        self.stream.shutdown(std::net::Shutdown::Write)
    }

    /// Sends a request and returns its message id.
    pub fn send(&mut self, request: &Request<'_>, controls: &[Control<'_>]) -> io::Result<i32> {
        let id = self.next_id;
        self.next_id += 1;
        let mut bytes = Vec::new();
        let controls: Vec<Control<'_>> = controls.iter().copied().chain(self.asks.iter().map(Asked::control)).collect();
        write_request(&mut bytes, id, request, &controls);
        match &mut self.held {
            Some(held) => held.extend(bytes),
            None => self.send_raw(&bytes)?,
        }
        Ok(id)
    }

    /// Sends the requests of `work` in one write, and returns their message ids. The outcomes
    /// that `work` sees are placeholders.
    pub fn send_together(&mut self, work: impl FnOnce(&mut Client)) -> io::Result<std::ops::Range<i32>> {
        let first = self.next_id;
        self.held = Some(Vec::new());
        work(self);
        let bytes = self.held.take().unwrap_or_default();
        self.send_raw(&bytes)?;
        Ok(first..self.next_id)
    }

    /// Works like [`Client::send_together`], and waits for the results.
    pub fn together(&mut self, work: impl FnOnce(&mut Client)) -> io::Result<Vec<Outcome>> {
        self.send_together(work)?.map(|id| self.receive_outcome(id)).collect()
    }

    fn outcome_unless_held(&mut self, id: i32) -> io::Result<Outcome> {
        if self.held.is_some() { Ok(Outcome::default()) } else { self.receive_outcome(id) }
    }

    /// Receives one complete message. Fails at the end of the stream.
    pub fn receive(&mut self) -> io::Result<Vec<u8>> {
        loop {
            let length = next_message(&self.input, MESSAGE_BYTES).map_err(io::Error::other)?;
            if let Some(length) = length {
                let rest = self.input.split_off(length);
                return Ok(std::mem::replace(&mut self.input, rest));
            }
            let mut buffer = [0; 64 << 10];
            let count = match &mut self.tls {
                None => self.stream.read(&mut buffer)?,
                Some(tls) => Stream::new(tls, &mut self.stream).read(&mut buffer)?,
            };
            if count == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            self.input.extend_from_slice(&buffer[..count]);
        }
    }

    /// Receives the result of request `id`.
    pub fn receive_outcome(&mut self, id: i32) -> io::Result<Outcome> {
        let bytes = self.receive()?;
        let message = ResponseMessage::decode(&bytes, &limits()).map_err(io::Error::other)?;
        if message.id != id {
            return Err(io::Error::other(format!("answer to {} while waiting for {id}: {message:?}", message.id)));
        }
        let outcome = outcome_of(&message.response);
        let outcome = outcome.ok_or_else(|| io::Error::other(format!("not a final response: {message:?}")))?;
        Ok(Outcome { controls: controls_of(&message), ..outcome })
    }

    /// Sends a request and waits for its result.
    pub fn operate(&mut self, request: &Request<'_>, controls: &[Control<'_>]) -> io::Result<Outcome> {
        let id = self.send(request, controls)?;
        self.outcome_unless_held(id)
    }

    /// Performs a simple bind.
    pub fn bind(&mut self, dn: &str, password: &str) -> io::Result<Outcome> {
        let id = self.send_bind(dn, password)?;
        self.outcome_unless_held(id)
    }

    /// Takes one step of a SASL bind.
    pub fn sasl(&mut self, mechanism: &str, message: &[u8]) -> io::Result<Outcome> {
        let authentication = Authentication::Sasl { mechanism: mechanism.as_bytes(), credentials: Some(message) };
        self.operate(&Request::Bind(BindRequest { version: 3, name: b"", authentication }), &[])
    }

    pub fn send_bind(&mut self, dn: &str, password: &str) -> io::Result<i32> {
        let authentication = Authentication::Simple(password.as_bytes());
        self.send(&Request::Bind(BindRequest { version: 3, name: dn.as_bytes(), authentication }), &[])
    }

    pub fn add(&mut self, dn: &str, attributes: &[(&str, &[&str])]) -> io::Result<Outcome> {
        let values: Vec<Vec<&[u8]>> =
            attributes.iter().map(|(_, v)| v.iter().map(|v| v.as_bytes()).collect()).collect();
        let attributes: Vec<Attribute<'_>> = attributes
            .iter()
            .zip(&values)
            .map(|((description, _), values)| Attribute { description: description.as_bytes(), values: values.into() })
            .collect();
        let attributes = (&attributes).into();
        self.operate(&Request::Add(AddRequest { dn: dn.as_bytes(), attributes }), &[])
    }

    /// Adds the suffix entry.
    pub fn add_suffix(&mut self) -> io::Result<Outcome> {
        self.add(SUFFIX, &[("objectClass", &["organization", "dcObject"]), ("o", &["Example"]), ("dc", &["example"])])
    }

    /// Adds an inetOrgPerson with this uid below `parent`.
    pub fn add_person(&mut self, parent: &str, uid: &str) -> io::Result<Outcome> {
        self.add(
            &format!("uid={uid},{parent}"),
            &[("objectClass", &["inetOrgPerson"]), ("uid", &[uid]), ("cn", &[uid]), ("sn", &[uid])],
        )
    }

    pub fn delete(&mut self, dn: &str) -> io::Result<Outcome> {
        self.operate(&Request::Delete(DeleteRequest { dn: dn.as_bytes() }), &[])
    }

    pub fn modify(&mut self, dn: &str, changes: &[(ChangeOperation, &str, &[&str])]) -> io::Result<Outcome> {
        let values: Vec<Vec<&[u8]>> =
            changes.iter().map(|(_, _, v)| v.iter().map(|v| v.as_bytes()).collect()).collect();
        let changes: Vec<Change<'_>> = changes
            .iter()
            .zip(&values)
            .map(|((operation, description, _), values)| Change {
                operation: *operation,
                modification: Attribute { description: description.as_bytes(), values: values.into() },
            })
            .collect();
        let changes = (&changes).into();
        self.operate(&Request::Modify(ModifyRequest { dn: dn.as_bytes(), changes }), &[])
    }

    /// Renames or moves an entry.
    pub fn modify_dn(
        &mut self,
        dn: &str,
        new_rdn: &str,
        delete_old_rdn: bool,
        new_superior: Option<&str>,
    ) -> io::Result<Outcome> {
        let request = ModifyDnRequest {
            dn: dn.as_bytes(),
            new_rdn: new_rdn.as_bytes(),
            delete_old_rdn,
            new_superior: new_superior.map(str::as_bytes),
        };
        self.operate(&Request::ModifyDn(request), &[])
    }

    pub fn compare(&mut self, dn: &str, attribute: &str, value: &str) -> io::Result<Outcome> {
        let assertion = Assertion { attribute: attribute.as_bytes(), value: value.as_bytes() };
        self.operate(&Request::Compare(CompareRequest { dn: dn.as_bytes(), assertion }), &[])
    }

    pub fn extended(&mut self, name: &str, value: Option<&[u8]>) -> io::Result<Outcome> {
        self.operate(&Request::Extended(ExtendedRequest { name: name.as_bytes(), value }), &[])
    }

    /// Returns the authorisation identity of the connection (RFC 4532).
    pub fn who_am_i(&mut self) -> io::Result<String> {
        let outcome = self.extended(oid::extended::WHO_AM_I, None)?.ok();
        Ok(String::from_utf8_lossy_owned(outcome.value.unwrap_or_default()))
    }

    /// Sends a search request and returns its message id.
    pub fn send_search(&mut self, search: &Search) -> io::Result<i32> {
        self.send_search_with(search, &[])
    }

    /// Sends a search request with further controls and returns its message id.
    pub fn send_search_with(&mut self, search: &Search, controls: &[Control<'_>]) -> io::Result<i32> {
        let attributes: Vec<&[u8]> = search.attributes.iter().map(|a| a.as_bytes()).collect();
        let request = Request::Search(SearchRequest {
            base: search.base.as_bytes(),
            scope: search.scope,
            deref_aliases: DerefAliases::Never,
            size_limit: search.size_limit,
            time_limit_s: search.time_limit_s,
            types_only: search.types_only,
            filter: wire_filter(&search.filter),
            attributes: (&attributes).into(),
        });
        let mut page_value = Vec::new();
        let mut controls = controls.to_vec();
        if let Some((size, cookie)) = &search.page {
            PagedResults { size: *size, cookie }.write(&mut page_value);
            let control = Control::new(oid::control::PAGED_RESULTS).with_value(&page_value);
            controls.push(if search.critical_page { control.critical() } else { control });
        }
        if search.strict {
            controls.push(Control::new(oid::control::DONT_USE_COPY).critical());
        }
        self.send(&request, &controls)
    }

    /// Runs a search and collects its results.
    pub fn search(&mut self, search: &Search) -> io::Result<Found> {
        let id = self.send_search(search)?;
        self.receive_found(id)
    }

    /// Collects the results of search `id`.
    pub fn receive_found(&mut self, id: i32) -> io::Result<Found> {
        let (mut entries, mut entry_controls, mut references) = (Vec::new(), Vec::new(), Vec::new());
        loop {
            let bytes = self.receive()?;
            let message = ResponseMessage::decode(&bytes, &limits()).map_err(io::Error::other)?;
            if message.id != id {
                return Err(io::Error::other(format!("answer to {} while waiting for {id}", message.id)));
            }
            match &message.response {
                Response::SearchEntry(entry) => {
                    entries.push(entry.into());
                    entry_controls.extend(controls_of(&message));
                }
                Response::SearchReference(uris) => {
                    references.extend(uris.iter().map(|uri| String::from_utf8_lossy(uri).into_owned()));
                }
                other => {
                    let outcome = outcome_of(other).ok_or_else(|| io::Error::other(format!("unexpected {other:?}")))?;
                    let cookie = message
                        .controls
                        .iter()
                        .find(|c| c.oid == oid::control::PAGED_RESULTS.as_bytes())
                        .and_then(|c| c.value)
                        .map(|value| PagedResults::decode(value).map(|p| p.cookie.to_vec()))
                        .transpose()
                        .map_err(io::Error::other)?;
                    let outcome = Outcome { controls: controls_of(&message), ..outcome };
                    return Ok(Found { entries, entry_controls, references, outcome, cookie });
                }
            }
        }
    }
}

fn limits() -> Limits {
    Limits { attributes: 1 << 20, ..Limits::DEFAULT }
}

fn controls_of(message: &ResponseMessage<'_>) -> Vec<(String, Vec<u8>)> {
    let text = |oid: &[u8]| String::from_utf8_lossy(oid).into_owned();
    message.controls.iter().map(|own| (text(own.oid), own.value.unwrap_or_default().to_vec())).collect()
}

fn outcome_of(response: &Response<'_>) -> Option<Outcome> {
    let result = response.result()?;
    let value = match response {
        Response::Extended(extended) => extended.value.map(<[u8]>::to_vec),
        Response::Bind(bind) => bind.server_sasl_credentials.map(<[u8]>::to_vec),
        _ => None,
    };
    Some(Outcome {
        code: result.code.0,
        matched_dn: String::from_utf8_lossy(result.matched_dn).into_owned(),
        diagnostic: String::from_utf8_lossy(result.diagnostic).into_owned(),
        value,
        controls: Vec::new(),
    })
}

/// Converts a parsed filter to its wire form.
pub fn wire_filter(filter: &TextFilter) -> Filter<'_> {
    match filter {
        TextFilter::And(members) => Filter::And(members.iter().map(wire_filter).collect()),
        TextFilter::Or(members) => Filter::Or(members.iter().map(wire_filter).collect()),
        TextFilter::Not(member) => Filter::Not(Box::new(wire_filter(member))),
        TextFilter::Equality { description, value } => Filter::Equality(Assertion { attribute: description, value }),
        TextFilter::GreaterOrEqual { description, value } => {
            Filter::GreaterOrEqual(Assertion { attribute: description, value })
        }
        TextFilter::LessOrEqual { description, value } => {
            Filter::LessOrEqual(Assertion { attribute: description, value })
        }
        TextFilter::Approx { description, value } => Filter::Approx(Assertion { attribute: description, value }),
        TextFilter::Present { description } => Filter::Present(description),
        TextFilter::Substrings { description, initial, any, last } => {
            let initial = initial.iter().map(|text| Piece::Initial(text));
            let any = any.iter().map(|text| Piece::Any(text));
            let last = last.iter().map(|text| Piece::Final(text));
            let pieces: Vec<Piece<'_>> = initial.chain(any).chain(last).collect();
            // The wire filter borrows its pieces, and nothing here lives long enough to own them.
            // Leaking is fine because a test builds few filters.
            let pieces: List<'_, Piece<'_>> = List::from(&*pieces.leak());
            Filter::Substrings(Substrings { attribute: description, pieces })
        }
        TextFilter::Extensible { rule, description, value, dn_attributes } => Filter::Extensible(Extensible {
            matching_rule: rule.as_deref(),
            attribute: description.as_deref(),
            value,
            dn_attributes: *dn_attributes,
        }),
    }
}
