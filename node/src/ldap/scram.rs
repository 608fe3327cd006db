//! The messages of SCRAM (RFC 5802 7), as the server reads and writes them.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bindery_model::password::ScramSecret;

/// The message is not SCRAM, or asks for an extension.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the SCRAM message is malformed: {0}")]
pub struct Malformed(&'static str);

/// The client's last message does not belong to this login. Its password may well be right.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unfit {
    #[error(transparent)]
    Malformed(#[from] Malformed),
    #[error(
        "the channel binding or the nonce differs: use tls-server-end-point or tls-exporter, and no proxy that ends TLS"
    )]
    OtherChannel,
}

/// The client's view of channel binding.
#[derive(Debug, PartialEq, Eq)]
pub enum Binding<'a> {
    Unsupported,
    /// The client could use it, but believes that the server cannot.
    NotOffered,
    Named(&'a str),
}

/// client-first-message.
#[derive(Debug)]
pub struct ClientFirst<'a> {
    pub binding: Binding<'a>,
    /// Empty if the client wants to act as itself.
    pub authz_id: String,
    pub user: String,
    nonce: &'a str,
    /// The text before the user name, and the rest.
    header: &'a str,
    bare: &'a str,
}

/// A login between the server's first message and the client's last one.
pub struct Exchange {
    /// The client must repeat one of these: its header with the channel's data, and the nonce.
    expected: Vec<String>,
    /// The first two parts of AuthMessage.
    transcript: String,
    secret: ScramSecret,
}

fn text(message: &[u8]) -> Result<&str, Malformed> {
    std::str::from_utf8(message).ok().filter(|text| !text.contains('\0')).ok_or(Malformed("it is not UTF-8"))
}

/// Decodes a saslname.
fn name(text: &str) -> Result<String, Malformed> {
    let is_escape = |rest: &str| rest.starts_with("2C") || rest.starts_with("3D");
    if text.is_empty() || !text.split('=').skip(1).all(is_escape) {
        return Err(Malformed("a name is empty, or has \"=\" instead of \"=3D\""));
    }
    Ok(text.replace("=2C", ",").replace("=3D", "="))
}

impl<'a> ClientFirst<'a> {
    pub fn parse(message: &'a [u8]) -> Result<ClientFirst<'a>, Malformed> {
        let message = text(message)?;
        let (flag, rest) = message.split_once(',').ok_or(Malformed("it has no header"))?;
        let (authz_id, bare) = rest.split_once(',').ok_or(Malformed("it has no header"))?;
        let binding = match flag {
            "n" => Binding::Unsupported,
            "y" => Binding::NotOffered,
            _ => Binding::Named(flag.strip_prefix("p=").ok_or(Malformed("it does not start with n, y or p="))?),
        };
        let authz_id = match authz_id {
            "" => String::new(),
            given => name(given.strip_prefix("a=").ok_or(Malformed("a= is expected"))?)?,
        };
        let mut fields = bare.split(',');
        let user = name(fields.next().and_then(|field| field.strip_prefix("n=")).ok_or(Malformed("n= is expected"))?)?;
        let nonce = fields.next().and_then(|field| field.strip_prefix("r="));
        let is_printable = |nonce: &&str| !nonce.is_empty() && nonce.bytes().all(|byte| byte.is_ascii_graphic());
        let nonce = nonce.filter(is_printable).ok_or(Malformed("r= is expected"))?;
        Ok(ClientFirst { binding, authz_id, user, nonce, header: &message[..message.len() - bare.len()], bare })
    }

    /// Returns server-first-message. `bindings` has the data that the client may bind to, which is
    /// empty without a channel binding.
    pub fn challenge(&self, secret: ScramSecret, own_nonce: &str, bindings: &[Vec<u8>]) -> (String, Exchange) {
        let nonce = format!("{}{own_nonce}", self.nonce);
        let challenge = format!("r={nonce},s={},i={}", STANDARD.encode(&secret.salt), secret.iterations);
        let expect =
            |data: &Vec<u8>| format!("c={},r={nonce}", STANDARD.encode([self.header.as_bytes(), data].concat()));
        let expected = bindings.iter().map(expect).collect();
        let transcript = format!("{},{challenge}", self.bare);
        (challenge, Exchange { expected, transcript, secret })
    }
}

impl Exchange {
    /// Checks client-final-message. Returns server-final-message if the client knows the password.
    /// An error must not depend on the password, because it does not count as a failed login.
    pub fn conclude(&self, message: &[u8]) -> Result<Option<String>, Unfit> {
        let (signed, proof) = text(message)?.rsplit_once(",p=").ok_or(Malformed("p= is expected"))?;
        let proof = STANDARD.decode(proof).ok().and_then(|proof| proof.try_into().ok());
        let proof = proof.ok_or(Malformed("the proof is not 32 bytes in base64"))?;
        let mut rests = self.expected.iter().filter_map(|expected| signed.strip_prefix(expected));
        if !rests.any(|rest| rest.is_empty() || rest.starts_with(',')) {
            return Err(Unfit::OtherChannel);
        }
        let signature = self.secret.verify_proof(format!("{},{signed}", self.transcript).as_bytes(), proof);
        Ok(signature.map(|signature| format!("v={}", STANDARD.encode(signature))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NONCE: &str = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
    const LAST: &str =
        "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";

    #[test]
    fn the_example_of_rfc_7677_succeeds_only_with_its_own_nonce_and_channel() {
        let secret = ScramSecret::derive(b"pencil", &STANDARD.decode("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap(), 4096);
        let first = ClientFirst::parse(b"n,,n=user,r=rOprNGfwEbeRWgbNEkqO").unwrap();
        let conclude = |nonce, channel: &[u8]| {
            first.challenge(secret.clone(), nonce, &[b"unused".into(), channel.into()]).1.conclude(LAST.as_bytes())
        };
        assert_eq!(conclude(NONCE, b"").unwrap().unwrap(), "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
        assert_eq!(conclude("other", b""), Err(Unfit::OtherChannel));
        assert_eq!(conclude(NONCE, b"a channel"), Err(Unfit::OtherChannel));
        let other = ScramSecret::derive(b"pen", &secret.salt, 4096);
        assert_eq!(first.challenge(other, NONCE, &[Vec::new()]).1.conclude(LAST.as_bytes()), Ok(None));
    }

    #[test]
    fn names_are_unescaped_and_extensions_refused() {
        let first = ClientFirst::parse(b"p=tls-exporter,a=dn:cn=3Da=2Cdc=3Db,n=a=3D2C,r=x,ext=1").unwrap();
        assert_eq!((&*first.authz_id, &*first.user), ("dn:cn=a,dc=b", "a=2C"));
        assert_eq!(first.binding, Binding::Named("tls-exporter"));
        for message in
            ["", "n,,", "x,,n=a,r=b", "n,,m=1,n=a,r=b", "n,,n=,r=b", "n,,n=a=b,r=c", "n,,n=a,r=", "n,b,n=a,r=b"]
        {
            assert!(ClientFirst::parse(message.as_bytes()).is_err(), "{message}");
        }
    }
}
