//! The name of a new cluster. `up` finds a cluster through the state directory of its name, so that must not be another's.

use std::path::Path;

use super::server::Server;
use crate::context::Context;
use crate::ops::state::{KEYS, State};

const USUAL: &str = "prod";

/// Whose state directory a name has.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Owner {
    Nobody,
    These,
    Others,
}

/// The `given` name, or else the one that these `servers` have in `folder`, or else a free one.
pub(super) fn choose(
    context: &Context,
    folder: &Path,
    given: Option<&str>,
    servers: &[Server<'_>],
) -> String {
    let state = |name: &str| State::at(Some(folder.join(State::at(None, name).path())), name);
    let names = (2..1000).map(|number| format!("{USUAL}-{number}"));
    let names = [USUAL.to_owned()].into_iter().chain(names);
    let of = |wanted| {
        names
            .clone()
            .find(|name| owner(&state(name), servers) == wanted)
    };
    let name = given
        .map(str::to_owned)
        .or_else(|| of(Owner::These).or_else(|| of(Owner::Nobody)));
    let name = name.unwrap_or_else(|| USUAL.to_owned());
    let expected = state(given.unwrap_or(USUAL));
    if owner(&expected, servers) == Owner::Others {
        let path = expected.path().display();
        context.say(&name, &match given {
            Some(_) => format!("warning: {path} belongs to other servers, and seedbed up would move their cluster; choose another --name, or give up another --state"),
            None => format!("is the name of this cluster, because {path} belongs to other servers; for another, add --name"),
        });
    }
    name
}

fn owner(state: &State, servers: &[Server<'_>]) -> Owner {
    let admin = state.kubeconfig();
    if admin.is_none() && !state.file(KEYS).exists() {
        return Owner::Nobody;
    }
    let known = admin.iter().flat_map(|admin| admin.servers());
    let known = Vec::from_iter(known.filter_map(|at| at.host.parse().ok()));
    let is_one = |server: &Server<'_>| match &known[..] {
        // A checkout has no kubeconfig, and that of a founding lists no servers yet.
        [] => server.facts.has_kubernetes || server.facts.founding_note.is_some(),
        known => (known.iter())
            .any(|at| server.facts.own_addresses.contains(at) || server.reached() == Some(*at)),
    };
    match servers.iter().any(is_one) {
        true => Owner::These,
        false => Owner::Others,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde_json::json;

    use super::*;
    use crate::context::tests::{Lines, context};
    use crate::deliver::facts::Facts;

    #[test]
    fn other_servers_get_a_name_without_a_state_directory() {
        let folder = tempfile::tempdir().unwrap();
        let chosen = |given, facts: &str| {
            let (lines, facts) = (Arc::new(Lines::default()), &Facts::parse(facts.lines()));
            let servers = [Server {
                destination: "",
                facts,
            }];
            let name = choose(&context(lines.clone()), folder.path(), given, &servers);
            (name, lines.0.lock().unwrap().concat())
        };
        let save = |name: &str, file, content: &str| {
            let state = folder.path().join(format!("{name}.seedbed"));
            std::fs::create_dir(&state).unwrap();
            std::fs::write(state.join(file), content).unwrap();
        };
        let quietly = |name: &str| (name.to_owned(), String::new());
        assert_eq!(chosen(None, "@own 10.0.0.11"), quietly("prod"));
        let cluster = |name| json!({"name": name, "cluster": {"server": "https://10.0.0.11:6443", "certificate-authority-data": "YQ=="}});
        let user = json!({"name": "a", "user": {"client-certificate-data": "YQ==", "client-key-data": "YQ=="}});
        let kubeconfig =
            json!({"clusters": [cluster("prod"), cluster("prod-cp-1")], "users": [user]});
        save("prod", "kubeconfig", &kubeconfig.to_string());
        assert_eq!(chosen(None, "@own 10.0.0.11"), quietly("prod"));
        let (name, said) = chosen(None, "@own 10.0.0.13");
        assert!(
            name == "prod-2" && said.contains("belongs to other servers"),
            "{name} {said}"
        );
        let (name, said) = chosen(Some("prod"), "@own 10.0.0.13");
        assert!(name == "prod" && said.contains("warning"), "{name} {said}");
        assert_eq!(chosen(Some("test"), "@own 10.0.0.13"), quietly("test"));
        save("prod-2", KEYS, "");
        assert_eq!(chosen(None, "@own 10.0.0.13\n@kubernetes yes").0, "prod-2");
        assert_eq!(chosen(None, "@own 10.0.0.15").0, "prod-3");
    }
}
