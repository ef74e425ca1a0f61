//! Values in specs, and texts from untrusted sources. An accepted value is the same after it is written and parsed again.

use std::net::IpAddr;
use std::str::FromStr;

use arbitrary::Unstructured;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use seedbed::domain::{
    Cidr, ClusterId, KubeVersion, MemberId, NodeName, Schedule, dns_subdomain,
    dns_subdomain_or_wildcard, parse_go_duration, untrusted,
};
use seedbed::pki::certificate_pins;
use seedbed::tokens::Token;
use seedbed_core::out_of_service::wait_for::FieldPath;

/// Parses a value, and checks that it is equal after it is written and parsed again.
fn stays<T: FromStr + ToString + PartialEq>(text: &str) -> Option<T> {
    let value: T = text.parse().ok()?;
    let again = value.to_string().parse().ok();
    assert!(again.as_ref() == Some(&value), "{text:?}");
    Some(value)
}

pub fn run(data: &[u8]) {
    let mut input = Unstructured::new(data);
    let limit = usize::from(input.arbitrary::<u8>().unwrap_or_default());
    let text = String::from_utf8_lossy(input.take_rest());

    if let Some(name) = stays::<NodeName>(&text) {
        assert!(name.as_str().len() <= NodeName::MAX_LENGTH && dns_subdomain(&text).is_ok());
    }
    if dns_subdomain(&text).is_ok() {
        assert!(text.is_ascii() && text.len() <= 253 && dns_subdomain_or_wildcard(&text).is_ok());
    }
    if let Some(cidr) = stays::<Cidr>(&text) {
        let first = cidr.nth_address(0).expect("the network address is inside");
        assert!(cidr.contains(&first) && cidr.overlaps(&cidr));
        assert_eq!(cidr.is_ipv6(), matches!(first, IpAddr::V6(_)));
        for n in [1, 10, u32::MAX] {
            assert!(
                cidr.nth_address(n)
                    .is_none_or(|address| cidr.contains(&address))
            );
        }
    }
    if let Ok(path) = FieldPath::parse(&text) {
        assert_eq!(path.read(&serde_json::json!({})), None, "{text:?}");
    }
    stays::<KubeVersion>(&text);
    stays::<MemberId>(&text);
    stays::<ClusterId>(&text);
    if let Ok(duration) = parse_go_duration(&text) {
        let milliseconds = format!("{}ms", duration.as_millis());
        if let Ok(again) = parse_go_duration(&milliseconds) {
            assert_eq!(again, duration);
        }
    }
    if let Ok(schedule) = text.parse::<Schedule>() {
        let next = schedule.next(Timestamp::UNIX_EPOCH, &TimeZone::UTC);
        assert!(next.is_some(), "{text:?} never comes");
    }
    if let Ok(token) = text.parse::<Token>() {
        assert_eq!(*token.reveal(), *text);
        let half = &text[7..];
        assert!(
            !format!("{token:?}").contains(half),
            "shows its secret half"
        );
    }
    let _ = certificate_pins(text.as_bytes());

    let clean = untrusted(&text, limit);
    assert!(clean.chars().count() <= limit);
    assert!(!clean.chars().any(char::is_control));
    assert_eq!(untrusted(&clean, limit), clean);
}
