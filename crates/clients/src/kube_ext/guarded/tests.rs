use std::pin::pin;
use std::sync::Mutex;

use kube::core::{ObjectList, WatchEvent};
use seedbed_core::crd::ControlPlane;
use tokio::time::timeout;

use super::*;

fn nested(levels: usize) -> String {
    format!("{}1{}", r#"{"a":"#.repeat(levels), "}".repeat(levels))
}

fn object(name: &str, config: &str) -> String {
    format!(
        r#"{{"apiVersion":"seedbed.dev/v1alpha1","kind":"ControlPlane",
        "metadata":{{"name":"{name}","uid":"u-{name}","generation":3,
          "annotations":{{"other.example/x":"y","seedbed.dev/reimaged":"cp-1"}},
          "managedFields":[{{"manager":"m","fieldsV1":{config}}}]}},
        "spec":{{"version":"v1.37.1","replicas":1,"machines":[],"kubelet":{{"config":{config}}}}},
        "status":{{"observedGeneration":2,"conditions":[{{"type":"Ready","status":"True",
          "reason":"R","message":"","lastTransitionTime":"2026-01-01T00:00:00Z"}}]}}}}"#
    )
}

fn list(items: &[String]) -> ObjectList<Guarded<ControlPlane>> {
    let text = format!(
        r#"{{"kind":"List","apiVersion":"v1","metadata":{{}},"items":[{}]}}"#,
        items.join(",")
    );
    serde_json::from_str(&text).unwrap()
}

/// Whether an object with this many bytes is kept, for the table of bounds.
pub fn is_admitted(bytes: usize) -> bool {
    let mut found = list(&[object("x", "{}")]).items.remove(0);
    found.bytes = bytes;
    let mut event = Event::Apply(found);
    Budget::default().admit(&mut event);
    matches!(event, Event::Apply(found) if found.object.is_ok())
}

