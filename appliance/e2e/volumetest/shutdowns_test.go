package volumetest

import (
	"context"
	"flag"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"skep/admin/api"
	"skep/appliance/e2e/nodetest"
)

var shutdowns = flag.Int("shutdowns", 10, "how often the home of each database is powered off in good order")

func TestShutdown_DatabasesLoseNoAcknowledgedWrite(t *testing.T) {
	for name, newEngine := range map[string]func(testing.TB) engine{"PostgreSQL": postgreSQL, "MariaDB": mariaDB, "Redis": redis} {
		t.Run(name, func(t *testing.T) {
			s := newServer(newRig(t), newEngine(t), 8<<30)
			for range *shutdowns {
				s.survive(func(home *nodetest.Node) loss {
					home.ShutDown(t, "poweroff")
					s.awaitOtherHome(home)
					return loss{}
				})
			}
			s.survive(func(home *nodetest.Node) loss {
				home.ShutDown(t, "reboot")
				home.Start(t)
				return loss{}
			})
			// After a power cut, the checks get a copy that ordinary syncs have made under writes.
			s.survive(func(home *nodetest.Node) loss {
				for range 3 {
					s.awaitCopy("data", time.Now())
				}
				copied := new(s.volumes()["data"]).Newest().Taken
				home.PowerOff(t)
				settled := time.Now().Add(time.Second) // answers may still have been on their way
				s.awaitOtherHome(home)
				return loss{from: copied, to: settled}
			})
		})
	}
}

// server is an engine on three managers with ext4, whose volume fails over. Its clients connect to the rig's manager.
type server struct {
	*rig
	engine  engine
	records *ledger
}

func newServer(r *rig, e engine, diskBytes int64) server {
	r.tb.Helper()
	r.Systemd = true
	r.Hardware = func(string) nodetest.Hardware { return nodetest.Hardware{FileSystem: "ext4", DiskBytes: diskBytes} }
	r.form("mgr1", "mgr2", "mgr3")
	return startServer(r, e)
}

// startServer runs a database in the rig's swarm.
func startServer(r *rig, e engine) server {
	r.tb.Helper()
	for _, n := range r.Nodes()[1:] {
		n.CLI(r.tb, r.Docker).Run("load", "-q", "-i", e.archive)
	}
	r.docker().Pipe(strings.NewReader(dbPassword), "secret", "create", "password", "-")
	r.docker().Run("volume", "create", "-d", "skep", "-o", "copies=2", "-o", "every=3s", "-o", "failover=auto", "-o", "max_loss=1m", "data")
	r.docker().Run("service", "create", "--detach", "--no-resolve-image", "--name", "db", "--publish", e.port+":"+e.port,
		"--secret", "password", "--env", "POSTGRES_PASSWORD_FILE=/run/secrets/password", "--mount", "src=data,dst="+e.dir, engineImage)
	s := server{rig: r, engine: e, records: newLedger()}
	s.awaitAnswer()
	s.ask(e.client, e.setUp)
	return s
}

func (s server) command(ctx context.Context, client []string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, client[0], append(slices.Clone(client[1:]), s.manager.Addr.String())...)
	cmd.Env = []string{"PGPASSWORD=" + dbPassword, "PGCONNECT_TIMEOUT=2"}
	return cmd
}

func (s server) try(ctx context.Context, client []string, input string) (string, error) {
	var out strings.Builder
	cmd := s.command(ctx, client)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(input+"\n"), &out, &out
	err := s.outside.DoInNetwork(cmd.Run)
	return strings.TrimSpace(out.String()), err
}

func (s server) ask(client []string, input string) string {
	s.tb.Helper()
	out, err := s.try(s.tb.Context(), client, input)
	if err != nil {
		s.tb.Fatalf("%s %q: %v\n%s", client[0], input, err, out)
	}
	return out
}

func (s server) awaitAnswer() {
	s.tb.Helper()
	var out string
	if !nodetest.Eventually(func() bool {
		ctx, cancel := context.WithTimeout(s.tb.Context(), 3*time.Second)
		defer cancel()
		out, _ = s.try(ctx, s.engine.client, s.engine.ping)
		return out == "1"
	}) {
		log, _ := s.docker().Try("service", "logs", "--tail", "20", "db")
		s.tb.Fatalf("the database does not answer: %s\n%s%s", out, s.docker().Run("service", "ps", "--no-trunc", "db"), log)
	}
}

func (s server) awaitOtherHome(old *nodetest.Node) {
	s.tb.Helper()
	s.await("data", "has left "+old.Name, func(v api.Volume) bool { return v.Home != old.Name })
}

// survive lets a fault end the home under writes, checks the database, and starts that machine again.
func (s server) survive(fault func(home *nodetest.Node) (allowed loss)) {
	s.tb.Helper()
	home := s.home("data")
	s.manager = s.other("mgr", home)
	s.awaitAnswer()
	stopWrites := repeat(s.tb, reconnect, func(ctx context.Context) {
		s.records.writeThrough(s.outside, s.command(ctx, s.engine.client), s.engine.write)
	})
	stopFlushes := repeat(s.tb, 2*time.Second, func(ctx context.Context) {
		_, _ = s.try(ctx, s.engine.client, s.engine.flush) // the server may be down
	})
	s.records.awaitMore(s.tb)
	s.awaitCopy("data", time.Now())
	s.await("data", "is ready to fail over", func(v api.Volume) bool { return v.State == "ready to fail over" })
	s.records.awaitMore(s.tb)
	allowed := fault(home)
	s.awaitAnswer()
	stopWrites()
	stopFlushes()

	s.records.check(s.tb, allowed, func() string { return s.ask(s.engine.client, s.engine.list) })
	for statement, want := range s.engine.checks {
		if got := s.ask(s.engine.client, statement); got != want {
			s.tb.Fatalf("%s prints %q, want %q", statement, got, want)
		}
	}
	if s.engine.checker != nil {
		s.ask(s.engine.checker, "")
	}
	if !home.Running() {
		s.manager.AwaitNamed(s.tb, home.Name)
		home.Start(s.tb)
	}
}

// writeWithoutFailure writes through one connection, which the first error would end.
func (s server) writeWithoutFailure() (stop func()) {
	stop = repeat(s.tb, time.Second, func(ctx context.Context) {
		var complaint strings.Builder
		client := s.command(ctx, s.engine.client)
		client.Stderr = &complaint
		if s.records.writeThrough(s.outside, client, s.engine.write); ctx.Err() == nil {
			s.tb.Errorf("a write has failed: %s", &complaint)
		}
	})
	s.records.awaitMore(s.tb)
	return stop
}
