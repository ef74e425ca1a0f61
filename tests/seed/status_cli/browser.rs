//! Debian's Chromium, driven through WebDriver. It runs in the seed's network namespace, which no packet leaves.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use testbed::packages;
use testbed::wait::{LIMIT, block_until};

use super::fleet::Running;
use crate::seed_stage::Space;

pub const TAB: &str = "\u{e004}";
pub const ENTER: &str = "\u{e007}";

/// Head and body of the answer to a request such as `GET /`, from a port of loopback.
pub fn http(port: u16, host: &str, request: &str, body: &str) -> Result<(String, String)> {
    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
    stream.set_read_timeout(Some(LIMIT))?;
    let length = body.len();
    let request =
        format!("{request} HTTP/1.1\r\nHost: {host}\r\nContent-Length: {length}\r\n\r\n{body}");
    stream.write_all(request.as_bytes())?;
    let (mut stream, mut head) = (BufReader::new(stream), String::new());
    while stream.read_line(&mut head)? > "\r\n".len() {}
    let head = head.to_lowercase();
    let length = head
        .lines()
        .find_map(|line| line.strip_prefix("content-length:"));
    let mut body = vec![0; length.with_context(|| head.clone())?.trim().parse()?];
    stream.read_exact(&mut body)?;
    Ok((head, String::from_utf8(body)?))
}

pub struct Browser {
    port: u16,
    /// The path of its session.
    session: String,
    /// Chromium ends with it, because they talk through a pipe.
    _driver: Running,
}

impl Browser {
    /// `packages::BROWSER` has to be installed.
    pub fn start(space: &Space<'_>) -> Result<Self> {
        let home = space.stage.seed.state().join("browser");
        let mut command = Command::new("chromedriver");
        command.arg("--port=0").env("HOME", &home);
        let driver = Running::start(space, "chromedriver", &command)?;
        let mut browser = Self {
            port: driver.port_after("successfully on port ")?,
            session: "/session".to_owned(),
            _driver: driver,
        };
        let options = json!({"binary": packages::find("chromium"), "args": [
            // Tests run as root, which its sandbox refuses.
            "--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--remote-debugging-pipe",
            "--no-proxy-server", "--hide-scrollbars", format!("--user-data-dir={}", home.display()),
        ]});
        let wanted =
            json!({"goog:chromeOptions": options, "goog:loggingPrefs": {"browser": "ALL"}});
        let session = browser.post("", &json!({"capabilities": {"alwaysMatch": wanted}}))?;
        browser.session = format!(
            "/session/{}",
            session["sessionId"].as_str().context("a session")?
        );
        Ok(browser)
    }

    fn call(&self, method: &str, path: &str, body: &str) -> Result<Value> {
        let (head, body) = http(
            self.port,
            "localhost",
            &format!("{method} {}{path}", self.session),
            body,
        )?;
        ensure!(head.starts_with("http/1.1 200"), "{path}: {body}");
        Ok(serde_json::from_str::<Value>(&body)?["value"].take())
    }

    fn post(&self, path: &str, body: &Value) -> Result<Value> {
        self.call("POST", path, &body.to_string())
    }

    fn emulate(&self, what: &str, params: &Value) -> Result<()> {
        let call = json!({"cmd": format!("Emulation.{what}"), "params": params});
        self.post("/goog/cdp/execute", &call).map(drop)
    }

    pub fn open(&self, url: &str) -> Result<()> {
        self.post("/url", &json!({"url": url})).map(drop)
    }

    pub fn resize(&self, width: u32, height: u32) -> Result<()> {
        let size =
            json!({"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false});
        self.emulate("setDeviceMetricsOverride", &size)
    }

    /// `light` or `dark`.
    pub fn prefer(&self, scheme: &str) -> Result<()> {
        let features = json!({"features": [{"name": "prefers-color-scheme", "value": scheme}]});
        self.emulate("setEmulatedMedia", &features)
    }

    pub fn press(&self, key: &str) -> Result<()> {
        let actions = ["keyDown", "keyUp"].map(|action| json!({"type": action, "value": key}));
        let keyboard = json!({"actions": [{"type": "key", "id": "keyboard", "actions": actions}]});
        self.post("/actions", &keyboard).map(drop)
    }

    /// The value of an expression of JavaScript.
    pub fn value(&self, expression: &str) -> Result<Value> {
        self.post(
            "/execute/sync",
            &json!({"script": format!("return {expression}"), "args": []}),
        )
    }

    /// Waits until the first element for a selector shows `text`.
    pub fn shows(&self, selector: &str, text: &str) -> Result<()> {
        block_until(&format!("{selector} to show {text:?}"), LIMIT, || {
            let shown = self.value(&format!("document.querySelector('{selector}')?.innerText"))?;
            ensure!(
                shown.as_str().is_some_and(|shown| shown.contains(text)),
                "{shown}"
            );
            Ok(())
        })
    }

    /// Errors of scripts, failed requests and violations of the page's policy since the last call.
    pub fn complaints(&self) -> Result<Value> {
        self.post("/se/log", &json!({"type": "browser"}))
    }

    /// Keeps the page and a screenshot in `target/tmp`, for people.
    pub fn keep(&self, name: &str) -> Result<()> {
        let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("dashboard-{name}"));
        let text = |path| {
            anyhow::Ok(
                self.call("GET", path, "")?
                    .as_str()
                    .context("text")?
                    .to_owned(),
            )
        };
        std::fs::write(file.with_extension("html"), text("/source")?)?;
        Ok(std::fs::write(
            file.with_extension("png"),
            STANDARD.decode(text("/screenshot")?)?,
        )?)
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // Otherwise, it may still write into its folder while that is removed.
        let _ = self.call("DELETE", "", "");
    }
}
