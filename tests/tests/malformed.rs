//! Malformed and abusive requests. The node must close the connection cleanly, keep running and
//! keep its memory bounded.

use std::assert_matches;
use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use bindery_tests::client::{Client, search};
use bindery_tests::count::scaled;
use bindery_tests::process::{ClusterOptions, ProcessCluster, SUFFIX};
use bindery_wire::Limits;
use bindery_wire::client::{Response, ResponseMessage};

/// The allowed growth of the resident size. It covers idle buffers, but no allocation in
/// proportion to a declared length.
const GROWTH_BYTES: u64 = 8 << 20;

fn one() -> ProcessCluster {
    ProcessCluster::start(ClusterOptions { nodes: 1, ..ClusterOptions::default() })
}

/// Sends `bytes` and reads until the server closes the connection or goes quiet. Returns the
/// response and whether the connection was closed.
fn exchange(address: SocketAddr, bytes: &[u8]) -> (Vec<u8>, bool) {
    let mut stream = TcpStream::connect(address).expect("the node accepts");
    stream.set_read_timeout(Some(Duration::from_millis(300))).expect("a positive time");
    // The server may close the connection before the write completes.
    let _ = stream.write_all(bytes);
    let mut answer = Vec::new();
    let mut buffer = [0; 4096];
    loop {
        match stream.read(&mut buffer) {
            Ok(0) => return (answer, true),
            Ok(count) => answer.extend_from_slice(&buffer[..count]),
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {
                return (answer, false);
            }
            Err(_) => return (answer, true),
        }
    }
}

/// Returns the message id and result code of each response. Id 0 is a Notice of Disconnection.
fn codes(answer: &[u8]) -> Vec<(i32, u32)> {
    let mut found = Vec::new();
    let mut rest = answer;
    while let Ok(Some(length)) = bindery_wire::next_message(rest, usize::MAX) {
        let message = ResponseMessage::decode(&rest[..length], &Limits::DEFAULT).expect("a readable answer");
        if let Some(result) = message.response.result() {
            if message.id == 0 {
                assert_matches!(&message.response, Response::Extended(e) if e.name == Some(b"1.3.6.1.4.1.1466.20036"));
            }
            found.push((message.id, result.code.0));
        }
        rest = &rest[length..];
    }
    assert!(rest.is_empty(), "the answer ends inside a message");
    found
}

fn assert_alive(address: SocketAddr) {
    let mut client = Client::connect(address).expect("the node accepts");
    let found = client.search(&search("", "(objectClass=*)").base_only()).expect("an answer");
    assert_eq!((found.outcome.code, found.entries.len()), (0, 1));
}

/// Encodes a BER element with a definite length.
fn tlv(tag: u8, content: &[u8]) -> Vec<u8> {
    let mut out = vec![tag];
    let length = content.len();
    if length < 0x80 {
        out.push(length as u8);
    } else {
        out.push(0x84);
        out.extend_from_slice(&(length as u32).to_be_bytes());
    }
    out.extend_from_slice(content);
    out
}

fn search_message(id: u8, filter: &[u8]) -> Vec<u8> {
    let mut body = Vec::new();
    body.extend(tlv(0x04, SUFFIX.as_bytes()));
    body.extend(tlv(0x0A, &[2]));
    body.extend(tlv(0x0A, &[0]));
    body.extend(tlv(0x02, &[0]));
    body.extend(tlv(0x02, &[0]));
    body.extend(tlv(0x01, &[0]));
    body.extend_from_slice(filter);
    body.extend(tlv(0x30, &[]));
    let mut message = tlv(0x02, &[id]);
    message.extend(tlv(0x63, &body));
    tlv(0x30, &message)
}

