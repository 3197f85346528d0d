package swarmtest

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"skep/appliance/e2e/nodetest"
)

// markedProject has a password in each place that can hold one. All of them begin with hush.
const markedProject = `services:
  db:
    image: localhost:1/app
    init: true
    stop_grace_period: 1s
    command: [sh, -c, "sleep 1d; : ${COMMAND}"]
    environment: {A: "${PASSWORD}", B: hush-literal}
    healthcheck: {test: [CMD, echo, hush-health], interval: 1s}
    post_start: [{command: ["true", hush-hook]}]
    configs: [settings]
    secrets: [key]
    volumes: ["data:/data"]
    deploy:
      placement: {constraints: [node.role==worker]}
      update_config: {monitor: 1s}
  app:
    image: localhost:1/app
    init: true
    command: [sleep, 1d]
    deploy:
      update_config: {monitor: 1s}
      labels: {skep.pre-deploy: true hush-migration}
  share:
    image: localhost:1/app
    entrypoint: ["true", hush-entrypoint]
    volumes: ["share:/share"]
    deploy: {replicas: 0, update_config: {monitor: 1s}}
configs: {settings: {content: hush-config}}
secrets: {key: {environment: KEY}}
volumes:
  data: {driver: skep, driver_opts: {backup: offsite, dump: "echo hush-dump", restore: "cat; : hush-restore"}}
  share: {driver_opts: {type: cifs, device: //127.0.0.1/a, o: "password=hush-share"}}
`

// markOf matches the marked passwords, also in the base64 of a config.
var markOf = regexp.MustCompile(`hush-[a-z]+|` + base64.StdEncoding.EncodeToString([]byte("hush-config")))

func TestViewer_FindsNoPasswordOnAnyRoute(t *testing.T) {
	t.Parallel()
	skep, dir := nodeBinary(t), workDir{t, t.TempDir()}
	s := nodetest.NewSwarm(t, skep, dockerCLI(t))
	s.Form(t, "m1", "w1")
	m1 := s.Node(t, "m1")
	docker := m1.CLI(t, s.Docker)
	docker.LoadBusybox()
	docker.Run("tag", "busybox", "localhost:1/base")
	dir.write("Dockerfile", "FROM localhost:1/base\nARG TOKEN\nENV IN_IMAGE=hush-image\nRUN true\n")
	dir.write("compose.yaml", markedProject)
	dir.write(".env", "PASSWORD=hush-variable\nCOMMAND=hush-command\nKEY=hush-secret\n")
	dir.write("offsite.env", "RESTIC_REPOSITORY="+t.TempDir()+"\nRESTIC_PASSWORD=hush-backups\n")
	dir.shell(strings.ReplaceAll(`SKEP build -t localhost:1/app --build-arg TOKEN=hush-argument .
		SKEP secret create offsite offsite.env
		SKEP stack deploy shop
		SKEP volume create -o type=cifs -o device=//127.0.0.1/a -o o=password=hush-volume own
		SKEP run -d --init --name own -e A=hush-container localhost:1/app sh -c 'sleep 1d; : hush-program'
		SKEP service create -d --no-resolve-image --name typo --restart-condition none localhost:1/app 'sleep hush-typo'
		SKEP service create -d --no-resolve-image --name sick --init -l skep.health=report --health-cmd 'echo hush-output; false' --health-interval 100ms localhost:1/app sleep 1d
		SKEP exec -d own sh -c 'sleep 1d; : hush-exec'
		for role in viewer admin; do
			SKEP credentials add $role --role $role --output $role.tar; mkdir $role; tar -C $role -xf $role.tar tls
		done`, "SKEP", skep+" -H "+m1.Host()))

	awaitPage(t, m1.API(), "http://skep/tasks", `exec: ..sleep hush-typo`, `said: hush-output`)
	task := strings.Fields(docker.Run("service", "ps", "-q", "--no-trunc", "-f", "desired-state=running", "shop_db"))[0]
	names := []string{
		"shop", "shop_db", "shop_app", "shop_share", "shop_data", "shop_settings", "shop_key", "shop_default", "offsite", "own", "typo", "sick", "w1", task,
		strings.TrimSpace(docker.Run("inspect", "-f", "{{.Status.ContainerStatus.ContainerID}}", task)),
		strings.TrimSpace(docker.Run("container", "inspect", "-f", "{{index .ExecIDs 0}}", "own")),
		"localhost:1/app/json", "localhost:1/app/history", "localhost:1/app/get",
	}
	paths := readablePaths(t, names)
	for mark, path := range marksFound(t, clientOf(t, m1, filepath.Join(dir.path, "viewer")), paths) {
		t.Errorf("a viewer finds %s at %s", mark, path)
	}
	// The search does reach them.
	found := marksFound(t, clientOf(t, m1, filepath.Join(dir.path, "admin")), paths)
	for place := range strings.FieldsSeq("variable command literal health hook migration entrypoint config dump restore share image argument volume container program exec typo output") {
		if found["hush-"+place] == "" {
			t.Errorf("an admin does not find hush-%s", place)
		}
	}
}

