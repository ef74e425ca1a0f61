# Publishes a tag. docs/releasing.md names the variable and the secrets.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  build:
    runs-on: ubuntu-24.04
    container: rust:1.95.0-bookworm
    steps:
      - uses: actions/checkout@v4
      - uses: azure/setup-helm@v4
      - name: Check the tag and the registry
        env:
          REGISTRY: ${{ vars.REGISTRY }}
        run: |
          : "${REGISTRY:?set this variable of the repository, such as registry.example.net/team}"
          grep -qxF "version: ${GITHUB_REF_NAME#v}" charts/seedbed/Chart.yaml ||
            { echo "Chart.yaml has another version than tag $GITHUB_REF_NAME; set it, and tag again"; exit 1; }
      - run: apt-get update && apt-get install --yes --no-install-recommends jq libprotobuf-dev musl-tools protobuf-compiler umoci
      - run: make dist IMAGE="$REGISTRY/seedbed"
        env:
          REGISTRY: ${{ vars.REGISTRY }}
      - uses: actions/upload-artifact@v4
        with: {name: dist, path: target/dist}
  publish:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with: {name: dist}
      - uses: azure/setup-helm@v4
      - name: Publish the image, the chart and the files
        env:
          REGISTRY: ${{ vars.REGISTRY }}
          LOGIN: ${{ secrets.REGISTRY_USER }}
          PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
          GH_TOKEN: ${{ github.token }}
        run: |
          version=${GITHUB_REF_NAME#v}
          sha256sum --check SHA256SUMS
          skopeo login --username "$LOGIN" --password-stdin "${REGISTRY%%/*}" <<<"$PASSWORD"
          helm registry login --username "$LOGIN" --password-stdin "${REGISTRY%%/*}" <<<"$PASSWORD"
          skopeo copy "oci-archive:seedbed-$version-linux-amd64.oci.tar" "docker://$REGISTRY/seedbed:$version"
          helm push "seedbed-$version.tgz" "oci://$REGISTRY/charts"
          gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --draft --verify-tag seedbed-* SHA256SUMS