/// Whether an object with a status of this many bytes is read, for the table of bounds.
pub fn status_is_read(bytes: usize) -> bool {
    let fill = "x".repeat(bytes - r#"{"x":""}"#.len());
    let text = format!(
        r#"{{"metadata":{{}},"spec":{{"version":"v1.37.1","replicas":1,"machines":[]}},"status":{{"x":"{fill}"}}}}"#
    );
    list(&[text]).items[0].object.is_ok()
}

/// The API server accepts 10,000 levels, serde_json reads 128.
#[test]
fn an_object_that_is_nested_too_deep_stops_no_list() {
    for levels in [100, 128, 1_000, 9_990] {
        let found = list(&[
            object("sound", &nested(1)),
            object("deep", &nested(levels)),
            object("other", &nested(1)),
        ]);
        assert!(
            found.items[0].object.is_ok() && found.items[2].object.is_ok(),
            "{levels}"
        );
        let kept = &found.items[0].meta().managed_fields;
        assert!(kept.is_none(), "{kept:?}");
        let deep = &found.items[1];
        assert_eq!(deep.meta().name.as_deref(), Some("deep"));
        let Err(why) = &deep.object else {
            assert_eq!(levels, 100);
            continue;
        };
        assert!(why.error.contains("nested deeper"), "{}", why.error);
        assert_eq!(why.metadata.uid.as_deref(), Some("u-deep"));
        assert_eq!(why.metadata.generation, Some(3));
        let annotations = why.metadata.annotations.as_ref().unwrap();
        assert_eq!(annotations.len(), 1, "{annotations:?}");
        assert_eq!(
            (why.conditions.len(), why.observed_generation),
            (1, Some(2))
        );
    }
}

#[test]
fn a_watch_goes_on_behind_an_object_that_is_nested_too_deep() {
    for kind in ["ADDED", "MODIFIED", "DELETED"] {
        let line = format!(
            r#"{{"type":"{kind}","object":{}}}"#,
            object("deep", &nested(5_000))
        );
        let event: WatchEvent<Guarded<ControlPlane>> = serde_json::from_str(&line).unwrap();
        let (WatchEvent::Added(found) | WatchEvent::Modified(found) | WatchEvent::Deleted(found)) =
            event
        else {
            panic!("{kind}");
        };
        assert_eq!(found.meta().name.as_deref(), Some("deep"));
        assert!(found.object.is_err());
    }
}

#[test]
fn wrong_types_are_told_without_managed_fields_and_values() {
    let text = object("x", "7").replace(r#""replicas":1"#, r#""replicas":"one""#);
    let found = list(&[text]);
    let why = found.items[0].object.as_ref().unwrap_err();
    assert!(why.error.contains("invalid type"), "{}", why.error);
    assert!(why.metadata.managed_fields.is_none());
    // The error does not depend on the rest of the object: it is in a condition, and each write of that causes a reconcile.
    let text = object("a-longer-name", "7").replace(r#""replicas":1"#, r#""replicas":"one""#);
    let again = list(&[text]).items.remove(0).object.unwrap_err();
    assert_eq!(why.error, again.error);
    assert!(why.error.starts_with("spec.replicas: "), "{}", why.error);
}

#[test]
fn what_one_namespace_holds_is_bounded() {
    let limit = Bound::ObjectsBytes.limit();
    let one = Bound::ObjectBytes.limit();
    let sized = |name: usize, bytes: usize| {
        let mut found = list(&[object(&name.to_string(), "{}")]).items.remove(0);
        found.bytes = bytes;
        Event::Apply(found)
    };
    let mut budget = Budget::default();
    let mut admit = |mut event: Event<Guarded<ControlPlane>>| {
        budget.admit(&mut event);
        match event {
            Event::Apply(found) => found.object.is_ok(),
            _ => true,
        }
    };
    let full = limit / one;
    for number in 0..full {
        assert!(admit(sized(number, one)), "{number}");
    }
    assert!(!admit(sized(full, one)), "one too many");
    assert!(admit(sized(0, one)), "an update takes its own place");
    let Event::Apply(gone) = sized(1, one) else {
        unreachable!()
    };
    assert!(admit(Event::Delete(gone)));
    assert!(admit(sized(full, one)), "there is room again");
    assert!(admit(Event::Init) && admit(sized(full + 1, one)));
}

/// Whoever may create objects decides how much there is in their metadata.
#[test]
fn what_is_kept_of_objects_that_cannot_be_read_is_bounded() {
    let long = "x".repeat(200_000);
    let (mut budget, mut kept) = (Budget::default(), 0);
    for number in 0..100 {
        let text = object(&number.to_string(), "7").replace(r#""cp-1""#, &format!(r#""{long}""#));
        let mut event = Event::Apply(list(&[text]).items.remove(0));
        budget.admit(&mut event);
        let Event::Apply(found) = event else {
            unreachable!()
        };
        assert!(found.object.is_err());
        let annotations = found.meta().annotations.iter().flatten();
        kept += annotations.map(|(_, text)| text.len()).sum::<usize>();
    }
    assert!(kept > 0 && kept <= Bound::ObjectsBytes.limit(), "{kept}");
}

/// `Stalled` asks to delete some. And when the seed cannot reach the machines, a thousand statuses get longer until it can.
#[tokio::test(start_paused = true)]
async fn what_was_refused_is_read_once_there_is_room() {
    let limit = Bound::ObjectsBytes.limit();
    let sized = |name: &str, bytes: usize| {
        let mut found = list(&[object(name, "{}")]).items.remove(0);
        found.bytes = bytes;
        found
    };
    for makes_room in [
        Event::Delete(sized("large", limit)),
        Event::Apply(sized("large", 1)),
    ] {
        let first = vec![
            Event::Init,
            Event::InitApply(sized("large", limit)),
            Event::InitApply(sized("small", 1)),
            Event::InitDone,
            makes_room,
        ];
        let second = vec![
            Event::Init,
            Event::InitApply(sized("small", 1)),
            Event::InitDone,
        ];
        let watches = Mutex::new([first, second].into_iter());
        let watch = move || {
            let events = watches.lock().unwrap().next().unwrap_or_default();
            stream::iter(events).map(Ok).chain(stream::pending())
        };
        let mut events = pin!(within_budget(watch));
        let mut read = Vec::new();
        while let Ok(Some(Ok(event))) = timeout(2 * PAUSE, events.next()).await {
            if let Event::InitApply(found) = event {
                read.push(found.object.is_ok());
            }
        }
        assert_eq!(read, [true, false, true]);
    }
}

/// Hundreds of workers with a long message each.
#[test]
fn a_long_status_takes_no_room_from_the_spec() {
    let long = "x".repeat(Bound::ObjectBytes.limit());
    let status = object("x", "{}").replace(r#""message":"""#, &format!(r#""message":"{long}""#));
    let found = list(&[status]).items.remove(0);
    assert!(found.object.is_ok() && found.bytes > long.len());
    let spec = object("x", &format!(r#"{{"a":"{long}"}}"#));
    assert!(list(&[spec]).items[0].object.is_err());
}