// readablePaths returns each GET route that is open to viewers, with each of the names, also in the pool.
func readablePaths(t *testing.T, names []string) (paths []string) {
	t.Helper()
	routes, err := os.ReadFile("../../testdata/api/routes.txt")
	if err != nil {
		t.Fatal(err)
	}
	wildcard := regexp.MustCompile(`\{[^}]*\}`)
	// These parameters end the streams, and select all that there is.
	query := fmt.Sprintf("?all=1&details=1&stdout=1&stderr=1&stream=0&one-shot=1&since=1&until=%d", time.Now().Unix()+1)
	for _, route := range regexp.MustCompile(`(?m)^(/\S*) +GET +viewer`).FindAllStringSubmatch(string(routes), -1) {
		pattern := route[1]
		if pattern == "/images/search" || strings.HasPrefix(pattern, "/distribution") {
			continue // they only ask a registry
		}
		for _, name := range names {
			path := wildcard.ReplaceAllString(pattern, name)
			if strings.HasPrefix(path, "/skep/history") {
				paths = append(paths, path)
			} else {
				paths = append(paths, path+query, "/pool"+path+query)
			}
			if path == pattern {
				break
			}
		}
	}
	return paths
}

// clientOf returns a client in a node's network, with the certificate of an unpacked context.
func clientOf(t *testing.T, n *nodetest.Node, context string) *http.Client {
	t.Helper()
	dir := filepath.Join(context, "tls", "docker")
	certificate, err := tls.LoadX509KeyPair(filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem"))
	if err != nil {
		t.Fatal(err)
	}
	authority, err := os.ReadFile(filepath.Join(dir, "ca.pem"))
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(authority) {
		t.Fatalf("%s has no CA: %v", dir, err)
	}
	transport := n.Client().Transport.(*http.Transport).Clone()
	transport.TLSClientConfig = &tls.Config{Certificates: []tls.Certificate{certificate}, RootCAs: roots}
	return &http.Client{Transport: transport}
}

// marksFound returns the marked passwords in the responses, each with a path that has it.
func marksFound(t *testing.T, client *http.Client, paths []string) map[string]string {
	t.Helper()
	var (
		mu       sync.Mutex
		requests sync.WaitGroup
	)
	found := map[string]string{}
	for part := range slices.Chunk(paths, len(paths)/16) { // some routes measure for a second
		requests.Go(func() {
			for _, path := range part {
				body := bodyAt(t, client, path)
				mu.Lock()
				for _, mark := range markOf.FindAllString(body, -1) {
					found[mark] = path
				}
				mu.Unlock()
			}
		})
	}
	requests.Wait()
	return found
}

func bodyAt(t *testing.T, client *http.Client, path string) string {
	t.Helper()
	resp, err := client.Get("https://10.77.0.11:2376" + path)
	if err != nil {
		t.Error(err)
		return ""
	}
	defer resp.Body.Close()
	if resp.Header.Get("Content-Type") == "text/event-stream" { // it is endless, and its first event has everything
		event, _ := bufio.NewReader(resp.Body).ReadString('\n')
		return event
	}
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Errorf("%s: %v", path, err)
	}
	return string(body)
}
