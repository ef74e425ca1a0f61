//! Runs the script with curl against a registry on loopback that hands out tokens, as the public ones do.

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener};
use std::process::{Command, Stdio};

use super::{Reachability, SCRIPT};

/// The status line and the rest of the answer. The name of a repository says how the registry treats it.
fn answer(address: SocketAddr, request: &str) -> String {
    let target = request.split(' ').nth(1).unwrap_or_default();
    let has_token = request.contains("Authorization: Bearer anybody\r");
    let repository = target.split('/').nth(2).unwrap_or_default();
    let challenge = |realm: &str| {
        format!(
            "401 Unauthorized\r\nwww-authenticate: Bearer realm=\"http://{address}/{realm}\",service=\"registry\",\
             scope=\"repository:{repository}:pull\"\r\n\r\n"
        )
    };
    match (target, repository) {
        _ if target.starts_with("/token?service=registry&scope=repository%3") => {
            match target.contains("denied") {
                true => "403 Forbidden\r\n\r\n".to_owned(),
                false => "200 OK\r\n\r\n{\"token\": \"anybody\", \"expires_in\": 300}".to_owned(),
            }
        }
        (_, "blocked") => "403 Forbidden\r\n\r\n".to_owned(),
        (_, "basic") => {
            "401 Unauthorized\r\nWWW-Authenticate: Basic realm=\"a\"\r\n\r\n".to_owned()
        }
        (_, "lost") => challenge("elsewhere"),
        (_, "private" | "denied") => challenge("token"),
        (_, "public") if !has_token => challenge("token"),
        ("/v2/public/manifests/1", _) => "200 OK\r\n\r\n".to_owned(),
        _ => "404 Not Found\r\n\r\n".to_owned(),
    }
}

fn registry() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        for stream in listener.incoming().take(100) {
            let mut stream = stream.unwrap();
            let (mut reader, mut request) = (BufReader::new(&stream), String::new());
            while reader.read_line(&mut request).unwrap() > 2 {}
            write!(stream, "HTTP/1.0 {}", answer(address, &request)).unwrap();
        }
    });
    format!("http://{address}")
}

fn tried(task: &str) -> Reachability {
    let mut script = Command::new("sh");
    script.args(["-c", SCRIPT, "probe", "try"]);
    let script = script.stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut script = script.spawn().unwrap();
    writeln!(script.stdin.take().unwrap(), "registry a.invalid {task}").unwrap();
    let output = script.wait_with_output().unwrap().stdout;
    Reachability::parse(String::from_utf8(output).unwrap().lines())
}

#[test]
fn a_missing_image_is_found_behind_the_registrys_token() {
    let url = registry();
    let found = tried(&format!("{url} public/manifests/2"));
    let expected = format!("{url}/v2/public/manifests/2");
    assert_eq!(Vec::from_iter(found.missing_images), [expected]);
    assert_eq!(found.failed_registries, []);
}

#[test]
fn images_that_exist_or_need_a_login_pass_as_does_a_mirror_that_lacks_one() {
    let url = registry();
    let paths = ["public", "private", "denied", "basic"].map(|name| format!("{name}/manifests/1"));
    for task in paths
        .into_iter()
        .chain([format!("public/manifests/2 {url}")])
    {
        let found = tried(&format!("{url} {task}"));
        assert!(found.missing_images.is_empty(), "{task}");
        assert_eq!(found.failed_registries, [], "{task}");
    }
}

#[test]
fn a_registry_that_refuses_the_machine_or_gives_no_token_is_not_reached() {
    let url = registry();
    for (repository, path, error) in [
        ("blocked", "v2/blocked/manifests/1", "it answers 403"),
        ("lost", "elsewhere", "it answers 404"),
    ] {
        let found = tried(&format!("{url} {repository}/manifests/1"));
        let expected = (format!("{url}/{path}"), error.to_owned());
        assert_eq!(found.failed_registries, [expected]);
        assert!(found.missing_images.is_empty());
    }
    let closed = TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap();
    let found = tried(&format!("http://{closed} public/manifests/1"));
    assert!(found.failed_registries[0].1.starts_with("curl: (7)"));
}
