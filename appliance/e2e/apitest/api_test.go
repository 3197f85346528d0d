// Package apitest checks the responses of real nodes against docs/openapi.json.
package apitest

import (
	"encoding/base64"
	"encoding/json"
	"net"
	"net/http"
	"strings"
	"testing"

	"skep/admin/api/openapitest"
	"skep/appliance/e2e/nodetest"
	"skep/pki/backup"
	"skep/store/needs"
)

// beyondTheseNodes has the routes that cannot succeed here, with what they need.
var beyondTheseNodes = map[string]string{
	"GET /skep/os/status":        "the OS image",
	"GET /skep/os/logs":          "the OS image",
	"POST /skep/os/install":      "the OS image",
	"POST /skep/os/poweroff":     "the OS image",
	"POST /skep/os/disks/forget": "a disk that is gone",
	"POST /skep/os/reboot":       "the OS image",
	"POST /skep/os/reset":        "the OS image",
	"POST /skep/os/rollback":     "the OS image",
	"POST /skep/os/update":       "the OS image",
	"POST /skep/os/unlock":       "an encrypted disk",
	"POST /skep/os/recovery-key": "a TPM",
	"POST /skep/http/dns/add":    "a name server",
	"POST /skep/http/dns/remove": "a name server",
	"GET /skep/migrate/image":    "dockerd",
}

func TestAPI_RespondsAsDescribed(t *testing.T) {
	needs.Long(t)
	needs.Root(t)
	binary := nodetest.Binary(t)
	folder := t.TempDir() // before the nodes, so that they have ended when it is removed
	s := nodetest.NewSwarm(t, binary, binary)
	s.Form(t, "m1", "w1")
	succeeded := map[string]bool{}
	clientOf := func(name string) client {
		n := s.Node(t, name)
		return client{t: t, node: n, cli: n.CLI(t, binary), succeeded: succeeded}
	}
	c := clientOf("m1")
	c.cli.LoadBusybox()
	target := "RESTIC_PASSWORD='correct horse battery'\nRESTIC_REPOSITORY=" + folder + "\n"
	c.cli.Pipe(strings.NewReader(target), "secret", "create", "offsite", "-")
	c.do("POST /skep/format/raise", "")

	c.deploy() // first, because a release takes ten seconds to succeed
	c.swarmBackups(target)
	c.volumeFiles()
	c.volumes()
	c.releases()
	c.sites()
	c.services()
	c.migration()
	c.monitoring()
	c.users()
	c.machine()
	worker := clientOf("w1")
	if ok, reply := worker.try("GET /skep/volumes", ""); ok {
		t.Errorf("want an error from a worker, got %s", reply)
	}
	worker.do("POST /skep/readdress?manager="+c.node.Addr.String(), "")
	c.swarm()

	routes := openapitest.Load(t).Routes()
	for _, route := range routes {
		if !succeeded[route] && beyondTheseNodes[route] == "" {
			t.Errorf("no response to %s was checked: add a request to this test", route)
		}
	}
	t.Logf("checked a successful response of %d of %d routes", len(succeeded), len(routes))
}

func (c client) swarmBackups(target string) {
	passphrase := base64.StdEncoding.EncodeToString([]byte("correct horse battery"))
	file := c.do("POST /skep/backup", "", backup.KeyHeader, passphrase)
	c.do("POST /skep/restore?dryRun=true", file, backup.KeyHeader, passphrase, "Content-Type", "application/octet-stream")
	c.do("POST /skep/backups/offsite/enable", `{"Keep": "9"}`)
	c.do("POST /skep/backups/offsite/now", "")
	c.await("/skep/backups", `"Answered":[1-9]`)
	c.await("/skep/backups/offsite", `"ID"`)
	for _, path := range []string{"target?dryRun=true", "rehearsal?dryRun=true", "images?progress=true"} {
		c.do("POST /skep/restore/"+path, "", backup.KeyHeader, base64.StdEncoding.EncodeToString([]byte(target)))
	}
	c.do("POST /skep/backups/offsite/disable", "")
}

const shop = `
services:
  web:
    image: skep/hello
    deploy:
      placement: {constraints: [node.role == manager]}
      update_config: {monitor: 1ms}
      labels: {skep.http.host: shop.test, skep.http.port: "80", skep.http.tls: internal}
`

const stack = "/skep/stacks/shop"

func (c client) deploy() {
	c.do("POST /skep/http/enable", `{}`)
	c.do("POST "+stack+"/plan", object("Compose", shop))
	c.do("POST "+stack+"/deploy", object("Compose", shop))
}

func (c client) releases() {
	const idle = `{"Name": "shop_idle", "Labels": {"com.docker.stack.namespace": "shop"},
		"Mode": {"Replicated": {"Replicas": 0}}, "TaskTemplate": {"ContainerSpec": {"Image": "skep/hello"}}}`
	c.await(stack+"/releases", `"succeeded"`)
	c.do("POST /skep/services/check", idle)
	c.do("POST "+stack+"/releases", `{"Services": [`+idle+`]}`)
	c.do("POST "+stack+"/rollback", `{"To": 1}`)
	c.do("POST "+stack+"/file", object("Compose", shop))
	c.do("POST "+stack+"/compare", `{}`)
	c.get(stack+"/file", stack+"/releases", stack+"/decisions")
	c.do("POST "+stack+"/services/web/run", `{}`, "Connection", "Upgrade", "Upgrade", "tcp")
}

