//! Reads the PROXY protocol header (version 2), in which a load balancer passes on the client's
//! address. See haproxy.org/download/3.2/doc/proxy-protocol.txt, section 2.2.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::net::TcpStream;

const SIGNATURE: &[u8; 12] = b"\r\n\r\n\0\r\nQUIT\n";
const VERSION_2: u8 = 0x2;
/// The command for the balancer's own connections, such as health checks.
const LOCAL: u8 = 0x0;
const PROXY: u8 = 0x1;
const TCP_OVER_IPV4: u8 = 0x11;
const TCP_OVER_IPV6: u8 = 0x21;
/// Allows for up to 216 bytes of addresses, plus extensions.
const REST_MAX_BYTES: usize = 4096;

/// Reads the header and returns the client's address. Returns `None` for the balancer's own
/// connections and for other protocols than TCP.
pub async fn read(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Option<SocketAddr>> {
    let wrong = |why: &str| {
        io::Error::new(io::ErrorKind::InvalidData, format!("invalid PROXY protocol version 2 header: {why}"))
    };
    let mut head = [0; 16];
    stream.read_exact(&mut head).await?;
    let (signature, [version_and_command, family, high, low]) =
        head.split_last_chunk::<4>().expect("the header has 16 bytes");
    if signature != SIGNATURE || version_and_command >> 4 != VERSION_2 {
        return Err(wrong("the balancer must send it (HAProxy: send-proxy-v2)"));
    }
    let length = usize::from(u16::from_be_bytes([*high, *low]));
    if length > REST_MAX_BYTES {
        return Err(wrong("the header is too long"));
    }
    let mut rest = vec![0; length];
    stream.read_exact(&mut rest).await?;
    match version_and_command & 0xf {
        LOCAL => Ok(None),
        PROXY => source(*family, &rest).ok_or_else(|| wrong("the addresses are truncated")),
        _ => Err(wrong("the command is unknown")),
    }
}

/// Discards the header, if the input begins with one. A balancer sends it in one piece.
pub async fn skip(stream: &mut TcpStream) -> io::Result<()> {
    let mut start = [0; SIGNATURE.len()];
    stream.peek(&mut start).await?;
    if start == *SIGNATURE {
        read(stream).await?;
    }
    Ok(())
}

/// Extracts the source from an address block (source address, destination address, source port,
/// destination port). Returns `None` if the block is truncated, and `Some(None)` for an
/// unsupported family.
fn source(family: u8, addresses: &[u8]) -> Option<Option<SocketAddr>> {
    let port = |at: usize| addresses.get(at..at + 2).map(|port| u16::from_be_bytes([port[0], port[1]]));
    let ip: (IpAddr, u16) = match family {
        TCP_OVER_IPV4 => (Ipv4Addr::from(*addresses.first_chunk::<4>()?).into(), port(8)?),
        TCP_OVER_IPV6 => (Ipv6Addr::from(*addresses.first_chunk::<16>()?).into(), port(32)?),
        _ => return Some(None),
    };
    Some(Some(ip.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header(version_and_command: u8, family: u8, rest: &[u8]) -> Vec<u8> {
        let length = (rest.len() as u16).to_be_bytes();
        [&SIGNATURE[..], &[version_and_command, family], &length, rest].concat()
    }

    #[tokio::test]
    async fn reads_valid_headers_and_refuses_malformed_ones() {
        let v4 = [10, 0, 0, 7, 10, 0, 0, 1, 0x30, 0x39, 0x01, 0x85];
        let mut v6 = [0; 36];
        v6[15] = 1;
        v6[33] = 5;
        let added = [&v4[..], &[0x04, 0, 1, 0]].concat();
        let good: [(Vec<u8>, Option<&str>); 5] = [
            (header(0x21, 0x11, &v4), Some("10.0.0.7:12345")),
            (header(0x21, 0x11, &added), Some("10.0.0.7:12345")),
            (header(0x21, 0x21, &v6), Some("[::1]:5")),
            (header(0x20, 0x00, &[]), None),
            (header(0x21, 0x00, &[]), None),
        ];
        for (bytes, expected) in good {
            let with_more = [&bytes[..], b"0"].concat();
            let mut stream = &with_more[..];
            let found = read(&mut stream).await.unwrap();
            assert_eq!(found, expected.map(|address| address.parse().unwrap()));
            assert_eq!(stream, b"0", "the header was not read exactly");
        }
        for bad in [
            b"PROXY TCP4 1.2.3.4 1.2.3.4 1 2\r\n".to_vec(),
            header(0x11, 0x11, &v4),
            header(0x22, 0x11, &v4),
            header(0x21, 0x11, &v4[..9]),
            header(0x21, 0x21, &v4),
            header(0x21, 0x11, &vec![0; 5000]),
            header(0x21, 0x11, &v4)[..20].to_vec(),
        ] {
            assert!(read(&mut &bad[..]).await.is_err(), "{bad:?}");
        }
    }
}
