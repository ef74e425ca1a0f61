//! The backups that an agent keeps. Its disk never fills.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use seedbed::machine::backups::Listing;

use crate::api::{Response, respond};

/// Files by `<backup>/<file>`.
#[derive(Clone, Default)]
pub struct Backups {
    pub complete: BTreeMap<String, Vec<u8>>,
    partial: BTreeMap<String, Vec<u8>>,
}

impl Backups {
    pub fn listing(&self) -> Listing {
        let files = self.complete.iter();
        files
            .map(|(path, content)| (path.clone(), content.len() as u64))
            .collect()
    }

    /// `path` is what follows the route.
    pub fn serve(&mut self, method: &str, path: &str, body: &[u8]) -> Response {
        let Some(path) = path.strip_prefix('/') else {
            return respond(200, serde_json::to_string(&self.listing()).unwrap());
        };
        if method == "DELETE" {
            self.complete.remove(path);
            return respond(200, "");
        }
        let (path, offset) = path.rsplit_once('/').unwrap();
        let offset: usize = offset.parse().unwrap();
        match method {
            "GET" => return respond(200, STANDARD.encode(&self.complete[path][offset..])),
            "PUT" => {
                let file = self.partial.entry(path.to_owned()).or_default();
                file.resize(offset, 0);
                file.extend(body);
            }
            _ => self.complete.extend(self.partial.remove_entry(path)),
        }
        respond(200, "")
    }
}