#[test]
fn garbage_closes_only_its_own_connection() {
    let cluster = one();
    let address = cluster.nodes[0].ldap;
    assert_alive(address);
    let before = cluster.nodes[0].settled_resident_bytes();

    // RFC 4511 5.1 and 4.1.1: a framing error causes a Notice of Disconnection.
    for bytes in [
        &b"GET / HTTP/1.1\r\nHost: x\r\n\r\n"[..],
        &[0x30, 0x80, 0, 0],
        &[0x30, 0x84, 0x40, 0, 0, 0],
        &[0x30, 0x88, 0, 0, 0, 0, 0, 0, 1, 0],
        &[0xFF; 64],
        &[0x30, 0x03, 0x02, 0x01, 0x01],
        &[0x30, 0x05, 0x02, 0x01, 0x01, 0x7F, 0x00],
    ] {
        let (answer, closed) = exchange(address, bytes);
        assert!(closed, "{bytes:02x?} leaves the connection open");
        assert_matches!(codes(&answer)[..], [(0, 2)], "{bytes:02x?}: {:?}", codes(&answer));
    }

    // The server waits for the rest of a truncated message, and keeps serving other clients.
    let whole = search_message(1, &tlv(0x87, b"objectClass"));
    for end in 1..whole.len() {
        let (answer, closed) = exchange_briefly(address, &whole[..end]);
        assert!(answer.is_empty() && !closed, "{end} bytes of {}", whole.len());
    }

    // Random bytes, and valid messages with random bytes changed.
    let mut random = 0x9E37_79B9_7F4A_7C15_u64;
    let mut next = || {
        random ^= random << 13;
        random ^= random >> 7;
        random ^= random << 17;
        random
    };
    let end = Instant::now() + Duration::from_secs(5);
    let mut count = 0;
    while Instant::now() < end {
        let bytes: Vec<u8> = if count % 2 == 0 {
            (0..next() % 200).map(|_| next() as u8).collect()
        } else {
            let mut bytes = whole.clone();
            for _ in 0..1 + next() % 3 {
                let at = next() as usize % bytes.len();
                bytes[at] = next() as u8;
            }
            bytes
        };
        let (answer, _) = exchange_briefly(address, &bytes);
        codes(&answer);
        count += 1;
    }
    assert_alive(address);
    let after = cluster.nodes[0].settled_resident_bytes();
    println!("{count} random messages; resident {before} -> {after} bytes");
    assert!(after < before + GROWTH_BYTES, "memory grew from {before} to {after}");
}

fn exchange_briefly(address: SocketAddr, bytes: &[u8]) -> (Vec<u8>, bool) {
    let mut stream = TcpStream::connect(address).expect("the node accepts");
    stream.set_read_timeout(Some(Duration::from_millis(3))).expect("a positive time");
    let _ = stream.write_all(bytes);
    let mut answer = Vec::new();
    match stream.read_to_end(&mut answer) {
        Ok(_) => (answer, true),
        Err(error) => (answer, !matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut)),
    }
}

/// T36: filters nested 10 and 100 deep, 100,000 deep, and 500 and 50,000 terms wide.
#[test]
fn deep_and_wide_filters_are_answered_or_refused() {
    let cluster = one();
    let address = cluster.nodes[0].ldap;
    let before = cluster.nodes[0].settled_resident_bytes();
    let nested = |depth: usize| {
        let mut filter = tlv(0x87, b"objectClass");
        for _ in 0..depth {
            filter = tlv(0xA2, &filter);
        }
        filter
    };
    let wide = |terms: usize| tlv(0xA1, &(0..terms).flat_map(|_| tlv(0x87, b"cn")).collect::<Vec<u8>>());
    let mut client = Client::admin(address).expect("a ready node");
    for (filter, allowed) in [
        (nested(10), &[0, 32][..]),
        (nested(100), &[0, 32, 2, 11, 53][..]),
        (wide(500), &[0, 32][..]),
        // This one needs more memory than the smallest node can lend.
        (wide(90_000), &[2, 11, 53][..]),
    ] {
        client.send_raw(&search_message(9, &filter)).expect("a connection");
        let answer = client.receive().expect("an answer");
        let found = codes(&answer);
        assert_matches!(found[..], [(9, code)] if allowed.contains(&code), "{found:?}, allowed {allowed:?}");
    }
    // Build 100,000 levels from the inside out, each with a five-byte length.
    let mut filter = tlv(0x87, b"cn");
    let mut levels: Vec<Vec<u8>> = Vec::new();
    let mut length = filter.len();
    for _ in 0..100_000 {
        let mut header = vec![0xA2, 0x84];
        header.extend_from_slice(&(length as u32).to_be_bytes());
        length += header.len();
        levels.push(header);
    }
    let mut deep: Vec<u8> = levels.into_iter().rev().flatten().collect();
    deep.append(&mut filter);
    client.send_raw(&search_message(10, &deep)).expect("a connection");
    let found = codes(&client.receive().expect("an answer"));
    assert_matches!(found[..], [(0, 2)] | [(10, 2 | 11 | 53)], "{found:?}");
    assert_alive(address);
    let after = cluster.nodes[0].settled_resident_bytes();
    assert!(after < before + 2 * GROWTH_BYTES, "memory grew from {before} to {after}");
}

