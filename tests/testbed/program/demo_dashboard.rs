//! `seedbed dashboard` for the demo. The seed is in a network namespace that no browser is in, so the page is passed on from there.

use std::io;
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::process::Command;
use std::thread;

use anyhow::Result;
use testbed::netns;
use testbed::process::{Process, Spawn};
use testbed::stage::{Installation, program};

/// In the seed's namespace. The default stays free for a dashboard that people start in the demo's shell.
const PORT: u16 = 7334;

/// Serves the dashboard on this computer's loopback until the demo ends. Returns its port.
pub fn serve(installation: &Installation, namespace: &str) -> Result<u16> {
    let mut command = Command::new(program()?);
    command
        .env("KUBECONFIG", installation.access().admin_kubeconfig())
        .args(["dashboard", "-A", "--port", &PORT.to_string()]);
    let namespace = namespace.to_owned();
    let how = Spawn {
        netns: Some(namespace.clone()),
        ..Spawn::default()
    };
    let dashboard = Process::spawn(&installation.state, "dashboard", &command, &how)?;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let port = listener.local_addr()?.port();
    thread::spawn(move || {
        let _dashboard = dashboard;
        for browser in listener.incoming().flatten() {
            let connect = || Ok(TcpStream::connect((Ipv4Addr::LOCALHOST, PORT))?);
            if let Ok(page) = netns::inside(&namespace, connect) {
                thread::spawn(move || join(&browser, &page));
            }
        }
    });
    Ok(port)
}

/// Copies in both directions until both have ended. The browser reports a connection that breaks.
fn join(browser: &TcpStream, page: &TcpStream) {
    thread::scope(|scope| {
        for (mut from, mut to) in [(browser, page), (page, browser)] {
            scope.spawn(move || {
                drop(io::copy(&mut from, &mut to));
                drop(to.shutdown(Shutdown::Write));
            });
        }
    });
}
