# Each kind of object once with few settings and once with many. "release" changes some of them.
terraform {
  required_providers {
    # This is kreuzwerker/docker, by the address under which conda-forge installs it.
    docker = { source = "registry.terraform.io/hashicorp/docker" }
  }
}

variable "release" { type = string }

locals {
  idle = ["sh", "-c", "trap exit TERM; sleep 3600 & wait"]
}

resource "docker_image" "box" {
  name         = "busybox:latest"
  keep_locally = true
}

resource "docker_network" "plain" { name = "app-plain" }

resource "docker_network" "front" {
  name    = "app-front"
  ipv6    = true
  options = { "com.docker.network.driver.mtu" = "1400" }
  ipam_config {
    subnet      = "10.60.0.0/24"
    gateway     = "10.60.0.254"
    ip_range    = "10.60.0.0/25"
    aux_address = { router = "10.60.0.2" }
  }
  ipam_config {
    subnet  = "fd60::/64"
    gateway = "fd60::1"
  }
  labels {
    label = "team"
    value = "ops"
  }
}

resource "docker_network" "back" {
  name     = "app-back"
  internal = true
}

resource "docker_network" "mesh" {
  name       = "app-mesh"
  driver     = "overlay"
  attachable = true
}

resource "docker_network" "tasks" {
  name   = "app-tasks"
  driver = "overlay"
  ipam_config {
    subnet  = "10.62.0.0/24"
    gateway = "10.62.0.1"
  }
}

resource "docker_volume" "data" {
  name = "app-data"
  labels {
    label = "team"
    value = "ops"
  }
}

resource "docker_volume" "memory" {
  name        = "app-memory"
  driver_opts = { type = "tmpfs", device = "tmpfs", o = "size=1m" }
}

resource "docker_container" "plain" {
  name    = "app-plain"
  image   = docker_image.box.image_id
  command = local.idle
}

resource "docker_container" "host" {
  name         = "app-host"
  image        = docker_image.box.image_id
  command      = local.idle
  network_mode = "host"
  pid_mode     = "host"
  # These change without a new container.
  restart     = var.release == "1" ? "always" : "unless-stopped"
  memory      = 32 * var.release
  memory_swap = 128
}

resource "docker_container" "full" {
  name            = "app-full"
  image           = docker_image.box.image_id
  entrypoint      = ["env"]
  command         = local.idle
  env             = ["RELEASE=${var.release}"]
  hostname        = "full"
  domainname      = "app.test"
  user            = "1000:1000"
  group_add       = ["50"]
  working_dir     = "/data"
  init            = true
  restart         = "on-failure"
  max_retry_count = 3
  stop_signal     = "SIGTERM"
  stop_timeout    = 3
  memory          = 64
  memory_swap     = 128
  cpu_shares      = 512
  shm_size        = 16
  sysctls         = { "net.ipv4.ip_unprivileged_port_start" = "80" }
  security_opts   = ["no-new-privileges:true"]
  dns             = ["127.0.0.53"]
  dns_search      = ["app.test"]
  dns_opts        = ["ndots:2"]
  log_driver      = "json-file"
  log_opts        = { max-size = "1m" }
  tmpfs           = { "/tmp" = "size=1m" }
  wait            = true
  capabilities {
    add  = ["CAP_NET_ADMIN"]
    drop = ["CAP_MKNOD"]
  }
  devices {
    host_path      = "/dev/null"
    container_path = "/dev/nothing"
    permissions    = "rw"
  }
  ulimit {
    name = "nofile"
    soft = 1024
    hard = 2048
  }
  host {
    host = "other"
    ip   = "10.60.0.9"
  }
  labels {
    label = "team"
    value = "ops"
  }
  healthcheck {
    test     = ["CMD", "true"]
    interval = "1s"
    timeout  = "20s"
    retries  = 5
  }
  ports {
    internal = 53
    external = 8053
    ip       = "127.0.0.1"
    protocol = "udp"
  }
  ports {
    internal = 80
    external = 8080
  }
  ports { internal = 82 }
  volumes {
    volume_name    = docker_volume.data.name
    container_path = "/data"
  }
  volumes {
    host_path      = abspath(path.module)
    container_path = "/module"
    read_only      = true
  }
  mounts {
    type   = "volume"
    source = docker_volume.memory.name
    target = "/memory"
    volume_options { no_copy = true }
  }
  mounts {
    type   = "tmpfs"
    target = "/scratch"
    tmpfs_options { size_bytes = 1048576 }
  }
  upload {
    file    = "/etc/uploaded"
    content = "upload"
  }
  networks_advanced {
    name         = docker_network.front.name
    aliases      = ["www"]
    ipv4_address = "10.60.0.200"
    ipv6_address = "fd60::200"
  }
  networks_advanced { name = docker_network.back.id }
  networks_advanced { name = docker_network.mesh.name }
}

