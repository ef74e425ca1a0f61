//! How the demo takes programs that it need not compile.

use std::fs;
use std::path::Path;
use std::process::Command;

use sha2::{Digest, Sha256, Sha512};
use testbed::build::{Offer, Source, first_available};
use testbed::images::archive::hex;
use testbed::{Component, packages, progress};

/// Packs a `helm` as its makers do. Returns the URL and content of the file.
fn release(folder: &Path) -> (String, Vec<u8>) {
    packages::ensure(&packages::DOWNLOADS).unwrap();
    fs::create_dir(folder.join("linux-amd64")).unwrap();
    fs::write(folder.join("linux-amd64/helm"), "the program").unwrap();
    let mut tar = Command::new("tar");
    tar.current_dir(folder);
    progress::output(tar.args(["-czf", "helm.tar.gz", "linux-amd64"])).unwrap();
    let file = folder.join("helm.tar.gz");
    let url = format!("file://{}", file.display());
    (url, fs::read(file).unwrap())
}

fn offer<'a>(version: &'a str, files: &'a [(&'a str, &'a str)]) -> Offer<'a> {
    Offer {
        component: Component::Helm,
        architecture: "x86_64",
        source: Source::Makers,
        version,
        files,
        folder: "linux-amd64",
    }
}

#[test]
fn the_first_source_that_answers_is_taken_and_then_cached() {
    let folder = tempfile::tempdir().unwrap();
    let (cache, (url, content)) = (folder.path().join("cache"), release(folder.path()));
    let (checksum, missing) = (hex(&Sha512::digest(content)), format!("{url}.gone"));
    let files = [[(&*missing, &*checksum)], [(&*url, &*checksum)]];
    let offers = [offer("1", &files[0]), offer("2", &files[1])];
    assert!(first_available(&offers[..1], &cache).unwrap().is_none());

    let (taken, programs) = first_available(&offers, &cache).unwrap().unwrap();
    assert_eq!(taken.version, "2");
    assert_eq!(fs::read(programs.join("helm")).unwrap(), b"the program");

    fs::remove_file(folder.path().join("helm.tar.gz")).unwrap();
    let (_, again) = first_available(&offers, &cache).unwrap().unwrap();
    assert_eq!(again, programs);
}

#[test]
fn a_wrong_checksum_is_an_error_although_another_source_would_do() {
    let folder = tempfile::tempdir().unwrap();
    let (cache, (url, content)) = (folder.path().join("cache"), release(folder.path()));
    let (right, wrong) = (hex(&Sha256::digest(content)), hex(&Sha256::digest("")));
    let files = [[(&*url, &*wrong)], [(&*url, &*right)]];
    let offers = [offer("1", &files[0]), offer("2", &files[1])];
    // Twice, because nothing of it may be cached.
    for _ in 0..2 {
        let error = first_available(&offers, &cache).unwrap_err().to_string();
        assert!(error.contains(&format!("{right}, not {wrong}")), "{error}");
    }
    assert!(first_available(&offers[1..], &cache).unwrap().is_some());
}
