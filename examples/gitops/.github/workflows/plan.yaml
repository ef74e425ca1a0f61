# Shows in each pull request what it does to running machines. It needs no credential.
name: plan
on: pull_request
permissions: {contents: read}
jobs:
  plan:
    runs-on: ubuntu-latest
    steps:
    - uses: actions/checkout@v4
      with: {fetch-depth: 2}    # the merge commit, and the base branch as its first parent
    - name: Install Seedbed
      env:
        RELEASE: https://downloads.example.net/seedbed/0.4.0    # the version that your seed runs
      run: curl -fsS "$RELEASE/install.sh" | sudo sh -s "$RELEASE"
    - name: Plan
      shell: bash
      run: |
        git worktree add --quiet --detach "$RUNNER_TEMP/base" HEAD^
        build() { for cluster in "$1"/clusters/*/; do kubectl kustomize "$cluster"; echo ---; done; }
        build "$RUNNER_TEMP/base" >"$RUNNER_TEMP/old.yaml"
        build . >"$RUNNER_TEMP/new.yaml"
        seedbed plan --old "$RUNNER_TEMP/old.yaml" -f "$RUNNER_TEMP/new.yaml" --fail-on Deletion,Downgrade,Endpoint -o markdown |
          tee -a "$GITHUB_STEP_SUMMARY"
