//! The manifests of an addon, and what a machine says over SSH. Nothing that goes into a URL can leave its place there.

use seedbed::deliver::facts::Facts;
use seedbed::machine_config::script::Needs;
use seedbed::workload::addon;

pub fn run(data: &[u8]) {
    for object in addon::objects(data).unwrap_or_default() {
        let namespace = object.namespace.unwrap_or_default();
        for part in [object.group, object.version, namespace, object.name] {
            assert!(
                !part.contains(['/', '?', '#', '%']) && part != "..",
                "{part}"
            );
        }
    }
    let text = String::from_utf8_lossy(data);
    let facts = Facts::parse(text.lines());
    assert!(facts.networks().count() <= text.lines().count());
    let _ = Needs::in_script(&text);
}
