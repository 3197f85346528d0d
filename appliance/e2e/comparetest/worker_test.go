package comparetest

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"skep/appliance/e2e/nodetest"
	"skep/store/needs"
)

// The peer is dockerd 26.1, whose API is close to the one that today's tools use.
func TestWorker_DiffersFromDockerdOnlyAsListed(t *testing.T) {
	path := os.Getenv("SKEP_DOCKERD_26_PATH")
	if path == "" {
		needs.Extra(t, "needs dockerd 26.1: make compare unpacks it")
	}
	needs.Root(t)
	t.Setenv("SKEP_DOCKERD_PATH", path)
	ours := nodetest.NewSwarm(t, nodetest.Binary(t), nodetest.Binary(t))
	ours.Form(t, "m1", "w1")
	skep := askSwarm(t, ours)
	theirs := nodetest.NewSwarm(t, nodetest.Binary(t), "")
	theirs.Add(t, "m1", "").StartDockerd(t)
	theirs.Add(t, "w1", "").JoinDockerd(t, theirs.Node(t, "m1"))
	explain(t, "testdata/worker-differences.txt", skep, askSwarm(t, theirs))
}

// askSwarm starts the tasks, and returns the answers to testdata/worker.txt as lines "CASE: TEXT".
func askSwarm(t *testing.T, s *nodetest.Swarm) (lines []string) {
	t.Helper()
	values := startTasks(t, s.Node(t, "m1"), s.Node(t, "w1"))
	table, err := os.ReadFile("testdata/worker.txt")
	if err != nil {
		t.Fatal(err)
	}
	for row := range strings.Lines(string(table)) {
		words := strings.Fields(os.Expand(row, func(name string) string { return values[name] }))
		if len(words) == 0 || words[0] == "#" {
			continue
		}
		q := question{name: words[0], formsOnly: words[2] == "forms", method: words[3], path: words[4], body: strings.Join(words[5:], " ")}
		node := s.Node(t, words[1])
		answer, id := q.ask(t, node)
		if id != "" {
			values[q.name] = id
		}
		for _, line := range answer {
			lines = append(lines, q.name+": "+withForms(strings.ReplaceAll(line, node.Dir, "NODE")))
		}
	}
	return lines
}

// talk writes a short line to each stream, and a line that a log splits in three.
const talk = `echo short; echo error >&2; head -c 40000 /dev/zero | tr '\0' x; echo; echo last; exec sleep 1000`

// startTasks runs two tasks and a container on the worker. It returns the variables of worker.txt.
func startTasks(t *testing.T, manager, worker *nodetest.Node) map[string]string {
	t.Helper()
	const image = "localhost:1/box" // dockerd asks the registry before each task, and this one refuses at once
	m, w := manager.CLI(t, "docker"), worker.CLI(t, "docker")
	values := map[string]string{"start": fmt.Sprint(time.Now().Unix()), "worker": strings.TrimSpace(w.Run("info", "-f", "{{.Swarm.NodeID}}"))}
	nodetest.BusyboxArchive(t, worker.Path("busybox.tar"))
	w.Run("load", "-qi", worker.Path("busybox.tar"))
	w.Run("tag", "busybox", image)
	m.Run("network", "create", "-d", "overlay", "--attachable", "--label", "a=b", "--opt", "com.docker.network.driver.mtu=1400", "wide")
	m.Run("network", "create", "-d", "overlay", "unused")
	for name, options := range map[string]string{"app": "--mode global --network wide -p 8080:80 --mount source=data,target=/data", "tty": "--tty"} {
		m.Run(slices.Concat(
			[]string{"service", "create", "-qd", "--no-resolve-image", "--constraint", "node.role==worker", "--name", name},
			strings.Fields("--container-label a=b --log-driver json-file --log-opt labels=a "+options), []string{image, "sh", "-c", talk})...)
		if !nodetest.Eventually(func() bool {
			values[name] = strings.TrimSpace(w.Run("ps", "-q", "--no-trunc", "-f", "name=^"+name))
			log, _ := w.Try("logs", "--tail", "2", values[name])
			state := m.Run("service", "ps", "--format", "{{.CurrentState}}", name)
			return strings.Contains(log, "last") && strings.HasPrefix(state, "Running")
		}) {
			t.Fatalf("no task runs:\n%s", m.Run("service", "ps", "--no-trunc", name))
		}
	}
	w.Run("run", "-d", "--name", "plain", "--network", "wide", image, "sleep", "1000")
	values["task"] = strings.TrimSpace(m.Run("service", "ps", "-q", "--no-trunc", "app"))
	values["wide"] = strings.TrimSpace(w.Run("inspect", "-f", "{{.NetworkSettings.Networks.wide.NetworkID}}", values["app"]))
	values["end"] = fmt.Sprint(time.Now().Unix() + 1)
	return values
}

