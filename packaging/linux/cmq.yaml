# One node of cmq. Upgrades of the package leave this file as it is.
# Try a change with: cmq server --config /etc/cmq/cmq.yaml --check-config
# All settings: /usr/share/doc/cmq/docs/reference/configuration.md

data_dir: /var/lib/cmq

# The access key with which a new cluster begins. Choose both, the same on every node. For the second: openssl rand -hex 16
auth:
  secret_id: ""
  secret_key: ""

# Without this, the node is a cluster of its own, for programs on this machine. For a cluster of three, this is the same on every node but
# for the id and the own address; make cluster.secret once with: cmq cluster secret /etc/cmq/cluster.secret
#
# node:
#   id: 1
# cluster:
#   name: shop
#   secret_file: /etc/cmq/cluster.secret
#   nodes:
#     - {id: 1, peer: "10.0.0.1:7672"}
#     - {id: 2, peer: "10.0.0.2:7672"}
#     - {id: 3, peer: "10.0.0.3:7672"}
# http: {addr: "10.0.0.1:7670"}
# tcp:  {addr: "10.0.0.1:7671"}
# peer: {addr: "10.0.0.1:7672"}
