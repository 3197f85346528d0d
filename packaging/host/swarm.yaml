# The node file. Everything has a default: as it is, this machine is a node that
# waits for
#
#     skep swarm init                    # a new swarm
#     skep swarm join --token … ADDRESS  # as "skep swarm join-token worker" says it
#
# To change it: skep node-file edit
# (containers run on meanwhile).

#hostname: mgr1                          # the machine's own, unless it is given
#data_dir: /var/lib/skep
#swarm:
#  listen: 0.0.0.0:2377
#  advertise: 10.0.0.1                   # an address or an interface's name
#  init: {}                              # makes a swarm at the first start
#  join: {token_file: /etc/skep/token, managers: [10.0.0.1:2377]}   # or joins one
#admin:
#  listen: [unix:///run/skep.sock, tcp://0.0.0.0:2376]
#  tls: {client_ca: /etc/skep/operators.pem}
#registries:
#  - {host: docker.io, mirrors: [https://mirror.example], auth: {username: u, password_file: /etc/skep/reg}}
#images: {preload: [/usr/share/skep/images]}
#log: {level: info, format: text}