/// T35: messages arrive byte by byte, concatenated, or split in the middle.
#[test]
fn fragmented_and_concatenated_messages_are_decoded() {
    let cluster = one();
    let address = cluster.nodes[0].ldap;
    let mut client = Client::admin(address).expect("a ready node");
    let message = search_message(3, &tlv(0x87, b"objectClass"));
    for byte in &message {
        client.send_raw(&[*byte]).expect("a connection");
    }
    assert_eq!(codes(&client.receive().expect("an answer")).len(), 1);
    let glued: Vec<u8> = (1..=3).flat_map(|id| search_message(id, &tlv(0x87, b"objectClass"))).collect();
    client.send_raw(&glued).expect("a connection");
    for id in 1..=3 {
        assert_eq!(codes(&client.receive().expect("an answer"))[0].0, id);
    }
    client.send_raw(&message[..3]).expect("a connection");
    std::thread::sleep(Duration::from_millis(50));
    client.send_raw(&message[3..]).expect("a connection");
    assert_eq!(codes(&client.receive().expect("an answer"))[0].0, 3);
}

/// A client that declares a large message and stalls may delay other large messages for a bounded
/// time. It must not delay small ones.
#[test]
fn a_stalled_large_message_delays_others_only_briefly() {
    const LARGE: usize = 15 << 20;
    /// Twice the node's timeout for the next bytes of a large message.
    const MAX_DELAY: Duration = Duration::from_secs(20);
    let cluster = one();
    let address = cluster.nodes[0].ldap;
    let mut client = Client::admin(address).expect("a ready node");
    client.add(SUFFIX, &[("objectClass", &["domain"])]).expect("an answer");
    let mut stalled = Client::admin(address).expect("a ready node");
    let mut header = vec![0x30, 0x84];
    header.extend_from_slice(&(LARGE as u32).to_be_bytes());
    header.extend_from_slice(&[2, 1, 1]);
    stalled.send_raw(&header).expect("a connection");
    let dripping = std::thread::spawn(move || {
        while stalled.send_raw(&[0]).is_ok() {
            std::thread::sleep(Duration::from_secs(1));
        }
    });
    // Let the node read the stalled header before the next request arrives.
    std::thread::sleep(Duration::from_millis(200));
    assert_alive(address);
    let started = Instant::now();
    let long = "x".repeat(1 << 20);
    client
        .add(&format!("cn=long,{SUFFIX}"), &[("objectClass", &["device"]), ("description", &[&long])])
        .expect("an answer")
        .ok();
    assert!(started.elapsed() < MAX_DELAY, "{:?}", started.elapsed());
    dripping.join().expect("the stalled connection is cut");
}

/// A client that pauses in the middle of a response receives intact messages. Only the last may be
/// truncated.
#[test]
fn a_paused_reader_receives_no_duplicate_bytes() {
    let cluster = one();
    let mut client = Client::admin(cluster.nodes[0].ldap).expect("a ready node");
    client.add(SUFFIX, &[("objectClass", &["domain"])]).expect("an answer");
    let photograph = "x".repeat(400_000);
    for number in 0..25 {
        let attributes = [("objectClass", &["inetOrgPerson"][..]), ("sn", &["x"]), ("jpegPhoto", &[&photograph])];
        client.add(&format!("cn={number},{SUFFIX}"), &attributes).expect("an answer").ok();
    }
    client.send_search(&search(SUFFIX, "(sn=x)")).expect("a connection");
    let mut photographs = 0;
    while let Ok(message) = client.receive() {
        let message = ResponseMessage::decode(&message, &Limits::DEFAULT).expect("a readable answer");
        let Response::SearchEntry(entry) = &message.response else { break };
        let values =
            entry.attributes.iter().filter(|own| own.description == b"jpegPhoto").flat_map(|own| own.values.iter());
        assert!(values.clone().all(|value| value == photograph.as_bytes()), "a value is corrupt");
        photographs += values.count();
        if photographs == 1 {
            // In the full run, this exceeds the node's write timeout.
            std::thread::sleep(Duration::from_secs(scaled(1, 130) as u64));
        }
    }
    assert!(photographs > 1, "{photographs}");
}

/// A new connection evicts one that has sent nothing, or only part of a message.
#[test]
fn silent_connections_do_not_block_new_clients() {
    /// More than the connection limit at this memory setting.
    const SILENT: usize = 800;
    let cluster = one();
    let address = cluster.nodes[0].ldap;
    let mut old = Client::admin(address).expect("a ready node");
    let silent: Vec<TcpStream> = (0..SILENT)
        .map(|number| {
            let mut stream = TcpStream::connect(address).expect("the node accepts");
            stream.write_all(&[0x30, 0x84][..number % 3]).expect("a connection");
            stream
        })
        .collect();
    let started = Instant::now();
    Client::admin(address).expect("a login while all connections are taken");
    assert!(started.elapsed() < Duration::from_secs(20), "{:?}", started.elapsed());
    old.search(&search("", "(objectClass=*)").base_only()).expect("a bound connection stays open").ok();
    drop(silent);
}
