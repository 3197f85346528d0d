package swarmtest

import (
	"flag"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"skep/appliance/e2e/nodetest"
	"skep/store/needs"
)

var (
	prometheusDir = flag.String("prometheus", "", "the directory of prometheus and promtool, for TestMonitoring")
	traefikPath   = flag.String("traefik", "", "the path of traefik, for TestMonitoring")
)

// documentedFile returns a file that docs/monitor.md shows.
func documentedFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile("../../../docs/monitor.md")
	m := regexp.MustCompile("(?s)```yaml\n(# " + name + "\n.*?)```").FindSubmatch(text)
	if m == nil {
		t.Fatalf("docs/monitor.md has no %s: %v", name, err)
	}
	return string(m[1])
}

// workDir is the working directory of an operator.
type workDir struct {
	*testing.T
	path string
}

func (d workDir) write(name, text string) {
	d.Helper()
	if err := os.WriteFile(filepath.Join(d.path, name), []byte(text), 0o600); err != nil {
		d.Fatal(err)
	}
}

func (d workDir) shell(line string) {
	d.Helper()
	cmd := exec.CommandContext(d.Context(), "sh", "-ec", line)
	cmd.Dir, cmd.Env = d.path, append(os.Environ(), "DOCKER_CONFIG="+d.path)
	if out, err := cmd.CombinedOutput(); err != nil {
		d.Fatalf("%s: %v\n%s", line, err, out)
	}
}

func TestMonitoring_DocumentedAlertsFire(t *testing.T) {
	if *prometheusDir == "" {
		needs.Extra(t, "needs -prometheus DIR: run make test-tools")
	}
	cases, err := os.ReadFile("testdata/alerts_test.yml")
	if err != nil {
		t.Fatal(err)
	}
	dir := workDir{t, t.TempDir()}
	dir.write("alerts.yml", documentedFile(t, "alerts.yml"))
	dir.write("test.yml", string(cases))
	dir.shell(*prometheusDir + "/promtool test rules test.yml")
}

// containersJob is a scrape config with Prometheus' discovery of one node's containers.
const containersJob = `  - job_name: containers
    docker_sd_configs: [{host: "unix:///var/run/docker.sock", refresh_interval: 1s}]
    relabel_configs: [{source_labels: [__meta_docker_container_name], target_label: name}]
  - job_name: addresses
    dockerswarm_sd_configs:
      - host: https://10.77.0.11:2376
        tls_config: {ca_file: /run/secrets/ca.pem, cert_file: /run/secrets/cert.pem, key_file: /run/secrets/key.pem}
        role: services
        refresh_interval: 1s
    relabel_configs: [{source_labels: [__meta_dockerswarm_service_name], target_label: service}]
`

