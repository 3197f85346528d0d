# Each kind of object once with few settings and once with many. "release" changes some of them.
- hosts: localhost
  gather_facts: false
  collections: [community.docker]
  vars:
    idle: [sh, -c, 'trap exit TERM; sleep 3600 & wait']
  tasks:
    - name: swarm
      docker_swarm:
        advertise_addr: "{{ address }}"
        task_history_retention_limit: "{{ 2 + release | int }}"
        dispatcher_heartbeat_period: 4000000000
        snapshot_interval: 5000
        labels: {team: ops}
    - name: node
      docker_node: {hostname: n1, availability: active, labels: {zone: "z{{ release }}"}}
    - name: tag
      docker_image_tag: {name: busybox, repository: ["app/box:1"]}

    - name: plain network
      docker_network: {name: app-plain}
    - name: bridge network
      docker_network:
        name: app-front
        enable_ipv6: true
        driver_options: {com.docker.network.driver.mtu: "1400"}
        ipam_config:
          - {subnet: 10.60.0.0/24, gateway: 10.60.0.254, iprange: 10.60.0.0/25, aux_addresses: {router: 10.60.0.2}}
          - {subnet: "fd60::/64"}
        labels: {team: ops}
    - name: internal network
      docker_network: {name: app-back, internal: true, ipam_config: [{subnet: 10.61.0.0/24}]}
    - name: overlay network
      docker_network:
        name: app-mesh
        driver: overlay
        scope: swarm
        attachable: true
        driver_options: {com.docker.network.driver.mtu: "1300"}
        ipam_config: [{subnet: 10.62.0.0/24, gateway: 10.62.0.1}]
        labels: {team: ops}
    - name: plain volume
      docker_volume: {name: app-data, labels: {team: ops}, recreate: options-changed}
    - name: volume with options
      docker_volume: {name: app-memory, driver_options: {type: tmpfs, device: tmpfs, o: size=1m}, recreate: options-changed}

    - name: plain container
      docker_container: {name: app-plain, image: busybox, command: "{{ idle }}", comparisons: {"*": strict}}
    - name: container on the host's network
      docker_container: {name: app-host, image: busybox, command: "{{ idle }}", network_mode: host, pid_mode: host, ipc_mode: host, uts: host}
    - name: container with many settings
      docker_container:
        name: app-full
        image: app/box:1
        state: healthy
        comparisons: {"*": strict}
        entrypoint: [env]
        command: "{{ idle }}"
        env: {RELEASE: "{{ release }}"}
        labels: {team: ops}
        hostname: full
        domainname: app.test
        user: "1000:1000"
        groups: ["50"]
        working_dir: /data
        init: true
        read_only: true
        restart_policy: on-failure
        restart_retries: 3
        stop_signal: SIGTERM
        stop_timeout: 3
        memory: 64M
        memory_reservation: 32M
        cpus: 0.5
        cpu_shares: 512
        pids_limit: 100
        shm_size: 16M
        oom_score_adj: 100
        ulimits: ["nofile:1024:2048"]
        sysctls: {net.ipv4.ip_unprivileged_port_start: "80"}
        capabilities: [NET_ADMIN]
        cap_drop: [MKNOD]
        security_opts: ["no-new-privileges:true"]
        devices: ["/dev/null:/dev/nothing:rw"]
        dns_servers: [127.0.0.53]
        dns_search_domains: [app.test]
        dns_opts: ["ndots:2"]
        etc_hosts: {other: 10.60.0.9}
        log_driver: json-file
        log_options: {max-size: 1m}
        exposed_ports: ["81"]
        published_ports: ["8080:80", "127.0.0.1:8053:53/udp", "8100-8101:100-101", "82"]
        volumes: ["app-data:/data", "{{ playbook_dir }}:/book:ro", /anonymous]
        tmpfs: ["/tmp:size=1m"]
        mounts:
          - {type: volume, source: app-memory, target: /memory, no_copy: true}
          - {type: bind, source: "{{ playbook_dir }}", target: /bound, read_only: true, propagation: rprivate}
          - {type: tmpfs, target: /scratch, tmpfs_size: 1M, tmpfs_mode: "1777"}
        healthcheck: {test: [CMD, "true"], interval: 1s, timeout: 20s, retries: 5, start_period: 1s}
        networks:
          - {name: app-front, aliases: [www], ipv4_address: 10.60.0.200, ipv6_address: "fd60::200"}
          - {name: app-back}
          - {name: app-mesh, aliases: [guest]}
    - name: container that does not run
      docker_container:
        name: app-stopped
        image: busybox:latest
        state: present
        mac_address: 02:00:00:00:00:07
        volumes_from: [app-plain]
        networks: [{name: app-plain, aliases: [later]}]
        memory: "{{ 32 * release | int }}M"
        memory_swap: 128M

    - name: secret
      docker_secret: {name: app-word, data: "secret {{ release }}\n", labels: {team: ops}, rolling_versions: true}
      register: word
    - name: config
      docker_config: {name: app-conf, data: "config {{ release }}\n", template_driver: golang, rolling_versions: true}
      register: conf
    - name: global service
      docker_swarm_service:
        name: app-agent
        image: busybox:latest
        command: "{{ idle }}"
        mode: global
        publish: [{published_port: 8091, target_port: 80, mode: host}]
    - name: service with many settings
      docker_swarm_service:
        name: app-web
        image: busybox:latest
        command: env
        args: "{{ idle }}"
        replicas: 2
        env: {RELEASE: "{{ release }}"}
        labels: {team: ops}
        container_labels: {part: web}
        hostname: web
        user: "1000"
        groups: ["50"]
        working_dir: /data
        init: true
        read_only: true
        stop_signal: SIGTERM
        stop_grace_period: 3s
        cap_add: [CAP_NET_ADMIN]
        cap_drop: [CAP_MKNOD]
        sysctls: {net.ipv4.ip_unprivileged_port_start: "80"}
        dns: [127.0.0.53]
        dns_search: [app.test]
        dns_options: ["ndots:2"]
        hosts: {other: 10.60.0.9}
        logging: {driver: json-file, options: {max-size: 1m}}
        healthcheck: {test: [CMD, "true"], interval: 1s, timeout: 20s, retries: 5}
        limits: {cpus: 0.5, memory: 64M}
        reservations: {cpus: 0.1, memory: 16M}
        placement: {constraints: [node.role==manager], preferences: [{spread: node.labels.zone}], replicas_max_per_node: 4}
        restart_config: {delay: 2s}
        update_config: {parallelism: 2, monitor: 1s}
        rollback_config: {parallelism: 1, order: start-first}
        networks: [{name: app-mesh, aliases: [web]}]
        publish: [{published_port: 8090, target_port: 80}, {target_port: 53, protocol: udp}]
        mounts:
          - {type: volume, source: app-data, target: /data}
          - {type: bind, source: "{{ playbook_dir }}", target: /bound, readonly: true}
          - {type: tmpfs, source: "", target: /scratch, tmpfs_size: 1M}
        secrets: [{secret_name: "{{ word.secret_name }}", filename: word}]
        configs: [{config_name: "{{ conf.config_name }}", filename: /etc/app.conf, mode: 0444}]
    - name: stack
      docker_stack:
        name: app
        prune: true
        resolve_image: never
        compose:
          - version: "3.8"
            services:
              site:
                image: busybox:latest
                command: "{{ idle }}"
                environment: {RELEASE: "{{ release }}"}
                ports: [{target: 80, published: 8092}]
                volumes: ["files:/files"]
                deploy: {update_config: {monitor: 1s}, restart_policy: {delay: 1s}}
            volumes: {files: {}}
