# .deb and .rpm of what install puts below bin/stage.
name: skep
arch: ${PACKAGE_ARCH}
version: ${PACKAGE_VERSION}
release: ${PACKAGE_REVISION}
version_schema: none
section: admin
priority: optional
maintainer: The authors of Skep <skep@localhost>
description: |
  Container cluster in one binary
  Runs containers, forms a swarm with other machines, and is driven by the
  docker command line. Needs no other container software.
license: Apache-2.0
umask: 0o022
recommends: [ca-certificates]
contents:
  - {src: bin/stage/usr/, dst: /usr}
  - {src: bin/stage/usr/share/zsh/site-functions/_skep, dst: /usr/share/zsh/vendor-completions/_skep, packager: deb}
  - {src: bin/stage/etc/swarm.yaml, dst: /etc/swarm.yaml, type: config|noreplace, file_info: {mode: 0600}, packager: rpm}
  # postinstall copies this. If it were a conffile, dpkg would stop to ask about the file of an earlier skep node add.
  - {src: bin/stage/etc/swarm.yaml, dst: /usr/share/skep/swarm.yaml, file_info: {mode: 0644}, packager: deb}
scripts:
  postinstall: packaging/host/postinstall
  preremove: packaging/host/preremove
  postremove: packaging/host/postremove
rpm: {summary: Container cluster in one binary}