// The stack of docs/monitor.md, with this machine's program in place of the image.
func TestMonitoring_PrometheusFindsNodesTasksAndContainers(t *testing.T) {
	if *prometheusDir == "" {
		needs.Extra(t, "needs -prometheus DIR: run make test-tools")
	}
	skep, dir := nodeBinary(t), workDir{t, t.TempDir()}
	s := nodetest.NewSwarm(t, skep, dockerCLI(t))
	s.Form(t, "m1", "w1")
	m1 := s.Node(t, "m1")
	m1.Stop(t)
	m1.WriteFile(t, strings.NewReplacer("{{role}}", "", "\"]\n", "\"]\n  groups: {9090: viewer}\n").Replace(nodetest.Member))
	m1.Start(t)
	m1.AwaitWell(t)
	dir.shell(skep + " -H " + m1.Host() + " credentials add prometheus --role viewer --output prometheus.tar; tar -xf prometheus.tar tls")
	dir.write("alerts.yml", regexp.MustCompile(`for: \d+m`).ReplaceAllString(documentedFile(t, "alerts.yml"), "for: 1s"))
	dir.write("prometheus.yml", strings.ReplaceAll(documentedFile(t, "prometheus.yml"), "15s", "2s")+containersJob)
	dir.write("monitoring.yml", strings.NewReplacer(
		"prom/prometheus", "busybox\n    command: /opt/prometheus --config.file /etc/prometheus/prometheus.yml --storage.tsdb.path /dev/shm",
		`"/run/skep.sock`, `"/lib:/lib:ro", "/lib64:/lib64:ro", "`+*prometheusDir+`:/opt:ro", "`+m1.Path("skep.sock"),
		"labels: {skep.publish-address", "labels: {prometheus.port: 9090, skep.publish-address",
	).Replace(documentedFile(t, "monitoring.yml")))
	docker := m1.CLI(t, s.Docker)
	docker.LoadBusybox()
	docker.Run("stack", "deploy", "-c", filepath.Join(dir.path, "monitoring.yml"), "monitoring")
	t.Cleanup(func() { t.Log(pageAt(m1.API(), "http://skep/services/monitoring_prometheus/logs?stderr=1&tail=8")) })
	holds := func(query string) {
		t.Helper()
		awaitPage(t, m1.Client(), "http://127.0.0.1:9090/api/v1/query?query="+url.QueryEscape(query), `"value"`)
	}
	holds(`count(skep_scrape_complete{instance=~"m1|w1"} == 1) == 2`)
	holds(`sum(up{job="services",service="monitoring_prometheus"}) == 1`)
	holds(`up{job="addresses",service="monitoring_prometheus"}`)
	holds(`absent(ALERTS)`)
	dir.write("metrics", pageAt(m1.API(), metricsURL))
	dir.shell(*prometheusDir + "/promtool check metrics <metrics")
	docker.Run("exec", strings.TrimSpace(docker.Run("ps", "-q")), "/opt/promtool", "check", "config", "/etc/prometheus/prometheus.yml")

	m1.Stop(t)
	m1.Start(t)
	docker.Run("run", "-d", "--name", "own", "skep/hello")
	docker.Run("service", "create", "-d", "--name", "web", "--network", "monitoring", "--label", "prometheus.port=80", "--constraint", "node.role==worker", "skep/hello")
	holds(`up{job="containers",name="/own"}`)
	holds(`up{job="services",service="web"}`)
	s.Node(t, "w1").PowerOff(t)
	holds(`count(ALERTS{alertstate="firing",alertname=~"SkepNodeDown|SkepNodeUnreachable|SkepServiceIncomplete"}) == 3`)
}

func TestMonitoring_TraefikFindsServicesAndContainers(t *testing.T) {
	if *traefikPath == "" {
		needs.Extra(t, "needs -traefik PATH: run make test-tools")
	}
	s := nodetest.NewSwarm(t, nodeBinary(t), dockerCLI(t))
	s.Form(t, "m1", "w1")
	m1 := s.Node(t, "m1")
	docker := m1.CLI(t, s.Docker)
	run := func(line string) { docker.Run(strings.Fields(line)...) }
	docker.LoadBusybox()
	run("network create -d overlay --attachable front")
	run("service create -d --name traefik --network front -p 80:80 --constraint node.role==manager" +
		" --mount type=bind,ro,dst=/traefik,src=" + *traefikPath + " --mount type=bind,ro,dst=/var/run/docker.sock,src=" + m1.Path("skep.sock") +
		" --mount type=bind,ro,dst=/lib,src=/lib --mount type=bind,ro,dst=/lib64,src=/lib64" +
		" busybox /traefik --global.checkNewVersion=false --entryPoints.web.address=:80 --log.level=INFO" +
		" --providers.swarm.exposedByDefault=false --providers.swarm.refreshSeconds=1 --providers.docker.exposedByDefault=false")
	t.Cleanup(func() { t.Log(pageAt(m1.API(), "http://skep/services/traefik/logs?stdout=1&stderr=1&tail=20")) })
	routed := func(command, name string) {
		t.Helper()
		run(command + strings.ReplaceAll(" -d --name N --hostname is-N --network front -l traefik.enable=true"+
			" -l traefik.http.routers.N.rule=Query(`to`,`N`) -l traefik.http.services.N.loadbalancer.server.port=80 skep/hello", "N", name))
		awaitPage(t, m1.Client(), "http://10.77.0.11/?to="+name, "is-"+name)
	}
	routed("service create --constraint node.role==worker", "tasks")
	routed("service create -l traefik.swarm.lbswarm=true", "vip")
	routed("run", "own")
	run("rm -f own")
	awaitPage(t, m1.Client(), "http://10.77.0.11/?to=own", "404")
	m1.Stop(t)
	m1.Start(t)
	routed("service create --endpoint-mode dnsrr", "later")
	routed("run", "last")
}
