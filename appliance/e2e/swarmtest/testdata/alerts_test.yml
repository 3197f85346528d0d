# For promtool test rules: all is well for 20 minutes, then everything goes wrong.
rule_files: [alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="skep"}', values: 1+0x20 0+0x30}
      - {series: 'skep_node_state{state="active"}', values: 1+0x20 0+0x30}
      - {series: 'skep_node_state{state="locked"}', values: 0+0x20 1+0x30}
      - {series: skep_swarm_node_ready, values: 1+0x20 0+0x30}
      - {series: skep_raft_leader, values: 1+0x20 0+0x30}
      - {series: skep_swarm_manager_reachable, values: 1+0x50}
      - {series: skep_raft_follower_lag_entries, values: 3+0x20 5000+0x30}
      - {series: 'skep_raft_commit_duration_seconds_bucket{le="0.004"}', values: 0+1x20 20+0x30}
      - {series: 'skep_raft_commit_duration_seconds_bucket{le="1.024"}', values: 0+1x50}
      - {series: 'skep_raft_commit_duration_seconds_bucket{le="+Inf"}', values: 0+1x50}
      - {series: 'skep_service_desired_tasks{service="web"}', values: 3+0x50}
      - {series: 'skep_service_running_tasks{service="web"}', values: 3+0x20 0+0x30}
      - {series: 'skep_service_desired_tasks{service="job"}', values: 3+0x50}
      - {series: 'skep_service_running_tasks{service="job"}', values: 0+0x50}
      - {series: 'skep_service_completed_tasks{service="job"}', values: 3+0x50}
      - {series: skep_service_task_failures_total, values: 9+0x20 9+1x30}
      - {series: skep_service_update_paused, values: 0+0x20 1+0x30}
      - {series: skep_container_memory_bytes, values: 50+0x20 95+0x30}
      - {series: skep_container_memory_limit_bytes, values: 100+0x50}
      - {series: skep_disk_available_bytes, values: 50+0x20 5+0x30}
      - {series: skep_disk_size_bytes, values: 100+0x50}
      - {series: skep_disk_failed, values: 0+0x20 1+0x30}
      - {series: skep_disk_errors, values: 0+0x20 1+0x30}
      - {series: skep_certificate_start_timestamp_seconds, values: 0+0x50}
      - {series: skep_certificate_expiry_timestamp_seconds, values: 3060+0x50}
      - {series: skep_overlay_missing_networks, values: 0+0x50}
      - {series: skep_mesh_port_conflicts, values: 0+0x20 1+0x30}
      - {series: skep_node_connections, values: 50+0x20 90+0x30}
      - {series: skep_node_connections_limit, values: 100+0x50}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 20m, exp_samples: []}
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 50m, exp_samples: [{labels: "{}", value: 16}]}
