# Publishes a tag. docs/releasing.md names the variable and the secrets.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  linux:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    container: rust:1.95.0-bookworm
    env:
      REGISTRY: ${{ vars.REGISTRY }}
    steps:
      - uses: actions/checkout@v4
      - uses: azure/setup-helm@v4
      - name: Check the tag and the registry
        run: |
          : "${REGISTRY:?set this variable of the repository, such as registry.example.net/team}"
          grep -qxF "version: ${GITHUB_REF_NAME#v}" charts/seedbed/Chart.yaml ||
            { echo "Chart.yaml has another version than tag $GITHUB_REF_NAME; set it, and tag again"; exit 1; }
      # The checkout belongs to another user than the container's, and the binary has to name its commit.
      - run: git config --global --add safe.directory "$PWD"
      - run: apt-get update && apt-get install --yes --no-install-recommends jq libprotobuf-dev musl-tools protobuf-compiler skopeo umoci
      - run: make dist IMAGE="$REGISTRY/seedbed"
      - run: target/release/seedbed --version | grep -F "(commit $(build/commit.sh))"
      - run: build/check-defaults.sh target/release/seedbed
      - uses: actions/upload-artifact@v4
        with: {name: "${{ matrix.runner }}", path: target/dist}
  macos:
    strategy:
      matrix:
        include:
          - {runner: macos-15, architecture: arm64}
          - {runner: macos-15-intel, architecture: amd64}
    runs-on: ${{ matrix.runner }}
    steps:
      - uses: actions/checkout@v4
      - run: brew install protobuf
      - run: cargo build --locked --release --bin seedbed
      - name: Pack the CLI
        env:
          ARCHITECTURE: ${{ matrix.architecture }}
        run: tar -czf "seedbed-${GITHUB_REF_NAME#v}-darwin-$ARCHITECTURE.tar.gz" LICENSE -C target/release seedbed
      - uses: actions/upload-artifact@v4
        with: {name: "${{ matrix.runner }}", path: seedbed-*.tar.gz}
  publish:
    needs: [linux, macos]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
      - uses: actions/checkout@v4
        with: {path: source}
      - uses: azure/setup-helm@v4
      - uses: docker/setup-qemu-action@v3
      - name: Publish the images, the chart and the files
        env:
          REGISTRY: ${{ vars.REGISTRY }}
          LOGIN: ${{ secrets.REGISTRY_USER }}
          PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
          GH_TOKEN: ${{ github.token }}
        run: |
          version=${GITHUB_REF_NAME#v}
          for folder in ubuntu*/ macos*/; do cp "$folder"* .; done
          sha256sum seedbed-* install.sh >SHA256SUMS
          buildah login --username "$LOGIN" --password-stdin "${REGISTRY%%/*}" <<<"$PASSWORD"
          helm registry login --username "$LOGIN" --password-stdin "${REGISTRY%%/*}" <<<"$PASSWORD"
          buildah manifest create seedbed
          for archive in seedbed-*.oci.tar; do buildah manifest add seedbed "oci-archive:$archive"; done
          buildah manifest push --all seedbed "docker://$REGISTRY/seedbed:$version"
          # The Dockerfile's stage `delivery`, with the programs from above in place of its build.
          for architecture in amd64 arm64; do
            mkdir -p "$architecture/out/usr/local/bin"
            tar -xzf "seedbed-$version-linux-$architecture.tar.gz" -C "$architecture/out/usr/local/bin" seedbed
            buildah build --arch "$architecture" --build-context "build=$architecture" --target delivery --manifest delivery source
          done
          buildah manifest push --all delivery "docker://$REGISTRY/seedbed-delivery:$version"
          helm push "seedbed-$version.tgz" "oci://$REGISTRY/charts"
          gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --draft --verify-tag seedbed-* install.sh SHA256SUMS
