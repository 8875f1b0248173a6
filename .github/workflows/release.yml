name: Release

on:
  push:
    tags: ['[0-9]+.[0-9]+.[0-9]+']

permissions:
  contents: read

jobs:
  packages:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    # The packages need the glibc of the system on which they are built.
    container: swift:6.3-bookworm
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - name: Check that the program has the version of the tag
        run: grep -F "programVersion = \"$GITHUB_REF_NAME\"" Sources/DqliteNode/Base/Release.swift
      - run: apt-get update && apt-get install -y make
      - run: make package && mv .build/packages packages && rm packages/SHA256SUMS
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.runner }}
          path: packages
          if-no-files-found: error

  publish:
    needs: packages
    runs-on: ubuntu-24.04
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          path: packages
          merge-multiple: true
      - uses: docker/setup-qemu-action@v3
      - uses: docker/setup-buildx-action@v3
      - name: Publish the image
        run: |
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          docker buildx build --file Examples/Deployment/Dockerfile --build-context packages=packages \
              --platform linux/amd64,linux/arm64 --tag "ghcr.io/${GITHUB_REPOSITORY,,}:$GITHUB_REF_NAME" --push .
      - name: Publish the packages, with their entry of the changelog
        run: |
          awk -v heading="## $GITHUB_REF_NAME" '/^## / { on = index($0, heading) == 1; next } on' CHANGELOG.md >notes.md
          (cd packages && sha256sum -- *.deb *.tar.gz *.whl >SHA256SUMS)
          gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file notes.md packages/*
