package volumetest

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"skep/appliance/e2e/nodetest"
)

// PostgreSQL relies on its image's VOLUME, and Redis has a named volume in a stack file with start-first.
func TestPlain_DatabasesLoseNoWriteWithDockersDefaults(t *testing.T) {
	t.Run("PostgreSQL", func(t *testing.T) {
		s := plainServer(newRig(t), postgreSQL(t))
		s.docker().Run("service", "create", "--detach", "--no-resolve-image", "--name", "shop_db", "--publish", "5432:5432",
			"--secret", "password", "--env", "POSTGRES_PASSWORD_FILE=/run/secrets/password", engineImage)
		s.goThroughEvents("shop_db_anon.var.lib.postgresql.data.1")
	})
	t.Run("Redis", func(t *testing.T) {
		s := plainServer(newRig(t), redis(t))
		file := fmt.Sprintf("services: {db: {image: %q, ports: ['6379:6379'], volumes: ['data:/data'], deploy: {update_config: {order: start-first}}}}\nvolumes: {data: }", engineImage)
		s.docker().Pipe(strings.NewReader(file), "stack", "deploy", "--detach", "--resolve-image", "never", "-c", "-", "shop")
		s.goThroughEvents("shop_data")
	})
}

func plainServer(r *rig, e engine) server {
	r.tb.Helper()
	r.form("mgr1", "mgr2", "mgr3")
	for _, n := range r.Nodes()[1:] {
		n.CLI(r.tb, r.Docker).Run("load", "-q", "-i", e.archive)
	}
	r.docker().Pipe(strings.NewReader(dbPassword), "secret", "create", "password", "-")
	return server{rig: r, engine: e, records: newLedger()}
}

// goThroughEvents ends the database's task in four ways under writes, and finds every acknowledged record after each.
func (s server) goThroughEvents(volume string) {
	s.tb.Helper()
	s.awaitAnswer()
	s.ask(s.engine.client, s.engine.setUp)
	running := func() string {
		out, _ := s.docker().Try("service", "ps", "--filter", "desired-state=running", "--format", "{{.ID}} {{.CurrentState}}", "shop_db")
		id, state, _ := strings.Cut(out, " ")
		if !strings.HasPrefix(state, "Running") {
			return ""
		}
		return id
	}
	for _, event := range []func(home *nodetest.Node){
		func(*nodetest.Node) {
			s.docker().Run("service", "update", "--detach", "--no-resolve-image", "--force", "shop_db")
		},
		func(home *nodetest.Node) { s.docker().Run("node", "update", "--availability", "drain", home.Name) },
		func(home *nodetest.Node) {
			docker := home.CLI(s.tb, s.Docker)
			docker.Run("kill", strings.TrimSpace(docker.Run("ps", "--quiet", "--filter", "name=shop_db")))
		},
		func(home *nodetest.Node) {
			home.PowerOff(s.tb)
			s.manager.AwaitNamed(s.tb, "volume "+volume+" is on "+home.Name+", which is down")
			home.Start(s.tb)
		},
	} {
		home := s.home(volume)
		s.manager = s.other("mgr", home)
		s.docker().Run("node", "update", "--availability", "active", s.manager.Name)
		stop := repeat(s.tb, reconnect, func(ctx context.Context) {
			s.records.writeThrough(s.outside, s.command(ctx, s.engine.client), s.engine.write)
		})
		s.records.awaitMore(s.tb)
		old := running()
		event(home)
		if !nodetest.Eventually(func() bool { now := running(); return now != "" && now != old }) {
			s.tb.Fatalf("no new task runs:\n%s", s.docker().Run("service", "ps", "--no-trunc", "shop_db"))
		}
		s.awaitAnswer()
		stop()
		s.records.check(s.tb, loss{}, func() string { return s.ask(s.engine.client, s.engine.list) })
	}
}
