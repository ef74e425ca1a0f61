//! The commands and manifests that steps take from the manual. `make test` checks that it still has each one, so that an edit of
//! the manual cannot break a long suite unseen.

use std::fs;

use anyhow::{Context, Result, bail};
use testbed::checkout;

use crate::markdown::{CodeBlock, code_blocks};

/// The only code block of a page that has the mark.
pub struct Excerpt {
    page: &'static str,
    mark: &'static str,
}

macro_rules! excerpts {
    ($($name:ident: $page:literal, $mark:literal;)+) => {
        $(pub const $name: Excerpt = Excerpt { page: $page, mark: $mark };)+
        const ALL: &[Excerpt] = &[$($name),+];
    };
}

excerpts! {
    INIT: "README.md", "seedbed init ";
    UP: "README.md", "seedbed up ";
    ISSUER_LAST: "docs/access.md", "/command/-";
    ISSUER_FIRST: "docs/access.md", "/command/1";
    ADD_HOST_KEY: "docs/delivery.md", "$ ssh-keyscan 10.0.0.14";
    ADD_DELIVERY: "docs/delivery.md", "helm template";
    RESCUE_OVER_SSH: "docs/disaster-recovery.md", "seedbed status -f";
    ARGO_CD_CREDENTIAL: "docs/gitops.md", "format: ArgoCD";
    MOVE_QUICKSTART: "docs/moving.md", "--identity clusters-key";
    RECLAIM: "docs/moving.md", "annotate seedbed";
    MAKE_TEMPORARY_SEED: "docs/moving.md", "--name rescue";
    RESCUE_FROM_BACKUP: "docs/moving.md", "--backup latest";
    RESCUE_FROM_SURVIVOR: "docs/moving.md", "--from-directory prod.seedbed";
    GIVE_CLUSTER_BACK: "docs/moving.md", "--to-kubeconfig prod.seedbed/kubeconfig";
    ERASE_TEMPORARY_SEED: "docs/moving.md", "seedbed reset rescue";
    CILIUM: "docs/networking.md", "helm template cilium";
    BUILD_IMAGES: "docs/quickstart.md", "docker build";
    INSTALL_OPERATOR: "docs/quickstart.md", "helm install";
    KMS_CONFIGURATIONS: "docs/rotation.md", "metadata: {name: prod-kms}";
    KMS_FIRST_ROLLOUT: "docs/rotation.md", "key: step-1";
    KMS_REWRITE: "docs/rotation.md", "kubectl replace";
    PUSH_CHART: "examples/gitops/README.md", "helm package";
}

impl Excerpt {
    pub fn block(&self) -> Result<String> {
        let Self { page, mark } = self;
        let mut blocks = blocks_of(page)?;
        blocks.retain(|block| block.text.contains(mark));
        match blocks.as_slice() {
            [block] => Ok(block.text.trim_end().to_owned()),
            _ => bail!("{page} has {} code blocks with {mark:?}", blocks.len()),
        }
    }

    /// The line with the mark.
    fn line(&self) -> Result<String> {
        let block = self.block()?;
        let line = block.lines().find(|line| line.contains(self.mark));
        line.map(str::to_owned).context("a mark spans two lines")
    }
}

pub fn blocks_of(page: &str) -> Result<Vec<CodeBlock>> {
    Ok(code_blocks(&fs::read_to_string(checkout().join(page))?))
}

/// `seedbed init` and `seedbed up`.
pub fn commands_of_the_readme() -> Result<[String; 2]> {
    Ok([INIT.line()?, UP.line()?])
}

/// `seedbed status -f` and `seedbed restore -f`, without comments, so that a step can add flags.
pub fn commands_of_the_rescue() -> Result<[String; 2]> {
    let block = RESCUE_OVER_SSH.block()?;
    let commands = block.lines().map(|line| {
        let command = line.split_once('#').map_or(line, |(command, _)| command);
        command.trim().to_owned()
    });
    let commands = Vec::from_iter(commands).try_into();
    commands.ok().context("the rescue has other commands")
}

#[test]
fn every_excerpt_is_in_the_manual() -> Result<()> {
    for excerpt in ALL {
        excerpt.block()?;
    }
    commands_of_the_rescue().map(drop)
}