func (c client) sites() {
	if !nodetest.Eventually(func() bool {
		if resp, err := c.node.Client().Get("http://" + c.node.Addr.String()); err == nil {
			resp.Body.Close()
		}
		return strings.Contains(c.do("GET /skep/http/requests", ""), "Sequence")
	}) {
		c.t.Fatal("the proxy has served no request")
	}
	c.get("/skep/http", "/skep/http/ca", "/skep/http/traffic", "/skep/networks", "/skep/networks/shop_default/check")
	c.do("POST /skep/http/renew", `{"All": true}`)
	c.do("POST /skep/addresses", `{"Address": "10.77.0.200"}`)
	c.get("/skep/addresses")
	c.do("DELETE /skep/addresses/10.77.0.200", "")
	c.do("POST /skep/http/disable", "")
	c.do("POST /skep/wireguard", `{"Enabled": false}`)
}

func (c client) services() {
	c.get("/skep/services/shop_web/usage", "/skep/nodes/m1/usage", "/skep/image-volumes?image=skep/hello", "/skep/trust?image=skep/hello")
	c.get("/skep/if-lost", "/skep/nodes/m1/if-lost", "/skep/history/timeline")
	c.await("/skep/history/usage", `"Metrics"`)
	c.do("POST /skep/services/shop_web/rebalance", "")
	c.cli.Run("service", "create", "-d", "--name=job", "--mode=replicated-job", "--constraint=node.role==manager", "--no-resolve-image", "busybox", "true")
	c.await("/skep/services/job/history", `"State"`)
	c.get("/skep/tasks")
	for _, kind := range []string{"secret", "config"} {
		c.cli.Pipe(strings.NewReader("old"), kind, "create", "motto", "-")
		c.do("POST /skep/"+kind+"s/motto/replace", `{"Data": "bmV3"}`)
		c.do("POST /skep/preview", `{"Kind": "`+kind+`", "Object": "motto", "Verb": "remove"}`)
	}
	c.cli.Run("run", "-d", "--name=box", "busybox", "sleep", "1d")
	var exec struct{ ID string }
	if err := json.Unmarshal([]byte(c.do("POST /containers/box/exec", `{"Cmd": ["true"], "Tty": true}`)), &exec); err != nil {
		c.t.Fatal(err)
	}
	c.do("GET /skep/exec/"+exec.ID+"/terminal", "", "Connection", "Upgrade", "Upgrade", "websocket",
		"Sec-WebSocket-Version", "13", "Sec-WebSocket-Key", base64.StdEncoding.EncodeToString(make([]byte, 16)))
}

// volumeFiles leaves the local volume pg.
func (c client) volumeFiles() {
	c.cli.Run("run", "--rm", "-v", "pg:/data", "busybox", "sh", "-c", "head -c 8000000 /dev/urandom >/data/table; echo 1 >/data/version")
	c.get("/skep/volume-holders?name=pg", "/skep/volume-files/stat?volume=pg&path=/version")
	archive := c.do("GET /skep/volume-files?volume=pg&path=/version", "")
	c.do("PUT /skep/volume-files?volume=pg&path=/", archive, "Content-Type", "application/x-tar")
	c.do("POST /skep/volume-files/compare?volume=pg", `{"Files": [{"Path": "version", "Size": 2}]}`)
	folder := c.node.Path("folder")
	c.do("POST /skep/host-directories", `{"Paths": ["`+folder+`"]}`)
	c.do("GET /skep/build/sections?name=app", "")
	c.do("POST /skep/host-paths", `{"Paths": ["`+folder+`"]}`)
	c.do("POST /skep/host-paths/compare", `[{"Path": "`+c.node.Path("swarm.yaml")+`"}]`)
	c.cli.Run("volume", "create", "uploads")
	c.do("PUT /skep/volume-files/take?volume=uploads&from="+folder, "")
}

