# The .deb and the .rpm; packaging/build.sh gives VERSION and ARCH.
name: cmq
arch: ${ARCH}
platform: linux
version: ${VERSION}
section: net
priority: optional
maintainer: The cmq project
license: Apache-2.0
description: |
  distributed message queue for work that must not be lost
  A confirmed message is on the disks of a majority of nodes. This package
  has the server, which runs as a service, and all commands.
contents:
  - {src: .build/release/package/cmq, dst: /usr/bin/cmq, file_info: {mode: 0755}}
  - {src: .build/release/manual, dst: /usr/share/doc/cmq, type: tree}
  - {src: LICENSE, dst: /usr/share/doc/cmq/copyright, file_info: {mode: 0644}}
  - {src: packaging/linux/cmq.service, dst: /usr/lib/systemd/system/cmq.service, file_info: {mode: 0644}}
  - {src: packaging/linux/cmq-backup.service, dst: /usr/lib/systemd/system/cmq-backup.service, file_info: {mode: 0644}}
  - {src: packaging/linux/cmq-backup.timer, dst: /usr/lib/systemd/system/cmq-backup.timer, file_info: {mode: 0644}}
  - {src: .build/release/completion/bash, dst: /usr/share/bash-completion/completions/cmq, file_info: {mode: 0644}}
  - {src: .build/release/completion/fish, dst: /usr/share/fish/vendor_completions.d/cmq.fish, file_info: {mode: 0644}}
  - {src: .build/release/completion/zsh, dst: /usr/share/zsh/vendor-completions/_cmq, packager: deb, file_info: {mode: 0644}}
  - {src: .build/release/completion/zsh, dst: /usr/share/zsh/site-functions/_cmq, packager: rpm, file_info: {mode: 0644}}
  # The group may read, and only root may write: a configuration can have secrets in it.
  - {dst: /etc/cmq, type: dir, file_info: {mode: 0750, group: cmq}}
  - {src: packaging/linux/cmq.yaml, dst: /etc/cmq/cmq.yaml, type: config|noreplace, file_info: {mode: 0640, group: cmq}}
  - {src: packaging/linux/backup.env, dst: /etc/cmq/backup.env, type: config|noreplace, file_info: {mode: 0600}}
  - {dst: /var/lib/cmq, type: dir, file_info: {mode: 0750, owner: cmq, group: cmq}}
scripts:
  preinstall: packaging/linux/preinstall.sh
  postinstall: packaging/linux/postinstall.sh
  preremove: packaging/linux/preremove.sh
  postremove: packaging/linux/postremove.sh
overrides:
  deb: {depends: [passwd], recommends: [ca-certificates]}
  rpm: {depends: [shadow-utils], recommends: [ca-certificates]}
rpm:
  group: System Environment/Daemons
  buildhost: localhost
