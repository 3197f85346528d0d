package swarmtest

import (
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"skep/appliance/e2e/nodetest"
)

// pageAt returns the body of a reply, or the text of the error.
func pageAt(client *http.Client, url string) string {
	resp, err := client.Get(url)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return err.Error()
	}
	return string(body)
}

// awaitPage waits until a page has matched each of the patterns.
func awaitPage(t *testing.T, client *http.Client, url string, patterns ...string) {
	t.Helper()
	for _, pattern := range patterns {
		want, text := regexp.MustCompile("(?m)"+pattern), ""
		if !nodetest.Eventually(func() bool { text = pageAt(client, url); return want.MatchString(text) }) {
			t.Fatalf("%s does not have %s:\n%s", url, pattern, text)
		}
	}
}

const metricsURL = "http://skep/metrics"

func TestMetrics_FollowARealSwarm(t *testing.T) {
	t.Parallel()
	const positive = ` [0.]*[1-9]`
	s := nodetest.NewSwarm(t, nodeBinary(t), dockerCLI(t))
	s.Form(t, "m1", "m2")
	m1, m2 := s.Node(t, "m1"), s.Node(t, "m2")
	m2.Stop(t)
	m2.WriteFile(t, strings.NewReplacer("{{role}}", "", "level: debug", "format: json").Replace(nodetest.Member))
	m2.Start(t)
	docker := m1.CLI(t, s.Docker)
	create := func(args string) { docker.Run(strings.Fields("service create -d --name " + args + " skep/hello")...) }
	create("web -p 8080:80 --limit-memory 64m --limit-cpu 0.2 --constraint node.hostname==m2")
	create("nowhere --constraint node.hostname==none")
	create("broken --entrypoint /none --restart-condition none --constraint node.hostname==m2")
	awaitPage(t, m1.API(), metricsURL, `^skep_service_running_tasks{service="web"} 1`)
	awaitPage(t, m1.Client(), "http://"+m1.Addr.String()+":8080/", `(?i)host`)
	awaitPage(t, m1.API(), metricsURL,
		`^skep_scrape_complete 1`, `^skep_raft_leader 1`, `^skep_swarm_sessions 2`, `^skep_raft_follower_lag_entries{hostname="m2".*} 0`,
		`^skep_service_desired_tasks{service="nowhere"} 1`, `^skep_service_task_failures_total{service="broken"} 1$`,
		`^skep_scheduler_longest_wait_seconds`+positive, `^skep_scheduler_plan_duration_seconds_count`+positive,
		`^skep_raft_commit_duration_seconds_sum`+positive, `^skep_node_problems`+positive, `^skep_disk_available_bytes`+positive,
		`^skep_mesh_connections`+positive, `^skep_node_connections_limit`+positive, `^skep_overlay_transmit_bytes_total{.*"ingress"}`+positive,
		`^skep_certificate_expiry_timestamp_seconds{certificate="root"}`+positive)
	const web = `{name="web.1",service="web"}`
	awaitPage(t, m2.API(), metricsURL,
		`^skep_scrape_complete 1`, `^skep_raft_has_leader 1`, `^skep_session_connected 1`, `^skep_container_cpu_seconds_total`+web+positive,
		`^skep_container_memory_bytes`+web+positive, `^skep_container_memory_limit_bytes`+web+` 6.7108864e\+07`,
		`^skep_container_network_receive_bytes_total`+web+positive, `^skep_container_cpu_throttled_seconds_total`+web)
	if !regexp.MustCompile(`"msg":"task failed","instance":"m2".*"service":"broken"`).MatchString(m2.Log()) {
		t.Error("the log does not name the failed task by the labels of the metrics")
	}

	docker.Run("swarm", "update", "--autolock")
	eventually(t, "the keystore is locked", func() bool { return strings.Contains(m1.Log(), "locked=true") })
	m1.Kill(t)
	m1.Launch(t)
	awaitPage(t, m1.API(), metricsURL, `^skep_node_state{state="locked"} 1`)
	awaitPage(t, m2.API(), metricsURL, `^skep_raft_has_leader 0`, `^skep_session_connected 0`)
}

// BenchmarkMetrics is one compressed scrape of a leader with 200 containers. The aim is 20 ms.
func BenchmarkMetrics(b *testing.B) {
	n := nodetest.New(b, nodeBinary(b), "metrics", nodetest.File)
	n.Start(b)
	docker, client := n.CLI(b, dockerCLI(b)), n.API()
	docker.LoadBusybox()
	docker.Run("service", "create", "-d", "--name", "web", "--replicas", "200", "busybox", "sleep", "3600")
	every(b, func() bool {
		return strings.Contains(pageAt(client, "http://skep/services?status=1"), `"RunningTasks":200`)
	})
	for b.Loop() {
		if got := strings.Count(pageAt(client, metricsURL), "\nskep_container_memory_bytes{"); got != 200 {
			b.Fatalf("%d containers were measured", got)
		}
	}
}