func (c client) volumes() {
	const pg = "/skep/volumes/pg"
	c.do("POST "+pg+"/adopt", `{"Node": "m1", "Options": {"copies": "1"}}`) // a copy would shorten the move below
	c.await(pg, `"State":"ready"`)
	c.do("POST "+pg+"/fill", `{"Step": "done"}`)
	c.do("POST "+pg+"/update", `{"Set": {"backup": "offsite"}}`)
	c.do("POST /skep/volume-defaults", `{"Set": {"max_pause": "20s"}}`)
	c.get("/skep/volume-defaults", "/skep/volume-notes")
	c.do("POST "+pg+"/backup", "")
	c.await(pg, `"Answered":[1-9]`)
	c.await(pg+"/backups", `"ID"`)
	c.do("POST "+pg+"/verify", `{}`)
	c.await(pg, `"VerifyAnswered":[1-9]`)

	// A restore sets the former data aside, and so does a promotion.
	const setAside = `"ID":"(\w+)"[^}]*"Kind":"set aside"`
	c.get(pg + "/preview?verb=restore")
	c.do("POST "+pg+"/restore", `{}`)
	c.await(pg+"/outcome?after=1", `"Done":true,"Failed":false`)
	former := c.await("/skep/volume-data", setAside)
	c.await(pg, `"State":"ready"`)
	c.do("POST "+pg+"/promote", c.do("GET "+pg+"/promotions?data="+former, ""))
	var restored string
	if !nodetest.Eventually(func() bool {
		restored = c.await("/skep/volume-data", setAside)
		return restored != former
	}) {
		c.t.Fatal("the promoted data is still set aside")
	}
	c.do("POST "+pg+"/data/"+restored+"/clone", `{"Name":"pg-before"}`)
	c.do("POST "+pg+"/data/"+restored+"/discard", "")
	c.do("POST "+pg+"/restore", `{"As": "old_pg"}`)
	c.await("/skep/volumes/old_pg", `"State":"ready"`)
	c.do("POST /skep/stacks/new/copy", `{"Copy": {"From": "old", "SameVariables": true},
		"Compose": "{services: {db: {image: busybox, volumes: ['pg:/pg']}}, volumes: {pg: {driver: skep}}}"}`)

	// At this rate the move would take minutes.
	c.do("POST "+pg+"/move", `{"Node": "w1", "Rate": "64k"}`)
	c.get("/skep/volumes")
	c.do("POST "+pg+"/cancel", "")
}

// migration sends only requests that leave Docker out. It leaves the warning migration-unfinished.
func (c client) migration() {
	const report = `{"Action": "report", "Unfinished": [{"Group": "shop", "State": "copying"}]}`
	c.get("/skep/migrate/survey?remote=1&volume=uploads")
	c.do("POST /skep/migrate/step", report)
	c.do("POST /skep/migrate/copy?feed=a", report)
	c.do("POST /skep/migrate/feed?feed=a", "input", "Content-Type", "application/octet-stream")
	c.do("POST /skep/migrate/probe", `{"Dials": [{"To": "`+c.node.Addr.String()+`:2377"}]}`)
}

func (c client) monitoring() {
	c.await("/skep/problems", "migration-unfinished")
	c.do("POST /skep/problems/accepted", `{"Problem": "migration-unfinished"}`)
	c.get("/skep/problems/accepted", "/skep/overview", "/skep/health", "/skep/load", "/skep/ports", "/skep/containers", "/skep/disk", "/skep/disk/deleted", "/skep/format")
	c.do("DELETE /skep/problems/accepted/migration-unfinished", "")

	var listener net.Listener
	if err := c.node.DoInNetwork(func() (err error) {
		listener, err = net.Listen("tcp", c.node.Addr.String()+":0")
		return err
	}); err != nil {
		c.t.Fatal(err)
	}
	webhook := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})}
	go func() { _ = webhook.Serve(listener) }()
	defer webhook.Close()
	c.do("POST /skep/notifiers", `{"Name": "hook", "URL": "http://`+listener.Addr().String()+`"}`)
	c.do("POST /skep/notifiers/hook/test", "")
	c.get("/skep/notifiers")
	c.do("DELETE /skep/notifiers/hook", "")
}

func (c client) users() {
	c.do("POST /skep/users/access", `{}`)
	c.do("POST /skep/users/authority", "")
	c.do("POST /skep/users", `{"User": "bob", "Role": "viewer", "Expiry": 3600000000000}`)
	c.get("/skep/users")
	c.do("POST /skep/revocations", `{"User": "bob"}`)
	c.do("POST /skep/audit/trim", `{"Keep": 5}`)
	c.get("/skep/revocations", "/skep/audit")
}

func (c client) machine() {
	c.get("/skep/os/disks", "/skep/os/network?node=w1", "/skep/os/unlock", "/skep/os/report")
	c.do("DELETE /skep/os/reserve", "")
	c.do("POST /skep/node-file", object("Patch", "log: {level: info}"))
	c.get("/skep/node-file/trial")
	c.do("POST /skep/node-file/confirm", "")
	c.get("/skep/node-file", "/skep/node-file/history")
}

func (c client) swarm() {
	c.cli.Run("swarm", "update", "--autolock")
	for _, secret := range []string{"worker-token", "manager-token", "unlock-key", "ca"} {
		c.do("POST /skep/swarm/rotate/"+secret, "")
	}
	c.get("/skep/swarm", "/skep/swarm/tokens/worker", "/skep/swarm/tokens/manager", "/skep/swarm/unlock-key/local")
	c.do("POST /skep/swarm/unlock", c.do("GET /skep/swarm/unlock-key", ""))
	c.do("POST /skep/swarm/autolock", c.do("GET /skep/swarm/unlock-key", ""))
}
