hostname: manager
data_dir: /var/lib/manager
admin:
  listen: ["unix:///run/manager.sock"]
swarm:
  advertise: 10.77.0.1
  availability: pause
  init: {}