resource "docker_secret" "word" {
  name = "app-word-${var.release}"
  data = base64encode("secret ${var.release}\n")
  lifecycle { create_before_destroy = true }
}

resource "docker_config" "conf" {
  name = "app-conf-${var.release}"
  data = base64encode("config ${var.release}\n")
  lifecycle { create_before_destroy = true }
}

resource "docker_service" "agent" {
  name = "app-agent"
  mode { global = true }
  task_spec {
    container_spec {
      image   = docker_image.box.image_id
      command = local.idle
    }
  }
  endpoint_spec {
    ports {
      target_port    = 80
      published_port = 8091
      publish_mode   = "host"
    }
  }
}

resource "docker_service" "web" {
  name = "app-web"
  labels {
    label = "team"
    value = "ops"
  }
  mode {
    replicated { replicas = 2 }
  }
  converge_config { delay = "1s" }
  task_spec {
    container_spec {
      image             = docker_image.box.image_id
      command           = ["env"]
      args              = local.idle
      env               = { RELEASE = var.release }
      hostname          = "web"
      user              = "1000"
      groups            = ["50"]
      dir               = "/data"
      read_only         = true
      stop_signal       = "SIGTERM"
      stop_grace_period = "3s"
      cap_add           = ["CAP_NET_ADMIN"]
      sysctl            = { "net.ipv4.ip_unprivileged_port_start" = "80" }
      dns_config {
        nameservers = ["127.0.0.53"]
        search      = ["app.test"]
      }
      hosts {
        host = "other"
        ip   = "10.60.0.9"
      }
      healthcheck {
        test     = ["CMD", "true"]
        interval = "1s"
        timeout  = "20s"
        retries  = 5
      }
      mounts {
        type   = "volume"
        source = docker_volume.data.name
        target = "/data"
      }
      mounts {
        type      = "bind"
        source    = abspath(path.module)
        target    = "/bound"
        read_only = true
        bind_options { propagation = "rprivate" }
      }
      secrets {
        secret_id   = docker_secret.word.id
        secret_name = docker_secret.word.name
        file_name   = "word"
      }
      configs {
        config_id   = docker_config.conf.id
        config_name = docker_config.conf.name
        file_name   = "/etc/app.conf"
      }
    }
    resources {
      limits {
        nano_cpus    = 500000000
        memory_bytes = 67108864
      }
      reservation { memory_bytes = 16777216 }
    }
    restart_policy {
      condition    = "on-failure"
      delay        = "2s"
      max_attempts = 3
      window       = "10s"
    }
    placement {
      constraints  = ["node.role==manager"]
      max_replicas = 4
    }
    log_driver {
      name    = "json-file"
      options = { max-size = "1m" }
    }
    networks_advanced {
      id      = docker_network.tasks.id
      aliases = ["web"]
    }
  }
  update_config {
    parallelism = 2
    monitor     = "1s"
  }
  rollback_config { order = "start-first" }
  endpoint_spec {
    ports {
      target_port    = 80
      published_port = 8090
    }
    ports {
      target_port = 53
      protocol    = "udp"
    }
  }
}
