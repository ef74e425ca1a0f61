//! Requests to an agent, as they arrive inside TLS. Whatever clients send, no answer contains the content of a file, and the
//! next request is answered.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::sync::OnceLock;
use std::time::Duration;

use seedbed::agent::{Agent, Settings, routes};
use seedbed::machine::MachineReport;
use seedbed::runtime::{executor, health, listen};

/// Content of a file that the agent reports.
const SECRET: &str = "hunter2";
const GOOD: &[u8] = b"GET /v1/report HTTP/1.1\r\n\r\n";

/// Address of an agent that answers all clients.
fn agent() -> SocketAddr {
    static ADDRESS: OnceLock<SocketAddr> = OnceLock::new();
    *ADDRESS.get_or_init(|| {
        // Another user may have run this before.
        let own = std::fs::metadata("/proc/self").expect("a process");
        let user = std::os::unix::fs::MetadataExt::uid(&own);
        let folder = std::env::temp_dir().join(format!("seedbed-fuzz-agent-{user}"));
        std::fs::create_dir_all(&folder).expect("a folder");
        std::fs::write(folder.join("ca.key"), SECRET).expect("a file");
        let any = (Ipv4Addr::LOCALHOST, 0).into();
        let executor = executor().expect("an executor");
        let listener = executor.block_on(health::bind(any)).expect("a port");
        let address = listener.local_addr().expect("an address");
        let settings = Settings {
            machine: "cp-1".to_owned(),
            listen: address,
            certificates_dir: folder.to_str().expect("UTF-8").to_owned(),
            state: folder.join("state"),
            identity: folder,
        };
        std::thread::spawn(move || {
            let app = routes(Agent::new(&settings));
            executor.block_on(listen::serve(listener, app, None, Default::default()))
        });
        address
    })
}

/// Returns everything that the agent answers. It may close the connection before it has read the whole request.
fn ask(request: &[u8]) -> Vec<u8> {
    let mut stream = TcpStream::connect(agent()).expect("the agent listens");
    let limit = Some(Duration::from_secs(20));
    stream.set_read_timeout(limit).expect("a limit");
    let _ = stream.write_all(request);
    let mut answer = Vec::new();
    let _ = stream.read_to_end(&mut answer);
    answer
}

pub fn run(data: &[u8]) {
    // End an unfinished request, so that the agent does not wait for the rest.
    let answer = ask(&[data, b"\r\n\r\n", GOOD].concat());
    let text = String::from_utf8_lossy(&answer);
    assert!(answer.is_empty() || text.starts_with("HTTP/1."), "{text}");
    assert!(!text.contains(SECRET), "{text}");

    let answer = String::from_utf8(ask(GOOD)).expect("text");
    let (head, report) = answer.split_once("\r\n\r\n").expect("an answer");
    assert!(head.starts_with("HTTP/1.1 200 "), "{head}");
    let report: MachineReport = serde_json::from_str(report).expect("a report");
    let mut files = report.files.iter();
    assert!(files.any(|file| file.path.ends_with("/ca.key")));
}