// question is a row of worker.txt.
type question struct {
	name, method, path, body string
	// formsOnly hides the values that describe the machine or the engine's version.
	formsOnly bool
}

// ask returns the answer as lines, and the ID in it, if it has one.
func (q question) ask(t *testing.T, n *nodetest.Node) (lines []string, id string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), q.method, "http://engine/v1.45"+q.path, strings.NewReader(q.body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := n.API().Do(req)
	if err != nil {
		t.Fatalf("%s: %v", q.name, err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatalf("%s: %v", q.name, err)
	}
	kind := resp.Header.Get("Content-Type")
	lines = []string{fmt.Sprintf("status %d %s", resp.StatusCode, kind)}
	for name := range resp.Header {
		lines = append(lines, "header "+name)
	}
	switch {
	case strings.HasSuffix(kind, "multiplexed-stream"):
		return append(lines, frames(body)...), ""
	case strings.HasSuffix(kind, "tar"), strings.HasSuffix(kind, "octet-stream"):
		return lines, ""
	case !strings.Contains(kind, "json"):
		return append(lines, fmt.Sprintf("text %q", shortened(body))), ""
	}
	for values := json.NewDecoder(bytes.NewReader(body)); values.More(); {
		var v any
		if err = values.Decode(&v); err != nil {
			t.Fatalf("%s: %v", q.name, err)
		}
		lines = q.appendFields(lines, "", v)
		if object, ok := v.(map[string]any); ok {
			id, _ = object["Id"].(string)
		}
	}
	return lines, id
}

// appendFields adds a line for each value. Empty ones count as missing. An element of a list is
// known by its name, or by the type and action of an event.
func (q question) appendFields(lines []string, path string, v any) []string {
	switch v := v.(type) {
	case map[string]any:
		if action, ok := v["Action"]; ok {
			path += fmt.Sprintf("[%v %v]", v["Type"], action)
		}
		for key, value := range v {
			lines = q.appendFields(lines, path+"."+key, value)
		}
	case []any:
		for _, value := range v {
			object, _ := value.(map[string]any)
			name, _ := object["Name"].(string)
			lines = q.appendFields(lines, path+"["+name+"]", value)
		}
	case float64:
		if v != 0 || q.formsOnly { // a counter may be 0 by chance
			lines = append(lines, path+"=NUMBER")
		}
	case string:
		if q.formsOnly && v != "" && withForms(v) == v {
			v = "TEXT"
		}
		if v != "" {
			lines = append(lines, path+"="+v)
		}
	case bool:
		if v {
			lines = append(lines, path+"=true")
		}
	}
	return lines
}

// frames returns a line for each frame of a stream, numbered within stdout or stderr.
func frames(stream []byte) (lines []string) {
	count := map[byte]int{}
	for len(stream) >= 8 {
		end := min(len(stream), 8+int(binary.BigEndian.Uint32(stream[4:])))
		count[stream[0]]++
		lines = append(lines, fmt.Sprintf("stream %d frame %d %q", stream[0], count[stream[0]], shortened(stream[8:end])))
		stream = stream[end:]
	}
	return lines
}

// shortened replaces the long line of talk by its length.
func shortened(text []byte) []byte {
	return regexp.MustCompile(`x{100,}`).ReplaceAllFunc(text, func(run []byte) []byte { return fmt.Appendf(nil, "<%d x>", len(run)) })
}

// withForms replaces what differs from run to run by the name of its form.
func withForms(line string) string {
	for _, r := range [][2]string{
		{`NODE/(docker|data)\b`, "DATA"},
		{`20\d\d-\d\d-\d\dT[\d:.]+(Z|[+-][\d:]+)`, "TIME"},
		{`\b[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\b`, "UUID"},
		{`\b[0-9a-f]{64}\b`, "HEX64"},
		{`\b[0-9a-f]{12}\b`, "HEX12"},
		{`\b[0-9a-z]{25}\b`, "ID25"},
		{`\b(172\.\d+|10\.\d+)\.\d+\.\d+`, "ADDRESS"},
		{`\b[0-9a-f]{2}(:[0-9a-f]{2}){5}\b`, "MAC"},
		{`Up .*(second|minute)s?`, "Up DURATION"},
	} {
		line = regexp.MustCompile(r[0]).ReplaceAllString(line, r[1])
	}
	return line
}
