apiVersion: v2
name: cmq
description: A distributed message queue for work that must not be lost
type: application
version: 0.10.0-dev
appVersion: 0.10.0-dev
# 1.30 has the action sleep, which preStop uses: the image has no shell.
kubeVersion: ">=1.30.0-0"
