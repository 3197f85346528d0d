package swarmtest

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"skep/appliance/e2e/nodetest"
)

// clients uses a real node by HTTP and by a command line, and matches the replies.
type clients struct {
	*nodetest.CLI
	t    *testing.T
	node *nodetest.Node
}

func startClients(t *testing.T) clients {
	t.Helper()
	n := nodetest.New(t, nodeBinary(t), "n1", nodetest.File)
	n.Start(t)
	return clients{n.CLI(t, dockerCLI(t)), t, n}
}

func (c clients) send(request, body string, accept ...string) *http.Response {
	c.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	req, err := http.NewRequestWithContext(c.t.Context(), method, "http://node"+path, strings.NewReader(body))
	if err != nil {
		c.t.Fatal(err)
	}
	req.Header = http.Header{"Content-Type": {"application/json"}, "Accept": accept}
	resp, err := c.node.API().Do(req)
	if err != nil {
		c.t.Fatal(err)
	}
	return resp
}

// call matches the status and the body of a reply.
func (c clients) call(request, body, want string, accept ...string) {
	c.t.Helper()
	resp := c.send(request, body, accept...)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		c.t.Fatal(err)
	}
	c.match(request, fmt.Sprintf("%d %s", resp.StatusCode, text), want)
}

// prints matches the output of a command that succeeds.
func (c clients) prints(command, want string) {
	c.t.Helper()
	c.match(command, c.Run(strings.Fields(command)...), want)
}

// fails matches the output of a command that fails.
func (c clients) fails(command, want string) {
	c.t.Helper()
	out, err := c.Try(strings.Fields(command)...)
	if err == nil {
		c.t.Errorf("%s succeeded", command)
	}
	c.match(command, out, want)
}

func (c clients) match(what, got, want string) {
	c.t.Helper()
	if !regexp.MustCompile("(?s)" + want).MatchString(got) {
		c.t.Errorf("%s: got %.2000q, want %s", what, got, want)
	}
}

func TestReplies_ImageArchives(t *testing.T) {
	t.Parallel()
	c := startClients(t)
	file := c.node.Path("busybox.tar")
	nodetest.BusyboxArchive(t, file)
	archive, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	const other = `does not provide the specified platform \(linux/s390x\)`
	s390x := "=" + url.QueryEscape(`{"os":"linux","architecture":"s390x"}`)
	c.call("POST /images/load?platform"+s390x, string(archive), `^200 {"errorDetail".*`+other)
	c.fails("load --platform linux/s390x -i "+file, other)
	c.call("POST /images/load?quiet=1", strings.Repeat("no archive", 1e5), `^200 {"errorDetail".*invalid image`)
	c.fails("load -q -i "+nodeBinary(t), "invalid image")
	c.call("GET /images/busybox/json", "", "^404 .*No such image: busybox:latest")
	c.fails("image inspect busybox", "No such image: busybox:latest")

	// Clients that read only the status.
	c.send("POST /images/load?quiet=1", string(archive)).Body.Close()
	c.call("DELETE /images/busybox", "", "^200 ")
	c.send("POST /images/load?quiet=0", string(archive)).Body.Close()
	eventually(t, "the image is loaded", func() bool { return c.Run("images", "-q", "busybox") != "" })
	c.Run("rmi", "busybox")
	c.prints("load -q --platform linux/"+runtime.GOARCH+" -i "+file, "^Loaded image: busybox:latest\n$")

	const mismatch = `does not match the specified platform \(linux/s390x\)`
	for _, verb := range []string{"json", "history", "get"} {
		c.call("GET /images/busybox/"+verb+"?platform"+s390x, "", "^404 .*"+mismatch)
	}
	c.call("DELETE /images/busybox?platforms"+s390x, "", "^404 .*"+mismatch)
	for _, command := range []string{"image inspect", "history", "save -o " + file} {
		c.fails(command+" --platform linux/s390x busybox", mismatch)
		c.prints(command+" --platform linux/"+runtime.GOARCH+" busybox", "")
	}
	c.node.Stop(t)
}

func TestReplies_Registries(t *testing.T) {
	t.Parallel()
	c := startClients(t)
	host := serveRegistry(t, c.node, false)
	repo := host + "/box"
	c.LoadBusybox()
	c.Run("tag", "busybox", repo+":1")
	c.Run("tag", "busybox", repo+":2")
	c.fails("push --platform linux/s390x "+repo+":1", "does not match the specified platform")
	c.call("POST /images/"+repo+"/push?platform=linux/s390x", "", "^404 .*does not match the specified platform")
	c.prints("push -a "+repo, "1: digest: .*2: digest: ")
	c.call("POST /images/"+repo+"/push", "", "^200 .*1: digest: .*2: digest: ")
	c.Run("rmi", "busybox", repo+":1", repo+":2")
	c.prints("pull -a "+repo, "newer image for "+repo+":1.*newer image for "+repo+":2")
	c.fails("pull -a "+host+"/none", "repository does not exist")
	// An image that is up to date has no lines about layers.
	c.prints("pull "+repo+":1", "^1: Pulling from box\nDigest: ")
	c.call("POST /images/create?fromImage="+repo, "", `^200 ({"status":"(Pulling from|Digest|Status: Image is up to date)[^\n]*\n){6}$`)

	c.prints("search --format {{.Name}} "+repo, "^box\nteam/box\n$")
	c.prints("search --format {{.Name}} -f stars=2 "+repo, "^box\n$")
	c.prints("search --format {{.Name}} -f is-official=false "+repo, "^team/box\n$")
	c.call("GET /images/search?limit=1&term="+repo, "", `^200 \[{"star_count":9[^{]*$`)
	c.call("GET /images/search?limit=101&term="+repo, "", "^400 .*outside the range")

	c.Run("service", "create", "-d", "--name", "lost", repo+":3")
	eventually(t, "the task names its image", func() bool {
		return strings.Contains(c.Run("service", "ps", "--no-trunc", "lost"), "No such image: "+repo+":3")
	})
	c.call("GET /tasks", "", `"Err":"No such image: `)
	c.node.Stop(t)
}

