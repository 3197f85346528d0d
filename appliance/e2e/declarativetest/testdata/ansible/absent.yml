- hosts: localhost
  gather_facts: false
  collections: [community.docker]
  tasks:
    - docker_stack: {name: app, state: absent, absent_retries: 30}
    - docker_swarm_service: {name: "{{ item }}", state: absent}
      loop: [app-web, app-agent]
    - docker_container: {name: "{{ item }}", state: absent, keep_volumes: false}
      loop: [app-stopped, app-plain, app-host, app-full]
    - docker_secret: {name: app-word, state: absent, rolling_versions: true}
    - docker_config: {name: app-conf, state: absent, rolling_versions: true}
    - name: the tasks of removed services have ended
      command: docker ps -aq
      register: containers
      until: containers.stdout == ""
      retries: 60
      delay: 1
      changed_when: false
    - docker_network: {name: "{{ item }}", state: absent}
      loop: [app-plain, app-front, app-back, app-mesh]
    - docker_volume: {name: "{{ item }}", state: absent}
      loop: [app-data, app-memory, app_files]
    - docker_image_remove: {name: "app/box:1"}