func TestReplies_Swarm(t *testing.T) {
	t.Parallel()
	c := startClients(t)
	c.call("GET /swarm", "", `"DefaultAddrPool":\["10.0.0.0/8"\]`)
	c.prints("info", "Default Address Pool: 10.0.0.0/8")
	c.prints("swarm update --task-history-limit 3", "Swarm updated")
	var cluster struct{ Version struct{ Index uint64 } }
	if err := ask(c.node, "/swarm", &cluster); err != nil {
		t.Fatal(err)
	}
	c.call(fmt.Sprint("POST /swarm/update?version=", cluster.Version.Index), `{"Orchestration":{"TaskHistoryRetentionLimit":7}}`, "^200 ")
	c.prints("info", "Task History Retention Limit: 7")

	c.call("POST /services/create", `{"Name":"named","TaskTemplate":{"ContainerSpec":{"Image":"skep/hello"},
		"Resources":{"Reservations":{"GenericResources":[{"NamedResourceSpec":{"Kind":"gpu","Value":"a"}}]}}}}`, "^201 ")
	eventually(t, "the task waits for its resource", func() bool {
		return strings.Contains(c.Run("service", "ps", "--no-trunc", "named"), "insufficient resources")
	})
	c.fails("service create -d --no-resolve-image --credential-spec file://x skep/hello", "credential specs are not supported")
	c.fails("plugin install localhost/x", "plugins are not supported")
	c.fails("volume create --driver csi --scope multi x", "cluster volumes are not supported")
	c.fails("inspect nothing", "(?i)no such object")

	c.Run("swarm", "leave", "--force")
	c.call("POST /swarm/init", `{"AdvertiseAddr":"127.0.0.1"}`, "^400 .*invalid ListenAddr")
	c.call("POST /swarm/join", `{"RemoteAddrs":["127.0.0.1:2377"]}`, "^400 .*A valid join token is necessary")
	c.fails("swarm join 127.0.0.1:2377", "A valid join token is necessary")
	c.node.Stop(t)
}

func TestReplies_NewestClient(t *testing.T) {
	t.Parallel()
	c := startClients(t)
	c.LoadBusybox()
	c.CLI = c.node.CLI(t, nodeBinary(t))
	c.prints("version --format {{.Client.APIVersion}}={{.Client.DefaultAPIVersion}}", `^1.57=1.57\n$`)
	c.Run("create", "--name", "box", "--annotation", "a=b", "-v", "data:/data", "busybox")
	c.Run("volume", "create", "spare")
	c.prints("system df", `Images +1 +1 +[1-9].*Containers +1 +0 .*Local Volumes +2 +1 `)
	c.prints("system df -v", "busybox +latest.* box\n.*spare")
	c.call("GET /v1.52/system/df?type=volume&verbose=1", "", `^200 {"VolumeUsage":{"ActiveCount":1,"Items"`)
	c.prints("images --format {{.Containers}}", "^1\n$")
	c.call("GET /v1.50/images/json", "", `"Containers":-1`)
	c.prints("ps -a -f annotation=a=b --format {{.Names}}", "^box\n$")
	c.prints("ps -aq -f annotation=a=c", "^$")
	now := time.Now().UTC().Format(time.RFC3339Nano)
	c.prints("events --since 1 --until "+now, "container create")
	past := "/events?since=1&until=" + now
	c.call("GET /v1.52"+past, "", "^200 \x1e{", "application/jsonl;q=0.5, application/json-seq")
	c.call("GET /v1.51"+past, "", "^200 {", "application/json-seq")

	stack := "services: {web: {image: skep/hello, environment: {DAY: 2024-05-01}, deploy: {replicas: 0}}}"
	c.Pipe(strings.NewReader(stack), "stack", "deploy", "-d", "--resolve-image", "never", "-c", "-", "dated")
	c.call("GET /services/dated_web", "", `"DAY=2024-05-01`)
	c.prints("service create -d --name swaps --replicas 0 --limit-memory 64M --memory-swap 1M busybox", "")
	c.call("GET /services/swaps", "", `"SwapBytes":1048576`)
	c.fails("service update -d --memory-swap 2M swaps", "cannot change --memory-swap")
	c.Run("rm", "box")
	c.node.Stop(t)
}
